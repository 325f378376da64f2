// JSON with exact integers. Node 20 has neither `JSON.rawJSON` nor the source text in a reviver, so large integers pass
// the built-in functions as strings with a random prefix.

import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { invalid } from "./check.js";
import { describe, InvalidArgumentError } from "./errors.js";

const PREFIX = randomUUID();
const PREFIXED = new RegExp(`"${PREFIX}([-+.e\\d]+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const JSON_TYPE = /^[^;]*[/+]json\s*(;|$)/i;
const UTF8 = new TextDecoder("utf-8", { fatal: true });

/** Bytes stay as they are, and all other values become JSON. An empty content type is the store's default, JSON. */
export function encodeData(
  field: string,
  value: unknown,
  contentType?: string,
): { bytes: Uint8Array; contentType: string } {
  if (types.isUint8Array(value)) return { bytes: value, contentType: contentType ?? "application/octet-stream" };
  if (value !== undefined && contentType && !JSON_TYPE.test(contentType))
    throw invalid(field, value, `a Uint8Array for the content type ${contentType}`);
  return { bytes: Buffer.from(value === undefined ? "" : stringify(field, value)), contentType: contentType ?? "" };
}

/** Returns the value of JSON, undefined for empty JSON, and the bytes of all other data. */
export function decodeData(bytes: Uint8Array, contentType: string): unknown {
  if (contentType && !JSON_TYPE.test(contentType)) return bytes;
  if (bytes.length === 0) return undefined;
  try {
    return parse(UTF8.decode(bytes));
  } catch {
    // The store does not check data without a schema, and one malformed event must not end every read.
    return bytes;
  }
}

function stringify(field: string, data: unknown): string {
  function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
    // `value` is already a string if the application has defined `BigInt.prototype.toJSON`.
    const original = typeof this[key] === "bigint" ? this[key] : value;
    if (typeof original === "bigint") return `${PREFIX}${original}`;
    // With an exponent, it is read back as a number.
    if (typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value))
      return `${PREFIX}${value.toExponential()}`;
    const rule = findBrokenRule(this[key], value);
    if (rule) throw invalid(key ? `${key} in ${field}` : field, this[key], rule);
    return value;
  }
  try {
    return JSON.stringify(data, replace).replace(PREFIXED, "$1");
  } catch (cause) {
    throw cause instanceof InvalidArgumentError
      ? cause
      : new InvalidArgumentError(`${field}: ${describe(cause)}`, { cause });
  }
}

/** Says what a value must be, if JSON would lose or change it. `value` is `original` after its `toJSON`. */
function findBrokenRule(original: unknown, value: unknown): string | undefined {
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
  if (isLost) return "a value that JSON can represent";
  if (!value || typeof value !== "object" || Array.isArray(value) || types.isBoxedPrimitive(value)) return undefined;
  // A plain object from another realm, as under Jest, has another `Object.prototype`.
  const isInstance = Reflect.getPrototypeOf(Reflect.getPrototypeOf(value) ?? value) !== null;
  return isInstance && Object.keys(value).length === 0 ? "a plain object, or have public fields or toJSON" : undefined;
}

function parse(text: string): unknown {
  // This also ensures that the pattern below sees only valid JSON.
  const rounded: unknown = JSON.parse(text);
  if (!/\d{16}/.test(text)) return rounded;
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${PREFIX}${token}"` : token,
  );
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(PREFIX) ? BigInt(value.slice(PREFIX.length)) : value,
  );
}
