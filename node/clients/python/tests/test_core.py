"""The core against scripted answers, without network or clock."""

import json
import os
import pickle
from copy import deepcopy
from datetime import datetime
from pathlib import Path
from uuid import UUID

import pytest
from google.protobuf.json_format import ParseDict

import reckon
from reckon import NewEvent
from reckon._blocking import _Transport
from reckon._core.append import encode_event
from reckon._core.errors import NotSentError
from reckon._core.operations import Operations
from reckon.v1.streams_pb2 import AppendResponse, ReadAllResponse, ReadResponse
from reckon.v1.subscriptions_pb2 import ConsumeResponse, CreateSubscriptionResponse, FollowResponse

BROKEN = reckon.UnavailableError("connection reset")
EXPIRED = reckon.AccessDeniedError("expired", "EXPIRED")
DENIED = reckon.AccessDeniedError("revoked", "REVOKED")
APPENDED = AppendResponse(streams=[{"stream_id": "s"}])
OPENED = ConsumeResponse(opened={})
DELIVERED = ConsumeResponse(deliveries={"deliveries": [{"id": 1}]})
FOLLOW_CASES = json.loads((Path(__file__).parents[2] / "follow-cases.json").read_text())["cases"]


class Script:
    """A transport and its calls. The last answer repeats."""

    is_closed = False
    resolve = _Transport.resolve
    start_background = _Transport.start_background
    open_mailbox = _Transport.open_mailbox
    let_send = _Transport.let_send

    def __init__(self, *answers):
        self.answers, self.requests, self.sent, self.time_s, self.open_calls = list(answers), [], [], 0, 0
        self.attempts = []
        self.store = reckon.connect("reckon://127.0.0.1")
        self.store._operations = Operations(self, 10)

    async def call(self, request, timeout_s, attempt=""):
        self.attempts.append(attempt)
        self.requests.append(deepcopy(request))
        return await self.receive(timeout_s)

    async def open(self, request, headers):
        self.requests.append(deepcopy(request))
        self.headers = dict(headers)
        self.open_calls += 1
        return self

    async def receive(self, timeout_s):
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, Exception):
            raise deepcopy(answer)
        return answer

    def send(self, message):
        self.sent.append(message)

    def close(self, is_silent=False):
        self.open_calls -= 1

    async def sleep(self, seconds):
        self.time_s += seconds

    def now_s(self):
        return self.time_s


def conflict(expected):
    return reckon.ConflictError("conflict", "WRONG_EXPECTED_VERSION", {"expected": expected, "actual": "3"})


def header(last):
    return ReadResponse(header={"last_version": last, "next_position": 100})


def batch(*versions, kind=ReadResponse, **fields):
    return kind(events={"events": [{"version": it, "position": it + 50, **fields} for it in versions]})


def test_late_refusal_doubles_the_timeout():
    class Slow(Script):
        async def receive(self, timeout_s):
            self.time_s += timeout_s - 0.05
            if timeout_s < 3:
                raise deepcopy(BROKEN)
            return APPENDED

    script = Slow()
    script.store.append("s", [NewEvent("T")], expect=0)
    assert len(script.requests) == 2


@pytest.mark.parametrize(("error", "raised"), [(BROKEN, reckon.OutcomeUnknownError), (KeyError(), KeyError)])
def test_repeated_append_continues_the_numbers(error, raised):
    script = Script(error)
    events = [NewEvent("T", id=UUID(int=1))]
    with pytest.raises(raised):
        script.store.append("s", events, expect=0)
    script.answers = [APPENDED]
    script.store.append("s", [NewEvent("T", id=UUID(int=1), metadata={"rebuilt": True})], expect=0)
    call_id = script.attempts[0].removesuffix("-1")
    assert script.attempts[-1] == f"{call_id}-{len(script.attempts)}"

    script.store.append("s", events, expect=0)
    assert script.attempts[-1].endswith("-1")


@pytest.mark.parametrize("failure", [NotSentError("no connection"), DENIED])
def test_failed_repetition_keeps_the_call_id(failure):
    script = Script()
    for error in (BROKEN, failure, BROKEN):
        script.answers = [error]
        with pytest.raises(reckon.ReckonError):
            script.store.delete_stream("s", expect="any")
    assert len({attempt.split("-")[0] for attempt in script.attempts}) == 1


def test_deletion_with_lost_answer_counts_as_sent():
    with pytest.raises(reckon.UnavailableError, match="an earlier attempt was sent") as raised:
        Script(BROKEN, NotSentError("no connection")).store.delete_stream("s", expect="any")
    assert not isinstance(raised.value, NotSentError)


