"""The methods of both clients."""

from collections.abc import Callable, Iterable
from typing import Any

from google.protobuf.message import Message

from reckon.v1.snapshots_pb2 import LoadSnapshotRequest, LoadSnapshotResponse, SaveSnapshotRequest, SaveSnapshotResponse
from reckon.v1.streams_pb2 import DIRECTION_BACKWARD, ReadAllRequest, ReadRequest
from reckon.v1.subscription_pb2 import Selector, StartFrom, SubscriptionDefinition
from reckon.v1.subscriptions_pb2 import (
    CreateSubscriptionRequest,
    CreateSubscriptionResponse,
    FollowRequest,
    OpenConsumer,
    SubscriptionRef,
)

from . import limits
from .append import Appended, Condition, Expect, NewEvent, StreamAppend, append_events
from .arguments import (
    Consistency,
    Start,
    check_count,
    check_handler,
    check_number,
    choose_content_type,
    encode_consistency,
    encode_data,
    encode_start,
)
from .calls import Caller, M, log
from .consumer import Consumer
from .cursors import Events, Following, OnIncomplete, Reading
from .decider import Decide, Decider, Decision, S
from .errors import IncompleteError, NotFoundError, invalid
from .events import Delivery, Event, Snapshot
from .filters import Filter, Query, encode_filter
from .transport import Stop, Transport


