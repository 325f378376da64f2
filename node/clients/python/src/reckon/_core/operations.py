"""The methods of both clients."""

from collections.abc import Callable, Iterable
from datetime import datetime

from google.protobuf.message import Message

from reckon.v1.keys_pb2 import EraseRequest, EraseResponse
from reckon.v1.snapshots_pb2 import LoadSnapshotRequest, SaveSnapshotRequest, SaveSnapshotResponse
from reckon.v1.streams_pb2 import (
    DIRECTION_BACKWARD,
    DeleteRequest,
    DeleteResponse,
    GetStreamRequest,
    GetStreamResponse,
    ReadAllRequest,
    ReadRequest,
    TruncateRequest,
    TruncateResponse,
    VersionAtRequest,
    VersionAtResponse,
)
from reckon.v1.subscription_pb2 import Selector
from reckon.v1.subscriptions_pb2 import FollowRequest

from . import limits
from .append import Appended, Condition, Expect, NewEvent, StreamAppend, append_events, encode_expectation
from .arguments import (
    Consistency,
    Start,
    Text,
    check_count,
    check_number,
    check_text,
    encode_consistency,
    encode_start,
    encode_stored_time,
    encode_time_bounds,
)
from .calls import Caller
from .cursors import Events, Following, OnIncomplete, Reading, raise_incomplete
from .decider import Decide, Decider, Decision
from .encoding import Encoder
from .errors import IncompleteError, invalid
from .events import Event, Snapshot
from .filters import Filter, Query, encode_filter
from .log import log, warn_throttled
from .recent import RecentFolds
from .snapshots import DecisionSnapshots, check_models, encode_snapshot, find_loss, load_snapshot
from .subscriptions import SubscriptionOperations
from .transport import Stop, Transport


