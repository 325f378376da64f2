import {
  append,
  appendMany,
  type Appended,
  type AppendedMany,
  type AppendManyOptions,
  type AppendOptions,
  type StreamAppend,
} from "./append.js";
import { checkArity } from "./check.js";
import { Connection } from "./connection.js";
import { consume, type ConsumeOptions, type Handler } from "./consume.js";
import {
  decide,
  decideByQuery,
  type Decision,
  type QueryDecider,
  type StreamDecider,
  type StreamDecision,
} from "./decide.js";
import { InvalidArgumentError } from "./errors.js";
import type { EventBody, NewEvent, RecordedEvent } from "./event.js";
import { follow, type FollowOptions } from "./follow.js";
import { rawServices, type RawServices } from "./raw.js";
import { Reading, type ReadOptions } from "./read.js";
import type { Filter, Query } from "./selection.js";
import {
  loadSnapshot,
  saveSnapshot,
  type LoadSnapshotOptions,
  type SaveSnapshotOptions,
  type Snapshot,
} from "./snapshot.js";
import { createSubscription, type Selector, type SubscriptionOptions } from "./subscription.js";
import { parseUrl } from "./url.js";

/**
 * Checks a URL such as `reckon://a,b,c` or `reckons://orders?ca_file=ca.crt&token_file=token`, and its files. The
 * first call opens the connection.
 */
export function connect(url: string): Client {
  if (arguments.length > 1) throw new InvalidArgumentError("connect has no options; use the parameters of the URL");
  return new Client(url);
}

/** The client of one store. Share it within a process. */
export class Client {
  readonly #connection: Connection;
  /** All gRPC services over the same connection, with typed errors. A call that was sent is not repeated. */
  readonly raw: RawServices;

  constructor(url: string) {
    this.#connection = new Connection(parseUrl(url));
    this.raw = rawServices(this.#connection);
  }

  /** Appends events atomically, once in spite of retries. After any error but `OutcomeUnknownError`, none is stored. */
  async append<E extends EventBody = EventBody>(
    stream: string,
    events: readonly NewEvent<NoInfer<E>>[],
    options: AppendOptions,
  ): Promise<Appended> {
    checkArity("append", arguments.length, 3);
    return append(this.#connection, stream, events, options);
  }

  /** Like `append`, for several streams in one atomic step. */
  async appendMany(appends: readonly StreamAppend[], options: AppendManyOptions = {}): Promise<AppendedMany> {
    checkArity("appendMany", arguments.length, 2);
    return appendMany(this.#connection, appends, options);
  }

  /** Reads one stream. The iteration throws `NotFoundError` if the stream does not exist. */
  read<E extends EventBody = EventBody>(stream: string, options: ReadOptions = {}): Reading<E> {
    checkArity("read", arguments.length, 2);
    return new Reading(this.#connection, { stream }, options);
  }

  /** Reads all streams in the order of positions. */
  readAll<E extends EventBody = EventBody>(filter: Filter = {}, options: ReadOptions = {}): Reading<E> {
    checkArity("readAll", arguments.length, 2);
    return new Reading(this.#connection, { filter }, options);
  }

  /** Folds a stream and appends the decided events, unless the stream has changed: then it begins again. */
  async decide<S, E extends EventBody = EventBody>(
    stream: string,
    decider: StreamDecider<S, E>,
  ): Promise<StreamDecision<S>> {
    checkArity("decide", arguments.length, 2);
    return decide(this.#connection, stream, decider);
  }

  /** Like `decide`, over the events of all streams that match a query. The decision can append to any streams. */
  async decideByQuery<S, E extends EventBody = EventBody>(
    query: Query,
    decider: QueryDecider<S, E>,
  ): Promise<Decision<S, AppendedMany>> {
    checkArity("decideByQuery", arguments.length, 2);
    return decideByQuery(this.#connection, query, decider);
  }

  /** Saves the state of a stream after the event with this version, as JSON or bytes. */
  async saveSnapshot(
    stream: string,
    version: bigint | number,
    state: unknown,
    options: SaveSnapshotOptions = {},
  ): Promise<void> {
    checkArity("saveSnapshot", arguments.length, 4);
    return saveSnapshot(this.#connection, stream, version, state, options);
  }

  /** Returns the latest snapshot, or undefined if there is none. */
  async loadSnapshot<S = unknown>(stream: string, options: LoadSnapshotOptions = {}): Promise<Snapshot<S> | undefined> {
    checkArity("loadSnapshot", arguments.length, 2);
    return loadSnapshot(this.#connection, stream, options);
  }

  /** Creates a subscription unless it exists. Another definition with its name is refused with SUBSCRIPTION_EXISTS. */
  async createSubscription(
    name: string,
    selector: Selector,
    options: SubscriptionOptions = {},
  ): Promise<{ created: boolean }> {
    checkArity("createSubscription", arguments.length, 3);
    return createSubscription(this.#connection, name, selector, options);
  }

  /** Returns stored events and then new ones, each once. `break`, the signal and `close` end it without an error. */
  follow<E extends EventBody = EventBody>(options: FollowOptions = {}): AsyncGenerator<RecordedEvent<E>, void> {
    checkArity("follow", arguments.length, 1);
    return follow(this.#connection, options);
  }

  /**
   * Runs a handler for each event of a subscription: at least once, and in order for each key. After the signal, it
   * waits for the running handlers, sends their results and returns.
   */
  async consume<E extends EventBody = EventBody>(
    name: string,
    handler: Handler<E>,
    options: ConsumeOptions = {},
  ): Promise<void> {
    checkArity("consume", arguments.length, 3);
    return consume(this.#connection, name, handler, options);
  }

  /** Cancels all calls. The events of running handlers are redelivered. */
  close(): void {
    this.#connection.close();
  }
}
