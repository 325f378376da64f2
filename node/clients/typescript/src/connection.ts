import { once } from "node:events";
import { isIP } from "node:net";
import {
  fromBinary,
  type DescMessage,
  type DescMethod,
  type MessageInitShape,
  type MessageShape,
} from "@bufbuild/protobuf";
import * as grpc from "@grpc/grpc-js";
import { UnansweredCalls } from "./attempts.js";
import { encode } from "./check.js";
import { Credentials } from "./credentials.js";
import { describe, InvalidArgumentError, ReckonError, UnavailableError } from "./errors.js";
import { Streams } from "./gen/v1.js";
import type { Encoder } from "./json.js";
import {
  ATTEMPT_MS_FIRST,
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  LEADER_PROBE_INTERVAL_MS,
  MESSAGE_BYTES_MAX,
  PINGED_REQUEST_BYTES_MAX,
} from "./limits.js";
import { Multiplexer } from "./multiplexer.js";
import { Slots } from "./slots.js";
import { errorOfStatus, needsOtherConnection, NotSentError } from "./status.js";
import type { StoreUrl } from "./url.js";

export type Method<I extends DescMessage, O extends DescMessage> = Pick<
  DescMethod,
  "name" | "parent" | "methodKind"
> & { input: I; output: O };

export interface Abortable {
  signal?: AbortSignal | undefined;
}

export interface AttemptOptions extends Abortable {
  /** The deadline of the whole call. The node receives it too. */
  timeoutMs?: number | undefined;
  /** A result of `Attempts.beginNext`. */
  attempt?: string;
  /** The call continues a broken read. */
  resumed?: boolean;
  /** The position at which that read began. The store reports the deletions since. */
  beganAt?: bigint | undefined;
}

/** One gRPC call of any kind. Its owner must always cancel it, which releases its channel. */
export interface Call<I extends DescMessage, O extends DescMessage> {
  readonly endpoint: string;
  /** Whether new calls use the same channel. */
  isCurrent(): boolean;
  /** Makes new calls use another channel, if this error of a request in the call needs that. */
  recordFailure(error: ReckonError): void;
  /** Moves new calls to the leader that an answer names. */
  followLeader(address: string): void;
  /** Returns false if the buffer is full, or if the call is over and the request was dropped. */
  send(request: MessageInitShape<I>): boolean;
  sendEncoded(request: Uint8Array): boolean;
  /** Waits for space in the buffer. Returns false if the call is over. */
  drained(): Promise<boolean>;
  /** Tells the node that no more requests follow. */
  end(): void;
  /** Returns the next answer, or undefined at the end. Cancels the call if none arrives within `timeoutMs`. */
  next(timeoutMs?: number): Promise<MessageShape<O> | undefined>;
  /** Ends the call. `next` then throws the error. */
  cancel(error?: unknown): void;
}

interface Channel {
  endpoint: string;
  client: grpc.Client;
  calls: number;
}

/** The client address of the leader, in the answer to a forwarded append. */
const LEADER_HEADER = "reckon-leader";

/** Sends all calls to one node of the URL. It changes to the leader, and to the next node after a failure. */
export class Connection {
  readonly slots = new Slots();
  readonly unanswered = new UnansweredCalls();
  readonly multiplexer: Multiplexer = new Multiplexer(this);
  readonly #credentials: Credentials;
  readonly #cancels = new Set<(error: unknown) => void>();
  #channel: Channel | undefined;
  #dials = 0;
  #leaderProbedAt = -Infinity;
  #closed = false;

  constructor(
    readonly url: StoreUrl,
    readonly encoder?: Encoder,
  ) {
    this.#credentials = new Credentials(url);
    // Invalid files fail here, instead of being retried by the first call.
    this.#credentials.forCall();
    this.#channel = this.#dial();
  }

  /** Whether a follower or consumer with this signal must end. */
  isStopped(signal: AbortSignal | undefined): boolean {
    return this.#closed || signal?.aborted === true;
  }

