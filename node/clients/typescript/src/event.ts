import { randomUUIDv7 } from "node:crypto";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { checkKeys, checkType, invalid, microseconds } from "./check.js";
import type * as v1 from "./gen/v1.js";
import { decodeData, encodeData, type Encoder } from "./json.js";
import { warnThrottled } from "./warnings.js";

/** The shape of an application's event types. A union of them narrows `data` by `type`, unchecked at run time. */
export interface EventBody {
  type: string;
  /** A JSON value, in which a bigint is a number; `RawJson`; or a `Uint8Array`. */
  data?: unknown;
}

/** An event to append. */
export type NewEvent<E extends EventBody = EventBody> = E & {
  /** A UUID. Default: a new one for each call. */
  id?: string | undefined;
  /** Default: `application/json`, or `application/octet-stream` for bytes. */
  contentType?: string | undefined;
  metadata?: unknown;
  tags?: string[] | undefined;
  causationId?: string | undefined;
  correlationId?: string | undefined;
  actorId?: string | undefined;
  schemaVersion?: number | undefined;
  occurredAt?: Date | undefined;
};

/** An event as stored. In its JSON, integers beyond `Number.MAX_SAFE_INTEGER` are bigints. */
export type RecordedEvent<E extends EventBody = EventBody> = E & {
  id: string;
  stream: string;
  version: bigint;
  position: bigint;
  contentType: string;
  metadata: unknown;
  tags: string[];
  causationId: string | undefined;
  correlationId: string | undefined;
  actorId: string | undefined;
  schemaVersion: number;
  occurredAt: Date | undefined;
  storedAt: Date;
  /** The encryption key is erased, so `data` is undefined. */
  erased: boolean;
  /** The id of the encryption key, as in an `Erasure`. Undefined: the event is not encrypted. */
  keyId?: string | undefined;
  /** Why the event does not have the current schema version in spite of `upcast`. */
  upcastError: string | undefined;
  /** The message of the protocol, with the stored bytes and times in microseconds. Not enumerable. */
  raw: v1.Event;
};

export function encodeEvent(
  event: NewEvent,
  index: number,
  encoder: Encoder | undefined,
): MessageInitShape<typeof v1.NewEventSchema> & { eventId: string } {
  const field = `events[${index}]`;
  checkKeys(field, event, [
    "type",
    "data",
    "id",
    "contentType",
    "metadata",
    "tags",
    "causationId",
    "correlationId",
    "actorId",
    "schemaVersion",
    "occurredAt",
  ]);
  checkType(`${field}.type`, event.type, "string");
  // The store would make another id for each attempt.
  if (event.id === "") throw invalid(`${field}.id`, event.id, "a UUID");
  const data = encodeData(`${field}.data`, event.data, { contentType: event.contentType, encoder, owner: event.type });
  const metadata = encodeData(`${field}.metadata`, event.metadata, { encoder, owner: event.type });
  return {
    eventId: event.id ?? randomUUIDv7(),
    eventType: event.type,
    data: data.bytes,
    dataContentType: data.contentType,
    metadata: metadata.bytes,
    metadataContentType: metadata.contentType,
    tags: event.tags,
    causationId: event.causationId,
    correlationId: event.correlationId,
    actorId: event.actorId,
    schemaVersion: event.schemaVersion,
    occurredAtUs: event.occurredAt === undefined ? undefined : microseconds(`${field}.occurredAt`, event.occurredAt),
  };
}

export function decodeEvent<E extends EventBody>(raw: v1.Event): RecordedEvent<E> {
  if (raw.upcastError)
    warnThrottled(
      `cannot upcast an event of the type ${raw.eventType}, so it has an earlier schema version`,
      `${raw.streamId}@${raw.version}: ${raw.upcastError}`,
    );
  const event: Omit<RecordedEvent, "raw"> = {
    id: raw.eventId,
    stream: raw.streamId,
    version: raw.version,
    position: raw.position,
    type: raw.eventType,
    data: raw.erased ? undefined : decodeData(raw.data, raw.dataContentType),
    contentType: raw.dataContentType,
    metadata: decodeData(raw.metadata, raw.metadataContentType),
    tags: raw.tags,
    causationId: raw.causationId,
    correlationId: raw.correlationId,
    actorId: raw.actorId,
    schemaVersion: raw.schemaVersion,
    occurredAt: raw.occurredAtUs === undefined ? undefined : dateOf(raw.occurredAtUs),
    storedAt: dateOf(raw.epochUs),
    erased: raw.erased,
    keyId: raw.keyId || undefined,
    upcastError: raw.upcastError || undefined,
  };
  return Object.defineProperty(event, "raw", { value: raw }) as RecordedEvent<E>;
}

export function dateOf(microseconds: bigint): Date {
  // The division rounds towards 0, which is upwards before 1970.
  return new Date(Number((microseconds < 0n ? microseconds - 999n : microseconds) / 1000n));
}