class Operations(SubscriptionOperations):
    def __init__(self, transport: Transport, timeout_s: float, encoder: Encoder | None = None) -> None:
        if encoder is not None and not callable(encoder):
            raise invalid("encoder", f"is {encoder!r}, but must be a function")
        self._caller = Caller(transport, timeout_s, encoder)
        self._recent = RecentFolds()

    async def append(
        self,
        stream: Text,
        events: Iterable[NewEvent],
        *,
        expect: Expect | None = None,
        condition: Condition | None = None,
    ) -> Appended:
        """Appends events atomically. Needs `expect` or `condition`, and raises a `ConflictError` if one is not met."""
        return await append_events(self._caller, [StreamAppend(stream, events, expect)], condition)

    async def append_many(self, appends: Iterable[StreamAppend], *, condition: Condition | None = None) -> Appended:
        """Appends to several streams atomically. Without a condition, each part needs an expectation."""
        return await append_events(self._caller, appends, condition)

    def read(
        self,
        stream: Text,
        *,
        start: Start | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        backward: bool = False,
        limit: int | None = None,
        consistency: Consistency = "linearizable",
        upcast: bool = False,
        accept_unconverted: bool = False,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Reads a stream as it is at the first step. An unknown or deleted stream raises `NotFoundError`.

        `since` and `until` select events by their `time`. Both are inclusive, in either direction.
        If events may be missing, the iterator raises an `IncompleteError`, or passes it to `on_incomplete`.
        A failed `upcast` raises the reason `UPCAST_FAILED`; `accept_unconverted` returns the older version instead.
        """
        since_us, until_us = encode_time_bounds(since, until)
        request = ReadRequest(
            stream_id=check_text("stream", stream),
            since_us=since_us,
            until_us=until_us,
            consistency=encode_consistency(consistency),
            upcast=upcast,
            accept_unconverted=accept_unconverted,
        )
        return self._read(request, start, backward, limit, on_incomplete)

    def read_all(
        self,
        filter: Filter | None = None,
        *,
        start: Start | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        backward: bool = False,
        limit: int | None = None,
        consistency: Consistency = "linearizable",
        upcast: bool = False,
        accept_unconverted: bool = False,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Like `read`, for all streams in the order of positions."""
        since_us, until_us = encode_time_bounds(since, until)
        request = ReadAllRequest(
            filter=encode_filter(filter),
            since_us=since_us,
            until_us=until_us,
            consistency=encode_consistency(consistency),
            upcast=upcast,
            accept_unconverted=accept_unconverted,
        )
        return self._read(request, start, backward, limit, on_incomplete)

    def follow(
        self,
        stream: Text | None = None,
        *,
        filter: Filter | None = None,
        start: Start = "start",
        upcast: bool = False,
        accept_unconverted: bool = False,
        until_caught_up: bool = False,
        stop: Stop | None = None,
        on_caught_up: Callable[[int], object] | None = None,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Returns the stored events of one stream or of all, and then new ones until `stop` is set.

        It begins at the first step, and from then on outlasts any outage. `on_caught_up` receives the next position of
        the store whenever all stored events are delivered. `on_incomplete` is as in `read`.
        """
        stream = "$all" if stream is None else check_text("stream", stream)
        selector = None if stream == "$all" else Selector(stream=stream)
        request = FollowRequest(
            selector=selector,
            filter=encode_filter(filter),
            start_from=encode_start(start),
            upcast=upcast,
            accept_unconverted=accept_unconverted,
        )
        return Following(self._caller, request, until_caught_up, stop, on_caught_up, on_incomplete)

    async def decide[S](
        self,
        stream: Text,
        initial: S,
        evolve: Callable[[S, Event], S],
        decide: Decide[S],
        *,
        from_snapshot: Callable[[Snapshot], S] | None = None,
        snapshot_schema_version: int = 1,
        snapshot_every: int | None = None,
        attempts: int = limits.DECIDE_ATTEMPTS_DEFAULT,
        upcast: bool = False,
        accept_unconverted: bool = False,
        allow_removed: bool = False,
        allow_erased: bool = False,
        allow_incomplete: bool = False,
    ) -> Decision[S]:
        """Folds a stream into a copy of `initial`, and appends the events of `decide` with the version that was read.

        After a conflict it begins again, so the functions should have no side effects. `from_snapshot` converts the
        latest snapshot to the state to begin with. Raises `IncompleteError` if later events are removed or erased,
        unless `allow_removed` or `allow_erased` accepts that. `allow_incomplete` sets both.

        With `snapshot_every`, it saves a snapshot when it has folded that many events, if `from_snapshot` restores the
        same state from it. `from_snapshot` is then `Snapshot.json` by default. `snapshot_schema_version` is the
        version of the fold: raise it when `initial` or `evolve` changes.
        """
        if check_count("snapshot_every", snapshot_every):
            from_snapshot = from_snapshot or Snapshot.json
        if from_snapshot is None and snapshot_schema_version != 1:
            raise invalid("snapshot_schema_version", f"is {snapshot_schema_version}, but needs from_snapshot")
        stream = check_text("stream", stream)
        allowed = allow_removed or allow_incomplete, allow_erased or allow_incomplete
        decider = Decider(
            self._caller, self._recent, stream, initial, evolve, decide, upcast, accept_unconverted, *allowed
        )
        snapshots = None
        if from_snapshot:
            snapshots = DecisionSnapshots(
                self._caller,
                self._recent,
                stream,
                snapshot_schema_version,
                from_snapshot,
                snapshot_every,
                bool(upcast),
                accept_unconverted,
            )
        return await decider.run(lambda: decider.load_stream(snapshots), attempts)

    async def decide_by_query[S](
        self,
        query: Query,
        stream: Text,
        initial: S,
        evolve: Callable[[S, Event], S],
        decide: Decide[S],
        *,
        attempts: int = limits.DECIDE_ATTEMPTS_DEFAULT,
        upcast: bool = False,
        accept_unconverted: bool = False,
        allow_removed: bool = False,
        allow_erased: bool = False,
        allow_incomplete: bool = False,
        refuse_doubt: bool = False,
    ) -> Decision[S]:
        """Like `decide`, over the events that match a query. Appends to `stream` if no further event matches.

        It also fails if the store cannot tell whether a removed event matched: with `refuse_doubt`, even if removed
        events are allowed.
        """
        stream = check_text("stream", stream)
        allowed = allow_removed or allow_incomplete, allow_erased or allow_incomplete
        decider = Decider(
            self._caller,
            self._recent,
            stream,
            initial,
            evolve,
            decide,
            upcast,
            accept_unconverted,
            *allowed,
            refuse_doubt,
        )
        return await decider.run(lambda: decider.load_query(query), attempts)

    async def save_snapshot(
        self,
        stream: Text,
        version: int,
        state: object,
        *,
        schema_version: int = 1,
        keep: int | None = None,
        content_type: str | None = None,
        accept_incomplete: bool = False,
    ) -> SaveSnapshotResponse:
        """Saves the state up to and including `version`, encoded like event data. `keep` deletes older snapshots.

        A scavenge relies on the snapshot. So a state that is known to lack values or events needs `accept_incomplete`.
        """
        stream = check_text("stream", stream)
        version = check_number("version", version)
        request = encode_snapshot(self._caller, stream, version, state, self._recent.find(stream, version))
        check_models(self._caller, state)
        options = SaveSnapshotRequest(
            content_type=content_type,
            schema_version=check_count("schema_version", schema_version),
            keep=check_count("keep", keep),
        )
        request.MergeFrom(options)
        if loss := await find_loss(self._caller, self._recent, request, state):
            if not accept_incomplete:
                raise invalid("state", f"cannot replace its events: {loss}; correct that, or pass accept_incomplete")
            warn_throttled(f"a snapshot of {stream} cannot replace its events, so keep them", loss)
            # An older snapshot may be the only record of removed events.
            request.ClearField("keep")
        return await self.call(request, SaveSnapshotResponse)

    async def load_snapshot(
        self, stream: Text, *, schema_version: int | None = None, max_version: int | None = None
    ) -> Snapshot | None:
        """Returns the latest matching snapshot, or None."""
        request = LoadSnapshotRequest(
            stream_id=check_text("stream", stream), schema_version=check_count("schema_version", schema_version)
        )
        if max_version is not None:
            request.max_version = check_number("max_version", max_version)
        snapshot = await load_snapshot(self._caller, request)
        if snapshot:
            self._recent.forget_revisions(request.stream_id, snapshot.version)
        return snapshot

    async def stream_version(self, stream: Text) -> int:
        """Returns the last version, or -1 for an unknown or deleted stream. Both are values for `expect`."""
        info = (await self.call(GetStreamRequest(stream_id=check_text("stream", stream)), GetStreamResponse)).stream
        return info.last_version if info.exists else -1

    async def version_at(
        self,
        stream: Text,
        time: datetime,
        *,
        consistency: Consistency = "linearizable",
        on_incomplete: OnIncomplete | None = None,
    ) -> int:
        """Returns the version of the last event that was stored at `time` or earlier, or -1 if there is none.

        If that event is removed, it raises an `IncompleteError`, or passes it to `on_incomplete` and returns -1. An
        unknown or deleted stream raises `NotFoundError`.
        """
        request = VersionAtRequest(
            stream_id=check_text("stream", stream),
            time_us=encode_stored_time("time", time),
            consistency=encode_consistency(consistency),
        )
        answer = await self.call(request, VersionAtResponse)
        if answer.HasField("removed"):
            report = on_incomplete or raise_incomplete
            await self._caller.transport.resolve(report(IncompleteError(removed=answer.removed)))
        return answer.version

    async def delete_stream(self, stream: Text, *, expect: Expect) -> DeleteResponse:
        """Deletes a stream with its snapshots. A later append continues its versions."""
        request = DeleteRequest(stream_id=check_text("stream", stream), expectation=encode_expectation(expect))
        return await self.call(request, DeleteResponse)

    async def truncate_stream(self, stream: Text, before: int) -> TruncateResponse:
        """Removes the events below a version."""
        request = TruncateRequest(stream_id=check_text("stream", stream), before_version=check_number("before", before))
        return await self.call(request, TruncateResponse)

    async def erase_stream(self, stream: Text, *, accept_uncovered: bool = False) -> EraseResponse:
        """Erases the encryption key of a stream, and then fails with `DATA_UNCOVERED` if other data of it is readable.

        With `accept_uncovered`, the result names that data instead.
        """
        request = EraseRequest(stream_id=check_text("stream", stream), accept_uncovered=accept_uncovered)
        return await self._erase(request)

    async def erase_key(self, key: Text, *, accept_uncovered: bool = False) -> EraseResponse:
        """Like `erase_stream`, for a key that streams can share."""
        return await self._erase(EraseRequest(key=check_text("key", key), accept_uncovered=accept_uncovered))

    async def call[M: Message](self, request: Message, response: type[M]) -> M:
        """Calls the unary method that takes this message of `reckon.v1`. The request must be safe to send twice."""
        return await self._caller.call(request, response)

    async def _erase(self, request: EraseRequest) -> EraseResponse:
        answer = await self.call(request, EraseResponse)
        if answer.versioned_locations or answer.restored:
            log.warning(
                "backups may keep the key %s after its erasure; the result says where",
                request.key or request.stream_id,
            )
        return answer

    def _read(
        self,
        request: ReadRequest | ReadAllRequest,
        start: Start | None,
        backward: bool,
        limit: int | None,
        on_incomplete: OnIncomplete | None,
    ) -> Events:
        if start is None:
            start = "end" if backward else "start"
        request.start_from.CopyFrom(encode_start(start))
        if backward:
            request.direction = DIRECTION_BACKWARD
        if limit is not None:
            request.limit = check_number("limit", limit, 1)
        return Reading(self._caller, request, on_incomplete)
