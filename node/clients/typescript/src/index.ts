export { connect, type Client, type ConnectOptions } from "./client.js";
export {
  AppendConditionFailedError,
  ConflictError,
  HistoryChangedError,
  IncompleteHistoryError,
  InvalidArgumentError,
  NotFoundError,
  OutcomeUnknownError,
  PermissionDeniedError,
  ReckonError,
  UnauthenticatedError,
  UnavailableError,
  WrongExpectedVersionError,
  type Reason,
} from "./errors.js";
export { Park, Retry } from "./failure.js";
export * as v1 from "./gen/v1.js";
export { RawJson, type Encoder } from "./json.js";

export type {
  Appended,
  AppendedMany,
  AppendManyOptions,
  AppendOptions,
  Condition,
  Expect,
  StreamAppend,
} from "./append.js";
export type { Change, ChangeBatch, ChangesOptions, Erasure, Removal } from "./changes.js";
export type { BatchHandler, ConsumeBatchesOptions, ConsumeOptions, Delivery, Handler } from "./consume.js";
export type { Decision, QueryDecider, StreamDecider, StreamDecision } from "./decide.js";
export type { EventBody, NewEvent, RecordedEvent } from "./event.js";
export type { FollowOptions } from "./follow.js";
export type { RawOptions, RawServices } from "./raw.js";
export type { Reading, ReadOptions } from "./read.js";
export type { Filter, From, Lack, Query } from "./selection.js";
export type { LoadSnapshotOptions, SaveSnapshotOptions, Snapshot } from "./snapshot.js";
export type { DeleteOptions, EraseOptions, VersionAtOptions } from "./stream.js";
export type {
  ReplayOptions,
  ResetSubscriptionOptions,
  Selector,
  StartOptions,
  SubscriptionOptions,
  UpdateSubscriptionOptions,
} from "./subscription.js";
