"""Checks that the store has the event that a reader has processed last. A restored store may have lost it."""

from dataclasses import dataclass

import reckon

from ._layout import Layout, Record
from ._numbering import Numbering


@dataclass(frozen=True)
class _Nearest:
    """The first event of a read."""

    notification_id: int | None
    # The read has passed a removed event, or may have.
    has_gap: bool
    next_position: int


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
        if self._read_from(position - 1, backward=True).notification_id == notification_id:
            return False
        self._numbering.reload()
        position = self._numbering.find_position_after(notification_id)
        before = self._read_from(position - 1, backward=True)
        if before.notification_id == notification_id:
            return False
        offset = self._numbering.find_current_offset().total
        # In the current history, an id without an event is only a bound.
        if notification_id > offset:
            return notification_id - offset > before.next_position
        if position > before.next_position or self._numbering.reaches_into_later_history(notification_id, position):
            return True
        # If the event of the id is removed, reads in both directions pass it.
        return not (before.has_gap and self._read_from(position - 1, backward=False).has_gap)

    def _read_from(self, position: int, *, backward: bool) -> _Nearest:
        removals: list[reckon.IncompleteError] = []
        read = self._client.read_all(
            self._filter, start=max(position, 0), backward=backward, limit=1, on_incomplete=removals.append
        )
        ids = [Record.parse(event).notification_id for event in read]
        return _Nearest(ids[0] if ids else None, bool(removals) or read.doubt, read.next_position or 0)
