import { fromBinary } from "@bufbuild/protobuf";
import { checkKeys, checkList, checkType, encode, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { AppendConditionFailedError, OutcomeUnknownError, WrongExpectedVersionError } from "./errors.js";
import { dateOf, encodeEvent, type EventBody, type NewEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { timeLeftMs } from "./multiplexer.js";
import { retryNumbered } from "./retry.js";
import { encodeQuery, type Query } from "./selection.js";
import { hadNoEffect } from "./status.js";

/** The state that a stream must have before an append. A number is its last version. */
export type Expect = bigint | number | "no-stream" | "exists" | "any";

/** Refuses an append if a matching event exists. */
export interface Condition {
  query: Query;
  /** The `nextPosition` of the read on which the append is based. Default: all events are checked. */
  fromPosition?: bigint | number;
  /** Checks only readable events. Otherwise truncated and scavenged events match too. */
  acceptIncomplete?: boolean | undefined;
}

export type AppendOptions = Abortable &
  ({ expect: Expect; condition?: Condition } | { expect?: Expect; condition: Condition });

export interface AppendManyOptions extends Abortable {
  condition?: Condition;
}

export interface StreamAppend<E extends EventBody = EventBody> {
  stream: string;
  events: readonly NewEvent<E>[];
  /** Required unless the append has a condition. */
  expect?: Expect;
}

export interface AppendedMany {
  /** The new last version of each stream. */
  versions: Map<string, bigint>;
  firstPosition: bigint;
  lastPosition: bigint;
  eventIds: string[];
  storedAt: Date;
  /** The same time in microseconds since 1970 UTC. */
  epochUs: bigint;
}

export interface Appended extends Omit<AppendedMany, "versions"> {
  /** The new last version of the stream. */
  version: bigint;
}

export async function append(
  connection: Connection,
  stream: string,
  events: readonly NewEvent[],
  options: AppendOptions,
): Promise<Appended> {
  checkKeys("options", options, ["expect", "condition", "signal"]);
  const { expect, ...rest } = options;
  const { versions, ...appended } = await appendMany(connection, [{ stream, events, expect }], rest);
  return { version: versions.get(stream) ?? -1n, ...appended };
}

export async function appendMany(
  connection: Connection,
  parts: readonly StreamAppend[],
  options: AppendManyOptions,
): Promise<AppendedMany> {
  checkKeys("options", options, ["condition", "signal"]);
  checkList("appends", parts);
  const { condition, signal } = options;
  if (condition !== undefined) checkKeys("condition", condition, ["query", "fromPosition", "acceptIncomplete"]);
  checkType("condition.acceptIncomplete", condition?.acceptIncomplete ?? false, "boolean");
  const appends = parts.map((part, index) => {
    checkKeys(`appends[${index}]`, part, ["stream", "events", "expect"]);
    checkList("events", part.events);
    const kind = encodeExpect(condition && part.expect === undefined ? "any" : part.expect);
    const events = part.events.map((event, index) => encodeEvent(event, index, connection.encoder));
    return { streamId: part.stream, expectation: { kind }, events };
  });
  const request = encode(v1.AppendRequestSchema, {
    appends,
    condition: condition && {
      query: encodeQuery(condition.query),
      fromPosition: integer("condition.fromPosition", condition.fromPosition ?? 0),
      acceptIncomplete: condition.acceptIncomplete ?? false,
    },
  });
  const eventIds = appends.flatMap(({ events }) => events.map((event) => event.eventId));
  let uncertain = false;
  // A repetition has the same ids, but may have other times or metadata.
  const appending = retryNumbered(connection, v1.AppendRequestSchema, eventIds[0] ?? "", signal, (options) =>
    attemptAppend(connection, request, options).catch((error: unknown) => {
      uncertain ||= signal?.aborted === true || !hadNoEffect(error);
      throw error;
    }),
  );
  const { streams, firstPosition, lastPosition, epochUs } = await appending.catch((error: unknown) => {
    throw uncertain && !excludesEarlierAttempts(error) ? new OutcomeUnknownError(eventIds, error) : error;
  });
  const versions = new Map(streams.map((stream) => [stream.streamId, stream.lastVersion]));
  return { versions, firstPosition, lastPosition, eventIds, storedAt: dateOf(epochUs), epochUs };
}

async function attemptAppend(
  connection: Connection,
  request: Uint8Array,
  options: Abortable & { timeoutMs: number; attempt: string },
): Promise<v1.AppendResponse> {
  const began = performance.now();
  const result = await connection.multiplexer.exchange("append", request, options);
  if (result) return fromBinary(v1.AppendResponseSchema, result);
  const timeoutMs = timeLeftMs(options.timeoutMs, began);
  return connection.unary(v1.Streams.method.append, request, { ...options, timeoutMs });
}

/**
 * The store recognises a retry before it checks for conflicts, so a conflict proves that no attempt is stored. A delayed
 * attempt has the same conflict, unless the stream has yet to reach the expected state.
 */
function excludesEarlierAttempts(error: unknown): boolean {
  if (error instanceof WrongExpectedVersionError) return error.actual > Number(error.values.expected);
  return error instanceof AppendConditionFailedError;
}

export function encodeExpect(expect: Expect | undefined): v1.Expectation["kind"] {
  if (expect === "exists") return { case: "streamExists", value: true };
  if (expect === "no-stream") return { case: "version", value: -1n };
  if (expect === "any") return { case: "version", value: -2n };
  if (typeof expect === "bigint" || typeof expect === "number")
    return { case: "version", value: integer("expect", expect) };
  throw invalid("expect", expect, 'a version, "no-stream", "exists" or "any"; only a condition can replace it');
}
