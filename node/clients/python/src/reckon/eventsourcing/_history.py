"""Checks that the store has the event that a reader has processed last. A restored store may have lost it."""

import reckon

from ._layout import Layout, Record
from ._numbering import Numbering


class History:
    """The history of one application. Threads can share it."""

    def __init__(self, client: reckon.Client, layout: Layout, numbering: Numbering) -> None:
        self._client = client
        self._filter = reckon.Filter(stream_prefix=layout.prefix)
        self._numbering = numbering

    def is_lost(self, notification_id: int) -> bool:
        """Returns whether the store has not assigned this id, or only in a history that a restore has cut off."""
        if not self._numbering.is_appended(notification_id):
            return False
        position = self._numbering.find_position_after(notification_id)
        if self._read_before(position, notification_id) is None:
            return False
        self._numbering.reload()
        position = self._numbering.find_position_after(notification_id)
        read = self._read_before(position, notification_id)
        if read is None:
            return False
        next_position, may_be_removed = read
        offset = self._numbering.find_current_offset().total
        # In the current history, an id without an event is only a bound.
        if notification_id > offset:
            return notification_id - offset > next_position
        if position > next_position or not may_be_removed:
            return True
        return self._numbering.reaches_into_later_history(notification_id, position)

    def _read_before(self, position: int, notification_id: int) -> tuple[int, bool] | None:
        """Returns the end of the store, and whether an event may be removed. None: the last event has this id."""
        removals: list[reckon.IncompleteError] = []
        read = self._client.read_all(
            self._filter, start=max(position - 1, 0), backward=True, limit=1, on_incomplete=removals.append
        )
        if [Record.parse(event).notification_id for event in read] == [notification_id]:
            return None
        return read.next_position or 0, bool(removals) or read.doubt
