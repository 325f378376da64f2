"""A channel with the calls that use it."""

from dataclasses import dataclass, field
from typing import Any, Self

import grpc
from google.protobuf.message import Message

from ._core.calls import needs_new_connection
from ._core.errors import ReckonError, convert_status
from ._core.transport import find_method


@dataclass(eq=False)
class Connection[C]:
    channel: C
    leases: set[object] = field(default_factory=set)
    is_retired: bool = False


class Lease[C]:
    """Keeps a channel open for a call. It takes no lock, because the garbage collector may release it."""

    def __init__(self, connection: Connection[C]) -> None:
        self.channel = connection.channel
        self._connection = connection
        connection.leases.add(self)

    @property
    def is_current(self) -> bool:
        """Whether new calls use the same channel."""
        return not self._connection.is_retired

    def bind(self, request: Message, *, as_stream: bool = False) -> Any:
        """Returns the function of gRPC that sends this request."""
        method = find_method(request)
        sides = as_stream or method.streams_requests, method.streams_responses
        kind = "_".join("stream" if many else "unary" for many in sides)
        return getattr(self.channel, kind)(method.path, type(request).SerializeToString, method.response.FromString)

    def record_failure(self, status: grpc.RpcError) -> ReckonError:
        error = convert_status(status)
        if self in self._connection.leases:
            self.record_error(error)
        return error

    def record_error(self, error: ReckonError) -> None:
        if needs_new_connection(error):
            self._connection.is_retired = True

    def release(self, *, has_failed: bool = False) -> None:
        if has_failed:
            self._connection.is_retired = True
        self._connection.leases.discard(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        if isinstance(error, grpc.RpcError):
            self.record_failure(error)
        self.release()
