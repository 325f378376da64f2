"""URLs, credentials and both transports, against a gRPC server on loopback."""

import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import trustme
from google.protobuf.any_pb2 import Any
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status
from scenario import Awaiting, spawn

import reckon
from reckon._core.url import Url, parse_url
from reckon.v1 import streams_pb2_grpc, subscriptions_pb2_grpc
from reckon.v1.streams_pb2 import CheckExpressionResponse, CountRequest, CountResponse
from reckon.v1.subscriptions_pb2 import ConsumeResponse, FollowResponse


class Node(streams_pb2_grpc.StreamsServicer, subscriptions_pb2_grpc.SubscriptionsServicer):
    def __init__(self, host, authority):
        self.headers, self.opened = [], threading.Event()
        self.answers, self.acks, self.acked = [], [], threading.Event()
        self.leader, self.probes, self.answers_probes = "", 0, True
        self.server = grpc.server(ThreadPoolExecutor(), options=[("grpc.so_reuseport", 0)])
        streams_pb2_grpc.add_StreamsServicer_to_server(self, self.server)
        subscriptions_pb2_grpc.add_SubscriptionsServicer_to_server(self, self.server)
        if authority:
            own = authority.issue_cert("store.test")
            pair = (own.private_key_pem.bytes(), own.cert_chain_pems[0].bytes())
            port = self.server.add_secure_port(
                f"{host}:0", grpc.ssl_server_credentials([pair], authority.cert_pem.bytes(), True)
            )
        else:
            port = self.server.add_insecure_port(f"{host}:0")
        self.address = f"{host}:{port}"
        self.server.start()

    def Append(self, request, context):
        info = Any()
        info.Pack(ErrorInfo(domain="reckon.dev", reason="REVOKED"))
        context.set_trailing_metadata([("grpc-status-details-bin", Status(details=[info]).SerializeToString())])
        context.abort(grpc.StatusCode.UNAUTHENTICATED, "revoked")

    def Count(self, request, context):
        self.headers.append(dict(context.invocation_metadata()))
        context.send_initial_metadata([("reckon-leader", self.leader)])
        return CountResponse(events=7)

    def CheckExpression(self, request, context):
        self.probes += 1
        ended = threading.Event()
        if not self.answers_probes and context.add_callback(ended.set):
            ended.wait()
        return CheckExpressionResponse()

    def Follow(self, request, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        yield FollowResponse(header={})
        yield FollowResponse(caught_up={})
        ended.wait()

    def Consume(self, requests, context):
        self.key_window = next(requests).open.key_window
        yield ConsumeResponse(opened={})
        yield from self.answers
        for request in requests:
            if request.settle.ack:
                self.acks += request.settle.ack
                self.acked.set()
            if request.HasField("demand"):
                self.opened.set()


@pytest.fixture
def start_node():
    nodes = []

    def start(host="127.0.0.1", authority=None):
        nodes.append(Node(host, authority))
        return nodes[-1]

    yield start
    for node in nodes:
        node.server.stop(None).wait()


@pytest.fixture(scope="module")
def loop():
    loop = asyncio.new_event_loop()
    spawn(loop.run_forever)
    return loop


@pytest.fixture(params=["blocking", "asyncio"])
def connect(request, loop):
    stores = []

    def connect(url):
        stores.append(reckon.connect(url) if request.param == "blocking" else Awaiting(reckon.aio.connect(url), loop))
        return stores[-1]

    yield connect
    for store in stores:
        store.close()


@pytest.mark.parametrize(
    ("text", "url"),
    [
        ("reckon://a,b:1,[::1],[::1]:2", Url(("a:7430", "b:1", "[::1]:7430", "[::1]:2"), False, 10)),
        ("reckon://a?timeout=500ms", Url(("a:7430",), False, 0.5)),
        ("reckons://a/?timeout=1m", Url(("a:7430",), True, 60)),
        ("reckon://a?ca_file=/a+b%20c", Url(("a:7430",), True, 10, ca_file="/a+b c")),
    ],
)
def test_valid_url_is_parsed(text, url):
    assert parse_url(text) == url


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a:7430", "must begin"),
        ("reckon://", "host is ''"),
        ("reckon://a:65536", "65535"),
        ("reckon://::1", "IPv6"),
        ("reckon://[a]", "IPv6"),
        ("reckon://ada:secret@a", "password"),
        ("reckon://ada:1?secret@a", "password"),
        ("reckon://a/secret", "path"),
        ("reckon://a?token=secret", "unknown parameter 'token'"),
        ("reckon://a?store=", "exactly one"),
        ("reckon://a?store=a&store=b", "exactly one"),
        ("reckon://a?store=a%0A", "printable"),
        ("reckon://a?timeout=10", "500ms"),
        ("reckon://a?timeout=0s", "above 0"),
        ("reckon://a?key_file=FILE", "needs certificate_file"),
        ("reckon://a?token_file=eyJsecret", "cannot be read"),
        ("reckon://a?token_file=FILE", "one token"),
        ("reckon://a?ca_file=FILE", "no certificate"),
        ("reckon://a?certificate_file=FILE", "PEM certificate"),
    ],
)
def test_invalid_url_is_refused_without_secrets(text, message, tmp_path):
    (tmp_path / "file").write_text("secret\nsecret")
    with pytest.raises(reckon.InvalidArgumentError, match=message) as raised:
        reckon.connect(text.replace("FILE", str(tmp_path / "file")))
    assert "secret" not in str(raised.value).replace(str(tmp_path), "")


