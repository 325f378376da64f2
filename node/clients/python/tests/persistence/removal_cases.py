"""Removed and erased events cause an error, never a wrong aggregate or a skipped notification."""

from uuid import uuid4

import pytest
from eventsourcing.dcb.api import DCBEvent, DCBQuery, DCBQueryItem
from eventsourcing.persistence import DataError, IntegrityError, Tracking
from recorded import SKIP, list_ids, list_versions, make_events, pull, take

import reckon
from reckon.v1.keys_pb2 import EncryptRequest, EncryptResponse

REMOVALS = {
    "truncate": lambda store, stream: store.truncate_stream(stream, 2),
    "delete": lambda store, stream: store.delete_stream(stream, expect="any"),
    "erase": lambda store, stream: store.erase_stream(stream),
}


@pytest.fixture
def order():
    return uuid4()


@pytest.fixture
def stream(store, app, order):
    """The encrypted stream of the order."""
    store.call(EncryptRequest(rule={"stream_id": f"{app}-{order}"}), EncryptResponse)
    return f"{app}-{order}"


@pytest.mark.parametrize("removal", REMOVALS)
def test_followers_fail_exactly_at_missing_notifications(start, store, order, stream, removal, caplog):
    recorder = start().application_recorder()
    before = recorder.insert_events(make_events(uuid4(), 1, 2, topic="Kept"))
    lost = recorder.insert_events(make_events(order, 1, 2))
    behind = recorder.insert_events(make_events(uuid4(), 1, topic="Kept"))
    REMOVALS[removal](store, stream)

    for after in (None, before[-1], lost[0]):
        with pytest.raises(DataError, match="RECKON_SKIP_MISSING_NOTIFICATIONS"):
            pull(recorder, after)
        with recorder.subscribe(after) as subscription:
            with pytest.raises(DataError, match="are missing"):
                list(subscription)
            with pytest.raises(DataError, match="are missing"):
                next(subscription)
    assert list_ids(pull(recorder, limit=2)) == before
    assert list_ids(pull(recorder, lost[-1])) == behind
    assert list_ids(take(recorder.subscribe(lost[-1]), 1)) == behind
    assert list_ids(pull(recorder, topics=["Kept"])) == before + behind

    assert not caplog.records
    skipping = start(**SKIP).application_recorder()
    assert list_ids(pull(skipping, limit=3)) == before + behind
    assert list_ids(take(skipping.subscribe(), 3)) == before + behind
    assert "are missing" in caplog.text


def test_deletion_of_the_only_aggregate_is_reported(start, store, order, stream):
    ids = start().application_recorder().insert_events(make_events(order, 1, 2))
    store.delete_stream(stream, expect="any")
    recorder = start().application_recorder()
    with pytest.raises(DataError, match="are missing"):
        pull(recorder, ids[0])
    assert pull(recorder, ids[1]) == []
    assert recorder.insert_events(make_events(uuid4(), 1)) > ids[1:]


def test_reader_beyond_the_store_fails(start):
    recorder = start().application_recorder()
    (last,) = recorder.insert_events(make_events(uuid4(), 1))
    assert recorder.select_notifications(last + 1_000_000, 10) == []
    with pytest.raises(DataError, match="has not assigned"):
        pull(recorder, last + 1_000_000)
    with pytest.raises(DataError, match="has not assigned"):
        next(recorder.subscribe(last + 1_000_000))


def test_foreign_event_is_reported(start, store, order, stream):
    recorder = start().application_recorder()
    ids = recorder.insert_events(make_events(order, 1))
    store.append(stream, [reckon.NewEvent("Corrected")], expect="any")
    for read in (lambda: recorder.select_events(order), lambda: pull(recorder)):
        with pytest.raises(DataError, match="not written by this library"):
            read()
    assert [recorder.max_notification_id()] == ids


@pytest.mark.parametrize("removal", ["truncate", "erase"])
@pytest.mark.parametrize("bounds", [{}, {"gt": 1}, {"lte": 3}, {"desc": True}, {"lte": 2, "desc": True, "limit": 1}])
def test_incomplete_aggregate_fails_despite_the_setting(start, store, order, stream, removal, bounds):
    start().application_recorder().insert_events(make_events(order, 1, 2, 3))
    REMOVALS[removal](store, stream)
    with pytest.raises(DataError, match=stream):
        start(**SKIP).application_recorder().select_events(order, **bounds)


