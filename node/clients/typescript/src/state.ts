// Finds the parts of a state that a snapshot loses.

import { types } from "node:util";
import { applyToJson, isInstance } from "./json.js";

interface Part {
  path: string;
  type: string;
  value: unknown;
}

const JSON_TYPES = ["null", "boolean", "number", "string", "array", "object"];

/** Counts the values whose types JSON does not restore. */
export function countTypes(state: unknown): Partial<Record<string, number>> {
  const counts: Record<string, number> = {};
  // The other fields of an instance with `toJSON` can be caches.
  const listSaved: typeof listChildren = (value) =>
    "toJSON" in value ? [["", applyToJson(value)]] : listChildren(value);
  for (const { type } of walk(state, listSaved)) if (!JSON_TYPES.includes(type)) counts[type] = (counts[type] ?? 0) + 1;
  return counts;
}

/** Describes the first difference. An undefined property equals an absent one. */
export function findChange(state: unknown, restored: unknown): string | undefined {
  const [before, after] = [[...walk(state)], [...walk(restored)]];
  const differs = (one: Part, other?: Part) =>
    one.path !== other?.path ||
    one.type !== other.type ||
    (one.value !== other.value && !Object.is(one.value, other.value));
  const part = before.find((it, index) => differs(it, after[index])) ?? after[before.length];
  return part && `${part.path} (${part.type}) is not restored as it was`;
}

/** Omits the names of the application's classes, so that a renaming or a bundler keeps its snapshots. */
function nameType(value: object): string {
  if (types.isDate(value)) return "Date";
  if (types.isMap(value)) return "Map";
  if (types.isSet(value)) return "Set";
  if (Array.isArray(value)) return value.constructor.name === "Array" ? "array" : "instance";
  return isInstance(value) ? "instance" : "object";
}

function* walk(value: unknown, list = listChildren, path = "state", parents: object[] = []): Generator<Part, void> {
  if (typeof value !== "object" || value === null) {
    // Each instance has its own arrow functions.
    yield { path, type: value === null ? "null" : typeof value, value: typeof value === "function" ? null : value };
  } else if (!parents.includes(value)) {
    const type = nameType(value);
    yield { path, type, value: type === "instance" ? value.constructor : Reflect.getPrototypeOf(value) === null };
    // JSON turns a getter into a constant.
    if (type === "object")
      for (const [key, property] of Object.entries(Object.getOwnPropertyDescriptors(value)))
        if (!("value" in property)) yield { path: `${path}.${key}`, type: "getter", value: null };
    // Only `toJSON` can show private fields. Without it, no two instances count as equal.
    if (type === "instance" && !("toJSON" in value) && hasPrivateFields(value))
      yield { path, type: "private field without toJSON", value: Symbol() };
    const inner = [...parents, value];
    for (const [step, child] of list(value)) yield* walk(child, list, path + step, inner);
  }
}

function hasPrivateFields(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value);
  return prototype !== null && (String(prototype.constructor).includes("this.#") || hasPrivateFields(prototype));
}

function listChildren(value: object): (readonly [string, unknown])[] {
  if (Array.isArray(value) || types.isMap(value) || types.isSet(value) || types.isTypedArray(value))
    return Array.from(value as Iterable<unknown>, (item) => ["[]", item]);
  return Reflect.ownKeys(value)
    .map((key): [string, unknown] => [`.${String(key)}`, Reflect.get(value, key)])
    .concat("toJSON" in value ? [[".toJSON()", applyToJson(value)]] : [])
    .filter(([, child]) => child !== undefined)
    .sort(([one], [other]) => (one < other ? -1 : 1));
}
