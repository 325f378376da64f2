"""Encodes the data of events and snapshots."""

import dataclasses
import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any, NoReturn
from uuid import UUID

from .errors import invalid
from .log import warn_throttled
from .models import find_secret

Encoder = Callable[[Any], object]
"""Converts a value for which JSON has no type, like `default` of `json.dumps`. `TypeError` leaves it to the client."""

_encode_scalar = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode


@dataclasses.dataclass(frozen=True)
class RawJson:
    """JSON that is already encoded. It is stored unchanged, also inside another value."""

    text: str | bytes


def encode_data(field: str, value: object, encoder: Encoder | None, owner: str) -> bytes:
    if value is None or isinstance(value, bytes | bytearray | memoryview):
        return bytes(value or b"")
    if isinstance(value, str) and value.lstrip().startswith(("{", "[")) and _is_json(value):
        warn_throttled(f"the {field} of {owner} is a string with JSON, so it is encoded twice", "use reckon.RawJson")
    try:
        return _encode(value, encoder).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise invalid(field, f"cannot be encoded as JSON: {error}") from error


def choose_content_type(value: object) -> str:
    is_binary = isinstance(value, bytes | bytearray | memoryview) and value and not _is_json(bytes(value))
    return "application/octet-stream" if is_binary else "application/json"


def _is_json(text: str | bytes) -> bool:
    try:
        json.loads(text if isinstance(text, str) else text.decode("utf-8-sig"))
    except ValueError, RecursionError:
        return False
    return True


def _encode(value: object, encoder: Encoder | None) -> str:
    """`json.dumps` can neither embed encoded JSON nor convert keys."""
    if type(value) is int:
        return str(value)
    if value is None or isinstance(value, (str, int, float)):
        return _encode_scalar(value)
    if isinstance(value, dict):
        members = [f"{_encode_key(key, encoder)}:{_encode(item, encoder)}" for key, item in value.items()]
        return "{" + ",".join(members) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join([_encode(item, encoder) for item in value]) + "]"
    if isinstance(value, RawJson):
        text = value.text.decode() if isinstance(value.text, bytes) else value.text
        json.loads(text, parse_constant=_refuse_constant)
        return text
    return _encode(_convert(value, encoder), encoder)


def _encode_key(key: object, encoder: Encoder | None) -> str:
    if not (text := _encode(key, encoder)).startswith('"'):
        raise TypeError(f"its key {key!r} would be read back as a string")
    return text


def _convert(value: Any, encoder: Encoder | None) -> object:
    if encoder:
        with suppress(TypeError):
            # A function that lacks a branch for the value returns None.
            if (converted := encoder(value)) is not value and converted is not None:
                return converted
    match value:
        case Enum():
            return value.value
        case date() | time():
            return value.isoformat()
        case Decimal() if not value.is_finite():
            _refuse_constant(str(value))
        case Decimal() | UUID():
            return str(value)
        case Mapping():
            return dict(value)
        case set() | frozenset():
            # A retry from another process must have the same bytes.
            return sorted(value, key=lambda item: _encode(item, encoder))
    if hasattr(value, "model_dump"):
        # Pydantic validates by alias.
        dumped = value.model_dump(mode="json", by_alias=True)
        if "'**********'" in repr(dumped) and (path := find_secret(value)):
            raise TypeError(f"pydantic masks the secret {path}; exclude the field, or give it a serializer")
        return dumped
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    raise TypeError(f"it contains a {type(value).__name__}; convert it, or pass an encoder to connect")


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"it contains {name}")
