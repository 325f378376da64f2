// Read, fold, decide and append, with a retry after a conflict.

import { types } from "node:util";
import { append, appendMany, type Appended, type AppendedMany, type Expect, type StreamAppend } from "./append.js";
import { checkKeys, checkList, checkType, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { DecisionSnapshots, type Fold, type Folded, type FoldStart } from "./decision-snapshots.js";
import { ConflictError, IncompleteHistoryError, NotFoundError } from "./errors.js";
import type { EventBody, NewEvent, RecordedEvent } from "./event.js";
import { DECIDE_ATTEMPTS_DEFAULT, DECIDE_ATTEMPTS_MAX } from "./limits.js";
import { Reading } from "./read.js";
import { RecentFolds } from "./recent.js";
import { backOff } from "./retry.js";
import { ReadRevisions } from "./revisions.js";
import { nameLack, type Lack, type Query } from "./selection.js";

/** The functions run again after each conflict, so they should have no side effects. */
export interface Decider<S, E extends EventBody, Output> extends Abortable {
  /** Creates the state before the first event. Each attempt gets its own, so `evolve` may change it in place. */
  initial: () => S;
  evolve: (state: S, event: RecordedEvent<E>) => S;
  /** Returns what to append, or an empty array. Its errors reach the caller. */
  decide: (state: S) => readonly Output[] | Promise<readonly Output[]>;
  /** After this number of conflicts, the last one is thrown. Default: 10. */
  attempts?: number | undefined;
  /** Decides although events are removed. */
  allowRemoved?: boolean | undefined;
  /** Decides although the data of events is erased. */
  allowErased?: boolean | undefined;
  /** Sets both. */
  allowIncomplete?: boolean | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /** Also folds events that do not reach the current version, and saves no snapshot of them. */
  acceptUnconverted?: boolean | undefined;
}

export interface StreamDecider<S, E extends EventBody = EventBody> extends Decider<S, E, NewEvent<NoInfer<E>>> {
  /**
   * Begins with the latest snapshot. `restore` converts its JSON or bytes. `schemaVersion` is the version of the fold,
   * by default 1: raise it when `initial` or `evolve` changes.
   */
  snapshot?: boolean | { schemaVersion?: number; restore?: (saved: unknown) => S } | undefined;
  /** Saves a snapshot after folding this many events, if it restores the same state. Implies `snapshot: true`. */
  snapshotEvery?: number | undefined;
}

export type QueryDecider<S, E extends EventBody = EventBody> = Decider<S, E, StreamAppend<NoInfer<E>>> & {
  /** Fails in spite of `allowRemoved` if the store cannot tell whether a removed event matched the query. */
  refuseDoubt?: boolean | undefined;
};

export interface Decision<S, A> {
  /** The state that `decide` received, without the new events. */
  state: S;
  /** Undefined: `decide` returned an empty array. */
  appended: A | undefined;
  /**
   * The store could not tell whether a removed event matched the query, or the state continues a snapshot that could not
   * be checked, because its events are missing.
   */
  doubt?: true;
}

export interface StreamDecision<S> extends Decision<S, Appended> {
  /** The last version in `state`, as `saveSnapshot` needs it. Undefined: the stream did not exist. */
  stateVersion: bigint | undefined;
}

const ALLOWANCES = ["allowRemoved", "allowErased", "allowIncomplete"] as const;
type Allowance = (typeof ALLOWANCES)[number];
type Allowances = Partial<Record<Allowance, boolean | undefined>>;
const DECIDER_KEYS = [
  "initial",
  "evolve",
  "decide",
  "attempts",
  ...ALLOWANCES,
  "upcast",
  "acceptUnconverted",
  "signal",
] as const;

export async function decide<S, E extends EventBody>(
  connection: Connection,
  stream: string,
  decider: StreamDecider<S, E>,
): Promise<StreamDecision<S>> {
  checkKeys("decider", decider, [...DECIDER_KEYS, "snapshot", "snapshotEvery"]);
  const snapshots = chooseSnapshots(connection, stream, decider);
  const recent = RecentFolds.of(connection);
  const fold: Fold<S> = ({ start, whole = false }) =>
    foldStream(connection, stream, decider, whole ? {} : decider, start);
  const load = async (): Promise<Folded<S>> => {
    const folded = await (snapshots?.fold(fold) ?? fold({}));
    if (folded.read.hasChanged) return load();
    recent.add("folded", stream, folded.stateVersion ?? -1n, folded.read.select(folded.eventTypes));
    recent.setWhole(stream, folded.stateVersion ?? -1n, folded.isWhole);
    return folded;
  };
  const { folded, appended } = await untilNoConflict(decider, load, async (events, folded) => {
    const expect: Expect = folded.stateVersion ?? "no-stream";
    const result = await append(connection, stream, events, { expect, signal: decider.signal });
    const eventTypes = [...folded.eventTypes, ...events.map(({ type }) => type)];
    recent.add("appended", stream, result.version, folded.read.select(eventTypes));
    recent.setWhole(stream, result.version, folded.isWhole);
    return result;
  });
  const { state, stateVersion, doubt } = folded;
  return { state, stateVersion, appended, ...(doubt && { doubt }) };
}

export async function decideByQuery<S, E extends EventBody>(
  connection: Connection,
  query: Query,
  decider: QueryDecider<S, E>,
): Promise<Decision<S, AppendedMany>> {
  checkKeys("decider", decider, [...DECIDER_KEYS, "refuseDoubt"]);
  checkList("query", query);
  const { signal, upcast, acceptUnconverted } = decider;
  const onLack = (lack: Lack) => {
    refuseIncomplete(decider, "allowRemoved", `the query lacks ${nameLack(lack)}`);
  };
  const reports: { doubt?: true } = {};
  const onDoubt = () => {
    if (decider.refuseDoubt) throw new IncompleteHistoryError("cannot decide: a removed event may match the query");
    refuseIncomplete(decider, "allowRemoved", "a removed event may match the query");
    reports.doubt = true;
  };
  const fold = async () => {
    const reading = new Reading<E>(
      connection,
      { filter: { query } },
      { signal, upcast, acceptUnconverted, onLack, onDoubt },
    );
    let state = decider.initial();
    await Reading.visit(reading, (event) => (state = evolve(decider, state, event)));
    return { state, fromPosition: reading.nextPosition };
  };
  const { folded, appended } = await untilNoConflict(decider, fold, (appends, { fromPosition }) =>
    appendMany(connection, appends, { condition: { query, fromPosition }, signal }),
  );
  return { state: folded.state, appended, ...reports };
}

async function untilNoConflict<S, E extends EventBody, Output, Loaded extends { state: S }, A>(
  decider: Decider<S, E, Output>,
  fold: () => Promise<Loaded>,
  write: (output: readonly Output[], folded: Loaded) => Promise<A>,
): Promise<{ folded: Loaded; appended: A | undefined }> {
  for (const name of ["initial", "evolve", "decide"] as const) checkType(name, decider[name], "function");
  for (const name of ALLOWANCES) checkType(name, decider[name] ?? false, "boolean");
  const attempts = integer("attempts", decider.attempts ?? DECIDE_ATTEMPTS_DEFAULT, 1, DECIDE_ATTEMPTS_MAX);
  for (let attempt = 1; ; attempt++) {
    const folded = await fold();
    const output = await decider.decide(folded.state);
    if (!Array.isArray(output)) throw invalid("the result of decide", output, "an array");
    try {
      return { folded, appended: output.length > 0 ? await write(output, folded) : undefined };
    } catch (error) {
      if (!(error instanceof ConflictError) || attempt >= attempts) throw error;
    }
    await backOff(attempt, decider.signal);
  }
}

async function foldStream<S, E extends EventBody>(
  connection: Connection,
  stream: string,
  decider: StreamDecider<S, E>,
  allowed: Allowances,
  start: FoldStart<S> | undefined,
): Promise<Folded<S>> {
  const { signal, upcast, acceptUnconverted } = decider;
  const read = new ReadRevisions(upcast ?? false, start?.revisions);
  const folded = { read, eventTypes: new Set(start?.revisions.keys()), events: 0, isWhole: true };
  const covered = start?.version ?? -1n;
  let state = start ? start.state : decider.initial();
  const onLack = (lack: Lack) => {
    // A deleted stream begins anew, as for the expectation "no-stream".
    if (lack.kind === "removed" && lack.deleted) {
      state = decider.initial();
      start = undefined;
      folded.eventTypes.clear();
    } else if (lack.kind !== "removed" || lack.firstVersion > covered + 1n) {
      folded.isWhole = false;
      refuseIncomplete(
        allowed,
        "allowRemoved",
        `${stream} lacks ${nameLack(lack)}, and no loaded snapshot includes them`,
      );
    }
  };
  // The read includes the snapshot's last event, so that it reports a deletion since the snapshot was loaded.
  const reading = new Reading<E>(
    connection,
    { stream, revisions: read },
    { from: start?.version, signal, upcast, acceptUnconverted, onLack },
  );
  try {
    await Reading.visit(reading, (event) => {
      if (event.version <= covered) return;
      if (folded.events === 0) start?.check(read);
      state = evolve(decider, state, event, allowed);
      folded.eventTypes.add(event.type);
      folded.events++;
      folded.isWhole &&= !event.erased && !event.upcastError;
    });
    if (folded.events === 0) start?.check(read);
    return { state, stateVersion: reading.lastVersion, ...folded };
  } catch (error) {
    const isAbsent =
      error instanceof NotFoundError && (error.reason === "STREAM_NOT_FOUND" || error.reason === "STREAM_DELETED");
    if (!isAbsent) throw error;
    return { state: decider.initial(), stateVersion: undefined, ...folded };
  }
}

function chooseSnapshots<S, E extends EventBody>(
  connection: Connection,
  stream: string,
  {
    snapshotEvery,
    snapshot = snapshotEvery !== undefined,
    upcast = false,
    acceptUnconverted = false,
    signal,
  }: StreamDecider<S, E>,
): DecisionSnapshots<S> | undefined {
  const every = snapshotEvery === undefined ? undefined : integer("snapshotEvery", snapshotEvery, 1);
  if (snapshot === false && every) throw invalid("snapshot", snapshot, "true or an object for snapshotEvery");
  if (snapshot === false) return undefined;
  const options = snapshot === true ? {} : snapshot;
  checkKeys("snapshot", options, ["schemaVersion", "restore"]);
  const { schemaVersion = 1, restore } = options;
  if (restore !== undefined) checkType("snapshot.restore", restore, "function");
  return new DecisionSnapshots(connection, stream, {
    schemaVersion,
    restore,
    every,
    upcast,
    acceptUnconverted,
    signal,
  });
}

function evolve<S, E extends EventBody>(
  decider: Decider<S, E, unknown>,
  state: S,
  event: RecordedEvent<E>,
  allowed: Allowances = decider,
): S {
  const { stream, version, erased, upcastError } = event;
  if (erased) refuseIncomplete(allowed, "allowErased", `${stream}@${version} is erased`);
  else if (upcastError && !decider.acceptUnconverted)
    throw new IncompleteHistoryError(
      `cannot decide: ${stream}@${version} has no current schema version: ${upcastError}; register a step, or set acceptUnconverted: true`,
    );
  const next = decider.evolve(state, event);
  if (types.isPromise(next)) throw invalid("the result of evolve", next, "a state; evolve cannot be async");
  return next;
}

function refuseIncomplete(allowed: Allowances, option: Allowance, problem: string): void {
  if (!allowed[option] && !allowed.allowIncomplete)
    throw new IncompleteHistoryError(
      `cannot decide: ${problem}; set ${option}: true if the decision does not depend on these events`,
    );
}
