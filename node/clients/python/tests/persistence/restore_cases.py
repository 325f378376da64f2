"""A restored store assigns no notification id again, so a follower with another database skips no event."""

import os
import subprocess
from contextlib import ExitStack
from uuid import uuid4

import grpc
import pytest
from eventsourcing.dcb.api import DCBAppendCondition, DCBEvent, DCBQuery, DCBQueryItem
from eventsourcing.persistence import DataError, IntegrityError
from recorded import SKIP, list_ids, make_events, pull, take

import reckon
from reckon.testing import start_node
from reckon.v1.backup_pb2 import CreateBackupRequest, RestoreRequest
from reckon.v1.backup_pb2_grpc import BackupsStub
from reckon.v1.cluster_pb2 import StatusRequest
from reckon.v1.cluster_pb2_grpc import ClusterStub

EMPTY_NODE = ["formation.mode=operator", "formation.expect=0", "protocols.kurrentdb_port=0"]


class RestorableStore:
    """A node that a restored one replaces at the same address."""

    def __init__(self, folder):
        self.folder = folder
        self.running = ExitStack()
        self.url = self.running.enter_context(start_node())
        self.address = self.url.removeprefix("reckon://")

    def back_up(self):
        self.location = (self.folder / uuid4().hex).as_uri()
        with grpc.insecure_channel(self.address) as channel:
            list(BackupsStub(channel).Create(CreateBackupRequest(url=self.location)))

    def restore(self):
        self.running.close()
        name = uuid4().hex
        command = [os.environ.get("TEST_RECKON_NODE", "reckon-node"), "dev", "--data", self.folder / name]
        command += ["--port", self.address.split(":")[1], *(f"--set={setting}" for setting in EMPTY_NODE)]
        node = self.running.enter_context(subprocess.Popen(command))
        self.running.callback(node.kill)
        with grpc.insecure_channel(self.address) as channel:
            volume_id = ClusterStub(channel).Status(StatusRequest(), wait_for_ready=True, timeout=60).volume_id
            request = RestoreRequest(url=self.location, cluster_id=name, volume_id=volume_id, activate=True)
            list(BackupsStub(channel).Restore(request))


@pytest.fixture
def restorable(tmp_path):
    store = RestorableStore(tmp_path)
    with store.running:
        yield store


@pytest.fixture
def url(restorable):
    return restorable.url


def save(recorder, count):
    return recorder.insert_events(make_events(uuid4(), *range(1, count + 1)))


def assert_lost(recorder, notification_id):
    with pytest.raises(DataError, match="as after a restore"):
        pull(recorder, notification_id)
    with pytest.raises(DataError, match="as after a restore"):
        take(recorder.subscribe(notification_id), 1)


def fill_other_stream(store):
    store.append(f"other-{uuid4()}", [reckon.NewEvent("Noted")] * 10, expect="any")


def test_follower_of_lost_events_fails(start, store, restorable):
    writer = start().application_recorder()
    reader = start().application_recorder()
    kept = save(writer, 2)
    restorable.back_up()
    lost = save(writer, 3)
    assert list_ids(pull(reader)) == kept + lost

    for _ in range(2):
        restorable.restore()
        assert_lost(start().application_recorder(), lost[-1])
        fill_other_stream(store)
        assert_lost(start().application_recorder(), lost[-1])
        # The writer has outlived the restore. The store grows beyond its earlier end.
        new = save(writer, 4) + save(start().application_recorder(), 4)
        for recorder in (reader, start().application_recorder()):
            for notification_id in lost:
                assert_lost(recorder, notification_id)
            assert list_ids(pull(recorder, kept[0])) == kept[1:] + new
            assert list_ids(take(recorder.subscribe(kept[-1]), len(new))) == new
            assert list_ids(pull(recorder, new[0])) == new[1:]
            assert recorder.max_notification_id() == new[-1]
        assert list_ids(pull(start(**SKIP).application_recorder(), lost[-1])) == new
        lost += new


def test_removed_event_of_earlier_history_is_not_lost(start, store, app, restorable):
    order = uuid4()
    save(start().application_recorder(), 1)
    removed = start().application_recorder().insert_events(make_events(order, 1, 2))
    store.delete_stream(f"{app}-{order}", expect="any")
    restorable.back_up()
    restorable.restore()
    new = save(start().application_recorder(), 2)
    assert list_ids(pull(start().application_recorder(), removed[-1])) == new
    with pytest.raises(DataError, match="are removed"):
        pull(start().application_recorder(), removed[0])


def test_deleted_event_of_current_history_is_not_lost(start, store, app, restorable):
    order = uuid4()
    save(start().application_recorder(), 1)
    restorable.back_up()
    restorable.restore()
    (removed,) = start().application_recorder().insert_events(make_events(order, 1))
    store.delete_stream(f"{app}-{order}", expect="any")
    assert pull(start().application_recorder(), removed) == []


def test_deletion_of_a_kept_event_hides_no_loss(start, store, app, restorable):
    order = uuid4()
    save(start().application_recorder(), 1)
    start().application_recorder().insert_events(make_events(order, 1))
    restorable.back_up()
    (lost,) = save(start().application_recorder(), 1)
    restorable.restore()
    store.delete_stream(f"{app}-{order}", expect="any")
    assert_lost(start().application_recorder(), lost)


def test_deleted_first_event_of_a_history_is_not_lost(start, store, app, restorable):
    order = uuid4()
    save(start().application_recorder(), 1)
    restorable.back_up()
    restorable.restore()
    (removed,) = start().application_recorder().insert_events(make_events(order, 1))
    store.delete_stream(f"{app}-{order}", expect="any")
    kept = save(start().application_recorder(), 1)
    restorable.back_up()
    restorable.restore()
    assert list_ids(pull(start().application_recorder(), removed)) == kept


def test_ids_increase_behind_events_of_another_store(start, store, app):
    history = 1 << 50
    metadata = {"originator_version": 1, "notification_offset": history, "store_history": history}
    store.append(f"{app}-{uuid4()}", [reckon.NewEvent("Imported", metadata=metadata)], expect="any")
    recorder = start().application_recorder()
    imported = recorder.max_notification_id()
    new = save(recorder, 2)
    assert list_ids(pull(start().application_recorder(), imported)) == new


def test_decision_on_lost_events_is_refused(start, store, restorable):
    recorder = start(dcb=True).dcb_recorder()
    booking = [DCBEvent("Booked", b"1", ["seat:7"])]
    query = DCBQuery([DCBQueryItem(tags=["seat:7"])])
    kept = recorder.append(booking)
    restorable.back_up()
    lost = recorder.append(booking)
    restorable.restore()
    fill_other_stream(store)
    for _ in range(2):
        with pytest.raises(IntegrityError, match="was restored"):
            recorder.append(booking, DCBAppendCondition(query, lost))
    new = recorder.append(booking, DCBAppendCondition(query, kept))
    for after in (kept, lost):
        with pytest.raises(IntegrityError):
            start(dcb=True).dcb_recorder().append(booking, DCBAppendCondition(query, after))
    assert [event.position for event in recorder.read(query)] == [kept, new]
