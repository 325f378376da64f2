"""The connection of a client: one channel at a time, and after a failure a new one to the next address."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import cycle
from typing import Any, Generic, Self, TypeVar

import grpc
from google.protobuf.message import Message

from ._core import limits
from ._core.calls import needs_new_connection
from ._core.errors import NotSentError, ReckonError, convert_status
from ._core.transport import find_method
from ._core.url import Url
from ._credentials import load_credentials

C = TypeVar("C")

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


@dataclass(eq=False)
class _Connection(Generic[C]):
    channel: C
    leases: set[object] = field(default_factory=set)
    has_failed: bool = False


class Lease(Generic[C]):
    """Keeps a channel open for a call. It takes no lock, because the garbage collector may release it."""

    def __init__(self, connection: _Connection[C]) -> None:
        self.channel = connection.channel
        self._connection = connection
        connection.leases.add(self)

    def bind(self, request: Message) -> Any:
        """Returns the function of gRPC that sends this request."""
        method = find_method(request)
        kind = "_".join("stream" if many else "unary" for many in (method.streams_requests, method.streams_responses))
        return getattr(self.channel, kind)(method.path, type(request).SerializeToString, method.response.FromString)

    def record_failure(self, status: grpc.RpcError) -> ReckonError:
        error = convert_status(status)
        if self in self._connection.leases and needs_new_connection(error):
            self._connection.has_failed = True
        return error

    def release(self, *, has_failed: bool = False) -> None:
        if has_failed:
            self._connection.has_failed = True
        self._connection.leases.discard(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        if isinstance(error, grpc.RpcError):
            self.record_failure(error)
        self.release()


class Channels(Generic[C]):
    """A failed channel stays open until its other calls have ended."""

    def __init__(self, url: Url, open_plain: Callable[..., C], open_secure: Callable[..., C]) -> None:
        load_credentials(url)
        self.is_closed = False
        self._url, self._open_plain, self._open_secure = url, open_plain, open_secure
        self._addresses = cycle(url.addresses)
        self._connections: list[_Connection[C]] = []
        self._lock = threading.Lock()

    def lease(self) -> Lease[C]:
        with self._lock:
            if self.is_closed:
                raise ReckonError("the client is closed")
            if not self._connections or self._connections[-1].has_failed:
                self._connections.append(_Connection(self._open()))
            return Lease(self._connections[-1])

    def take_obsolete(self) -> list[C]:
        """Returns the channels that the caller has to close."""
        with self._lock:
            obsolete = [it for it in self._connections if self.is_closed or (it.has_failed and not it.leases)]
            self._connections = [it for it in self._connections if it not in obsolete]
            return [it.channel for it in obsolete]

    def _open(self) -> C:
        try:
            credentials = load_credentials(self._url)
        except ReckonError as error:
            # The files were valid before, so a rotation may be in progress.
            raise NotSentError(str(error)) from None
        target, options = f"dns:///{next(self._addresses)}", list(_OPTIONS.items())
        if self._url.server_name:
            options.append(("grpc.ssl_target_name_override", self._url.server_name))
        return self._open_secure(target, credentials, options) if credentials else self._open_plain(target, options)
