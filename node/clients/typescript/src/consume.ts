import { hostname } from "node:os";
import { types } from "node:util";
import { create } from "@bufbuild/protobuf";
import { checkKeys, checkType, integer, invalid, milliseconds } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { Consumption, type Runner } from "./consumption.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import { encodeFailure, explain, Park, Retry } from "./failure.js";
import * as v1 from "./gen/v1.js";
import { BATCH_EVENTS_DEFAULT, CONCURRENCY_MAX, EXTEND_MS_DEFAULT, PREFETCH_EVENTS_MAX } from "./limits.js";
import { reopen } from "./retry.js";
import { warn, warnThrottled } from "./warnings.js";
import { chooseKeyWindow, Window } from "./window.js";

export interface Delivery {
  /** How many times the event has been delivered, including this time. */
  attempt: number;
  /** The event was parked before. */
  replayed: boolean;
  /** Aborts when the consumer gives up the handler: see `extendForMs`. A consumer always sets it. */
  readonly signal?: AbortSignal;
}

/** Returning acknowledges the event. Throwing `Park` parks it, and any other error retries it. */
export type Handler<E extends EventBody = EventBody> = (event: RecordedEvent<E>, delivery: Delivery) => unknown;

/** Like `Handler`, for at least one event. Both arrays have the same order. */
export type BatchHandler<E extends EventBody = EventBody> = (
  events: RecordedEvent<E>[],
  deliveries: Delivery[],
) => unknown;

export interface ConsumeOptions extends Abortable {
  /** How many handlers run at the same time, each for another key. Default: 1. */
  concurrency?: number | undefined;
  /** How long a handler may run beyond the ack timeout. Then its event is retried. Default: 10 minutes. */
  extendForMs?: number | undefined;
  /** Ends when all stored events are acknowledged, parked, or at other consumers. */
  untilCaughtUp?: boolean | undefined;
  /** The name that the store displays. Default: the host name. */
  consumer?: string | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /** Delivers an event whose upcast fails. Otherwise the store parks it. */
  acceptUnconverted?: boolean | undefined;
  /**
   * Called when a handler fails, and without an event when the call could not be reopened within the timeout. The
   * consumer continues unless this throws. Default: a process warning.
   */
  onError?: ((error: unknown, event?: RecordedEvent) => void) | undefined;
}

export interface ConsumeBatchesOptions extends Omit<ConsumeOptions, "concurrency"> {
  /** The most events in a batch. Default: 100. */
  maxEvents?: number | undefined;
}

const OPTIONS = [
  "extendForMs",
  "untilCaughtUp",
  "consumer",
  "upcast",
  "acceptUnconverted",
  "onError",
  "signal",
] as const;

export async function consume<E extends EventBody>(
  connection: Connection,
  name: string,
  handler: Handler<E>,
  options: ConsumeOptions,
): Promise<void> {
  checkKeys("options", options, ["concurrency", ...OPTIONS]);
  checkHandler(handler);
  return run<E>(connection, name, ([event], [delivery]) => event && delivery && handler(event, delivery), 1, options);
}

export async function consumeBatches<E extends EventBody>(
  connection: Connection,
  name: string,
  handler: BatchHandler<E>,
  options: ConsumeBatchesOptions,
): Promise<void> {
  checkKeys("options", options, ["maxEvents", ...OPTIONS]);
  checkHandler(handler);
  const batchMax = Number(integer("maxEvents", options.maxEvents ?? BATCH_EVENTS_DEFAULT, 1, CONCURRENCY_MAX));
  return run(connection, name, handler, batchMax, options);
}

