"""The recorders of aggregates, applications and followers."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from eventsourcing.persistence import (
    AggregateRecorder,
    ApplicationRecorder,
    Notification,
    ProcessRecorder,
    StoredEvent,
    Subscription,
    Tracking,
    TrackingRecorder,
)

import reckon

from ._aggregates import Bounds
from ._connection import convert_errors
from ._layout import Record
from ._sequence import Feed, Selection
from ._storage import Storage


class ReckonRecorder:
    """A factory constructs each recorder, also a subclass, with this one argument."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    @property
    def client(self) -> reckon.Client:
        """The connection of the application. Its factory closes it."""
        return self._storage.client


class ReckonAggregateRecorder(ReckonRecorder, AggregateRecorder):
    """Stores the events of each aggregate in one stream."""

    @convert_errors()
    def insert_events(self, stored_events: Sequence[StoredEvent], **kwargs: Any) -> Sequence[int] | None:
        self._storage.insert(stored_events, None)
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
        return self._storage.aggregates.select(originator_id, Bounds(gt, lte, desc, limit))


class ReckonApplicationRecorder(ReckonAggregateRecorder, ApplicationRecorder):
    """Also presents the events of all aggregates as notifications. Their ids have gaps."""

    @convert_errors()
    def insert_events(self, stored_events: Sequence[StoredEvent], **kwargs: Any) -> Sequence[int] | None:
        return self._storage.insert(stored_events, None)

    @convert_errors()
    def select_notifications(
        self,
        start: int | None,
        limit: int,
        stop: int | None = None,
        topics: Sequence[str] = (),
        *,
        inclusive_of_start: bool = True,
    ) -> Sequence[Notification]:
        after = start - 1 if start is not None and inclusive_of_start else start
        selection = self._select_topics(topics)
        # A follower names the last id that it has processed. Any other start is only a bound.
        return self._storage.sequence.select(selection, after, stop, limit, is_processed=not inclusive_of_start)

    @convert_errors()
    def max_notification_id(self) -> int | None:
        return self._storage.numbering.find_max_id()

    def subscribe(self, gt: int | None = None, topics: Sequence[str] = ()) -> Subscription[ApplicationRecorder]:
        feed = self._storage.sequence.follow(self._select_topics(topics), gt)
        return _Subscription(self, gt, topics, feed)

    def _select_topics(self, topics: Sequence[str]) -> Selection[Notification]:
        losses = self._storage.losses
        query = [reckon.QueryItem(types=topics)]
        return Selection(self._storage.layout.prefix, query, self._convert, losses.report_missing, losses.report_doubt)

    def _convert(self, record: Record, notification_id: int) -> Notification | None:
        if record.originator_version is None:
            return None
        event = record.event
        originator_id = self._storage.layout.parse_stream(event.stream)
        return Notification(originator_id, record.originator_version, event.type, event.data, notification_id)


class ReckonTrackingRecorder(ReckonRecorder, TrackingRecorder):
    """Stores the last processed notification id of each upstream application."""

    @convert_errors()
    def insert_tracking(self, tracking: Tracking) -> None:
        self._storage.insert([], tracking)

    @convert_errors()
    def max_tracking_id(self, application_name: str) -> int | None:
        return self._storage.tracking.load_max_id(application_name)


class ReckonProcessRecorder(ReckonTrackingRecorder, ReckonApplicationRecorder, ProcessRecorder):
    """Stores events and the argument `tracking` in one atomic append."""

    @convert_errors()
    def insert_events(self, stored_events: Sequence[StoredEvent], **kwargs: Any) -> Sequence[int] | None:
        return self._storage.insert(stored_events, kwargs.get("tracking"))


class _Subscription(Subscription[ApplicationRecorder]):
    def __init__(
        self, recorder: ApplicationRecorder, gt: int | None, topics: Sequence[str], feed: Feed[Notification]
    ) -> None:
        super().__init__(recorder, gt, topics)
        self._feed = feed

    def __next__(self) -> Notification:
        return self._feed.take()

    def stop(self) -> None:
        super().stop()
        self._feed.stop()
