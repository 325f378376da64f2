"""The exceptions of the package."""

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any

from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status
from grpc import RpcError, StatusCode

from reckon.v1.event_pb2 import RemovedEvents
from reckon.v1.filter_pb2 import FilterFailures
from reckon.v1.streams_pb2 import AppendRequest, Failure

# A test compares this with node/docs/reasons.md.
RETRYABLE = {
    "ARCHIVE_FAILED",
    "BACKUP_BUSY",
    "BACKUP_FAILED",
    "DAMAGED",
    "DEADLINE_EXCEEDED",
    "DISK_FULL",
    "ERASURE_INCOMPLETE",
    "FENCED",
    "KEY_UNAVAILABLE",
    "MEMORY_PRESSURE",
    "NOT_ACTIVATED",
    "NOT_LEADER",
    "NOT_READY",
    "NO_QUORUM",
    "OUTCOME_UNKNOWN",
    "STORE_REPLACED",
    "STORE_UNREACHABLE",
    "SUBSCRIPTION_BUFFER_FULL",
    "TOO_MANY_REQUESTS",
}


class ReckonError(Exception):
    """A failed call. `reason` and `values` are those of the store's refusal; other failures have no reason."""

    def __init__(self, message: str, reason: str | None = None, values: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.reason = reason
        self.values = dict(values or {})
        self.code: StatusCode | None = None
        self.retry_after_s = 0.0

    @property
    def retryable(self) -> bool:
        """Whether the same request may succeed later. An append must then have the same event ids."""
        return isinstance(self, UnavailableError | OutcomeUnknownError)


class UnavailableError(ReckonError):
    """No node could execute the call within the timeout."""


class NotSentError(UnavailableError):
    """The request has not left this process."""


class OutcomeUnknownError(ReckonError):
    """The append may have taken effect. `client.call(error.request, AppendResponse)` repeats it with the same ids."""

    request: AppendRequest


class ConflictError(ReckonError):
    """The expectation or the condition of an append is not met."""


class WrongExpectedVersionError(ConflictError):
    """The stream is at another version."""

    @property
    def stream(self) -> str:
        return self.values["stream"]

    @property
    def actual(self) -> int:
        """The last version of the stream, or -1."""
        return int(self.values["actual"])


class AppendConditionFailedError(ConflictError):
    """An event matches the condition."""

    @property
    def position(self) -> int:
        """The position of the first such event."""
        return int(self.values["position"])


class NotFoundError(ReckonError):
    """The stream, subscription or other resource does not exist, or is deleted."""


class AlreadyExistsError(ReckonError):
    """The name or event id is in use with other content."""


class AccessDeniedError(ReckonError):
    """The credentials are missing or invalid, or lack a right."""


class InvalidArgumentError(ReckonError, ValueError):
    """An argument is invalid or exceeds a limit. Nothing was changed."""


class HistoryChangedError(ReckonError):
    """The last event of a follower or checkpoint is not in the history of the store, as after a restore."""


@dataclass(eq=False)
class IncompleteError(ReckonError):
    """The answer may lack events or their data."""

    removed: RemovedEvents | None = None
    overtaken: bool = False
    filter_failures: FilterFailures | None = None
    future_positions: int = 0
    future_versions: int = 0
    erased_position: int | None = None

    def __post_init__(self) -> None:
        super().__init__("")
        # Pickling passes these to the constructor.
        self.args = tuple(getattr(self, field.name) for field in fields(self))

    def __str__(self) -> str:
        if self.removed and self.removed.first_version:
            return f"the events below version {self.removed.first_version} are removed"
        if self.removed and self.removed.HasField("position"):
            return f"selected events are removed, such as the one at position {self.removed.position}"
        if self.removed:
            return "a stream has removed events, and the store cannot tell whether they were selected"
        if failures := self.filter_failures:
            return f"the filter failed for {failures.events} events, first at position {failures.first_position}"
        if self.future_positions:
            return f"the start is after the end of the store; skipped positions: {self.future_positions}"
        if self.future_versions:
            return f"the start is after the end of the stream; skipped versions: {self.future_versions}"
        if self.overtaken:
            return "events were removed before the call has reached them"
        return f"the data of the event at position {self.erased_position} is erased"


_TYPES: dict[str | StatusCode, type[ReckonError]] = {
    **dict.fromkeys(RETRYABLE, UnavailableError),
    "WRONG_EXPECTED_VERSION": WrongExpectedVersionError,
    "APPEND_CONDITION_FAILED": AppendConditionFailedError,
    "HISTORY_CHANGED": HistoryChangedError,
    StatusCode.NOT_FOUND: NotFoundError,
    StatusCode.ALREADY_EXISTS: AlreadyExistsError,
    StatusCode.UNAUTHENTICATED: AccessDeniedError,
    StatusCode.PERMISSION_DENIED: AccessDeniedError,
    StatusCode.INVALID_ARGUMENT: InvalidArgumentError,
    StatusCode.UNAVAILABLE: UnavailableError,
    StatusCode.DEADLINE_EXCEEDED: UnavailableError,
}
_CODES = {code.value[0]: code for code in StatusCode}
_BROKEN_CALL = (StatusCode.CANCELLED, StatusCode.UNKNOWN, StatusCode.INTERNAL)
# gRPC reports only in its text that a call had no connection. Any other text counts as possibly sent.
_NOT_CONNECTED = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")


def invalid(field: str, problem: str) -> InvalidArgumentError:
    return InvalidArgumentError(f"{field} {problem}", "INVALID_FIELD", {"field": field})


def timed_out() -> UnavailableError:
    error = UnavailableError("the node did not answer in time")
    error.code = StatusCode.DEADLINE_EXCEEDED
    return error


def convert_status(status: RpcError) -> ReckonError:
    trailers: Any = status.trailing_metadata()
    details = next((value for key, value in trailers or () if key == "grpc-status-details-bin"), b"")
    return _convert(status.code(), status.details(), details)


def convert_failure(failure: Failure) -> ReckonError:
    return _convert(_CODES.get(failure.code, StatusCode.UNKNOWN), failure.message, failure.details)


def _convert(code: StatusCode, message: str | None, details: bytes) -> ReckonError:
    info = ErrorInfo()
    retry = RetryInfo()
    for detail in Status.FromString(details).details:
        detail.Unpack(info)
        detail.Unpack(retry)
    message = message or code.name
    error: ReckonError
    if info.domain == "reckon.dev" and info.reason == "EVENTS_MISSING":
        numbers: Any = {name: int(it) for name, it in info.metadata.items() if name in ("first_version", "position")}
        error = IncompleteError(removed=RemovedEvents(**numbers))
        error.reason, error.values = info.reason, dict(info.metadata)
        error.add_note("Pass accept_incomplete=True to continue, or use a subscription that starts later.")
    elif info.domain == "reckon.dev":
        kind = _TYPES.get(info.reason) or _TYPES.get(code, ReckonError)
        error = kind(f"{message} [{info.reason}]", info.reason, info.metadata)
    elif code == StatusCode.UNAVAILABLE and message.startswith(_NOT_CONNECTED):
        error = NotSentError(message)
    else:
        error = (UnavailableError if code in _BROKEN_CALL else _TYPES.get(code, ReckonError))(message)
    error.code, error.retry_after_s = code, retry.retry_delay.ToMilliseconds() / 1000
    return error
