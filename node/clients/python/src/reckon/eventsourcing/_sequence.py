"""Reads and follows the events of an application in the order of their notification ids."""

import threading
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass

from eventsourcing.persistence import DataError

import reckon
from reckon._core.log import log

from ._connection import convert_errors
from ._history import History
from ._layout import REMOVED_BEFORE_IMPORT, SKIPPED_AT_IMPORT, Record, describe_unusable
from ._numbering import Numbering, read_pages

SKIP_MISSING = "RECKON_SKIP_MISSING_NOTIFICATIONS"
_LOST_IDS = "the reader has processed ids that this store has not assigned, as after a restore, so rebuild it"


@dataclass(frozen=True)
class Selection[T]:
    """The events of one reader.

    `convert` gets an event with its id, and returns None if its metadata is incomplete. `on_missing` gets the
    description of a loss. `on_doubt` runs if the store cannot tell whether there is one.
    """

    prefix: str
    query: Sequence[reckon.QueryItem]
    convert: Callable[[Record, int], T | None]
    on_missing: Callable[[str], None]
    on_doubt: Callable[[], None]

    def build_filter(self) -> reckon.Filter:
        if not self.query or any(not item.types and not item.tags for item in self.query):
            return reckon.Filter(stream_prefix=self.prefix)
        # The skipped event may have matched the query.
        query = [*self.query, reckon.QueryItem(types=[SKIPPED_AT_IMPORT])]
        return reckon.Filter(stream_prefix=self.prefix, query=query)

    def report_incomplete(self, report: reckon.IncompleteError) -> None:
        if report.future_positions:
            self.on_missing(_LOST_IDS)
        else:
            self.on_missing(str(report))

    def check_doubt(self, read: reckon.Events) -> None:
        if read.doubt:
            self.on_doubt()


@dataclass(frozen=True)
class LossPolicy:
    """Handles the notifications that a follower cannot get."""

    application: str
    skips_missing: bool

    def report_missing(self, problem: str) -> None:
        message = f"notifications of the application {self.application!r} are missing: {problem}"
        if not self.skips_missing:
            raise DataError(f"{message}; set {SKIP_MISSING}=yes to continue without them")
        log.warning("%s", message)

    def report_doubt(self) -> None:
        self.report_missing("the store cannot tell whether removed events were selected")


class ApplicationSequence:
    """Each reader gets the selected events whose ids are above `after`."""

    def __init__(self, client: reckon.Client, numbering: Numbering, history: History) -> None:
        self._client = client
        self._numbering = numbering
        self._history = history

    def select[T](
        self, selection: Selection[T], after: int | None, stop: int | None, limit: int, *, is_processed: bool = False
    ) -> list[T]:
        """Returns at most `limit` events, up to the id `stop`. `is_processed`: the reader has the event `after`."""
        if is_processed:
            self._check_processed(selection, after)
        if limit <= 0 or (stop is not None and stop <= (after or 0)):
            return []
        start = self._numbering.find_position_after(after)
        events = read_pages(
            self._client, selection.build_filter(), start, limit, selection.report_incomplete, selection.check_doubt
        )
        items = []
        last = None
        for record, item in _convert(events, selection, after, stop):
            items.append(item)
            last = record
            if len(items) == limit:
                break
        if last:
            self._numbering.remember(last)
        return items

    def iterate[T](self, selection: Selection[T], after: int | None, stop: int) -> Iterator[T]:
        """Returns the events up to the id `stop`, without holding them all in memory."""
        with convert_errors():
            start = self._numbering.find_position_after(after)
            read = self._client.read_all(
                selection.build_filter(), start=start, on_incomplete=selection.report_incomplete
            )
            with closing(read):
                for _, item in _convert(read, selection, after, stop):
                    yield item
            selection.check_doubt(read)

    def follow[T](self, selection: Selection[T], after: int | None) -> Feed[T]:
        stop = threading.Event()
        return Feed(self._follow(selection, after, stop), stop)

    def _follow[T](self, selection: Selection[T], after: int | None, stop: threading.Event) -> Generator[T]:
        has_doubted = False

        def check_doubt(next_position: int) -> None:
            nonlocal has_doubted
            if follower.doubt and not has_doubted:
                has_doubted = True
                selection.on_doubt()

        with convert_errors():
            self._check_processed(selection, after)
            follower = self._client.follow(
                filter=selection.build_filter(),
                start=self._numbering.find_position_after(after),
                stop=stop,
                on_caught_up=check_doubt,
                on_incomplete=selection.report_incomplete,
            )
            with closing(follower):
                for _, item in _convert(follower, selection, after, None):
                    yield item

    def _check_processed[T](self, selection: Selection[T], processed: int | None) -> None:
        if processed and self._history.is_lost(processed):
            selection.on_missing(_LOST_IDS)


class Feed[T]:
    """The items of a subscription. One thread takes them, and any thread can stop it."""

    def __init__(self, items: Generator[T], stop: threading.Event) -> None:
        self._items = items
        self._stop = stop
        self._taking = threading.Lock()
        self._failure: Exception | None = None

    def take(self) -> T:
        """Waits for the next item. Raises `StopIteration` after `stop`. A failure is final, so no item is skipped."""
        with self._taking:
            if self._failure:
                raise self._failure
            try:
                if not self._stop.is_set():
                    return next(self._items)
            except Exception as error:
                # The application may close its client directly after `stop`.
                if not self._stop.is_set():
                    self._failure = error
                    raise
            self._items.close()
            raise StopIteration

    def stop(self) -> None:
        self._stop.set()
        # Otherwise the thread in `take` closes the call.
        if self._taking.acquire(blocking=False):
            try:
                self._items.close()
            finally:
                self._taking.release()


def _convert[T](
    events: Iterable[reckon.Event], selection: Selection[T], after: int | None, stop: int | None
) -> Iterator[tuple[Record, T]]:
    previous_id = after or 0
    for event in events:
        record = Record.parse(event)
        notification_id = record.notification_id
        if notification_id is None:
            if event.type != REMOVED_BEFORE_IMPORT:
                selection.on_missing(describe_unusable(event))
            continue
        if notification_id <= previous_id:
            # A reader that began during the move has processed this event on the old database.
            if record.offset is None and previous_id == after:
                continue
            raise DataError(
                f"the event {event.stream}@{event.version} has the notification id {notification_id}, but the reader "
                f"is already at {previous_id}; the application has written to this store before the end of its move"
            )
        if stop is not None and notification_id > stop:
            return
        previous_id = notification_id
        item = None if event.erased else selection.convert(record, notification_id)
        if item is None:
            selection.on_missing(describe_unusable(event))
        else:
            yield record, item
