// Saves and loads snapshots.

import { checkKeys, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { InvalidArgumentError, NotFoundError } from "./errors.js";
import { dateOf } from "./event.js";
import * as v1 from "./gen/v1.js";
import { decodeData, encodeData } from "./json.js";
import { RecentFolds } from "./recent.js";
import { ask } from "./retry.js";
import { MismatchError, type Revisions } from "./revisions.js";
import { encodeRecord, SnapshotRecord, type Content } from "./snapshot-record.js";
import { findChange } from "./state.js";
import { warnThrottled } from "./warnings.js";

export interface Snapshot<S = unknown> {
  /** The version of the last event that the state includes. */
  version: bigint;
  state: S;
  schemaVersion: number;
  savedAt: Date;
}

export interface SaveSnapshotOptions extends Abortable {
  /** The version of the fold. Default: 1. */
  schemaVersion?: number | undefined;
  /** Deletes all but this number of the stream's newest snapshots. Default: none is deleted. */
  keep?: number | undefined;
  /** Saves a state that is known to lack values or events, although a scavenge relies on the snapshot. */
  acceptIncomplete?: boolean | undefined;
}

export interface LoadSnapshotOptions extends Abortable {
  /** Only a snapshot with this schema version. Default: any. */
  schemaVersion?: number | undefined;
}

export async function saveSnapshot(
  connection: Connection,
  streamId: string,
  version: bigint | number,
  state: unknown,
  options: SaveSnapshotOptions,
): Promise<void> {
  checkKeys("options", options, ["schemaVersion", "keep", "acceptIncomplete", "signal"]);
  if (state === undefined) throw invalid("state", state, "a JSON value or a Uint8Array");
  const { signal, acceptIncomplete, ...settings } = options;
  const last = integer("version", version);
  const recent = RecentFolds.of(connection);
  const revisions = recent.find(streamId, last);
  const request = { ...settings, streamId, version: last, ...encodeState(connection, state, revisions) };
  const conversion = recent.conversions.get(`${settings.schemaVersion ?? 1} ${streamId}`);
  const loss = recent.isIncomplete(streamId, last)
    ? "its state lacks removed or erased events"
    : conversion && (await findLoss(new SnapshotRecord(request), state, conversion.restore));
  if (loss) {
    if (!acceptIncomplete) {
      const message = `state cannot replace its events: ${loss}; correct that, or set acceptIncomplete`;
      throw new InvalidArgumentError(message, { values: { field: "state" } });
    }
    warnThrottled(`a snapshot of ${streamId} cannot replace its events, so keep them`, loss);
    // An older snapshot may be the only record of removed events.
    delete request.keep;
  }
  await ask(connection, v1.Snapshots.method.save, request, signal);
}

export async function loadSnapshot<S>(
  connection: Connection,
  streamId: string,
  options: LoadSnapshotOptions,
): Promise<Snapshot<S> | undefined> {
  checkKeys("options", options, ["schemaVersion", "signal"]);
  const snapshot = await findSnapshot(connection, streamId, options);
  if (!snapshot) return undefined;
  const { version, data, contentType, schemaVersion, savedAtUs } = snapshot;
  RecentFolds.of(connection).forgetRevisions(streamId, version);
  return { version, state: decodeData(data, contentType) as S, schemaVersion, savedAt: dateOf(savedAtUs) };
}

export function encodeState({ encoder }: Connection, state: unknown, revisions: Revisions, upcast?: boolean): Content {
  const { bytes: data, contentType } = encodeData("state", state, { encoder, owner: "a snapshot" });
  return { contentType, ...encodeRecord(state, data, revisions, upcast) };
}

export async function findSnapshot(
  connection: Connection,
  streamId: string,
  { schemaVersion, signal }: LoadSnapshotOptions,
): Promise<v1.Snapshot | undefined> {
  try {
    return (await ask(connection, v1.Snapshots.method.load, { schemaVersion, streamId }, signal)).snapshot;
  } catch (error) {
    if (error instanceof NotFoundError && error.reason !== "STORE_NOT_FOUND" && error.reason) return undefined;
    throw error;
  }
}

/** Says why a decision with this conversion would ignore a snapshot. */
async function findLoss(
  record: SnapshotRecord,
  state: unknown,
  restore?: (saved: unknown) => unknown,
): Promise<string | undefined> {
  if (!record.hasState(restore)) return undefined;
  let restored = state;
  try {
    restored = await record.restore(restore);
    return record.compare(restored, false);
  } catch (error) {
    if (!(error instanceof MismatchError)) throw error;
    return findChange(state, restored) ?? error.message;
  }
}
