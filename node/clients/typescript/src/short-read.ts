// The answer to a read in a multiplexed call.

import { fromBinary } from "@bufbuild/protobuf";
import { ReckonError } from "./errors.js";
import * as v1 from "./gen/v1.js";

export interface WholeRead {
  header: v1.ReadHeader;
  batch: v1.EventBatch | undefined;
}

export function decodeShortRead(bytes: Uint8Array): WholeRead {
  const { header, events: batch } = fromBinary(v1.ShortReadSchema, bytes);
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