def test_retries_send_the_same_event_id():
    script = Script(BROKEN, EXPIRED, APPENDED)
    script.store.append("s", [NewEvent("T")], expect=0)
    assert script.requests == [script.requests[0]] * 3
    assert UUID(script.requests[0].appends[0].events[0].event_id).version == 7


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ([BROKEN], reckon.OutcomeUnknownError),
        ([BROKEN, DENIED], reckon.OutcomeUnknownError),
        ([reckon.ReckonError("bug", "INTERNAL")], reckon.OutcomeUnknownError),
        ([BROKEN, conflict("2")], reckon.ConflictError),
        ([BROKEN, conflict("-1")], reckon.ConflictError),
        ([BROKEN, conflict("4")], reckon.OutcomeUnknownError),
        ([BROKEN, conflict("stream_exists")], reckon.OutcomeUnknownError),
        ([BROKEN, reckon.ConflictError("conflict", "APPEND_CONDITION_FAILED")], reckon.ConflictError),
        ([conflict("4")], reckon.ConflictError),
        ([NotSentError("refused")], reckon.UnavailableError),
        ([BROKEN, NotSentError("refused")], reckon.OutcomeUnknownError),
        ([DENIED], reckon.AccessDeniedError),
        ([reckon.UnavailableError("full", "DISK_FULL")], reckon.UnavailableError),
    ],
)
def test_lost_answer_makes_the_outcome_unknown(answers, expected):
    script = Script(*answers)
    with pytest.raises(expected) as raised:
        script.store.append("s", [NewEvent("T")], expect=0)
    assert script.time_s <= 10
    assert expected is not reckon.OutcomeUnknownError or raised.value.request == script.requests[0]


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda store: store.append("s", [NewEvent("T")]), "expect is None"),
        (lambda store: store.append("s", [], expect="none"), "expect is 'none'"),
        (lambda store: store.append("s", [], expect=False), "expect is False"),
        (lambda store: store.append("s", [], expect=-2), "from -1 to"),
        (lambda store: store.append("s", [{}], expect=0), "contains a dict"),
        (lambda store: store.append("s", [NewEvent("T", tags="ab")], expect=0), "tags is 'ab'"),
        (lambda store: store.append("s", [NewEvent("T", float("nan"))], expect=0), "data cannot be encoded"),
        (lambda store: store.append("s", [NewEvent("T", bytes(17 << 20))], expect=0), "at most 16777216"),
        (lambda store: store.append("s", [], condition=reckon.Condition([])), "at least one QueryItem"),
        (lambda store: store.append("s", [NewEvent("T", [1j])], expect=0), "complex; convert it"),
        (lambda store: store.read("s", limit=0), "limit is 0"),
        (lambda store: store.read("s", consistency="eventual"), "consistency is 'eventual'"),
        (lambda store: store.consume("s", print, concurrency=0), "concurrency is 0"),
        (lambda store: store.read("s", start=datetime.fromisoformat("2020-01-01")), "time zone"),
        (lambda store: store.create_subscription("s", poolsize=2), "poolsize"),
        (lambda store: store.create_subscription("s", stream="a", event_type="b"), "given once"),
        (lambda store: store.consume("s", lambda event: (yield)), "without yield"),
    ],
)
def test_invalid_argument_sends_nothing(call, message):
    script = Script()
    with pytest.raises(reckon.InvalidArgumentError, match=message):
        call(script.store)
    assert not script.requests


@pytest.mark.parametrize(
    ("options", "answers", "versions", "resumed"),
    [
        ({}, [batch(0, 1), BROKEN, header(9), batch(2, 3, 4), None], [0, 1, 2, 3], (2, 0)),
        ({"limit": 2}, [batch(0), TimeoutError(), header(9), batch(1), BROKEN], [0, 1], (1, 1)),
        ({"backward": True, "limit": 1}, [EXPIRED, header(9), batch(3), None], [3], (3, 1)),
        ({"backward": True}, [batch(3, 2), BROKEN, header(9), batch(1, 0), BROKEN], [3, 2, 1, 0], (1, 0)),
    ],
)
def test_broken_read_resumes_within_its_first_header(options, answers, versions, resumed):
    script = Script(header(3), *answers)
    assert [event.version for event in script.store.read("s", **options)] == versions
    assert [(request.start_from.at, request.limit) for request in script.requests[1:]] == [resumed]
    assert script.headers == {"reckon-resumed": "100"}


