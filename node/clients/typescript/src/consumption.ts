import { setImmediate } from "node:timers/promises";
import type { Call } from "./connection.js";
import { UnavailableError } from "./errors.js";
import type { Failure } from "./failure.js";
import type * as v1 from "./gen/v1.js";
import { SEND_LOOP_ITERATIONS } from "./limits.js";
import { nextOrBroken } from "./retry.js";
import type { Batch, Window } from "./window.js";

type ConsumeCall = Call<typeof v1.ConsumeRequestSchema, typeof v1.ConsumeResponseSchema>;

export interface Runner {
  /** An error ends the consumer. */
  handle(batch: Batch): Promise<Failure | undefined>;
  reportOverdue(delivery: v1.Delivery): void;
  reportLate(delivery: v1.Delivery, tookMs: number): void;
}

/** Runs the handlers for one call of `Consume`. */
export class Consumption {
  readonly #running = new Set<Promise<void>>();
  #over = false;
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
    const ticker = setInterval(() => this.#advance(), this.window.tickMs);
    let answer;
    try {
      this.#advance();
      while ((answer = await nextOrBroken(this.call)) && answer !== "broken") {
        const { message } = answer;
        if (message.case === "deliveries") this.window.receive(message.value.deliveries, performance.now());
        if (message.case === "caughtUp" && untilCaughtUp) this.window.drain();
        this.#advance();
      }
    } finally {
      this.#over = true;
      clearInterval(ticker);
      clearTimeout(this.#leaving);
      this.call.cancel();
      await Promise.all(this.#running);
    }
    if (this.#fatal) throw this.#fatal.error;
    return answer !== "broken" && this.#leaving !== undefined;
  }

  stop(): void {
    this.window.stop();
    this.#advance();
  }

  #advance(followsHandler = false): void {
    if (this.#over) return;
    for (const batch of this.window.advance(performance.now())) {
      const followsSettle = followsHandler && !this.window.hasUnsentAcks;
      const handled: Promise<void> = this.#runHandler(batch, followsSettle).then(() => {
        this.#running.delete(handled);
      });
      this.#running.add(handled);
    }
    for (const delivery of this.window.overdue.splice(0)) this.runner.reportOverdue(delivery);
    if (!this.window.hasLeft || this.#leaving) return;
    const error = new UnavailableError("the node did not end the call", { retryable: true });
    this.#leaving = setTimeout(() => this.call.cancel(error), this.timeoutMs);
  }

  async #runHandler(batch: Batch, followsSettle: boolean): Promise<void> {
    // Handlers that never wait would keep gRPC from sending the results.
    if (followsSettle) for (let turn = 0; turn < SEND_LOOP_ITERATIONS; turn++) await setImmediate();
    const [delivery] = batch;
    const beganMs = performance.now();
    try {
      const failure = await this.runner.handle(batch);
      const nowMs = performance.now();
      if (this.window.finish(delivery, failure, nowMs)) this.runner.reportLate(delivery, Math.round(nowMs - beganMs));
    } catch (error) {
      this.#fatal ??= { error };
      this.window.abandon(delivery);
    }
    this.#advance(true);
  }
}
