// Which events a call selects, and which of them its answer lacks.

import { types } from "node:util";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { checkKeys, checkList, integer, invalid, microseconds } from "./check.js";
import { IncompleteHistoryError } from "./errors.js";
import type * as v1 from "./gen/v1.js";

/** Matches an event that has one of the types and all of the tags of at least one item. */
export type Query = { types?: string[]; tags?: string[] }[];

/** Matches an event that matches every field. */
export interface Filter {
  /** One of these types. */
  types?: string[];
  /** All of these tags. */
  tags?: string[];
  query?: Query;
  streamPrefix?: string;
  /** With `*` and `?`. */
  streamPattern?: string;
  /** CEL, such as `event.data.total > 100`. */
  expression?: string;
  /** Further terms in the form of the protocol, such as negations and partitions. */
  terms?: MessageInitShape<typeof v1.FilterTermSchema>[];
}

/** Where to begin, inclusive. A number is a version for one stream, and a position otherwise. */
export type From = "start" | "end" | bigint | number | Date;

/** Selected events that an answer may lack. */
export type Lack =
  /** Removed before the call. A call for several streams sets only `position`, that of one missing event. */
  | { kind: "removed"; firstVersion: bigint; deleted: boolean; archived: boolean; position?: bigint }
  /** Removed events that the store has found after the beginning of the call. */
  | { kind: "overtaken" }
  /** The start is after the end of the store. */
  | { kind: "futurePositions"; positions: bigint }
  /** The start of a follower is after the end of its stream. */
  | { kind: "futureVersions"; versions: bigint }
  /** The expression of the filter could not be evaluated. After a broken connection, some may count twice. */
  | { kind: "filterFailures"; events: bigint; missingFields: bigint; firstPosition: bigint };

export interface LackOptions {
  /**
   * Called before the events that follow. If it throws, the call fails. Default: a read or follower throws an
   * `IncompleteHistoryError`, and `createSubscription` emits a process warning.
   */
  onLack?: ((lack: Lack) => void) | undefined;
  /** Called if the store cannot tell whether a removed event was selected. This is not an error. */
  onDoubt?: (() => void) | undefined;
}

/** Any message of the store that can report a lack. */
type LackFields = Partial<
  Pick<v1.LeftOut, "removed" | "futurePositions" | "futureVersions"> &
    Pick<v1.EventBatch, "overtaken" | "filterFailures" | "doubt">
>;

const LACK_TEXTS: Record<Lack["kind"], string> = {
  removed: "events that were removed",
  overtaken: "events that were removed before the call has reached them",
  futurePositions: "the events before its start, which is after the end of the store",
  futureVersions: "the events before its start, which is after the end of the stream",
  filterFailures: "events for which the filter could not be evaluated",
};

/** Returns a function that passes the lacks in a message to the caller. `from` is the start of the message's call. */
export function lackReporter(
  subject: string,
  { onLack, onDoubt }: LackOptions,
): (message: LackFields | undefined, from?: v1.ReadFrom["kind"]) => void {
  const report =
    onLack ??
    ((lack: Lack) => {
      throw new IncompleteHistoryError(describeLack(subject, lack));
    });
  return ({ removed, overtaken, futurePositions, futureVersions, filterFailures, doubt } = {}, from) => {
    if (doubt) onDoubt?.();
    // A deleted and reused stream is a new stream, unless the call starts at a version of the deleted one.
    if (removed && (!removed.deleted || (from?.case === "at" && from.value < removed.firstVersion))) {
      const { firstVersion, deleted, archived, position } = removed;
      report({ kind: "removed", firstVersion, deleted, archived, ...(position !== undefined && { position }) });
    }
    if (overtaken) report({ kind: "overtaken" });
    if (futurePositions) report({ kind: "futurePositions", positions: futurePositions });
    if (futureVersions) report({ kind: "futureVersions", versions: futureVersions });
    if (filterFailures) {
      const { events, missingFields, firstPosition } = filterFailures;
      report({ kind: "filterFailures", events, missingFields, firstPosition });
    }
  };
}

export function nameLack(lack: Lack): string {
  return LACK_TEXTS[lack.kind] + ("position" in lack ? `, such as the one at position ${lack.position}` : "");
}

export function describeLack(subject: string, lack: Lack): string {
  return `${subject} may lack ${nameLack(lack)}; pass a function as onLack to accept that`;
}

export function encodeQuery(query: Query): { items: Query } {
  checkList("query", query);
  return { items: query };
}

export function encodeFilter(filter: Filter = {}): MessageInitShape<typeof v1.FilterSchema> | undefined {
  checkKeys("filter", filter, ["types", "tags", "query", "streamPrefix", "streamPattern", "expression", "terms"]);
  const { types, tags, query } = filter;
  for (const name of ["types", "tags", "terms"] as const)
    if (filter[name] !== undefined) checkList(`filter.${name}`, filter[name]);
  const terms = [...(filter.terms ?? [])];
  if (types) terms.push({ kind: { case: "types", value: { types } } });
  if (tags) terms.push({ kind: { case: "tags", value: { tags, all: true } } });
  if (query !== undefined) terms.push({ kind: { case: "query", value: encodeQuery(query) } });
  for (const name of ["streamPrefix", "streamPattern", "expression"] as const) {
    const value = filter[name];
    if (value !== undefined) terms.push({ kind: { case: name, value } });
  }
  return terms.length > 0 ? { terms } : undefined;
}

/** The store has recorded all events after 1970, so 0 selects the same ones as any earlier time. */
export function firstMicrosecond(field: string, time: Date): bigint {
  const first = microseconds(field, time);
  return first < 0n ? 0n : first;
}

/** A `Date` stands for a whole millisecond, so that an upper bound includes each event with that `storedAt`. */
export function lastMicrosecond(field: string, time: Date): bigint {
  const first = microseconds(field, time);
  return first < 0n ? 0n : first + 999n;
}

export function encodeFrom(from: From): Exclude<v1.ReadFrom["kind"], { case: undefined }> {
  if (from === "start" || from === "end") return { case: from, value: true };
  if (types.isDate(from)) return { case: "timeUs", value: firstMicrosecond("from", from) };
  if (typeof from === "string") throw invalid("from", from, '"start", "end", a number or a Date');
  return { case: "at", value: integer("from", from) };
}
