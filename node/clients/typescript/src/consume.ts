import { hostname } from "node:os";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { checkKeys, checkType, integer } from "./check.js";
import type { Abortable, Call, Connection } from "./connection.js";
import { describe, Park, UnavailableError, warn } from "./errors.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { CONCURRENCY_MAX, REASON_BYTES_MAX } from "./limits.js";
import { nextOrBroken, reopen } from "./retry.js";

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
type Settle = MessageInitShape<typeof v1.SettleSchema>;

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
  const concurrency = integer("concurrency", options.concurrency ?? 1, 1, CONCURRENCY_MAX);
  const onError =
    options.onError ??
    ((error: unknown, event?: RecordedEvent) => {
      const problem = event ? `failed on ${event.stream}@${event.version}` : "keeps trying";
      warn(`the consumer of ${name} ${problem}: ${describe(error)}`);
    });
  let ackTimeoutMs = 0n;
  const handle = async ({ id, attempt, replayed }: v1.Delivery, raw: v1.Event): Promise<Settle> => {
    const event = decodeEvent<E>(raw);
    const began = performance.now();
    try {
      await handler(event, { attempt, replayed });
      return { ack: [id] };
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
  const request = { message: { case: "open", value: { subscription, consumer, upcast, pull: true } } } as const;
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
        { signal: opening.signal, resumed },
        onError,
      );
      if (first.message.case === "opened")
        ackTimeoutMs = first.message.value.subscription?.definition?.ackTimeoutMs ?? 0n;
      const consumption = new Consumption(call, handle, untilCaughtUp, connection.url.timeoutMs);
      stop = () => consumption.stop();
      // After a retry, only a new call reports again that it has caught up.
      if ((await consumption.run(concurrency)) && !consumption.hasRetried) return;
    } catch (error) {
      if (!connection.isStopped(opening.signal)) throw error;
    } finally {
      signal?.removeEventListener("abort", onAbort);
    }
  }
}

/** One call of `Consume`. It requests one event for each free handler, so no event waits here for its ack timeout. */
class Consumption {
  hasRetried = false;
  /** The last handler of each key. The store redelivers an event whose handler exceeds the ack timeout. */
  readonly #running = new Map<string, Promise<void>>();
  #caughtUp = false;
  #stopping = false;
  #over = false;
  /** Set when the last request is sent. It limits the wait for the node's confirmation. */
  #leaving: NodeJS.Timeout | undefined;
  #failure: { error: unknown } | undefined;

  constructor(
    private readonly call: ConsumeCall,
    private readonly handle: (delivery: v1.Delivery, event: v1.Event) => Promise<Settle>,
    private readonly untilCaughtUp: boolean,
    private readonly timeoutMs: number,
  ) {}

  /** Returns after all handlers: true if the consumer has left and the store has its results, false if the call broke. */
  async run(concurrency: bigint): Promise<boolean> {
    let answer;
    try {
      this.#demand("add", concurrency);
      while ((answer = await nextOrBroken(this.call)) && answer !== "broken") {
        const { message } = answer;
        if (message.case === "deliveries") for (const delivery of message.value.deliveries) this.#start(delivery);
        this.#caughtUp ||= message.case === "caughtUp";
        this.#leaveIfDone();
      }
    } finally {
      this.#over = this.#stopping = true;
      clearTimeout(this.#leaving);
      this.call.cancel();
      await Promise.all(this.#running.values());
    }
    if (this.#failure) throw this.#failure.error;
    return answer !== "broken" && this.#leaving !== undefined;
  }

  stop(): void {
    this.#stopping = true;
    this.#demand("set", 0n);
    this.#leaveIfDone();
  }

  #start(delivery: v1.Delivery): void {
    const { event } = delivery;
    if (!event) return;
    const key = delivery.key || event.streamId;
    const handled: Promise<void> = Promise.resolve(this.#running.get(key))
      .then(async () => {
        if (!this.#stopping) this.#settle(await this.handle(delivery, event));
      })
      .catch((error: unknown) => {
        this.#failure ??= { error };
        this.stop();
      })
      .finally(() => {
        if (this.#running.get(key) === handled) this.#running.delete(key);
        this.#leaveIfDone();
        if (!this.#stopping) this.#demand("add", 1n);
      });
    this.#running.set(key, handled);
  }

  #leaveIfDone(): void {
    const isDone = this.#stopping || (this.untilCaughtUp && this.#caughtUp);
    if (!isDone || this.#running.size > 0 || this.#leaving || this.#over) return;
    this.#stopping = true;
    this.#settle({ restIsUnhandled: !this.#failure });
    this.call.end();
    const error = new UnavailableError("the node did not end the call", { retryable: true });
    this.#leaving = setTimeout(() => this.call.cancel(error), this.timeoutMs);
  }

  #demand(kind: "add" | "set", value: bigint): void {
    this.call.send({ message: { case: "demand", value: { kind: { case: kind, value } } } });
  }

  #settle(value: Settle): void {
    this.hasRetried ||= value.retry !== undefined;
    this.call.send({ message: { case: "settle", value } });
  }
}
