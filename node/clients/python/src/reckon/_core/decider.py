"""Read, decide and append, again after each conflict."""

from collections.abc import Awaitable, Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass
from typing import Generic, TypeVar

from reckon.v1.event_pb2 import RemovedEvents
from reckon.v1.streams_pb2 import ReadAllRequest, ReadFrom, ReadRequest

from .append import Appended, Condition, NewEvent, StreamAppend, append_events
from .arguments import check_number
from .calls import Caller, choose_delay_s
from .cursors import Reading
from .errors import ConflictError, IncompleteError, NotFoundError, ReckonError, invalid
from .events import Event
from .filters import Filter, Query, encode_filter
from .snapshots import DecisionSnapshots

S = TypeVar("S")
Decide = Callable[[S], Iterable[NewEvent] | Awaitable[Iterable[NewEvent]]]


@dataclass(frozen=True)
class Decision(Generic[S]):
    """The result of a decision. `appended` is None if it had no events.

    `state` does not include the new events. `version` is the version of that state, as needed for its snapshot; it is
    -1 for a new stream and for a query. With `doubt`, the store could not tell whether a removed event matched.
    """

    state: S
    version: int
    appended: Appended | None
    doubt: bool = False


@dataclass
class Decider(Generic[S]):
    caller: Caller
    stream: str
    initial: S
    evolve: Callable[[S, Event], S]
    decide: Decide[S]
    upcast: bool
    allow_removed: bool
    allow_erased: bool
    refuse_doubt: bool = False
    # Of the last read.
    doubt: bool = False
    folded_events: int = 0
    is_whole: bool = True

    async def run(self, load: Callable[[], Awaitable[tuple[S, int | Condition]]], attempts: int) -> Decision[S]:
        check_number("attempts", attempts, 1)
        conflicts = 0
        while True:
            state, guard = await load()
            decided: Iterable[NewEvent] = await self.caller.transport.resolve(self.decide(state))
            if not isinstance(decided, Iterable):
                raise invalid("decide", f"returned a {type(decided).__name__}, but must return a list of events")
            version, condition = (guard, None) if isinstance(guard, int) else (-1, guard)
            part = StreamAppend(self.stream, list(decided), None if condition else version)
            try:
                appended = await append_events(self.caller, [part], condition) if part.events else None
                return Decision(state, version, appended, self.doubt)
            except ConflictError as conflict:
                conflicts += 1
                if conflicts == attempts:
                    conflict.add_note(f"All {attempts} attempts had a conflict.")
                    raise
                await self.caller.transport.sleep(choose_delay_s(conflict, conflicts))

    async def load_stream(self, snapshots: DecisionSnapshots[S] | None) -> tuple[S, int]:
        snapshot = await snapshots.load() if snapshots else None
        state, version = snapshot or (deepcopy(self.initial), -1)
        # The read begins with the last event of the snapshot, so that it reports a deletion since the loading.
        request = ReadRequest(stream_id=self.stream, start_from=ReadFrom(at=max(version, 0)), upcast=self.upcast)
        state, version = await self._fold(request, state, version)
        # A snapshot of an incomplete history would hide the lack from later decisions.
        if snapshots and self.is_whole:
            await snapshots.save_if_due(state, version, self.folded_events)
        return state, version

    async def load_query(self, query: Query) -> tuple[S, Condition]:
        request = ReadAllRequest(filter=encode_filter(Filter(query=query)), upcast=self.upcast)
        state, last_position = await self._fold(request, deepcopy(self.initial), -1)
        return state, Condition(query, last_position + 1)

    async def _fold(self, request: ReadRequest | ReadAllRequest, state: S, version: int) -> tuple[S, int]:
        """Continues a state that includes `version`. Also returns the last version or position of the read."""

        def check(lack: IncompleteError) -> None:
            nonlocal state
            is_erased = lack.erased_position is not None
            option, is_allowed = (
                ("allow_erased", self.allow_erased) if is_erased else ("allow_removed", self.allow_removed)
            )
            is_covered = lack.removed and 0 < lack.removed.first_version <= version + 1
            if lack.removed and lack.removed.deleted:
                # A deleted stream begins anew, as for the expectation "no_stream".
                state = deepcopy(self.initial)
            elif not is_covered and not is_allowed:
                lack.add_note(
                    f"Nothing was appended. Pass {option}=True if the decision does not depend on these events."
                )
                raise lack
            elif not is_covered:
                self.is_whole = False

        self.folded_events, self.is_whole = 0, True
        reading = Reading(self.caller, request, check)
        try:
            async for event in reading:
                if event.version <= version:
                    continue
                if event.erased:
                    check(IncompleteError(erased_position=event.position))
                if event.raw.upcast_error:
                    raise ReckonError(f"cannot upcast {event!r}: {event.raw.upcast_error}")
                state = await self.caller.transport.resolve(self.evolve(state, event))
                self.folded_events += 1
        except NotFoundError as error:
            if reading.next_position is not None or error.reason not in ("STREAM_NOT_FOUND", "STREAM_DELETED"):
                raise
            return deepcopy(self.initial), -1
        finally:
            await reading.aclose()
        self.doubt = reading.doubt
        if self.doubt and self.refuse_doubt:
            raise IncompleteError(RemovedEvents())
        return state, reading.bounds.stop - 1
