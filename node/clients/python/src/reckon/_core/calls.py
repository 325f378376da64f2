"""Attempts of a call, until an answer, a permanent refusal or the timeout."""

import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from google.protobuf.message import Message
from grpc import StatusCode

from reckon.v1.streams_pb2 import AppendRequest

from . import limits
from .attempts import UnansweredCalls
from .encoding import Encoder
from .errors import (
    InvalidArgumentError,
    NotSentError,
    OutcomeUnknownError,
    ReckonError,
    UnavailableError,
    invalid,
    timed_out,
)
from .log import log
from .transport import Call, Headers, Stop, Transport, find_method

# Processes that seed the shared generator alike must not retry in step.
_random = random.SystemRandom()


@dataclass(frozen=True)
class Caller:
    transport: Transport
    timeout_s: float
    encoder: Encoder | None = None
    _unanswered: UnansweredCalls = field(default_factory=UnansweredCalls, init=False)

    async def call[M: Message](self, request: Message, response: type[M]) -> M:
        _check_unary(request, response)
        may_have_effect = False
        attempts = self._unanswered.begin(request)

        async def attempt(timeout_s: float) -> M:
            nonlocal may_have_effect
            try:
                answer: M = await self.transport.call(request, timeout_s, attempts.begin_next())
            except ReckonError as error:
                may_have_effect |= _is_ambiguous(error)
                raise
            return answer

        try:
            return await self._retry(attempt)
        except ReckonError as error:
            # The leader may not have seen this attempt, so it could still execute an earlier one.
            if may_have_effect or attempts.is_repeated():
                self._unanswered.add(request, attempts)
            if not may_have_effect or _rules_out_earlier_attempts(error):
                raise
            if not isinstance(request, AppendRequest):
                if isinstance(error, NotSentError):
                    raise UnavailableError(f"{error}; an earlier attempt was sent, and got no answer") from None
                raise
            unknown = OutcomeUnknownError(f"the append may or may not have taken effect: {error}", "OUTCOME_UNKNOWN")
            unknown.request = request
            raise unknown from error
        except BaseException:
            # The call was cancelled or interrupted.
            self._unanswered.add(request, attempts)
            raise

    async def open(self, request: Message, headers: Headers = (), stop: Stop | None = None) -> tuple[Call, Any]:
        """Returns a streaming call with its first message."""

        async def attempt(timeout_s: float) -> tuple[Call, Any]:
            call = await self.transport.open(request, headers)
            try:
                return call, require_message(await receive_within(call, timeout_s))
            except BaseException:
                call.close()
                raise

        return await self._retry(attempt, stop)

    async def pause(self, error: ReckonError, failures: int) -> None:
        """Waits before a broken call is opened again. Raises the error if it is permanent."""
        if not _is_transient(error):
            raise error
        await self.transport.sleep(choose_delay_s(error, failures))

    async def reopen(self, request: Message, headers: Headers, stop: Stop | None) -> tuple[Call, Any]:
        """Like `open`, but outlasts an outage of any length."""
        while True:
            try:
                return await self.open(request, headers, stop)
            except ReckonError as error:
                if is_set(stop) or not _is_transient(error):
                    raise
                log.warning("a call cannot be reopened; retrying: %s", error)

    async def _retry[T](self, attempt: Callable[[float], Awaitable[T]], stop: Stop | None = None) -> T:
        deadline_s = self.transport.now_s() + self.timeout_s
        attempts, attempt_s = 0, limits.ATTEMPT_TIMEOUT_FIRST_S
        reported: ReckonError | None = None
        while not self.transport.is_closed:
            attempts += 1
            # A node refuses shortly before the deadline of an attempt.
            late_s = self.transport.now_s() + attempt_s * 0.75
            try:
                left_s = max(deadline_s - self.transport.now_s(), limits.ATTEMPT_TIMEOUT_MIN_S)
                return await attempt(min(attempt_s, left_s, self.timeout_s))
            except ReckonError as error:
                if not _is_transient(error):
                    raise
                if error.code == StatusCode.DEADLINE_EXCEEDED or self.transport.now_s() >= late_s:
                    attempt_s *= 2
                reported = max(error, reported or error, key=_rank_cause)
                await self.transport.sleep(
                    min(choose_delay_s(error, attempts), max(deadline_s - self.transport.now_s(), 0))
                )
            if self.transport.now_s() >= deadline_s or is_set(stop):
                reported.args = (f"gave up after {self.timeout_s:g} s and {attempts} attempts: {reported}",)
                raise reported
        raise ReckonError("the client is closed")


