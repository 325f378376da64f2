// Repeats calls that are safe to send twice.

import { setTimeout } from "node:timers/promises";
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { encode } from "./check.js";
import type { Abortable, AttemptOptions, Call, Connection, Method } from "./connection.js";
import { ReckonError, UnavailableError } from "./errors.js";
import { ATTEMPT_MS_FIRST, BACKOFF_MS_FIRST, BACKOFF_MS_MAX } from "./limits.js";
import { isTransient } from "./status.js";

interface RetryOptions extends Abortable {
  retries?: (error: unknown) => error is ReckonError;
}

/** Runs `attempt` until it succeeds, fails permanently, or the timeout of the URL has passed. */
export function retry<T>(
  connection: Connection,
  options: RetryOptions,
  attempt: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { timeoutMs } = connection.url;
  const deadline = performance.now() + timeoutMs;
  return connection.slots.run(timeoutMs, options.signal, () => attemptUntil(connection, deadline, options, attempt));
}

async function attemptUntil<T>(
  connection: Connection,
  deadline: number,
  { signal, retries = isTransient }: RetryOptions,
  attempt: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { timeoutMs, endpoints } = connection.url;
  let attemptMs = ATTEMPT_MS_FIRST;
  let renewed = false;
  let cause: ReckonError | undefined;
  for (let attempts = 1; ; attempts++) {
    signal?.throwIfAborted();
    const began = performance.now();
    try {
      return await attempt(Math.max(1, Math.min(attemptMs, deadline - began)));
    } catch (error) {
      if (!retries(error) || (renewed && error.reason === "EXPIRED")) throw error;
      renewed ||= error.reason === "EXPIRED";
      // A refusal says more than a failed connection, and that says more than an attempt that the deadline cut short.
      if (!cause || error.reason || (!cause.reason && performance.now() < deadline)) cause = error;
      // A node answers shortly before the deadline of an attempt.
      if (performance.now() - began > attemptMs * 0.75) attemptMs *= 2;
    }
    if (attempts % endpoints.length === 0)
      await backOff(attempts / endpoints.length, signal, deadline - performance.now());
    if (performance.now() + 1 >= deadline) {
      const { message, reason, values } = cause;
      throw new UnavailableError(`gave up after ${timeoutMs} ms and ${attempts} attempts: ${message}`, {
        reason,
        values,
        retryable: true,
        cause,
      });
    }
  }
}

/** Waits for a random time that doubles with each round from 1 on. The signal ends the wait without an error. */
export async function backOff(round: number, signal: AbortSignal | undefined, maxMs = Infinity): Promise<void> {
  const ms = (Math.min(BACKOFF_MS_FIRST * 2 ** (round - 1), BACKOFF_MS_MAX) * (1 + Math.random())) / 2;
  await setTimeout(Math.max(1, Math.ceil(Math.min(ms, maxMs))), undefined, { signal }).catch(() => undefined);
}

/** Makes a unary call with retries. */
export async function ask<I extends DescMessage, O extends DescMessage>(
  connection: Connection,
  method: Method<I, O>,
  request: MessageInitShape<I>,
  signal: AbortSignal | undefined,
): Promise<MessageShape<O>> {
  const bytes = encode(method.input, request);
  return retryNumbered(connection, method.input, bytes, signal, (options) => connection.unary(method, bytes, options));
}

/** Like `retry`, with a number for each attempt. A repetition of the call has the same `identity`. */
export function retryNumbered<T>(
  connection: Connection,
  { typeName }: DescMessage,
  identity: Uint8Array | string,
  signal: AbortSignal | undefined,
  send: (options: Abortable & { timeoutMs: number; attempt: string }) => Promise<T>,
): Promise<T> {
  const attempts = connection.unanswered.begin(typeName, identity);
  const sendNext = (timeoutMs: number) => send({ signal, timeoutMs, attempt: attempts.beginNext() });
  return retry(connection, { signal }, sendNext).catch((error: unknown) => {
    // The leader may not have seen a refused attempt, so it could still execute an earlier one.
    const isAnswer = error instanceof ReckonError && !error.retryable && !attempts.isRepeated;
    if (!isAnswer) connection.unanswered.add(typeName, identity, attempts);
    throw error;
  });
}

