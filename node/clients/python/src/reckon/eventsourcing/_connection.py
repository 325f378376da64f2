"""The client of an application, and the conversion of its errors to those of the library."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import quote

from eventsourcing.persistence import (
    DatabaseError,
    DataError,
    IntegrityError,
    InterfaceError,
    OperationalError,
    PersistenceError,
)
from eventsourcing.utils import Environment
from google.protobuf.message import Message

import reckon
from reckon._blocking import _run
from reckon._core.append import append_events
from reckon._core.calls import Caller
from reckon._core.transport import Call, Headers, Stop
from reckon.v1.streams_pb2 import ReadAllRequest
from reckon.v1.subscriptions_pb2 import FollowRequest

_ENDPOINTS = "RECKON_ENDPOINTS"
# The variables of the command line, with their parameters in a URL.
_PARAMETERS = {
    "RECKON_CA_FILE": "ca_file",
    "RECKON_TOKEN_FILE": "token_file",
    "RECKON_CERTIFICATE_FILE": "certificate_file",
    "RECKON_KEY_FILE": "key_file",
    "RECKON_SERVER_NAME": "server_name",
    "RECKON_GATEWAY_STORE": "store",
    "RECKON_TIMEOUT": "timeout",
}
_DATA_REASONS = ("KEY_ERASED", "SCHEMA_VIOLATION", "STREAM_DELETED", "STREAM_TOMBSTONED")


def connect(env: Environment) -> Connection:
    """Returns a client that connects at its first call. An invalid setting raises `OSError`, as in the library."""
    try:
        return Connection(build_url(env))
    except reckon.InvalidArgumentError as error:
        raise OSError(f"{_ENDPOINTS} or another RECKON_ variable is invalid: {error}") from None


def build_url(env: Environment) -> str:
    endpoints = env.get(_ENDPOINTS)
    if not endpoints:
        names = " or ".join(env.create_keys(_ENDPOINTS))
        raise OSError(f"set {names} to the address of the store, such as 127.0.0.1:7430")
    url = endpoints if "://" in endpoints else f"reckon://{endpoints.replace(' ', '')}"
    for variable, parameter in _PARAMETERS.items():
        if value := env.get(variable):
            separator = "&" if "?" in url else "?"
            url += f"{separator}{parameter}={quote(value)}"
    return url


@contextmanager
def convert_errors() -> Iterator[None]:
    """Raises the errors of the client as errors of the library. Also a decorator."""
    try:
        yield
    except reckon.ReckonError as error:
        raise _convert(error) from error


def ignore_removals(report: reckon.IncompleteError) -> None:
    """The `on_incomplete` of a read that only looks for the nearest remaining event."""


def _convert(error: reckon.ReckonError) -> PersistenceError:
    if isinstance(error, reckon.ConflictError):
        return IntegrityError(str(error))
    if error.retryable or isinstance(error, reckon.AccessDeniedError):
        return OperationalError(str(error))
    if error.reason == "LIMIT_EXCEEDED":
        return DataError(f"the operation exceeds a limit of the store, and has stored nothing: {error}")
    is_about_data = isinstance(error, reckon.InvalidArgumentError | reckon.IncompleteError | reckon.HistoryChangedError)
    if is_about_data or error.reason in _DATA_REASONS:
        return DataError(str(error))
    # Without a status, the error is of the client itself, such as a call after `close`.
    return InterfaceError(str(error)) if error.code is None else DatabaseError(str(error))


class Connection(reckon.Client):
    """The client of an application."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self._operations._caller = _DeletionReportingCaller(self._transport, self._operations._caller.timeout_s)

    def append_to_history(
        self, history: int | None, appends: Iterable[reckon.StreamAppend], condition: reckon.Condition | None = None
    ) -> reckon.Appended:
        """Raises `HistoryChangedError` if the history of the store has another number."""
        return _run(append_events(self._operations._caller, appends, condition, history))


class _DeletionReportingCaller(Caller):
    """Asks for reports of all deletions. By default, a read omits a stream that was deleted before it began."""

    async def open(self, request: Message, headers: Headers = (), stop: Stop | None = None) -> tuple[Call, Any]:
        if isinstance(request, ReadAllRequest | FollowRequest):
            headers = tuple({**dict(headers), "reckon-resumed": "0"}.items())
        return await super().open(request, headers, stop)