def test_filtered_read_resumes_after_examined_events():
    first = ReadAllResponse(header={"next_position": 100})
    script = Script(first, ReadAllResponse(events={"continue_at": 70, "overtaken": True}), BROKEN, first, None)
    lacks = []
    assert not list(script.store.read_all(on_incomplete=lacks.append))
    assert (script.requests[1].start_from.at, [lack.overtaken for lack in lacks]) == (70, [True])


@pytest.mark.parametrize(("consistency", "sent"), [("stale", "stale: true"), (0, "at_least_position: 0")])
def test_resumed_read_waits_for_its_first_state(consistency, sent):
    script = Script(header(0), BROKEN, header(0), batch(0), None)
    list(script.store.read("s", consistency=consistency))
    assert [str(request.consistency).strip() for request in script.requests] == [sent, "at_least_position: 99"]


@pytest.mark.parametrize(("deleted", "start", "reports"), [(True, "start", 0), (True, 1, 1), (False, "start", 1)])
def test_reused_stream_is_a_new_stream(deleted, start, reports):
    removed = {"removed": {"first_version": 2, "deleted": deleted}}
    read = Script(ReadResponse(header={"first_version": 2, "last_version": 2, **removed}), batch(2)).store.read
    follow = Script(FollowResponse(header={"left_out": removed}), batch(2, kind=FollowResponse)).store.follow
    for call in (read, follow):
        lacks = []
        assert (next(call("s", start=start, on_incomplete=lacks.append)).version, len(lacks)) == (2, reports)


def test_removed_and_erased_events_have_separate_options():
    def decide(**options):
        events = ReadAllResponse(events={"events": [{"erased": True}], "doubt": True})
        store = Script(ReadAllResponse(header={"removed": {"position": 7}, "next_position": 9}), events, None).store
        return store.decide_by_query([reckon.QueryItem(tags=["t"])], "s", 0, lambda *_: 1, lambda _: [], **options)

    with pytest.raises(reckon.IncompleteError, match=r"position 7\n.*allow_removed=True"):
        decide(allow_erased=True)
    with pytest.raises(reckon.IncompleteError, match="allow_erased=True"):
        decide(allow_removed=True)
    assert decide(allow_incomplete=True).doubt
    with pytest.raises(reckon.IncompleteError, match="cannot tell"):
        decide(allow_incomplete=True, refuse_doubt=True)


def test_doubt_fails_a_decision_by_default():
    store = Script(ReadAllResponse(header={"next_position": 9}), ReadAllResponse(events={"doubt": True}), None).store
    with pytest.raises(reckon.IncompleteError, match=r"cannot tell.*\n.*allow_removed=True"):
        store.decide_by_query([reckon.QueryItem(tags=["t"])], "s", 0, lambda *_: 1, lambda _: [])


def test_new_subscription_warns_about_removed_events(caplog):
    for removed in ({"deleted": True}, {"position": 7}):
        Script(CreateSubscriptionResponse(left_out={"removed": removed})).store.create_subscription("s")
    assert ["position 7" in message for message in caplog.messages] == [True]


def test_read_without_progress_gives_up():
    with pytest.raises(reckon.UnavailableError):
        list(Script(*[header(0), BROKEN] * 100, header(0), batch(0), None).store.read("s"))


def test_dropped_iterator_ends_its_call():
    script = Script(header(3), batch(0))
    next(script.store.read("s"))
    assert script.open_calls == 0


@pytest.mark.parametrize("events", [batch(0, 2), batch(1, 2), batch(0, 1), batch(0, 1, 2, erased=True)])
def test_decide_refuses_gaps_and_erased_events(events):
    with pytest.raises(reckon.IncompleteError) as raised:
        Script(header(2), events, None).store.decide("s", 0, lambda *_: 0, pytest.fail)
    assert str(pickle.loads(pickle.dumps(raised.value))) == str(raised.value)


@pytest.mark.parametrize(("stream", "starts"), [("s", [7, 8]), (None, [57, 58])])
@pytest.mark.parametrize("cause", [BROKEN, EXPIRED, reckon.ReckonError("restoring", "NOT_INITIALISED")])
@pytest.mark.parametrize("start", ["start", "end"])
def test_follower_outlasts_an_outage(stream, starts, cause, start):
    first = FollowResponse(header={"from_version": 7, "from_position": 57})
    event, end = batch(7, kind=FollowResponse), FollowResponse(caught_up={})
    script = Script(first, *[cause] * 200, first, event, EXPIRED, first, first, event, end)
    assert [event.version for event in script.store.follow(stream, start=start, until_caught_up=True)] == [7]
    assert [request.start_from.at for request in script.requests[-3:-1]] == starts
    assert script.time_s > 30


