"""Checks and conversions of arguments, also for programs without a type checker."""

import inspect
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from enum import Enum
from typing import Literal
from uuid import UUID

from reckon.v1 import streams_pb2
from reckon.v1.streams_pb2 import ReadFrom

from . import limits
from .errors import invalid

Start = int | datetime | Literal["start", "end"]
"""Where to begin, inclusive. A number is a version for one stream, and otherwise a position."""

Consistency = int | Literal["linearizable", "stale"]
"""The writes that a read reflects: at least those up to a position, all acknowledged ones, or those of its node."""

Text = str | UUID | Enum
"""A name, id or tag. An enum stands for its value, which must be a string."""

_EPOCH = datetime.fromtimestamp(0, UTC)


def check_number(field: str, value: object, minimum: int = 0, maximum: int = limits.INT64_MAX) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or not minimum <= value <= maximum:
        raise invalid(field, f"is {value!r}, but must be an integer from {minimum} to {maximum}")
    return value


def check_count(field: str, value: int | None) -> int | None:
    return None if value is None else check_number(field, value, 1, limits.UINT32_MAX)


def check_seconds(field: str, value: float | timedelta) -> float:
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if not isinstance(seconds, int | float) or isinstance(seconds, bool) or not seconds >= 0:
        raise invalid(field, f"is {value!r}, but must be a timedelta or a number of seconds, from 0")
    return seconds


def check_text(field: str, value: Text) -> str:
    text = value.value if isinstance(value, Enum) else value
    if isinstance(text, bytes):
        return text.decode()
    if not isinstance(text, str | UUID):
        raise invalid(field, f"is {value!r}, but must be a string, a UUID, or an enum of strings")
    return text if isinstance(text, str) else str(text)


def check_optional_text(field: str, value: Text | None) -> str | None:
    return None if value is None else check_text(field, value)


def check_texts(field: str, values: Iterable[Text]) -> list[str]:
    # A string is an iterable of its characters, so type checkers accept it.
    if isinstance(values, str):
        raise invalid(field, f"is {values!r}, but must be a list of strings")
    return [check_text(field, value) for value in values]


def check_handler(handler: object) -> None:
    # Calling a generator function does not run its body, so its events would be acknowledged unhandled.
    if not callable(handler) or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise invalid("handler", f"is {handler!r}, but must be a function without yield")


def encode_time(field: str, time: datetime) -> int:
    if not isinstance(time, datetime):
        raise invalid(field, f"is {time!r}, but must be a datetime with a time zone")
    if time.utcoffset() is None:
        raise invalid(field, f"is {time}, but must have a time zone")
    return (time - _EPOCH) // timedelta(microseconds=1)


def encode_stored_time(field: str, time: datetime) -> int:
    """The store has recorded all events after 1970, so 0 selects the same ones as any earlier time."""
    return max(encode_time(field, time), 0)


def encode_time_bounds(since: datetime | None, until: datetime | None) -> tuple[int | None, int | None]:
    since_us = None if since is None else encode_stored_time("since", since)
    until_us = None if until is None else encode_stored_time("until", until)
    # Python compares two times of one zone by their wall clocks, which repeat an hour in autumn.
    if since and until and encode_time("since", since) > encode_time("until", until):
        raise invalid("since", f"is {since}, but must not be after until, which is {until}")
    return since_us, until_us


def decode_time(time_us: int) -> datetime:
    return _EPOCH + timedelta(microseconds=time_us)


def encode_start(start: Start) -> ReadFrom:
    if isinstance(start, datetime):
        return ReadFrom(time_us=encode_stored_time("start", start))
    if not isinstance(start, str):
        return ReadFrom(at=check_number("start", start))
    if start not in ("start", "end"):
        raise invalid("start", f"is {start!r}, but must be a number, a datetime, 'start' or 'end'")
    return ReadFrom(start=True) if start == "start" else ReadFrom(end=True)


def encode_consistency(consistency: Consistency) -> streams_pb2.Consistency:
    if not isinstance(consistency, str):
        return streams_pb2.Consistency(at_least_position=check_number("consistency", consistency))
    if consistency not in ("linearizable", "stale"):
        raise invalid("consistency", f"is {consistency!r}, but must be a position, 'linearizable' or 'stale'")
    return streams_pb2.Consistency(**{consistency: True})
