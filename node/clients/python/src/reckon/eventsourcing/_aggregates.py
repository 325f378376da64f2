"""The streams of aggregates.

The store counts versions from 0, and the library from any number. Their difference in a stream is its *base*. It
changes only if the stream is deleted and its id is used again.
"""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from uuid import UUID

from eventsourcing.application import LRUCache
from eventsourcing.persistence import DataError, IntegrityError, StoredEvent

import reckon
from reckon.v1.snapshots_pb2 import LoadSnapshotRequest, LoadSnapshotResponse

from ._connection import ignore_removals
from ._layout import ORIGINATOR_VERSION, Layout, Record, describe_unusable, get_number, parse_fields

# A forgotten base costs one short read.
_BASES_REMEMBERED = 10_000
# An aggregate usually begins with the version 0 or 1.
_INITIAL_VERSION_MAX = 1


@dataclass(frozen=True)
class Bounds:
    """The arguments of `select_events`."""

    gt: int | None
    lte: int | None
    desc: bool
    limit: int | None

    @property
    def count_max(self) -> int | None:
        """No version is negative, so `lte` also limits the number of events."""
        counts = [] if self.limit is None else [self.limit]
        if self.lte is not None:
            counts.append(self.lte - (-1 if self.gt is None else self.gt))
        return max(min(counts), 0) if counts else None


@dataclass(frozen=True)
class StoredSnapshot:
    """A snapshot of this library, with the store's version."""

    version: int
    originator_version: int
    topic: str
    state: bytes


