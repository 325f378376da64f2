"""Both clients against `service-cases.json`, which explains the steps."""

import asyncio
import json
import re
import threading
import time
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from opentelemetry import trace
from opentelemetry.instrumentation.grpc import GrpcAioInstrumentorClient, GrpcInstrumentorClient
from opentelemetry.sdk.trace import TracerProvider
from samples import BLANK_STATES, CONVERSIONS, HANDLERS, VALUES, encode
from scenario import Awaiting, spawn
from snapshot_property import KINDS, check_history, delete_schema, register_schema

import reckon
from reckon._core.consumer import NotAwaitedError
from reckon.testing import make_event, start_node
from reckon.v1 import keys_pb2, schemas_pb2, snapshots_pb2, subscriptions_pb2

SHARED = json.loads((Path(__file__).parents[2] / "service-cases.json").read_bytes())
ERROR_TYPES = {"HISTORY_CHANGED": reckon.HistoryChangedError, "EVENTS_MISSING": reckon.IncompleteError}
EPOCH = datetime.fromtimestamp(0, UTC)
MICROSECOND = timedelta(microseconds=1)


@pytest.fixture(scope="module")
def url():
    trace.set_tracer_provider(TracerProvider())
    GrpcInstrumentorClient().instrument()
    GrpcAioInstrumentorClient().instrument()
    with start_node() as url:
        yield f"{url}?timeout=1m"


@pytest.fixture(scope="module", params=["blocking", "asyncio"])
def client(request, url):
    with closing(connect(request.param, f"{url}&multiplex=false")) as client:
        yield client


@pytest.fixture(scope="module", params=["blocking", "asyncio"])
def busy_client(request, url):
    """Reads keep it busy, also during the slow cases."""
    stop = threading.Event()

    def read_until_stopped():
        reads = 0
        while not stop.wait(0.01):
            reads += 1
            with start_span(), pytest.raises(reckon.NotFoundError):
                list(client.read("absent"))
        return reads

    with closing(connect(request.param, url)) as client:
        items_before, reading = count_items(url), spawn(read_until_stopped)
        yield client
        stop.set()
        assert reading.result() + 100 < count_items(url) - items_before


def connect(kind, url):
    if kind == "blocking":
        return reckon.connect(url, encoder=encode)
    client = Awaiting(reckon.aio.connect(url, encoder=encode), asyncio.new_event_loop())
    spawn(client.loop.run_forever)
    return client


def start_span():
    """Under a tracer, only a request within a span is multiplexed."""
    return trace.get_tracer("test").start_as_current_span("step")


def count_items(url):
    """Returns the number of requests that the node has executed in multiplexed calls."""
    with closing(HTTPConnection("127.0.0.1", urlsplit(url).port + 2)) as connection:
        connection.request("GET", "/metrics")
        return int(re.search(rb'items_total\{outcome="executed".* (\d+)', connection.getresponse().read())[1])


@pytest.mark.parametrize("case", SHARED["cases"], ids=lambda case: case["name"])
def test_client_passes_the_shared_cases(client, case, caplog):
    check_case(client, case, caplog)


@pytest.mark.parametrize("case", SHARED["cases"], ids=lambda case: case["name"])
def test_client_passes_the_shared_cases_multiplexed(busy_client, case, caplog):
    with start_span():
        check_case(busy_client, case, caplog)


def check_case(client, case, caplog):
    steps = Steps(client)
    for step in case["steps"]:
        given, _, expected = step.partition(">")
        verb, *words = given.split()
        caplog.clear()
        try:
            result = getattr(steps, verb.replace("-", "_"))(*words)
        except (reckon.ReckonError, NotAwaitedError) as error:
            result = getattr(error, "reason", None) or str(error)
            if not isinstance(error, ERROR_TYPES.get(result, Exception)):
                raise
        items = [] if result is None else result if isinstance(result, list) else [result]
        items += dict.fromkeys(map(name_warning, caplog.messages))
        actual = " ".join(it if isinstance(it, str) else json.dumps(it) for it in items)
        assert re.fullmatch(re.escape(expected.strip()).replace(r"\*", ".*"), actual, re.DOTALL), (step, actual)


def test_named_false_differs_from_a_tuned_setting(client):
    client.create_subscription(name := uuid4(), stream=name, hold_key=True)
    with pytest.raises(reckon.AlreadyExistsError):
        client.create_subscription(name, stream=name, hold_key=False)
    assert not client.update_subscription(name, hold_key=False).subscription.definition.hold_key


def test_model_with_private_values_is_no_snapshot(client):
    with pytest.raises(reckon.InvalidArgumentError, match="differs from its JSON"):
        client.save_snapshot("s", 0, [VALUES["hidden"]])


