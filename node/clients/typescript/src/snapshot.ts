// Saves and loads snapshots. A decision uses one only if it restores the state.

import { types } from "node:util";
import { checkKeys, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { describe, NotFoundError } from "./errors.js";
import { dateOf } from "./event.js";
import * as v1 from "./gen/v1.js";
import { decodeData, encodeData, RawJson } from "./json.js";
import { SNAPSHOTS_KEPT } from "./limits.js";
import { ask } from "./retry.js";
import { countTypes, findChange } from "./state.js";
import { warnThrottled } from "./warnings.js";

/** The key in a snapshot's metadata for the result of `countTypes`. */
const TYPES_KEY = "reckon.typescript.types";
/** Whether the state of an automatic snapshot was folded from upcast events. */
const UPCAST_KEY = "reckon.upcast";

interface Metadata {
  [TYPES_KEY]?: Record<string, number>;
  [UPCAST_KEY]?: boolean;
}

export interface Snapshot<S = unknown> {
  /** The version of the last event that the state includes. */
  version: bigint;
  state: S;
  schemaVersion: number;
  savedAt: Date;
}

export interface SaveSnapshotOptions extends Abortable {
  /** The version of the state's shape. Default: 1. */
  schemaVersion?: number | undefined;
  /** Deletes all but this number of the stream's newest snapshots. Default: none is deleted. */
  keep?: number | undefined;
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
  checkKeys("options", options, ["schemaVersion", "keep", "signal"]);
  if (state === undefined) throw invalid("state", state, "a JSON value or a Uint8Array");
  const { signal, ...settings } = options;
  const request = { ...settings, streamId, version: integer("version", version), ...encodeState(connection, state) };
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
  return { version, state: decodeData(data, contentType) as S, schemaVersion, savedAt: dateOf(savedAtUs) };
}

export class DecisionSnapshots<S> {
  constructor(
    private readonly connection: Connection,
    private readonly stream: string,
    private readonly options: Abortable & {
      schemaVersion: number;
      restore?: (saved: unknown) => S;
      every?: bigint;
      upcast: boolean;
    },
  ) {}

  async load(): Promise<{ version: bigint; state: S } | undefined> {
    const snapshot = await findSnapshot(this.connection, this.stream, this.options);
    if (!snapshot) return undefined;
    const metadata = Object(decodeData(snapshot.metadata, "")) as Metadata;
    if (metadata[UPCAST_KEY] === !this.options.upcast) {
      warnThrottled(`a snapshot of ${this.stream} is ignored`, "it was folded with another value of upcast");
      return undefined;
    }
    const restored = await this.#restore(snapshot);
    if (!restored) return undefined;
    const saved = Object.entries(metadata[TYPES_KEY] ?? {});
    const counts = saved.length > 0 ? countTypes(restored.state) : {};
    const lost = saved.filter(([type, count]) => count > (counts[type] ?? 0)).map(([type]) => type);
    if (lost.length === 0) return { version: snapshot.version, state: restored.state };
    const problem = `snapshot.restore does not restore each ${lost.join(", ")} of the saved state`;
    warnThrottled(`a snapshot of ${this.stream} is ignored`, problem);
    return undefined;
  }

  /** A failure is a warning, because the decision does not need the snapshot. */
  async saveIfDue(state: S, version: bigint, foldedEvents: number): Promise<void> {
    const { every = Infinity, schemaVersion, signal } = this.options;
    if (foldedEvents < every || state == null) return;
    try {
      const encoded = encodeState(this.connection, state, { [UPCAST_KEY]: this.options.upcast });
      const change = findChange(state, (await this.#restore(encoded))?.state);
      if (change) throw new Error(`${change}; convert it in snapshot.restore`);
      const request = { ...encoded, streamId: this.stream, version, schemaVersion, keep: SNAPSHOTS_KEPT };
      await ask(this.connection, v1.Snapshots.method.save, request, signal);
    } catch (error) {
      signal?.throwIfAborted();
      warnThrottled(`a snapshot of ${this.stream} is not saved`, describe(error));
    }
  }

  async #restore({ data, contentType }: Pick<v1.Snapshot, "data" | "contentType">): Promise<{ state: S } | undefined> {
    const { restore } = this.options;
    const saved = decodeData(data, contentType);
    // As in the store, an empty or null snapshot replaces no events. Bytes are no state without `restore`.
    if (saved == null || data.length === 0 || (!restore && types.isUint8Array(saved))) return undefined;
    return { state: restore ? await restore(saved) : (saved as S) };
  }
}

function encodeState(
  { encoder }: Connection,
  state: unknown,
  known: Metadata = {},
): Pick<v1.Snapshot, "data" | "contentType" | "metadata"> {
  const { bytes: data, contentType } = encodeData("state", state, { encoder, owner: "a snapshot" });
  const counts = types.isUint8Array(state) || state instanceof RawJson ? {} : countTypes(state);
  const all = Object.keys(counts).length > 0 ? { ...known, [TYPES_KEY]: counts } : known;
  const metadata = Buffer.from(Object.keys(all).length > 0 ? JSON.stringify(all) : "");
  return { data, contentType, metadata };
}

async function findSnapshot(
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
