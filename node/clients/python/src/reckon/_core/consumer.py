"""A consumer of a subscription."""

import inspect
from asyncio import CancelledError
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from reckon.v1 import subscriptions_pb2
from reckon.v1.subscriptions_pb2 import ConsumeRequest, OpenConsumer

from . import limits
from .calls import Caller, is_set
from .consumption import Consumption
from .errors import ReckonError
from .events import Delivery, report_upcast
from .failures import Failure, Park, Retry, encode_failure
from .log import log, warn_throttled
from .transport import Mailbox, Stop, is_task_cancelled
from .window import Handling, Window, choose_key_window


class NotAwaitedError(TypeError):
    """The client cannot run the body of a function. This ends a consumer, which would otherwise park every event."""


@dataclass
class Consumer:
    """Opens calls of Consume until it is stopped or has caught up."""

    caller: Caller
    request: OpenConsumer
    handler: Callable[[list[Delivery]], object]
    handling: Handling
    until_caught_up: bool
    stop: Stop | None
    failures: int = 0
    prefetch_pause: int = 0
    is_stand_in: bool = False
    hung_position: int | None = None
    """In a stand-in, all errors for this event use up retries."""
    _stand_in: _StandIn | None = None

    @property
    def runs_inline(self) -> bool:
        """A sole handler stays in the caller's thread, which objects such as an SQLite connection need."""
        return self.handling.concurrency == 1 and not self.is_stand_in

    async def run(self) -> None:
        # The first call gives up after the timeout, so that a wrong address does not look like an idle store.
        has_begun = False
        self.request.key_window = limits.PREFETCH_EVENTS_MAX
        self.request.extends_timeouts = True
        while not is_set(self.stop):
            try:
                open_call = self.caller.reopen if has_begun else self.caller.open
                call, first = await open_call(ConsumeRequest(open=self.request), (), self.stop)
            except ReckonError:
                if is_set(self.stop):
                    return
                raise
            has_begun = True
            definition = first.opened.subscription.definition
            window = Window(first.opened, self.handling, call.send)
            window.prefetch_pause = self.prefetch_pause
            if (key_window := choose_key_window(definition, self.handling.concurrency)) != self.request.key_window:
                self.request.key_window = key_window
                window.hand_back()
            try:
                await Consumption(self, call, window).run()
                if not window.needs_new_call:
                    return
            except ReckonError as error:
                self.failures += 1
                await self.caller.pause(error, self.failures)
            finally:
                self.prefetch_pause = window.prefetch_pause
                call.close()
                if self._stand_in:
                    self._stand_in.dismiss()
            if self._stand_in:
                await self._stand_in.end.take(None)
                self._stand_in = None

    async def handle(self, batch: list[subscriptions_pb2.Delivery]) -> Failure | None:
        events = [Delivery(it.event, it.attempt, it.replayed) for it in batch]
        first = events[0]
        for event in events:
            report_upcast(event.raw)
        try:
            if (result := self.handler(events)) is not None:
                await self._complete(result)
        except NotAwaitedError:
            raise
        except (Exception, CancelledError) as error:
            # A handler also gets this error if it awaits another task that is cancelled.
            if isinstance(error, CancelledError) and is_task_cancelled():
                raise
            failure = encode_failure(batch[0].id, error)
            if not isinstance(error, Park | Retry):
                name, subject = self.request.subscription.name, "the batch from " if len(batch) > 1 else ""
                log.exception("the handler of %r failed for %s%r, attempt %d", name, subject, first, first.attempt)
                # SQLite, Django, Tk, greenlet and `threading.local` have no common type for this error.
                needs_thread = "thread" in failure.reason.lower()
                if self.is_stand_in and needs_thread and batch[0].event.position != self.hung_position:
                    raise _StandInError from error
            return failure
        return None

    def give_up(self, batch: list[subscriptions_pb2.Delivery], reason: str, prefetch_pause: int) -> None:
        name = self.request.subscription.name
        event = batch[0].event
        log.error(
            "the handler of %r failed for %s@%d: %s; see extend_for. If it continues, it runs beside later events of "
            "its key",
            name,
            event.stream_id,
            event.version,
            reason,
        )
        if self.runs_inline:
            self._stand_in = _StandIn(self, batch, prefetch_pause)

    def finish_hung(self, delivery: subscriptions_pb2.Delivery, overrun_s: float) -> None:
        if self._stand_in:
            self._stand_in.dismiss()
        if overrun_s > limits.CANCELLATION_GRACE_S:
            log.warning(
                "the handler of %r failed to stop for %s@%d: it ran %d ms beyond its cancellation, so its effects may "
                "be out of order",
                self.request.subscription.name,
                delivery.event.stream_id,
                delivery.event.version,
                overrun_s * 1000,
            )

    def report_disconnected(self, delivery: subscriptions_pb2.Delivery) -> None:
        warn_throttled(
            f"a handler of {self.request.subscription.name!r} outlasted its call, so its event is delivered again; "
            "another consumer may have continued its key",
            f"{delivery.event.stream_id}@{delivery.event.version}",
        )

    def report_late(self, delivery: subscriptions_pb2.Delivery, took_s: float, ack_timeout_ms: int) -> None:
        log.warning(
            "the handler of %r took %d ms for %s@%d and exceeded the ack timeout of %d ms, so the store ignores its "
            "result; raise the subscription's ack_timeout_ms, and do not block the event loop",
            self.request.subscription.name,
            took_s * 1000,
            delivery.event.stream_id,
            delivery.event.version,
            ack_timeout_ms,
        )

    async def _complete(self, result: object) -> None:
        """Waits for the work that a handler has returned, so that no event is acknowledged before it is handled."""
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise NotAwaitedError("the handler returned a generator, whose body has not run; remove its yield")
        for item in result if isinstance(result, list | tuple) else [result]:
            if (inner := await self.caller.transport.resolve(item)) is not item and inner is not None:
                await self._complete(inner)


class _StandInError(Exception):
    """The handler seems to need the caller's thread. That must not park events."""


class _StandIn:
    """Consumes in the background while the caller's thread or task stays in a handler that was given up."""

    def __init__(self, consumer: Consumer, hung: list[subscriptions_pb2.Delivery], prefetch_pause: int) -> None:
        transport = consumer.caller.transport
        self._user_stop = consumer.stop
        self._is_dismissed = False
        self._dismissal: Mailbox[None] = transport.open_mailbox()
        self.end: Mailbox[None] = transport.open_mailbox()
        position = hung[0].event.position if len(hung) == 1 else None
        self._consumer = replace(
            consumer, stop=self, prefetch_pause=prefetch_pause, is_stand_in=True, hung_position=position
        )
        self._background = transport.start_background(self._run())

    def is_set(self) -> bool:
        return self._is_dismissed or is_set(self._user_stop)

    def dismiss(self) -> None:
        self._is_dismissed = True
        self._dismissal.put(None)

    async def _run(self) -> None:
        name = self._consumer.request.subscription.name
        delay_s = limits.STAND_IN_DELAY_FIRST_S
        try:
            while True:
                with suppress(TimeoutError):
                    return await self._dismissal.take(delay_s)
                log.warning("a handler of %r failed to stop and blocks consume, so others run in the background", name)
                with suppress(_StandInError):
                    return await self._consumer.run()
                delay_s = min(2 * delay_s, limits.STAND_IN_DELAY_MAX_S)
        except ReckonError as error:
            log.error("the consumer of %r has ended while a handler blocks its caller: %s", name, error)
        finally:
            self.end.put(None)
