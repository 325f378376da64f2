"""Applications whose events come from another database, in the layout that `reckon-connect import` writes."""

import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest
from eventsourcing.dcb.api import DCBAppendCondition, DCBEvent, DCBQuery, DCBQueryItem
from eventsourcing.persistence import DataError, IntegrityError, OperationalError, Tracking
from recorded import SKIP, count_reads, list_ids, list_versions, make_events, pull, take

import reckon
from reckon.v1.event_pb2 import Event
from reckon.v1.transfer_pb2 import ImportRequest, ImportResponse

ORDERS = [uuid4() for _ in range(3)]


class Mover:
    """Makes the calls of `reckon import --preserve`."""

    def __init__(self, store, app):
        self.store = store
        self.app = app
        self.versions = Counter()

    def move(self, *ids):
        """Moves one event of an order for each id, between the events of another application."""
        events = []
        for notification_id in ids:
            for app in (self.app, "other"):
                stream = f"{app}-{ORDERS[notification_id % 3]}"
                metadata = {"originator_version": self.versions[stream] + 1, "notification_id": notification_id}
                events.append(self.build(stream, f"Topic{notification_id % 2}", metadata))
        self.send(*events)

    def build(self, stream, topic, metadata=None, **fields):
        self.versions[stream] += 1
        version = self.versions[stream] - 1
        metadata = json.dumps(metadata).encode() if metadata else b""
        fields |= {"event_id": str(uuid4()), "stream_id": stream, "version": version, "epoch_us": 1}
        return Event(event_type=topic, metadata=metadata, **fields)

    def send(self, *events):
        self.store.call(ImportRequest(events=events, preserve=True), ImportResponse)

    def finish(self, highest_id):
        data = json.dumps({"notification_id": highest_id}).encode()
        self.send(self.build(f"{self.app}.moved", "Moved", data=data))


@pytest.fixture
def url(empty_url):
    return empty_url


@pytest.fixture
def mover(store, app):
    return Mover(store, app)


def test_readers_continue_at_every_old_id(start, mover):
    old = [3, 4, 5, 9, 10, 20, 21, 22, 23, 30]
    mover.move(*old)
    mover.finish(32)
    recorder = start().application_recorder()
    assert recorder.max_notification_id() == 30
    assert list_ids(pull(recorder, 9)) == old[4:]
    assert pull(recorder, 30) == pull(recorder, 32) == []

    last = recorder.select_events(ORDERS[0])[-1].originator_version
    new = recorder.insert_events(make_events(ORDERS[0], last + 1, last + 2, topic="Topic0"))
    assert min(new) > 32
    ids = old + new
    reader = start().application_recorder()
    for after in range(new[-1] + 1):
        assert list_ids(pull(reader, after, 3)) == [it for it in ids if it > after][:3]
        assert list_ids(reader.select_notifications(after, 20, stop=22)) == [it for it in old if after <= it <= 22]
    for after in (None, 4, 15, 30, 32, new[0]):
        expected = [it for it in ids if it > (after or 0)]
        assert list_ids(take(start().application_recorder().subscribe(after), len(expected))) == expected
    assert list_ids(pull(reader, 4, topics=["Topic0"])) == [10, 20, 22, 30, *new]


def test_old_id_is_searched_once(start, mover, monkeypatch):
    for first in range(2, 4000, 1000):
        mover.move(*range(first, first + 1000, 2))
    mover.finish(4000)
    start().application_recorder().insert_events(make_events(uuid4(), 1))
    recorder = start().application_recorder()
    reads = count_reads(monkeypatch, recorder.client)
    assert list_ids(pull(recorder, 1234, 2)) == [1236, 1238]
    assert len(reads) <= 16
    for after in (1238, 1242, 4000):
        reads.clear()
        pull(recorder, after, 2)
        assert len(reads) == 1


def test_process_from_before_the_move_writes_afterwards(start, mover):
    factory = start()
    recorder = factory.process_recorder()
    assert recorder.max_notification_id() is None
    with pytest.raises(DataError, match="has not assigned"):
        pull(recorder, 6)
    with ThreadPoolExecutor() as threads, recorder.subscribe(6) as subscription:
        followed = None
        for ids in ((5, 6, 7), (8,)):
            mover.move(*ids)
            # Before the first move, the subscription would fail like `pull`.
            followed = followed or threads.submit(lambda: [next(subscription).id for _ in range(3)])
            for write in (
                lambda: recorder.insert_events(make_events(uuid4(), 1)),
                lambda: recorder.insert_tracking(Tracking("Shop", 1)),
                lambda: factory.aggregate_recorder("snapshots").insert_events(make_events(ORDERS[0], 1)),
            ):
                with pytest.raises(OperationalError, match="reckon-connect import --finish"):
                    write()
            assert list_ids(pull(recorder, 6))[-1] == ids[-1]
            # The second round continues a move that was finished too early.
            mover.finish(ids[-1] * 100)
            assert pull(recorder, ids[-1] * 100) == []
        (new,) = recorder.insert_events(make_events(uuid4(), 1))
        assert new > 800
        assert followed.result() == [7, 8, new]