async function run<E extends EventBody>(
  connection: Connection,
  name: string,
  handler: BatchHandler<E>,
  batchMax: number,
  options: ConsumeOptions,
): Promise<void> {
  const { signal, upcast, acceptUnconverted, untilCaughtUp = false, consumer = hostname() } = options;
  checkType("untilCaughtUp", untilCaughtUp, "boolean");
  const concurrency = Number(integer("concurrency", options.concurrency ?? 1, 1, CONCURRENCY_MAX));
  const extendForMs = milliseconds("extendForMs", options.extendForMs ?? EXTEND_MS_DEFAULT);
  const onError =
    options.onError ??
    ((error: unknown, event?: RecordedEvent) => {
      const problem = event ? `failed on ${event.stream}@${event.version}` : "keeps trying";
      warn(`the consumer of ${name} ${problem}: ${explain(error)}`);
    });
  const runner: Runner = {
    async handle(batch, cancellation) {
      const events = batch.flatMap(({ event }) => (event ? [decodeEvent<E>(event)] : []));
      if (events.length < batch.length) return { retry: [{ id: batch[0].id, reason: "the delivery has no event" }] };
      const [first] = events;
      // Node creates a signal at its first use, which is slow.
      const deliveries = batch.map(({ attempt, replayed }) => ({
        attempt,
        replayed,
        get signal() {
          return cancellation.signal;
        },
      }));
      let result;
      try {
        result = await complete(handler(events, deliveries));
      } catch (error) {
        if (!(error instanceof Park || error instanceof Retry || cancellation.signal.aborted)) onError(error, first);
        return encodeFailure(batch[0].id, error);
      }
      if (isGenerator(result)) throw invalid("the result of the handler", result, "from a function without yield");
      return undefined;
    },
    reportHung: ({ event }, error) => onError(error, event && decodeEvent(event)),
    reportOverrun: ({ event = create(v1.EventSchema) }, overrunMs) =>
      warn(
        `the handler of ${name} failed to stop for ${event.streamId}@${event.version}: it ran ${overrunMs} ms beyond ` +
          "its cancellation, so its effects may be out of order",
      ),
    reportDisconnected: ({ event = create(v1.EventSchema) }) =>
      warnThrottled(
        `a handler of ${name} outlasted its call, so its event is delivered again; ` +
          "another consumer may have continued its key",
        `${event.streamId}@${event.version}`,
      ),
    reportLate: ({ event = create(v1.EventSchema) }, tookMs, ackTimeoutMs) =>
      warn(
        `the handler of ${name} took ${tookMs} ms for ${event.streamId}@${event.version} and exceeded the ack timeout ` +
          `of ${ackTimeoutMs} ms, so the store ignores its result; raise the subscription's ` +
          "ackTimeoutMs, and do not block the event loop",
      ),
  };
  const subscription = { kind: { case: "name", value: name } } as const;
  const open = {
    subscription,
    consumer,
    upcast,
    acceptUnconverted,
    pull: true,
    extendsTimeouts: true,
    keyWindow: PREFETCH_EVENTS_MAX,
  };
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
      const opened = first.message.case === "opened" ? first.message.value : create(v1.ConsumerOpenedSchema);
      const window = new Window(opened, { concurrency, batchMax, extendForMs }, call);
      window.prefetchPause = prefetchPause;
      const keyWindow = chooseKeyWindow(window.definition, concurrency);
      if (keyWindow !== open.keyWindow) window.handBack();
      open.keyWindow = keyWindow;
      const consumption: Consumption = new Consumption(call, window, runner, connection.url.timeoutMs);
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

function checkHandler(handler: unknown): void {
  checkType("handler", handler, "function");
  if (types.isGeneratorFunction(handler)) throw invalid("handler", handler, "a function without yield");
}

/** Also waits for an array of promises, as from `events.map(async ...)`. All must end before a retry. */
async function complete(work: unknown): Promise<unknown> {
  const result = await work;
  if (Array.isArray(result))
    for (const item of await Promise.allSettled(result)) if (item.status === "rejected") throw item.reason;
  return result;
}

/** Includes the generators that a compiler emulates. Calling a generator function does not run its body. */
function isGenerator(result: unknown): boolean {
  const methods = Object(result) as Partial<Generator>;
  return typeof methods.next === "function" && typeof methods.throw === "function";
}
