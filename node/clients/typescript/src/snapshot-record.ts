// The metadata of a snapshot, which says what its state was and how it was folded.

import { types } from "node:util";
import { applyToJson, decodeData, isInstance, RawJson } from "./json.js";
import { REVISIONS_BYTES_MAX } from "./limits.js";
import { ALL_TYPES, MismatchError, UNRECORDED, type Revisions } from "./revisions.js";
import { digestState } from "./state.js";

interface Fields {
  "reckon.revisions"?: Record<string, string | null>;
  /** The option of the decision. Only automatic snapshots have it. */
  "reckon.upcast"?: boolean;
  "reckon.typescript.state"?: string;
  /** Version 0.2.4 counts the values of each type instead of a digest. */
  "reckon.typescript.types"?: Record<string, number>;
}

export function encodeRecord(state: unknown, data: Uint8Array, revisions: Revisions, upcast?: boolean): Uint8Array {
  let byType = Object.fromEntries(revisions);
  if (Buffer.byteLength(JSON.stringify(byType)) > REVISIONS_BYTES_MAX)
    byType = { [ALL_TYPES]: [...revisions.values()].every((it) => it === "") ? "" : null };
  const isEncoded = types.isUint8Array(state) || state instanceof RawJson;
  const fields: Fields = {
    "reckon.revisions": byType,
    "reckon.upcast": upcast,
    "reckon.typescript.state": isEncoded ? undefined : digestState(state, data),
  };
  return Buffer.from(JSON.stringify(fields));
}

export class SnapshotRecord {
  /** Another program or an earlier package has saved the snapshot. */
  readonly isForeign: boolean;
  readonly revisions: Revisions;
  readonly #fields: Fields;

  constructor(metadata: Uint8Array) {
    this.#fields = Object(decodeData(metadata, "")) as Fields;
    const byType = this.#fields["reckon.revisions"];
    this.isForeign = !byType;
    this.revisions = byType ? new Map(Object.entries(byType)) : UNRECORDED;
  }

  /** Throws if the restored state is not the saved one. Returns the cause if that is unknown. */
  compare(restored: unknown, data: Uint8Array, upcast: boolean): string | undefined {
    const problem = "snapshot.restore does not restore the saved state";
    if (this.isForeign && this.#fields["reckon.upcast"] === !upcast)
      throw new MismatchError("it was folded with another value of upcast");
    for (const [type, count] of Object.entries(this.#fields["reckon.typescript.types"] ?? {}))
      if (countType(type, restored) < count) throw new MismatchError(problem);
    const saved = this.#fields["reckon.typescript.state"];
    if (typeof saved !== "string") return undefined;
    const digest = digestState(restored, data);
    if (digest === saved) return undefined;
    // An automatic snapshot was equal at its save, and a state of another class cannot be compared.
    if (digest && ("reckon.upcast" in this.#fields || digest.split(":")[0] !== saved.split(":")[0]))
      return "snapshot.restore returns another form of state than was saved";
    throw new MismatchError(problem);
  }
}

function countType(type: string, value: unknown, parents: unknown[] = []): number {
  if (typeof value !== "object" || !value || parents.includes(value)) return Number(typeof value === type);
  const isCollection = types.isMap(value) || types.isSet(value);
  let count = Number(type === "instance" && isInstance(value) && value.constructor.name !== "Array");
  if (isCollection || types.isDate(value)) count = Number(Object.prototype.toString.call(value) === `[object ${type}]`);
  if (type === "getter")
    count = Object.values(Object.getOwnPropertyDescriptors(value)).filter((it) => "get" in it).length;
  // The digest of a later save tells whether such a field is restored.
  if (type.startsWith("private")) count = Number(isInstance(value));
  let children = Reflect.ownKeys(value).map((key): unknown => Reflect.get(value, key));
  if (isCollection) children = [...(value as Iterable<unknown>)];
  if ("toJSON" in value) children = [applyToJson(value)];
  return children.reduce<number>((sum, child) => sum + countType(type, child, [...parents, value]), count);
}
