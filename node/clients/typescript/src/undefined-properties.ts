// JSON omits a property whose value is undefined, and no conversion could know where it was.

import { applyToJson } from "./json.js";

/** For each object of the JSON, parents first: the omitted keys with their places among all keys. */
export type UndefinedProperties = [place: number, key: string][][];

/** `saved` is the decoded JSON of `state`. */
export function listUndefined(state: unknown, saved: unknown): UndefinedProperties {
  if (typeof saved !== "object" || !saved) return [];
  const source = Object(applyToJson(state)) as Record<string, unknown>;
  const inner = Object.entries(saved).flatMap(([key, item]) => listUndefined(source[key], item));
  if (Array.isArray(saved)) return inner;
  const keys = [...Object.keys(source).entries()];
  return [keys.filter(([, key]) => source[key] === undefined && !Object.hasOwn(saved, key)), ...inner];
}

export function insertUndefined(saved: unknown, omitted: UndefinedProperties): unknown {
  let objects = 0;
  function visit(value: unknown): unknown {
    if (typeof value !== "object" || !value) return value;
    if (Array.isArray(value)) return value.map(visit);
    const keys = omitted[objects++] ?? [];
    const entries = Object.entries(value).map(([key, item]) => [key, visit(item)]);
    for (const [place, key] of keys) entries.splice(place, 0, [key, undefined]);
    return Object.fromEntries(entries);
  }
  return visit(saved);
}
