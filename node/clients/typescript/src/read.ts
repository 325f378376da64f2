import { create } from "@bufbuild/protobuf";
import { checkKeys, checkType, encode, integer, invalid } from "./check.js";
import type { Abortable, Call, Connection } from "./connection.js";
import { InvalidArgumentError, ReckonError } from "./errors.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { timeLeftMs } from "./multiplexer.js";
import { backOff, open, openOnce, retry } from "./retry.js";
import type { ReadRevisions } from "./revisions.js";
import {
  encodeFilter,
  encodeFrom,
  firstMicrosecond,
  lackReporter,
  lastMicrosecond,
  type Filter,
  type From,
  type LackOptions,
} from "./selection.js";
import { decodeShortRead, type WholeRead } from "./short-read.js";
import { isTransient } from "./status.js";

export interface ReadOptions extends Abortable, LackOptions {
  /** Default: the start, or the end for a backward read. */
  from?: From | undefined;
  /** Only events with this `storedAt` or a later one, in either direction. */
  since?: Date | undefined;
  /** Only events with this `storedAt` or an earlier one, in either direction. */
  until?: Date | undefined;
  backward?: boolean | undefined;
  /** The maximum number of events, at least 1. */
  limit?: bigint | number | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /** Returns an event whose upcast fails, instead of throwing `UPCAST_FAILED`. */
  acceptUnconverted?: boolean | undefined;
  /** Which writes the read reflects. Default: "linearizable", all acknowledged ones. */
  consistency?: "linearizable" | "stale" | { atLeastPosition: bigint | number } | undefined;
}

type Source = { stream: string; revisions?: ReadRevisions } | { filter: Filter };
type Header = v1.ReadHeader | v1.ReadAllHeader;
type ReadCall = Pick<Call<never, typeof v1.ReadResponseSchema | typeof v1.ReadAllResponseSchema>, "next" | "cancel">;

interface OpenedRead {
  call: ReadCall;
  first: v1.ReadResponse | v1.ReadAllResponse;
}

/** The events that existed when the iteration began. After a broken connection, it continues at the same point. */
export class Reading<E extends EventBody = EventBody> implements AsyncIterable<RecordedEvent<E>> {
  readonly #connection: Connection;
  readonly #source: Source;
  readonly #options: ReadOptions;
  #started = false;
  /** The header of the first call. It bounds all later calls. */
  #header: Header | undefined;
  /** Where the next call begins. */
  #from: v1.ReadFrom["kind"];
  #left: bigint | undefined;
  readonly #sinceUs: bigint | undefined;
  readonly #untilUs: bigint | undefined;
  /** A bound of time can skip versions before the first event. */
  #maySkip: boolean;

  constructor(connection: Connection, source: Source, options: ReadOptions) {
    checkKeys("options", options, [
      "from",
      "since",
      "until",
      "backward",
      "limit",
      "upcast",
      "acceptUnconverted",
      "consistency",
      "onLack",
      "onDoubt",
      "signal",
    ]);
    const { backward = false, from = backward ? "end" : "start", since, until, limit } = options;
    checkType("backward", backward, "boolean");
    this.#connection = connection;
    this.#source = source;
    this.#options = { ...options };
    this.#from = encodeFrom(from);
    this.#left = limit === undefined ? undefined : integer("limit", limit, 1);
    this.#sinceUs = since === undefined ? undefined : firstMicrosecond("since", since);
    this.#untilUs = until === undefined ? undefined : lastMicrosecond("until", until);
    if (since && until && since > until) throw invalid("since", since, `at most until, ${until.toISOString()}`);
    this.#maySkip = since !== undefined || until !== undefined;
  }

