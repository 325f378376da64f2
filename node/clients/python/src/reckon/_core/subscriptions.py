"""The methods of both clients for subscriptions."""

from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any

from google.protobuf.field_mask_pb2 import FieldMask

from reckon.v1.changes_pb2 import FollowChangesRequest
from reckon.v1.subscription_pb2 import Selector, StartFrom, SubscriptionDefinition
from reckon.v1.subscriptions_pb2 import (
    CreateSubscriptionRequest,
    CreateSubscriptionResponse,
    GetSubscriptionRequest,
    GetSubscriptionResponse,
    LeftOut,
    OpenConsumer,
    ReplayParkedRequest,
    ReplayParkedResponse,
    ResetSubscriptionRequest,
    ResetSubscriptionResponse,
    Subscription,
    SubscriptionRef,
    UpdateSubscriptionRequest,
    UpdateSubscriptionResponse,
)

from . import limits
from .arguments import (
    Start,
    Text,
    check_handler,
    check_number,
    check_optional_text,
    check_seconds,
    check_text,
    encode_start,
)
from .calls import Caller
from .changes import Changes
from .consumer import Consumer
from .cursors import OnIncomplete
from .errors import IncompleteError, ReckonError, invalid
from .events import Delivery
from .log import log
from .transport import Stop
from .window import Handling


class SubscriptionOperations:
    _caller: Caller

    async def create_subscription(
        self,
        /,
        name: Text,
        *,
        stream: Text | None = None,
        stream_pattern: str | None = None,
        event_type: Text | None = None,
        selector: Selector | None = None,
        start: Start = "start",
        accept_incomplete: bool = False,
        **settings: Any,
    ) -> CreateSubscriptionResponse:
        """Creates a subscription, unless it exists. By default it selects all events.

        `settings` are fields of `SubscriptionDefinition`, such as `pool_size` or `max_retries`. The result has
        `created`. If events from the start on are removed, the call fails with `EVENTS_MISSING`. With
        `accept_incomplete`, the result has `left_out` instead.
        The later events of a key wait behind its parked event, unless `hold_key` is False.
        An existing subscription keeps the settings that the call omits. Other differences raise `AlreadyExistsError`.
        """
        stream, event_type = check_optional_text("stream", stream), check_optional_text("event_type", event_type)
        if sum(choice is not None for choice in (stream, stream_pattern, event_type, selector)) > 1:
            raise invalid("selector", "must be given once: as stream, stream_pattern, event_type or selector")
        if stream_pattern is not None:
            selector = Selector(event_pattern={"stream": stream_pattern})
        elif selector is None:
            is_all = stream is None and event_type is None
            selector = Selector(all=True) if is_all else Selector(stream=stream, event_type=event_type)
        start_from = _encode_subscription_start(start, selector)
        definition = _define(settings, name=check_text("name", name), selector=selector, start_from=start_from)
        request = CreateSubscriptionRequest(
            definition=definition, keep_omitted_settings=True, accept_incomplete=accept_incomplete
        )
        answer = await self._caller.call(request, CreateSubscriptionResponse)
        # The protocol cannot tell "" from an omitted setting.
        if settings.get("description") == "" and answer.subscription.definition.description:
            request.keep_omitted_settings = False
            answer = await self._caller.call(request, CreateSubscriptionResponse)
        _report_zeros(name, settings, answer.subscription.definition)
        _report_lack(name, answer.left_out, start)
        return answer

    async def update_subscription(self, name: Text, /, **settings: Any) -> UpdateSubscriptionResponse:
        """Changes these settings of `create_subscription`, and keeps the others."""
        changes = _define(settings)
        named = FieldMask(paths=[key for key, value in settings.items() if value is not None])
        attempts_left = limits.UPDATE_ATTEMPTS_MAX
        while True:
            stored = await self._get_subscription(name)
            named.MergeMessage(changes, stored.definition, replace_message_field=True)
            request = UpdateSubscriptionRequest(definition=stored.definition, expected_revision=stored.revision)
            try:
                answer = await self._caller.call(request, UpdateSubscriptionResponse)
            except ReckonError as error:
                attempts_left -= 1
                if error.reason != "SUBSCRIPTION_CHANGED" or not attempts_left:
                    raise
            else:
                _report_zeros(name, settings, answer.subscription.definition)
                return answer

    async def reset_subscription(
        self, name: Text, to: Start, *, accept_incomplete: bool = False
    ) -> ResetSubscriptionResponse:
        """Moves the checkpoint backward or forward. The arguments are like those of `create_subscription`."""
        selector = (await self._get_subscription(name)).definition.selector if isinstance(to, int) else Selector()
        request = ResetSubscriptionRequest(
            subscription=_refer(name), to=_encode_subscription_start(to, selector), accept_incomplete=accept_incomplete
        )
        answer = await self._caller.call(request, ResetSubscriptionResponse)
        _report_lack(name, answer.left_out, to)
        if answer.has_reader:
            log.warning("the reset of %s rebuilds nothing: its reader continues at its own checkpoint", name)
        return answer

    async def replay_parked(self, name: Text, *, positions: Iterable[int] | None = None) -> int:
        """Delivers all parked events again, or those at `positions`. Returns their number."""
        chosen = [check_number("positions", position) for position in (() if positions is None else positions)]
        if positions is not None and not chosen:
            return 0
        request = ReplayParkedRequest(subscription=_refer(name), positions=chosen)
        answer = await self._caller.call(request, ReplayParkedResponse)
        if answer.removed:
            log.warning("the subscription %s lacks events: %d parked events are removed", name, answer.removed)
        return answer.replayed

    async def consume(
        self,
        subscription: Text,
        handler: Callable[[Delivery], object],
        *,
        name: str = "",
        concurrency: int = 1,
        extend_for: float | timedelta = limits.EXTEND_DEFAULT_S,
        upcast: bool = False,
        accept_unconverted: bool = False,
        until_caught_up: bool = False,
        stop: Stop | None = None,
    ) -> None:
        """Passes the events of a subscription to `handler`, in order per key and at least once, until `stop` is set.

        A return acknowledges the event, `Park` parks it, and another exception is logged and causes a retry. Once the
        consumer has begun, it outlasts any outage. `name` is displayed among the consumers of the subscription.
        With a `concurrency` above 1, that many handlers run in threads or tasks, each for another key.
        A handler may run for `extend_for` seconds beyond the ack timeout. Then it fails, and its event is retried.
        The store parks an event whose `upcast` fails, unless `accept_unconverted` is set.
        """
        check_handler(handler)
        check_number("concurrency", concurrency, 1, limits.CONCURRENCY_MAX)
        handling = Handling(concurrency, 1, check_seconds("extend_for", extend_for))
        request = OpenConsumer(
            subscription=_refer(subscription),
            consumer=name,
            pull=True,
            upcast=upcast,
            accept_unconverted=accept_unconverted,
        )
        await Consumer(self._caller, request, lambda batch: handler(batch[0]), handling, until_caught_up, stop).run()

    async def consume_batches(
        self,
        subscription: Text,
        handler: Callable[[list[Delivery]], object],
        *,
        name: str = "",
        max_events: int = limits.BATCH_EVENTS_DEFAULT,
        extend_for: float | timedelta = limits.EXTEND_DEFAULT_S,
        upcast: bool = False,
        accept_unconverted: bool = False,
        until_caught_up: bool = False,
        stop: Stop | None = None,
    ) -> None:
        """Like `consume`, with one list of the available events at a time. A failed list runs again event by event."""
        check_handler(handler)
        check_number("max_events", max_events, 1, limits.CONCURRENCY_MAX)
        handling = Handling(1, max_events, check_seconds("extend_for", extend_for))
        request = OpenConsumer(
            subscription=_refer(subscription),
            consumer=name,
            pull=True,
            upcast=upcast,
            accept_unconverted=accept_unconverted,
        )
        await Consumer(self._caller, request, handler, handling, until_caught_up, stop).run()

    def changes(
        self,
        subscription: Text,
        *,
        checkpoint: str | None = None,
        upcast: bool = False,
        accept_unconverted: bool = False,
        accept_incomplete: bool = False,
        keep_removed: bool = False,
        name: str = "",
        stop: Stop | None = None,
        on_incomplete: OnIncomplete | None = None,
    ) -> Changes:
        """Returns the events, removals and erasures of a subscription after `checkpoint`, until `stop` is set.

        Save each batch with its checkpoint before the next step. A checkpoint of another history raises
        `HistoryChangedError`. Missing events raise `IncompleteError`; with `accept_incomplete` they go to
        `on_incomplete`, or else to the log. Outages and failed filters are as in `follow`. `name` tells readers apart.
        Set `keep_removed` if your copy ignores removals: then deleted and skipped events count as missing too.
        """
        request = FollowChangesRequest(
            subscription=_refer(subscription),
            checkpoint=check_optional_text("checkpoint", checkpoint),
            upcast=upcast,
            accept_unconverted=accept_unconverted,
            accept_incomplete=accept_incomplete,
            keep_removed=keep_removed,
        )
        return Changes(self._caller, request, check_text("name", name), stop, on_incomplete)

    async def _get_subscription(self, name: Text) -> Subscription:
        answer = await self._caller.call(GetSubscriptionRequest(subscription=_refer(name)), GetSubscriptionResponse)
        return answer.subscription


