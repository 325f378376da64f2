import { setImmediate as nextIteration } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import type { Call } from "./connection.js";
import { describe, ReckonError, UnavailableError } from "./errors.js";
import * as v1 from "./gen/v1.js";
import { ANSWERS_PER_ITERATION, DECLINED_READS_MAX, ITEMS_IN_FLIGHT_MAX, MESSAGE_ITEMS_MAX } from "./limits.js";
import { errorOfFailure } from "./status.js";

export type MultiplexStream = Call<typeof v1.MultiplexRequestSchema, typeof v1.MultiplexResponseSchema>;

/** Receives the end of an item. */
export interface Waiting {
  /** Undefined: the node has declined the item. */
  resolve(result: Uint8Array | undefined): void;
  reject(error: unknown): void;
}

/** The items of one confirmed call, from their submission to their answers. */
export class MultiplexedCall {
  readonly #waiting = new Map<number, { isRead: boolean; waiting: Waiting }>();
  #unsent: v1.MultiplexedItem[] = [];
  #nextNumber = 0;
  #declinedReads = 0;
  #isClosed = false;

  /** `isTraced`: a tracer has added the header `traceparent` to the call. */
  constructor(
    readonly stream: MultiplexStream,
    readonly isTraced: boolean,
  ) {}

  get submitted(): number {
    return this.#nextNumber;
  }

  get hasUnanswered(): boolean {
    return this.#waiting.size > 0;
  }

  takes(kind: "append" | "read"): boolean {
    const isFutile = kind === "read" && this.#declinedReads >= DECLINED_READS_MAX;
    return !this.#isClosed && !isFutile && this.#waiting.size < ITEMS_IN_FLIGHT_MAX && this.stream.isCurrent();
  }

  /** The item leaves with all others of this iteration of the event loop. */
  submit(item: v1.MultiplexedItem, waiting: Waiting): void {
    this.#waiting.set(this.#nextNumber++, { isRead: item.request.case === "read", waiting });
    if (this.#unsent.push(item) === 1) setImmediate(() => this.#send());
    else if (this.#unsent.length === MESSAGE_ITEMS_MAX) this.#send();
  }

  /** Ends the requests after the submitted items. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#send();
    this.stream.end();
  }

  async deliver({ answers, leader, declinedFrom }: v1.MultiplexResponse): Promise<void> {
    if (leader) this.stream.followLeader(leader);
    for (const [index, { number, outcome }] of answers.entries()) {
      // The next requests of the first callers leave meanwhile, so that the node works beside this thread.
      if (index > 0 && index % ANSWERS_PER_ITERATION === 0) await nextIteration();
      const item = this.#waiting.get(Number(number));
      if (!item) continue;
      this.#waiting.delete(Number(number));
      if (item.isRead) this.#declinedReads = Math.max(0, this.#declinedReads + (outcome.case ? -1 : 1));
      if (outcome.case !== "failed") {
        item.waiting.resolve(outcome.value);
        continue;
      }
      const error = errorOfFailure(this.stream.endpoint, outcome.value);
      this.stream.recordFailure(error);
      item.waiting.reject(error);
    }
    if (declinedFrom === undefined) return;
    this.close();
    for (const [number, { waiting }] of this.#waiting) {
      if (number < declinedFrom) continue;
      this.#waiting.delete(number);
      waiting.resolve(undefined);
    }
  }

  /** Fails the unanswered items. The cause must not look like a refusal of an item, which may have taken effect. */
  abandon(cause: unknown, isClientClosed: boolean): void {
    const error = isClientClosed
      ? new ReckonError(describe(cause))
      : new UnavailableError(`the multiplexed call broke: ${describe(cause)}`, { retryable: true, cause });
    this.stream.recordFailure(error);
    for (const { waiting } of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
  }

  #send(): void {
    if (this.#unsent.length === 0) return;
    const request = create(v1.MultiplexRequestSchema);
    request.items = this.#unsent;
    this.#unsent = [];
    this.stream.sendEncoded(toBinary(v1.MultiplexRequestSchema, request));
  }
}
