"""Notification ids and their positions in the store.

A moved event has its old id. Any other event has the id position + 1 + offset. The offset is the highest old id,
which the end of a move stores in a marker, or 0 without a move. So ids increase with positions.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from eventsourcing.application import LRUCache
from eventsourcing.persistence import OperationalError

import reckon

from ._connection import ignore_removals
from ._layout import MOVED, Layout, Record, read_notification_id

# Each reader of moved events needs one entry.
_POSITIONS_REMEMBERED = 1000
_PAGE_EVENTS_MAX = 1000


@dataclass(frozen=True)
class _Numbered:
    """The place of an event in the application's sequence."""

    id: int
    position: int
    # None for a moved event.
    offset: int | None


@dataclass(frozen=True)
class _Moving:
    """The move is not finished, so the offset is unknown."""

    last: _Numbered


@dataclass(frozen=True)
class _Unused:
    """The application may append, but has no appended event. A move can still begin or continue."""

    offset: int
    moved_end: int
    next_position: int


@dataclass(frozen=True)
class _Settled:
    """An event has this offset, so it is final. All moved events are below the position `moved_end`."""

    offset: int
    moved_end: int


class Numbering:
    """Converts the notification ids of one application. Threads can share it."""

    def __init__(self, client: reckon.Client, layout: Layout) -> None:
        self._client = client
        self._layout = layout
        self._filter = reckon.Filter(stream_prefix=layout.prefix)
        self._settled: _Settled | None = None
        self._has_allowed_write = False
        self._positions_after: LRUCache[int, int] = LRUCache(_POSITIONS_REMEMBERED)

    def require_offset(self) -> int:
        """Returns the offset for new events. Raises `OperationalError` during a move."""
        state = self._load_state()
        if isinstance(state, _Moving) or (isinstance(state, _Unused) and self._awaits_move()):
            raise OperationalError(
                f"the move of the application {self._layout.name!r} is not finished, so it cannot write; "
                "stop its writers on the old database, and run `reckon-connect import --finish`"
            )
        return state.offset

    def require_finished_move(self) -> None:
        """For a write that needs no offset. It reads the store only until it has succeeded once."""
        if not self._has_allowed_write:
            self.require_offset()
            self._has_allowed_write = True

    def find_max_id(self) -> int | None:
        last = self._find_nearest("end", backward=True)
        return last.id if last else None

    def find_position_after(self, notification_id: int | None) -> int:
        """Returns the position from which to read higher ids. A move can later add lower ids behind it."""
        if notification_id is None or notification_id <= 0:
            return 0
        with suppress(KeyError):
            return self._positions_after.get(notification_id)
        state = self._load_state()
        if isinstance(state, _Moving):
            end = state.last.position + 1
            return end if notification_id >= state.last.id else self._search(notification_id, end)
        if notification_id < state.offset:
            position = self._search(notification_id, state.moved_end)
            self._positions_after.put(notification_id, position)
            return position
        position = max(notification_id - state.offset, state.moved_end)
        # The id may belong to an event that has yet to be moved.
        return min(position, state.next_position) if isinstance(state, _Unused) else position

    def find_appended_position(self, notification_id: int) -> int | None:
        """Returns the position of an id. `None`: the id is of the old database, or may be."""
        state = self._load_state()
        if isinstance(state, _Moving) or notification_id <= state.offset:
            return None
        return notification_id - state.offset - 1

    def remember(self, record: Record) -> None:
        """Saves the search when a reader continues after this event."""
        if record.notification_id is not None and record.offset is None:
            self._positions_after.put(record.notification_id, record.event.position + 1)

    def _load_state(self) -> _Moving | _Unused | _Settled:
        if self._settled:
            return self._settled
        # The markers are read last: an appended event is always younger than its marker.
        reads: list[reckon.Events] = []
        last = self._find_nearest("end", backward=True, on_page=reads.append)
        markers = self._read_markers()
        if last and last.offset is not None:
            self._settled = _Settled(last.offset, self._find_moved_end(last.offset, last.position, markers))
            return self._settled
        offset, moved_end = markers[-1] if markers else (0, 0)
        if last and (last.position >= moved_end or last.id > offset):
            return _Moving(last)
        return _Unused(offset, moved_end, reads[0].next_position or 0)

    def _awaits_move(self) -> bool:
        return self._client.stream_version(self._layout.moving_stream) >= 0 and not self._read_markers()

    def _read_markers(self) -> list[tuple[int, int]]:
        """Returns the highest old id and the position of each marker."""
        try:
            events = list(self._client.read(self._layout.marker_stream, on_incomplete=ignore_removals))
        except reckon.NotFoundError:
            return []
        return [(read_notification_id(event, MOVED), event.position) for event in events]

    def _find_moved_end(self, offset: int, appended_position: int, markers: list[tuple[int, int]]) -> int:
        if offset == 0:
            return 0
        # A repeated marker can follow appended events.
        for highest_id, position in markers:
            if highest_id == offset and position < appended_position:
                return position
        return self._search(offset, appended_position)

    def _search(self, notification_id: int, end: int) -> int:
        """Returns the position after the last event up to this id. No event from `end` on has such an id."""
        low = 0
        high = end
        while low < high:
            middle = (low + high) // 2
            found = self._find_nearest(middle, backward=False)
            if found is None or found.id > notification_id + 1:
                high = middle
            elif found.id == notification_id + 1:
                # Removed events below this one have lower ids, so the reader does not miss them.
                return found.position
            elif found.id == notification_id:
                return found.position + 1
            else:
                low = found.position + 1
        return low

    def _find_nearest(
        self, start: reckon.Start, *, backward: bool, on_page: Callable[[reckon.Events], object] | None = None
    ) -> _Numbered | None:
        for event in read_pages(self._client, self._filter, start, 1, ignore_removals, on_page, backward=backward):
            record = Record.parse(event)
            if record.notification_id is not None:
                return _Numbered(record.notification_id, event.position, record.offset)
        return None


def read_pages(
    client: reckon.Client,
    selection: reckon.Filter,
    start: reckon.Start,
    size: int,
    on_incomplete: Callable[[reckon.IncompleteError], object],
    on_page: Callable[[reckon.Events], object] | None,
    *,
    backward: bool = False,
) -> Iterator[reckon.Event]:
    """Reads `size` events, and then larger pages while the caller wants more. `on_page` gets each finished read."""
    while True:
        read = client.read_all(selection, start=start, backward=backward, limit=size, on_incomplete=on_incomplete)
        page = list(read)
        if on_page:
            on_page(read)
        yield from page
        if len(page) < size:
            return
        start = page[-1].position + (-1 if backward else 1)
        if start < 0:
            return
        size = min(2 * size, _PAGE_EVENTS_MAX)