async def receive_within(call: Call, timeout_s: float) -> Any:
    try:
        return await call.receive(timeout_s)
    except TimeoutError:
        call.close(is_silent=True)
        raise timed_out() from None


async def receive_until(call: Call, stop: Stop | None) -> Any:
    """Returns the next message of a call without an end, or None when `stop` is set."""
    while not is_set(stop):
        try:
            return require_message(await call.receive(None if stop is None else limits.STOP_POLL_S))
        except TimeoutError:
            continue
    return None


def require_message(message: Any) -> Any:
    if message is None:
        raise UnavailableError("the node ended the call")
    return message


def is_set(stop: Stop | None) -> bool:
    return stop is not None and stop.is_set()


def choose_delay_s(error: ReckonError, failures: int) -> float:
    if error.reason == "EXPIRED":
        # The tokens of many clients can expire together.
        return _random.uniform(0, limits.BACKOFF_MAX_S)
    ceiling_s = min(limits.BACKOFF_FIRST_S * (1 << min(failures - 1, 30)), limits.BACKOFF_MAX_S)
    return max(_random.uniform(ceiling_s / 2, ceiling_s), error.retry_after_s)


def needs_new_connection(error: ReckonError) -> bool:
    # An overload affects the whole store, except for the limit of connections to one node.
    if error.code == StatusCode.RESOURCE_EXHAUSTED:
        return error.values.get("limit") == "client_connections"
    # A refused client certificate may have been replaced in its file.
    return _is_transient(error) or error.code == StatusCode.UNAUTHENTICATED


def _is_transient(error: ReckonError) -> bool:
    """Includes a store that is still forming, and credentials whose file is about to be renewed."""
    return error.retryable or error.reason in ("NOT_INITIALISED", "EXPIRED")


def _is_ambiguous(error: ReckonError) -> bool:
    not_open = ("NOT_ACTIVATED", "STORE_REPLACED", "STORE_UNREACHABLE")
    if error.reason in (*not_open, "TOO_MANY_REQUESTS", "MEMORY_PRESSURE", "DISK_FULL"):
        return False
    return not isinstance(error, NotSentError) and (error.retryable or error.reason in (None, "INTERNAL"))


def _rules_out_earlier_attempts(error: ReckonError) -> bool:
    """The store recognises a retry before it checks for conflicts, so a conflict proves that no attempt is stored.

    A delayed attempt has the same conflict, unless the stream has yet to reach the expected state.
    """
    if error.reason == "WRONG_EXPECTED_VERSION":
        expected = error.values["expected"]
        return expected.lstrip("-").isdigit() and int(expected) < int(error.values["actual"])
    return error.reason == "APPEND_CONDITION_FAILED"


def _rank_cause(error: ReckonError) -> tuple[bool, bool]:
    """A timeout says the least about the cause, and a refusal of the store the most."""
    return error.code != StatusCode.DEADLINE_EXCEEDED, error.reason is not None


def _check_unary(request: Message, response: type[Message]) -> None:
    method = find_method(request)
    if method.streams_requests or method.streams_responses:
        raise invalid("request", f"is for the streaming method {method.path}; use a stub with channel()")
    if response is not method.response:
        raise invalid("response", f"is {response.__name__}, but must be {method.response.__name__}")
    if (size := request.ByteSize()) > limits.MESSAGE_BYTES_MAX:
        values = {"limit": "message_bytes", "value": str(size), "maximum": str(limits.MESSAGE_BYTES_MAX)}
        message = f"the request has {size} bytes, but a message may have at most {limits.MESSAGE_BYTES_MAX}"
        raise InvalidArgumentError(message, "LIMIT_EXCEEDED", values)