def test_ipv6_address_connects(connect, start_node):
    try:
        node = start_node("[::1]")
    except RuntimeError:
        pytest.skip("no IPv6 on loopback")
    assert connect(f"reckon://{node.address}").call(CountRequest(), CountResponse).events == 7


def test_replaced_credentials_are_read_again(connect, start_node, tmp_path):
    ca, certificate, token = (tmp_path / name for name in ("ca", "certificate", "token"))

    def write_certificates(authority):
        authority.cert_pem.write_to_path(ca)
        authority.issue_cert("client.test").private_key_and_cert_chain_pem.write_to_path(certificate)

    old, new = trustme.CA(), trustme.CA()
    untrusted, first, second = (start_node(authority=authority) for authority in (trustme.CA(), old, new))
    write_certificates(old)
    token.write_text("zero")
    query = f"ca_file={ca}&certificate_file={certificate}&token_file={token}&server_name=store.test&store=orders"
    store = connect(f"reckon://{untrusted.address},{first.address},{second.address}?{query}&timeout=2m")
    for text in ("utf-8", "utf-16-le", "utf-16-be"):
        token.write_bytes(f"\ufeff{text}\r\n".encode(text))
        store.call(CountRequest(), CountResponse)
        assert first.headers[-1]["authorization"] == f"Bearer {text}"
    write_certificates(new)
    first.server.stop(None).wait()
    store.call(CountRequest(), CountResponse)
    assert second.headers[-1]["reckon-store"] == "orders"
    assert not untrusted.headers


@pytest.mark.parametrize("closes", [False, True])
def test_stop_and_close_end_idle_calls(connect, start_node, closes):
    node, stop, caught_up = start_node(), threading.Event(), threading.Event()
    store = connect(f"reckon://{node.address}?timeout=2m")
    following = store.follow(stop=None if closes else stop, on_caught_up=lambda _: caught_up.set())
    tasks = [spawn(list, following), spawn(store.consume, "s", print, stop=stop)]
    assert node.opened.wait(120)
    assert caught_up.wait(120)
    (store.close if closes else stop.set)()
    assert [str(task.exception(120)) for task in tasks] == ["the client is closed" if closes else "None"] * 2


def test_refused_connection_leaves_the_outcome_certain(connect, start_node, monkeypatch):
    monkeypatch.setattr("reckon._core.limits.ATTEMPT_TIMEOUT_FIRST_S", 120)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        store = connect(f"reckon://127.0.0.1:{closed.getsockname()[1]},{start_node().address}?timeout=2m")
        with pytest.raises(reckon.AccessDeniedError):
            store.append("s", [reckon.NewEvent("T")], expect=0)


def call_until(store, condition):
    assert any(store.call(CountRequest(), CountResponse) and condition() for _ in range(50_000))


def test_client_moves_to_leader_until_it_fails(connect, start_node):
    follower, other, leader = start_node(), start_node(), start_node()
    follower.leader = leader.address
    store = connect(f"reckon://{follower.address},{other.address},{leader.address}?timeout=2m")
    call_until(store, lambda: leader.headers)
    leader.server.stop(None).wait()
    assert store.call(CountRequest(), CountResponse).events == 7


@pytest.mark.parametrize("is_listed", [False, True])
def test_unlisted_or_silent_leader_gets_no_call(connect, start_node, monkeypatch, is_listed):
    monkeypatch.setattr("reckon._core.limits.ATTEMPT_TIMEOUT_FIRST_S", 120)
    follower, leader = start_node(), start_node()
    follower.leader, leader.answers_probes = leader.address, False
    store = connect(f"reckon://{follower.address},{(leader if is_listed else follower).address}?timeout=2m")
    call_until(store, lambda: len(follower.headers) > 20 and leader.probes >= is_listed)
    assert (leader.headers, leader.probes > 0) == ([], is_listed)


def test_only_different_keys_run_concurrently(connect, start_node):
    node = start_node()
    # The second delivery repeats the first after its ack timeout.
    deliveries = [{"id": 1, "key": "a", "attempt": 1}, {"id": 2, "key": "a", "attempt": 2}, {"id": 3, "key": "b"}]
    node.answers = [ConsumeResponse(deliveries={"deliveries": deliveries}), ConsumeResponse(caught_up={})]
    store = connect(f"reckon://{node.address}?timeout=2m")

    def handle(event):
        if event.attempt != 1:
            return None
        return asyncio.to_thread(node.acked.wait, 120) if isinstance(store, Awaiting) else node.acked.wait(120)

    store.consume("s", handle, concurrency=3, until_caught_up=True)
    assert node.acks == [3, 1, 2]


def test_sole_handler_does_not_delay_earlier_acks(connect, start_node):
    node = start_node()
    deliveries = [{"id": number, "attempt": number} for number in (1, 2)]
    node.answers = [ConsumeResponse(deliveries={"deliveries": deliveries}), ConsumeResponse(caught_up={})]
    store = connect(f"reckon://{node.address}?timeout=2m")

    def wait_for_ack():
        assert node.acked.wait(120)

    def handle(event):
        if event.attempt == 1:
            return None
        return asyncio.to_thread(wait_for_ack) if isinstance(store, Awaiting) else wait_for_ack()

    store.consume("s", handle, until_caught_up=True)
    assert (node.key_window, node.acks) == (256, [1, 2])
