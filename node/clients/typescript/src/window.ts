// Decides what one call of `Consume` requests, handles and reports. `consume-cases.json` has examples.

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { Failure } from "./failure.js";
import * as v1 from "./gen/v1.js";
import * as limits from "./limits.js";

/** How a consumer runs its handler. Batches need a concurrency of 1. */
export interface Handling {
  concurrency: number;
  batchMax: number;
  extendForMs: number;
}

/** The deliveries for one run of a handler. */
export type Batch = [v1.Delivery, ...v1.Delivery[]];

export interface Requests {
  send(request: MessageInitShape<typeof v1.ConsumeRequestSchema>): unknown;
  end(): void;
}

/** A key that occupies a handler. The ack timeouts of the events behind the handler have not begun. */
interface Lane {
  running: Batch;
  beganMs: number;
  /** When the ack timeout last began, and when the handler counts as hanging. */
  renewedMs: number;
  deadlineMs: number;
  isLate: boolean;
  mayBeLate: boolean;
  behind: v1.Delivery[];
}

/** The store has taken back the deliveries of a key up to this epoch and id, or may have. */
interface Revocation {
  epoch: bigint;
  lastId: number;
  isCertain: boolean;
}

/** Under a low `maxInFlight`, the events of one key must leave room for the keys of other handlers. */
export function chooseKeyWindow(definition: v1.SubscriptionDefinition, concurrency: number): number {
  const handlers = definition.poolSize * concurrency;
  if (handlers <= 1 || definition.maxInFlight >= definition.bufferSize) return limits.PREFETCH_EVENTS_MAX;
  return Math.max(1, Math.min(Math.floor(definition.maxInFlight / handlers), limits.PREFETCH_EVENTS_MAX));
}

/** The unsettled deliveries of one call. It has no clock. Call `advance` after each change, and once per `tickMs`. */
export class Window {
  definition: v1.SubscriptionDefinition;
  tickMs = 0;
  /** The number of events to handle without prefetching or batches. The next call continues with it. */
  prefetchPause = 0;
  /** Their handlers are given up. The caller removes them, and must not pass on their results. */
  readonly hung: { batch: Batch; reason: string }[] = [];
  hasLeft = false;
  /** Events of this call are delivered again, and only a new call reports again that it has caught up. */
  needsNewCall = false;

  #ackTimeoutMs = 0;
  #runMsMax = 0;
  #waitMsMax = 0;
  #prefetchMax = 0;
  /** These wait for a free handler. Their ack timeouts may be running. */
  #waiting: { delivery: v1.Delivery; sinceMs: number }[] = [];
  readonly #lanes = new Map<string, Lane>();
  readonly #finishedKeys: string[] = [];
  readonly #revocations = new Map<string, Revocation>();
  readonly #acks: bigint[] = [];
  #acksDueMs = 0;
  #checkDueMs = 0;
  #waitingRenewedMs = 0;
  #unmetDemand = 0;
  /** No delivery id exceeds the sum of all demands. */
  #demandSum = 0;
  #demandedMs = 0;
  #acksInARow = 0;
  #handlerMeanMs = 0;
  #draining = false;
  #stopping = false;
  #hasAbandoned = false;

  constructor(
    private readonly opened: v1.ConsumerOpened,
    private readonly handling: Handling,
    private readonly requests: Requests,
  ) {
    this.definition = opened.subscription?.definition ?? create(v1.SubscriptionDefinitionSchema);
    this.#deriveLimits();
  }

  get isDone(): boolean {
    return this.hasLeft && this.#lanes.size === 0;
  }

  get hasUnsentAcks(): boolean {
    return this.#acks.length > 0;
  }

  receive(deliveries: v1.Delivery[], nowMs: number): void {
    this.#unmetDemand = Math.max(this.#unmetDemand - deliveries.length, 0);
    this.#enqueue(deliveries, nowMs);
  }

