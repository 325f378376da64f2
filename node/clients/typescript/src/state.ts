// Describes all that a program can observe of a state. Two states are equal if their descriptions are.

import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { applyToJson, isInstance } from "./json.js";
import { readPrivateFields } from "./private-fields.js";
import { hashWith } from "./salt.js";

/** Hashes of a state's own class, of the classes of all its parts, and of the rest. */
export type Digest = Record<"root" | "classes" | "values", string>;

/** One value, without those inside it. */
interface Part {
  path: string;
  depth: number;
  type: string;
  text: string;
  /** Comparable only within one process. */
  identity?: unknown;
}

/** Names the first difference. */
export function findChange(state: unknown, restored: unknown): string | undefined {
  const part = findChangedPart(describeState(state), describeState(restored));
  return part && `${part.path} (${part.type}) is not restored as it was`;
}

export function digestState(state: unknown, data: Uint8Array): Digest {
  const parts = describeState(state);
  const values = parts.map(({ depth, type, text, identity }) => [
    depth,
    identity && typeof identity === "object" ? "" : type,
    text,
  ]);
  const classes = parts.map(({ type }) => type);
  return { root: hashWith(data, classes[0]), classes: hashWith(data, classes), values: hashWith(data, values) };
}

function findChangedPart(before: Part[], after: Part[]): Part | undefined {
  const differs = (one: Part, other?: Part) =>
    one.depth !== other?.depth || one.type !== other.type || one.text !== other.text || one.identity !== other.identity;
  return before.find((part, index) => differs(part, after[index])) ?? after[before.length];
}

function describeState(state: unknown): Part[] {
  const parts: Part[] = [];
  const indexes = new Map<object, number>();

  function visit(value: unknown, path: string, depth: number): void {
    const add = (type: string, text: string, identity?: unknown) => parts.push({ path, depth, type, text, identity });
    // Each instance has its own arrow functions.
    if (typeof value === "function") add("function", "", Function.toString.call(value));
    else if (typeof value !== "object" || !value)
      add(typeof value, Object.is(value, -0) ? "-0" : String(value), typeof value === "symbol" ? value : undefined);
    else if (indexes.has(value)) add("shared object", `part ${indexes.get(value) ?? 0}`);
    else {
      indexes.set(value, parts.length);
      const type = nameType(value);
      // These come from another realm under Jest.
      const isBuiltIn = type === "Object" || type === "Array";
      add(type, "", isBuiltIn ? undefined : Reflect.getPrototypeOf(value));
      const hidden = isBuiltIn && !types.isProxy(value) ? [] : listHiddenContent(value);
      if (!hidden) add(`${type} with content that cannot be read`, randomUUID());
      for (const item of hidden ?? []) visit(item, `${path}[]`, depth + 1);
      if (!ArrayBuffer.isView(value)) visitProperties(value, path, depth + 1);
    }
  }

  function visitProperties(owner: object, ownerPath: string, depth: number): void {
    for (const key of Reflect.ownKeys(owner)) {
      const property = Reflect.getOwnPropertyDescriptor(owner, key) ?? {};
      const path = `${ownerPath}.${String(key)}`;
      const type = `${property.enumerable ? "" : "hidden "}${"value" in property ? "property" : "getter"}`;
      parts.push({ path, depth, type, text: String(key), identity: key });
      visit(Reflect.get(owner, key), path, depth);
    }
  }

  visit(state, "state", 0);
  return parts;
}

function nameType(value: object): string {
  const prototype = Reflect.getPrototypeOf(value);
  if (!prototype) return "object without a prototype";
  if (!Object.hasOwn(prototype, "constructor")) return "object with a prototype";
  return isInstance(value) ? prototype.constructor.name : "Object";
}

/** Returns what an object has beside its properties. Undefined: that cannot be read. */
function listHiddenContent(value: object): unknown[] | undefined {
  const isOpaque = types.isProxy(value) || types.isWeakMap(value) || types.isWeakSet(value) || types.isPromise(value);
  return isOpaque ? undefined : readPrivateFields(value)?.concat(listNativeContent(value));
}

function listNativeContent(value: object): unknown[] {
  if (types.isDate(value)) return [Date.prototype.toJSON.call(value)];
  if (types.isMap(value) || types.isSet(value)) return [...(value as Iterable<unknown>)];
  if (types.isRegExp(value)) return [value.source, value.flags];
  if (types.isBoxedPrimitive(value)) return [value.valueOf()];
  if (types.isAnyArrayBuffer(value)) return [Buffer.from(value).toString("base64")];
  if (ArrayBuffer.isView(value))
    return [Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64")];
  // Other built-in classes, and those with closures, show their content only here.
  return "toJSON" in value ? [applyToJson(value)] : [];
}
