"""The metadata of a snapshot, which says what its state was and how it was folded."""

import json
from collections import Counter
from enum import Enum
from typing import Any

from . import limits
from .models import encode_unset_fields, restore_unset_fields
from .revisions import ALL_TYPES, MismatchError, Revisions
from .states import Part, describe_state, digest_state, is_standard

_REVISIONS_KEY = "reckon.revisions"
# The option of the decision. Only automatic snapshots have it.
_UPCAST_KEY = "reckon.upcast"
_DIGEST_KEY = "reckon.python.state"
_UNSET_KEY = "reckon.python.unset"
# Version 0.2.4 counts the values of each type instead of a digest.
_COUNTS_KEY = "reckon.python.types"


def encode_record(state: list[Part], data: bytes, revisions: Revisions, upcast: bool | None) -> bytes:
    """`state` is empty if the application has encoded it."""
    if len(json.dumps(revisions)) > limits.REVISIONS_BYTES_MAX:
        revisions = {ALL_TYPES: "" if set(revisions.values()) == {""} else None}
    fields = {
        _REVISIONS_KEY: revisions,
        _UPCAST_KEY: upcast,
        _DIGEST_KEY: digest_state(state, data) if state else None,
        _UNSET_KEY: encode_unset_fields(state),
    }
    return json.dumps({key: value for key, value in fields.items() if value is not None}).encode()


class SnapshotRecord:
    def __init__(self, metadata: bytes) -> None:
        try:
            self._fields: dict[str, Any] = dict(json.loads(metadata))
        except (ValueError, TypeError):
            self._fields = {}
        # Another program or an earlier package has saved the snapshot.
        self.is_foreign = not isinstance(self._fields.get(_REVISIONS_KEY), dict)
        self.revisions: Revisions = {ALL_TYPES: ""} if self.is_foreign else self._fields[_REVISIONS_KEY]

    def complete(self, restored: object) -> None:
        restore_unset_fields(restored, self._fields.get(_UNSET_KEY))

    def compare(self, restored: object, data: bytes, upcast: bool) -> str | None:
        """Raises if the restored state is not the saved one. Returns the cause if that is unknown."""
        problem = "from_snapshot does not restore the saved state"
        if self.is_foreign and self._fields.get(_UPCAST_KEY, upcast) != upcast:
            raise MismatchError("it was folded with another value of upcast")
        if (counts := self._fields.get(_COUNTS_KEY)) and Counter[str](counts) - _count_types(restored):
            raise MismatchError(problem)
        saved = self._fields.get(_DIGEST_KEY)
        if saved is None or (digest := digest_state(describe_state(restored), data)) == saved:
            return None
        # An automatic snapshot was equal at its save, and a state of another class cannot be compared.
        if digest and (_UPCAST_KEY in self._fields or digest.partition(":")[0] != saved.partition(":")[0]):
            return "from_snapshot returns another form of state than was saved"
        raise MismatchError(problem)


def _count_types(state: object) -> Counter[str]:
    kinds = (part.kind for part in describe_state(state))
    return Counter(it.__name__ if is_standard(it) else "Enum" if issubclass(it, Enum) else "instance" for it in kinds)
