"""A consumer of a subscription."""

import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from reckon.v1 import subscriptions_pb2
from reckon.v1.subscriptions_pb2 import ConsumeRequest, Demand, OpenConsumer, Settle

from . import limits
from .calls import Caller, is_set, log, receive_until, receive_within
from .errors import Park, ReckonError
from .events import Delivery
from .transport import Call, Spawn, Stop


class NotAwaitedError(TypeError):
    """The blocking client got a coroutine. This ends a consumer, which would otherwise park every event."""


@dataclass
class Consumer:
    """Requests one event for each free handler, so no event waits in the client while its ack timeout runs."""

    caller: Caller
    request: OpenConsumer
    handler: Callable[[Delivery], object]
    concurrency: int
    until_caught_up: bool
    stop: Stop | None
    failures: int = 0
    ack_timeout_ms: int = 0

    async def run(self) -> None:
        # The first call gives up after the timeout, so that a wrong address does not look like an idle store.
        has_begun = False
        while not is_set(self.stop):
            try:
                open_call = self.caller.reopen if has_begun else self.caller.open
                call, first = await open_call(ConsumeRequest(open=self.request), (), self.stop)
            except ReckonError:
                if is_set(self.stop):
                    return
                raise
            has_begun = True
            self.ack_timeout_ms = first.opened.subscription.definition.ack_timeout_ms
            try:
                # After a retry, only a new call reports again that it has caught up.
                if not await _Consumption(self, call).run():
                    return
            except ReckonError as error:
                self.failures += 1
                await self.caller.pause(error, self.failures)
            finally:
                call.close()

    async def handle(self, delivery: subscriptions_pb2.Delivery) -> Settle:
        event, result = Delivery(delivery.event, delivery.attempt, delivery.replayed), Settle()
        began_s = self.caller.transport.now_s()
        try:
            await self.caller.transport.resolve(self.handler(event))
            result.ack.append(delivery.id)
        except NotAwaitedError:
            raise
        except Park as error:
            result.park.add(id=delivery.id, reason=_shorten(str(error)))
        except Exception as error:  # noqa: BLE001 - every failure of a handler is a retry
            log.exception(
                "the handler of %r failed for %r, attempt %d", self.request.subscription.name, event, event.attempt
            )
            result.retry.add(id=delivery.id, reason=_shorten(f"{type(error).__name__}: {error}"))
        took_ms = (self.caller.transport.now_s() - began_s) * 1000
        if 0 < self.ack_timeout_ms < took_ms:
            log.warning(
                "the handler of %r took %d ms for %s@%d and exceeded the ack timeout of %d ms, so the store ignores "
                "its result; raise ack_timeout_ms of the subscription, or shorten the handler",
                self.request.subscription.name,
                took_ms,
                event.stream,
                event.version,
                self.ack_timeout_ms,
            )
        return result


class _Consumption:
    """One call of Consume."""

    def __init__(self, consumer: Consumer, call: Call) -> None:
        self._consumer, self._call = consumer, call
        # The first delivery of each key is in a handler. A second one arrives only after an ack timeout.
        self._queues: dict[str, list[subscriptions_pb2.Delivery]] = {}
        self._lock = threading.Lock()
        self._broken: ReckonError | None = None
        self._fatal: BaseException | None = None
        self._has_retried = False

    async def run(self) -> bool:
        """Returns after all handlers, and says whether one has caused a retry."""
        caller = self._consumer.caller
        try:
            async with caller.transport.open_workers(self._consumer.concurrency) as spawn:
                try:
                    await self._dispatch(spawn)
                except ReckonError as error:
                    # A broken call must not cancel running handlers.
                    self._broken = error
            if failure := self._fatal or self._broken:
                raise failure
        except (ReckonError, GeneratorExit):
            raise
        except BaseException:
            # Results that are still queued must survive Ctrl-C and the cancellation of a task.
            with suppress(ReckonError):
                await _leave(self._call, limits.ATTEMPT_TIMEOUT_FIRST_S)
            raise
        self._call.send(ConsumeRequest(settle=Settle(rest_is_unhandled=True)))
        await _leave(self._call, caller.timeout_s)
        return self._has_retried

    def is_set(self) -> bool:
        """As a `Stop`: no further handler starts."""
        return bool(self._fatal or self._broken) or is_set(self._consumer.stop)

    async def _dispatch(self, spawn: Spawn) -> None:
        consumer = self._consumer
        self._call.send(ConsumeRequest(demand=Demand(add=consumer.concurrency)))
        while (message := await receive_until(self._call, self)) is not None:
            consumer.failures = 0
            if consumer.until_caught_up and message.HasField("caught_up"):
                return
            for delivery in message.deliveries.deliveries:
                key = delivery.key or delivery.event.stream_id
                with self._lock:
                    self._queues.setdefault(key, []).append(delivery)
                    if len(self._queues[key]) > 1:
                        continue
                # A sole handler stays in the caller's thread, which objects such as an SQLite connection need.
                if consumer.concurrency == 1:
                    await self._handle_key(key)
                else:
                    spawn(self._handle_key(key))

    async def _handle_key(self, key: str) -> None:
        queue = self._queues[key]
        while queue and not self.is_set():
            try:
                result = await self._consumer.handle(queue[0])
            except BaseException as error:  # noqa: BLE001 - `run` raises it in the caller's thread or task
                self._fatal = self._fatal or error
                return
            with self._lock:
                self._has_retried |= bool(result.retry)
                del queue[0]
                if not queue:
                    del self._queues[key]
            self._call.send(ConsumeRequest(settle=result))
            self._call.send(ConsumeRequest(demand=Demand(add=1)))


async def _leave(call: Call, timeout_s: float) -> None:
    """The store ends the call when it has processed all results."""
    call.send(None)
    while await receive_within(call, timeout_s) is not None:
        pass


def _shorten(reason: str) -> str:
    return reason[: limits.REASON_CHARS_MAX].encode(errors="replace").decode()
