import { hostname } from "node:os";
import { checkKeys, checkType, encode } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { ReckonError } from "./errors.js";
import { decodeEvent, type EventBody, type RecordedEvent } from "./event.js";
import * as v1 from "./gen/v1.js";
import { REPORT_INTERVAL_MS, REPORT_TIMEOUT_MS } from "./limits.js";
import { receiveForever } from "./retry.js";
import { lackReporter, type LackOptions } from "./selection.js";
import { UnimplementedError } from "./status.js";
import { refer } from "./subscription.js";
import { warn, warnThrottled } from "./warnings.js";

export interface ChangesOptions extends Abortable, LackOptions {
  /** That of the last saved batch. Default: the start of the subscription. */
  checkpoint?: string | null | undefined;
  /** Converts each event to the current schema version of its type. */
  upcast?: boolean | undefined;
  /** Returns an event whose upcast fails, instead of throwing `UPCAST_FAILED`. */
  acceptUnconverted?: boolean | undefined;
  /** Continues if selected events are already removed, with a call of `onLack` or else a warning. */
  acceptIncomplete?: boolean | undefined;
  /** The copy ignores removals, so deleted and skipped events count as missing too. Needs a store of version 0.2.5. */
  keepRemoved?: boolean | undefined;
  /** The name by which the store tells readers apart. Default: the host name. */
  reader?: string | undefined;
  /** Called when calls have failed for longer than the timeout. The reader keeps trying. Default: a warning. */
  onError?: ((error: ReckonError) => void) | undefined;
}

/** Changes in order, possibly none. Save them in one transaction with `checkpoint`. */
export interface ChangeBatch<E extends EventBody = EventBody> {
  changes: Change<E>[];
  checkpoint: string;
  /** The checkpoint includes all selected events and removals below this position. */
  nextPosition: bigint;
  /** The store has no further changes now. */
  caughtUp: boolean;
}

export type Change<E extends EventBody = EventBody> = { kind: "event"; event: RecordedEvent<E> } | Removal | Erasure;

/** The events of a stream below `firstVersion` are removed. It can repeat. */
export interface Removal {
  kind: "removal";
  stream: string;
  firstVersion: bigint;
  /** The stream was deleted or tombstoned. */
  deleted: boolean;
}

/** The data of the earlier events with this `keyId` is erased. It can repeat, or concern no selected event. */
export interface Erasure {
  kind: "erasure";
  keyId: string;
}

export async function* changes<E extends EventBody>(
  connection: Connection,
  name: string,
  options: ChangesOptions,
): AsyncGenerator<ChangeBatch<E>, void> {
  checkKeys("options", options, [
    "checkpoint",
    "upcast",
    "acceptUnconverted",
    "acceptIncomplete",
    "keepRemoved",
    "reader",
    "onError",
    "onLack",
    "onDoubt",
    "signal",
  ]);
  const { upcast, acceptUnconverted, acceptIncomplete, keepRemoved, signal, onLack, reader = hostname() } = options;
  checkType("reader", reader, "string");
  const subject = `the reader of ${name}`;
  const { onError = (error: Error) => warn(`${subject} keeps trying: ${error.message}`) } = options;
  const reportLack = lackReporter(subject, options);
  const subscription = refer(name);
  const request = {
    subscription,
    checkpoint: options.checkpoint ?? "",
    upcast,
    acceptUnconverted,
    acceptIncomplete,
    keepRemoved,
  };
  let unfinished: Change<E>[] = [];
  let caughtUp = false;
  let isFirstPass = true;
  let owesReport = false;
  let reportDueMs = 0;
  const reportSaved = async () => {
    const method = v1.Changes.method.report;
    const report = encode(method.input, { subscription, reader, checkpoint: request.checkpoint, caughtUp });
    try {
      const { shared } = await connection.unary(method, report, { signal, timeoutMs: REPORT_TIMEOUT_MS });
      if (shared) warnThrottled(`${subject} shares its subscription with another copy`, "give each copy its own");
    } catch (error) {
      if (error instanceof ReckonError && error.reason && !error.retryable)
        warnThrottled(`${subject} cannot report its checkpoint`, error.message);
    }
    reportDueMs = performance.now() + REPORT_INTERVAL_MS;
  };
  const onOpen = () => (unfinished = []);
  const messages = receiveForever(connection, v1.Changes.method.follow, request, { signal }, onOpen, onError);
  try {
    for await (const message of messages) {
      if (performance.now() >= reportDueMs) await reportSaved();
      if (connection.isStopped(signal)) return;
      if (message.incomplete && onLack) reportLack({ overtaken: true });
      else if (message.incomplete) warnThrottled(`the subscription ${name} lacks events`, "they are removed");
      reportLack(message);
      for (const item of message.changes) unfinished.push(decodeChange(item));
      if (!message.checkpoint) continue;
      request.checkpoint = message.checkpoint;
      caughtUp = message.caughtUp;
      const { checkpoint, nextPosition } = message;
      owesReport ||= unfinished.some((it) => isFirstPass || it.kind !== "event");
      isFirstPass &&= !caughtUp;
      if (caughtUp && owesReport) {
        // A program may end when it has caught up, so the store must first learn what is saved. After the first pass,
        // events wait for the next report: one for each batch would slow the reader.
        yield { changes: unfinished, checkpoint, nextPosition, caughtUp: false };
        await reportSaved();
        if (connection.isStopped(signal)) return;
        unfinished = [];
        owesReport = false;
      }
      yield { changes: unfinished, checkpoint, nextPosition, caughtUp };
      unfinished = [];
    }
  } catch (cause) {
    if (!(cause instanceof UnimplementedError)) throw cause;
    throw new ReckonError(`reading changes needs a store of version 0.2.4 or later: ${cause.message}`, { cause });
  }
}

function decodeChange<E extends EventBody>({ kind }: v1.ChangeItem): Change<E> {
  if (kind.case === "event") return { kind: "event", event: decodeEvent(kind.value) };
  if (kind.case === "erasedKeyId") return { kind: "erasure", keyId: kind.value };
  if (kind.case !== "removal")
    throw new ReckonError("the store sent a change of an unknown kind; upgrade this package");
  const { streamId: stream, firstVersion, deleted } = kind.value;
  return { kind: "removal", stream, firstVersion, deleted };
}
