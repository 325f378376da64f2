// Decides what one call of `Consume` requests, handles and reports. `consume-cases.json` has examples.

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Failure } from "./failure.js";
import type * as v1 from "./gen/v1.js";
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
  /** When the ack timeout last began, and the longest time that it has run. */
  renewedMs: number;
  silenceMs: number;
  isOverdue?: true;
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
  readonly tickMs: number;
  /** The number of events to handle without prefetching or batches. The next call continues with it. */
  prefetchPause = 0;
  /** Their handlers have passed the limit of the extension. The caller reports and removes them. */
  readonly overdue: v1.Delivery[] = [];
  hasLeft = false;
  /** Events of this call are delivered again, and only a new call reports again that it has caught up. */
  needsNewCall = false;

  readonly #ackTimeoutMs: number;
  readonly #waitMsMax: number;
  readonly #prefetchMax: number;
  /** These wait for a free handler. Their ack timeouts may be running. */
  #waiting: { delivery: v1.Delivery; sinceMs: number }[] = [];
  readonly #lanes = new Map<string, Lane>();
  readonly #finishedKeys: string[] = [];
  readonly #revocations = new Map<string, Revocation>();
  readonly #acks: bigint[] = [];
  #acksDueMs = 0;
  #extensionDueMs = 0;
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
    definition: v1.SubscriptionDefinition,
    private readonly handling: Handling,
    private readonly canExtend: boolean,
    private readonly requests: Requests,
  ) {
    this.#ackTimeoutMs = Number(definition.ackTimeoutMs) || Infinity;
    this.#waitMsMax = Math.min(this.#ackTimeoutMs / limits.ACK_TIMEOUT_DIVISOR, limits.PREFETCH_WAIT_MS_MAX);
    this.tickMs = Math.min(this.#waitMsMax / 2, limits.CONSUMER_TICK_MS_MAX);
    const share = Math.floor(definition.maxInFlight / Math.max(definition.poolSize, 1)) - handling.concurrency;
    // Without retries, a frozen process would let the store park all prefetched events.
    this.#prefetchMax =
      definition.maxRetries && handling.batchMax === 1 ? Math.max(0, Math.min(share, limits.PREFETCH_EVENTS_MAX)) : 0;
  }

  get hasUnsentAcks(): boolean {
    return this.#acks.length > 0;
  }

  receive(deliveries: v1.Delivery[], nowMs: number): void {
    this.#unmetDemand = Math.max(this.#unmetDemand - deliveries.length, 0);
    this.#enqueue(deliveries, nowMs);
  }

  /** Records the result of a handler. Returns whether it has missed the ack timeout. */
  finish(delivery: v1.Delivery, failure: Failure | undefined, nowMs: number): boolean {
    const key = keyOf(delivery);
    this.#finishedKeys.push(key);
    const lane = this.#lanes.get(key);
    if (!lane) throw new Error(`no handler runs for the key ${key}`);
    const { running, beganMs, renewedMs } = lane;
    renew(lane, nowMs);
    const isLate = lane.silenceMs > this.#ackTimeoutMs;
    const mayBeLate = lane.silenceMs >= this.#ackTimeoutMs - 2 * this.#waitMsMax;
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
    if (this.hasLeft) return [];
    const waitedMs = nowMs - (this.#waiting[0]?.sinceMs ?? nowMs);
    if (waitedMs > this.#waitMsMax) this.handBack();
    const starts = this.#continueLanes(nowMs);
    this.#assignWaiting(starts, nowMs);
    const isEnding = this.#stopping || this.#draining;
    const silenceMs = Math.min(waitedMs, nowMs - this.#waitingRenewedMs);
    if ((isEnding && this.#lanes.size === 0) || silenceMs > this.#ackTimeoutMs - this.#waitMsMax) {
      this.#leave();
    } else if ((isEnding || this.#lanes.size === this.handling.concurrency) && this.#doAllHang(nowMs)) {
      // Only then does a consumer on standby take over.
      this.handBack();
      this.#leave();
    } else {
      this.#extend(nowMs);
      const free = isEnding ? 0 : this.handling.concurrency - this.#lanes.size;
      this.#request(free * this.#batchSize, starts.length > 0, nowMs);
    }
    return starts;
  }

  /** Whether the store has taken back the events of all handlers. */
  #doAllHang(nowMs: number): boolean {
    for (const { isOverdue, renewedMs } of this.#lanes.values())
      if (!isOverdue || nowMs - renewedMs <= this.#ackTimeoutMs + this.#waitMsMax) return false;
    return true;
  }

  #leave(): void {
    const restIsUnhandled = this.#lanes.size === 0 && !this.#hasAbandoned;
    if (restIsUnhandled || this.hasUnsentAcks) this.#settle({ restIsUnhandled });
    this.requests.end();
    this.hasLeft = true;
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
    this.#lanes.set(keyOf(first), { running, beganMs: nowMs, renewedMs: nowMs, silenceMs: 0, behind });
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
    if (!this.canExtend || nowMs < this.#extensionDueMs) return;
    this.#extensionDueMs = nowMs + this.#waitMsMax;
    const extend: bigint[] = [];
    for (const lane of this.#lanes.values()) {
      const tookMs = nowMs - lane.beganMs;
      if (this.#waitMsMax <= tookMs && tookMs < this.handling.extendForMs) {
        renew(lane, nowMs);
        for (const { id } of lane.running) extend.push(id);
      } else if (!lane.isOverdue && tookMs >= this.#ackTimeoutMs) {
        lane.isOverdue = true;
        this.overdue.push(lane.running[0]);
      }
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
      // With unmet demand, the store would repeat the event of a hanging handler until it is parked.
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

function renew(lane: Lane, nowMs: number): void {
  lane.silenceMs = Math.max(lane.silenceMs, nowMs - lane.renewedMs);
  lane.renewedMs = nowMs;
}

function keyOf(delivery: v1.Delivery): string {
  return delivery.key || (delivery.event?.streamId ?? "");
}
