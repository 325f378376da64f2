"""Describes all that a program can observe of a state. Two states are equal if their descriptions are."""

import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cached_property
from itertools import zip_longest
from types import FunctionType, MappingProxyType
from typing import Any
from uuid import UUID

from .salt import hash_with

_SCALARS = frozenset({type(None), bool, int, float, str, Decimal, UUID, date})
_PICKLE_PROTOCOL = 4


@dataclass(slots=True)
class Part:
    """One value, without those inside it. The path omits keys, which can be personal data."""

    path: str
    kind: type
    text: str
    value: Any = field(compare=False)


def describe_state(state: object, root: str = "state") -> list[Part]:
    parts: list[Part] = []
    # The parts keep their values alive, so no id is used twice.
    indexes: dict[int, int] = {}

    def visit(path: str, value: Any) -> None:
        kind = type(value)
        if kind in _SCALARS:
            parts.append(Part(path, kind, str(value), value))
        elif id(value) in indexes:
            parts.append(Part(path, kind, f"the object of part {indexes[id(value)]}", value))
        else:
            if not _is_immutable(value):
                indexes[id(value)] = len(parts)
            parts.append(Part(path, kind, _describe_value(value), value))
            for step, child in _list_children(value):
                visit(path + step, child)

    visit(root, state)
    return parts


def find_change(state: list[Part], restored: list[Part]) -> str | None:
    """Names the first difference."""
    for before, after in zip_longest(state, restored):
        if before != after:
            part = before or after
            return f"{part.path} ({part.kind.__name__}) is not restored as it was"
    return None


def digest_state(state: list[Part], data: bytes) -> dict[str, str]:
    """Hashes the state's own class, the classes of all parts, and the rest."""
    values = [(part.path, part.kind.__name__ if is_standard(part.kind) else "", part.text) for part in state]
    classes = [part.kind.__name__ for part in state]
    return {"root": hash_with(data, classes[0]), "classes": hash_with(data, classes), "values": hash_with(data, values)}


def is_standard(kind: type) -> bool:
    return kind.__module__.partition(".")[0] in sys.stdlib_module_names


def _is_immutable(value: Any) -> bool:
    """Whether a copy works like a second reference."""
    kind: Any = type(value)
    if isinstance(value, tuple | Enum | type | FunctionType):
        return True
    if is_standard(kind):
        return kind.__hash__ not in (None, object.__hash__)
    if options := getattr(kind, "__dataclass_params__", None):
        return bool(options.frozen and options.eq)
    return bool(getattr(kind, "model_config", {}).get("frozen"))


def _describe_value(value: Any) -> str:
    if isinstance(value, datetime | time):
        return value.isoformat()
    if isinstance(value, Enum):
        return str(value.name)
    if isinstance(value, type):
        return value.__qualname__
    return value.hex() if isinstance(value, bytes) else ""


def _list_children(value: Any) -> Iterator[tuple[str, object]]:
    if isinstance(value, Enum | type) or type(value) is bytes:
        return
    if type(value) in (list, tuple):
        yield from (("[]", item) for item in value)
    elif type(value) in (dict, MappingProxyType):
        for key, item in value.items():
            yield "[key]", key
            yield "[]", item
    else:
        yield from _list_content(value)


def _list_content(value: Any) -> Iterator[tuple[str, object]]:
    kind = type(value)
    if isinstance(value, set | frozenset):
        # Their order differs between processes anyway.
        yield from (("[]", item) for item in sorted(value, key=_sort_key))
    elif isinstance(value, datetime | time):
        yield ".fold", value.fold
        yield ".tzinfo", _name_zone(value)
    elif isinstance(value, FunctionType):
        code = value.__code__
        captured = [cell.cell_contents for cell in value.__closure__ or ()]
        yield "()", (code.co_code, code.co_consts, code.co_names, value.__defaults__, captured)
    else:
        yield from _list_native_content(value)
    # The attributes of standard types include caches, and the `__getstate__` of another class can omit values.
    if not is_standard(kind):
        attributes: Any = object.__getstate__(value)
        for group in attributes if isinstance(attributes, tuple) else [attributes]:
            yield from ((f".{name}", item) for name, item in (group or {}).items() if not _is_cache(value, name))


def _is_cache(owner: object, name: str) -> bool:
    """In a mutable object, a cached value can become stale later."""
    method = getattr(type(owner), name, None)
    if not isinstance(method, cached_property) or not _is_immutable(owner):
        return False
    return (method.func(owner) == getattr(owner, name)) is True


def _list_native_content(value: Any) -> Iterator[tuple[str, object]]:
    """Uses the protocol of `copy`, which also shows what is not in attributes, such as the `maxlen` of a deque."""
    try:
        reduced = value.__reduce_ex__(_PICKLE_PROTOCOL)
    except Exception:  # noqa: BLE001 - a value that cannot be inspected equals only itself
        reduced = str(id(value))
    if isinstance(reduced, str):
        yield "()", reduced
        return
    _, arguments, state, items, entries = (*reduced, None, None, None)[:5]
    yield from (("()", argument) for argument in arguments or () if argument is not type(value))
    if is_standard(type(value)) or object.__getstate__(value) is None:
        yield "()", state
    yield from (("[]", item) for item in items or ())
    yield from (("[]", entry) for entry in entries or ())


def _sort_key(item: object) -> list[tuple[str, str]]:
    return [(part.kind.__name__, part.text) for part in describe_state(item)]


def _name_zone(value: datetime | time) -> str:
    """Libraries have their own classes for a fixed offset. Any other zone has rules, which an offset lacks."""
    if value.tzinfo is not None and value.tzinfo.utcoffset(None) is None:
        return repr(value.tzinfo)
    return (value.tzname() or "").removeprefix("UTC")
