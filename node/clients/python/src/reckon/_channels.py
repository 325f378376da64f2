"""The connection of a client: one channel at a time. It changes to the leader, or after a failure to the next node."""

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from functools import partial
from typing import Any

import grpc
import grpc.aio
from google.protobuf.message import Message

from ._core import limits
from ._core.errors import NotSentError, ReckonError
from ._core.multiplexed_items import MultiplexedItems
from ._core.short_read import ShortReadCall
from ._core.transport import Call, Headers, Mailbox
from ._core.url import Url, is_loopback
from ._credentials import load_credentials
from ._lease import Connection, Lease
from ._multiplexer import Multiplexer, Receive
from .v1.streams_pb2 import AppendRequest, AppendResponse, CheckExpressionRequest, ReadRequest

# The client address of the leader, in the answer to a forwarded append.
_LEADER_HEADER = "reckon-leader"
_ATTEMPT_HEADER = "reckon-attempt"
_OPTIONS: dict[str, int | str] = {
    "grpc.max_receive_message_length": limits.MESSAGE_BYTES_MAX,
    "grpc.keepalive_time_ms": limits.KEEP_ALIVE_INTERVAL_MS,
    "grpc.keepalive_timeout_ms": limits.KEEP_ALIVE_TIMEOUT_MS,
    "grpc.http2.ping_timeout_ms": limits.KEEP_ALIVE_TIMEOUT_MS,
    # gRPC would size its window by pings during transfers. On a slow line, they wait behind the data and time out.
    "grpc.http2.bdp_probe": 0,
    "grpc.http2.lookahead_bytes": limits.WINDOW_BYTES,
    "grpc.keepalive_permit_without_calls": 1,
    "grpc.http2.max_pings_without_data": 0,
    "grpc.initial_reconnect_backoff_ms": int(limits.BACKOFF_MAX_S * 1000),
    "grpc.max_reconnect_backoff_ms": int(limits.BACKOFF_MAX_S * 1000),
    # A name can stand for several nodes, so a new channel must reuse neither the connection nor the order of addresses.
    "grpc.use_local_subchannel_pool": 1,
    "grpc.service_config": '{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}',
}


class Channels[C](ABC):
    """A retired channel stays open until its other calls have ended."""

    def __init__(self, url: Url, open_plain: Callable[..., C], open_secure: Callable[..., C]) -> None:
        load_credentials(url)
        self.is_closed = False
        self._url, self._open_plain, self._open_secure = url, open_plain, open_secure
        self._current: Connection[C] | None = None
        self._address_index = -1
        self._probe: object = None
        self._probe_due_s = 0.0
        self._connections: list[Connection[C]] = []
        self._lock = threading.Lock()
        self.multiplexer = Multiplexer(self, url.timeout_s)

    def lease(self) -> Lease[C]:
        with self._lock:
            if self.is_closed:
                raise ReckonError("the client is closed")
            if self._current is None or self._current.is_retired:
                self._address_index = (self._address_index + 1) % len(self._url.addresses)
                self._current = Connection(self._open(self._address_index))
                self._connections.append(self._current)
            return Lease(self._current)

    async def call(self, request: Message, timeout_s: float, attempt: str = "") -> Any:
        if self._url.multiplex and isinstance(request, AppendRequest):
            began_s = time.monotonic()
            result = await self.multiplexer.exchange(request, timeout_s, attempt)
            if result is not None:
                return AppendResponse.FromString(result)
            timeout_s = max(timeout_s - (time.monotonic() - began_s), 0)
        request_headers = ((_ATTEMPT_HEADER, attempt),) if attempt else ()
        with self.lease() as lease:
            answer, headers = await self.call_on(lease, request, timeout_s, request_headers)
        for name, value in headers:
            if name == _LEADER_HEADER:
                self.follow_leader(value)
        return answer

    async def open(self, request: Message, headers: Headers) -> Call:
        if self._url.multiplex and isinstance(request, ReadRequest) and not headers:
            return ShortReadCall(partial(self.multiplexer.exchange, request), partial(self.open_single, request, ()))
        return await self.open_single(request, headers)

    @abstractmethod
    async def open_single(self, request: Message, headers: Headers) -> Call: ...

    @abstractmethod
    def open_multiplexed(self, lease: Lease[C], items: MultiplexedItems, timeout_s: float) -> Receive: ...

    @abstractmethod
    def open_mailbox(self) -> Mailbox[Any]: ...

    def open_reply(self) -> Mailbox[Any]:
        return self.open_mailbox()

    @abstractmethod
    async def call_on(
        self, lease: Lease[C], request: Message, timeout_s: float, headers: Headers = ()
    ) -> tuple[Any, Iterable[Any]]:
        """Makes a unary call, and returns its answer and headers."""

    @abstractmethod
    def start_background(self, coroutine: Coroutine[Any, Any, None]) -> object: ...

    @abstractmethod
    async def close_unused(self) -> None:
        """Closes the channels of `take_obsolete`."""

    def take_obsolete(self) -> list[C]:
        """Returns the channels that the caller has to close."""
        with self._lock:
            obsolete = [it for it in self._connections if self.is_closed or (it.is_retired and not it.leases)]
            self._connections = [it for it in self._connections if it not in obsolete]
            return [it.channel for it in obsolete]

    def follow_leader(self, address: str) -> None:
        """Moves later calls to the leader if the URL has its address."""
        if address not in self._url.addresses:
            return
        index = self._url.addresses.index(address)
        with self._lock:
            if self._current and index != self._address_index and time.monotonic() >= self._probe_due_s:
                self._probe_due_s = time.monotonic() + limits.LEADER_PROBE_INTERVAL_S
                self._probe = self.start_background(self._move_if_reachable(self._current, index))

    async def _move_if_reachable(self, origin: Connection[C], index: int) -> None:
        """The probe has no effect, and needs no right. A closed channel raises `ValueError` or `UsageError`."""
        with suppress(ReckonError, ValueError, grpc.aio.UsageError):
            with self._lock:
                if self.is_closed:
                    return
                leader = Connection(self._open(index), is_retired=True)
                self._connections.append(leader)
                lease = Lease(leader)
            with lease:
                await self.call_on(lease, CheckExpressionRequest(expression="true"), limits.ATTEMPT_TIMEOUT_FIRST_S)
                with self._lock:
                    if self._current is origin:
                        origin.is_retired, leader.is_retired = True, False
                        self._current, self._address_index = leader, index

    def _open(self, index: int) -> C:
        try:
            credentials = load_credentials(self._url)
        except ReckonError as error:
            # The files were valid before, so a rotation may be in progress.
            raise NotSentError(str(error)) from None
        target, options = f"dns:///{self._url.addresses[index]}", list(_OPTIONS.items())
        if is_loopback(self._url.addresses[index]):
            options.append(("grpc.enable_http_proxy", 0))
        if self._url.server_name:
            options.append(("grpc.ssl_target_name_override", self._url.server_name))
        return self._open_secure(target, credentials, options) if credentials else self._open_plain(target, options)
