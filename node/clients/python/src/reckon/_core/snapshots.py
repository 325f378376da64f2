"""Saves and loads snapshots. A decision uses one only if it has the state that its events would give."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Protocol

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
from .recent import RecentFolds
from .revisions import MismatchError, ReadRevisions, Revisions, UncheckedError
from .salt import add_salt
from .snapshot_record import SnapshotRecord, encode_record, is_plain
from .states import describe_state, find_change


@dataclass(frozen=True)
class FoldStart[T]:
    """A restored snapshot. The fold calls `check` before it uses the state."""

    state: T
    version: int
    revisions: Revisions
    check: Callable[[ReadRevisions], None]


@dataclass
class Folded[T]:
    """`last` is the last version or position of the read."""

    state: T
    last: int
    read: ReadRevisions
    revisions: Revisions
    events: int = 0
    is_whole: bool = True
    doubt: bool = False


class Fold[T](Protocol):
    def __call__(self, start: FoldStart[T] | None, *, whole: bool = False) -> Awaitable[Folded[T]]:
        """`whole` refuses missing events, whatever the decision allows."""


@dataclass(frozen=True)
class DecisionSnapshots[T]:
    caller: Caller
    recent: RecentFolds
    stream: str
    schema_version: int
    restore: Callable[[Snapshot], T]
    every: int | None
    upcast: bool
    accept_unconverted: bool

    async def fold(self, fold: Fold[T]) -> Folded[T]:
        """Folds from the latest snapshot or from the first event, and saves a snapshot if one is due."""
        schema_version = check_count("snapshot_schema_version", self.schema_version)
        request = LoadSnapshotRequest(stream_id=self.stream, schema_version=schema_version)
        self.recent.conversions.set((self.stream, request.schema_version), self.restore)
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
        try:
            return await self._fold_if_matching(snapshot, record, fold)
        except MismatchError as error:
            mismatch = str(error)
        warn_throttled(f"a snapshot of {self.stream} is ignored", mismatch)
        try:
            return await fold(None)
        except IncompleteError as lack:
            self.recent.add(self.stream, snapshot.version, dict.fromkeys(record.revisions))
            lack.add_note(f"The snapshot at version {snapshot.version} is ignored: {mismatch}.")
            lack.add_note("Load it, convert its state, and save it again.")
            raise

    async def _fold_if_matching(self, snapshot: Snapshot, record: SnapshotRecord, fold: Fold[T]) -> Folded[T]:
        doubt = None
        # A foreign snapshot may lack a part of its state, so a checked one replaces it if possible.
        if not (record.is_foreign and self.every):
            try:
                start = await self._begin(snapshot, record, _refuse_doubt)
                if record.covers(start.state, snapshot.data):
                    return await fold(start)
                return await self._verify(snapshot, await fold(start), fold)
            except UncheckedError as error:
                doubt = str(error)
        if not (whole := await _fold_whole(fold)):
            return replace(await fold(await self._begin(snapshot, record, self._accept_doubt)), doubt=True)
        if doubt:
            warn_throttled(f"a snapshot of {self.stream} is ignored", doubt)
        return whole

    async def _verify(self, snapshot: Snapshot, continued: Folded[T], fold: Fold[T]) -> Folded[T]:
        """Compares the result of an unchecked snapshot once with that of all events, if they exist."""
        key = (self.stream, snapshot.version, snapshot.raw.saved_at_us)
        if (is_equal := self.recent.verified.get(key)) is not None:
            return replace(continued, doubt=not is_equal)
        whole = await _fold_whole(fold)
        if whole and whole.last != continued.last:
            return whole
        if whole and (change := find_change(describe_state(whole.state), describe_state(continued.state))):
            warn_throttled(f"a snapshot of {self.stream} is ignored", f"its events give another state: {change}")
            return whole
        self.recent.verified.set(key, whole is not None)
        return replace(continued, doubt=whole is None)

    def _accept_doubt(self, doubt: str) -> None:
        warn_throttled(f"a snapshot of {self.stream} is used unchecked, because events are missing", doubt)

    async def _begin(self, snapshot: Snapshot, record: SnapshotRecord, on_doubt: Callable[[str], None]) -> FoldStart[T]:
        state = await _restore(self.caller, self.restore, snapshot)
        state_doubt = record.compare(state, snapshot.data, self.upcast)
        saved_at_us = None if self.accept_unconverted else snapshot.raw.saved_at_us

        def check(read: ReadRevisions) -> None:
            if doubt := read.compare(record.revisions, saved_at_us) or state_doubt:
                on_doubt(doubt)

        return FoldStart(state, snapshot.version, record.revisions, check)

    async def _save(self, folded: Folded[T]) -> None:
        try:
            request = encode_snapshot(
                self.caller, self.stream, folded.last, folded.state, folded.revisions, self.upcast
            )
            if _is_blank(request.data):
                return
            request.schema_version = self.schema_version
            restored = await _restore(self.caller, self.restore, _preview(request))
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
    parts = [] if is_encoded or _is_blank(data) else describe_state(state)
    if parts and not is_plain(parts, data):
        data = add_salt(data)
    else:
        parts = []
    metadata = encode_record(parts, data, revisions, upcast, is_checked=upcast is not None or not is_encoded)
    return SaveSnapshotRequest(
        stream_id=stream, version=version, data=data, content_type=choose_content_type(state), metadata=metadata
    )


def check_models(caller: Caller, state: object) -> None:
    """Refuses a pydantic model that its own class does not restore."""
    for model in list_outer_models(describe_state(state)):
        if change := find_lost_value(model, encode_data("state", model, caller.encoder, "a snapshot")):
            raise invalid("state", f"has a {type(model).__name__} that differs from its JSON: {change}")


async def find_loss(caller: Caller, recent: RecentFolds, request: SaveSnapshotRequest, state: object) -> str | None:
    """Loads a manual snapshot as the stream's latest decision would, or else by the class of a pydantic model."""
    if recent.incomplete.get((request.stream_id, request.version)):
        return "its state lacks removed or erased events"
    restore = recent.conversions.get((request.stream_id, request.schema_version))
    if not restore and (validate := getattr(state, "model_validate_json", None)):
        restore = lambda snapshot: validate(snapshot.data)  # noqa: E731
    if not restore or _is_blank(request.data):
        return None
    restored = state
    try:
        restored = await _restore(caller, restore, _preview(request))
        cause = SnapshotRecord(request.metadata).compare(restored, request.data, upcast=False)
    except MismatchError as error:
        cause = str(error)
    if not cause:
        return None
    return find_change(describe_state(state), describe_state(restored)) or cause


