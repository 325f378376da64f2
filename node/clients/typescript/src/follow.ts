import { checkKeys, checkType } from "./check.js";
import type { Abortable, AttemptOptions, Connection } from "./connection.js";
import { HistoryChangedError, ReckonError, UnavailableError } from "./errors.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { open, receiveForever } from "./retry.js";
import { encodeFilter, encodeFrom, lackReporter, type Filter, type From, type LackOptions } from "./selection.js";
import { warn } from "./warnings.js";

export interface FollowOptions extends Abortable, LackOptions {
  /** Default: all streams. */
  stream?: string | undefined;
  filter?: Filter | undefined;
  /** Default: the start. "end" is the end at the time when the iteration begins. */
  from?: From | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /** Returns an event whose upcast fails, instead of throwing `UPCAST_FAILED`. */
  acceptUnconverted?: boolean | undefined;
  /** Ends the iteration when all stored events have been returned. */
  untilCaughtUp?: boolean | undefined;
  /** Called each time that all stored events have been returned. */
  onCaughtUp?: ((nextPosition: bigint) => unknown) | undefined;
  /** Called when calls have failed for longer than the timeout. The follower keeps trying. Default: a warning. */
  onError?: ((error: ReckonError) => void) | undefined;
}

export async function* follow<E extends EventBody>(
  connection: Connection,
  options: FollowOptions,
): AsyncGenerator<RecordedEvent<E>, void> {
  checkKeys("options", options, [
    "stream",
    "filter",
    "from",
    "upcast",
    "acceptUnconverted",
    "untilCaughtUp",
    "onCaughtUp",
    "onError",
    "onLack",
    "onDoubt",
    "signal",
  ]);
  const {
    stream = "$all",
    from = "start",
    untilCaughtUp = false,
    upcast,
    acceptUnconverted,
    signal,
    onCaughtUp,
  } = options;
  checkType("untilCaughtUp", untilCaughtUp, "boolean");
  const subject = `the follower of ${stream}`;
  const { onError = (error: Error) => warn(`${subject} keeps trying: ${error.message}`) } = options;
  const report = lackReporter(subject, options);
  const byVersion = stream !== "$all";
  const selector = byVersion ? ({ kind: { case: "stream", value: stream } } as const) : undefined;
  const startFrom = { kind: encodeFrom(from) };
  // A call that continues at a position can return events before a start in the future.
  const sinceUs = startFrom.kind.case === "timeUs" ? startFrom.kind.value : 0n;
  const advance = (value: bigint) => {
    if (startFrom.kind.case !== "at" || startFrom.kind.value < value) startFrom.kind = { case: "at", value };
  };
  const request = { selector, filter: encodeFilter(options.filter), startFrom, upcast, acceptUnconverted };
  const attempt: AttemptOptions = { signal };
  let last: v1.Event | undefined;
  const onOpen = () => last && checkHistory(connection, last, signal);
  const answers = receiveForever(connection, v1.Subscriptions.method.follow, request, attempt, onOpen, onError);
  for await (const { message } of answers) {
    if (message.case === "header") {
      const { fromPosition, fromVersion, leftOut, deletedSince } = message.value;
      attempt.beganAt = deletedSince;
      report(leftOut, startFrom.kind);
      // The beginning and the end move, so a reopened call needs a number.
      if (!byVersion) advance(fromPosition);
      else if (fromVersion !== undefined && startFrom.kind.case !== "timeUs") advance(fromVersion);
      else if (startFrom.kind.case === "end")
        throw new ReckonError("to follow one stream from its end, upgrade the store to version 0.2.3");
    } else if (message.case === "events") {
      last = message.value.events.at(-1) ?? last;
      report(message.value);
      for (const event of message.value.events) {
        if (connection.isStopped(signal)) return;
        advance((byVersion ? event.version : event.position) + 1n);
        if (event.epochUs >= sinceUs) yield decodeEvent(event);
      }
    } else if (message.case === "caughtUp") {
      report(message.value);
      if (!byVersion) advance(message.value.nextPosition);
      await onCaughtUp?.(message.value.nextPosition);
      if (untilCaughtUp) return;
    }
  }
}

/**
 * Fails unless the store has the last delivered event, or has removed it. It uses Follow, because Read and the cluster
 * id need further rights. It runs after the follower's call has opened, so a later restore breaks that call.
 */
async function checkHistory(connection: Connection, last: v1.Event, signal: AbortSignal | undefined): Promise<void> {
  const selector = { kind: { case: "stream", value: last.streamId } } as const;
  const request = { selector, startFrom: { kind: encodeFrom(last.version) } };
  const { call, first } = await open(connection, v1.Subscriptions.method.follow, request, { signal, resumed: true });
  try {
    const header = first.message.case === "header" ? first.message.value : undefined;
    if (header?.leftOut?.removed) return;
    for (let answer; (answer = await call.next());) {
      const batch = answer.message.case === "events" ? answer.message.value : undefined;
      const event = batch?.events[0];
      if (batch?.overtaken || (event?.eventId === last.eventId && event.position === last.position)) return;
      if (!event && answer.message.case !== "caughtUp") continue;
      // A node before version 0.2.3 does not report removals, so a missing version proves nothing.
      if (header?.fromVersion === undefined && event?.version !== last.version) return;
      throw new HistoryChangedError(
        "the store has another history, as after a restore: it lacks the delivered event " +
          `${last.streamId}@${last.version} with the id ${last.eventId}; rebuild the state of this follower`,
      );
    }
    throw new UnavailableError("the node ended the call", { retryable: true });
  } finally {
    call.cancel();
  }
}
