// A decision uses a snapshot only if it has the state that its events would give.

import type { Abortable, Connection } from "./connection.js";
import { describe, IncompleteHistoryError } from "./errors.js";
import * as v1 from "./gen/v1.js";
import { SNAPSHOTS_KEPT } from "./limits.js";
import { RecentFolds } from "./recent.js";
import { ask } from "./retry.js";
import { MismatchError, UncheckedError, type ReadRevisions, type Revisions } from "./revisions.js";
import { SnapshotRecord } from "./snapshot-record.js";
import { encodeState, findSnapshot } from "./snapshot.js";
import { findChange } from "./state.js";
import { warnThrottled } from "./warnings.js";

/** A restored snapshot. The fold calls `check` before it uses the state. */
export interface FoldStart<S> {
  state: S;
  version: bigint;
  revisions: Revisions;
  check: (read: ReadRevisions) => void;
}

export interface Folded<S> {
  state: S;
  stateVersion: bigint | undefined;
  read: ReadRevisions;
  /** Includes those of the snapshot. */
  eventTypes: Set<string>;
  events: number;
  isWhole: boolean;
  doubt?: boolean;
}

/** `whole` refuses missing events, whatever the decision allows. */
export type Fold<S> = (options: { start?: FoldStart<S>; whole?: boolean }) => Promise<Folded<S>>;

export class DecisionSnapshots<S> {
  constructor(
    private readonly connection: Connection,
    private readonly stream: string,
    private readonly options: Abortable & {
      schemaVersion: number;
      restore?: (saved: unknown) => S;
      every?: bigint;
      upcast: boolean;
      acceptUnconverted: boolean;
    },
  ) {}

  /** Folds from the latest snapshot or from the first event, and saves a snapshot if one is due. */
  async fold(fold: Fold<S>): Promise<Folded<S>> {
    const { every, restore, schemaVersion } = this.options;
    RecentFolds.of(this.connection).conversions.set(`${schemaVersion} ${this.stream}`, { restore });
    const found = await findSnapshot(this.connection, this.stream, this.options);
    const snapshot = found && new SnapshotRecord(found).hasState(restore) ? found : undefined;
    const folded = await (snapshot ? this.#foldWith(snapshot, fold) : fold({}));
    const { state, stateVersion, events, read } = folded;
    // A snapshot of an incomplete history would hide the lack from later decisions.
    if (!every || stateVersion === undefined || !folded.isWhole || read.hasChanged) return folded;
    const revisions = read.select(folded.eventTypes);
    const unsavedEvents = snapshot ? stateVersion - snapshot.version : events;
    const replacesIgnored = events > unsavedEvents && ![...revisions.values()].includes(null);
    if (unsavedEvents >= every || replacesIgnored) await this.#save(state, stateVersion, revisions);
    return folded;
  }

  async #foldWith(snapshot: v1.Snapshot, fold: Fold<S>): Promise<Folded<S>> {
    const record = new SnapshotRecord(snapshot);
    const matched = await capture(MismatchError, this.#foldIfMatching(snapshot, record, fold));
    if (!(matched instanceof MismatchError)) return matched;
    this.#warn("is ignored", matched.message);
    const folded = await capture(IncompleteHistoryError, fold({}));
    if (!(folded instanceof IncompleteHistoryError)) return folded;
    const unknown = new Map(Array.from(record.revisions.keys(), (type) => [type, null]));
    RecentFolds.of(this.connection).add("folded", this.stream, snapshot.version, unknown);
    throw new IncompleteHistoryError(
      `${folded.message}. The snapshot at version ${snapshot.version} is ignored: ${matched.message}. ` +
        "Load it, convert its state, and save it again",
    );
  }

  async #foldIfMatching(snapshot: v1.Snapshot, record: SnapshotRecord, fold: Fold<S>): Promise<Folded<S>> {
    let doubt;
    // A foreign snapshot may lack a part of its state, so a checked one replaces it if possible.
    if (!(record.isForeign && this.options.every)) {
      const start = await this.#begin(snapshot, record, refuseDoubt);
      const isCovered = record.covers(start.state);
      const checked = await capture(UncheckedError, fold({ start }));
      if (!(checked instanceof UncheckedError)) return isCovered ? checked : this.#verify(snapshot, checked, fold);
      doubt = checked.message;
    }
    const whole = await capture(IncompleteHistoryError, fold({ whole: true }));
    if (whole instanceof IncompleteHistoryError) {
      const acceptDoubt = (cause: string) => this.#warn("is used unchecked, because events are missing", cause);
      return { ...(await fold({ start: await this.#begin(snapshot, record, acceptDoubt) })), doubt: true };
    }
    if (doubt) this.#warn("is ignored", doubt);
    return whole;
  }

  /** Compares the result of an unchecked snapshot once with that of all events, if they exist. */
  async #verify(snapshot: v1.Snapshot, continued: Folded<S>, fold: Fold<S>): Promise<Folded<S>> {
    const { verified } = RecentFolds.of(this.connection);
    const key = `${snapshot.version} ${snapshot.savedAtUs} ${this.stream}`;
    if (verified.has(key)) return { ...continued, doubt: !verified.get(key) };
    const whole = await capture(IncompleteHistoryError, fold({ whole: true }));
    if (whole instanceof IncompleteHistoryError) {
      verified.set(key, false);
      return { ...continued, doubt: true };
    }
    if (whole.stateVersion !== continued.stateVersion) return whole;
    const change = findChange(whole.state, continued.state);
    if (change) this.#warn("is ignored", `its events give another state: ${change}`);
    else verified.set(key, true);
    return change ? whole : continued;
  }

  async #begin(snapshot: v1.Snapshot, record: SnapshotRecord, onDoubt: (cause: string) => void): Promise<FoldStart<S>> {
    const state = await record.restore(this.options.restore);
    const stateDoubt = record.compare(state, this.options.upcast);
    const check = (read: ReadRevisions) => {
      const doubt = read.compare(this.options.acceptUnconverted ? undefined : snapshot.savedAtUs) ?? stateDoubt;
      if (doubt) onDoubt(doubt);
    };
    return { state, version: snapshot.version, revisions: record.revisions, check };
  }

  /** A failure is a warning, because the decision does not need the snapshot. */
  async #save(state: S, version: bigint, revisions: Revisions): Promise<void> {
    const { restore, schemaVersion, signal, upcast } = this.options;
    if (state == null) return;
    try {
      const encoded = encodeState(this.connection, state, revisions, upcast);
      const record = new SnapshotRecord(encoded);
      const change = findChange(state, record.hasState(restore) ? await record.restore(restore) : undefined);
      if (change) throw new Error(`${change}; convert it in snapshot.restore`);
      const request = { ...encoded, streamId: this.stream, version, schemaVersion, keep: SNAPSHOTS_KEPT };
      await ask(this.connection, v1.Snapshots.method.save, request, signal);
    } catch (error) {
      signal?.throwIfAborted();
      this.#warn("is not saved", describe(error));
    }
  }

  #warn(problem: string, cause: string): void {
    warnThrottled(`a snapshot of ${this.stream} ${problem}`, cause);
  }
}

function refuseDoubt(cause: string): never {
  throw new UncheckedError(cause);
}

/** Returns an error of one class instead of throwing it. */
async function capture<T, E>(kind: new (message: string) => E, work: Promise<T>): Promise<T | E> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof kind) return error;
    throw error;
  }
}
