"""Notification ids and their positions in the store.

A moved event has its old id. Any other event has the id position + 1 + offset. The offset is the sum of the
highest old id, which the end of a move stores in a marker, and the number of the store's history. So ids increase with
positions, and a restored store assigns no id again.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace

from eventsourcing.application import LRUCache
from eventsourcing.persistence import OperationalError

import reckon
from reckon.v1.streams_pb2 import GetStreamRequest, GetStreamResponse

from ._connection import ignore_removals
from ._layout import MOVED, Layout, Offset, Record, read_notification_id

# Each reader of moved events needs one entry.
_POSITIONS_REMEMBERED = 1000
_PAGE_EVENTS_MAX = 1000
# Each repetition means that the history has changed again.
_APPEND_ATTEMPTS = 3


@dataclass(frozen=True)
class _Numbered:
    """The place of an event in the application's sequence."""

    id: int
    position: int
    # None for a moved event.
    offset: Offset | None


@dataclass(frozen=True)
class _Moving:
    """The move is not finished, so the offset is unknown."""

    last: _Numbered


@dataclass(frozen=True)
class _Unused:
    """The application may append, but has no appended event. A move can still begin or continue."""

    offset: Offset
    offset_from: int
    next_position: int


@dataclass(frozen=True)
class _Settled:
    """The newest known event has this offset, so the move is over. Events below `offset_from` have lower ones."""

    offset: Offset
    offset_from: int
    # A higher id may be of a later history.
    highest_id: int


