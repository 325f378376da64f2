"""Read, decide and append, again after each conflict."""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, replace

from reckon.v1.event_pb2 import RemovedEvents
from reckon.v1.streams_pb2 import ReadAllRequest, ReadFrom, ReadRequest

from .append import Appended, Condition, NewEvent, StreamAppend, append_events
from .arguments import check_number, check_text
from .calls import Caller, choose_delay_s
from .cursors import Reading
from .errors import ConflictError, IncompleteError, NotFoundError, ReckonError, invalid
from .events import Event
from .filters import Filter, Query, encode_filter
from .recent import RecentFolds
from .snapshots import DecisionSnapshots, Folded, FoldStart

type Decide[S] = Callable[[S], Iterable[NewEvent] | Awaitable[Iterable[NewEvent]]]


@dataclass(frozen=True)
class Decision[S]:
    """The result of a decision. `appended` is None if it had no events.

    `state` does not include the new events. `version` is the version of that state, as needed for its snapshot; it is
    -1 for a new stream and for a query. With `doubt`, the store could not tell whether a removed event matched,
    or the state continues a snapshot that could not be checked, because its events are missing.
    """

    state: S
    version: int
    appended: Appended | None
    doubt: bool = False


@dataclass
class Decider[S]:
    caller: Caller
    recent: RecentFolds
    stream: str
    initial: S
    evolve: Callable[[S, Event], S]
    decide: Decide[S]
    upcast: bool
    accept_unconverted: bool
    allow_removed: bool
    allow_erased: bool
    refuse_doubt: bool = False

    async def run(
        self, load: Callable[[], Awaitable[tuple[Folded[S], Condition | None]]], attempts: int
    ) -> Decision[S]:
        check_number("attempts", attempts, 1)
        conflicts = 0
        while True:
            folded, condition = await load()
            decided: Iterable[NewEvent] = await self.caller.transport.resolve(self.decide(folded.state))
            if not isinstance(decided, Iterable):
                raise invalid("decide", f"returned a {type(decided).__name__}, but must return a list of events")
            version = -1 if condition else folded.last
            part = StreamAppend(self.stream, list(decided), None if condition else version)
            try:
                appended = await append_events(self.caller, [part], condition) if part.events else None
                if appended and not condition:
                    types = (check_text("type", event.type) for event in part.events)
                    revisions = folded.read.select(types, folded.revisions)
                    self.recent.add(self.stream, appended.version, revisions, is_appended=True)
                    self.recent.incomplete.set((self.stream, appended.version), not folded.is_whole)
                return Decision(folded.state, version, appended, folded.doubt)
            except ConflictError as conflict:
                conflicts += 1
                if conflicts == attempts:
                    conflict.add_note(f"All {attempts} attempts had a conflict.")
                    raise
                await self.caller.transport.sleep(choose_delay_s(conflict, conflicts))

    async def load_stream(self, snapshots: DecisionSnapshots[S] | None) -> tuple[Folded[S], None]:
        while True:
            folded = await (snapshots.fold(self._fold_stream) if snapshots else self._fold_stream(None))
            if not folded.read.has_changed:
                self.recent.add(self.stream, folded.last, folded.revisions)
                self.recent.incomplete.set((self.stream, folded.last), not folded.is_whole)
                return folded, None

    async def load_query(self, query: Query) -> tuple[Folded[S], Condition]:
        request = ReadAllRequest(filter=encode_filter(Filter(query=query)), upcast=self.upcast)
        folded = await self._fold(request, None)
        return folded, Condition(query, folded.last + 1)

    async def _fold_stream(self, start: FoldStart[S] | None, *, whole: bool = False) -> Folded[S]:
        # The read begins with the last event of the snapshot, so that it reports a deletion since the loading.
        first = ReadFrom(at=start.version if start else 0)
        request = ReadRequest(stream_id=self.stream, start_from=first, upcast=self.upcast)
        if start and self.upcast:
            request.revisions_of.extend(start.revisions)
        decider = replace(self, allow_removed=False, allow_erased=False) if whole else self
        return await decider._fold(request, start)

    async def _fold(self, request: ReadRequest | ReadAllRequest, start: FoldStart[S] | None) -> Folded[S]:
        state = start.state if start else deepcopy(self.initial)
        version = start.version if start else -1
        types: Counter[str] = Counter()
        is_whole = True

        def check(lack: IncompleteError) -> None:
            nonlocal state, start, is_whole
            is_erased = lack.erased_position is not None
            option, is_allowed = (
                ("allow_erased", self.allow_erased) if is_erased else ("allow_removed", self.allow_removed)
            )
            is_covered = lack.removed and 0 < lack.removed.first_version <= version + 1
            if lack.removed and lack.removed.deleted:
                # A deleted stream begins anew, as for the expectation "no_stream".
                state = deepcopy(self.initial)
                start = None
            elif not is_covered and not is_allowed:
                lack.add_note(
                    f"Nothing was appended. Pass {option}=True if the decision does not depend on these events."
                )
                raise lack
            elif not is_covered:
                is_whole = False

        request.accept_unconverted = self.accept_unconverted
        reading = Reading(self.caller, request, check)
        try:
            async for event in reading:
                if event.version <= version:
                    continue
                if start and not types:
                    start.check(reading.revisions)
                if event.erased:
                    check(IncompleteError(erased_position=event.position))
                if event.raw.upcast_error:
                    if not self.accept_unconverted:
                        raise ReckonError(f"cannot upcast {event!r}: {event.raw.upcast_error}")
                    is_whole = False
                state = await self.caller.transport.resolve(self.evolve(state, event))
                types[event.type] += 1
        except NotFoundError as error:
            if reading.next_position is not None or error.reason not in ("STREAM_NOT_FOUND", "STREAM_DELETED"):
                raise
            return Folded(deepcopy(self.initial), -1, reading.revisions, {})
        finally:
            await reading.aclose()
        if start and not types:
            start.check(reading.revisions)
        if reading.doubt and self.refuse_doubt:
            raise IncompleteError(RemovedEvents())
        if reading.doubt:
            check(IncompleteError(RemovedEvents()))
        revisions = reading.revisions.select(types, start.revisions if start else {})
        return Folded(
            state, reading.bounds.stop - 1, reading.revisions, revisions, types.total(), is_whole, reading.doubt
        )
