"""Saves and loads snapshots. A decision uses one only if it restores the state."""

import json
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic

from reckon.v1 import snapshots_pb2
from reckon.v1.snapshots_pb2 import LoadSnapshotRequest, LoadSnapshotResponse, SaveSnapshotRequest, SaveSnapshotResponse

from . import limits
from .arguments import check_count
from .calls import Caller
from .encoding import RawJson, choose_content_type, encode_data
from .errors import NotFoundError, invalid
from .events import Snapshot
from .log import warn_throttled
from .states import count_types, find_change, list_models
from .transport import T

# The key in a snapshot's metadata for the result of `count_types`.
_TYPES_KEY = "reckon.python.types"
# Whether the state of an automatic snapshot was folded from upcast events.
_UPCAST_KEY = "reckon.upcast"


@dataclass(frozen=True)
class DecisionSnapshots(Generic[T]):
    caller: Caller
    stream: str
    schema_version: int
    restore: Callable[[Snapshot], T]
    every: int | None
    upcast: bool

    async def load(self) -> tuple[T, int] | None:
        """Returns a state with its version."""
        schema_version = check_count("snapshot_schema_version", self.schema_version)
        request = LoadSnapshotRequest(stream_id=self.stream, schema_version=schema_version)
        snapshot = await load_snapshot(self.caller, request)
        if snapshot is None or _is_blank(snapshot.data):
            return None
        metadata = _read_metadata(snapshot.raw.metadata)
        if metadata.get(_UPCAST_KEY, self.upcast) != self.upcast:
            warn_throttled(f"a snapshot of {self.stream} is ignored", "it was folded with another value of upcast")
            return None
        state = await self.caller.transport.resolve(self.restore(snapshot))
        if (saved := Counter[str](metadata.get(_TYPES_KEY))) and (lost := saved - count_types(state)):
            problem = f"from_snapshot does not restore each {', '.join(lost)} of the saved state"
            warn_throttled(f"a snapshot of {self.stream} is ignored", problem)
            return None
        return state, snapshot.version

    async def save_if_due(self, state: T, version: int, folded_events: int) -> None:
        if self.every is None or folded_events < self.every:
            return
        try:
            request = encode_snapshot(self.caller, self.stream, version, state)
            if _is_blank(request.data):
                return
            request.schema_version = self.schema_version
            saved = snapshots_pb2.Snapshot(**{field.name: value for field, value in request.ListFields()})
            if change := find_change(state, await self.caller.transport.resolve(self.restore(Snapshot(saved)))):
                raise ValueError(f"{change}; convert it in from_snapshot")
            request.metadata = json.dumps({**_read_metadata(request.metadata), _UPCAST_KEY: self.upcast}).encode()
            request.keep = limits.SNAPSHOTS_KEPT
            await self.caller.call(request, SaveSnapshotResponse)
        except Exception as error:  # noqa: BLE001 - the decision does not need the snapshot
            warn_throttled(f"a snapshot of {self.stream} is not saved", f"{type(error).__name__}: {error}")


def encode_snapshot(caller: Caller, stream: str, version: int, state: object) -> SaveSnapshotRequest:
    data = encode_data("state", state, caller.encoder, "a snapshot")
    request = SaveSnapshotRequest(stream_id=stream, version=version, data=data, content_type=choose_content_type(state))
    if not isinstance(state, bytes | bytearray | memoryview | RawJson) and (types := count_types(state)):
        request.metadata = json.dumps({_TYPES_KEY: types}).encode()
    return request


def check_models(caller: Caller, state: object) -> None:
    """A pydantic model can omit or mask values, such as private attributes and secrets."""
    for model in list_models(state):
        data = encode_data("state", model, caller.encoder, "a snapshot")
        try:
            change = find_change(model, model.model_validate_json(data))
        except ValueError as error:
            change = str(error)
        if change:
            raise invalid("state", f"has a {type(model).__name__} that differs from its JSON: {change}")


async def load_snapshot(caller: Caller, request: LoadSnapshotRequest) -> Snapshot | None:
    try:
        return Snapshot((await caller.call(request, LoadSnapshotResponse)).snapshot)
    except NotFoundError as error:
        if error.reason in ("SNAPSHOT_NOT_FOUND", "STREAM_NOT_FOUND", "STREAM_DELETED"):
            return None
        raise


def _is_blank(data: bytes) -> bool:
    """As in the store, such a snapshot replaces no events."""
    return data.strip() in (b"", b"null")


def _read_metadata(metadata: bytes) -> dict[str, Any]:
    try:
        return dict(json.loads(metadata))
    except (ValueError, TypeError):
        return {}
