import { setImmediate } from "node:timers/promises";
import type { Call } from "./connection.js";
import { UnavailableError } from "./errors.js";
import type { Failure } from "./failure.js";
import type * as v1 from "./gen/v1.js";
import { CANCELLATION_GRACE_MS, SEND_LOOP_ITERATIONS } from "./limits.js";
import { nextOrBroken } from "./retry.js";
import type { Batch, Window } from "./window.js";

type ConsumeCall = Call<typeof v1.ConsumeRequestSchema, typeof v1.ConsumeResponseSchema>;

export interface Runner {
  /** An error ends the consumer. */
  handle(batch: Batch, cancellation: AbortController): Promise<Failure | undefined>;
  /** An error ends the consumer. */
  reportHung(delivery: v1.Delivery, error: Error): void;
  /** A handler has ended this long after it was given up. */
  reportOverrun(delivery: v1.Delivery, overrunMs: number): void;
  reportDisconnected(delivery: v1.Delivery): void;
  reportLate(delivery: v1.Delivery, tookMs: number, ackTimeoutMs: bigint): void;
}

/** Runs the handlers for one call of `Consume`. */
export class Consumption {
  readonly #running = new Map<Batch, AbortController>();
  readonly #givenUpMs = new WeakMap<Batch, number>();
  #endedMs = Infinity;
  /** Set when the call has ended. */
  #onDone: (() => void) | undefined;
  /** Set when the last request is sent. It limits the wait for the node's confirmation. */
  #leaving: NodeJS.Timeout | undefined;
  #fatal: { error: unknown } | undefined;

  constructor(
    private readonly call: ConsumeCall,
    private readonly window: Window,
    private readonly runner: Runner,
    private readonly timeoutMs: number,
  ) {}

  /** Returns after all handlers: true if the consumer has left and the store has its results, false if the call broke. */
  async run(untilCaughtUp: boolean): Promise<boolean> {
    let ticker = setInterval(() => this.#advance(), this.window.tickMs);
    let answer;
    try {
      this.#advance();
      while ((answer = await nextOrBroken(this.call)) && answer !== "broken") {
        const { message, definition } = answer;
        const nowMs = performance.now();
        if (definition) {
          this.window.update(definition, nowMs);
          clearInterval(ticker);
          ticker = setInterval(() => this.#advance(), this.window.tickMs);
        }
        if (message.case === "deliveries") this.window.receive(message.value.deliveries, nowMs);
        if (message.case === "role" && message.value.standby) this.window.answerStandby();
        if (message.case === "caughtUp" && untilCaughtUp) this.window.drain();
        this.#advance(false, nowMs);
      }
    } finally {
      this.#endedMs = performance.now();
      this.window.disconnect();
      clearTimeout(this.#leaving);
      this.call.cancel();
      await new Promise<void>((resolve) => {
        this.#onDone = resolve;
        this.#advance();
      });
      clearInterval(ticker);
    }
    if (this.#fatal) throw this.#fatal.error;
    return answer !== "broken" && this.#leaving !== undefined;
  }

  stop(): void {
    this.window.stop();
    this.#advance();
  }

  #advance(followsHandler = false, nowMs = performance.now()): void {
    const starts = this.window.advance(nowMs);
    for (const { batch, reason } of this.window.hung.splice(0)) this.#giveUp(batch, reason);
    for (const batch of starts) void this.#runHandler(batch, followsHandler && !this.window.hasUnsentAcks);
    if (this.window.isDone) this.#onDone?.();
    if (!this.window.hasLeft || this.#leaving || this.#onDone) return;
    const error = new UnavailableError("the node did not end the call", { retryable: true });
    this.#leaving = setTimeout(() => this.call.cancel(error), this.timeoutMs);
  }

  #giveUp(batch: Batch, reason: string): void {
    const message = `${reason}; see extendForMs. If it continues, it runs beside later events of its key`;
    const timeout = new DOMException(message, "TimeoutError");
    this.#givenUpMs.set(batch, performance.now());
    this.#running.get(batch)?.abort(timeout);
    this.#running.delete(batch);
    try {
      this.runner.reportHung(batch[0], timeout);
    } catch (error) {
      this.#fatal ??= { error };
      this.window.stop();
    }
  }

  async #runHandler(batch: Batch, followsSettle: boolean): Promise<void> {
    const cancellation = new AbortController();
    this.#running.set(batch, cancellation);
    // Handlers that never wait would keep gRPC from sending the results.
    if (followsSettle) for (let turn = 0; turn < SEND_LOOP_ITERATIONS; turn++) await setImmediate();
    const [delivery] = batch;
    const beganMs = performance.now();
    try {
      const failure = await this.runner.handle(batch, cancellation);
      if (!this.#running.delete(batch)) return;
      const nowMs = performance.now();
      const isLate = this.window.finish(delivery, failure, nowMs);
      if (nowMs - this.#endedMs > CANCELLATION_GRACE_MS) this.runner.reportDisconnected(delivery);
      else if (isLate)
        this.runner.reportLate(delivery, Math.round(nowMs - beganMs), this.window.definition.ackTimeoutMs);
    } catch (error) {
      if (!this.#running.delete(batch)) return;
      this.#fatal ??= { error };
      this.window.abandon(delivery);
    } finally {
      const givenUpMs = this.#givenUpMs.get(batch);
      const overrunMs = givenUpMs === undefined ? 0 : Math.round(performance.now() - givenUpMs);
      if (overrunMs > CANCELLATION_GRACE_MS) this.runner.reportOverrun(delivery, overrunMs);
    }
    this.#advance(true);
  }
}
