"""Snapshots of the library as snapshots of the store, which deletes and erases them together with their stream."""

import json
from collections.abc import Sequence
from itertools import islice, takewhile
from typing import Any
from uuid import UUID

from eventsourcing.persistence import AggregateRecorder, DataError, IntegrityError, StoredEvent

import reckon
from reckon._core.encoding import choose_content_type
from reckon.v1.snapshots_pb2 import (
    ExistsSnapshotRequest,
    ExistsSnapshotResponse,
    SaveSnapshotRequest,
    SaveSnapshotResponse,
)

from ._connection import convert_errors
from ._layout import ORIGINATOR_VERSION
from ._recorders import ReckonRecorder

# The store's limit for one stream. A further snapshot replaces the oldest.
_SNAPSHOTS_KEPT = 1000


class ReckonSnapshotRecorder(ReckonRecorder, AggregateRecorder):
    """Stores snapshots of versions that their aggregates have reached. Each one is a call of its own."""

    @convert_errors()
    def insert_events(self, stored_events: Sequence[StoredEvent], **kwargs: Any) -> Sequence[int] | None:
        for snapshot in stored_events:
            self._storage.numbering.require_finished_move()
            self._save(snapshot)
        return None

    @convert_errors()
    def select_events(
        self,
        originator_id: UUID | str,
        *,
        gt: int | None = None,
        lte: int | None = None,
        desc: bool = False,
        limit: int | None = None,
    ) -> Sequence[StoredEvent]:
        aggregates = self._storage.aggregates
        originator_id = self._storage.layout.convert_id(originator_id)
        stream = self._storage.layout.name_stream(originator_id)
        try:
            max_version = None if lte is None else lte - aggregates.load_base(stream)
        except reckon.NotFoundError:
            return []
        stored = aggregates.read_snapshots(stream, max_version)
        newest_first = takewhile(lambda it: gt is None or it.originator_version > gt, stored)
        ordered = newest_first if desc else reversed(list(newest_first))
        return [StoredEvent(originator_id, it.originator_version, it.topic, it.state) for it in islice(ordered, limit)]

    def _save(self, snapshot: StoredEvent) -> None:
        stream = self._storage.layout.name_stream(snapshot.originator_id)
        subject = f"the snapshot of {stream} at the version {snapshot.originator_version}"
        try:
            version = snapshot.originator_version - self._storage.aggregates.load_base(stream)
        except reckon.NotFoundError as error:
            raise DataError(f"cannot save {subject}: the aggregate has no events") from error
        if version < 0:
            raise DataError(f"cannot save {subject}: the aggregate begins with a higher version")
        # The store would replace it. The library's other recorders report a conflict.
        if self.client.call(ExistsSnapshotRequest(stream_id=stream, version=version), ExistsSnapshotResponse).exists:
            raise IntegrityError(f"{subject} exists")
        request = SaveSnapshotRequest(
            stream_id=stream,
            version=version,
            data=snapshot.state,
            content_type=choose_content_type(snapshot.state),
            metadata=json.dumps({ORIGINATOR_VERSION: snapshot.originator_version, "topic": snapshot.topic}).encode(),
            source="eventsourcing",
            keep=_SNAPSHOTS_KEPT,
        )
        self.client.call(request, SaveSnapshotResponse)
