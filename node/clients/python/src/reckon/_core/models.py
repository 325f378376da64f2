"""What the JSON of a pydantic model lacks."""

import base64
import json
import zlib
from typing import Any

from .states import Part, describe_state, find_change


def find_secret(model: object) -> str | None:
    return next((part.path for part in describe_state(model, "model") if hasattr(part.kind, "get_secret_value")), None)


def encode_unset_fields(state: list[Part]) -> str | None:
    """A dump has all fields, so all are set in a model that is validated from it. None: no field is unset."""
    unset = [sorted(type(model).model_fields.keys() - model.model_fields_set) for model in _list_models(state)]
    return base64.b64encode(zlib.compress(json.dumps(unset).encode())).decode() if any(unset) else None


def restore_unset_fields(state: object, encoded: str | None) -> None:
    if encoded:
        unset = json.loads(zlib.decompress(base64.b64decode(encoded)))
        for model, names in zip(_list_models(describe_state(state)), unset, strict=False):
            model.model_fields_set.difference_update(names)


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
    restore_unset_fields(restored, encode_unset_fields(parts))
    return None if restored == model else find_change(parts, describe_state(restored))


def _list_models(state: list[Part]) -> list[Any]:
    return [part.value for part in state if _is_model(part)]


def _is_model(part: Part) -> bool:
    return hasattr(part.kind, "model_validate_json")
