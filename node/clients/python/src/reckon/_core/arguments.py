"""Checks and conversions of arguments, also for programs without a type checker."""

import dataclasses
import inspect
import json
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from typing import Any, Literal

from reckon.v1 import streams_pb2
from reckon.v1.streams_pb2 import ReadFrom

from . import limits
from .errors import invalid

Start = int | datetime | Literal["start", "end"]
"""Where to begin, inclusive. A number is a version for one stream, and otherwise a position."""

Consistency = int | Literal["linearizable", "stale"]
"""The writes that a read reflects: at least those up to a position, all acknowledged ones, or those of its node."""

_EPOCH = datetime.fromtimestamp(0, UTC)


def check_number(field: str, value: object, minimum: int = 0, maximum: int = limits.INT64_MAX) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or not minimum <= value <= maximum:
        raise invalid(field, f"is {value!r}, but must be an integer from {minimum} to {maximum}")
    return value


def check_count(field: str, value: int | None) -> int | None:
    return None if value is None else check_number(field, value, 1, limits.UINT32_MAX)


def check_texts(field: str, values: Iterable[str]) -> list[str]:
    # A string is an iterable of its characters, so type checkers accept it.
    if isinstance(values, str):
        raise invalid(field, f"is {values!r}, but must be a list of strings")
    return list(values)


def check_handler(handler: object) -> None:
    # Calling a generator function does not run its body, so its events would be acknowledged unhandled.
    if not callable(handler) or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise invalid("handler", f"is {handler!r}, but must be a function without yield")


def encode_data(field: str, value: object) -> bytes:
    if value is None or isinstance(value, bytes | bytearray | memoryview):
        return bytes(value or b"")
    try:
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_fields)
        _check_keys(value)
        return text.encode()
    except (TypeError, ValueError) as error:
        raise invalid(field, f"cannot be encoded as JSON: {error}") from None


def choose_content_type(value: object) -> str:
    if value and isinstance(value, bytes | bytearray | memoryview):
        try:
            json.loads(bytes(value).decode("utf-8-sig"))
        except (ValueError, RecursionError):
            return "application/octet-stream"
    return "application/json"


def encode_time(field: str, time: datetime) -> int:
    if time.utcoffset() is None:
        raise invalid(field, f"is {time}, but must have a time zone")
    return (time - _EPOCH) // timedelta(microseconds=1)


def decode_time(time_us: int) -> datetime:
    return _EPOCH + timedelta(microseconds=time_us)


def encode_start(start: Start) -> ReadFrom:
    if isinstance(start, datetime):
        return ReadFrom(time_us=max(encode_time("start", start), 0))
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


def _check_keys(value: object) -> None:
    if dataclasses.is_dataclass(value):
        value = _fields(value)
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise TypeError(f"its key {key!r} would be read back as a string")
            _check_keys(item)
    elif isinstance(value, list | tuple):
        for item in value:
            _check_keys(item)


def _fields(value: Any) -> dict[str, Any]:
    if not dataclasses.is_dataclass(value):
        raise TypeError(f"it contains a {type(value).__name__}; convert it first, such as a Decimal or UUID with str()")
    return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
