"""What the core needs from gRPC and from the runtime. A failed attempt raises a `ReckonError`."""

import asyncio
from collections.abc import Awaitable, Coroutine
from dataclasses import dataclass
from functools import cache
from typing import Any, Protocol

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from reckon.v1 import cluster_pb2, streams_pb2

from .errors import invalid

Headers = tuple[tuple[str, str], ...]


class Stop(Protocol):
    """A `threading.Event` or an `asyncio.Event`."""

    def is_set(self) -> bool: ...


class Call(Protocol):
    """A streaming call."""

    async def receive(self, timeout_s: float | None) -> Any:
        """Returns the next message, or None at the end. The call stays usable after a `TimeoutError`."""

    def send(self, message: Message | None) -> None:
        """Queues a request. None ends the requests."""

    def close(self, *, is_silent: bool = False) -> None:
        """Cancels the call. If the node `is_silent`, later calls use another one."""


class Mailbox[T](Protocol):
    """A queue between threads or tasks."""

    def put(self, item: T) -> None: ...

    async def take(self, timeout_s: float | None) -> T:
        """Raises `TimeoutError` if no item arrives in time."""


class Transport(Protocol):
    @property
    def is_closed(self) -> bool: ...

    async def call(self, request: Message, timeout_s: float, attempt: str = "") -> Any:
        """`attempt` has the call id and a number. The store refuses an attempt that arrives after a later one."""

    async def open(self, request: Message, headers: Headers) -> Call: ...

    async def resolve[T](self, result: T | Awaitable[T]) -> T:
        """Completes the result of a user's function."""

    def start_background(self, coroutine: Coroutine[Any, Any, None]) -> object:
        """Returns a thread or task, which the caller must keep. It does not delay the end of the program."""

    def open_mailbox(self) -> Mailbox[Any]: ...

    async def let_send(self) -> None:
        """Lets gRPC send the queued requests, even if no handler suspends."""

    async def sleep(self, seconds: float) -> None: ...

    def now_s(self) -> float: ...


@dataclass(frozen=True)
class Method:
    path: str
    response: type[Message]
    streams_requests: bool
    streams_responses: bool


def is_task_cancelled() -> bool:
    try:
        task = asyncio.current_task()
    except RuntimeError:
        return False
    return task is not None and task.cancelling() > 0


def find_method(request: Message) -> Method:
    """Each method of the protocol has its own type of request."""
    return _find_method(request.DESCRIPTOR)


@cache
def _find_method(request: Any) -> Method:
    # Two services have some of their messages in other files.
    files = (request.file, cluster_pb2.DESCRIPTOR, streams_pb2.DESCRIPTOR)
    for service in (service for file in files for service in file.services_by_name.values()):
        for method in service.methods:
            if method.input_type is request:
                path, response = f"/{service.full_name}/{method.name}", GetMessageClass(method.output_type)
                return Method(path, response, method.client_streaming, method.server_streaming)
    raise invalid("request", f"is a {request.name}, which no method takes")
