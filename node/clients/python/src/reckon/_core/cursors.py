"""Reads and followers, which continue at the same point after a call breaks."""

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Self

from google.protobuf.message import Message

from reckon.v1.event_pb2 import RemovedEvents
from reckon.v1.multiplexer_pb2 import ShortRead
from reckon.v1.streams_pb2 import DIRECTION_BACKWARD, CaughtUp, EventBatch, ReadAllRequest, ReadFrom, ReadRequest
from reckon.v1.subscriptions_pb2 import FollowHeader, FollowRequest

from .calls import Caller, is_set, receive_until, receive_within
from .errors import HistoryChangedError, IncompleteError, ReckonError
from .events import Event, report_upcast
from .log import log
from .revisions import ReadRevisions
from .transport import Call, Headers, Stop

OnIncomplete = Callable[[IncompleteError], object]


class Cursor[T](ABC):
    """An iterator over the items of consecutive calls."""

    doubt = False
    """The store could not tell whether a removed event was selected. This is not an error."""

    def __init__(self, caller: Caller, on_incomplete: OnIncomplete | None) -> None:
        self._caller = caller
        self._on_incomplete = on_incomplete or raise_incomplete
        self._call: Call | None = None
        # Callbacks wait in line with the events, so that their exceptions lose no event and cause no retry.
        self._ready: deque[T | partial[object]] = deque()
        self._stop: Stop | None = None
        self._is_over = False
        self._failures = 0
        self._broken_since_s = 0.0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while (self._ready or not self._is_over) and not is_set(self._stop):
            if not self._ready:
                await self._advance()
            elif isinstance(item := self._ready.popleft(), partial):
                await self._caller.transport.resolve(item())
            else:
                if isinstance(item, Event):
                    report_upcast(item.raw)
                return item
        await self.aclose()
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """Ends the iteration."""
        self._is_over = True
        self._ready.clear()
        self._close_call()

    def __del__(self) -> None:
        self._close_call()

    async def _advance(self) -> None:
        if self._call is None:
            await self._open()
            return
        try:
            await self._receive(self._call)
            self._failures = 0
        except ReckonError as error:
            self._close_call()
            await self._handle_break(error)

    def _count_failure(self) -> bool:
        """Returns whether calls have failed for the whole timeout, with no message but their headers."""
        now_s = self._caller.transport.now_s()
        if not self._failures:
            self._broken_since_s = now_s
        self._failures += 1
        return now_s - self._broken_since_s >= self._caller.timeout_s

    def _close_call(self) -> None:
        call, self._call = self._call, None
        if call is not None:
            call.close()

    def _report(self, lack: IncompleteError) -> None:
        self._ready.append(partial(self._on_incomplete, lack))

    @abstractmethod
    async def _open(self) -> None: ...

    @abstractmethod
    async def _receive(self, call: Call) -> None: ...

    @abstractmethod
    async def _handle_break(self, error: ReckonError) -> None: ...


class EndlessCursor[T](Cursor[T]):
    """A cursor that outlasts any outage once it has begun."""

    def __init__(self, caller: Caller, subject: str, stop: Stop | None, on_incomplete: OnIncomplete | None) -> None:
        super().__init__(caller, on_incomplete)
        self._subject, self._stop = subject, stop
        self._has_warned = False

    async def _start(self, request: Message, headers: Headers, has_begun: bool) -> tuple[Call, Any] | None:
        """Returns a call with its first message, or None when `stop` is set."""
        try:
            return await (self._caller.reopen if has_begun else self._caller.open)(request, headers, self._stop)
        except ReckonError:
            if is_set(self._stop):
                return None
            raise

    async def _handle_break(self, error: ReckonError) -> None:
        if self._count_failure() and error.retryable and not self._has_warned:
            self._has_warned = True
            log.warning("%s keeps failing; retrying: %s", self._subject, error)
        await self._caller.pause(error, self._failures)


class Events(Cursor[Event], ABC):
    """An iterator of events. The call begins with the first step, and ends when the iterator is dropped."""

    next_position: int | None = None
    """A read that has begun reflects all writes below this position. For a follower: where it last caught up."""

    def _report_removed(self, removed: RemovedEvents, start: ReadFrom) -> None:
        """A deleted and reused stream is a new stream, unless the call starts at a version of the deleted one."""
        if not removed.deleted or (start.HasField("at") and start.at < removed.first_version):
            self._report(IncompleteError(removed=removed))

    def _report_message(self, message: EventBatch | CaughtUp) -> None:
        self.doubt |= isinstance(message, EventBatch) and message.doubt
        if isinstance(message, EventBatch) and message.overtaken:
            self._report(IncompleteError(overtaken=True))
        if message.HasField("filter_failures"):
            self._report(IncompleteError(filter_failures=message.filter_failures))


