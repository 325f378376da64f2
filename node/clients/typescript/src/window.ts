// Decides what one call of `Consume` requests, handles and reports. `consume-cases.json` has examples.

import type { MessageInitShape } from "@bufbuild/protobuf";
import type * as v1 from "./gen/v1.js";
import * as limits from "./limits.js";

export type Failure = Partial<Record<"retry" | "park", [{ id: bigint; reason: string }]>>;

export interface Requests {
  send(request: MessageInitShape<typeof v1.ConsumeRequestSchema>): unknown;
  end(): void;
}

/** A key that occupies a handler. The ack timeouts of the events behind the handler have not begun. */
interface Lane {
  beganMs: number;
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
  /** The number of events to handle without prefetching. The next call continues with it. */
  prefetchPause = 0;
  hasLeft = false;
  /** Events of this call are delivered again, and only a new call reports again that it has caught up. */
  needsNewCall = false;

  readonly #ackTimeoutMs: number;
  readonly #waitMsMax: number;
  readonly #prefetchMax: number;
  /** These wait for a free handler. Their ack timeouts may be running. */
  readonly #waiting: { delivery: v1.Delivery; sinceMs: number }[] = [];
  readonly #lanes = new Map<string, Lane>();
  readonly #finishedKeys: string[] = [];
  readonly #revocations = new Map<string, Revocation>();
  readonly #acks: bigint[] = [];
  #acksDueMs = 0;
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
    private readonly concurrency: number,
    private readonly requests: Requests,
  ) {
    this.#ackTimeoutMs = Number(definition.ackTimeoutMs) || Infinity;
    this.#waitMsMax = Math.min(this.#ackTimeoutMs / limits.ACK_TIMEOUT_DIVISOR, limits.PREFETCH_WAIT_MS_MAX);
    this.tickMs = Math.min(this.#waitMsMax / 2, limits.CONSUMER_TICK_MS_MAX);
    const share = Math.floor(definition.maxInFlight / Math.max(definition.poolSize, 1)) - concurrency;
    // Without retries, a frozen process would let the store park all prefetched events.
    this.#prefetchMax = definition.maxRetries ? Math.max(0, Math.min(share, limits.PREFETCH_EVENTS_MAX)) : 0;
  }

  get hasUnsentAcks(): boolean {
    return this.#acks.length > 0;
  }

  receive(deliveries: v1.Delivery[], nowMs: number): void {
    this.#unmetDemand = Math.max(this.#unmetDemand - deliveries.length, 0);
    this.#enqueue(deliveries, nowMs);
  }

  /** Records the result of a handler. */
  finish(delivery: v1.Delivery, failure: Failure | undefined, nowMs: number): void {
    const key = keyOf(delivery);
    this.#finishedKeys.push(key);
    const tookMs = nowMs - (this.#lanes.get(key)?.beganMs ?? nowMs);
    this.#handlerMeanMs += (tookMs - this.#handlerMeanMs) / Math.min(++this.#acksInARow, limits.HANDLER_SAMPLES);
    this.prefetchPause = Math.max(this.prefetchPause - 1, 0);
    if (failure) {
      this.#settle(failure);
    } else {
      this.#acks.push(delivery.id);
      if (tookMs >= limits.ACK_DELAY_MS) this.#acksDueMs = nowMs;
      if (tookMs < this.#ackTimeoutMs - 2 * this.#waitMsMax) return;
    }
    const isRetry = failure?.retry !== undefined;
    this.#acksInARow = 0;
    this.needsNewCall ||= isRetry || tookMs > this.#ackTimeoutMs;
    // A handler that blocks the whole process lets prefetched events time out. They must not time out again.
    if (tookMs > this.#ackTimeoutMs) this.prefetchPause = limits.PREFETCH_PAUSE_EVENTS;
    // A late ack may have missed its timeout. The effect of a park depends on `holdKey`, which can change.
    this.#revocations.set(key, { epoch: delivery.epoch, lastId: this.#demandSum, isCertain: isRetry });
    if (this.#revocations.size > limits.REVOKED_KEYS_MAX) this.handBack();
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
  advance(nowMs: number): v1.Delivery[] {
    if (this.hasLeft) return [];
    const waitedMs = nowMs - (this.#waiting[0]?.sinceMs ?? nowMs);
    if (waitedMs > this.#waitMsMax) this.handBack();
    const starts = this.#continueLanes(nowMs);
    this.#assignWaiting(starts, nowMs);
    const isEnding = this.#stopping || this.#draining;
    if ((isEnding && this.#lanes.size === 0) || waitedMs > this.#ackTimeoutMs - this.#waitMsMax) this.#leave();
    else this.#request(isEnding ? 0 : this.concurrency - this.#lanes.size, starts.length > 0, nowMs);
    return starts;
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

  #continueLanes(nowMs: number): v1.Delivery[] {
    const starts = [];
    for (const key of this.#finishedKeys.splice(0)) {
      const behind = this.#lanes.get(key)?.behind ?? [];
      while (behind[0] && this.#isRevoked(key, behind[0])) behind.shift();
      const next = this.#stopping ? undefined : behind.shift();
      if (next) {
        this.#lanes.set(key, { beganMs: nowMs, behind });
        starts.push(next);
      } else {
        this.#enqueue(behind, nowMs);
        this.#lanes.delete(key);
      }
    }
    return starts;
  }

  /** Keeps the order of arrival, so that a sole handler sees the order of the store. */
  #assignWaiting(starts: v1.Delivery[], nowMs: number): void {
    for (; this.#waiting[0]; this.#waiting.shift()) {
      const { delivery } = this.#waiting[0];
      const key = keyOf(delivery);
      const lane = this.#lanes.get(key);
      if (lane) {
        if (lane.behind[0] && lane.behind[0].epoch < delivery.epoch) lane.behind = [];
        lane.behind.push(delivery);
      } else if (!this.#isRevoked(key, delivery)) {
        if (this.#stopping || this.#lanes.size === this.concurrency) return;
        this.#lanes.set(key, { beganMs: nowMs, behind: [] });
        starts.push(delivery);
      }
    }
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
  #request(freeHandlers: number, hasStarted: boolean, nowMs: number): void {
    if (this.hasUnsentAcks && (!hasStarted || nowMs >= this.#acksDueMs)) {
      this.#settle({});
      this.#acksDueMs = nowMs + limits.ACK_DELAY_MS;
    }
    if (this.#unmetDemand < freeHandlers) {
      const affordable = Math.floor((this.concurrency * limits.PREFETCH_WORK_MS) / Math.max(this.#handlerMeanMs, 0));
      const prefetch = this.prefetchPause > 0 ? 0 : Math.min(affordable, this.#acksInARow, this.#prefetchMax);
      const events = freeHandlers - this.#unmetDemand + prefetch;
      this.#demand("add", events);
      this.#unmetDemand += events;
      this.#demandedMs = nowMs;
    } else if (this.#unmetDemand > freeHandlers && nowMs - this.#demandedMs >= this.tickMs) {
      // With unmet demand, the store would repeat the event of a hanging handler until it is parked.
      this.#demand("set", freeHandlers);
      this.#unmetDemand = freeHandlers;
    }
  }

  #demand(kind: "add" | "set", events: number): void {
    this.#demandSum += events;
    this.requests.send({ message: { case: "demand", value: { kind: { case: kind, value: BigInt(events) } } } });
  }

  #settle(rest: Failure & { restIsUnhandled?: boolean }): void {
    const value = { ...rest, ack: this.#acks.splice(0) };
    if (!this.hasLeft) this.requests.send({ message: { case: "settle", value } });
  }
}

function keyOf(delivery: v1.Delivery): string {
  return delivery.key || (delivery.event?.streamId ?? "");
}
