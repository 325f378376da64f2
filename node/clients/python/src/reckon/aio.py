"""The client for asyncio. Events, filters and errors are those of `reckon`."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Coroutine
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any, Self

import grpc
import grpc.aio
from google.protobuf.message import Message

from ._channels import Channels
from ._core import limits
from ._core.changes import Changes
from ._core.cursors import Events
from ._core.encoding import Encoder
from ._core.errors import UnavailableError
from ._core.multiplexed_items import MultiplexedItems
from ._core.operations import Operations
from ._core.transport import Call, Headers, Mailbox, find_method, is_task_cancelled
from ._core.url import parse_url
from ._lease import Lease
from ._multiplexer import Receive
from .v1.multiplexer_pb2 import MultiplexRequest, MultiplexResponse

__all__ = ["Changes", "Client", "Events", "connect"]


def connect(url: str, *, encoder: Encoder | None = None) -> Client:
    """Checks the URL and its files, and returns a client. The first call opens the connection."""
    return Client(url, encoder=encoder)


class Client(Operations):
    """A client of one store. The tasks of one event loop can share it."""

    def __init__(self, url: str, *, encoder: Encoder | None = None) -> None:
        parsed = parse_url(url)
        self._transport = _Transport(parsed, grpc.aio.insecure_channel, grpc.aio.secure_channel)
        super().__init__(self._transport, parsed.timeout_s, encoder)

    @asynccontextmanager
    async def channel(self) -> AsyncIterator[grpc.aio.Channel]:
        """Lends the current channel, with its credentials, to the stubs of `reckon.v1`. Their calls are not retried."""
        await self._transport.close_unused()
        with self._transport.lease() as lease:
            yield lease.channel

    async def close(self) -> None:
        """Closes the connection. Running and later calls raise `ReckonError`."""
        self._transport.is_closed = True
        await self._transport.close_unused()
        # The event loop may end next, and would warn of pending tasks.
        if tasks := [it for it in self._transport.multiplexer.end_calls() if isinstance(it, asyncio.Task)]:
            await asyncio.wait(tasks)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class _Transport(Channels[grpc.aio.Channel]):
    async def call_on(
        self, lease: Lease[grpc.aio.Channel], request: Message, timeout_s: float, headers: Headers = ()
    ) -> tuple[Any, Any]:
        await self.close_unused()
        try:
            call = lease.bind(request)(request, timeout=timeout_s, metadata=headers)
            return await call, await call.initial_metadata()
        except grpc.RpcError as status:
            raise lease.record_failure(status) from None
        except asyncio.CancelledError:
            # gRPC also raises this in a task that is not cancelled, when the channel is closed.
            if is_task_cancelled():
                raise
            raise UnavailableError("the call was cancelled") from None

    async def open_single(self, request: Message, headers: Headers) -> Call:
        await self.close_unused()
        return _Call(self.lease(), request, headers)

    def open_multiplexed(self, lease: Lease[grpc.aio.Channel], items: MultiplexedItems, timeout_s: float) -> Receive:
        async def take_requests() -> AsyncIterator[MultiplexRequest]:
            while request := await items.take_request():
                yield request
                # A message costs as much as several items, so further callers get time to add theirs.
                if items.unanswered > limits.SEND_LOOP_ITERATIONS:
                    await self.let_send()

        call = lease.bind(MultiplexRequest())(take_requests(), timeout=timeout_s)

        async def receive() -> MultiplexResponse | None:
            response = await call.read()
            return response if isinstance(response, MultiplexResponse) else None

        return receive

    async def resolve[T](self, result: T | Awaitable[T]) -> T:
        if isinstance(result, Future):
            result = asyncio.wrap_future(result)
        return await result if isinstance(result, Awaitable) else result

    def start_background(self, coroutine: Coroutine[Any, Any, None]) -> object:
        return asyncio.create_task(coroutine)

    def open_mailbox(self) -> Mailbox[Any]:
        return _Mailbox()

    def open_reply(self) -> Mailbox[Any]:
        return _Reply()

    async def let_send(self) -> None:
        for _ in range(limits.SEND_LOOP_ITERATIONS):
            await asyncio.sleep(0)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def now_s(self) -> float:
        return time.monotonic()

    async def close_unused(self) -> None:
        for channel in self.take_obsolete():
            await channel.close()


class _Mailbox:
    def __init__(self) -> None:
        self._items: asyncio.Queue[object] = asyncio.Queue()

    def put(self, item: object) -> None:
        self._items.put_nowait(item)

    async def take(self, timeout_s: float | None) -> object:
        async with asyncio.timeout(timeout_s):
            return await self._items.get()


class _Reply:
    """A mailbox for one item. It costs a third of a queue."""

    def __init__(self) -> None:
        self._item: asyncio.Future[object] = asyncio.Future()

    def put(self, item: object) -> None:
        if not self._item.done():
            self._item.set_result(item)

    async def take(self, timeout_s: float | None) -> object:
        if timeout_s is None:
            return await self._item
        timer = self._item.get_loop().call_later(timeout_s, self._expire)
        try:
            return await self._item
        finally:
            timer.cancel()

    def _expire(self) -> None:
        if not self._item.done():
            self._item.set_exception(TimeoutError())


class _Call:
    """Cancelling a read cancels its call, so each read is a task that outlives a timeout."""

    def __init__(self, lease: Lease[grpc.aio.Channel], request: Message, headers: Headers) -> None:
        self._lease = lease
        self._loop = asyncio.get_running_loop()
        self._requests: asyncio.Queue[Message | None] = asyncio.Queue()
        self._reading: asyncio.Task[object] | None = None
        self.send(request)
        requests = self._take_requests() if find_method(request).streams_requests else request
        self._call = lease.bind(request)(requests, metadata=headers)

    async def receive(self, timeout_s: float | None) -> Any:
        reading = self._reading = self._reading or asyncio.create_task(self._read())
        await asyncio.wait([reading], timeout=timeout_s)
        if not reading.done():
            raise TimeoutError
        self._reading = None
        if reading.cancelled():
            raise UnavailableError("the call was cancelled")
        if isinstance(result := reading.result(), grpc.RpcError):
            raise self._lease.record_failure(result)
        return result if isinstance(result, Message) else None

    def send(self, message: Message | None) -> None:
        self._requests.put_nowait(message)

    def close(self, *, is_silent: bool = False) -> None:
        self._lease.release(has_failed=is_silent)
        # The garbage collector can call this in any thread.
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._call.cancel)
            self._loop.call_soon_threadsafe(self.send, None)

    async def _read(self) -> object:
        try:
            return await self._call.read()
        except grpc.RpcError as status:
            return status

    async def _take_requests(self) -> AsyncIterator[Message]:
        while (request := await self._requests.get()) is not None:
            yield request