def _refer(name: Text) -> SubscriptionRef:
    return SubscriptionRef(name=check_text("subscription", name))


def _define(settings: dict[str, Any], **fields: Any) -> SubscriptionDefinition:
    try:
        return SubscriptionDefinition(**fields, **settings)
    except (TypeError, ValueError) as error:
        raise invalid("settings", f"{list(settings)} are invalid: {error}") from None


def _report_zeros(name: Text, settings: dict[str, Any], stored: object) -> None:
    for key, value in settings.items():
        in_force = getattr(stored, key, None)
        if isinstance(value, dict):
            _report_zeros(name, value, in_force)
        elif value == 0 and in_force:
            log.warning("%s is 0, which counts as omitted: the subscription %s has %s", key, name, in_force)


def _report_lack(name: Text, left_out: LeftOut, start: Start) -> None:
    # A deleted and reused stream is a new stream, unless the start is a version of the deleted one.
    is_lost = left_out.HasField("removed") and (not left_out.removed.deleted or isinstance(start, int))
    if is_lost or left_out.future_positions:
        lack = IncompleteError(left_out.removed if is_lost else None, future_positions=left_out.future_positions)
        log.warning("the subscription %s lacks events: %s", name, lack)


def _encode_subscription_start(start: Start, selector: Selector) -> StartFrom:
    read = encode_start(start)
    if read.HasField("at"):
        return StartFrom(position=read.at) if selector.stream in ("", "$all") else StartFrom(version=read.at)
    if read.HasField("time_us"):
        return StartFrom(time_us=read.time_us)
    return StartFrom(end=True) if read.end else StartFrom(beginning=True)