def test_times_are_exact_to_the_microsecond(client):
    steps = Steps(client)
    occurred_at = datetime.fromisoformat("1969-07-20T22:17:40.000001+02:00")
    event = steps.round_trip(occurred_at=occurred_at)
    assert event.occurred_at == occurred_at
    assert [client.version_at(steps.name, time) for time in (event.time - MICROSECOND, event.time)] == [-1, 0]
    assert not list(client.read(steps.name, since=event.time + MICROSECOND))
    assert not list(client.read(steps.name, until=event.time - MICROSECOND))


@pytest.mark.parametrize("kind", range(len(KINDS)))
def test_snapshots_never_change_a_generated_decision(client, kind):
    seed = kind + len(KINDS) * isinstance(client, Awaiting)
    assert check_history(client, seed) > 0 or kind >= 3


def name_warning(text):
    return "!" + next((name for name, pattern in SHARED["warnings"].items() if re.search(pattern, text)), text)


def name_lack(lack):
    return f"removed@{lack.removed.first_version}" if lack.removed else str(lack)


def parse_settings(words):
    pairs = (re.sub("([A-Z])", r"_\1", word).lower().split("=") for word in words)
    return {key: json.loads(value) for key, value in pairs}


class Steps:
    def __init__(self, client):
        # Each call must accept a UUID as a name.
        self.client, self.name = client, uuid4()
        self.checkpoint, self.key_ids = None, set()
        self.conversion = {"upcast": True}
        self.times = {"past": datetime(1960, 1, 1, tzinfo=UTC), "future": datetime.max.replace(tzinfo=UTC)}

    def round_trip(self, data=None, **options):
        self.client.append(self.name, [reckon.NewEvent(self.name, data, **options)], expect="any")
        return next(self.client.read(self.name, backward=True))

    def append(self, count):
        return self.client.append(self.name, [reckon.NewEvent(self.name, {})] * int(count), expect="any").version

    def store(self, value):
        return self.round_trip(VALUES[value]).data.decode()

    def construct(self, value):
        event = make_event("T", VALUES[value], version=7, tags=["a"], occurred_at=VALUES["time"])
        return [event.stream, event.version, event.data.decode()]

    def ids(self):
        event = self.round_trip(correlation_id=VALUES["uuid"], tags=[VALUES["enum"]])
        return [event.raw.correlation_id, *event.tags]

    def trace(self):
        with trace.get_tracer("test").start_as_current_span("request") as span:
            return f"{span.get_span_context().trace_id:032x}" in self.round_trip().raw.traceparent

    def read(self):
        return [event.version for event in self.client.read(self.name, **self.conversion)]

    def tick(self, count):
        for number in range(int(count)):
            time.sleep(0.002)
            self.times[str(number)] = self.round_trip().time

    def range(self, scope, *words):
        given = dict(word.partition("=")[::2] for word in words)
        items = []
        options = {
            "backward": "backward" in given,
            "start": int(given["from"]) if "from" in given else None,
            "limit": int(given["limit"]) if "limit" in given else None,
            "on_incomplete": lambda lack: items.append(name_lack(lack)),
        }
        options |= {bound: self.times[given[bound]] for bound in ("since", "until") if bound in given}
        if scope == "all":
            events = self.client.read_all(reckon.Filter(types=[self.name]), **options)
        else:
            events = self.client.read(self.name, **options)
        versions = [event.version for event in events]
        return items + versions

    def version_at(self, word):
        try:
            version = self.client.version_at(self.name, self.times[word])
        except reckon.IncompleteError as lack:
            return name_lack(lack)
        return "none" if version == -1 else version

    def occurred(self, word):
        event = self.round_trip(occurred_at=None if word == "none" else EPOCH + int(word) * MICROSECOND)
        return "none" if event.occurred_at is None else (event.occurred_at - EPOCH) // MICROSECOND

    def follow(self):
        return [event.version for event in self.client.follow(self.name, until_caught_up=True, **self.conversion)]

    def first(self):
        return next(self.client.follow(self.name)).version

    def changes(self, mode=None):
        words, options = [], {"checkpoint": self.checkpoint, "accept_incomplete": mode == "incomplete"}
        for batch in self.client.changes(self.name, **options, **self.conversion):
            for change in batch.changes:
                match change:
                    case reckon.Event():
                        self.key_ids.add(change.key_id)
                        words.append(change.version)
                    case reckon.Removal(stream, first_version, deleted) if stream == str(self.name):
                        words.append(f"{'deleted' if deleted else 'truncated'}@{first_version}")
                    case reckon.Erasure(key_id) if key_id in self.key_ids:
                        words.append("erased")
            self.checkpoint = batch.checkpoint
            if batch.caught_up:
                return words

    def foreign_checkpoint(self):
        with start_node() as url, reckon.connect(f"{url}?timeout=1m") as client:
            other = Steps(client)
            other.name = self.name
            other.create()
            other.append(1)
            other.changes()
        self.checkpoint = other.checkpoint

    def version(self):
        return "none" if (version := self.client.stream_version(self.name)) == -1 else version

    def delete(self, version):
        self.client.delete_stream(self.name, expect=int(version))

    def truncate(self, before):
        self.client.truncate_stream(self.name, int(before))

    def encrypt(self):
        self.client.call(keys_pb2.EncryptRequest(rule={"stream_id": str(self.name)}), keys_pb2.EncryptResponse)

    def erase(self, target):
        return getattr(self.client, f"erase_{target}")(self.name).changed

    def accept(self):
        self.conversion["accept_unconverted"] = True

    def erase_uncovered(self):
        return self.client.erase_stream(self.name, accept_uncovered=True).readable_events

    def break_upcast(self):
        definition = {"upcasts": [{"from_version": 1, "transform": '{"data": event.data.missing}'}]}
        request = schemas_pb2.RegisterSchemaRequest(event_type=str(self.name), version=2, definition=definition)
        self.client.call(request, schemas_pb2.RegisterSchemaResponse)

    def save(self, value):
        state = BLANK_STATES[value] if value in BLANK_STATES else [VALUES[value]]
        self.client.save_snapshot(self.name, 1, state, accept_incomplete=True)

    def save_raw(self, value: str) -> None:
        self.client.save_snapshot(self.name, 1, json.dumps([VALUES[value]]).encode())

    def decide(self, value, every=None, restore=reckon.Snapshot.json, **options):
        state, folded = [VALUES[value]], []
        options = {"from_snapshot": restore, "snapshot_every": every and int(every), "allow_removed": True} | options
        decision = self.client.decide(self.name, [], lambda _, it: folded.append(it) or state, lambda _: [], **options)
        assert decision.state == state
        return [len(folded), "doubt"] if decision.doubt else len(folded)

    def schema(self, version, value=None):
        register_schema(self.client, str(self.name), int(version), value)

    def other_schema(self):
        register_schema(self.client, f"{self.name}-other", 2, 1)

    def delete_schema(self):
        delete_schema(self.client, str(self.name))

    def foreign_snapshot(self, value, metadata=""):
        content = {"data": make_event("T", [VALUES[value]]).data, "metadata": metadata.encode()}
        request = snapshots_pb2.SaveSnapshotRequest(stream_id=str(self.name), version=1, **content)
        self.client.call(request, snapshots_pb2.SaveSnapshotResponse)

    def strict(self, value, every=None):
        try:
            return self.decide(value, every, upcast=True, allow_removed=False)
        except reckon.IncompleteError:
            return "incomplete"

    def upcast(self, value, every=None):
        return self.decide(value, every, **self.conversion)

    def restore(self, value, every=None):
        convert = CONVERSIONS[value]
        return self.decide(value, every, lambda snapshot: [convert(*snapshot.json())])

    def create(self, *settings):
        options = {"accept_incomplete": True} if settings == ("incomplete",) else parse_settings(settings)
        return self.client.create_subscription(self.name, stream=self.name, **options).created

    def update(self, *settings):
        definition = self.client.update_subscription(self.name, **parse_settings(settings)).subscription.definition
        return [definition.ack_timeout_ms, definition.max_retries]

    def reset(self, to, mode=None):
        self.client.reset_subscription(
            self.name, to if to == "start" else int(to), accept_incomplete=mode == "incomplete"
        )

    def replay(self, none=None):
        return self.client.replay_parked(self.name, positions=none and [])

    def parked(self):
        request = subscriptions_pb2.ListParkedRequest(subscription={"name": str(self.name)})
        answer = self.client.call(request, subscriptions_pb2.ListParkedResponse)
        return [f"{event.version} {event.reason}" for event in answer.events]

    def hang(self):
        return asyncio.Event().wait() if isinstance(self.client, Awaiting) else threading.Event().wait()

    def consume(self, handler, extend_for_ms=None, method="consume"):
        handled = []
        act = (HANDLERS | {"slow": lambda: time.sleep(3.5), "hanging": self.hang, "tuning": self.hang})[handler]

        def handle(given):
            events = given if method == "consume_batches" else [given]
            if handler == "tuning" and events[0].version == 0:
                self.update("ackTimeoutMs=300")
            if any(it.version == 1 and (it.attempt == 1 or handler == "hanging") for it in events) and (work := act()):
                return work
            return handled.append("+".join(str(it.version) for it in events))

        async def handle_async(given):
            # The client must also await a coroutine that a coroutine returns.
            return handle(given) if handler in HANDLERS else asyncio.to_thread(handle, given)

        options = {"extend_for": int(extend_for_ms) / 1000} if extend_for_ms else {}
        chosen = handle_async if isinstance(self.client, Awaiting) else handle
        getattr(self.client, method)(self.name, chosen, until_caught_up=True, **self.conversion, **options)
        return handled

    def batches(self, handler, extend_for_ms=None):
        return self.consume(handler, extend_for_ms, method="consume_batches")