def test_ids_survive_later_markers_and_deletions(start, mover, store, app):
    mover.move(7, 8)
    mover.finish(8)
    ids = start().application_recorder().insert_events(make_events(uuid4(), 1))
    for change in (
        lambda: store.append(f"{app}.moved", [reckon.NewEvent("Moved", {"notification_id": 8})], expect="any"),
        lambda: store.append(f"{app}.moved", [reckon.NewEvent("Moved", {"notification_id": 500})], expect="any"),
        lambda: store.delete_stream(f"{app}.moved", expect="any"),
        lambda: store.delete_stream(f"{app}-{ORDERS[1]}", expect="any"),
    ):
        change()
        ids += start().application_recorder().insert_events(make_events(uuid4(), 1))
        assert list_ids(pull(start().application_recorder(), 7)) == [8, *ids]
        assert list_ids(pull(start().application_recorder(), 8)) == ids


def test_moved_tracking_continues(start, mover, app):
    mover.send(mover.build(f"{app}.tracking-Shop", "Tracked", data=b'{"notification_id": 41}'))
    mover.finish(0)
    recorder = start().process_recorder()
    assert recorder.max_tracking_id("Shop") == 41
    with pytest.raises(IntegrityError):
        recorder.insert_events(make_events(uuid4(), 1), tracking=Tracking("Shop", 41))
    ids = recorder.insert_events(make_events(uuid4(), 1), tracking=Tracking("Shop", 42))
    assert list_ids(pull(recorder)) == ids


def test_follower_without_events_awaits_its_move(start, mover, app):
    mover.send(mover.build(f"{app}.moving", "Moving"))
    recorder = start().process_recorder()
    with pytest.raises(OperationalError, match="is not finished"):
        recorder.insert_tracking(Tracking("Shop", 1))
    mover.finish(0)
    recorder.insert_tracking(Tracking("Shop", 1))


def test_placeholders_and_missing_beginnings_are_reported(start, mover, app):
    headless, gapped, skipped = ORDERS

    def build(order, version, notification_id):
        metadata = {"originator_version": version, "notification_id": notification_id}
        return mover.build(f"{app}-{order}", "Changed", metadata)

    mover.versions[f"{app}-{headless}"] = 4
    mover.send(
        build(headless, 5, 1),
        build(gapped, 1, 2),
        mover.build(f"{app}-{gapped}", "RemovedBeforeImport", erased=True),
        build(gapped, 3, 3),
        build(skipped, 1, 4),
        mover.build(f"{app}-{skipped}", "SkippedAtImport", erased=True),
    )
    recorder = start().application_recorder()
    with pytest.raises(OperationalError, match="not finished"):
        recorder.insert_events(make_events(uuid4(), 1))
    mover.finish(5)
    assert recorder.max_notification_id() == 4
    for order in ORDERS:
        with pytest.raises(DataError, match=str(order)):
            recorder.select_events(order)
    assert list_versions(recorder.select_events(gapped, lte=1)) == [1]
    assert list_versions(recorder.select_events(headless, gt=4)) == [5]

    new = start().application_recorder().insert_events(make_events(skipped, 3))
    assert list_ids(pull(recorder, limit=4)) == [1, 2, 3, 4]
    for topics in ([], ["Changed"]):
        with pytest.raises(DataError, match="SkippedAtImport"):
            pull(recorder, 4, topics=topics)
    assert list_ids(pull(recorder, 5)) == new
    assert list_ids(pull(start(**SKIP).application_recorder())) == [1, 2, 3, 4, *new]


def test_dcb_conditions_use_old_positions(start, mover, app):
    stream = f"{app}-dcb"
    for position, seat in ((10, 1), (12, 2), (15, 1)):
        mover.send(mover.build(stream, "Booked", {"notification_id": position}, tags=[f"seat:{seat}", stream]))
    recorder = start(dcb=True).dcb_recorder()
    event = DCBEvent("Booked", b"", ["seat:1"])
    with pytest.raises(OperationalError, match="not finished"):
        recorder.append([event])
    mover.finish(16)

    seat = DCBQuery([DCBQueryItem(tags=["seat:1"])])
    read = recorder.read(seat)
    assert [(it.position, it.event) for it in read] == [(10, event), (15, event)]
    assert read.head == 15
    for after in (None, 10, 12, 14):
        with pytest.raises(IntegrityError):
            recorder.append([event], DCBAppendCondition(seat, after))
    new = recorder.append([event], DCBAppendCondition(seat, 15))
    assert new > 16
    for after in (15, 16, new - 1):
        with pytest.raises(IntegrityError):
            recorder.append([event], DCBAppendCondition(seat, after))
    assert [it.position for it in take(recorder.subscribe(seat, after=11), 2)] == [15, new]
