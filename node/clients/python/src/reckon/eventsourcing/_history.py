"""Checks that the store has the event that a reader has processed last. A restored store assigns its ids again."""

from eventsourcing.application import LRUCache

import reckon

from ._layout import Layout, Record
from ._numbering import Numbering

# Each reader needs one entry.
_EVENTS_REMEMBERED = 1000
_NO_EVENT = ""


class History:
    """The events that readers of one application continue after. Threads can share it."""

    def __init__(self, client: reckon.Client, layout: Layout, numbering: Numbering) -> None:
        self._client = client
        self._filter = reckon.Filter(stream_prefix=layout.prefix)
        self._numbering = numbering
        self._delivered: LRUCache[int, str] = LRUCache(_EVENTS_REMEMBERED)

    def remember(self, record: Record) -> None:
        """Notes the last event that a reader has got."""
        if record.notification_id is not None:
            self._delivered.put(record.notification_id, record.event.id)

    def is_lost(self, notification_id: int) -> bool:
        """Returns whether the store has not assigned this id, or has another event with it than the reader has got."""
        position = self._numbering.find_appended_position(notification_id)
        if position is None:
            return False
        removals: list[reckon.IncompleteError] = []
        read = self._client.read_all(
            self._filter, start=position, backward=True, limit=1, on_incomplete=removals.append
        )
        events = list(read)
        if position >= (read.next_position or 0):
            # The store will assign the id to an event that the reader lacks.
            self._delivered.put(notification_id, _NO_EVENT)
            return True
        try:
            delivered = self._delivered.get(notification_id)
        except KeyError:
            return False
        if events and events[0].position == position:
            return events[0].id != delivered
        return delivered == _NO_EVENT or not (removals or read.doubt)
