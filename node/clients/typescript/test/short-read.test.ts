import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, ScalarType, toBinary, type DescField } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import { v1 } from "../src/index.js";
import { decodeShortRead } from "../src/short-read.js";

function createValue(field: DescField): unknown {
  const text = `é ${field.name}`;
  if (field.fieldKind === "list") return [text, ""];
  if (field.scalar === ScalarType.STRING) return text;
  if (field.scalar === ScalarType.BYTES) return new TextEncoder().encode(text);
  if (field.scalar === ScalarType.BOOL) return true;
  if (field.scalar === ScalarType.UINT32) return 2 ** 31 + field.number;
  if (field.scalar === ScalarType.UINT64) return 2n ** 63n + BigInt(field.number);
  if (field.scalar === ScalarType.INT64) return BigInt(-field.number);
  assert.fail(`${field.name} has a new type`);
}

const values = v1.EventSchema.fields.map((field) => [field.localName, createValue(field)] as const);
const whole = create(v1.EventSchema, Object.fromEntries(values));

function encodeRead(events: v1.Event[]): Uint8Array {
  const read = create(v1.ShortReadSchema, { header: { lastVersion: 7n }, events: { events, overtaken: true } });
  return toBinary(v1.ShortReadSchema, read);
}

function checkDecoding(events: v1.Event[]): void {
  const bytes = encodeRead(events);
  const { header, events: batch } = fromBinary(v1.ShortReadSchema, bytes);
  assert.deepEqual(decodeShortRead(bytes), { header, batch });
}

test("each field of an event is decoded as by the library", () => {
  const single = values.map(([name, value]) => create(v1.EventSchema, { [name]: value }));
  for (const event of [create(v1.EventSchema), whole, ...single]) checkDecoding([event]);
});

test("an unknown field is kept, and the next event is decoded", () => {
  const $unknown = [{ no: 999, wireType: WireType.Varint, data: new Uint8Array([1]) }];
  checkDecoding([{ ...whole, $unknown }, whole]);
});

test("an event that ends inside a field is refused", () => {
  const bytes = encodeRead([create(v1.EventSchema, { eventId: "id" })]);
  const lengthOfId = Buffer.from(bytes).indexOf("id") - 1;
  bytes[lengthOfId] = 100;
  assert.throws(() => decodeShortRead(bytes), RangeError);
});
