// JSON with exact integers. Large integers and `RawJson` pass the built-in functions as strings with a random prefix:
// `JSON.rawJSON` refuses objects and arrays, and a reviver that reads the source text is slower.

import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { invalid } from "./check.js";
import { describe, InvalidArgumentError } from "./errors.js";
import { warnThrottled } from "./warnings.js";

const PREFIX = randomUUID();
const PREFIXED = new RegExp(`"${PREFIX}(\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const JSON_TYPE = /^[^;]*[/+]json\s*(;|$)/i;
const UTF8 = new TextDecoder("utf-8", { fatal: true });

/** Converts each object and bigint before it becomes JSON. Returning the value or undefined leaves it to the client. */
export type Encoder = (value: unknown) => unknown;

/** JSON that is already encoded. It is stored unchanged, also inside another value. */
export class RawJson {
  constructor(readonly text: string) {}
}

/** Bytes stay as they are, and all other values become JSON. An empty content type is the store's default, JSON. */
export function encodeData(
  field: string,
  value: unknown,
  { contentType, encoder, owner = "an event" }: { contentType?: string; encoder?: Encoder; owner?: string } = {},
): { bytes: Uint8Array; contentType: string } {
  if (types.isUint8Array(value)) return { bytes: value, contentType: contentType ?? "application/octet-stream" };
  if (value !== undefined && contentType && !JSON_TYPE.test(contentType))
    throw invalid(field, value, `a Uint8Array for the content type ${contentType}`);
  if (typeof value === "string" && /^\s*[{[]/.test(value) && isJson(value))
    warnThrottled(`${owner} has a string with JSON, so it is encoded twice`, `use RawJson for ${field}`);
  return {
    bytes: Buffer.from(value === undefined ? "" : stringify(field, value, encoder)),
    contentType: contentType ?? "",
  };
}

/** Returns the value of JSON, undefined for empty JSON, and the bytes of all other data. */
export function decodeData(bytes: Uint8Array, contentType: string): unknown {
  if (contentType && contentType !== "application/json" && !JSON_TYPE.test(contentType)) return bytes;
  if (bytes.length === 0) return undefined;
  try {
    return parse(UTF8.decode(bytes));
  } catch {
    // The store does not check data without a schema, and one malformed event must not end every read.
    return bytes;
  }
}

/** A plain object from another realm, as under Jest, has another `Object.prototype`. */
export function isInstance(value: object): boolean {
  return Reflect.getPrototypeOf(Reflect.getPrototypeOf(value) ?? value) !== null;
}

export function applyToJson(value: unknown): unknown {
  const { toJSON } = Object(value) as { toJSON?: unknown };
  return typeof toJSON === "function" ? toJSON.call(value) : value;
}

function isJson(text: unknown): boolean {
  try {
    return typeof text === "string" && JSON.parse(text) !== undefined;
  } catch {
    return false;
  }
}

function stringify(field: string, data: unknown, encoder: Encoder | undefined): string {
  const texts: string[] = [];
  const embed = (text: string) => `${PREFIX}${texts.push(text) - 1}`;
  function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
    let original = this[key];
    if (encoder && (Object(original) === original || typeof original === "bigint")) {
      const converted = encoder(original) ?? original;
      if (converted !== original) [original, value] = [converted, applyToJson(converted)];
    }
    // `value` is already a string if the application has defined `BigInt.prototype.toJSON`.
    const exact = typeof original === "bigint" ? original : value;
    if (typeof exact === "bigint") return embed(String(exact));
    // With an exponent, it is read back as a number.
    if (typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value))
      return embed(value.toExponential());
    const rule = findBrokenRule(original, value);
    if (rule) throw invalid(key ? `${key} in ${field}` : field, original, rule);
    return value instanceof RawJson ? embed(value.text) : value;
  }
  try {
    return JSON.stringify(data, replace).replace(PREFIXED, (_, index: string) => texts[Number(index)] ?? "");
  } catch (cause) {
    throw cause instanceof InvalidArgumentError
      ? cause
      : new InvalidArgumentError(`${field}: ${describe(cause)}`, { cause });
  }
}

/** Says what a value must be, if JSON would lose or change it. `value` is `original` after its `toJSON`. */
function findBrokenRule(original: unknown, value: unknown): string | undefined {
  if (value instanceof RawJson) return isJson(value.text) ? undefined : "a string with one JSON value";
  if (types.isDate(original) && Number.isNaN(original.getTime())) return "a valid Date";
  if (ArrayBuffer.isView(original) || ArrayBuffer.isView(value)) return "a JSON value, such as a base64 string";
  const isLost =
    typeof value === "number"
      ? !Number.isFinite(value)
      : typeof value === "function" ||
        typeof value === "symbol" ||
        types.isMap(value) ||
        types.isSet(value) ||
        types.isPromise(value) ||
        types.isAnyArrayBuffer(value);
  if (isLost) return "a value that JSON can represent; convert it, or pass an encoder to connect";
  if (!value || typeof value !== "object" || Array.isArray(value) || types.isBoxedPrimitive(value)) return undefined;
  return isInstance(value) && Object.keys(value).length === 0
    ? "a plain object, or have public fields or toJSON"
    : undefined;
}

function parse(text: string): unknown {
  // This also ensures that the pattern below sees only valid JSON.
  const rounded: unknown = JSON.parse(text);
  if (!hasLargeNumber(rounded)) return rounded;
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${PREFIX}${token}"` : token,
  );
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(PREFIX) ? BigInt(value.slice(PREFIX.length)) : value,
  );
}

/** It does not recurse, because JSON can be nested more deeply than calls. */
function hasLargeNumber(parsed: unknown): boolean {
  const containers: object[] = [[parsed]];
  for (let container; (container = containers.pop());) {
    for (const value of Array.isArray(container) ? container : Object.values(container)) {
      if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) return true;
      if (typeof value === "object" && value) containers.push(value as object);
    }
  }
  return false;
}
