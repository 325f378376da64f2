// The version of a stream, and the removal of its data.

import { encodeExpect, type Expect } from "./append.js";
import { checkKeys, integer } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import * as v1 from "./gen/v1.js";
import { encodeConsistency, type ReadOptions } from "./read.js";
import { ask } from "./retry.js";
import { lackReporter, lastMicrosecond } from "./selection.js";
import { warn } from "./warnings.js";

export interface DeleteOptions extends Abortable {
  expect: Expect;
}

export type VersionAtOptions = Pick<ReadOptions, "consistency" | "onLack" | "signal">;

export async function streamVersion(
  connection: Connection,
  streamId: string,
  options: Abortable,
): Promise<bigint | undefined> {
  checkKeys("options", options, ["signal"]);
  const { stream } = await ask(connection, v1.Streams.method.getStream, { streamId }, options.signal);
  return stream?.exists ? stream.lastVersion : undefined;
}

export async function versionAt(
  connection: Connection,
  streamId: string,
  time: Date,
  options: VersionAtOptions,
): Promise<bigint | undefined> {
  checkKeys("options", options, ["consistency", "onLack", "signal"]);
  const consistency = { kind: encodeConsistency(options.consistency) };
  const request = { streamId, timeUs: lastMicrosecond("time", time), consistency };
  const { version, removed } = await ask(connection, v1.Streams.method.versionAt, request, options.signal);
  const report = lackReporter(`the history of ${streamId} until ${time.toISOString()}`, options);
  report({ removed }, { case: "at", value: 0n });
  return version < 0n ? undefined : version;
}

export async function deleteStream(
  connection: Connection,
  streamId: string,
  options: DeleteOptions,
): Promise<v1.DeleteResponse> {
  checkKeys("options", options, ["expect", "signal"]);
  const request = { streamId, expectation: { kind: encodeExpect(options.expect) } };
  return ask(connection, v1.Streams.method.delete, request, options.signal);
}

export async function truncateStream(
  connection: Connection,
  streamId: string,
  before: bigint | number,
  options: Abortable,
): Promise<v1.TruncateResponse> {
  checkKeys("options", options, ["signal"]);
  const request = { streamId, beforeVersion: integer("before", before) };
  return ask(connection, v1.Streams.method.truncate, request, options.signal);
}

export interface EraseOptions extends Abortable {
  /** Succeeds although data of the key's streams stays readable. The result names that data. */
  acceptUncovered?: boolean | undefined;
}

export async function erase(
  connection: Connection,
  kind: "streamId" | "key",
  name: string,
  options: EraseOptions,
): Promise<v1.EraseResponse> {
  checkKeys("options", options, ["acceptUncovered", "signal"]);
  const request = { target: { case: kind, value: name }, acceptUncovered: options.acceptUncovered === true };
  const answer = await ask(connection, v1.Streams.method.erase, request, options.signal);
  if (answer.versionedLocations.length > 0 || answer.restored)
    warn(`backups may keep the key ${name} after its erasure; the result says where`);
  return answer;
}
