import {
  append,
  appendMany,
  type Appended,
  type AppendedMany,
  type AppendManyOptions,
  type AppendOptions,
  type StreamAppend,
} from "./append.js";
import { changes, type ChangeBatch, type ChangesOptions } from "./changes.js";
import { checkArity, checkKeys, checkType } from "./check.js";
import { Connection, type Abortable } from "./connection.js";
import {
  consume,
  consumeBatches,
  type BatchHandler,
  type ConsumeBatchesOptions,
  type ConsumeOptions,
  type Handler,
} from "./consume.js";
import {
  decide,
  decideByQuery,
  type Decision,
  type QueryDecider,
  type StreamDecider,
  type StreamDecision,
} from "./decide.js";
import type { EventBody, NewEvent, RecordedEvent } from "./event.js";
import { follow, type FollowOptions } from "./follow.js";
import type * as v1 from "./gen/v1.js";
import type { Encoder } from "./json.js";
import { rawServices, type RawServices } from "./raw.js";
import { Reading, type ReadOptions } from "./read.js";
import type { Filter, From, Query } from "./selection.js";
import {
  loadSnapshot,
  saveSnapshot,
  type LoadSnapshotOptions,
  type SaveSnapshotOptions,
  type Snapshot,
} from "./snapshot.js";
import {
  deleteStream,
  erase,
  streamVersion,
  truncateStream,
  versionAt,
  type DeleteOptions,
  type EraseOptions,
  type VersionAtOptions,
} from "./stream.js";
import {
  createSubscription,
  replayParked,
  resetSubscription,
  updateSubscription,
  type ReplayOptions,
  type ResetSubscriptionOptions,
  type Selector,
  type SubscriptionOptions,
  type UpdateSubscriptionOptions,
} from "./subscription.js";
import { parseUrl } from "./url.js";

/** All settings of the connection are parameters of the URL. */
export interface ConnectOptions {
  encoder?: Encoder | undefined;
}

/**
 * Checks a URL such as `reckon://a,b,c` or `reckons://orders?ca_file=ca.crt&token_file=token`, and its files. The
 * first call opens the connection.
 */
export function connect(url: string, options: ConnectOptions = {}): Client {
  checkArity("connect", arguments.length, 2);
  checkKeys("options", options, ["encoder"]);
  if (options.encoder !== undefined) checkType("encoder", options.encoder, "function");
  return new Client(url, options.encoder);
}

/** The client of one store. Share it within a process. */
export class Client {
  readonly #connection: Connection;
  /** All gRPC services over the same connection, with typed errors. A call that was sent is not repeated. */
  readonly raw: RawServices;

  constructor(url: string, encoder?: Encoder) {
    this.#connection = new Connection(parseUrl(url), encoder);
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

  /** Returns the last version, or undefined for an unknown or deleted stream. */
  async streamVersion(stream: string, options: Abortable = {}): Promise<bigint | undefined> {
    checkArity("streamVersion", arguments.length, 2);
    return streamVersion(this.#connection, stream, options);
  }

  /**
   * Returns the version of the last event with this `storedAt` or an earlier one, or undefined if there is none. If that
   * event is removed, it throws `IncompleteHistoryError` or calls `onLack`. An unknown stream throws `NotFoundError`.
   */
  async versionAt(stream: string, time: Date, options: VersionAtOptions = {}): Promise<bigint | undefined> {
    checkArity("versionAt", arguments.length, 3);
    return versionAt(this.#connection, stream, time, options);
  }

  /** Deletes a stream with its snapshots. A later append continues its versions. */
  async deleteStream(stream: string, options: DeleteOptions): Promise<v1.DeleteResponse> {
    checkArity("deleteStream", arguments.length, 2);
    return deleteStream(this.#connection, stream, options);
  }

  /** Removes the events below a version. */
  async truncateStream(stream: string, before: bigint | number, options: Abortable = {}): Promise<v1.TruncateResponse> {
    checkArity("truncateStream", arguments.length, 3);
    return truncateStream(this.#connection, stream, before, options);
  }

  /** Erases the encryption key of a stream, and then fails with `DATA_UNCOVERED` if other data of it is readable. */
  async eraseStream(stream: string, options: EraseOptions = {}): Promise<v1.EraseResponse> {
    checkArity("eraseStream", arguments.length, 2);
    return erase(this.#connection, "streamId", stream, options);
  }

  /** Like `eraseStream`, for a key that streams can share. */
  async eraseKey(key: string, options: EraseOptions = {}): Promise<v1.EraseResponse> {
    checkArity("eraseKey", arguments.length, 2);
    return erase(this.#connection, "key", key, options);
  }

  /**
   * Creates a subscription unless it exists. An existing one keeps the settings that the call omits. Other differences
   * are refused with SUBSCRIPTION_EXISTS.
   */
  async createSubscription(
    name: string,
    selector: Selector,
    options: SubscriptionOptions = {},
  ): Promise<{ created: boolean }> {
    checkArity("createSubscription", arguments.length, 3);
    return createSubscription(this.#connection, name, selector, options);
  }

  /** Reads the definition, and writes it back with these settings. */
  async updateSubscription(name: string, options: UpdateSubscriptionOptions): Promise<v1.UpdateSubscriptionResponse> {
    checkArity("updateSubscription", arguments.length, 2);
    return updateSubscription(this.#connection, name, options);
  }

  /** Moves the checkpoint backward or forward. */
  async resetSubscription(name: string, to: From, options: ResetSubscriptionOptions = {}): Promise<void> {
    checkArity("resetSubscription", arguments.length, 3);
    return resetSubscription(this.#connection, name, to, options);
  }

  /** Delivers parked events again, and returns their number. */
  async replayParked(name: string, options: ReplayOptions = {}): Promise<number> {
    checkArity("replayParked", arguments.length, 2);
    return replayParked(this.#connection, name, options);
  }

  /** Returns stored events and then new ones, each once. `break`, the signal and `close` end it without an error. */
  follow<E extends EventBody = EventBody>(options: FollowOptions = {}): AsyncGenerator<RecordedEvent<E>, void> {
    checkArity("follow", arguments.length, 1);
    return follow(this.#connection, options);
  }

  /**
   * Returns the events, removals and erasures of a subscription, and ends like `follow`. Save each batch with its
   * checkpoint before the next step. A checkpoint of another history throws `HistoryChangedError`.
   */
  changes<E extends EventBody = EventBody>(
    name: string,
    options: ChangesOptions = {},
  ): AsyncGenerator<ChangeBatch<E>, void> {
    checkArity("changes", arguments.length, 2);
    return changes(this.#connection, name, options);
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

  /** Like `consume`, with one array of the available events at a time. A failed batch runs again event by event. */
  async consumeBatches<E extends EventBody = EventBody>(
    name: string,
    handler: BatchHandler<E>,
    options: ConsumeBatchesOptions = {},
  ): Promise<void> {
    checkArity("consumeBatches", arguments.length, 3);
    return consumeBatches(this.#connection, name, handler, options);
  }

  /** Cancels all calls. The events of running handlers are redelivered. */
  close(): void {
    this.#connection.close();
  }
}
