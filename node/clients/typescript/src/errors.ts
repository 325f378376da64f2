import { inspect } from "node:util";
import type { RETRY_HELPS } from "./gen/reasons.js";

/** Why the store refused a call. A newer store can have further reasons. */
export type Reason = keyof typeof RETRY_HELPS | (string & {});

export interface ErrorDetails {
  reason?: Reason | undefined;
  values?: Readonly<Record<string, string>>;
  retryable?: boolean;
  cause?: unknown;
}

/** The base of all errors of the package. */
export class ReckonError extends Error {
  /** Undefined: the error is not a refusal of the store. */
  readonly reason: Reason | undefined;
  /** The values that belong to the reason, such as `field` or `limit`. */
  readonly values: Readonly<Record<string, string>>;
  /** Whether the same call can succeed later. */
  readonly retryable: boolean;

  constructor(message: string, details: ErrorDetails = {}) {
    super(message, details);
    this.name = new.target.name;
    this.reason = details.reason;
    this.values = details.values ?? {};
    this.retryable = details.retryable ?? false;
  }
}

/** The client or the store found an invalid argument. Nothing has changed. */
export class InvalidArgumentError extends ReckonError {}
/** The stream, subscription or other object does not exist, or is deleted. */
export class NotFoundError extends ReckonError {}
/** The credentials are missing or invalid. */
export class UnauthenticatedError extends ReckonError {}
/** The caller lacks the right in `values.action` and `values.resource`. */
export class PermissionDeniedError extends ReckonError {}
/** No node could answer in time. */
export class UnavailableError extends ReckonError {}
/** A read or follower may lack events. Or a decision lacks events or their data, and has appended nothing. */
export class IncompleteHistoryError extends ReckonError {}
/** The last event of a follower or checkpoint is not in the history of the store, as after a restore. */
export class HistoryChangedError extends ReckonError {}
/** An expectation or a condition is not met. Nothing was appended. */
export class ConflictError extends ReckonError {}

export class WrongExpectedVersionError extends ConflictError {
  readonly stream: string = this.values.stream ?? "";
  /** The last version of the stream. -1: it has never had an event. */
  readonly actual: bigint = BigInt(this.values.actual ?? -1);
}

export class AppendConditionFailedError extends ConflictError {
  /** The position of the first event that matches the condition. */
  readonly position: bigint = BigInt(this.values.position ?? -1);
}

/** An append may or may not have taken effect. If it is repeated with `eventIds`, it is stored once. */
export class OutcomeUnknownError extends ReckonError {
  constructor(
    readonly eventIds: readonly string[],
    cause: unknown,
  ) {
    super(`the append may or may not have taken effect: ${describe(cause)}`, {
      reason: "OUTCOME_UNKNOWN",
      retryable: true,
      cause,
    });
  }
}

/** Returns the message of any thrown value. */
export function describe(error: unknown): string {
  return error instanceof Error ? error.message : inspect(error);
}