class Reading(Events):
    """A read of the store as it was at the first header. The request always describes the remaining events."""

    def __init__(
        self, caller: Caller, request: ReadRequest | ReadAllRequest, on_incomplete: OnIncomplete | None
    ) -> None:
        super().__init__(caller, on_incomplete)
        self._request = request
        self._step = -1 if request.direction == DIRECTION_BACKWARD else 1
        self._is_stream = isinstance(request, ReadRequest)
        # The versions or positions that existed at the first header.
        self.bounds = range(0)
        self.revisions = ReadRevisions(request.upcast)
        # None: a time decides where the read begins, and it has had no event.
        self._next: int | None = None
        # All events have arrived. Reports can still follow, but a broken call is not resumed.
        self._is_complete = False
        # The header does not say at which version such a read must end.
        self._ends_by_time = self._is_stream and request.HasField("until_us" if self._step > 0 else "since_us")
        # These describe the current call.
        self._next_at_opening: int | None = None
        self._has_new_removal = False

    async def _open(self) -> None:
        is_resumed = self.next_position is not None
        self._call, first = await self._caller.open(self._request, _mark_resumed(self.next_position))
        if not is_resumed:
            self._handle_header(first.header)
            # A short read has all its events in one answer, so no removal can interrupt it.
            self._is_complete |= self._ends_by_time and isinstance(first, ShortRead)
        elif self._is_stream:
            self._has_new_removal = first.header.removed.first_version > self.bounds.start
            if self._has_new_removal and self._next is None:
                self._report(IncompleteError(overtaken=True))
        self._next_at_opening = self._next

    def _handle_header(self, header: Any) -> None:
        self.next_position = header.next_position
        self.bounds = range(header.next_position)
        if self._is_stream:
            end = header.last_version + 1
            self.bounds = range(header.first_version if header.first_version >= 0 else end, end)
        if header.next_position:
            # A node that continues the read must first apply all events that this node has.
            self._request.consistency.at_least_position = header.next_position - 1
        start = self._request.start_from
        if header.HasField("removed"):
            self._report_removed(header.removed, start)
        if not (start.HasField("time_us") or self._request.HasField("since_us") or self._request.HasField("until_us")):
            at = self.bounds.stop if start.end else self.bounds.start if start.start else start.at
            self._continue_at(max(at, self.bounds.start) if self._step > 0 else min(at, self.bounds.stop - 1))
        elif self._step < 0 and not start.start:
            self._exclude_newer_events()

    def _exclude_newer_events(self) -> None:
        """Events that are appended after the first header must not use up the limit of a resumed backward read."""
        request = self._request
        start = request.start_from
        if start.HasField("time_us"):
            request.until_us = min(start.time_us, request.until_us) if request.HasField("until_us") else start.time_us
            self._is_complete |= request.until_us < request.since_us
        last = self.bounds.stop - 1
        self._continue_at(min(start.at, last) if start.HasField("at") else last)
        self._next = None

    async def _receive(self, call: Call) -> None:
        message = await receive_within(call, self._caller.timeout_s)
        if message is None:
            self._handle_end()
            return
        batch: EventBatch = message.events
        self.revisions.report(batch.upcast_revisions)
        self._report_message(batch)
        for event in batch.events:
            at = event.version if self._is_stream else event.position
            if at not in self.bounds:
                continue
            self._check_version(at)
            self._ready.append(Event(event))
            self._continue_at(at + self._step)
            if self._request.limit:
                self._request.limit -= 1
                self._is_complete |= not self._request.limit
        if batch.HasField("continue_at"):
            self._continue_at(batch.continue_at)

    def _handle_end(self) -> None:
        if not self._ends_by_time:
            self._check_version(self.bounds.stop if self._step > 0 else self.bounds.start - 1)
        elif not self._is_complete and self._next is not None:
            if self._next != self._next_at_opening:
                # The bound or a removal has ended the call. The header of a further call tells which.
                self._close_call()
                return
            if self._has_new_removal:
                self._report(IncompleteError(overtaken=True))
        self._is_over = True

    async def _handle_break(self, error: ReckonError) -> None:
        if self._is_complete:
            self._is_over = True
            return
        # Each new call may send its header and then fail again, for example at a damaged file.
        if self._count_failure():
            raise error
        await self._caller.pause(error, self._failures)

    def _continue_at(self, at: int) -> None:
        self._next = at
        if at in self.bounds:
            self._request.start_from.at = at
        else:
            self._is_complete = True

    def _check_version(self, version: int) -> None:
        """In one stream, only a gap in the versions shows a removal during the read."""
        if self._is_stream and not self._is_complete and self._next not in (None, version):
            self._report(IncompleteError(overtaken=True))


