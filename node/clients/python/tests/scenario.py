"""Uses both clients against an empty store of three nodes. Its argument is the URL, with the leader first."""

import asyncio
import faulthandler
import inspect
import logging
import sys
import threading
import uuid
from concurrent.futures import Future
from datetime import UTC, datetime
from itertools import count, islice
from unittest import TestCase

import reckon
from reckon import Condition, Filter, NewEvent, QueryItem, StreamAppend
from reckon.v1 import streams_pb2, subscriptions_pb2
from reckon.v1.streams_pb2_grpc import StreamsStub

raises = TestCase().assertRaises
equal = TestCase().assertEqual
# Together larger than the windows of HTTP/2, so that the read is incomplete when its node ends.
LARGE_EVENTS, LARGE_BYTES = 32, 1_000_000


class Awaiting:
    """Gives an object of `reckon.aio` the interface of the blocking client, so that one test covers both."""

    def __init__(self, target, loop):
        self.target, self.loop = target, loop

    def wait(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    def __getattr__(self, name):
        member = getattr(self.target, name)
        if inspect.iscoroutinefunction(member):
            return lambda *args, **options: self.wait(member(*args, **options))
        if callable(member):
            return lambda *args, **options: Awaiting(member(*args, **options), self.loop)
        return member

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self.wait(self.target.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None


def spawn(function, *args, **options):
    """Unlike an executor, a daemon thread lets a failed scenario end."""
    future = Future()

    def run():
        try:
            future.set_result(function(*args, **options))
        except Exception as error:  # noqa: BLE001 - the future raises it
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def numbers(*values, **options):
    return [NewEvent("Number", value, **options) for value in values]


def values(events):
    return [event.json() for event in events]


def collect(state, event):
    state.append(event.json())
    return state


def check_appends(store, _, name):
    data = {"exact": 2**64 - 1, "text": "<b>é😀"}
    event = NewEvent("Placed", data, id=uuid.uuid4(), tags=[name], metadata={"a": 1}, actor_id="ada")
    first = store.append(name, [event], expect="no_stream")
    equal(store.append(name, [event], expect="no_stream"), first)
    [read] = store.read(name)
    equal((read.id, read.json(), read.tags, read.position), (str(event.id), data, [name], first.last_position))
    equal(first.epoch_us, read.raw.epoch_us)
    equal((read.metadata, read.raw.actor_id), (b'{"a":1}', "ada"))
    with raises(reckon.WrongExpectedVersionError) as refused:
        store.append(name, numbers(1), expect=2**53 + 1)
    equal((refused.exception.actual, refused.exception.values["expected"]), (0, "9007199254740993"))
    equal([store.append(name, numbers(1), expect=expect).version for expect in (0, "exists", "any")], [1, 2, 3])
    with raises(reckon.AppendConditionFailedError) as refused:
        store.append(name, numbers(1), condition=Condition([QueryItem(tags=[name])]))
    equal(refused.exception.position, first.first_position)
    with raises(reckon.InvalidArgumentError):
        store.append(name, numbers(bytes(2 << 20)), expect="any")

    other = StreamAppend(f"{name}-other", numbers(1), "no_stream")
    with raises(reckon.ConflictError):
        store.append_many([other, StreamAppend(name, numbers(1), 0)])
    with raises(reckon.NotFoundError):
        list(store.read(other.stream))
    equal(store.append_many([other, StreamAppend(name, numbers(1), 3)]).versions, {other.stream: 0, name: 4})


def check_reads(store, _, name):
    appended = store.append(name, numbers(0, 1, 2, 3, tags=[name]), expect="no_stream")
    long_ago = datetime(2000, 1, 1, tzinfo=UTC)
    for options, expected in [
        ({}, [0, 1, 2, 3]),
        ({"consistency": appended.last_position}, [0, 1, 2, 3]),
        ({"backward": True}, [3, 2, 1, 0]),
        ({"backward": True, "limit": 2}, [3, 2]),
        ({"backward": True, "start": 2**60}, [3, 2, 1, 0]),
        ({"backward": True, "start": long_ago}, []),
        ({"start": long_ago, "limit": 3}, [0, 1, 2]),
        ({"start": "end"}, []),
    ]:
        equal(values(store.read(name, **options)), expected)
        equal(values(store.read_all(Filter(types=["Number"], tags=[name]), **options)), expected)
    equal(values(store.read(name, start=2)), [2, 3])
    equal(values(store.read(name, start="start", backward=True)), [0])
    reading = store.read_all(Filter(stream_prefix=name), start=appended.last_position)
    equal(values(reading), [3])
    assert reading.next_position > appended.last_position
    equal(values(store.follow(name, start=1, until_caught_up=True)), [1, 2, 3])
    equal(values(store.follow(filter=Filter(stream_pattern=name), until_caught_up=True)), [0, 1, 2, 3])
    lacks = []
    failing = Filter(stream_prefix=name, expression="event.data.missing > 1")
    equal(list(store.read_all(failing, on_incomplete=lacks.append)), [])
    equal(sum(lack.filter_failures.events for lack in lacks), 4)


def check_decisions(store, rival, name):
    states = []

    def decide(state):
        states.append(list(state))
        if len(states) % 2:
            rival.append(name, numbers("rival", tags=[name]), expect="any")
        return numbers("own", tags=[name])

    decision = store.decide(name, [], collect, decide)
    equal((states, decision.version, decision.appended.version), ([[], ["rival"]], 0, 1))
    decision = store.decide_by_query([QueryItem(tags=[name])], f"{name}-other", [], collect, decide)
    equal((decision.state, len(states), decision.appended.version), (["rival", "own", "rival"], 4, 0))
    with raises(reckon.ConflictError):
        store.decide(name, [], collect, decide, attempts=1)
    equal(store.decide(name, [], collect, lambda _: []).appended, None)


def check_consumers(store, _, name):
    store.append(name, numbers("ack", "retry", "park", "last"), expect="no_stream")
    created = store.create_subscription(name, stream=name, max_retries=3, hold_key=False)
    equal(created.subscription.definition.max_retries, 3)
    assert not store.create_subscription(name, stream=name, max_retries=3).created
    with raises(reckon.AlreadyExistsError):
        store.create_subscription(name)
    with raises(reckon.NotFoundError):
        store.consume("unknown", print)
    seen = []

    def handle(event):
        seen.append(event.json())
        if event.json() == "park":
            raise reckon.Park("not today")
        if event.json() in ("retry", "last") and event.attempt == 1:
            raise reckon.NotFoundError("an error of the handler")

    for _ in range(2):
        store.consume(name, handle, until_caught_up=True)
        equal(seen, ["ack", "retry", "retry", "park", "last", "last"])
    request = subscriptions_pb2.ListParkedRequest(subscription={"name": name})
    [parked] = store.call(request, subscriptions_pb2.ListParkedResponse).events
    equal((parked.version, parked.reason), (2, "not today"))


def check_removals(store, _, name):
    def state(**options):
        return store.decide(name, [], collect, lambda _: [], **options).state

    store.append(name, numbers(0, 1, 2, tags=[name]), expect="no_stream")
    equal(store.load_snapshot(name), None)
    store.save_snapshot(name, 0, ["old"], schema_version=2)
    store.save_snapshot(name, 1, ["saved"])
    equal(store.load_snapshot(name, max_version=0).json(), ["old"])
    equal(state(from_snapshot=reckon.Snapshot.json), ["saved", 2])
    store.call(streams_pb2.TruncateRequest(stream_id=name, before_version=2), streams_pb2.TruncateResponse)
    equal(state(from_snapshot=reckon.Snapshot.json), ["saved", 2])
    equal(state(allow_removed=True), [2])
    for incomplete in (
        state,
        lambda: state(from_snapshot=reckon.Snapshot.json, snapshot_schema_version=2),
        lambda: store.decide_by_query([QueryItem(tags=[name])], name, [], collect, lambda _: []),
        lambda: next(store.read(name)),
        lambda: next(store.follow(name)),
    ):
        raises(reckon.IncompleteError, incomplete)
    lacks = []
    equal(values(store.read(name, on_incomplete=lacks.append)), [2])
    equal([lack.removed.first_version for lack in lacks], [2])
    raises(reckon.IncompleteError, lambda: store.create_subscription(name, stream=name))
    # After a slow first attempt, the retry finds the subscription.
    answer = store.create_subscription(name, stream=name, accept_incomplete=True)
    equal(answer.left_out.HasField("removed"), answer.created)

    store.call(streams_pb2.DeleteRequest(stream_id=name), streams_pb2.DeleteResponse)
    equal(store.decide(name, [], collect, lambda _: numbers("anew")).appended.version, 3)
    equal(state(), ["anew"])
    for events in (
        store.read(name),
        store.read(name, start=3, backward=True),
        store.follow(name, until_caught_up=True),
    ):
        equal(values(events), ["anew"])
    raises(reckon.IncompleteError, next, store.follow(name, start=2))


async def check_asyncio(store, name, concurrency):
    async def decide(_):
        return numbers(0, 1)

    seen, blocked = [], asyncio.Event()

    async def handle(event):
        if event.version == 1:
            blocked.set()
            await asyncio.Future()

    await store.decide(name, [], collect, decide)
    await store.create_subscription(name, stream=name)
    consumer = asyncio.create_task(store.consume(name, handle, concurrency=concurrency))
    await blocked.wait()
    consumer.cancel()
    with raises(asyncio.CancelledError):
        await consumer
    await store.consume(name, seen.append, until_caught_up=True)
    equal(values(seen), [1])
    async with store.channel() as channel:
        assert (await StreamsStub(channel).HasEvents(streams_pb2.HasEventsRequest())).has_events


def check_failover(store, name):
    """Yields when the leader is to be killed."""
    following, consuming, killed, stop = (threading.Event() for _ in range(4))
    followed, consumed = [], []

    def write():
        after_kill = 0
        for number in count():
            equal(store.append(name, numbers(number), expect="any").version, number)
            after_kill += killed.is_set()
            if after_kill == 20:
                store.append(name, numbers("end"), expect=number)
                return [*range(number + 1), "end"]

    def follow():
        for event in store.follow(name, start="end", on_caught_up=lambda _: following.set()):
            followed.append(event.json())
            if event.json() == "end":
                return

    def handle(event):
        consumed.append(event.json())
        consuming.set()
        if event.json() == "end":
            stop.set()

    store.create_subscription(name, stream=name)
    tasks = [spawn(follow), spawn(store.consume, name, handle, concurrency=4, stop=stop)]
    following.wait()
    reading = store.read("large")
    versions = [event.version for event in islice(reading, 2)]
    writer = spawn(write)
    consuming.wait()
    yield
    killed.set()
    written = writer.result()
    equal(versions + [event.version for event in reading], list(range(LARGE_EVENTS)))
    for task in tasks:
        task.result()
    equal(values(store.read(name)), written)
    equal(followed, written)
    equal(list(dict.fromkeys(consumed)), written)


def main(url):
    faulthandler.dump_traceback_later(280)
    logging.getLogger("reckon").addFilter(lambda record: not record.exc_info)
    url += f"{'&' if '?' in url else '?'}timeout=2m"
    loop = asyncio.new_event_loop()
    spawn(loop.run_forever)
    blocking, awaiting = reckon.connect(url), Awaiting(reckon.aio.connect(url), loop)
    stores = {"blocking": blocking, "asyncio": awaiting}
    # Removals come last, because every later read of all streams reports them.
    for check in (check_appends, check_reads, check_decisions, check_consumers, check_removals):
        for flavour, store in stores.items():
            check(store, blocking, f"{check.__name__}-{flavour}")
    for concurrency in (1, 2):
        awaiting.wait(check_asyncio(awaiting.target, f"tasks-{concurrency}", concurrency))
    with blocking.channel() as channel:
        assert StreamsStub(channel).HasEvents(streams_pb2.HasEventsRequest()).has_events

    for _ in range(LARGE_EVENTS // 8):
        blocking.append("large", numbers(bytes(LARGE_BYTES), content_type="application/octet-stream") * 8, expect="any")
    blocking.save_snapshot("large", 0, "x" * (5 << 20))
    for store in stores.values():
        equal(len(store.load_snapshot("large").json()), 5 << 20)
        store.close()

    # New clients begin with the leader, also if a slow call has moved the earlier ones to another node.
    stores = {"blocking": reckon.connect(url), "asyncio": Awaiting(reckon.aio.connect(url), loop)}
    failovers = [check_failover(store, f"failover-{flavour}") for flavour, store in stores.items()]
    for failover in failovers:
        next(failover)
    print("kill the leader", flush=True)
    sys.stdin.readline()
    for rest in [spawn(list, failover) for failover in failovers]:
        rest.result()
    for store in stores.values():
        store.close()


if __name__ == "__main__":
    main(sys.argv[1])
