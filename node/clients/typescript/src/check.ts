// Checks of arguments at run time. Plain JavaScript has no compiler, and protobuf drops unknown fields silently.

import { inspect, types } from "node:util";
import {
  create,
  isMessage,
  ScalarType,
  toBinary,
  type DescField,
  type DescMessage,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { describe, InvalidArgumentError } from "./errors.js";
import { MESSAGE_BYTES_MAX, SHOWN_CHARS_MAX, VERSION_MAX } from "./limits.js";

export function invalid(field: string, value: unknown, rule: string): InvalidArgumentError {
  const shown = inspect(value, { depth: 1, breakLength: Infinity }).slice(0, SHOWN_CHARS_MAX);
  return new InvalidArgumentError(`${field} is ${shown}, but must be ${rule}`, { values: { field, value: shown } });
}

/** Refuses all but an object with known keys. Checks the types of signals and callbacks too. */
export function checkKeys<T extends object>(field: string, value: T, known: readonly (keyof T & string)[]): void {
  if (Object.prototype.toString.call(value) !== "[object Object]")
    throw invalid(field, value, `an object with some of ${known.join(", ")}`);
  for (const key of Object.keys(value) as (keyof T & string)[]) {
    const option = value[key];
    if (!known.includes(key)) {
      throw new InvalidArgumentError(`${field}.${key} is unknown; known are ${known.join(", ")}`, {
        values: { field: `${field}.${key}` },
      });
    }
    if (option === undefined) continue;
    if (key === "signal" && !(option instanceof AbortSignal)) throw invalid(key, option, "an AbortSignal");
    if (key.startsWith("on") && /^on[A-Z]/.test(key)) checkType(key, option, "function");
  }
}

export function checkArity(method: string, count: number, max: number): void {
  if (count > max)
    throw new InvalidArgumentError(
      `${method} got ${count} arguments, but takes at most ${max}; put options in argument ${max}`,
    );
}

export function checkType(field: string, value: unknown, type: "string" | "boolean" | "function"): void {
  if (typeof value !== type) throw invalid(field, value, `a ${type}`);
}

export function checkList(field: string, value: unknown): void {
  if (!Array.isArray(value) || value.length === 0) throw invalid(field, value, "an array with at least one item");
}

/** Accepts a bigint, or a number that is not rounded. */
export function integer(field: string, value: unknown, min = 0, max: bigint | number = VERSION_MAX): bigint {
  const exact = typeof value === "bigint" || (typeof value === "number" && Number.isSafeInteger(value));
  if (!exact || value < min || value > max)
    throw invalid(field, value, `a bigint or safe integer from ${min} to ${max}`);
  return BigInt(value);
}

export function milliseconds(field: string, value: unknown): number {
  if (typeof value !== "number" || !(value >= 0)) throw invalid(field, value, "a number of milliseconds, from 0");
  return value;
}

export function microseconds(field: string, time: Date): bigint {
  if (!types.isDate(time) || Number.isNaN(time.getTime())) throw invalid(field, time, "a valid Date");
  return BigInt(time.getTime()) * 1000n;
}

/** Checks and encodes a request. */
export function encode<D extends DescMessage>(schema: D, request: MessageInitShape<D>): Uint8Array {
  checkMessage("request", schema, request);
  let bytes;
  try {
    bytes = toBinary(schema, create(schema, request));
  } catch (cause) {
    throw new InvalidArgumentError(describe(cause), { cause });
  }
  if (bytes.length > MESSAGE_BYTES_MAX)
    throw invalid("the size of the request", bytes.length, `at most ${MESSAGE_BYTES_MAX} bytes`);
  return bytes;
}

export function checkMessage(path: string, schema: DescMessage, message: Record<string, unknown>): void {
  const known = schema.members.map((member) => member.localName);
  checkKeys(path, message, isMessage(message, schema) ? [...known, "$typeName", "$unknown"] : known);
  for (const member of schema.members) {
    const value = message[member.localName];
    if (value === undefined) continue;
    const name = `${path}.${member.localName}`;
    if (member.kind === "oneof") {
      const choice = value as { case?: unknown; value?: unknown };
      checkKeys(name, choice, ["case", "value"]);
      if (choice.case === undefined && choice.value === undefined) continue;
      const field = member.fields.find((field) => field.localName === choice.case);
      if (!field) throw invalid(`${name}.case`, choice.case, member.fields.map((it) => it.localName).join(" or "));
      checkValue(`${path}.${field.localName}`, field, choice.value);
    } else if (member.fieldKind === "list") {
      if (!Array.isArray(value)) throw invalid(name, value, "an array");
      for (const [index, item] of value.entries()) checkValue(`${name}[${index}]`, member, item);
    } else if (member.fieldKind === "map") {
      for (const [key, item] of Object.entries(value ?? {})) checkValue(`${name}.${key}`, member, item);
    } else {
      checkValue(name, member, value);
    }
  }
}

function checkValue(name: string, field: DescField, value: unknown): void {
  if (field.message) {
    checkMessage(name, field.message, value as Record<string, unknown>);
  } else if (field.scalar === ScalarType.STRING) {
    // UTF-8 would replace half of a surrogate pair, so that two different names become equal.
    if (typeof value !== "string" || !value.isWellFormed()) throw invalid(name, value, "a well-formed string");
  } else if (field.scalar === ScalarType.BOOL) {
    checkType(name, value, "boolean");
  } else if (field.scalar === ScalarType.BYTES) {
    if (!types.isUint8Array(value)) throw invalid(name, value, "a Uint8Array");
  } else if (field.scalar !== ScalarType.DOUBLE && typeof value !== "bigint" && !Number.isSafeInteger(value)) {
    throw invalid(name, value, "a bigint or safe integer");
  }
}
