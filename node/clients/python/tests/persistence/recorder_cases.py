"""Layout, conflicts, lost answers, limits and settings."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from uuid import uuid4

import pytest
from eventsourcing.dcb.api import DCBAppendCondition, DCBEvent, DCBQuery, DCBQueryItem
from eventsourcing.persistence import (
    DataError,
    InfrastructureFactoryError,
    IntegrityError,
    InterfaceError,
    OperationalError,
    StoredEvent,
    Tracking,
)
from eventsourcing.popo import POPOAggregateRecorder, POPOTrackingRecorder
from eventsourcing.utils import Environment
from recorded import count_reads, list_ids, list_versions, make_events, pull, take

import reckon
from reckon._blocking import _Transport
from reckon.eventsourcing._connection import build_url
from reckon.v1.streams_pb2 import AppendRequest


def test_stored_form_is_the_documented_one(start, store, app):
    order = uuid4()
    events = [StoredEvent(order, 1, "Placed", b'{"a":  1}'), StoredEvent(order, 2, "Paid", b"\xff\x00")]
    start(app.upper()).process_recorder().insert_events(events, tracking=Tracking("Shop", 7))
    stored = [
        (it.type, it.data, it.raw.data_content_type, json.loads(it.metadata)) for it in store.read(f"{app}-{order}")
    ]
    assert stored == [
        ("Placed", b'{"a":  1}', "application/json", {"originator_version": 1, "notification_offset": 0}),
        ("Paid", b"\xff\x00", "application/octet-stream", {"originator_version": 2, "notification_offset": 0}),
    ]
    assert [(it.type, it.json()) for it in store.read(f"{app}.tracking-Shop")] == [("Tracked", {"notification_id": 7})]


@pytest.mark.parametrize("initial", [0, 1, 5])
def test_all_bounds_select_like_the_library(start, initial):
    order = uuid4()
    events = make_events(order, *range(initial, initial + 4))
    bounds = [None, -1, 0, initial, initial + 2, initial + 9]
    for purpose, stored in (("events", events), ("snapshots", [events[0], events[2], events[3]])):
        model = POPOAggregateRecorder()
        model.insert_events(stored)
        start().aggregate_recorder(purpose).insert_events(stored)
        recorder = start().aggregate_recorder(purpose)
        for gt, lte, desc, limit in product(bounds, bounds, [False, True], [None, 2]):
            options = {"gt": gt, "lte": lte, "desc": desc, "limit": limit}
            assert recorder.select_events(order, **options) == model.select_events(order, **options), options
        assert recorder.select_events(order, limit=0) == []
        assert recorder.select_events(uuid4(), gt=1, lte=3, desc=True) == []


@pytest.mark.parametrize("initial", [0, 1, 5])
def test_new_process_appends_only_the_next_version(start, initial):
    order = uuid4()
    for version in range(initial, initial + 3):
        start().application_recorder().insert_events(make_events(order, version))
        for wrong in [*range(version + 1), version + 2]:
            with pytest.raises(IntegrityError, match=f"version {wrong} is not the next one"):
                start().application_recorder().insert_events(make_events(order, wrong))
    assert list_versions(start().application_recorder().select_events(order)) == [initial, initial + 1, initial + 2]


def test_racing_followers_process_each_notification_once(start):
    def process(recorder):
        for notification_id in range(1, 21):
            try:
                events = make_events(uuid4(), 1, topic=str(notification_id))
                recorder.insert_events(events, tracking=Tracking("Shop", notification_id))
            except IntegrityError:
                assert recorder.max_tracking_id("Shop") >= notification_id

    with ThreadPoolExecutor() as threads:
        list(threads.map(process, [start().process_recorder() for _ in range(4)]))
    assert [int(it.topic) for it in pull(start().process_recorder())] == list(range(1, 21))


def test_stale_progress_is_no_conflict(start):
    first = start().tracking_recorder()
    first.insert_tracking(Tracking("Shop", 1))
    start().tracking_recorder().insert_tracking(Tracking("Shop", 2))
    first.insert_tracking(Tracking("Shop", 3))
    assert first.max_tracking_id("Shop") == 3


def test_alternating_aggregates_get_their_stored_ids(start):
    recorder = start().application_recorder()
    one, other = uuid4(), uuid4()
    events = [*make_events(one, 1), *make_events(other, 1), *make_events(one, 2)]
    ids = recorder.insert_events(events)
    stored = {it.id: StoredEvent(it.originator_id, it.originator_version, it.topic, it.state) for it in pull(recorder)}
    assert [stored[it] for it in ids] == events


def test_saving_a_loaded_aggregate_reads_nothing(start, monkeypatch):
    order = uuid4()
    start().process_recorder().insert_events(make_events(order, 1))
    recorder = start().process_recorder()
    recorder.insert_events(make_events(uuid4(), 1), tracking=Tracking("Shop", 1))
    recorder.select_events(order)
    reads = count_reads(monkeypatch, recorder.client)
    recorder.insert_events([*make_events(order, 2), *make_events(uuid4(), 1)], tracking=Tracking("Shop", 2))
    assert reads == []


def lose_answers(monkeypatch, count):
    """The store executes the next appends, but their answers do not arrive."""
    call = _Transport.call
    lost = []

    async def call_and_lose(self, request, timeout_s, attempt):
        answer = await call(self, request, timeout_s, attempt)
        if isinstance(request, AppendRequest) and len(lost) < count:
            lost.append(request)
            raise reckon.UnavailableError("the connection broke")
        return answer

    monkeypatch.setattr(_Transport, "call", call_and_lose)
    return lost


def test_lost_answers_store_events_once(start, store, app, monkeypatch):
    recorder = start().process_recorder()
    lost = lose_answers(monkeypatch, 2)
    ids = recorder.insert_events(make_events(uuid4(), 1, 2), tracking=Tracking("Shop", 1))
    assert len(lost) == 2
    assert list_ids(pull(recorder)) == ids
    assert store.stream_version(f"{app}.tracking-Shop") == 0


@pytest.mark.parametrize("condition", [None, DCBAppendCondition()])
def test_lost_answer_stores_dcb_event_once(start, monkeypatch, condition):
    recorder = start(dcb=True).dcb_recorder()
    lost = lose_answers(monkeypatch, 1)
    position = recorder.append([DCBEvent("Booked", b"")], condition)
    assert lost
    assert [it.position for it in recorder.read()] == [position]


def test_unknown_outcome_is_no_conflict(start, monkeypatch):
    recorder = start(RECKON_TIMEOUT="2s").application_recorder()
    events = make_events(uuid4(), 1)
    with monkeypatch.context() as patch:
        lose_answers(patch, 1000)
        with pytest.raises(OperationalError, match="may or may not"):
            recorder.insert_events(events)
    with pytest.raises(IntegrityError):
        recorder.insert_events(events)
    assert len(pull(recorder)) == 1


@pytest.mark.parametrize(
    ("build", "maximum"),
    [
        (lambda: [StoredEvent(uuid4(), 1, "Big", b"") for _ in range(101)], 100),
        (lambda: make_events(uuid4(), *range(10_001)), 10_000),
        (lambda: [StoredEvent(uuid4(), 1, "Big", bytes(1 << 20))], 1 << 20),
        (lambda: [StoredEvent(uuid4(), 1, "Big", bytes(1_000_000)) for _ in range(9)], 8 << 20),
    ],
)
def test_large_save_names_the_limit(start, build, maximum):
    recorder = start().application_recorder()
    with pytest.raises(DataError, match=rf"exceeds a limit.* {maximum}\b"):
        recorder.insert_events(build())
    assert recorder.max_notification_id() is None


def test_applications_see_only_their_own_events(start, app):
    order = uuid4()
    recorders = [start(name).process_recorder() for name in (app, f"{app}-eu", f"{app}2")]
    ids = [it.insert_events(make_events(order, 1), tracking=Tracking("Shop", 1)) for it in recorders]
    start().aggregate_recorder("snapshots").insert_events(make_events(order, 1))
    start().aggregate_recorder("drafts").insert_events(make_events(order, 1))
    assert [list_ids(pull(it)) for it in recorders] == ids
    assert [[it.max_notification_id()] for it in recorders] == ids
    assert [list_ids(take(it.subscribe(), 1)) for it in recorders] == ids


def test_dcb_applications_do_not_conflict(start, app):
    seat = DCBQuery([DCBQueryItem(tags=["seat:7"])])
    event = DCBEvent("Booked", b"\xff", ["seat:7", "guest:1", "seat:7"])
    recorders = [start(name, dcb=True).dcb_recorder() for name in (app, f"{app}2")]
    positions = [it.append([event], DCBAppendCondition(seat)) for it in recorders]
    for recorder, position in zip(recorders, positions, strict=True):
        read = recorder.read(seat)
        assert [(it.event, it.position) for it in read] == [(event, position)]
        assert read.head == position
        with pytest.raises(IntegrityError):
            recorder.append([event], DCBAppendCondition(seat, position - 1))
    recorders[0].append([event], DCBAppendCondition(after=positions[0]))
    with pytest.raises(DataError, match="is reserved"):
        recorders[0].append([DCBEvent("Booked", b"", [f"{app}-dcb"])])


def test_dcb_read_ends_at_its_head(start):
    recorder = start(dcb=True).dcb_recorder()
    position = recorder.append([DCBEvent("Booked", b"")])
    read = recorder.read()
    recorder.append([DCBEvent("Booked", b"")])
    assert [it.position for it in read] == [read.head] == [position]


def test_snapshot_needs_a_new_reached_version(start):
    order = uuid4()
    snapshots = start().aggregate_recorder("snapshots")
    with pytest.raises(DataError, match="has no events"):
        snapshots.insert_events(make_events(order, 1))
    start().application_recorder().insert_events(make_events(order, 1, 2))
    snapshots.insert_events(make_events(order, 2))
    snapshots.insert_events(make_events(order, 1))
    with pytest.raises(IntegrityError):
        snapshots.insert_events(make_events(order, 2))
    with pytest.raises(DataError):
        snapshots.insert_events(make_events(order, 3))
    assert list_versions(snapshots.select_events(order)) == [1, 2]


def test_stop_ends_a_waiting_subscription(start):
    recorder = start().application_recorder()
    with ThreadPoolExecutor() as threads, recorder.subscribe() as subscription:
        recorder.insert_events(make_events(uuid4(), 1))
        next(subscription)
        waiting = threads.submit(list, subscription)
        subscription.stop()
        assert waiting.result() == []


def test_uuid_ids_are_normalised_and_others_refused(start):
    recorder = start().application_recorder()
    order = uuid4()
    recorder.insert_events(make_events(order.hex.upper(), 1))
    assert recorder.select_events(str(order)) == make_events(order, 1)
    with pytest.raises(DataError, match="ORIGINATOR_ID_TYPE=text"):
        recorder.insert_events(make_events("order-1", 1))


def test_failures_have_the_types_of_the_library(start):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        factory = start(RECKON_ENDPOINTS=f"127.0.0.1:{unused.getsockname()[1]}", RECKON_TIMEOUT="100ms")
        with pytest.raises(OperationalError):
            factory.application_recorder().max_notification_id()
        with pytest.raises(OperationalError):
            next(factory.application_recorder().subscribe())
    factory.close()
    with pytest.raises(InterfaceError):
        factory.application_recorder().select_events(uuid4())
    with pytest.raises(InfrastructureFactoryError, match="_PERSISTENCE_MODULE"):
        factory.tracking_recorder(POPOTrackingRecorder)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"RECKON_ENDPOINTS": "a, b:1"}, "reckon://a,b:1"),
        ({"RECKON_ENDPOINTS": "a", "SHOP_RECKON_ENDPOINTS": "b", "MAIL_RECKON_TIMEOUT": "1s"}, "reckon://b"),
        ({"RECKON_ENDPOINTS": "a", "RECKON_TOKEN_FILE": "/a&b"}, "reckon://a?token_file=/a%26b"),
        ({"RECKON_ENDPOINTS": "reckons://a?timeout=1s", "RECKON_GATEWAY_STORE": "s"}, "reckons://a?timeout=1s&store=s"),
    ],
)
def test_variables_become_a_url(variables, expected):
    assert build_url(Environment("Shop", variables)) == expected


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("RECKON_ENDPOINTS", "", "set SHOP_RECKON_ENDPOINTS or RECKON_ENDPOINTS"),
        ("RECKON_TIMEOUT", "soon", "timeout is 'soon'"),
        ("ORIGINATOR_ID_TYPE", "int", "must be uuid or text"),
        ("RECKON_SKIP_MISSING_NOTIFICATIONS", "some", "must be yes or no"),
    ],
)
def test_invalid_setting_is_refused(start, variable, value, message):
    with pytest.raises(OSError, match=message):
        start("Shop", **{variable: value})
