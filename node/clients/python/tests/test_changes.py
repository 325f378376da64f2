"""A reader of changes against scripted answers."""

from itertools import islice

import pytest
from grpc import StatusCode
from test_core import BROKEN, Script

import reckon
from reckon.v1.changes_pb2 import ChangeBatch, ReportReaderResponse

FIRST, HEARTBEAT = ChangeBatch(checkpoint="a"), ChangeBatch()


class FailingReports(Script):
    """Each message takes half a second."""

    async def call(self, request, timeout_s):
        self.sent.append((request.checkpoint, request.caught_up))
        raise reckon.UnavailableError("no leader")

    async def receive(self, timeout_s):
        self.time_s += 0.5
        return await super().receive(timeout_s)


def part(key_id, **fields):
    return ChangeBatch(changes=[{"erased_key_id": key_id}], **fields)


def test_broken_call_discards_the_unfinished_batch():
    last, unknown = part("2", checkpoint="b"), ChangeBatch(changes=[{}], checkpoint="c")
    script = FailingReports(FIRST, part("1"), BROKEN, FIRST, part("1"), HEARTBEAT, last, unknown)
    batches = script.store.changes("s")
    assert [it.changes for it in islice(batches, 3)] == [[], [], [reckon.Erasure("1"), reckon.Erasure("2")]]
    assert [it.checkpoint for it in script.requests] == ["", "a"]
    with pytest.raises(reckon.ReckonError, match="unknown kind"):
        next(batches)


def test_saved_checkpoint_is_reported_each_second():
    second, third = ChangeBatch(checkpoint="b", caught_up=True), part("2", checkpoint="c")
    script = FailingReports(FIRST, HEARTBEAT, second, *[HEARTBEAT] * 3, third)
    assert [it.checkpoint for it in islice(script.store.changes("s", checkpoint="saved"), 3)] == ["a", "b", "c"]
    assert script.sent == [("saved", False), ("a", False), ("b", True), ("b", True)]


def test_erasure_is_confirmed_before_caught_up() -> None:
    script = FailingReports(FIRST, part("1", checkpoint="b", caught_up=True))
    seen = [(len(it.changes), it.caught_up, script.sent[-1][0]) for it in islice(script.store.changes("s"), 3)]
    assert seen == [(0, False, ""), (1, False, ""), (0, True, "b")]


def test_only_later_events_wait_for_their_report() -> None:
    kinds = {"b": "event", "c": "event", "d": "removal"}
    batches = [ChangeBatch(changes=[{kind: {}}], checkpoint=name, caught_up=True) for name, kind in kinds.items()]
    script = FailingReports(FIRST, *batches)
    seen = [(it.checkpoint, script.sent[-1][0]) for it in islice(script.store.changes("s"), 6) if it.caught_up]
    assert seen == [("b", "b"), ("c", "b"), ("d", "d")]


def test_shared_subscription_causes_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    class Shared(Script):
        async def call(self, request: object, timeout_s: float) -> ReportReaderResponse:
            return ReportReaderResponse(shared=True)

    next(Shared(FIRST).store.changes("s"))
    assert "another copy" in caplog.text


def test_filter_failure_needs_a_callback():
    script, lacks = FailingReports(part("1", checkpoint="a", doubt=True, filter_failures={"events": 1})), []
    with pytest.raises(reckon.IncompleteError):
        next(script.store.changes("s", accept_incomplete=True))
    batches = script.store.changes("s", on_incomplete=lacks.append)
    assert (next(batches).checkpoint, batches.doubt, len(lacks)) == ("a", True, 1)


def test_old_node_is_named_as_the_cause():
    refusal = reckon.ReckonError("UNIMPLEMENTED")
    refusal.code = StatusCode.UNIMPLEMENTED
    with pytest.raises(reckon.ReckonError, match=r"0\.2\.4"):
        next(Script(refusal).store.changes("s"))
