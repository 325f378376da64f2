"""Decides what one call of Consume requests, handles and reports. `consume-cases.json` has examples."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from reckon.v1.subscription_pb2 import SubscriptionDefinition
from reckon.v1.subscriptions_pb2 import ConsumeRequest, ConsumerOpened, Delivery, Demand, Park, Retry, Settle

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

    running: list[Delivery]
    began_s: float
    # When the ack timeout last began, and when the handler counts as hanging.
    renewed_s: float
    deadline_s: float
    behind: deque[Delivery]
    is_late: bool = False
    may_be_late: bool = False


class Handling(NamedTuple):
    """How a consumer runs its handler. Batches need a concurrency of 1."""

    concurrency: int
    batch_max: int
    extend_for_s: float


class _Revocation(NamedTuple):
    """The store has taken back the deliveries of a key up to this epoch and id, or may have."""

    epoch: int
    last_id: int
    is_certain: bool


class Window:
    """The unsettled deliveries of one call. It has no clock or lock. Call `advance` after each change."""

    def __init__(
        self, opened: ConsumerOpened, handling: Handling, send: Callable[[ConsumeRequest | None], None]
    ) -> None:
        self._concurrency, self._batch_max, self._extend_for_s = handling
        self._opened = opened
        self._send = send
        self._define(opened.subscription.definition)

        # Deliveries with the time of their arrival. Their ack timeouts may be running.
        self._waiting: deque[tuple[Delivery, float]] = deque()
        self._lanes: dict[str, _Lane] = {}
        self._finished_keys: list[str] = []
        self._revocations: dict[str, _Revocation] = {}
        self._acks: list[int] = []
        self._acks_due_s = self._check_due_s = self._waiting_renewed_s = 0.0
        # The unmet demand, and the sum of all demands, which no delivery id exceeds.
        self._demand = self._demand_sum = 0
        self._demanded_s = 0.0
        self._acks_in_a_row = 0
        self._handler_mean_s = 0.0

        self._is_draining = self._is_stopping = self._has_abandoned = False
        self.prefetch_pause = 0
        """The number of events to handle without prefetching or batches. The next call continues with it."""
        self.hung: list[tuple[Delivery, str]] = []
        """Their handlers are given up, for this reason. The caller removes them, and must not pass on their results."""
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

    def update(self, definition: SubscriptionDefinition, now_s: float) -> None:
        """Follows a changed definition. The store does not shorten running ack timeouts."""
        for lane in self._lanes.values():
            self._renew(lane, now_s)
        self._check_due_s = self._waiting_renewed_s = now_s
        if choose_key_window(definition, self._concurrency) != choose_key_window(self.definition, self._concurrency):
            self.hand_back()
        self._define(definition)
        for lane in self._lanes.values():
            lane.deadline_s = max(lane.deadline_s, lane.began_s + self._run_max_s)

    def batch_of(self, delivery: Delivery) -> list[Delivery]:
        """Returns all deliveries for the handler that starts with this one."""
        return self._lanes[_key_of(delivery)].running

    def finish(self, delivery: Delivery, failure: Retry | Park | None, now_s: float) -> bool:
        """Records the result of a handler. Returns whether it has missed the ack timeout."""
        key = _key_of(delivery)
        self._finished_keys.append(key)
        lane = self._lanes[key]
        took_s, renewed_s = now_s - lane.began_s, lane.renewed_s
        self._renew(lane, now_s)
        is_late = lane.is_late
        if len(lane.running) > 1:
            if lane.may_be_late:
                self.hand_back()
            if failure is not None:
                # The events run again one by one, so that only the failing ones use up retries.
                self._waiting.extendleft((it, renewed_s) for it in reversed(lane.running))
                self.prefetch_pause = len(lane.running)
                return is_late
        self._acks_in_a_row += 1
        self.prefetch_pause = max(self.prefetch_pause - 1, 0)
        self._handler_mean_s += (took_s - self._handler_mean_s) / min(self._acks_in_a_row, limits.HANDLER_SAMPLES)
        if failure is None:
            self._acks += [it.id for it in lane.running]
            if took_s >= limits.ACK_DELAY_S:
                self._acks_due_s = now_s
            if not lane.may_be_late:
                return False
        elif isinstance(failure, Retry):
            self._settle(Settle(retry=[failure]))
        else:
            self._settle(Settle(park=[failure]))
            if self._opened.reports_updates and not self.definition.hold_key and not lane.may_be_late:
                return False
        self._acks_in_a_row = 0
        self.needs_new_call |= isinstance(failure, Retry)
        if is_late:
            # A handler that blocks the whole process lets prefetched events time out. They must not time out again.
            self.needs_new_call, self.prefetch_pause = True, limits.PREFETCH_PAUSE_EVENTS
        # A late ack may have missed its timeout. The effect of a park depends on `hold_key`, which can change.
        self._revocations[key] = _Revocation(delivery.epoch, self._demand_sum, isinstance(failure, Retry))
        if len(self._revocations) > limits.REVOKED_KEYS_MAX:
            self.hand_back()
        return is_late

    def abandon(self, delivery: Delivery) -> None:
        """Stops because a handler has ended without a result."""
        self._finished_keys.append(_key_of(delivery))
        self._is_stopping = self._has_abandoned = True

    def answer_standby(self) -> None:
        """Answers the message that the consumer is on standby. After an ack timeout, the store waits for a request."""
        if not self.has_left:
            self._send(ConsumeRequest(demand=Demand(add=0)))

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
        if is_check_due := now_s >= self._check_due_s:
            self._check_due_s = now_s + self._wait_max_s
            self._give_up_hanging(now_s)
        waited_s = now_s - self._waiting[0][1] if self._waiting else 0
        silence_s = min(waited_s, now_s - self._waiting_renewed_s)
        if waited_s > self._wait_max_s and not (self._keeps_waiting() and silence_s < self._ack_timeout_s / 2):
            self.hand_back()
        starts = self._continue_lanes(now_s)
        self._assign_waiting(starts, now_s)
        is_ending = self._is_stopping or self._is_draining
        if (is_ending and not self._lanes) or silence_s > self._ack_timeout_s - self._wait_max_s:
            self.leave()
        if not self.has_left:
            if is_check_due and self._opened.can_extend:
                self._extend(now_s)
            free_handlers = 0 if is_ending else self._concurrency - len(self._lanes)
            self._request(free_handlers * self._batch_size(), bool(starts), now_s)
        return starts

    def leave(self) -> None:
        """Ends the requests. The results of running handlers are lost."""
        if not self.has_left:
            self._settle(Settle(rest_is_unhandled=not self._lanes and not self._has_abandoned))
            self._send(None)
        self._is_stopping = self.has_left = True

    def _define(self, definition: SubscriptionDefinition) -> None:
        self.definition = definition
        self._ack_timeout_s = definition.ack_timeout_ms / 1000 or float("inf")
        self._run_max_s = self._extend_for_s + self._ack_timeout_s
        self._wait_max_s = min(self._ack_timeout_s / limits.ACK_TIMEOUT_DIVISOR, limits.PREFETCH_WAIT_MAX_S)
        self.tick_s = min(self._wait_max_s / 2, limits.STOP_POLL_S)
        """The longest time between two calls of `advance`."""
        share = definition.max_in_flight // max(definition.pool_size, 1) - self._concurrency
        # Without retries, a frozen process would let the store park all prefetched events.
        prefetches = definition.max_retries and self._batch_max == 1
        self._prefetch_max = max(min(share, limits.PREFETCH_EVENTS_MAX), 0) if prefetches else 0

    def _renew(self, lane: _Lane, now_s: float) -> None:
        silence_s = now_s - lane.renewed_s
        lane.is_late |= silence_s > self._ack_timeout_s
        lane.may_be_late |= silence_s >= self._ack_timeout_s - 2 * self._wait_max_s
        lane.renewed_s = now_s

    def _give_up_hanging(self, now_s: float) -> None:
        for key, lane in self._lanes.items():
            if now_s >= lane.deadline_s and key not in self._finished_keys:
                first = lane.running[0]
                reason = f"the handler did not end within {round((lane.deadline_s - lane.began_s) * 1000)} ms"
                self.finish(first, Retry(id=first.id, reason=reason), now_s)
                self.hung.append((first, reason))

    def _continue_lanes(self, now_s: float) -> list[Delivery]:
        starts = []
        while self._finished_keys:
            key = self._finished_keys.pop()
            lane = self._lanes[key]
            while lane.behind and self._is_revoked(key, lane.behind[0]):
                lane.behind.popleft()
            if lane.behind and not self._is_stopping:
                starts.append(lane.behind.popleft())
                self._lanes[key] = _Lane(starts[-1:], now_s, now_s, now_s + self._run_max_s, lane.behind)
            else:
                self._waiting.extend((delivery, now_s) for delivery in lane.behind)
                del self._lanes[key]
        return starts

    def _assign_waiting(self, starts: list[Delivery], now_s: float) -> None:
        """Keeps the order of arrival, so that a sole handler sees the order of the store."""
        while self._waiting:
            delivery = self._waiting[0][0]
            key = _key_of(delivery)
            if self._batch_max == 1 and (lane := self._lanes.get(key)):
                if lane.behind and lane.behind[-1].epoch < delivery.epoch:
                    lane.behind.clear()
                lane.behind.append(delivery)
            elif not self._is_revoked(key, delivery):
                if self._is_stopping:
                    return
                if len(self._lanes) < self._concurrency:
                    self._lanes[key] = _Lane([delivery], now_s, now_s, now_s + self._run_max_s, deque())
                    starts.append(delivery)
                elif not starts or not self._join_batch(starts[0], delivery):
                    return
            self._waiting.popleft()

    def _keeps_waiting(self) -> bool:
        """A new call would wait for the slowest handler, and no other consumer could take the events."""
        return self._opened.can_extend and self._concurrency > 1 and self.definition.pool_size == 1

    def _batch_size(self) -> int:
        return 1 if self.prefetch_pause else self._batch_max

    def _join_batch(self, first: Delivery, delivery: Delivery) -> bool:
        """A retried event runs alone, because it may fail again."""
        batch = self.batch_of(first)
        if fits := len(batch) < self._batch_size() and max(first.attempt, delivery.attempt) <= 1:
            batch.append(delivery)
        return fits

    def _extend(self, now_s: float) -> None:
        """Restarts the ack timeouts of slow handlers, and of the events that wait for them."""
        extended: list[Delivery] = []
        for lane in self._lanes.values():
            if now_s - lane.began_s >= self._wait_max_s:
                self._renew(lane, now_s)
                extended += lane.running
        if extended:
            self._waiting_renewed_s = now_s
            extended += [delivery for delivery, _ in self._waiting]
        for lane in self._lanes.values():
            # The store has taken back the handler's event, so the timeout of the next delivery is running.
            if lane.behind and lane.behind[0].epoch > lane.running[0].epoch:
                extended.append(lane.behind[0])
        if extended:
            self._settle(Settle(extend=sorted(it.id for it in extended)))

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

    def _request(self, capacity: int, has_started: bool, now_s: float) -> None:
        """Requests events only for a free handler. Between two batches, other consumers can take over the keys."""
        if self._acks and (not has_started or now_s >= self._acks_due_s):
            self._settle(Settle())
            self._acks_due_s = now_s + limits.ACK_DELAY_S
        if self._demand < capacity:
            affordable = self._concurrency * limits.PREFETCH_WORK_S / max(self._handler_mean_s, 1e-9)
            events = capacity - self._demand
            if not self.prefetch_pause:
                events += min(int(affordable), self._acks_in_a_row, self._prefetch_max)
            self._send(ConsumeRequest(demand=Demand(add=events)))
            self._demand += events
            self._demand_sum += events
            self._demanded_s = now_s
        elif self._demand > capacity and now_s - self._demanded_s >= self.tick_s:
            # With unmet demand, further events would wait here for a slow handler.
            self._send(ConsumeRequest(demand=Demand(set=capacity)))
            self._demand = capacity
            self._demand_sum += capacity

    def _settle(self, settle: Settle) -> None:
        settle.ack.extend(self._acks)
        self._acks.clear()
        if not self.has_left and settle.ByteSize():
            self._send(ConsumeRequest(settle=settle))


def _key_of(delivery: Delivery) -> str:
    return delivery.key or delivery.event.stream_id
