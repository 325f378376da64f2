"""Saves and loads snapshots. A decision uses one only if it has the state that its events would give."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Generic, Protocol

from reckon.v1 import snapshots_pb2
from reckon.v1.snapshots_pb2 import LoadSnapshotRequest, LoadSnapshotResponse, SaveSnapshotRequest, SaveSnapshotResponse

from . import limits
from .arguments import check_count
from .calls import Caller
from .encoding import RawJson, choose_content_type, encode_data
from .errors import IncompleteError, NotFoundError, invalid
from .events import Snapshot
from .log import warn_throttled
from .models import find_lost_value, list_outer_models
from .revisions import MismatchError, ReadRevisions, RecentFolds, Revisions, UncheckedError
from .snapshot_record import SnapshotRecord, encode_record
from .states import describe_state, find_change
from .transport import T


@dataclass(frozen=True)
class FoldStart(Generic[T]):
    """A restored snapshot. The fold calls `check` before it uses the state."""

    state: T
    version: int
    revisions: Revisions
    check: Callable[[ReadRevisions], None]


@dataclass
class Folded(Generic[T]):
    """`last` is the last version or position of the read."""

    state: T
    last: int
    read: ReadRevisions
    revisions: Revisions
    events: int = 0
    is_whole: bool = True
    doubt: bool = False


class Fold(Protocol[T]):
    def __call__(self, start: FoldStart[T] | None, *, whole: bool = False) -> Awaitable[Folded[T]]:
        """`whole` refuses missing events, whatever the decision allows."""


@dataclass(frozen=True)
class DecisionSnapshots(Generic[T]):
    caller: Caller
    recent: RecentFolds
    stream: str
    schema_version: int
    restore: Callable[[Snapshot], T]
    every: int | None
    upcast: bool

    async def fold(self, fold: Fold[T]) -> Folded[T]:
        """Folds from the latest snapshot or from the first event, and saves a snapshot if one is due."""
        schema_version = check_count("snapshot_schema_version", self.schema_version)
        request = LoadSnapshotRequest(stream_id=self.stream, schema_version=schema_version)
        snapshot = await load_snapshot(self.caller, request)
        if snapshot is None or _is_blank(snapshot.data):
            folded = await fold(None)
            unsaved_events = folded.events
        else:
            folded = await self._fold_with(snapshot, fold)
            unsaved_events = folded.last - snapshot.version
        replaces_ignored = folded.events > unsaved_events and None not in folded.revisions.values()
        is_due = self.every is not None and (unsaved_events >= self.every or replaces_ignored)
        # A snapshot of an incomplete history would hide the lack from later decisions.
        if is_due and folded.events and folded.is_whole and not folded.read.has_changed:
            await self._save(folded)
        return folded

    async def _fold_with(self, snapshot: Snapshot, fold: Fold[T]) -> Folded[T]:
        record = SnapshotRecord(snapshot.raw.metadata)
        ignored = f"a snapshot of {self.stream} is ignored"
        doubt = None
        try:
            # A foreign snapshot may lack a part of its state, so a checked one replaces it if possible.
            if not (record.is_foreign and self.every):
                try:
                    return await fold(await self._begin(snapshot, record, _refuse_doubt))
                except UncheckedError as error:
                    doubt = str(error)
            with suppress(IncompleteError):
                folded = await fold(None, whole=True)
                if doubt:
                    warn_throttled(ignored, doubt)
                return folded
            return await fold(await self._begin(snapshot, record, self._accept_doubt))
        except MismatchError as error:
            mismatch = str(error)
        warn_throttled(ignored, mismatch)
        try:
            return await fold(None)
        except IncompleteError as lack:
            self.recent.add(self.stream, snapshot.version, dict.fromkeys(record.revisions))
            lack.add_note(f"The snapshot at version {snapshot.version} is ignored: {mismatch}.")
            lack.add_note("Load it, convert its state, and save it again.")
            raise

    def _accept_doubt(self, doubt: str) -> None:
        warn_throttled(f"a snapshot of {self.stream} is used unchecked, because events are missing", doubt)

    async def _begin(self, snapshot: Snapshot, record: SnapshotRecord, on_doubt: Callable[[str], None]) -> FoldStart[T]:
        state = await self._restore(snapshot, record)
        state_doubt = record.compare(state, snapshot.data, self.upcast)

        def check(read: ReadRevisions) -> None:
            if doubt := read.compare(record.revisions) or state_doubt:
                on_doubt(doubt)

        return FoldStart(state, snapshot.version, record.revisions, check)

    async def _restore(self, snapshot: Snapshot, record: SnapshotRecord) -> T:
        try:
            state: T = await self.caller.transport.resolve(self.restore(snapshot))
            record.complete(state)
        except Exception as error:
            raise MismatchError(f"from_snapshot raises {type(error).__name__}: {error}") from error
        return state

    async def _save(self, folded: Folded[T]) -> None:
        try:
            request = encode_snapshot(
                self.caller, self.stream, folded.last, folded.state, folded.revisions, self.upcast
            )
            if _is_blank(request.data):
                return
            request.schema_version = self.schema_version
            saved = snapshots_pb2.Snapshot(**{field.name: value for field, value in request.ListFields()})
            restored = await self._restore(Snapshot(saved), SnapshotRecord(saved.metadata))
            if change := find_change(describe_state(folded.state), describe_state(restored)):
                raise ValueError(f"{change}; convert it in from_snapshot")
            request.keep = limits.SNAPSHOTS_KEPT
            await self.caller.call(request, SaveSnapshotResponse)
        except Exception as error:  # noqa: BLE001 - the decision does not need the snapshot
            warn_throttled(f"a snapshot of {self.stream} is not saved", f"{type(error).__name__}: {error}")


def encode_snapshot(
    caller: Caller, stream: str, version: int, state: object, revisions: Revisions, upcast: bool | None = None
) -> SaveSnapshotRequest:
    data = encode_data("state", state, caller.encoder, "a snapshot")
    is_encoded = isinstance(state, bytes | bytearray | memoryview | RawJson | None)
    metadata = encode_record([] if is_encoded else describe_state(state), data, revisions, upcast)
    return SaveSnapshotRequest(
        stream_id=stream, version=version, data=data, content_type=choose_content_type(state), metadata=metadata
    )


def check_models(caller: Caller, state: object) -> None:
    """Refuses a pydantic model that its own class does not restore."""
    for model in list_outer_models(describe_state(state)):
        if change := find_lost_value(model, encode_data("state", model, caller.encoder, "a snapshot")):
            raise invalid("state", f"has a {type(model).__name__} that differs from its JSON: {change}")


async def load_snapshot(caller: Caller, request: LoadSnapshotRequest) -> Snapshot | None:
    try:
        return Snapshot((await caller.call(request, LoadSnapshotResponse)).snapshot)
    except NotFoundError as error:
        if error.reason in ("SNAPSHOT_NOT_FOUND", "STREAM_NOT_FOUND", "STREAM_DELETED"):
            return None
        raise


def _refuse_doubt(doubt: str) -> None:
    raise UncheckedError(doubt)


def _is_blank(data: bytes) -> bool:
    """As in the store, such a snapshot replaces no events."""
    return data.strip() in (b"", b"null")
