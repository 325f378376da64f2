"""The recorder for dynamic consistency boundaries. The library's positions are notification ids."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Self

from eventsourcing.dcb.api import (
    DCBAppendCondition,
    DCBEvent,
    DCBQuery,
    DCBQueryItem,
    DCBReadResponse,
    DCBRecorder,
    DCBSequencedEvent,
    DCBSubscription,
    TDCBRecorder_co,
)
from eventsourcing.persistence import DataError, IntegrityError, ProgrammingError

import reckon
from reckon.v1.streams_pb2 import GetStreamRequest, GetStreamResponse

from ._connection import convert_errors
from ._layout import TAGS, Offset, Record, build_event, parse_fields
from ._recorders import ReckonRecorder
from ._sequence import Feed, Selection


class ReckonDCBRecorder(ReckonRecorder, DCBRecorder):
    """Stores all events in one stream. A condition cannot name a stream, so each event also has its name as a tag."""

    @convert_errors()
    def read(
        self, query: DCBQuery | None = None, *, after: int | None = None, limit: int | None = None
    ) -> DCBReadResponse:
        selection = self._select_strictly(query)
        if limit is not None:
            events = self._storage.sequence.select(selection, after, None, limit)
            return _ReadResponse(iter(events), events[-1].position if events else None)
        # The read begins later and ends at the head, so it has exactly the events that a condition will not check.
        head = self._storage.numbering.find_max_id()
        return _ReadResponse(self._storage.sequence.iterate(selection, after, head or 0), head)

    @convert_errors()
    def append(self, events: Sequence[DCBEvent], condition: DCBAppendCondition | None = None) -> int:
        stream = self._stream
        if not events:
            raise ProgrammingError("an append needs at least one event")
        if any(stream in event.tags for event in events):
            raise DataError(f"the tag {stream!r} is reserved: it marks all events of this application")

        def attempt(offset: Offset, history: int) -> int:
            after = condition.after if condition else None
            if after and after <= offset.total and self._storage.history.is_lost(after):
                raise IntegrityError("the store was restored, and has lost events of this decision")
            part = reckon.StreamAppend(stream, [self._build_event(event, offset) for event in events], "any")
            appended = self._storage.client.append_to_history(history, [part], self._convert_condition(condition))
            return offset.compute_id(appended.last_position)

        return self._storage.numbering.append(attempt)

    def subscribe(self, query: DCBQuery | None = None, *, after: int | None = None) -> DCBSubscription[Self]:
        losses = self._storage.losses
        selection = replace(
            self._select_strictly(query), on_missing=losses.report_missing, on_doubt=losses.report_doubt
        )
        return _Subscription(self, query, after, self._storage.sequence.follow(selection, after))

    @property
    def _stream(self) -> str:
        return self._storage.layout.dcb_stream

    def _build_event(self, event: DCBEvent, offset: Offset) -> reckon.NewEvent:
        metadata = offset.build_metadata()
        if list(event.tags) != sorted(set(event.tags)):
            metadata[TAGS] = event.tags
        return build_event(event.type, event.data, metadata, (*event.tags, self._stream))

    def _convert_condition(self, condition: DCBAppendCondition | None) -> reckon.Condition | None:
        if condition is None:
            return None
        items = condition.fail_if_events_match.items or [DCBQueryItem()]
        query = [reckon.QueryItem(types=item.types, tags=[*item.tags, self._stream]) for item in items]
        return reckon.Condition(query, self._storage.numbering.find_position_after(condition.after))

    def _select_strictly(self, query: DCBQuery | None) -> Selection[DCBSequencedEvent]:
        """A decision depends on a read, so no setting lets it skip an event."""
        items = [reckon.QueryItem(types=item.types, tags=item.tags) for item in (query.items if query else [])]
        return Selection(self._stream, items, self._convert_event, self._refuse_missing, self._refuse_doubt)

    def _convert_event(self, record: Record, notification_id: int) -> DCBSequencedEvent:
        event = record.event
        tags = [tag for tag in parse_fields(event.metadata).get(TAGS, event.tags) if tag != self._stream]
        return DCBSequencedEvent(DCBEvent(event.type, event.data, tags), notification_id)

    def _refuse_missing(self, problem: str) -> None:
        raise DataError(f"the stream {self._stream} is incomplete: {problem}")

    def _refuse_doubt(self) -> None:
        if self.client.call(GetStreamRequest(stream_id=self._stream), GetStreamResponse).stream.first_version > 0:
            self._refuse_missing("the store cannot tell whether its removed events match the query")


class _ReadResponse(DCBReadResponse):
    def __init__(self, events: Iterator[DCBSequencedEvent], head: int | None) -> None:
        self._events = events
        self._head = head

    @property
    def head(self) -> int | None:
        return self._head

    def __next__(self) -> DCBSequencedEvent:
        return next(self._events)


class _Subscription(DCBSubscription[TDCBRecorder_co]):
    def __init__(
        self, recorder: TDCBRecorder_co, query: DCBQuery | None, after: int | None, feed: Feed[DCBSequencedEvent]
    ) -> None:
        super().__init__(recorder, query, after)
        self._feed = feed

    def __next__(self) -> DCBSequencedEvent:
        return self._feed.take()

    def stop(self) -> None:
        super().stop()
        self._feed.stop()
