import { create } from "@bufbuild/protobuf";
import { checkKeys, integer, microseconds } from "../check.js";
import type { ConnectOptions } from "../client.js";
import { decodeEvent, encodeEvent, type EventBody, type NewEvent, type RecordedEvent } from "../event.js";
import * as v1 from "../gen/v1.js";

export interface MakeEventOptions extends ConnectOptions {
  /** Default: "test". */
  stream?: string | undefined;
  version?: bigint | number | undefined;
  position?: bigint | number | undefined;
  storedAt?: Date | undefined;
}

/** Returns an event as `evolve` or a handler receives it: its data has passed through JSON. */
export function makeEvent<E extends EventBody = EventBody>(
  event: NewEvent<NoInfer<E>>,
  options: MakeEventOptions = {},
): RecordedEvent<E> {
  checkKeys("options", options, ["stream", "version", "position", "storedAt", "encoder"]);
  const { stream = "test", version = 0, position = 0, storedAt = new Date(), encoder } = options;
  const encoded = create(v1.NewEventSchema, encodeEvent(event, 0, encoder));
  return decodeEvent(
    create(v1.EventSchema, {
      ...encoded,
      $typeName: undefined,
      dataContentType: encoded.dataContentType || "application/json",
      schemaVersion: encoded.schemaVersion ?? 1,
      streamId: stream,
      version: integer("version", version),
      position: integer("position", position),
      epochUs: microseconds("storedAt", storedAt),
    }),
  );
}
