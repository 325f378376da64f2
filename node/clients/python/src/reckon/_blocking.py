"""The blocking client."""

import inspect
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import wraps
from queue import Empty, SimpleQueue
from typing import Any, Concatenate, Self
from weakref import WeakSet

import grpc
from google.protobuf.message import Message

from ._channels import Channels
from ._core import cursors, limits
from ._core.changes import ChangeBatch
from ._core.consumer import NotAwaitedError
from ._core.encoding import Encoder
from ._core.errors import UnavailableError
from ._core.events import Event
from ._core.multiplexed_items import MultiplexedItems
from ._core.operations import Operations
from ._core.transport import Call, Headers, Mailbox, find_method
from ._core.url import parse_url
from ._lease import Lease
from ._multiplexer import Receive
from .v1.multiplexer_pb2 import MultiplexRequest, MultiplexResponse


def connect(url: str, *, encoder: Encoder | None = None) -> Client:
    """Checks the URL and its files, and returns a client. The first call opens the connection."""
    return Client(url, encoder=encoder)


class _Cursor[T]:
    def __init__(self, cursor: cursors.Cursor[T]) -> None:
        self._cursor = cursor

    @property
    def doubt(self) -> bool:
        """The store could not tell whether a removed event was selected. This is not an error."""
        return self._cursor.doubt

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return _run(self._cursor.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    def close(self) -> None:
        """Ends the iteration."""
        _run(self._cursor.aclose())


class Events(_Cursor[Event]):
    """An iterator of events. The call begins with the first step, and ends when the iterator is dropped."""

    def __init__(self, events: cursors.Events) -> None:
        super().__init__(events)
        self._events = events

    @property
    def next_position(self) -> int | None:
        """A read that has begun reflects all writes below this position. For a follower: where it last caught up."""
        return self._events.next_position


class Changes(_Cursor[ChangeBatch]):
    """An iterator of batches. Each step declares that the previous batch is saved."""


def _run[T](coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("the blocking transport never suspends")


def _block[**P, T](
    method: Callable[Concatenate[Operations, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    @wraps(method)
    def run(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return _run(method(self._operations, *args, **kwargs))

    return run


def _iterate[**P, C, T](
    method: Callable[Concatenate[Operations, P], C], wrap: Callable[[C], T]
) -> Callable[Concatenate[Client, P], T]:
    @wraps(method)
    def run(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return wrap(method(self._operations, *args, **kwargs))

    return run


class Client:
    """A client of one store. Threads can share it; a forked process needs its own."""

    def __init__(self, url: str, *, encoder: Encoder | None = None) -> None:
        parsed = parse_url(url)
        self._transport = _Transport(parsed, grpc.insecure_channel, grpc.secure_channel)
        _transports.add(self._transport)
        self._operations = Operations(self._transport, parsed.timeout_s, encoder)

    append = _block(Operations.append)
    append_many = _block(Operations.append_many)
    read = _iterate(Operations.read, Events)
    read_all = _iterate(Operations.read_all, Events)
    follow = _iterate(Operations.follow, Events)
    changes = _iterate(Operations.changes, Changes)
    decide = _block(Operations.decide)
    decide_by_query = _block(Operations.decide_by_query)
    save_snapshot = _block(Operations.save_snapshot)
    load_snapshot = _block(Operations.load_snapshot)
    create_subscription = _block(Operations.create_subscription)
    update_subscription = _block(Operations.update_subscription)
    reset_subscription = _block(Operations.reset_subscription)
    replay_parked = _block(Operations.replay_parked)
    consume = _block(Operations.consume)
    consume_batches = _block(Operations.consume_batches)
    stream_version = _block(Operations.stream_version)
    version_at = _block(Operations.version_at)
    delete_stream = _block(Operations.delete_stream)
    truncate_stream = _block(Operations.truncate_stream)
    erase_stream = _block(Operations.erase_stream)
    erase_key = _block(Operations.erase_key)
    call = _block(Operations.call)

    @contextmanager
    def channel(self) -> Iterator[grpc.Channel]:
        """Lends the current channel, with its credentials, to the stubs of `reckon.v1`. Their calls are not retried."""
        self._transport.close_obsolete()
        with self._transport.lease() as lease:
            yield lease.channel

    def close(self) -> None:
        """Closes the connection. Running and later calls raise `ReckonError`."""
        self._transport.is_closed = True
        self._transport.close_obsolete()
        self._transport.end_multiplexed()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class _Transport(Channels[grpc.Channel]):
    async def call_on(
        self, lease: Lease[grpc.Channel], request: Message, timeout_s: float, headers: Headers = ()
    ) -> tuple[Any, Any]:
        self.close_obsolete()
        try:
            answer, call = lease.bind(request).with_call(request, timeout=timeout_s, metadata=headers)
        except grpc.RpcError as status:
            raise lease.record_failure(status) from None
        return answer, call.initial_metadata() or ()

    async def open_single(self, request: Message, headers: Headers) -> Call:
        self.close_obsolete()
        return _Call(self.lease(), request, headers)

    def open_multiplexed(self, lease: Lease[grpc.Channel], items: MultiplexedItems, timeout_s: float) -> Receive:
        call = lease.bind(MultiplexRequest())(iter(lambda: _run(items.take_request()), None), timeout=timeout_s)

        async def receive() -> MultiplexResponse | None:
            return next(call, None)

        return receive

    async def resolve[T](self, result: T | Awaitable[T]) -> T:
        if inspect.iscoroutine(result):
            result.close()
        if isinstance(result, Awaitable):
            raise NotAwaitedError("the blocking client cannot run an async function; use reckon.aio.connect")
        return result.result() if isinstance(result, Future) else result

    def start_background(self, coroutine: Coroutine[Any, Any, None]) -> object:
        thread = threading.Thread(target=_run, args=[coroutine], name="reckon-background", daemon=True)
        thread.start()
        return thread

    def open_mailbox(self) -> Mailbox[Any]:
        return _Mailbox()

    async def let_send(self) -> None:
        """A thread of gRPC sends them."""

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 - there is no event loop

    def now_s(self) -> float:
        return time.monotonic()

    def close_obsolete(self) -> None:
        for channel in self.take_obsolete():
            channel.close()

    async def close_unused(self) -> None:
        self.close_obsolete()

    def end_multiplexed(self) -> None:
        """Ends the multiplexed calls, and waits for their threads."""
        for worker in self.multiplexer.end_calls():
            if isinstance(worker, threading.Thread) and worker is not threading.current_thread():
                worker.join(limits.MULTIPLEX_END_S)


_transports: WeakSet[_Transport] = WeakSet()


def _prepare_fork() -> None:
    """gRPC skips its own preparation while a thread is in a call, and then fails in the child."""
    for transport in list(_transports):
        transport.end_multiplexed()


if hasattr(os, "register_at_fork"):
    # The child has none of the threads, and their locks may be taken.
    os.register_at_fork(before=_prepare_fork, after_in_child=_transports.clear)


class _Mailbox:
    def __init__(self) -> None:
        self._items: SimpleQueue[object] = SimpleQueue()

    def put(self, item: object) -> None:
        self._items.put(item)

    async def take(self, timeout_s: float | None) -> object:
        try:
            return self._items.get(timeout=timeout_s)
        except Empty:
            raise TimeoutError from None


class _Call:
    """gRPC has no timeout for a single message, so a thread receives them, one on each request."""

    def __init__(self, lease: Lease[grpc.Channel], request: Message, headers: Headers) -> None:
        self._lease = lease
        self._requests: SimpleQueue[Message | None] = SimpleQueue()
        self._wanted: SimpleQueue[bool] = SimpleQueue()
        self._received = _Mailbox()
        self._is_receiving = False
        self.send(request)
        requests = iter(self._requests.get, None) if find_method(request).streams_requests else request
        self._call: Any = lease.bind(request)(requests, metadata=headers)
        if inspect.isgenerator(self._call) and requests is request:
            # OpenTelemetry returns a generator, which has sent nothing yet and cannot be cancelled. For a stream of
            # requests it returns the call. Both are the same on the wire.
            self._call = lease.bind(request, as_stream=True)(iter([request]), metadata=headers)
        threading.Thread(target=self._receive_wanted, name="reckon-receive", daemon=True).start()

    async def receive(self, timeout_s: float | None) -> Any:
        if not self._is_receiving:
            self._is_receiving = True
            self._wanted.put(True)
        result = await self._received.take(timeout_s)
        self._is_receiving = False
        if isinstance(result, grpc.RpcError):
            raise self._lease.record_failure(result)
        if isinstance(result, ValueError):
            raise UnavailableError(str(result))
        return result

    def send(self, message: Message | None) -> None:
        self._requests.put(message)

    def close(self, *, is_silent: bool = False) -> None:
        self._lease.release(has_failed=is_silent)
        # While the interpreter ends, a frozen daemon thread may hold the lock of the call.
        if not sys.is_finalizing():
            self._call.cancel()
        self._requests.put(None)
        self._wanted.put(False)

    def _receive_wanted(self) -> None:
        while self._wanted.get():
            try:
                self._received.put(next(self._call, None))
            # A closed channel can raise ValueError.
            except (grpc.RpcError, ValueError) as error:
                self._received.put(error)