class Following(EndlessCursor[Event], Events):
    """A follower. It continues by version if it selects one stream, and otherwise by position."""

    def __init__(
        self,
        caller: Caller,
        request: FollowRequest,
        until_caught_up: bool,
        stop: Stop | None,
        on_caught_up: Callable[[int], object] | None,
        on_incomplete: OnIncomplete | None,
    ) -> None:
        super().__init__(caller, f"the follower of {request.selector.stream or '$all'}", stop, on_incomplete)
        self._request = request
        self._until_caught_up = until_caught_up
        self._on_caught_up = on_caught_up
        self._is_stream = request.HasField("selector")
        # A call that continues at a position can return events before a start in the future.
        self._since_us = request.start_from.time_us
        # From the last header.
        self._deleted_since: int | None = None
        self._last: Event | None = None

    async def _open(self) -> None:
        opened = await self._start(self._request, _mark_resumed(self._deleted_since), self._deleted_since is not None)
        if opened is None:
            return
        call, first = opened
        try:
            await self._check_history()
        except BaseException as error:
            call.close()
            if not isinstance(error, ReckonError):
                raise
            await self._handle_break(error)
            return
        if self._is_stream and self._request.start_from.end and not first.header.HasField("from_version"):
            call.close()
            raise ReckonError("following one stream from its end needs a store of version 0.2.3 or later")
        self._call, self._deleted_since = call, first.header.deleted_since
        self._handle_header(first.header)

    def _handle_header(self, header: FollowHeader) -> None:
        start, left_out = self._request.start_from, header.left_out
        if left_out.HasField("removed"):
            self._report_removed(left_out.removed, start)
        if left_out.future_positions:
            self._report(IncompleteError(future_positions=left_out.future_positions))
        if left_out.future_versions:
            self._report(IncompleteError(future_versions=left_out.future_versions))
        # The beginning and the end move, so a later call must begin at a number.
        if not self._is_stream:
            start.at = header.from_position
        elif header.HasField("from_version") and not start.HasField("time_us"):
            start.at = header.from_version

    async def _receive(self, call: Call) -> None:
        if (message := await receive_until(call, self._stop)) is None:
            return
        self._has_warned = False
        start = self._request.start_from
        self._report_message(message.events)
        for event in message.events.events:
            self._last = Event(event)
            if event.epoch_us >= self._since_us:
                self._ready.append(self._last)
            start.at = (event.version if self._is_stream else event.position) + 1
        if message.HasField("caught_up"):
            self._report_message(message.caught_up)
            self.next_position = position = message.caught_up.next_position
            self._is_over |= self._until_caught_up
            if not self._is_stream:
                start.at = max(start.at, position)
            if self._on_caught_up:
                self._ready.append(partial(self._on_caught_up, position))

    async def _check_history(self) -> None:
        """Fails unless the store has the last delivered event, or has removed it.

        It uses Follow, because Read and the cluster id need further rights. It runs after the follower's call has
        opened, so a later restore breaks that call.
        """
        if (last := self._last) is None:
            return
        request = FollowRequest(selector={"stream": last.stream}, start_from=ReadFrom(at=last.version))
        call, message = await self._caller.open(request, _mark_resumed(0), self._stop)
        # A node before version 0.2.3 does not report removals, so a missing version proves nothing.
        reports_removals = message.header.HasField("from_version")
        try:
            while message and not message.header.left_out.HasField("removed") and not message.events.overtaken:
                events = message.events.events
                if events and (events[0].event_id, events[0].position) == (last.id, last.position):
                    return
                if events or message.HasField("caught_up"):
                    if not reports_removals and not (events and events[0].version == last.version):
                        return
                    raise HistoryChangedError(
                        "the store has another history, as after a restore: it lacks the delivered event "
                        f"{last.stream}@{last.version} with the id {last.id}; rebuild the state of this follower"
                    )
                message = await receive_until(call, self._stop)
        finally:
            call.close()


def _mark_resumed(position: int | None) -> tuple[tuple[str, str], ...]:
    """Makes the store report the deletions since the position at which a broken call began."""
    return () if position is None else (("reckon-resumed", str(position)),)


def raise_incomplete(lack: IncompleteError) -> None:
    lack.add_note("Pass a function as on_incomplete to receive this report and continue.")
    raise lack
