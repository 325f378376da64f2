import { AsyncResource } from "node:async_hooks";
import type { AttemptOptions, Connection } from "./connection.js";
import { UnavailableError } from "./errors.js";
import * as v1 from "./gen/v1.js";
import { ITEM_BYTES_MAX, MULTIPLEX_IDLE_MS, MULTIPLEX_LIFETIME_MS } from "./limits.js";
import { MultiplexSchedule } from "./multiplex-schedule.js";
import { MultiplexedCall, type MultiplexStream } from "./multiplexed-call.js";
import { findTraceParent } from "./trace.js";

/**
 * Sends the short requests of a busy client as items of one call, which costs much less than a call for each. No
 * request waits for that call: until the node has confirmed it, and whenever it fails, requests use single calls.
 */
export class Multiplexer {
  readonly #connection: Connection;
  readonly #schedule = new MultiplexSchedule();
  /** A call must not become part of the trace of the request that has opened it. */
  readonly #scope = new AsyncResource("reckon.Multiplexer");
  #current: MultiplexedCall | undefined;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Makes one attempt of a request, and returns its encoded result. Undefined: it needs a single call. */
  exchange(
    kind: "append" | "read",
    request: Uint8Array,
    { signal, timeoutMs, attempt = "" }: AttemptOptions & { timeoutMs: number },
  ): Promise<Uint8Array | undefined> | undefined {
    if (!this.#connection.url.multiplex || request.length > ITEM_BYTES_MAX || signal?.aborted) return undefined;
    if (this.#schedule.countRequest(performance.now())) void this.#scope.runInAsyncScope(() => this.#run());
    const call = this.#current;
    if (!call?.takes(kind)) return undefined;
    const traceparent = call.isTraced ? findTraceParent() : "";
    // The tracer would give a single call a context that is unknown here.
    if (traceparent === undefined) return undefined;
    return new Promise((resolve, reject) => {
      const finish = () => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
      };
      const fail = (error: unknown) => {
        finish();
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- a signal may have any reason
        reject(error);
      };
      const succeed = (result: Uint8Array | undefined) => {
        finish();
        resolve(result);
      };
      const abort = () => fail(signal?.reason);
      const timer = setTimeout(() => fail(this.#expire(call)), timeoutMs);
      signal?.addEventListener("abort", abort);
      const item: v1.MultiplexedItem = {
        $typeName: "reckon.v1.MultiplexedItem",
        request: { case: kind, value: request },
        timeoutMs: Math.ceil(timeoutMs),
        traceparent,
        attempt,
      };
      call.submit(item, { resolve: succeed, reject: fail });
    });
  }

  #expire({ stream }: MultiplexedCall): UnavailableError {
    const error = new UnavailableError(`${stream.endpoint} did not answer in time`, { retryable: true });
    stream.recordFailure(error);
    this.#recordFailure();
    return error;
  }

  #recordFailure(): void {
    this.#schedule.recordFailure(performance.now());
    this.#current?.close();
  }

  /** Runs one call to its end. */
  async #run(): Promise<void> {
    let stream: MultiplexStream | undefined;
    let call: MultiplexedCall | undefined;
    let cause: unknown = "the node has ended it";
    let timer = setTimeout(() => stream?.cancel(), MULTIPLEX_LIFETIME_MS).unref();
    try {
      const timeoutMs = MULTIPLEX_LIFETIME_MS + this.#connection.url.timeoutMs;
      stream = this.#connection.start(v1.Multiplexer.method.multiplex, new Uint8Array(), { timeoutMs });
      const first = await stream.next();
      clearTimeout(timer);
      if (first && first.declinedFrom === undefined) {
        call = new MultiplexedCall(stream, first.traced);
        timer = closeWhenIdleOrOld(call);
        this.#use(call);
        for (let response; (response = await stream.next());) await call.deliver(response);
      }
    } catch (error) {
      cause = error;
    }
    clearTimeout(timer);
    stream?.cancel();
    call?.close();
    if (call && !call.hasUnanswered) {
      this.#schedule.recordSuccess(performance.now());
      return;
    }
    this.#recordFailure();
    call?.abandon(cause, this.#connection.isStopped(undefined));
  }

  #use(call: MultiplexedCall): void {
    if (this.#schedule.isPaused(performance.now())) {
      call.close();
      return;
    }
    this.#current?.close();
    this.#current = call;
  }
}

/** An open call would keep the process alive. */
function closeWhenIdleOrOld(call: MultiplexedCall): NodeJS.Timeout {
  const expiresAt = performance.now() + MULTIPLEX_LIFETIME_MS;
  let submitted = 0;
  return setInterval(() => {
    if (call.submitted === submitted || performance.now() >= expiresAt) call.close();
    submitted = call.submitted;
  }, MULTIPLEX_IDLE_MS).unref();
}

/** The time for the single call of a request that may have waited as an item. */
export function timeLeftMs(timeoutMs: number, began: number): number {
  return Math.max(timeoutMs - Math.floor(performance.now() - began), 1);
}