async def load_snapshot(caller: Caller, request: LoadSnapshotRequest) -> Snapshot | None:
    try:
        return Snapshot((await caller.call(request, LoadSnapshotResponse)).snapshot)
    except NotFoundError as error:
        if error.reason in ("SNAPSHOT_NOT_FOUND", "STREAM_NOT_FOUND", "STREAM_DELETED"):
            return None
        raise


async def _restore[T](caller: Caller, restore: Callable[[Snapshot], T], snapshot: Snapshot) -> T:
    try:
        state: T = await caller.transport.resolve(restore(snapshot))
        SnapshotRecord(snapshot.raw.metadata).complete(state, snapshot.data)
    except Exception as error:
        raise MismatchError(f"from_snapshot raises {type(error).__name__}: {error}") from error
    return state


def _preview(request: SaveSnapshotRequest) -> Snapshot:
    return Snapshot(
        snapshots_pb2.Snapshot(**{it.name: value for it, value in request.ListFields() if it.name != "keep"})
    )


async def _fold_whole[T](fold: Fold[T]) -> Folded[T] | None:
    try:
        return await fold(None, whole=True)
    except IncompleteError:
        return None


def _refuse_doubt(doubt: str) -> None:
    raise UncheckedError(doubt)


def _is_blank(data: bytes) -> bool:
    """As in the store, such a snapshot replaces no events."""
    return data.strip() in (b"", b"null")
