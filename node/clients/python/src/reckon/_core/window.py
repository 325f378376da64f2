"""Decides what one call of Consume requests, handles and reports. `consume-cases.json` has examples."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from reckon.v1.subscription_pb2 import SubscriptionDefinition
from reckon.v1.subscriptions_pb2 import ConsumeRequest, Delivery, Demand, Park, Retry, Settle

from . import limits


def choose_key_window(definition: SubscriptionDefinition, concurrency: int) -> int:
    """Under a low `max_in_flight`, the events of one key must leave room for the keys of other handlers."""
    handlers = definition.pool_size * concurrency
    if handlers <= 1 or definition.max_in_flight >= definition.buffer_size:
        return limits.PREFETCH_EVENTS_MAX
    return max(1, min(definition.max_in_flight // handlers, limits.PREFETCH_EVENTS_MAX))


@dataclass(slots=True)
class _Lane:
    """A key that occupies a handler. The ack timeouts of the events `behind` the handler have not begun."""

    began_s: float
    behind: deque[Delivery] = field(default_factory=deque)


class _Revocation(NamedTuple):
    """The store has taken back the deliveries of a key up to this epoch and id, or may have."""

    epoch: int
    last_id: int
    is_certain: bool


class Window:
    """The unsettled deliveries of one call. It has no clock or lock. Call `advance` after each change."""

    def __init__(
        self, definition: SubscriptionDefinition, concurrency: int, send: Callable[[ConsumeRequest | None], None]
    ) -> None:
        self._concurrency, self._send = concurrency, send
        self._ack_timeout_s = definition.ack_timeout_ms / 1000 or float("inf")
        self._wait_max_s = min(self._ack_timeout_s / limits.ACK_TIMEOUT_DIVISOR, limits.PREFETCH_WAIT_MAX_S)
        self.tick_s = min(self._wait_max_s / 2, limits.STOP_POLL_S)
        """The longest time between two calls of `advance`."""
        share = min(definition.max_in_flight // max(definition.pool_size, 1) - concurrency, limits.PREFETCH_EVENTS_MAX)
        # Without retries, a frozen process would let the store park all prefetched events.
        self._prefetch_max = max(share, 0) if definition.max_retries else 0

        # Deliveries with the time of their arrival. Their ack timeouts may be running.
        self._waiting: deque[tuple[Delivery, float]] = deque()
        self._lanes: dict[str, _Lane] = {}
        self._finished_keys: list[str] = []
        self._revocations: dict[str, _Revocation] = {}
        self._acks: list[int] = []
        self._acks_due_s = 0.0
        # The unmet demand, and the sum of all demands, which no delivery id exceeds.
        self._demand = self._demand_sum = 0
        self._demanded_s = 0.0
        self._acks_in_a_row = 0
        self._handler_mean_s = 0.0

        self._is_draining = self._is_stopping = self._has_abandoned = False
        self.prefetch_pause = 0
        """The number of events to handle without prefetching. The next call continues with it."""
        self.has_left = False
        self.needs_new_call = False
        """Events of this call are delivered again, and only a new call reports again that it has caught up."""

    @property
    def is_done(self) -> bool:
        return self.has_left and not self._lanes

    @property
    def has_unsent_acks(self) -> bool:
        return bool(self._acks)

    def receive(self, delivery: Delivery, now_s: float) -> None:
        self._demand = max(self._demand - 1, 0)
        self._waiting.append((delivery, now_s))

    def finish(self, delivery: Delivery, failure: Retry | Park | None, now_s: float) -> None:
        """Records the result of a handler."""
        key = _key_of(delivery)
        self._finished_keys.append(key)
        took_s = now_s - self._lanes[key].began_s
        self._acks_in_a_row += 1
        self.prefetch_pause = max(self.prefetch_pause - 1, 0)
        self._handler_mean_s += (took_s - self._handler_mean_s) / min(self._acks_in_a_row, limits.HANDLER_SAMPLES)
        if failure is None:
            self._acks.append(delivery.id)
            if took_s >= limits.ACK_DELAY_S:
                self._acks_due_s = now_s
            if took_s < self._ack_timeout_s - 2 * self._wait_max_s:
                return
        elif isinstance(failure, Retry):
            self._settle(Settle(retry=[failure]))
        else:
            self._settle(Settle(park=[failure]))
        self._acks_in_a_row = 0
        self.needs_new_call |= isinstance(failure, Retry)
        if took_s > self._ack_timeout_s:
            # A handler that blocks the whole process lets prefetched events time out. They must not time out again.
            self.needs_new_call, self.prefetch_pause = True, limits.PREFETCH_PAUSE_EVENTS
        # A late ack may have missed its timeout. The effect of a park depends on `hold_key`, which can change.
        self._revocations[key] = _Revocation(delivery.epoch, self._demand_sum, isinstance(failure, Retry))
        if len(self._revocations) > limits.REVOKED_KEYS_MAX:
            self.hand_back()

    def abandon(self, delivery: Delivery) -> None:
        """Stops because a handler has ended without a result."""
        self._finished_keys.append(_key_of(delivery))
        self._is_stopping = self._has_abandoned = True

    def drain(self) -> None:
        """Requests no more events, and leaves after the received ones."""
        self._is_draining = True

    def stop(self) -> None:
        """Leaves after the running handlers."""
        self._is_stopping = True

    def hand_back(self) -> None:
        """Replaces the call. Only the end of a call returns events without counting a failure."""
        self._is_stopping = self.needs_new_call = True

    def advance(self, now_s: float) -> list[Delivery]:
        """Sends the requests that are due, and returns the deliveries whose handlers must start."""
        waited_s = now_s - self._waiting[0][1] if self._waiting else 0
        if waited_s > self._wait_max_s:
            self.hand_back()
        starts = self._continue_lanes(now_s)
        self._assign_waiting(starts, now_s)
        is_ending = self._is_stopping or self._is_draining
        if (is_ending and not self._lanes) or waited_s > self._ack_timeout_s - self._wait_max_s:
            self.leave()
        if not self.has_left:
            self._request(0 if is_ending else self._concurrency - len(self._lanes), bool(starts), now_s)
        return starts

    def leave(self) -> None:
        """Ends the requests. The results of running handlers are lost."""
        if not self.has_left:
            self._settle(Settle(rest_is_unhandled=not self._lanes and not self._has_abandoned))
            self._send(None)
        self._is_stopping = self.has_left = True

    def _continue_lanes(self, now_s: float) -> list[Delivery]:
        starts = []
        while self._finished_keys:
            key = self._finished_keys.pop()
            lane = self._lanes[key]
            while lane.behind and self._is_revoked(key, lane.behind[0]):
                lane.behind.popleft()
            if lane.behind and not self._is_stopping:
                lane.began_s = now_s
                starts.append(lane.behind.popleft())
            else:
                self._waiting.extend((delivery, now_s) for delivery in lane.behind)
                del self._lanes[key]
        return starts

    def _assign_waiting(self, starts: list[Delivery], now_s: float) -> None:
        """Keeps the order of arrival, so that a sole handler sees the order of the store."""
        while self._waiting:
            delivery = self._waiting[0][0]
            key = _key_of(delivery)
            if lane := self._lanes.get(key):
                if lane.behind and lane.behind[-1].epoch < delivery.epoch:
                    lane.behind.clear()
                lane.behind.append(delivery)
            elif not self._is_revoked(key, delivery):
                if self._is_stopping or len(self._lanes) == self._concurrency:
                    return
                self._lanes[key] = _Lane(now_s)
                starts.append(delivery)
            self._waiting.popleft()

    def _is_revoked(self, key: str, delivery: Delivery) -> bool:
        """Hands all events back if only the store knows the answer."""
        if (revoked := self._revocations.get(key)) is None:
            return False
        if delivery.epoch > revoked.epoch or delivery.id > revoked.last_id:
            del self._revocations[key]
            return False
        if not revoked.is_certain:
            self.hand_back()
        return revoked.is_certain

    def _request(self, free_handlers: int, has_started: bool, now_s: float) -> None:
        """Requests events only for a free handler. Between two batches, other consumers can take over the keys."""
        if self._acks and (not has_started or now_s >= self._acks_due_s):
            self._settle(Settle())
            self._acks_due_s = now_s + limits.ACK_DELAY_S
        if self._demand < free_handlers:
            affordable = self._concurrency * limits.PREFETCH_WORK_S / max(self._handler_mean_s, 1e-9)
            events = free_handlers - self._demand
            if not self.prefetch_pause:
                events += min(int(affordable), self._acks_in_a_row, self._prefetch_max)
            self._send(ConsumeRequest(demand=Demand(add=events)))
            self._demand += events
            self._demand_sum += events
            self._demanded_s = now_s
        elif self._demand > free_handlers and now_s - self._demanded_s >= self.tick_s:
            # With unmet demand, the store would repeat the event of a hanging handler until it is parked.
            self._send(ConsumeRequest(demand=Demand(set=free_handlers)))
            self._demand = free_handlers
            self._demand_sum += free_handlers

    def _settle(self, settle: Settle) -> None:
        settle.ack.extend(self._acks)
        self._acks.clear()
        if not self.has_left and settle.ByteSize():
            self._send(ConsumeRequest(settle=settle))


def _key_of(delivery: Delivery) -> str:
    return delivery.key or delivery.event.stream_id