def test_follower_beyond_its_stream_is_incomplete():
    script = Script(FollowResponse(header={"left_out": {"future_versions": 2}}))
    with pytest.raises(reckon.IncompleteError, match="after the end of the stream; skipped versions: 2"):
        next(script.store.follow("s", start=5))


@pytest.mark.parametrize("call", [lambda store: next(store.follow()), lambda store: store.consume("s", print)])
def test_unreachable_store_fails_the_first_call(call):
    with pytest.raises(reckon.UnavailableError, match="gave up after 10 s"):
        call(Script(BROKEN).store)


def test_consumer_reopens_until_a_permanent_refusal():
    script, seen = Script(OPENED, EXPIRED, OPENED, *[BROKEN] * 100, OPENED, DELIVERED, DENIED), []
    with pytest.raises(reckon.AccessDeniedError, match="revoked"):
        script.store.consume("s", seen.append)
    assert (len(seen), script.open_calls) == (1, 0)


@pytest.mark.parametrize("concurrency", [1, 2])
def test_async_handler_ends_a_blocking_consumer(concurrency):
    async def handle(event):
        pass

    script = Script(OPENED, DELIVERED, None)
    with pytest.raises(TypeError, match=r"reckon\.aio"):
        script.store.consume("s", handle, concurrency=concurrency)
    assert not any(message and message.HasField("settle") for message in script.sent)


def test_keys_that_json_would_change_are_refused():
    with pytest.raises(reckon.InvalidArgumentError, match="its key 7"):
        encode_event(NewEvent("T", {"seats": [{7: "ada"}]}))


@pytest.mark.parametrize(("data", "kind"), [(b"\xff", "octet-stream"), (b"{}", "json"), ("text", "json")])
def test_content_type_follows_the_data(data, kind):
    assert encode_event(NewEvent("T", data)).data_content_type == f"application/{kind}"


@pytest.mark.parametrize("case", FOLLOW_CASES, ids=lambda case: case["name"])
def test_follower_passes_the_shared_cases(case):
    calls = [Script(*(ParseDict(it, FollowResponse()) for it in answers), BROKEN) for answers in case["answers"]]
    script, requests, words = Script(), [], []

    async def open_call(request, headers):
        at = f"@{request.start_from.at}" if request.start_from.HasField("at") else ""
        requests.append(request.selector.stream + at + "".join(f" since {value}" for _, value in headers))
        return await calls[len(requests) - 1].open(request, headers)

    script.open = open_call
    following = script.store.follow(
        case["stream"] or None,
        start=datetime.fromisoformat("1970-01-01T00:00:00.009+00:00") if case["start"] == "time" else case["start"],
        until_caught_up=True,
        on_incomplete=lambda lack: words.append("overtaken" if lack.overtaken else "removed"),
    )
    try:
        words.extend(str(event.version) for event in following)
    except reckon.HistoryChangedError:
        words.append("history-changed")
    assert (" ".join(words + ["doubt"] * following.doubt), requests) == (case["outcome"], case["requests"])
    assert not any(call.open_calls for call in calls)


@pytest.mark.parametrize(("failures", "warnings"), [(2, 0), (100, 2)])
def test_failing_follower_warns_once_per_outage(caplog, failures, warnings):
    first = FollowResponse(header={})
    outage = [*[BROKEN, first] * failures, FollowResponse(caught_up={})]
    with pytest.raises(reckon.AccessDeniedError):
        list(Script(first, *outage * 2, DENIED).store.follow())
    assert caplog.text.count("keeps failing") == warnings


@pytest.mark.parametrize(("took_s", "warnings"), [(0.4, 0), (2.5, 1)])
def test_handler_beyond_the_ack_timeout_is_logged(caplog, took_s, warnings):
    opened = ConsumeResponse(opened={"subscription": {"definition": {"ack_timeout_ms": 500}}})
    script = Script(opened, DELIVERED, DENIED)
    with pytest.raises(reckon.AccessDeniedError):
        script.store.consume("s", lambda _: setattr(script, "time_s", took_s))
    assert caplog.text.count("ack timeout of 500 ms") == warnings


def test_subscription_selects_by_stream_pattern():
    script = Script(CreateSubscriptionResponse())
    script.store.create_subscription("s", stream_pattern="orders-*")
    assert script.requests[0].definition.selector.event_pattern.stream == "orders-*"


def test_pipe_as_token_file_is_refused(tmp_path):
    os.mkfifo(tmp_path / "token")
    with pytest.raises(reckon.InvalidArgumentError, match="is a pipe"):
        reckon.connect(f"reckon://127.0.0.1?token_file={tmp_path}/token")