@pytest.mark.parametrize("before", [2, 3])
def test_truncated_aggregate_continues_from_its_snapshot(start, store, order, stream, before):
    start().application_recorder().insert_events(make_events(order, 1, 2, 3))
    start().aggregate_recorder("snapshots").insert_events(make_events(order, before))
    store.truncate_stream(stream, before)
    assert list_versions(start().aggregate_recorder("snapshots").select_events(order, lte=3)) == [before]
    start().application_recorder().insert_events(make_events(order, 4))
    for desc in (False, True):
        events = start().application_recorder().select_events(order, gt=before, desc=desc)
        assert sorted(list_versions(events)) == list(range(before + 1, 5))


def test_erasure_covers_snapshots(start, store, order, stream):
    start().application_recorder().insert_events(make_events(order, 1))
    snapshots = start().aggregate_recorder("snapshots")
    snapshots.insert_events(make_events(order, 1))
    store.erase_stream(stream)
    assert snapshots.select_events(order, desc=True, limit=1) == []
    with pytest.raises(DataError, match="KEY_ERASED"):
        start().application_recorder().insert_events(make_events(order, 2))


def test_deleted_aggregate_is_absent_and_can_return(start, store, order, stream):
    recorder = start().application_recorder()
    recorder.insert_events(make_events(order, 1, 2))
    stale = start().application_recorder()
    stale.select_events(order)
    snapshots = start().aggregate_recorder("snapshots")
    snapshots.insert_events(make_events(order, 2))
    for _ in range(2):
        store.delete_stream(stream, expect="any")
        assert recorder.select_events(order) == snapshots.select_events(order) == []
        with pytest.raises(DataError, match="STREAM_DELETED"):
            stale.select_events(order, gt=2)
        with pytest.raises(IntegrityError):
            start().application_recorder().insert_events(make_events(order, 3))

        recorder.insert_events(make_events(order, 1, topic="New"))
        recorder.insert_events(make_events(order, 2, 3, topic="New"))
        assert start().application_recorder().select_events(order) == make_events(order, 1, 2, 3, topic="New")
        assert list_versions(start().application_recorder().select_events(order, gt=1)) == [2, 3]
        with pytest.raises(DataError):
            stale.select_events(order, gt=2)
        with pytest.raises(IntegrityError):
            stale.insert_events(make_events(order, 3))


def test_append_behind_a_deletion_is_detected(start, store, order, stream):
    recorder = start().application_recorder()
    recorder.insert_events(make_events(order, 1, 2))
    store.delete_stream(stream, expect="any")
    recorder.insert_events(make_events(order, 3))
    with pytest.raises(DataError, match="below version 3 are deleted"):
        recorder.select_events(order)


def test_tracking_needs_only_its_last_event(start, store, app):
    recorder = start().tracking_recorder()
    for notification_id in (3, 5):
        recorder.insert_tracking(Tracking("Shop", notification_id))
    store.truncate_stream(f"{app}.tracking-Shop", 1)
    assert recorder.max_tracking_id("Shop") == 5
    store.truncate_stream(f"{app}.tracking-Shop", 2)
    with pytest.raises(DataError, match="is removed"):
        recorder.max_tracking_id("Shop")
    store.delete_stream(f"{app}.tracking-Shop", expect="any")
    assert recorder.max_tracking_id("Shop") is None
    recorder.insert_tracking(Tracking("Shop", 1))


@pytest.mark.parametrize("removal", REMOVALS)
def test_dcb_read_fails_despite_the_setting(start, store, app, removal):
    store.call(EncryptRequest(rule={"stream_id": f"{app}-dcb"}), EncryptResponse)
    recorder = start(dcb=True, **SKIP).dcb_recorder()
    recorder.append([DCBEvent("Booked", b"1", ["seat:7"])] * 3)
    REMOVALS[removal](store, f"{app}-dcb")
    for limit in (None, 5):
        with pytest.raises(DataError, match="is incomplete"):
            list(recorder.read(DCBQuery([DCBQueryItem(tags=["seat:7"])]), limit=limit))
    assert list(recorder.read(DCBQuery([DCBQueryItem(tags=["seat:8"])]))) == []
