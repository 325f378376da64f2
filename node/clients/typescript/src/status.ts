// Converts the status of a failed call to an error.

import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { status, type StatusObject } from "@grpc/grpc-js";
import * as errors from "./errors.js";
import { RETRY_HELPS } from "./gen/reasons.js";
import type * as v1 from "./gen/v1.js";

/** The node does not have the method. */
export class UnimplementedError extends errors.ReckonError {
  override name = "ReckonError";
}

const TYPES: Partial<Record<string | status, typeof errors.ReckonError>> = {
  WRONG_EXPECTED_VERSION: errors.WrongExpectedVersionError,
  APPEND_CONDITION_FAILED: errors.AppendConditionFailedError,
  HISTORY_CHANGED: errors.HistoryChangedError,
  EVENTS_MISSING: errors.IncompleteHistoryError,
  [status.UNIMPLEMENTED]: UnimplementedError,
  [status.INVALID_ARGUMENT]: errors.InvalidArgumentError,
  [status.NOT_FOUND]: errors.NotFoundError,
  [status.UNAUTHENTICATED]: errors.UnauthenticatedError,
  [status.PERMISSION_DENIED]: errors.PermissionDeniedError,
};

/** grpc-js reports a broken connection with each of these. */
const TRANSPORT_CODES = [
  status.UNAVAILABLE,
  status.DEADLINE_EXCEEDED,
  status.CANCELLED,
  status.UNKNOWN,
  status.INTERNAL,
];
/** These concern the whole store, so another node does not help. */
const BUSY: (errors.Reason | undefined)[] = ["MEMORY_PRESSURE", "DISK_FULL", "SUBSCRIPTION_BUFFER_FULL"];
const NOT_ADMITTED: typeof BUSY = [
  ...BUSY,
  "TOO_MANY_REQUESTS",
  "NOT_ACTIVATED",
  "STORE_REPLACED",
  "STORE_UNREACHABLE",
];

/** The request has not left this process. */
export class NotSentError extends errors.UnavailableError {
  override name = "UnavailableError";
}

export function errorOfStatus(endpoint: string, { code, details, metadata }: StatusObject): errors.ReckonError {
  return convert(endpoint, code, details, metadata.get("grpc-status-details-bin")[0]);
}

export function errorOfFailure(endpoint: string, { code, message, details }: v1.Failure): errors.ReckonError {
  // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- the protocol has the codes of gRPC
  return convert(endpoint, code, message, details);
}

function convert(endpoint: string, code: status, details: string, encodedStatus: unknown): errors.ReckonError {
  const info = errorInfo(encodedStatus);
  const known: Partial<Record<string, boolean>> = RETRY_HELPS;
  const retryable = info ? (known[info.reason] ?? code === status.UNAVAILABLE) : TRANSPORT_CODES.includes(code);
  const message = info ? details : `${endpoint}: ${details.replace(/\. Resolution note: $/, "") || status[code]}`;
  if (!info && code === status.UNAVAILABLE && /^(No connection established|Name resolution failed)/.test(details)) {
    return new NotSentError(message, { retryable });
  }
  const Type = retryable ? errors.UnavailableError : (TYPES[info?.reason ?? ""] ?? TYPES[code] ?? errors.ReckonError);
  return new Type(message, { ...info, retryable });
}

/** Whether the client repeats a call after this error. A store that is still forming reports NOT_INITIALISED. */
export function isTransient(error: unknown): error is errors.ReckonError {
  return (
    error instanceof errors.ReckonError &&
    (error.retryable || error.reason === "NOT_INITIALISED" || error.reason === "EXPIRED")
  );
}

export function needsOtherConnection(error: errors.ReckonError): boolean {
  return isTransient(error) && !BUSY.includes(error.reason);
}

/** Whether it is certain that the failed attempt has changed nothing. */
export function hadNoEffect(error: unknown): boolean {
  if (error instanceof NotSentError || error instanceof errors.InvalidArgumentError) return true;
  if (!(error instanceof errors.ReckonError) || error.reason === undefined) return false;
  return error.retryable ? NOT_ADMITTED.includes(error.reason) : error.reason !== "INTERNAL";
}

/** Finds the `google.rpc.ErrorInfo` of Reckon in an encoded `google.rpc.Status`. */
function errorInfo(encoded: unknown): { reason: string; values: Record<string, string> } | undefined {
  if (!(encoded instanceof Uint8Array)) return undefined;
  const text = (message: Uint8Array, field: number) => new TextDecoder().decode(fields(message, field)[0]);
  try {
    const info = fields(encoded, 3)
      .filter((detail) => text(detail, 1).endsWith("/google.rpc.ErrorInfo"))
      .flatMap((detail) => fields(detail, 2))
      .find((info) => text(info, 2) === "reckon.dev");
    return (
      info && {
        reason: text(info, 1),
        values: Object.fromEntries(fields(info, 3).map((it) => [text(it, 1), text(it, 2)])),
      }
    );
  } catch {
    // Malformed details of a proxy must not hide its status.
    return undefined;
  }
}

function fields(message: Uint8Array, wanted: number): Uint8Array[] {
  const reader = new BinaryReader(message);
  const found = [];
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag();
    if (field === wanted && type === WireType.LengthDelimited) found.push(reader.bytes());
    else reader.skip(type, field);
  }
  return found;
}
