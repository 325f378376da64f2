"""The multiplexed call of both transports, against a server that fails where a test says."""

import asyncio
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from google.protobuf.any_pb2 import Any
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status
from scenario import Awaiting, spawn

import reckon
from reckon._core.multiplex_schedule import MultiplexSchedule
from reckon.v1 import multiplexer_pb2_grpc, streams_pb2_grpc
from reckon.v1.multiplexer_pb2 import MultiplexResponse
from reckon.v1.streams_pb2 import AppendResponse


class Node(streams_pb2_grpc.StreamsServicer, multiplexer_pb2_grpc.MultiplexerServicer):
    """`on_item` returns the last responses of a call. The position of an append is 2 once an item has arrived."""

    def __init__(self):
        self.on_item, self.has_item, self.denies_later = None, False, False
        self.is_refused = threading.Event()
        self.attempts = []

    def Append(self, request, context):
        self.attempts.append(dict(context.invocation_metadata())["reckon-attempt"])
        if self.has_item and self.denies_later:
            deny(context)
        return AppendResponse(streams=[{}], last_position=2 if self.has_item else 1)

    def Multiplex(self, requests, context):
        if not self.on_item:
            self.is_refused.set()
            context.abort(grpc.StatusCode.UNIMPLEMENTED, "")
        for request in requests:
            if request.items:
                self.attempts.append(request.items[0].attempt)
                self.has_item = True
                yield from self.on_item(context)
                return
            yield MultiplexResponse()


def deny(context):
    info = Any()
    info.Pack(ErrorInfo(domain="reckon.dev", reason="INSUFFICIENT_PERMISSIONS"))
    context.set_trailing_metadata([("grpc-status-details-bin", Status(details=[info]).SerializeToString())])
    context.abort(grpc.StatusCode.PERMISSION_DENIED, "denied")


def hang(context):
    ended = threading.Event()
    context.add_callback(ended.set)
    ended.wait()
    return []


@pytest.fixture
def node():
    return Node()


@pytest.fixture(params=["blocking", "asyncio"])
def store(request, node):
    server = grpc.server(ThreadPoolExecutor(), options=[("grpc.so_reuseport", 0)])
    streams_pb2_grpc.add_StreamsServicer_to_server(node, server)
    multiplexer_pb2_grpc.add_MultiplexerServicer_to_server(node, server)
    url = f"reckon://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}?timeout=1m"
    server.start()
    if request.param == "blocking":
        client = reckon.connect(url)
    else:
        client = Awaiting(reckon.aio.connect(url), asyncio.new_event_loop())
        spawn(client.loop.run_forever)
    yield client
    client.close()
    server.stop(0)


def append_one(store):
    return store.append("s", [reckon.NewEvent("T")], expect="any").last_position


def append_item(store, node):
    """Appends until one append is an item, and returns its position."""
    while True:
        position = append_one(store)
        if node.has_item:
            return position


@pytest.mark.parametrize("on_item", [lambda _: [], hang], ids=["ended", "unanswered"])
def test_lost_item_is_retried_alone(store, node, on_item):
    node.on_item = on_item
    assert append_item(store, node) == 2


def test_each_call_numbers_its_attempts(store, node):
    node.on_item = lambda _: []
    append_item(store, node)
    *first_attempts, retry = node.attempts
    assert all(re.fullmatch("[0-9a-f]{16}-1", attempt) for attempt in first_attempts)
    assert len(set(first_attempts)) == len(first_attempts) > 1
    assert retry == first_attempts[-1].replace("-1", "-2")


def test_broken_call_leaves_the_outcome_unknown(store, node):
    node.on_item, node.denies_later = deny, True
    with pytest.raises(reckon.OutcomeUnknownError):
        append_item(store, node)


@pytest.mark.parametrize("response", [{"answers": [{}]}, {"declined_from": 0}])
def test_declined_item_has_had_no_effect(store, node, response):
    node.on_item, node.denies_later = lambda _: [MultiplexResponse(**response)], True
    with pytest.raises(reckon.AccessDeniedError):
        append_item(store, node)


def test_older_node_gets_single_calls(store, node):
    while not node.is_refused.is_set():
        append_one(store)
    assert [append_one(store) for _ in range(20)] == [1] * 20


def test_request_survives_a_refused_thread(store, node, monkeypatch):
    def refuse(_transport, _coroutine):
        node.is_refused.set()
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(reckon._blocking._Transport, "start_background", refuse)
    monkeypatch.setattr(reckon.aio._Transport, "start_background", refuse)
    while not node.is_refused.is_set():
        assert append_one(store) == 1


def test_multiplex_is_true_or_false():
    with pytest.raises(reckon.InvalidArgumentError, match="multiplex is 'no', but must be true or false"):
        reckon.connect("reckon://a?multiplex=no")


def test_pause_doubles_until_a_call_succeeds():
    schedule, opened = MultiplexSchedule(), []
    for second in range(40):
        for _ in range(100):
            if schedule.count_request(second):
                opened.append(second)
                (schedule.record_success if second == 30 else schedule.record_failure)(second)
    assert opened == [0, 2, 6, 14, 30, 31, 33, 37]
