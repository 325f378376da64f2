"""Finds the parts of a state that a snapshot loses."""

import sys
from collections import Counter, deque
from collections.abc import Iterator, Mapping
from datetime import date, time
from decimal import Decimal
from enum import Enum
from functools import cached_property
from itertools import zip_longest
from typing import Any, NamedTuple
from uuid import UUID

_JSON_TYPES = (type(None), bool, int, float, str, list, dict)


def count_types(state: object) -> Counter[str]:
    """Counts the values whose types JSON does not restore."""
    return Counter(_name_type(part.kind) for part in _walk(state) if part.kind not in _JSON_TYPES)


def find_change(state: object, restored: object) -> str | None:
    """Describes the first difference. Unlike `==`, it compares types, and instances without `__eq__`."""
    for before, after in zip_longest(_walk(state), _walk(restored)):
        if before != after:
            part = before or after
            return f"{part.path} ({part.kind.__name__}) is not restored as it was"
    return None


def find_secret(model: object) -> str | None:
    return next((part.path for part in _walk(model, "model") if hasattr(part.kind, "get_secret_value")), None)


def list_models(value: Any, parents: tuple[int, ...] = ()) -> Iterator[Any]:
    """Finds the outermost pydantic models."""
    if hasattr(value, "model_validate_json"):
        yield value
    elif id(value) not in parents:
        for _, child in _list_children(value) or ():
            yield from list_models(child, (*parents, id(value)))


class _Part(NamedTuple):
    path: str
    kind: type
    value: object = None


def _name_type(kind: type) -> str:
    """Omits the names of the application's classes, so that a renaming keeps its snapshots."""
    if kind.__module__.partition(".")[0] in sys.stdlib_module_names:
        return kind.__name__
    return "Enum" if issubclass(kind, Enum) else "instance"


def _walk(value: Any, path: str = "state", parents: tuple[int, ...] = ()) -> Iterator[_Part]:
    if isinstance(value, date | time):
        # An offset does not restore the rules of a named time zone.
        zone = getattr(getattr(value, "tzinfo", None), "key", "UTC")
        yield _Part(path, type(value), (value.isoformat(), zone))
    elif (children := _list_children(value)) is None:
        yield _Part(path, type(value), value)
    elif id(value) not in parents:
        yield _Part(path, type(value))
        for step, child in children:
            yield from _walk(child, path + step, (*parents, id(value)))


def _list_children(value: Any) -> list[tuple[str, object]] | None:
    """The steps omit keys, which can be personal data."""
    if value is None or isinstance(value, (str, int, float, bytes, Decimal, UUID, Enum)) or callable(value):
        return None
    if isinstance(value, Mapping):
        return [child for key in sorted(value, key=repr) for child in (("[key]", key), ("[]", value[key]))]
    if isinstance(value, list | tuple | deque):
        return [("[]", item) for item in value]
    if isinstance(value, set | frozenset):
        return [("[]", item) for item in sorted(value, key=repr)]
    slots = [name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ())]
    names = {*getattr(value, "__dict__", ()), *slots} - {"__dict__", "__weakref__", "__pydantic_fields_set__"}
    fields = [name for name in sorted(names) if not isinstance(getattr(type(value), name, None), cached_property)]
    return [(f".{name}", getattr(value, name, None)) for name in fields] or None
