// The metadata of a snapshot, which says what its state was and how it was folded.

import { types } from "node:util";
import { describe } from "./errors.js";
import type * as v1 from "./gen/v1.js";
import { applyToJson, decodeData, isInstance, RawJson } from "./json.js";
import { REVISIONS_BYTES_MAX, UNDEFINED_PROPERTIES_BYTES_MAX } from "./limits.js";
import { ALL_TYPES, MismatchError, UNRECORDED, type Revisions } from "./revisions.js";
import { addSalt, decryptWith, encryptWith } from "./salt.js";
import { digestState, findChange, type Digest } from "./state.js";
import { insertUndefined, listUndefined, type UndefinedProperties } from "./undefined-properties.js";

export type Content = Pick<v1.Snapshot, "data" | "contentType" | "metadata">;

const LANGUAGE = "typescript";

interface Fields {
  "reckon.revisions"?: Record<string, string | null>;
  /** The option of the decision. Only automatic snapshots have it. */
  "reckon.upcast"?: boolean;
  /** The language in which the state was compared with its data. */
  "reckon.checked"?: string;
  "reckon.typescript.digest"?: Digest;
  "reckon.typescript.undefined"?: string;
  /** Version 0.2.4 counts the values of each type instead of a digest. */
  "reckon.typescript.types"?: Record<string, number>;
}

/** The data gets a salt if the metadata depends on the state. */
export function encodeRecord(
  state: unknown,
  data: Uint8Array,
  revisions: Revisions,
  upcast?: boolean,
): Omit<Content, "contentType"> {
  let byType = Object.fromEntries(revisions);
  if (Buffer.byteLength(JSON.stringify(byType)) > REVISIONS_BYTES_MAX)
    byType = { [ALL_TYPES]: [...revisions.values()].every((it) => it === "") ? "" : null };
  const isEncoded = types.isUint8Array(state) || state instanceof RawJson;
  const fields: Fields = { "reckon.revisions": byType, "reckon.upcast": upcast };
  if (upcast !== undefined || !isEncoded) fields["reckon.checked"] = LANGUAGE;
  const saved = isEncoded ? undefined : decodeData(data, "");
  if (saved != null && findChange(state, saved)) {
    data = addSalt(data);
    fields["reckon.typescript.digest"] = digestState(state, data);
    const omitted = listUndefined(state, saved);
    const text = omitted.some((keys) => keys.length > 0) && encryptWith(data, omitted);
    if (text && text.length <= UNDEFINED_PROPERTIES_BYTES_MAX) fields["reckon.typescript.undefined"] = text;
  }
  return { data, metadata: Buffer.from(JSON.stringify(fields)) };
}

export class SnapshotRecord {
  /** Another program or an earlier package has saved the snapshot. */
  readonly isForeign: boolean;
  readonly revisions: Revisions;
  readonly #fields: Fields;

  constructor(private readonly content: Content) {
    this.#fields = Object(decodeData(content.metadata, "")) as Fields;
    const byType = this.#fields["reckon.revisions"];
    this.isForeign = !byType;
    this.revisions = byType ? new Map(Object.entries(byType)) : UNRECORDED;
  }

  /** As in the store, an empty or null snapshot replaces no events. Bytes are no state without `restore`. */
  hasState(restore: unknown): boolean {
    const { data, contentType } = this.content;
    const saved = decodeData(data, contentType);
    return saved != null && data.length > 0 && (restore !== undefined || !types.isUint8Array(saved));
  }

  async restore<S>(restore?: (saved: unknown) => S): Promise<S> {
    try {
      return restore ? await restore(this.#decode()) : (this.#decode() as S);
    } catch (cause) {
      throw new MismatchError(`snapshot.restore throws: ${describe(cause)}`, { cause });
    }
  }

  /** Whether `compare` would notice a loss. It does not know a state that the application has encoded itself. */
  covers(restored: unknown): boolean {
    const fields = this.#fields;
    if (fields["reckon.checked"] !== LANGUAGE) return false;
    return "reckon.upcast" in fields || "reckon.typescript.digest" in fields || !findChange(restored, this.#decode());
  }

  /** Throws if the restored state is not the saved one. Returns the cause if that is unknown. */
  compare(restored: unknown, upcast: boolean): string | undefined {
    const problem = "snapshot.restore does not restore the saved state";
    if (this.isForeign && this.#fields["reckon.upcast"] === !upcast)
      throw new MismatchError("it was folded with another value of upcast");
    for (const [type, count] of Object.entries(this.#fields["reckon.typescript.types"] ?? {}))
      if (countType(type, restored) < count) throw new MismatchError(problem);
    const saved = this.#fields["reckon.typescript.digest"];
    if (!saved) return undefined;
    const { root, classes, values } = digestState(restored, this.content.data);
    if (classes === saved.classes && values === saved.values) return undefined;
    // An automatic snapshot was equal at its save, another class cannot be compared, and a bundler renames classes.
    const mayMatch = "reckon.upcast" in this.#fields || root !== saved.root || values === saved.values;
    if (mayMatch && findChange(restored, this.#decode()))
      return "snapshot.restore returns another form of state than was saved";
    throw new MismatchError(problem);
  }

  #decode(): unknown {
    const { data, contentType } = this.content;
    const saved = decodeData(data, contentType);
    const omitted = this.#fields["reckon.typescript.undefined"];
    return omitted ? insertUndefined(saved, decryptWith(data, omitted) as UndefinedProperties) : saved;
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
