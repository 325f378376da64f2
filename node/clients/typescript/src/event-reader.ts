// Decodes the events of a read. The library's reader builds each event field by field, which takes three times as long.

import { fromBinary } from "@bufbuild/protobuf";
import type { BinaryReader } from "@bufbuild/protobuf/wire";
import * as v1 from "./gen/v1.js";

const NO_BYTES = new Uint8Array();

/** The key of a field has its number and its wire type. */
export const varint = (field: number) => field << 3;
export const delimited = (field: number) => (field << 3) | 2;

/** Reads the length of an event and its fields. `bytes` is the input of the reader. */
export function readEvent(reader: BinaryReader, bytes: Uint8Array): v1.Event {
  const length = reader.uint32();
  const start = reader.pos;
  const end = start + length;
  const event: v1.Event = {
    $typeName: "reckon.v1.Event",
    eventId: "",
    streamId: "",
    version: 0n,
    position: 0n,
    eventType: "",
    data: NO_BYTES,
    dataContentType: "",
    metadata: NO_BYTES,
    metadataContentType: "",
    tags: [],
    schemaVersion: 0,
    epochUs: 0n,
    erased: false,
    encryptionKey: "",
    upcastError: "",
    traceparent: "",
    keyId: "",
  };
  while (reader.pos < end) {
    if (readField(reader, event)) continue;
    // The library keeps the unknown fields of a newer node.
    reader.pos = end;
    return fromBinary(v1.EventSchema, bytes.subarray(start, end));
  }
  return event;
}

/** Returns whether the field is known. */
function readField(reader: BinaryReader, event: v1.Event): boolean {
  // prettier-ignore
  switch (reader.uint32()) {
    case delimited(1): event.eventId = reader.string(); break;
    case delimited(2): event.streamId = reader.string(); break;
    case varint(3): event.version = BigInt(reader.uint64()); break;
    case varint(4): event.position = BigInt(reader.uint64()); break;
    case delimited(5): event.eventType = reader.string(); break;
    case delimited(6): event.data = reader.bytes(); break;
    case delimited(7): event.dataContentType = reader.string(); break;
    case delimited(8): event.metadata = reader.bytes(); break;
    case delimited(9): event.metadataContentType = reader.string(); break;
    case delimited(10): event.tags.push(reader.string()); break;
    case delimited(11): event.causationId = reader.string(); break;
    case delimited(12): event.correlationId = reader.string(); break;
    case delimited(13): event.actorId = reader.string(); break;
    case varint(14): event.schemaVersion = reader.uint32(); break;
    case varint(15): event.occurredAtUs = BigInt(reader.int64()); break;
    case varint(16): event.epochUs = BigInt(reader.uint64()); break;
    case varint(17): event.erased = reader.bool(); break;
    case delimited(18): event.encryptionKey = reader.string(); break;
    case delimited(20): event.upcastError = reader.string(); break;
    case delimited(21): event.traceparent = reader.string(); break;
    case delimited(22): event.keyId = reader.string(); break;
    default: return false;
  }
  return true;
}
