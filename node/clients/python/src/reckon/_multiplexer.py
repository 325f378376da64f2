"""Sends the short requests of a busy client as items of one call, which costs much less than a call for each.

No request waits for that call: until the node has confirmed it, and whenever it fails, requests use single calls.
"""

import sys
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import Context
from dataclasses import dataclass
from typing import Any, Protocol

import grpc
import grpc.aio

from ._core import limits
from ._core.errors import ReckonError, convert_status, timed_out
from ._core.multiplex_schedule import MultiplexSchedule
from ._core.multiplexed_items import Answer, MultiplexedItems
from ._core.transport import Mailbox
from ._lease import Lease
from .v1.multiplexer_pb2 import MultiplexedItem, MultiplexResponse
from .v1.streams_pb2 import AppendRequest, ReadRequest

Receive = Callable[[], Awaitable[MultiplexResponse | None]]


class MultiplexTransport(Protocol):
    def lease(self) -> Lease[Any]: ...

    def follow_leader(self, address: str) -> None: ...

    def start_background(self, coroutine: Coroutine[Any, Any, None]) -> object: ...

    async def close_unused(self) -> None: ...

    def open_mailbox(self) -> Mailbox[Any]: ...

    def open_reply(self) -> Mailbox[Any]:
        """Returns a mailbox for one item."""

    def open_multiplexed(self, lease: Lease[Any], items: MultiplexedItems, timeout_s: float) -> Receive:
        """Starts a call that sends the items. The function returns each response, and None at the end."""


@dataclass(frozen=True)
class _ConfirmedCall:
    lease: Lease[Any]
    items: MultiplexedItems
    # A tracer has added the header `traceparent` to the call.
    is_traced: bool


class Multiplexer:
    def __init__(self, transport: MultiplexTransport, timeout_s: float) -> None:
        self._transport = transport
        self._timeout_s = timeout_s
        self._lock = threading.Lock()
        self._schedule = MultiplexSchedule()
        self._current: _ConfirmedCall | None = None
        # The task or thread of each call, once it has started.
        self._workers: dict[MultiplexedItems, object] = {}

    def end_calls(self) -> list[object]:
        """Lets each call end after its submitted items. Returns their tasks or threads."""
        workers = self._workers.copy()
        for items in workers:
            items.close()
        return list(workers.values())

    async def exchange(self, request: AppendRequest | ReadRequest, timeout_s: float, attempt: str = "") -> bytes | None:
        """Makes one attempt of a request, and returns its encoded result. None: it needs a single call."""
        if request.ByteSize() > limits.ITEM_BYTES_MAX or not (call := self._find_call()):
            return None
        item = MultiplexedItem(timeout_ms=min(max(int(timeout_s * 1000), 1), limits.UINT32_MAX))
        if call.is_traced:
            item.traceparent = _find_trace_parent()
            # The tracer would give a single call a context that is unknown here.
            if not item.traceparent:
                return None
        if isinstance(request, ReadRequest):
            item.read = request.SerializeToString()
        else:
            item.append = request.SerializeToString()
            item.attempt = attempt
        reply: Mailbox[Answer] = self._transport.open_reply()
        if not call.items.submit(item, reply):
            return None
        try:
            answer = await reply.take(timeout_s)
        except TimeoutError:
            self._record_failure()
            answer = timed_out()
        if isinstance(answer, ReckonError):
            call.lease.record_error(answer)
            raise answer
        return answer

    def _find_call(self) -> _ConfirmedCall | None:
        with self._lock:
            needs_call = self._schedule.count_request(time.monotonic())
            call = self._current
        if needs_call:
            self._start_call()
        return call if call and call.lease.is_current else None

    def _start_call(self) -> None:
        items = MultiplexedItems(self._transport.open_mailbox())
        self._workers[items] = None
        running = self._run(items)
        try:
            # The call must not become part of the trace of this request.
            worker = Context().run(self._transport.start_background, running)
        # The process has too many threads, or is ending.
        except RuntimeError as error:
            running.close()
            self._finish(items, False, str(error))
            return
        with self._lock:
            # The worker may have ended already.
            if items in self._workers:
                self._workers[items] = worker

    async def _run(self, items: MultiplexedItems) -> None:
        """Runs one call to its end."""
        cause = "it has ended"
        is_confirmed = False
        try:
            with self._transport.lease() as lease:
                receive = self._transport.open_multiplexed(lease, items, limits.MULTIPLEX_LIFETIME_S + self._timeout_s)
                first = await receive()
                if first and items.is_open and not first.HasField("declined_from"):
                    is_confirmed = True
                    self._use(_ConfirmedCall(lease, items, first.traced))
                while response := await receive():
                    if response.leader:
                        self._transport.follow_leader(response.leader)
                    items.deliver(response)
            # A busy client may make no single call, which would do this.
            await self._transport.close_unused()
        except grpc.RpcError as status:
            cause = str(convert_status(status))
        # A closed channel raises the last two.
        except (ReckonError, ValueError, grpc.aio.UsageError) as error:
            cause = str(error)
        finally:
            self._finish(items, is_confirmed, cause)

    def _use(self, call: _ConfirmedCall) -> None:
        with self._lock:
            if self._schedule.is_paused(time.monotonic()):
                call.items.close()
                return
            if self._current:
                self._current.items.close()
            self._current = call

    def _finish(self, items: MultiplexedItems, is_confirmed: bool, cause: str) -> None:
        items.close()
        # The callers of the abandoned items must find the pause.
        if not is_confirmed or items.unanswered:
            self._record_failure()
            items.abandon(cause)
        else:
            with self._lock:
                self._schedule.record_success(time.monotonic())
        with self._lock:
            del self._workers[items]

    def _record_failure(self) -> None:
        with self._lock:
            self._schedule.record_failure(time.monotonic())
            if self._current:
                self._current.items.close()


def _find_trace_parent() -> str:
    """Returns the W3C context of the active span of OpenTelemetry, if the application has loaded it."""
    headers: dict[str, str] = {}
    if propagate := sys.modules.get("opentelemetry.propagate"):
        propagate.inject(headers)
    return headers.get("traceparent", "")
