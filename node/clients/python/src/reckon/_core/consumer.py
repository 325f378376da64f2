"""A consumer of a subscription."""

import inspect
import threading
from asyncio import CancelledError
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from reckon.v1 import subscriptions_pb2
from reckon.v1.subscriptions_pb2 import ConsumeRequest, ConsumeResponse, OpenConsumer

from . import limits
from .calls import Caller, is_set, require_message
from .errors import ReckonError, UnavailableError, timed_out
from .events import Delivery, report_upcast
from .failures import Failure, Park, Retry, encode_failure
from .log import log
from .transport import Call, Mailbox, Stop, is_task_cancelled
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
    ack_timeout_ms: int = 0

    async def run(self) -> None:
        # The first call gives up after the timeout, so that a wrong address does not look like an idle store.
        has_begun = False
        self.request.key_window = limits.PREFETCH_EVENTS_MAX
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
            self.ack_timeout_ms = definition.ack_timeout_ms
            window = Window(definition, self.handling, first.opened.can_extend, call.send)
            window.prefetch_pause = self.prefetch_pause
            if (key_window := choose_key_window(definition, self.handling.concurrency)) != self.request.key_window:
                self.request.key_window = key_window
                window.hand_back()
            try:
                await _Consumption(self, call, window).run()
                if not window.needs_new_call:
                    return
            except ReckonError as error:
                self.failures += 1
                await self.caller.pause(error, self.failures)
            finally:
                self.prefetch_pause = window.prefetch_pause
                call.close()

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
            if not isinstance(error, Park | Retry):
                name, subject = self.request.subscription.name, "the batch from " if len(batch) > 1 else ""
                log.exception("the handler of %r failed for %s%r, attempt %d", name, subject, first, first.attempt)
            return encode_failure(batch[0].id, error)
        return None

    def report_late(self, delivery: subscriptions_pb2.Delivery, took_s: float) -> None:
        log.warning(
            "the handler of %r took %d ms for %s@%d and exceeded the ack timeout of %d ms, so the store ignores its "
            "result; raise extend_for or the subscription's ack_timeout_ms, and do not block the event loop",
            self.request.subscription.name,
            took_s * 1000,
            delivery.event.stream_id,
            delivery.event.version,
            self.ack_timeout_ms,
        )

    async def _complete(self, result: object) -> None:
        """Waits for the work that a handler has returned, so that no event is acknowledged before it is handled."""
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise NotAwaitedError("the handler returned a generator, whose body has not run; remove its yield")
        for item in result if isinstance(result, list | tuple) else [result]:
            if (inner := await self.caller.transport.resolve(item)) is not item and inner is not None:
                await self._complete(inner)


class _Consumption:
    """One call of Consume. It receives in the background, so that the window also advances during a slow handler."""

    def __init__(self, consumer: Consumer, call: Call, window: Window) -> None:
        self._consumer, self._call, self._window = consumer, call, window
        self._transport = consumer.caller.transport
        # Protects the window.
        self._lock = threading.Lock()
        # None follows the last handler.
        self._starts: Mailbox[subscriptions_pb2.Delivery | None] = self._transport.open_mailbox()
        # The end of the call, with its error.
        self._end: Mailbox[Exception | None] = self._transport.open_mailbox()
        self._fatal: BaseException | None = None
        self._is_over = False

    async def run(self) -> None:
        """Returns after all handlers, when the store has their results."""
        self._receiver = self._transport.start_background(self._receive())
        try:
            await self._run_handlers()
        except GeneratorExit:
            raise
        except BaseException:
            # Results that are still queued must survive Ctrl-C and the cancellation of a task.
            with suppress(ReckonError):
                await self._leave(limits.ATTEMPT_TIMEOUT_FIRST_S)
            raise
        else:
            await self._leave(self._consumer.caller.timeout_s)
        finally:
            self._is_over = True

    async def _run_handlers(self) -> None:
        async with self._transport.open_workers(self._consumer.handling.concurrency) as spawn:
            try:
                while (delivery := await self._starts.take(None)) is not None:
                    # A sole handler stays in the caller's thread, which objects such as an SQLite connection need.
                    if self._consumer.handling.concurrency == 1:
                        await self._handle_from(delivery)
                    else:
                        spawn(self._handle_from(delivery))
            finally:
                self._window.stop()
        if self._fatal:
            raise self._fatal

    async def _handle_from(self, delivery: subscriptions_pb2.Delivery) -> None:
        """Continues with further deliveries, which saves a change of thread or task for each."""
        while True:
            began_s = self._transport.now_s()
            try:
                failure = await self._consumer.handle(self._window.batch_of(delivery))
            except BaseException as error:  # noqa: BLE001 - `run` raises it in the caller's thread or task
                self._fatal = self._fatal or error
                with self._lock:
                    self._window.abandon(delivery)
                    self._advance()
                return
            with self._lock:
                if self._window.finish(delivery, failure, now_s := self._transport.now_s()):
                    self._consumer.report_late(delivery, now_s - began_s)
                if not (kept := self._advance(keep=1)):
                    return
            [delivery] = kept
            if not self._window.has_unsent_acks:
                await self._transport.let_send()

    async def _receive(self) -> None:
        end: Exception | None = UnavailableError("the call was cancelled")
        message = nothing = ConsumeResponse()
        try:
            while not self._is_over and not (message is None and self._window.has_left):
                self._accept(require_message(message))
                try:
                    if (message := await self._call.receive(self._window.tick_s)) is not None:
                        self._consumer.failures = 0
                except TimeoutError:
                    message = nothing
            end = None
        except Exception as error:  # noqa: BLE001 - `run` raises it after the running handlers
            end = error
        finally:
            self._end.put(end)
            with self._lock:
                self._window.stop()
                self._window.advance(self._transport.now_s())
                if self._window.is_done:
                    self._starts.put(None)

    def _accept(self, message: ConsumeResponse) -> None:
        with self._lock:
            now_s = self._transport.now_s()
            for delivery in message.deliveries.deliveries:
                self._window.receive(delivery, now_s)
            if self._consumer.until_caught_up and message.HasField("caught_up"):
                self._window.drain()
            self._advance()

    def _advance(self, keep: int = 0) -> list[subscriptions_pb2.Delivery]:
        """Starts handlers, and returns up to `keep` deliveries for the caller to handle. Needs the lock."""
        if is_set(self._consumer.stop):
            self._window.stop()
        starts = self._window.advance(self._transport.now_s())
        while self._window.overdue:
            name, event = self._consumer.request.subscription.name, self._window.overdue.pop().event
            log.warning(
                "the handler of %r still runs for %s@%d after extend_for, and blocks its key",
                name,
                event.stream_id,
                event.version,
            )
        while len(starts) > keep:
            self._starts.put(starts.pop(keep))
        if self._window.is_done:
            self._starts.put(None)
        return starts

    async def _leave(self, timeout_s: float) -> None:
        """The store ends the call when it has processed all results."""
        with self._lock:
            self._window.leave()
        try:
            error = await self._end.take(timeout_s)
        except TimeoutError:
            self._call.close(is_silent=True)
            raise timed_out() from None
        if error:
            raise error
