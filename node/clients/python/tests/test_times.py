"""Reads by time against scripted answers."""

from datetime import UTC, date, datetime, timedelta, timezone

import pytest
from test_core import BROKEN, Script, batch, header

import reckon
from reckon.testing import make_event
from reckon.v1.multiplexer_pb2 import ShortRead
from reckon.v1.streams_pb2 import ReadResponse, VersionAtResponse

EARLY = datetime.fromtimestamp(1, UTC)
LATE = datetime.fromtimestamp(2, UTC)
NAIVE = datetime.fromisoformat("2020-01-01")
TRUNCATED = ReadResponse(header={"first_version": 7, "last_version": 9, "removed": {"first_version": 7}})


def describe(script, **options):
    items = []
    for event in script.store.read("s", on_incomplete=lambda _: items.append("lack"), **options):
        items.append(event.version)
    return items


@pytest.mark.parametrize(
    ("backward", "answers", "expected", "starts"),
    [
        (False, [batch(3, 4), None, header(9), None], [3, 4], [5]),
        (False, [batch(8, 9), None], [8, 9], []),
        (False, [batch(), None], [], []),
        (False, [batch(3), BROKEN, header(12), batch(4), None, header(12), None], [3, 4], [4, 5]),
        (False, [batch(3), None, TRUNCATED, None], [3, "lack"], [4]),
        (False, [batch(3), batch(7), None, header(9), None], [3, "lack", 7], [8]),
        (False, [BROKEN, TRUNCATED, None], ["lack"], [0]),
        (True, [batch(4, 3), None, header(9), None], [4, 3], [2]),
        (True, [batch(8, 7), None, TRUNCATED, None], [8, 7, "lack"], [6]),
        (True, [BROKEN, header(12), batch(1, 0), None], [1, 0], [9]),
    ],
)
def test_read_by_time_tells_bounds_from_removals(backward, answers, expected, starts):
    script = Script(header(9), *answers)
    assert describe(script, since=EARLY, until=LATE, backward=backward) == expected
    assert [request.start_from.at for request in script.requests[1:]] == starts
    assert {(request.since_us, request.until_us) for request in script.requests} == {(1_000_000, 2_000_000)}
    assert script.open_calls == 0


def test_short_read_needs_no_further_call():
    whole = ShortRead(header=header(9).header, events=batch(3, 4).events)
    script = Script(whole, whole, None)
    assert describe(script, until=LATE) == [3, 4]
    assert len(script.requests) == 1


def test_resumed_backward_read_keeps_the_earlier_time():
    script = Script(header(9), BROKEN, header(12), batch(4), None)
    assert describe(script, start=EARLY, until=LATE, backward=True, limit=1) == [4]
    assert (script.requests[1].start_from.at, script.requests[1].until_us) == (9, 1_000_000)


def test_version_at_passes_its_lack_to_the_function():
    lacks = []
    script = Script(VersionAtResponse(version=-1, removed={"first_version": 7, "archived": True}))
    assert script.store.version_at("s", EARLY, consistency="stale", on_incomplete=lacks.append) == -1
    assert [lack.removed.archived for lack in lacks] == [True]
    assert script.requests[0].consistency.stale


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda store: store.read("s", since=NAIVE), "since .* time zone"),
        (lambda store: store.read_all(until=NAIVE), "until .* time zone"),
        (lambda store: store.read("s", until=date(2020, 1, 1)), "until .* must be a datetime"),
        (lambda store: store.read("s", since=LATE, until=EARLY), "must not be after until"),
        (lambda store: store.version_at("s", NAIVE), "time .* time zone"),
        (lambda store: store.version_at("s", 0), "time is 0"),
    ],
)
def test_invalid_time_is_refused(call, message):
    with pytest.raises(reckon.InvalidArgumentError, match=message):
        call(Script().store)


def test_constructed_event_has_its_time_of_occurrence():
    occurred_at = datetime(1, 1, 2, microsecond=1, tzinfo=timezone(timedelta(hours=2)))
    assert make_event("T", occurred_at=occurred_at).occurred_at == occurred_at
    assert make_event("T").occurred_at is None