  close(): void {
    this.#closed = true;
    for (const cancel of this.#cancels) cancel(new ReckonError("the client was closed during the call"));
    if (this.#channel) this.#retire(this.#channel);
  }

  /** Starts a call with its encoded first request. On the wire, all kinds of methods are bidirectional streams. */
  start<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: Uint8Array | undefined,
    { signal, timeoutMs, attempt, resumed, beganAt = 0n }: AttemptOptions,
    via?: Channel,
  ): Call<I, O> {
    signal?.throwIfAborted();
    // grpc-js ends a connection whose ping waits behind data. So a long upload gets its own, with only its deadline.
    const isLongUpload = (request?.length ?? 0) > PINGED_REQUEST_BYTES_MAX && (timeoutMs ?? 0) > KEEPALIVE_TIMEOUT_MS;
    const { shared, channel, headers } = this.#prepare(isLongUpload, via);
    if (attempt) headers.set("reckon-attempt", attempt);
    if (resumed) headers.set("reckon-resumed", String(beganAt));
    const stream = channel.client.makeBidiStreamRequest(
      `/${method.parent.typeName}/${method.name}`,
      (bytes: Uint8Array) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
      (bytes) => bytes,
      headers,
      { deadline: Date.now() + Math.ceil(timeoutMs ?? Infinity) },
    );
    let failure: { error: unknown } | undefined;

    const cancel = (error: unknown) => {
      if (failure) return;
      failure = { error };
      stream.cancel();
      signal?.removeEventListener("abort", abort);
      this.#cancels.delete(cancel);
      if (--channel.calls === 0 && channel !== this.#channel) channel.client.close();
    };
    const abort = () => cancel(signal?.reason);
    const recordFailure = (error: ReckonError) => {
      if (needsOtherConnection(error)) this.#retire(shared);
    };
    const fail = (error: ReckonError) => {
      if (!failure) recordFailure(error);
      cancel(error);
    };
    channel.calls++;
    this.#cancels.add(cancel);
    signal?.addEventListener("abort", abort);
    // grpc-js ends the answers before it emits the error, so that earlier answers stay readable.
    let status: grpc.ServiceError | undefined;
    stream.on("error", (error: grpc.ServiceError) => (status ??= error));
    stream.on("metadata", (answered: grpc.Metadata) => this.#followLeader(shared, answered.get(LEADER_HEADER)[0]));
    if (request) stream.write(request);
    if (method.methodKind === "unary" || method.methodKind === "server_streaming") stream.end();
    const answers: AsyncIterator<Buffer> = stream[Symbol.asyncIterator]();
    const isOpen = () => !failure && !status && stream.writable;
    return {
      endpoint: channel.endpoint,
      isCurrent: () => shared === this.#channel,
      recordFailure,
      followLeader: (address) => this.#followLeader(shared, address),
      send: (request) => isOpen() && stream.write(encode(method.input, request)),
      sendEncoded: (request) => isOpen() && stream.write(request),
      drained: async () => isOpen() && once(stream, "drain").then(isOpen, () => false),
      end: () => void stream.end(),
      cancel,
      next: async (ms) => {
        const expire = () =>
          fail(new UnavailableError(`${channel.endpoint} did not answer in time`, { retryable: true }));
        const timer = ms === undefined ? undefined : setTimeout(expire, ms);
        const answer = await answers.next().catch((error: unknown) => {
          if (!status) cancel(error);
          return undefined;
        });
        clearTimeout(timer);
        if (answer?.done !== false && status) fail(errorOfStatus(channel.endpoint, status));
        if (failure) throw failure.error;
        return answer?.done === false ? fromBinary(method.output, answer.value) : undefined;
      },
    };
  }

  /** Makes one attempt of a unary call. */
  async unary<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: Uint8Array,
    options: AttemptOptions,
  ): Promise<MessageShape<O>> {
    const call = this.start(method, request, options);
    try {
      const answer = await call.next();
      if (!answer || (await call.next())) throw new ReckonError(`${method.name} did not return exactly one answer`);
      return answer;
    } finally {
      call.cancel();
    }
  }

  /** Moves later calls to the leader if the URL has its address. No call waits for the move. */
  #followLeader(from: Channel, leader: grpc.MetadataValue | undefined): void {
    if (typeof leader !== "string" || leader === from.endpoint || !this.url.endpoints.includes(leader)) return;
    if (from !== this.#channel || performance.now() - this.#leaderProbedAt < LEADER_PROBE_INTERVAL_MS) return;
    this.#leaderProbedAt = performance.now();
    // After a failed probe, the current node continues to forward.
    this.#probeAndMove(from, leader).catch(() => undefined);
  }

  /** The probe has no effect, and needs no right. */
  async #probeAndMove(from: Channel, leader: string): Promise<void> {
    const channel = this.#open(leader, true);
    const method = Streams.method.checkExpression;
    let call;
    try {
      call = this.start(method, encode(method.input, { expression: "true" }), { timeoutMs: ATTEMPT_MS_FIRST }, channel);
      if (!(await call.next()) || from !== this.#channel) return;
      this.#retire(from);
      this.#channel = channel;
      this.#dials = this.url.endpoints.indexOf(leader) + 1;
    } finally {
      if (call) call.cancel();
      else channel.client.close();
    }
  }

  #prepare(isLongUpload: boolean, via?: Channel): { shared: Channel; channel: Channel; headers: grpc.Metadata } {
    if (this.#closed) throw new InvalidArgumentError("the client is closed");
    try {
      const shared = via ?? (this.#channel ??= this.#dial());
      const headers = this.#credentials.forCall();
      return { shared, channel: isLongUpload ? this.#open(shared.endpoint, false) : shared, headers };
    } catch (cause) {
      // A file can be missing or incomplete while it is replaced.
      throw new NotSentError(describe(cause), { retryable: true, cause });
    }
  }

  #dial(): Channel {
    const { endpoints } = this.url;
    return this.#open(endpoints[this.#dials++ % endpoints.length] ?? "", true);
  }

  #open(endpoint: string, pings: boolean): Channel {
    const host = endpoint.replace(/^\[|\]?:\d+$/g, "");
    const serverName = this.url.parameters.server_name ?? host;
    const isLoopback = /^(localhost|127(\.\d+){3}|::1)$/i.test(host);
    const client = new grpc.Client(`dns:${endpoint}`, this.#credentials.forChannel(serverName), {
      "grpc.keepalive_time_ms": pings ? KEEPALIVE_INTERVAL_MS : -1,
      "grpc.keepalive_timeout_ms": KEEPALIVE_TIMEOUT_MS,
      "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
      "grpc.enable_http_proxy": isLoopback ? 0 : 1,
      "grpc.enable_retries": 0,
      "grpc.enable_channelz": 0,
      // The shared pool would return the failed connection, with its backoff.
      "grpc.use_local_subchannel_pool": 1,
      // A name can stand for several nodes, of which the first may be the failed one.
      "grpc.service_config": '{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}',
      "grpc.service_config_disable_resolution": 1,
      // grpc-js always sends a name in the handshake, where TLS forbids an address. The credentials check the real one.
      "grpc.ssl_target_name_override": isIP(serverName) ? "reckon.invalid" : serverName,
    });
    return { endpoint, client, calls: 0 };
  }

  /** New calls use another channel. Open calls continue on this one. */
  #retire(channel: Channel): void {
    if (this.#channel !== channel) return;
    this.#channel = undefined;
    if (channel.calls === 0) channel.client.close();
  }
}