class Aggregates:
    """Reads the streams of one application, and finds the expectations of appends. Threads can share it."""

    def __init__(self, client: reckon.Client, layout: Layout) -> None:
        self._client = client
        self._layout = layout
        self._bases: LRUCache[str, int] = LRUCache(_BASES_REMEMBERED)

    def select(self, originator_id: UUID | str, bounds: Bounds) -> list[StoredEvent]:
        """Returns all events within the bounds, or raises `DataError` if one is removed or erased."""
        originator_id = self._layout.convert_id(originator_id)
        stream = self._layout.name_stream(originator_id)
        if bounds.count_max == 0:
            return []
        try:
            records = self._read_backward(stream, bounds) if bounds.desc else self._read_forward(stream, bounds)
            return [StoredEvent(originator_id, version, event.type, event.data) for event, version in records]
        except reckon.IncompleteError as error:
            raise DataError(f"the stream {stream} is incomplete: {error}") from error
        except reckon.NotFoundError as error:
            # With `gt`, the caller would take its earlier state for the current one.
            if error.reason != "STREAM_NOT_FOUND" and bounds.gt is not None:
                raise
            return []

    def guess_expectation(self, stream: str, first_version: int) -> int:
        """Like `load_expectation`, but usually without a read. A wrong guess causes a conflict."""
        base = self._get_base(stream)
        if base is not None:
            return max(first_version - base - 1, -1)
        return -1 if self.may_create(first_version) else self.load_expectation(stream, first_version)

    def load_expectation(self, stream: str, first_version: int) -> int:
        """Returns the store's version that precedes the library's `first_version`, or -1 for a new stream."""
        try:
            return max(first_version - self.load_base(stream) - 1, -1)
        except reckon.NotFoundError as error:
            if error.reason == "STREAM_DELETED" and not self.may_create(first_version):
                raise IntegrityError(
                    f"the version {first_version} cannot continue the deleted stream {stream}"
                ) from None
            return -1

    @staticmethod
    def may_create(first_version: int) -> bool:
        return first_version <= _INITIAL_VERSION_MAX

    def remember_base(self, stream: str, originator_version: int, version: int) -> None:
        self._bases.put(stream, originator_version - version)

    def load_base(self, stream: str) -> int:
        """Raises `NotFoundError` for an unknown or deleted stream."""
        # The last event is sufficient unless it is a placeholder.
        for limit in (1, None):
            with closing(self._client.read(stream, backward=True, limit=limit, on_incomplete=ignore_removals)) as read:
                for record in map(Record.parse, read):
                    if record.originator_version is not None:
                        self.remember_base(stream, record.originator_version, record.event.version)
                        return record.originator_version - record.event.version
        for snapshot in self.read_snapshots(stream, None):
            return snapshot.originator_version - snapshot.version
        raise DataError(f"the stream {stream} has no readable event of this library, and no snapshot")

    def read_snapshots(self, stream: str, max_version: int | None) -> Iterator[StoredSnapshot]:
        """Returns the snapshots of this library, newest first. Each step is one call."""
        while max_version is None or max_version >= 0:
            request = LoadSnapshotRequest(stream_id=stream, max_version=max_version)
            try:
                snapshot = self._client.call(request, LoadSnapshotResponse).snapshot
            except reckon.NotFoundError:
                return
            fields = parse_fields(snapshot.metadata)
            originator_version = get_number(fields, ORIGINATOR_VERSION)
            if originator_version is not None and "topic" in fields:
                self.remember_base(stream, originator_version, snapshot.version)
                yield StoredSnapshot(snapshot.version, originator_version, fields["topic"], snapshot.data)
            max_version = snapshot.version - 1

    def _get_base(self, stream: str) -> int | None:
        try:
            return self._bases.get(stream)
        except KeyError:
            return None

    def _read_forward(self, stream: str, bounds: Bounds) -> Iterator[tuple[reckon.Event, int]]:
        base = None
        start: reckon.Start = "start"
        if bounds.gt is not None and bounds.gt >= 0:
            # A stale base makes the read fail. That is intended: the caller's state is of the deleted aggregate.
            base = self._get_base(stream)
            if base is None:
                base = self.load_base(stream)
            start = max(bounds.gt + 1 - base, 0)
        with closing(self._client.read(stream, start=start, limit=bounds.count_max)) as read:
            for event in read:
                version = _require_version(event)
                if base is None:
                    self._check_beginning(event, version)
                    self.remember_base(stream, version, event.version)
                    base = version - event.version
                if bounds.lte is not None and version > bounds.lte:
                    return
                _check_event(event, version, base)
                yield event, version
                if version == bounds.lte:
                    return

    def _read_backward(self, stream: str, bounds: Bounds) -> Iterator[tuple[reckon.Event, int]]:
        base = None
        start: reckon.Start = "end"
        limit = bounds.limit
        if bounds.gt is not None or bounds.lte is not None:
            base = self.load_base(stream)
            last = self._client.stream_version(stream) + base
            highest = last if bounds.lte is None else min(bounds.lte, last)
            start = highest - base
            if bounds.gt is not None and (limit is None or highest - bounds.gt < limit):
                limit = highest - bounds.gt
            if start < 0 or (limit is not None and limit <= 0):
                return
        with closing(self._client.read(stream, start=start, backward=True, limit=limit)) as read:
            for event in read:
                version = _require_version(event)
                if base is None:
                    self.remember_base(stream, version, event.version)
                    base = version - event.version
                _check_event(event, version, base)
                yield event, version

    def _check_beginning(self, first: reckon.Event, version: int) -> None:
        """The store accepts the append of a writer that has read the stream before its deletion."""
        if first.version > 0 and not self.may_create(version):
            raise DataError(f"the stream {first.stream} is incomplete: the events below version {version} are deleted")


def _require_version(event: reckon.Event) -> int:
    version = get_number(parse_fields(event.metadata), ORIGINATOR_VERSION)
    if version is None:
        raise DataError(describe_unusable(event))
    return version


def _check_event(event: reckon.Event, version: int, base: int) -> None:
    if event.erased:
        raise DataError(describe_unusable(event))
    if version != event.version + base:
        raise DataError(
            f"the event {event.stream}@{event.version} has the originator version {version} instead of "
            f"{event.version + base}; the stream was deleted and its id used again, or its versions have a gap"
        )
