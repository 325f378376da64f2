// Stubs of all services, derived from the generated descriptions.

import type { DescMessage, DescMethod, DescService, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { checkArity, checkKeys, encode, integer } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import * as v1 from "./gen/v1.js";
import { TIMEOUT_MS_MAX } from "./limits.js";
import { retry } from "./retry.js";
import { NotSentError } from "./status.js";

export interface RawOptions extends Abortable {
  /** Default: the timeout of the URL for a unary call, and none for a stream. */
  timeoutMs?: number | undefined;
}

type Requests<I extends DescMessage> = Iterable<MessageInitShape<I>> | AsyncIterable<MessageInitShape<I>>;
type Stub<M extends Pick<DescMethod, "methodKind" | "input" | "output">> = (
  request: M["methodKind"] extends "unary" | "server_streaming" ? MessageInitShape<M["input"]> : Requests<M["input"]>,
  options?: RawOptions,
) => M["methodKind"] extends "unary"
  ? Promise<MessageShape<M["output"]>>
  : AsyncGenerator<MessageShape<M["output"]>, void>;
type Stubs<S> = S extends DescService ? { readonly [M in keyof S["method"]]: Stub<S["method"][M]> } : never;
type Protocol = typeof v1;

/** All services by name, such as `streams` and `schemas`. */
export type RawServices = {
  readonly [N in keyof Protocol as Protocol[N] extends { kind: "service" } ? Uncapitalize<N> : never]: Stubs<
    Protocol[N]
  >;
};

export function rawServices(connection: Connection): RawServices {
  const services: Record<string, Record<string, unknown>> = {};
  for (const service of Object.values(v1)) {
    if (!("kind" in service) || service.kind !== "service") continue;
    const stubs = service.methods.map((method) => {
      const call = method.methodKind === "unary" ? unary : streaming;
      return [
        method.localName,
        (request: MessageInitShape<DescMessage>, options: RawOptions = {}, ...surplus: unknown[]) => {
          checkArity(method.localName, 2 + surplus.length, 2);
          return call(connection, method, request, options);
        },
      ] as const;
    });
    services[service.name.replace(/^./, (first) => first.toLowerCase())] = Object.fromEntries(stubs);
  }
  return services as RawServices;
}

async function unary(
  connection: Connection,
  method: DescMethod,
  request: MessageInitShape<DescMessage>,
  options: RawOptions,
): Promise<unknown> {
  checkOptions(options);
  const { signal, timeoutMs = connection.url.timeoutMs } = options;
  const bytes = encode(method.input, request);
  const deadline = performance.now() + timeoutMs;
  // Not every method is safe to send twice.
  const retries = (error: unknown): error is NotSentError =>
    error instanceof NotSentError && performance.now() < deadline;
  return retry(connection, { signal, retries }, () =>
    connection.unary(method, bytes, { signal, timeoutMs: deadline - performance.now() }),
  );
}

async function* streaming(
  connection: Connection,
  method: DescMethod,
  request: unknown,
  options: RawOptions,
): AsyncGenerator<unknown, void> {
  checkOptions(options);
  const single = method.methodKind === "server_streaming";
  const call = connection.start(
    method,
    single ? encode(method.input, request as MessageInitShape<DescMessage>) : undefined,
    options,
  );
  const sendAll = async (requests: Requests<DescMessage>) => {
    for await (const next of requests) {
      // `next` throws the error of a broken call.
      if (!call.send(next) && !(await call.drained())) return;
    }
    call.end();
  };
  if (!single) sendAll(request as Requests<DescMessage>).catch((error: unknown) => call.cancel(error));
  try {
    for (let answer; (answer = await call.next());) yield answer;
  } finally {
    call.cancel();
  }
}

function checkOptions(options: RawOptions): void {
  checkKeys("options", options, ["signal", "timeoutMs"]);
  if (options.timeoutMs !== undefined) integer("timeoutMs", options.timeoutMs, 1, TIMEOUT_MS_MAX);
}