class Operations:
    def __init__(self, transport: Transport, timeout_s: float) -> None:
        self._caller = Caller(transport, timeout_s)

    async def append(
        self,
        stream: str,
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
        stream: str,
        *,
        start: Start | None = None,
        backward: bool = False,
        limit: int | None = None,
        consistency: Consistency = "linearizable",
        upcast: bool = False,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Reads a stream as it is at the first step. An unknown or deleted stream raises `NotFoundError`.

        If events may be missing, the iterator raises an `IncompleteError`, or passes it to `on_incomplete`.
        """
        request = ReadRequest(stream_id=stream, consistency=encode_consistency(consistency), upcast=upcast)
        return self._read(request, start, backward, limit, on_incomplete)

    def read_all(
        self,
        filter: Filter | None = None,
        *,
        start: Start | None = None,
        backward: bool = False,
        limit: int | None = None,
        consistency: Consistency = "linearizable",
        upcast: bool = False,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Like `read`, for all streams in the order of positions."""
        request = ReadAllRequest(
            filter=encode_filter(filter), consistency=encode_consistency(consistency), upcast=upcast
        )
        return self._read(request, start, backward, limit, on_incomplete)

    def follow(
        self,
        stream: str | None = None,
        *,
        filter: Filter | None = None,
        start: Start = "start",
        upcast: bool = False,
        until_caught_up: bool = False,
        stop: Stop | None = None,
        on_caught_up: Callable[[int], object] | None = None,
        on_incomplete: OnIncomplete | None = None,
    ) -> Events:
        """Returns the stored events of one stream or of all, and then new ones until `stop` is set.

        It begins at the first step, and from then on outlasts any outage. `on_caught_up` receives the next position of
        the store whenever all stored events are delivered. `on_incomplete` is as in `read`.
        """
        selector = None if stream in (None, "$all") else Selector(stream=stream)
        request = FollowRequest(
            selector=selector, filter=encode_filter(filter), start_from=encode_start(start), upcast=upcast
        )
        return Following(self._caller, request, until_caught_up, stop, on_caught_up, on_incomplete)

    async def decide(
        self,
        stream: str,
        initial: S,
        evolve: Callable[[S, Event], S],
        decide: Decide[S],
        *,
        from_snapshot: Callable[[Snapshot], S] | None = None,
        snapshot_schema_version: int = 1,
        attempts: int = limits.DECIDE_ATTEMPTS_DEFAULT,
        upcast: bool = False,
        allow_removed: bool = False,
        allow_erased: bool = False,
        allow_incomplete: bool = False,
    ) -> Decision[S]:
        """Folds a stream into a copy of `initial`, and appends the events of `decide` with the version that was read.

        After a conflict it begins again, so the functions should have no side effects. `from_snapshot` converts the
        latest snapshot to the state to begin with. Raises `IncompleteError` if later events are removed or erased,
        unless `allow_removed` or `allow_erased` accepts that. `allow_incomplete` sets both.
        """
        if from_snapshot is None and snapshot_schema_version != 1:
            raise invalid("snapshot_schema_version", f"is {snapshot_schema_version}, but needs from_snapshot")
        allowed = allow_removed or allow_incomplete, allow_erased or allow_incomplete
        decider = Decider(self._caller, stream, initial, evolve, decide, upcast, *allowed)

        async def load() -> tuple[S, int]:
            if from_snapshot and (snapshot := await self.load_snapshot(stream, schema_version=snapshot_schema_version)):
                return await decider.load_stream((from_snapshot(snapshot), snapshot.version))
            return await decider.load_stream(None)

        return await decider.run(load, attempts)

    async def decide_by_query(
        self,
        query: Query,
        stream: str,
        initial: S,
        evolve: Callable[[S, Event], S],
        decide: Decide[S],
        *,
        attempts: int = limits.DECIDE_ATTEMPTS_DEFAULT,
        upcast: bool = False,
        allow_removed: bool = False,
        allow_erased: bool = False,
        allow_incomplete: bool = False,
        refuse_doubt: bool = False,
    ) -> Decision[S]:
        """Like `decide`, over the events that match a query. Appends to `stream` if no further event matches.

        With `refuse_doubt`, it also fails if the store cannot tell whether a removed event matched.
        """
        allowed = allow_removed or allow_incomplete, allow_erased or allow_incomplete
        decider = Decider(self._caller, stream, initial, evolve, decide, upcast, *allowed, refuse_doubt)
        return await decider.run(lambda: decider.load_query(query), attempts)

    async def save_snapshot(
        self,
        stream: str,
        version: int,
        state: object,
        *,
        schema_version: int = 1,
        keep: int | None = None,
        content_type: str | None = None,
    ) -> SaveSnapshotResponse:
        """Saves the state up to and including `version`, encoded like event data. `keep` deletes older snapshots."""
        request = SaveSnapshotRequest(
            stream_id=stream,
            version=check_number("version", version),
            data=encode_data("state", state),
            content_type=content_type or choose_content_type(state),
            schema_version=check_count("schema_version", schema_version),
            keep=check_count("keep", keep),
        )
        return await self.call(request, SaveSnapshotResponse)

    async def load_snapshot(
        self, stream: str, *, schema_version: int | None = None, max_version: int | None = None
    ) -> Snapshot | None:
        """Returns the latest matching snapshot, or None."""
        request = LoadSnapshotRequest(stream_id=stream, schema_version=check_count("schema_version", schema_version))
        if max_version is not None:
            request.max_version = check_number("max_version", max_version)
        try:
            return Snapshot((await self.call(request, LoadSnapshotResponse)).snapshot)
        except NotFoundError as error:
            if error.reason in ("SNAPSHOT_NOT_FOUND", "STREAM_NOT_FOUND", "STREAM_DELETED"):
                return None
            raise

    async def create_subscription(
        self,
        /,
        name: str,
        *,
        stream: str | None = None,
        stream_pattern: str | None = None,
        event_type: str | None = None,
        selector: Selector | None = None,
        start: Start = "start",
        **settings: Any,
    ) -> CreateSubscriptionResponse:
        """Creates a subscription, unless it exists with the same definition. By default it selects all events.

        `settings` are fields of `SubscriptionDefinition`, such as `pool_size` or `max_retries`. The result has
        `created`, and `left_out` if events from the start on are removed. That is also logged as a warning.
        """
        if sum(choice is not None for choice in (stream, stream_pattern, event_type, selector)) > 1:
            raise invalid("selector", "must be given once: as stream, stream_pattern, event_type or selector")
        if stream_pattern is not None:
            selector = Selector(event_pattern={"stream": stream_pattern})
        elif selector is None:
            is_all = stream is None and event_type is None
            selector = Selector(all=True) if is_all else Selector(stream=stream, event_type=event_type)
        start_from = _encode_subscription_start(start, selector)
        try:
            definition = SubscriptionDefinition(name=name, selector=selector, start_from=start_from, **settings)
        except (TypeError, ValueError) as error:
            raise invalid("settings", f"{list(settings)} are invalid: {error}") from None
        answer = await self.call(CreateSubscriptionRequest(definition=definition), CreateSubscriptionResponse)
        left_out = answer.left_out
        # A deleted and reused stream is a new stream, unless the start is a version of the deleted one.
        is_lost = left_out.HasField("removed") and (not left_out.removed.deleted or isinstance(start, int))
        if is_lost or left_out.future_positions:
            lack = IncompleteError(left_out.removed if is_lost else None, future_positions=left_out.future_positions)
            log.warning("the subscription %s lacks events: %s", name, lack)
        return answer

    async def consume(
        self,
        subscription: str,
        handler: Callable[[Delivery], object],
        *,
        name: str = "",
        concurrency: int = 1,
        upcast: bool = False,
        until_caught_up: bool = False,
        stop: Stop | None = None,
    ) -> None:
        """Passes the events of a subscription to `handler`, in order per key and at least once, until `stop` is set.

        A return acknowledges the event, `Park` parks it, and another exception is logged and causes a retry. Once the
        consumer has begun, it outlasts any outage. `name` is displayed among the consumers of the subscription.
        With a `concurrency` above 1, that many handlers run in threads or tasks, each for another key.
        """
        check_handler(handler)
        check_number("concurrency", concurrency, 1, limits.CONCURRENCY_MAX)
        request = OpenConsumer(subscription=SubscriptionRef(name=subscription), consumer=name, pull=True, upcast=upcast)
        await Consumer(self._caller, request, handler, concurrency, until_caught_up, stop).run()

    async def call(self, request: Message, response: type[M]) -> M:
        """Calls the unary method that takes this message of `reckon.v1`. The request must be safe to send twice."""
        return await self._caller.call(request, response)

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


def _encode_subscription_start(start: Start, selector: Selector) -> StartFrom:
    read = encode_start(start)
    if read.HasField("at"):
        return StartFrom(position=read.at) if selector.stream in ("", "$all") else StartFrom(version=read.at)
    if read.HasField("time_us"):
        return StartFrom(time_us=read.time_us)
    return StartFrom(end=True) if read.end else StartFrom(beginning=True)