/** Opens a streaming call with retries, and waits for its first answer. */
export async function open<I extends DescMessage, O extends DescMessage>(
  connection: Connection,
  method: Method<I, O>,
  request: MessageInitShape<I>,
  options: AttemptOptions,
): Promise<{ call: Call<I, O>; first: MessageShape<O> }> {
  const bytes = encode(method.input, request);
  return retry(connection, options, (timeoutMs) => openOnce(connection, method, bytes, options, timeoutMs));
}

/** One attempt of `open`. */
export async function openOnce<I extends DescMessage, O extends DescMessage>(
  connection: Connection,
  method: Method<I, O>,
  request: Uint8Array,
  options: AttemptOptions,
  timeoutMs: number,
): Promise<{ call: Call<I, O>; first: MessageShape<O> }> {
  const call = connection.start(method, request, options);
  try {
    const first = await call.next(timeoutMs);
    if (!first) throw new UnavailableError("the node ended the call", { retryable: true });
    return { call, first };
  } catch (error) {
    call.cancel();
    throw error;
  }
}

/** Returns the next answer of a call that can be reopened: undefined at its end, "broken" after a transient error. */
export async function nextOrBroken<I extends DescMessage, O extends DescMessage>(
  call: Call<I, O>,
): Promise<MessageShape<O> | "broken" | undefined> {
  try {
    return await call.next();
  } catch (error) {
    if (isTransient(error)) return "broken";
    throw error;
  }
}

/** Like `open`, for a follower or consumer. After its first success, each timeout is only reported. */
export async function reopen<I extends DescMessage, O extends DescMessage>(
  connection: Connection,
  method: Method<I, O>,
  request: MessageInitShape<I>,
  options: AttemptOptions & { immediately?: boolean },
  onError: (error: ReckonError) => void,
): Promise<{ call: Call<I, O>; first: MessageShape<O> }> {
  let reportedAt = -Infinity;
  for (let round = 1; ; round++) {
    if (options.resumed && (round > 1 || !options.immediately)) await backOff(round, options.signal);
    try {
      return await open(connection, method, request, options);
    } catch (error) {
      if (!options.resumed || connection.isStopped(options.signal) || !isTransient(error)) throw error;
      // An expired token fails immediately.
      if (performance.now() - reportedAt < connection.url.timeoutMs) continue;
      reportedAt = performance.now();
      onError(error);
    }
  }
}

/**
 * Returns the answers of one call after the other. Each call uses the request and the options as they are at that time.
 * `onOpen` runs before the first answer of each call is returned.
 */
export async function* receiveForever<I extends DescMessage, O extends DescMessage>(
  connection: Connection,
  method: Method<I, O>,
  request: MessageInitShape<I>,
  options: AttemptOptions,
  onOpen: () => unknown,
  onError: (error: ReckonError) => void,
): AsyncGenerator<MessageShape<O>, void> {
  let outage: { since: number; isReported: boolean } | undefined;
  try {
    for (let resumed = false; ; resumed = true) {
      const { call, first } = await reopen(connection, method, request, { ...options, resumed }, onError);
      try {
        await onOpen();
        yield first;
        for (let answer; (answer = await call.next()); outage = undefined) yield answer;
      } catch (error) {
        if (!isTransient(error)) throw error;
        outage ??= { since: performance.now(), isReported: false };
        if (!outage.isReported && performance.now() - outage.since > connection.url.timeoutMs) {
          outage.isReported = true;
          onError(error);
        }
      } finally {
        call.cancel();
      }
    }
  } catch (error) {
    if (!connection.isStopped(options.signal)) throw error;
  }
}
