// The answer to a read in a multiplexed call.

import { create, fromBinary, mergeFromBinary } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { ReckonError } from "./errors.js";
import { delimited, readEvent } from "./event-reader.js";
import * as v1 from "./gen/v1.js";

export interface WholeRead {
  header: v1.ReadHeader;
  batch: v1.EventBatch | undefined;
}

export function decodeShortRead(bytes: Uint8Array): WholeRead {
  let header, batch;
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len;) {
    const [field, wireType] = reader.tag();
    if (field === v1.ShortReadSchema.field.header.number) header = fromBinary(v1.ReadHeaderSchema, reader.bytes());
    else if (field === v1.ShortReadSchema.field.events.number) batch = decodeBatch(reader.bytes());
    else reader.skip(wireType, field);
  }
  if (!header) throw new ReckonError("a read has no header");
  let previous;
  for (const event of batch?.events ?? []) {
    if (previous) {
      event.streamId ||= previous.streamId;
      event.dataContentType ||= previous.dataContentType;
      event.metadataContentType ||= previous.metadataContentType;
    }
    previous = event;
  }
  return { header, batch };
}

/** The library decodes all that follows the first events. */
function decodeBatch(bytes: Uint8Array): v1.EventBatch {
  const batch = create(v1.EventBatchSchema);
  const eventKey = delimited(v1.EventBatchSchema.field.events.number);
  const reader = new BinaryReader(bytes);
  while (bytes[reader.pos] === eventKey) {
    reader.pos++;
    batch.events.push(readEvent(reader, bytes));
  }
  return reader.pos < reader.len ? mergeFromBinary(v1.EventBatchSchema, batch, bytes.subarray(reader.pos)) : batch;
}
