import { hostname } from "node:os";
import { setImmediate } from "node:timers/promises";
import { create } from "@bufbuild/protobuf";
import { checkKeys, checkType, integer } from "./check.js";
import type { Abortable, Call, Connection } from "./connection.js";
import { describe, Park, UnavailableError, warn } from "./errors.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { CONCURRENCY_MAX, PREFETCH_EVENTS_MAX, REASON_BYTES_MAX, SEND_LOOP_ITERATIONS } from "./limits.js";
import { nextOrBroken, reopen } from "./retry.js";
import { chooseKeyWindow, Window, type Failure } from "./window.js";

export interface Delivery {
  /** How many times the event has been delivered, including this time. */
  attempt: number;
  /** The event was parked before. */
  replayed: boolean;
}

/** Returning acknowledges the event. Throwing `Park` parks it, and any other error retries it. */
export type Handler<E extends EventBody = EventBody> = (event: RecordedEvent<E>, delivery: Delivery) => unknown;

export interface ConsumeOptions extends Abortable {
  /** How many handlers run at the same time, each for another key. Default: 1. */
  concurrency?: number | undefined;
  /** Ends when all stored events are acknowledged, parked, or at other consumers. */
  untilCaughtUp?: boolean | undefined;
  /** The name that the store displays. Default: the host name. */
  consumer?: string | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /**
   * Called when a handler fails, and without an event when the call could not be reopened within the timeout. The
   * consumer continues unless this throws. Default: a process warning.
   */
  onError?: ((error: unknown, event?: RecordedEvent) => void) | undefined;
}

type ConsumeCall = Call<typeof v1.ConsumeRequestSchema, typeof v1.ConsumeResponseSchema>;
type Handle = (delivery: v1.Delivery) => Promise<Failure | undefined>;

export async function consume<E extends EventBody>(
  connection: Connection,
  name: string,
  handler: Handler<E>,
  options: ConsumeOptions,
): Promise<void> {
  checkKeys("options", options, ["concurrency", "untilCaughtUp", "consumer", "upcast", "onError", "signal"]);
  const { signal, upcast, untilCaughtUp = false, consumer = hostname() } = options;
  checkType("handler", handler, "function");
  checkType("untilCaughtUp", untilCaughtUp, "boolean");
  const concurrency = Number(integer("concurrency", options.concurrency ?? 1, 1, CONCURRENCY_MAX));
  const onError =
    options.onError ??
    ((error: unknown, event?: RecordedEvent) => {
      const problem = event ? `failed on ${event.stream}@${event.version}` : "keeps trying";
      warn(`the consumer of ${name} ${problem}: ${describe(error)}`);
    });
  let ackTimeoutMs = 0n;
  const handle: Handle = async ({ id, attempt, replayed, event: raw }) => {
    if (!raw) return { retry: [{ id, reason: "the delivery has no event" }] };
    const event = decodeEvent<E>(raw);
    const began = performance.now();
    try {
      await handler(event, { attempt, replayed });
      return undefined;
    } catch (error) {
      const reason = Buffer.from(describe(error)).toString("utf8", 0, REASON_BYTES_MAX);
      if (error instanceof Park) return { park: [{ id, reason }] };
      onError(error, event);
      return { retry: [{ id, reason }] };
    } finally {
      const tookMs = Math.round(performance.now() - began);
      if (ackTimeoutMs > 0 && tookMs > ackTimeoutMs)
        warn(
          `the handler of ${name} took ${tookMs} ms for ${raw.streamId}@${raw.version} and exceeded the ack timeout ` +
            `of ${ackTimeoutMs} ms, so the store ignores its result; raise ackTimeoutMs of the subscription, or ` +
            "shorten the handler",
        );
    }
  };
  const subscription = { kind: { case: "name", value: name } } as const;
  const open = { subscription, consumer, upcast, pull: true, keyWindow: PREFETCH_EVENTS_MAX };
  const request = { message: { case: "open", value: open } } as const;
  let hasLeft = false;
  let prefetchPause = 0;
  for (let resumed = false; !connection.isStopped(signal); resumed = true) {
    // The signal must not cancel an open call, because the results of running handlers would be lost.
    const opening = new AbortController();
    let stop = () => opening.abort();
    const onAbort = () => stop();
    signal?.addEventListener("abort", onAbort);
    try {
      const { call, first } = await reopen(
        connection,
        v1.Subscriptions.method.consume,
        request,
        { signal: opening.signal, resumed, immediately: hasLeft },
        onError,
      );
      const opened = first.message.case === "opened" ? first.message.value : undefined;
      const definition = opened?.subscription?.definition ?? create(v1.SubscriptionDefinitionSchema);
      ackTimeoutMs = definition.ackTimeoutMs;
      const window = new Window(definition, concurrency, call);
      window.prefetchPause = prefetchPause;
      const keyWindow = chooseKeyWindow(definition, concurrency);
      if (keyWindow !== open.keyWindow) window.handBack();
      open.keyWindow = keyWindow;
      const consumption: Consumption = new Consumption(call, window, handle, connection.url.timeoutMs);
      stop = () => consumption.stop();
      hasLeft = await consumption.run(untilCaughtUp);
      prefetchPause = window.prefetchPause;
      if (hasLeft && !window.needsNewCall) return;
    } catch (error) {
      if (!connection.isStopped(opening.signal)) throw error;
    } finally {
      signal?.removeEventListener("abort", onAbort);
    }
  }
}

/** Runs the handlers for one call of `Consume`. */
class Consumption {
  readonly #running = new Set<Promise<void>>();
  #over = false;
  /** Set when the last request is sent. It limits the wait for the node's confirmation. */
  #leaving: NodeJS.Timeout | undefined;
  #fatal: { error: unknown } | undefined;

  constructor(
    private readonly call: ConsumeCall,
    private readonly window: Window,
    private readonly handle: Handle,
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
    for (const delivery of this.window.advance(performance.now())) {
      const followsSettle = followsHandler && !this.window.hasUnsentAcks;
      const handled: Promise<void> = this.#runHandler(delivery, followsSettle).then(() => {
        this.#running.delete(handled);
      });
      this.#running.add(handled);
    }
    if (!this.window.hasLeft || this.#leaving) return;
    const error = new UnavailableError("the node did not end the call", { retryable: true });
    this.#leaving = setTimeout(() => this.call.cancel(error), this.timeoutMs);
  }

  async #runHandler(delivery: v1.Delivery, followsSettle: boolean): Promise<void> {
    // Handlers that never wait would keep gRPC from sending the results.
    if (followsSettle) for (let turn = 0; turn < SEND_LOOP_ITERATIONS; turn++) await setImmediate();
    try {
      const failure = await this.handle(delivery);
      this.window.finish(delivery, failure, performance.now());
    } catch (error) {
      this.#fatal ??= { error };
      this.window.abandon(delivery);
    }
    this.#advance(true);
  }
}
