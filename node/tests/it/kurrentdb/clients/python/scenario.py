"""An order service with the Python client. `../../clients.rs` runs it."""

import sys
import time
from itertools import islice
from threading import Thread
from unittest import TestCase

from kurrentdbclient import KurrentDBClient, NewEvent, NewEvents, StreamState, exceptions

raises = TestCase().assertRaises
client = KurrentDBClient(sys.argv[1])


def placed(number):
    return NewEvent(type="Placed", data=b'{"n": %d}' % number, metadata=b'{"$correlationId": "c-1"}')


def ids(events):
    return [event.id for event in events]


def with_retries(call):
    for _ in range(100):
        try:
            return call()
        except exceptions.GrpcError, exceptions.DiscoveryFailedError:
            time.sleep(0.2)
    return call()


events = [placed(number) for number in range(3)]
client.append_to_stream("order-1", current_version=StreamState.NO_STREAM, events=events[0])
position = client.append_to_stream("order-1", current_version=0, events=events[1:])
assert client.append_to_stream("order-1", current_version=0, events=events[1:]) == position
for conflicting in placed(3), [placed(3), placed(4)]:
    with raises(exceptions.WrongCurrentVersionError):
        client.append_to_stream("order-1", current_version=0, events=conflicting)
assert ids(client.get_stream("order-1")) == ids(events)
assert client.get_stream("order-1", backwards=True, limit=1)[0].commit_position == position
assert ids(client.get_stream("$ce-order", resolve_links=True)) == ids(events)
with raises(exceptions.NotFoundError):
    client.get_stream("order-none")
with client.subscribe_to_stream("order-1", stream_position=0) as subscription:
    assert ids(islice(subscription, 2)) == ids(events[1:])

if "@" in sys.argv[1]:
    with raises(exceptions.AccessDeniedError):
        client.append_to_stream("cart-1", current_version=StreamState.ANY, events=placed(0))
    with raises(exceptions.AccessDeniedError):
        list(client.read_all())
else:
    assert ids(client.read_all()) == ids(client.get_stream("$bc-c-1", resolve_links=True)) == ids(events)

client.multi_append_to_stream(
    [NewEvents(name, [placed(0), placed(1)], StreamState.NO_STREAM) for name in ("order-2", "order-3")]
)
with raises(exceptions.WrongCurrentVersionError):
    client.multi_append_to_stream([NewEvents("order-2", [placed(2)], 1), NewEvents("order-3", [placed(2)], 0)])
client.set_stream_metadata("order-2", metadata={"$maxCount": 1})
assert [event.stream_position for event in client.get_stream("order-2")] == [1]
client.delete_stream("order-2", current_version=1)
assert client.get_current_version("order-2") == StreamState.NO_STREAM
client.tombstone_stream("order-3", current_version=StreamState.ANY)
with raises(exceptions.StreamIsDeletedError):
    client.get_stream("order-3")

client.create_subscription_to_stream("mail", "order-1")
with raises(exceptions.AlreadyExistsError):
    client.create_subscription_to_stream("mail", "order-1")
with raises(exceptions.InvalidCommitPositionError):
    client.create_subscription_to_stream("mail", "$ce-order", stream_position=987654321)
assert client.get_subscription_info("mail", "order-1").live_buffer_count == 3
with client.read_subscription_to_stream("mail", "order-1", event_buffer_size=1) as consumer:
    for expected, retries, action in (0, 0, "retry"), (0, 1, "park"), (1, 0, "skip"):
        event = next(consumer)
        assert (event.stream_position, event.retry_count) == (expected, retries)
        consumer.nack(event, action)
while client.get_subscription_info("mail", "order-1").parked_message_count != 1:
    time.sleep(0.05)
client.replay_parked_events("mail", "order-1")

client.create_subscription_to_stream("idle", "order-none")
for _ in range(20):
    consumer = client.read_subscription_to_stream("idle", "order-none", stopping_grace=0, max_ack_delay=0.01)
    Thread(target=consumer.stop).start()
    assert list(consumer) == []

print("kill the leader", flush=True)
sys.stdin.readline()
for version in range(2, 22):
    events.append(placed(version))
    with_retries(lambda version=version: client.append_to_stream("order-1", current_version=version, events=events[-1]))
assert ids(with_retries(lambda: client.get_stream("order-1"))) == ids(events)
missing = set(ids(events)) - {events[1].id}
with with_retries(lambda: client.read_subscription_to_stream("mail", "order-1")) as consumer:
    while missing:
        event = next(consumer)
        missing.discard(event.id)
        consumer.ack(event)
client.delete_subscription("mail", "order-1")
client.close()