class Numbering:
    """Converts the notification ids of one application. Threads can share it."""

    def __init__(self, client: reckon.Client, layout: Layout) -> None:
        self._client = client
        self._layout = layout
        self._filter = reckon.Filter(stream_prefix=layout.prefix)
        self._settled: _Settled | None = None
        self._history: int | None = None
        self._has_allowed_write = False
        self._positions_after: LRUCache[int, int] = LRUCache(_POSITIONS_REMEMBERED)

    def append[T](self, attempt: Callable[[Offset, int], T]) -> T:
        """Calls `attempt` with the offset for new events and the history to expect, until the store has that one."""
        for _ in range(_APPEND_ATTEMPTS - 1):
            try:
                return attempt(*self._require_offset())
            except reckon.HistoryChangedError:
                self.reload()
        return attempt(*self._require_offset())

    def reload(self) -> None:
        """Reads the number of the history, and drops all that was read from events that a restore may have replaced."""
        request = GetStreamRequest(stream_id=self._layout.marker_stream)
        self._history = self._client.call(request, GetStreamResponse).history
        self._settled = None
        self._positions_after = LRUCache(_POSITIONS_REMEMBERED)

    def find_current_offset(self) -> Offset:
        """Returns the offset for new events, if the move is finished."""
        state = self._load_state()
        return Offset(0, 0) if isinstance(state, _Moving) else self._raise_offset(state.offset)

    def require_finished_move(self) -> None:
        """For a write that needs no offset. It reads the store only until it has succeeded once."""
        if not self._has_allowed_write:
            self._require_offset()
            self._has_allowed_write = True

    def find_max_id(self) -> int | None:
        last = self._find_nearest("end", backward=True)
        if last and last.offset:
            self._settle(last, last.offset)
        return last.id if last else None

    def find_position_after(self, notification_id: int | None) -> int:
        """Returns the position from which to read higher ids. A move can later add lower ids behind it."""
        if notification_id is None or notification_id <= 0:
            return 0
        with suppress(KeyError):
            return self._positions_after.get(notification_id)
        state = self._load_state(notification_id)
        if isinstance(state, _Moving):
            end = state.last.position + 1
            return end if notification_id >= state.last.id else self._search(notification_id, end)
        if notification_id < state.offset.total:
            position = self._search(notification_id, state.offset_from)
            if notification_id > state.offset.moved:
                return self._skip_removed(notification_id, position, state.offset)
            self._positions_after.put(notification_id, position)
            return position
        # All events of the current history may be removed.
        current = self._raise_offset(state.offset)
        offset = current if notification_id > current.total else state.offset
        position = max(notification_id - offset.total, state.offset_from)
        # The id may belong to an event that has yet to be moved.
        return min(position, state.next_position) if isinstance(state, _Unused) else position

    def is_appended(self, notification_id: int) -> bool:
        """False: the id is of the old database, or may be."""
        state = self._load_state()
        return not isinstance(state, _Moving) and notification_id > state.offset.moved

    def reaches_into_later_history(self, notification_id: int, position: int) -> bool:
        """Returns whether an id stands for a position of a later history. `position` is the one after the id."""
        following = self._find_nearest(position, backward=False)
        previous = self._find_nearest(position - 1, backward=True) if position else None
        if not (following and following.offset and previous and previous.offset):
            return False
        is_later = following.offset.total >= notification_id
        return is_later and notification_id - previous.offset.total > following.position

    def remember(self, record: Record) -> None:
        """Saves a search or a read when a reader continues after this event."""
        if record.notification_id is None:
            return
        settled = self._settled
        if settled and record.offset == settled.offset:
            self._settled = replace(settled, highest_id=max(settled.highest_id, record.notification_id))
        else:
            self._positions_after.put(record.notification_id, record.event.position + 1)

    def _require_offset(self) -> tuple[Offset, int]:
        """Raises `OperationalError` during a move."""
        history = self._history
        state = self._load_state()
        if isinstance(state, _Moving) or (isinstance(state, _Unused) and self._awaits_move()):
            raise OperationalError(
                f"the move of the application {self._layout.name!r} is not finished, so it cannot write; "
                "stop its writers on the old database, and run `reckon-connect import --finish`"
            )
        return self._raise_offset(state.offset), state.offset.history if history is None else history

    def _raise_offset(self, newest: Offset) -> Offset:
        """Never lowers it: imported events may have the higher history of another store."""
        return replace(newest, history=max(newest.history, self._history or 0))

    def _load_state(self, notification_id: int = 0) -> _Moving | _Unused | _Settled:
        """Returns a state that is recent enough for this id."""
        settled = self._settled
        if settled and notification_id <= settled.highest_id:
            return settled
        reads: list[reckon.Events] = []
        last = self._find_nearest("end", backward=True, on_page=reads.append)
        if last and last.offset:
            return self._settle(last, last.offset)
        # The markers are read last: an appended event is always younger than its marker.
        markers = self._read_markers()
        moved, moved_end = markers[-1] if markers else (0, 0)
        if last and (last.position >= moved_end or last.id > moved):
            return _Moving(last)
        return _Unused(Offset(moved, 0), moved_end, reads[0].next_position or 0)

    def _settle(self, last: _Numbered, offset: Offset) -> _Settled:
        known = self._settled
        if known and known.offset == offset:
            settled = replace(known, highest_id=last.id)
        else:
            settled = _Settled(offset, self._find_offset_from(offset.total, last.position), last.id)
        self._settled = settled
        return settled

    def _awaits_move(self) -> bool:
        return self._client.stream_version(self._layout.moving_stream) >= 0 and not self._read_markers()

    def _read_markers(self) -> list[tuple[int, int]]:
        """Returns the highest old id and the position of each marker."""
        try:
            events = list(self._client.read(self._layout.marker_stream, on_incomplete=ignore_removals))
        except reckon.NotFoundError:
            return []
        return [(read_notification_id(event, MOVED), event.position) for event in events]

    def _find_offset_from(self, offset: int, appended_position: int) -> int:
        if offset == 0:
            return 0
        # A repeated marker can follow appended events.
        for highest_id, position in self._read_markers():
            if highest_id == offset and position < appended_position:
                return position
        return self._search(offset, appended_position)

    def _skip_removed(self, notification_id: int, position: int, newest: Offset) -> int:
        """Moves the result of a search for an id of an earlier history behind the removed events up to that id."""
        following = self._find_nearest(position, backward=False)
        if not following:
            return position
        if following.offset and following.offset.total < notification_id:
            return notification_id - following.offset.total
        previous = self._find_nearest(position - 1, backward=True) if position else None
        offset = previous.offset.total if previous and previous.offset else newest.moved
        return min(notification_id - offset, following.position)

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
