"""What the JSON of a pydantic model lacks."""

from decimal import Decimal
from typing import Any

from .states import Part, describe_state, find_change


def find_secret(model: object) -> str | None:
    return next((part.path for part in describe_state(model, "model") if hasattr(part.kind, "get_secret_value")), None)


def list_field_notes(state: list[Part]) -> list[dict[str, list[str]]]:
    """Validating a dump sets all fields, and converts the integer of `total: float = 0`. Empty: neither matters."""
    notes = []
    for model in _list_models(state):
        fields = type(model).model_fields
        integers = [it for it in fields if type(vars(model).get(it)) is int and fields[it].annotation is not int]
        notes.append({"unset": sorted(fields.keys() - model.model_fields_set), "integers": integers})
    return notes if any(any(note.values()) for note in notes) else []


def apply_field_notes(state: object, notes: list[dict[str, list[str]]]) -> None:
    for model, note in zip(_list_models(describe_state(state)), notes, strict=False):
        model.model_fields_set.difference_update(note["unset"])
        for name in note["integers"]:
            if isinstance(value := vars(model).get(name), float | Decimal) and value == int(value):
                vars(model)[name] = int(value)


def list_outer_models(state: list[Part]) -> list[Any]:
    outer: list[Part] = []
    for part in state:
        if _is_model(part) and not (outer and part.path.startswith(f"{outer[-1].path}.")):
            outer.append(part)
    return [part.value for part in outer]


def find_lost_value(model: Any, data: bytes) -> str | None:
    """Names a value that the dump of a model omits or masks, such as a private attribute."""
    try:
        restored = model.model_validate_json(data)
    except ValueError as error:
        return str(error)
    parts = describe_state(model)
    apply_field_notes(restored, list_field_notes(parts))
    return None if restored == model else find_change(parts, describe_state(restored))


def _list_models(state: list[Part]) -> list[Any]:
    return [part.value for part in state if _is_model(part)]


def _is_model(part: Part) -> bool:
    return hasattr(part.kind, "model_validate_json")
