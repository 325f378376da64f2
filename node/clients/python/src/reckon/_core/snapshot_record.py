"""The metadata of a snapshot, which says what its state was and how it was folded."""

import json
from collections import Counter
from enum import Enum
from typing import Any

from . import limits
from .models import apply_field_notes, list_field_notes
from .revisions import ALL_TYPES, MismatchError, Revisions
from .salt import decrypt_with, encrypt_with
from .states import Part, describe_state, digest_state, is_standard

_REVISIONS_KEY = "reckon.revisions"
# The option of the decision. Only automatic snapshots have it.
_UPCAST_KEY = "reckon.upcast"
# The language in which the state was compared with its data.
_CHECKED_KEY = "reckon.checked"
_LANGUAGE = "python"
_DIGEST_KEY = "reckon.python.digest"
_NOTES_KEY = "reckon.python.fields"
# Version 0.2.4 counts the values of each type instead of a digest.
_COUNTS_KEY = "reckon.python.types"


def encode_record(
    state: list[Part], data: bytes, revisions: Revisions, upcast: bool | None, *, is_checked: bool
) -> bytes:
    """`state` is empty unless `data` has a salt."""
    if len(json.dumps(revisions)) > limits.REVISIONS_BYTES_MAX:
        revisions = {ALL_TYPES: "" if set(revisions.values()) == {""} else None}
    fields = {
        _REVISIONS_KEY: revisions,
        _UPCAST_KEY: upcast,
        _CHECKED_KEY: _LANGUAGE if is_checked else None,
        _DIGEST_KEY: digest_state(state, data) if state else None,
        _NOTES_KEY: encrypt_with(data, notes) if (notes := list_field_notes(state)) else None,
    }
    return json.dumps({key: value for key, value in fields.items() if value is not None}).encode()


def is_plain(state: list[Part], data: bytes) -> bool:
    return state == describe_state(json.loads(data))


class SnapshotRecord:
    def __init__(self, metadata: bytes) -> None:
        try:
            self._fields: dict[str, Any] = dict(json.loads(metadata))
        except ValueError, TypeError:
            self._fields = {}
        # Another program or an earlier package has saved the snapshot.
        self.is_foreign = not isinstance(self._fields.get(_REVISIONS_KEY), dict)
        self.revisions: Revisions = {ALL_TYPES: ""} if self.is_foreign else self._fields[_REVISIONS_KEY]

    def complete(self, restored: object, data: bytes) -> None:
        if notes := self._fields.get(_NOTES_KEY):
            apply_field_notes(restored, decrypt_with(data, notes))

    def covers(self, restored: object, data: bytes) -> bool:
        """Whether `compare` would notice a loss. It does not know a state that the application has encoded itself."""
        if self._fields.get(_CHECKED_KEY) != _LANGUAGE:
            return False
        return _UPCAST_KEY in self._fields or _DIGEST_KEY in self._fields or is_plain(describe_state(restored), data)

    def compare(self, restored: object, data: bytes, upcast: bool) -> str | None:
        """Raises if the restored state is not the saved one. Returns the cause if that is unknown."""
        problem = "from_snapshot does not restore the saved state"
        if self.is_foreign and self._fields.get(_UPCAST_KEY, upcast) != upcast:
            raise MismatchError("it was folded with another value of upcast")
        if (counts := self._fields.get(_COUNTS_KEY)) and Counter[str](counts) - _count_types(restored):
            raise MismatchError(problem)
        saved = self._fields.get(_DIGEST_KEY)
        if saved is None or (digest := digest_state(parts := describe_state(restored), data)) == saved:
            return None
        # An automatic snapshot was equal at its save, another class cannot be compared, and a class may be renamed.
        may_match = (
            _UPCAST_KEY in self._fields or digest["root"] != saved["root"] or digest["values"] == saved["values"]
        )
        if may_match and not is_plain(parts, data):
            return "from_snapshot returns another form of state than was saved"
        raise MismatchError(problem)


def _count_types(state: object) -> Counter[str]:
    kinds = (part.kind for part in describe_state(state))
    return Counter(it.__name__ if is_standard(it) else "Enum" if issubclass(it, Enum) else "instance" for it in kinds)