  /** The read reflects all writes below this position. Available once the iteration has begun. */
  get nextPosition(): bigint {
    if (!this.#header) throw new InvalidArgumentError("nextPosition is unknown before the iteration");
    return this.#header.nextPosition;
  }

  /** The last version of the stream, whatever range was read. Available once the iteration has begun. */
  get lastVersion(): bigint {
    if (this.#header && "lastVersion" in this.#header) return this.#header.lastVersion;
    throw new InvalidArgumentError("lastVersion is unknown before the iteration, and for readAll");
  }

  async toArray(): Promise<RecordedEvent<E>[]> {
    const events = [];
    for await (const event of this) events.push(event);
    return events;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<RecordedEvent<E>, void> {
    for await (const events of this.#batches()) for (const event of events) yield event;
  }

  /** @internal Passes each event to a synchronous function. A promise for each event would cost as much as its JSON. */
  static async visit<E extends EventBody>(
    reading: Reading<E>,
    visit: (event: RecordedEvent<E>) => void,
  ): Promise<void> {
    for await (const events of reading.#batches()) for (const event of events) visit(event);
  }

  /** Each batch must be iterated to its end before the next one. */
  async *#batches(): AsyncGenerator<Iterable<RecordedEvent<E>>, void> {
    if (this.#started) throw new InvalidArgumentError("a read can be iterated only once");
    this.#started = true;
    const ofStream = "stream" in this.#source;
    const report = lackReporter(
      "stream" in this.#source ? `the read of ${this.#source.stream}` : "the read of all streams",
      this.#options,
    );
    const requested = this.#from;
    for await (const message of this.#messages()) {
      report(message, requested);
      if (!("events" in message)) continue;
      if ("stream" in this.#source) this.#source.revisions?.report(message.upcastRevisions);
      yield this.#advance(message, report);
    }
    report({ overtaken: ofStream && this.#knowsNext && !this.#endsByTime && !this.#isComplete() });
  }

  /** Returns the events of a batch, and moves the start of the next call past each. */
  *#advance(batch: v1.EventBatch, report: ReturnType<typeof lackReporter>): Generator<RecordedEvent<E>, void> {
    const { signal, backward } = this.#options;
    const ofStream = "stream" in this.#source;
    const end = this.#end;
    for (const event of batch.events) {
      const key = ofStream ? event.version : event.position;
      if (key >= end) continue;
      // For one stream, only the versions show that events were removed during the read.
      if (ofStream && this.#knowsNext && key !== this.#from.value) report({ overtaken: true });
      this.#maySkip = false;
      this.#from = { case: "at", value: backward ? key - 1n : key + 1n };
      if (this.#left !== undefined) this.#left--;
      signal?.throwIfAborted();
      yield decodeEvent(event);
    }
    if (batch.continueAt !== undefined) this.#from = { case: "at", value: batch.continueAt };
  }

  /** The read covers the versions or positions from `#start` to below `#end`. */
  get #start(): bigint {
    const first = this.#header && "firstVersion" in this.#header ? this.#header.firstVersion : 0n;
    return first < 0n ? this.#end : first;
  }

  get #end(): bigint {
    return "stream" in this.#source ? this.lastVersion + 1n : this.nextPosition;
  }

  /** Whether `#from` is the version of the next event of a stream. */
  get #knowsNext(): boolean {
    return this.#from.case === "at" && !this.#maySkip;
  }

  /** The header does not say at which version such a read must end. */
  get #endsByTime(): boolean {
    return "stream" in this.#source && (this.#options.backward ? this.#sinceUs : this.#untilUs) !== undefined;
  }

  #isComplete(): boolean {
    const from = this.#from;
    return this.#left === 0n || (from.case === "at" && (from.value < this.#start || from.value >= this.#end));
  }

  /** Returns the first header, and the batches of as many calls as needed. */
  async *#messages(): AsyncGenerator<Header | v1.EventBatch, void> {
    const { timeoutMs } = this.#connection.url;
    let stall: { since: number; rounds: number } | undefined;
    do {
      const opened = await this.#open();
      if ("header" in opened) {
        this.#begin(opened.header);
        yield opened.header;
        if (opened.batch) yield opened.batch;
        return;
      }
      const { call, first } = opened;
      try {
        if (first.message.case !== "header") throw new ReckonError("the first message of a read is not its header");
        if (!this.#header) {
          this.#begin(first.message.value);
          yield first.message.value;
        }
        const began = this.#from;
        const hasNewRemoval = (first.message.value.removed?.firstVersion ?? 0n) > this.#start;
        if (hasNewRemoval && !this.#knowsNext) yield overtakenBatch();
        for (let answer; (answer = await call.next(timeoutMs)); stall = undefined) {
          if (answer.message.case === "events") yield answer.message.value;
        }
        if (!this.#endsByTime || !this.#knowsNext || this.#isComplete()) return;
        // The bound or a removal has ended the call. The header of a further call tells which.
        if (this.#from !== began) continue;
        if (hasNewRemoval) yield overtakenBatch();
        return;
      } catch (error) {
        stall ??= { since: performance.now(), rounds: 0 };
        if (!isTransient(error) || performance.now() - stall.since > timeoutMs) throw error;
      } finally {
        call.cancel();
      }
      await backOff(++stall.rounds, this.#options.signal);
    } while (!this.#isComplete());
  }

  /** Replaces the start by the first version or position that the read can return. */
  #begin(header: Header): void {
    this.#header = header;
    const from = this.#from;
    if (this.#options.backward) {
      if (from.case === "end" || (from.case === "at" && from.value >= this.#end))
        this.#from = { case: "at", value: this.#end - 1n };
    } else if (from.case === "start" || (from.case === "at" && from.value < this.#start)) {
      this.#from = { case: "at", value: this.#start };
    }
  }

  #remainingRange() {
    const from = this.#from;
    const range = { startFrom: { kind: from }, sinceUs: this.#sinceUs, untilUs: this.#untilUs };
    if (!this.#header || !this.#options.backward || from.case !== "timeUs") return range;
    // A start before `since` selects nothing, but the store would refuse it as `untilUs`.
    if (from.value < (range.sinceUs ?? 0n)) return range;
    // Events that were appended after the first call must not use up the limit of a backward read from a time.
    range.startFrom.kind = encodeFrom(this.#end > 0n ? this.#end - 1n : 0n);
    if (range.untilUs === undefined || range.untilUs > from.value) range.untilUs = from.value;
    return range;
  }

  #open(): Promise<OpenedRead | WholeRead> {
    const { backward, upcast, acceptUnconverted, signal, consistency } = this.#options;
    const applied = this.#header?.nextPosition;
    const options = { signal, resumed: applied !== undefined, beganAt: applied };
    const range = {
      direction: backward ? v1.Direction.BACKWARD : v1.Direction.FORWARD,
      ...this.#remainingRange(),
      limit: this.#left,
      upcast,
      acceptUnconverted,
      // A node that lags must first apply all events that the first node had.
      consistency: { kind: encodeConsistency(applied ? { atLeastPosition: applied - 1n } : consistency) },
    };
    const connection = this.#connection;
    if ("filter" in this.#source)
      return open(
        connection,
        v1.Streams.method.readAll,
        { ...range, filter: encodeFilter(this.#source.filter) },
        options,
      );
    const { stream: streamId, revisions } = this.#source;
    const request = encode(v1.ReadRequestSchema, { streamId, revisionsOf: revisions?.requested, ...range });
    return retry<OpenedRead | WholeRead>(connection, options, async (timeoutMs) => {
      const began = performance.now();
      const result =
        !options.resumed && (await connection.multiplexer.exchange("read", request, { signal, timeoutMs }));
      return result
        ? decodeShortRead(result)
        : openOnce(connection, v1.Streams.method.read, request, options, timeLeftMs(timeoutMs, began));
    });
  }
}

function overtakenBatch(): v1.EventBatch {
  return create(v1.EventBatchSchema, { overtaken: true });
}

export function encodeConsistency(consistency: ReadOptions["consistency"] = "linearizable"): v1.Consistency["kind"] {
  if (consistency === "linearizable" || consistency === "stale") return { case: consistency, value: true };
  if (typeof consistency !== "object")
    throw invalid("consistency", consistency, '"linearizable", "stale" or { atLeastPosition }');
  checkKeys("consistency", consistency, ["atLeastPosition"]);
  return { case: "atLeastPosition", value: integer("atLeastPosition", consistency.atLeastPosition) };
}