  /** Follows a changed definition. The store does not shorten running ack timeouts. */
  update(definition: v1.SubscriptionDefinition, nowMs: number): void {
    for (const lane of this.#lanes.values()) this.#renew(lane, nowMs);
    this.#checkDueMs = this.#waitingRenewedMs = nowMs;
    const { concurrency } = this.handling;
    if (chooseKeyWindow(definition, concurrency) !== chooseKeyWindow(this.definition, concurrency)) this.handBack();
    this.definition = definition;
    this.#deriveLimits();
    for (const lane of this.#lanes.values()) lane.deadlineMs = Math.max(lane.deadlineMs, lane.beganMs + this.#runMsMax);
  }

  /** Records the result of a handler. Returns whether it has missed the ack timeout. */
  finish(delivery: v1.Delivery, failure: Failure | undefined, nowMs: number): boolean {
    const key = keyOf(delivery);
    this.#finishedKeys.push(key);
    const lane = this.#lanes.get(key);
    if (!lane) throw new Error(`no handler runs for the key ${key}`);
    const { running, beganMs, renewedMs } = lane;
    this.#renew(lane, nowMs);
    const { isLate, mayBeLate } = lane;
    if (running.length > 1 && mayBeLate) this.handBack();
    if (running.length > 1 && failure) {
      // The events run again one by one, so that only the failing ones use up retries.
      this.#waiting = running.map((delivery) => ({ delivery, sinceMs: renewedMs })).concat(this.#waiting);
      this.prefetchPause = running.length;
      return isLate;
    }
    const tookMs = nowMs - beganMs;
    this.#handlerMeanMs += (tookMs - this.#handlerMeanMs) / Math.min(++this.#acksInARow, limits.HANDLER_SAMPLES);
    this.prefetchPause = Math.max(this.prefetchPause - 1, 0);
    if (failure) {
      this.#settle(failure);
      if (failure.park && this.opened.reportsUpdates && !this.definition.holdKey && !mayBeLate) return false;
    } else {
      for (const { id } of running) this.#acks.push(id);
      if (tookMs >= limits.ACK_DELAY_MS) this.#acksDueMs = nowMs;
      if (!mayBeLate) return false;
    }
    const isRetry = failure?.retry !== undefined;
    this.#acksInARow = 0;
    this.needsNewCall ||= isRetry || isLate;
    // A handler that blocks the whole process lets prefetched events time out. They must not time out again.
    if (isLate) this.prefetchPause = limits.PREFETCH_PAUSE_EVENTS;
    // A late ack may have missed its timeout. The effect of a park depends on `holdKey`, which can change.
    this.#revocations.set(key, { epoch: delivery.epoch, lastId: this.#demandSum, isCertain: isRetry });
    if (this.#revocations.size > limits.REVOKED_KEYS_MAX) this.handBack();
    return isLate;
  }

  /** Stops because a handler has ended without a result. */
  abandon(delivery: v1.Delivery): void {
    this.#finishedKeys.push(keyOf(delivery));
    this.#stopping = this.#hasAbandoned = true;
  }

  /** Answers the message that the consumer is on standby. After an ack timeout, the store waits for a request. */
  answerStandby(): void {
    if (!this.hasLeft) this.#demand("add", 0);
  }

  /** Requests no more events, and leaves after the received ones. */
  drain(): void {
    this.#draining = true;
  }

  /** Leaves after the running handlers. */
  stop(): void {
    this.#stopping = true;
  }

  /** Replaces the call. Only the end of a call returns events without counting a failure. */
  handBack(): void {
    this.#stopping = this.needsNewCall = true;
  }

  /** Sends the requests that are due, and returns the deliveries whose handlers must start. */
  advance(nowMs: number): Batch[] {
    const isCheckDue = nowMs >= this.#checkDueMs;
    if (isCheckDue) {
      this.#checkDueMs = nowMs + this.#waitMsMax;
      this.#giveUpHanging(nowMs);
    }
    const waitedMs = nowMs - (this.#waiting[0]?.sinceMs ?? nowMs);
    const silenceMs = Math.min(waitedMs, nowMs - this.#waitingRenewedMs);
    // A new call would wait for the slowest handler, and no other consumer could take the events.
    const keepsWaiting = this.opened.canExtend && this.handling.concurrency > 1 && this.definition.poolSize === 1;
    const mayWait = keepsWaiting && silenceMs < this.#ackTimeoutMs / 2;
    if (waitedMs > this.#waitMsMax && !mayWait && !this.hasLeft) this.handBack();
    const starts = this.#continueLanes(nowMs);
    this.#assignWaiting(starts, nowMs);
    if (this.hasLeft) return [];
    const isEnding = this.#stopping || this.#draining;
    if ((isEnding && this.#lanes.size === 0) || silenceMs > this.#ackTimeoutMs - this.#waitMsMax) {
      this.#leave();
    } else {
      if (isCheckDue && this.opened.canExtend) this.#extend(nowMs);
      const free = isEnding ? 0 : this.handling.concurrency - this.#lanes.size;
      this.#request(free * this.#batchSize, starts.length > 0, nowMs);
    }
    return starts;
  }

  /** Sends no more requests, because the call has ended. */
  disconnect(): void {
    this.#stopping = this.hasLeft = true;
  }

  #deriveLimits(): void {
    const { definition, handling } = this;
    this.#ackTimeoutMs = Number(definition.ackTimeoutMs) || Infinity;
    this.#runMsMax = handling.extendForMs + this.#ackTimeoutMs;
    this.#waitMsMax = Math.min(this.#ackTimeoutMs / limits.ACK_TIMEOUT_DIVISOR, limits.PREFETCH_WAIT_MS_MAX);
    this.tickMs = Math.min(this.#waitMsMax / 2, limits.CONSUMER_TICK_MS_MAX);
    const share = Math.floor(definition.maxInFlight / Math.max(definition.poolSize, 1)) - handling.concurrency;
    // Without retries, a frozen process would let the store park all prefetched events.
    this.#prefetchMax =
      definition.maxRetries && handling.batchMax === 1 ? Math.max(0, Math.min(share, limits.PREFETCH_EVENTS_MAX)) : 0;
  }

  #renew(lane: Lane, nowMs: number): void {
    const silenceMs = nowMs - lane.renewedMs;
    lane.isLate ||= silenceMs > this.#ackTimeoutMs;
    lane.mayBeLate ||= silenceMs >= this.#ackTimeoutMs - 2 * this.#waitMsMax;
    lane.renewedMs = nowMs;
  }

  #giveUpHanging(nowMs: number): void {
    for (const [key, { running, beganMs, deadlineMs }] of this.#lanes) {
      if (nowMs < deadlineMs || this.#finishedKeys.includes(key)) continue;
      const reason = `the handler did not end within ${Math.round(deadlineMs - beganMs)} ms`;
      this.finish(running[0], { retry: [{ id: running[0].id, reason }] }, nowMs);
      this.hung.push({ batch: running, reason });
    }
  }

  #leave(): void {
    const restIsUnhandled = this.#lanes.size === 0 && !this.#hasAbandoned;
    if (restIsUnhandled || this.hasUnsentAcks) this.#settle({ restIsUnhandled });
    this.requests.end();
    this.disconnect();
  }

  #enqueue(deliveries: v1.Delivery[], sinceMs: number): void {
    for (const delivery of deliveries) this.#waiting.push({ delivery, sinceMs });
  }

  #continueLanes(nowMs: number): Batch[] {
    const starts = [];
    for (const key of this.#finishedKeys.splice(0)) {
      const behind = this.#lanes.get(key)?.behind ?? [];
      while (behind[0] && this.#isRevoked(key, behind[0])) behind.shift();
      const next = this.#stopping ? undefined : behind.shift();
      if (next) {
        starts.push(this.#openLane(next, behind, nowMs));
      } else {
        this.#enqueue(behind, nowMs);
        this.#lanes.delete(key);
      }
    }
    return starts;
  }

  /** Keeps the order of arrival, so that a sole handler sees the order of the store. */
  #assignWaiting(starts: Batch[], nowMs: number): void {
    for (; this.#waiting[0]; this.#waiting.shift()) {
      const { delivery } = this.#waiting[0];
      const key = keyOf(delivery);
      const lane = this.#lanes.get(key);
      if (lane && this.handling.batchMax === 1) {
        if (lane.behind[0] && lane.behind[0].epoch < delivery.epoch) lane.behind = [];
        lane.behind.push(delivery);
      } else if (!this.#isRevoked(key, delivery)) {
        if (this.#stopping) return;
        if (this.#lanes.size < this.handling.concurrency) starts.push(this.#openLane(delivery, [], nowMs));
        else if (starts[0] && this.#fits(starts[0], delivery)) starts[0].push(delivery);
        else return;
      }
    }
  }

  #openLane(first: v1.Delivery, behind: v1.Delivery[], nowMs: number): Batch {
    const running: Batch = [first];
    this.#lanes.set(keyOf(first), {
      running,
      beganMs: nowMs,
      renewedMs: nowMs,
      deadlineMs: nowMs + this.#runMsMax,
      isLate: false,
      mayBeLate: false,
      behind,
    });
    return running;
  }

  get #batchSize(): number {
    return this.prefetchPause > 0 ? 1 : this.handling.batchMax;
  }

  /** A retried event runs alone, because it may fail again. */
  #fits(batch: Batch, delivery: v1.Delivery): boolean {
    return batch.length < this.#batchSize && Math.max(batch[0].attempt, delivery.attempt) <= 1;
  }

  /** Restarts the ack timeouts of slow handlers, and of the events that wait for them. */
  #extend(nowMs: number): void {
    const extend: bigint[] = [];
    for (const lane of this.#lanes.values()) {
      if (nowMs - lane.beganMs < this.#waitMsMax) continue;
      this.#renew(lane, nowMs);
      for (const { id } of lane.running) extend.push(id);
    }
    if (extend.length > 0) {
      this.#waitingRenewedMs = nowMs;
      for (const { delivery } of this.#waiting) extend.push(delivery.id);
    }
    // The store has taken back the handler's event, so the timeout of the next delivery is running.
    for (const { running, behind } of this.#lanes.values())
      if (behind[0] && behind[0].epoch > running[0].epoch) extend.push(behind[0].id);
    if (extend.length > 0) this.#settle({ extend });
  }

  /** Hands all events back if only the store knows the answer. */
  #isRevoked(key: string, delivery: v1.Delivery): boolean {
    const revoked = this.#revocations.get(key);
    if (!revoked || delivery.epoch > revoked.epoch || delivery.id > revoked.lastId) {
      this.#revocations.delete(key);
      return false;
    }
    if (!revoked.isCertain) this.handBack();
    return revoked.isCertain;
  }

  /** Requests events only for a free handler. Between two batches, other consumers can take over the keys. */
  #request(capacity: number, hasStarted: boolean, nowMs: number): void {
    if (this.hasUnsentAcks && (!hasStarted || nowMs >= this.#acksDueMs)) {
      this.#settle({});
      this.#acksDueMs = nowMs + limits.ACK_DELAY_MS;
    }
    if (this.#unmetDemand < capacity) {
      const affordable = Math.floor(
        (this.handling.concurrency * limits.PREFETCH_WORK_MS) / Math.max(this.#handlerMeanMs, 0),
      );
      const prefetch = this.prefetchPause > 0 ? 0 : Math.min(affordable, this.#acksInARow, this.#prefetchMax);
      const events = capacity - this.#unmetDemand + prefetch;
      this.#demand("add", events);
      this.#unmetDemand += events;
      this.#demandedMs = nowMs;
    } else if (this.#unmetDemand > capacity && nowMs - this.#demandedMs >= this.tickMs) {
      // With unmet demand, further events would wait here for a slow handler.
      this.#demand("set", capacity);
      this.#unmetDemand = capacity;
    }
  }

  #demand(kind: "add" | "set", events: number): void {
    this.#demandSum += events;
    this.requests.send({ message: { case: "demand", value: { kind: { case: kind, value: BigInt(events) } } } });
  }

  #settle(rest: Failure & { restIsUnhandled?: boolean; extend?: bigint[] }): void {
    const value = { ...rest, ack: this.#acks.splice(0) };
    if (!this.hasLeft) this.requests.send({ message: { case: "settle", value } });
  }
}

function keyOf(delivery: v1.Delivery): string {
  return delivery.key || (delivery.event?.streamId ?? "");
}
