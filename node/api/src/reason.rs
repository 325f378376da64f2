//! The table of refusal reasons. Every refusal of a Reckon server is a gRPC status with a `google.rpc.ErrorInfo` that
//! has the domain `reckon.dev` and one of these reasons.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

/// The domain of every `ErrorInfo` that a Reckon server sends.
pub const ERROR_DOMAIN: &str = "reckon.dev";

/// The value of `limit` in a `TOO_MANY_REQUESTS` refusal that concerns the number of connections to a node. Another
/// node may still accept the client.
pub const CLIENT_CONNECTIONS: &str = "client_connections";

/// The message of the status `UNIMPLEMENTED` with which the peer port answers the calls of clients.
pub const PEER_PORT_REFUSAL: &str =
    "this is the peer port of a node; connect to its client port, by default 7430";

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $variant:ident = $text:literal, $code:ident;)+) => {
        /// Why a server refused a request.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Reason {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl Reason {
            /// All reasons, in the order of `node/docs/reasons.md`.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The reason code in `ErrorInfo.reason`.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            /// The gRPC status code of refusals with this reason.
            pub const fn code(self) -> Code {
                match self { $(Self::$variant => Code::$code,)+ }
            }

            /// The description of the reason in `node/docs/reasons.md`.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => concat!($($doc),+).trim_ascii(),)+ }
            }
        }
    };
}

// New reasons come last, because programs can cast a reason to its number.
reasons! {
    /// The last version of a stream differs from the expected version; `actual` is the last version.
    WrongExpectedVersion = "WRONG_EXPECTED_VERSION", FailedPrecondition;
    /// An event matches the append condition; `position` is the position of the first one.
    AppendConditionFailed = "APPEND_CONDITION_FAILED", FailedPrecondition;
    /// An event id of the append is already stored, but the append is not a retry of the stored one: its events differ,
    /// or only some of its ids are stored.
    EventIdReused = "EVENT_ID_REUSED", AlreadyExists;
    /// An import cannot preserve versions and times, because the store has other events; `position` is the first one.
    StoreNotEmpty = "STORE_NOT_EMPTY", FailedPrecondition;
    /// The stream has never had an event.
    StreamNotFound = "STREAM_NOT_FOUND", NotFound;
    /// The stream is deleted; an append opens it again.
    StreamDeleted = "STREAM_DELETED", NotFound;
    /// The stream is deleted permanently; its name cannot be used again.
    StreamTombstoned = "STREAM_TOMBSTONED", NotFound;
    /// No readable event has this id, or this version in its stream.
    EventNotFound = "EVENT_NOT_FOUND", NotFound;
    /// The event names no cause: it is the first one of a chain.
    NoCause = "NO_CAUSE", NotFound;
    /// The cause of the event is outside of the store, or was removed; `causation_id` is its id.
    CauseNotInStore = "CAUSE_NOT_IN_STORE", NotFound;
    /// An event cannot be aggregated: its data is not a JSON object, or the value of its `field` cannot be added exactly;
    /// `event_id`, `stream` and `version` name the event.
    NotAggregatable = "NOT_AGGREGATABLE", FailedPrecondition;
    /// The step from `from_version` fails for an event, or is missing; `event_id`, `stream`, `version` and `position` name
    /// the event. Register a higher version with a corrected step, or set `accept_unconverted`.
    UpcastFailed = "UPCAST_FAILED", FailedPrecondition;
    /// A fold or sum selects schema versions of `event_type` that differ in a value that it uses; set `upcast`, or
    /// `accept_unconverted`.
    MixedSchemaVersions = "MIXED_SCHEMA_VERSIONS", FailedPrecondition;
    /// Selected events were deleted or truncated during each attempt to aggregate them; retry, or select events that
    /// remain.
    EventsRemoved = "EVENTS_REMOVED", Aborted;
    /// The stream has no snapshot, or none that matches the request.
    SnapshotNotFound = "SNAPSHOT_NOT_FOUND", NotFound;
    /// Events of the stream are removed, and the snapshot is the last one that includes them; delete it with `force`.
    SnapshotRequired = "SNAPSHOT_REQUIRED", FailedPrecondition;
    /// No link has this name.
    LinkNotFound = "LINK_NOT_FOUND", NotFound;
    /// A link with this name exists with another definition; update it, or use another name.
    LinkExists = "LINK_EXISTS", AlreadyExists;
    /// The stream of a deleted link with this name exists; delete that stream, or use another name.
    LinkStreamExists = "LINK_STREAM_EXISTS", FailedPrecondition;
    /// The event type has no schema, or not this version.
    SchemaNotFound = "SCHEMA_NOT_FOUND", NotFound;
    /// The version of the schema exists with another definition; register a higher version.
    SchemaExists = "SCHEMA_EXISTS", AlreadyExists;
    /// A new version of a schema must be at least 1 and above the current one.
    InvalidSchemaVersion = "INVALID_SCHEMA_VERSION", FailedPrecondition;
    /// An event violates the schema of its type and version. `field` names the event, and `path` the field in its data.
    SchemaViolation = "SCHEMA_VIOLATION", FailedPrecondition;
    /// No subscription has this name or key, or it has another type than the request names.
    SubscriptionNotFound = "SUBSCRIPTION_NOT_FOUND", NotFound;
    /// A subscription with this name exists with another definition, or an update changes a `field` that cannot be
    /// changed.
    SubscriptionExists = "SUBSCRIPTION_EXISTS", AlreadyExists;
    /// Another request changed the subscription at the same time; read it again and repeat the change.
    SubscriptionChanged = "SUBSCRIPTION_CHANGED", Aborted;
    /// The subscription's buffer is full because its consumers are too slow, and its buffer strategy is `error`; the
    /// checkpoint is unchanged.
    SubscriptionBufferFull = "SUBSCRIPTION_BUFFER_FULL", ResourceExhausted;
    /// A stream pattern or regular expression is invalid; `offset` is the byte at which the error begins.
    InvalidPattern = "INVALID_PATTERN", InvalidArgument;
    /// A CEL expression is invalid or has the wrong type; `offset` is the byte at which the error begins, if known.
    InvalidExpression = "INVALID_EXPRESSION", InvalidArgument;
    /// The selector of a subscription is invalid or does not match its type; `field` is the invalid part.
    InvalidSelector = "INVALID_SELECTOR", InvalidArgument;
    /// A field of the request is invalid; `field` is its name and `value` its value.
    InvalidArgument = "INVALID_FIELD", InvalidArgument;
    /// A value exceeds a limit; `limit` is the name of the limit, `value` the value and `maximum` the highest allowed
    /// value.
    LimitExceeded = "LIMIT_EXCEEDED", InvalidArgument;
    /// Too many requests are in flight on this node, or too many clients are connected to it; `limit` is the name of
    /// the limit and `maximum` its value.
    TooManyRequests = "TOO_MANY_REQUESTS", ResourceExhausted;
    /// The memory of the leader, or of too many voters, is almost full, or the leader has reached its limit for data
    /// that is not sealed yet. Appends are accepted again when memory is free.
    MemoryPressure = "MEMORY_PRESSURE", ResourceExhausted;
    /// There is too little free disk space for the request: on the leader or a majority of the voters for an append, on
    /// this node for a restore.
    DiskFull = "DISK_FULL", ResourceExhausted;
    /// There is no leader that a majority of the voters can reach: an election is in progress, or too few voters are
    /// available.
    NoQuorum = "NO_QUORUM", Unavailable;
    /// Only the leader can execute the request, and this node is not the leader; `leader` is the leader's address, if
    /// known.
    NotLeader = "NOT_LEADER", Unavailable;
    /// The answer was lost; the request may or may not have taken effect.
    OutcomeUnknown = "OUTCOME_UNKNOWN", Unavailable;
    /// The node is stopping, is not ready yet, or cannot execute the request at the moment.
    NotReady = "NOT_READY", Unavailable;
    /// The node does not belong to a store yet.
    NotInitialised = "NOT_INITIALISED", FailedPrecondition;
    /// The node already belongs to a store.
    AlreadyInitialised = "ALREADY_INITIALISED", AlreadyExists;
    /// The store is initialised but not open to clients yet, or the node is a standby.
    NotActivated = "NOT_ACTIVATED", Unavailable;
    /// The request is for another store than the one to which this node belongs.
    WrongStore = "WRONG_STORE", FailedPrecondition;
    /// The request is for another volume than the one on which this node runs.
    WrongVolume = "WRONG_VOLUME", FailedPrecondition;
    /// The request names a node that is not a member, or a call between nodes has the wrong sender or receiver.
    UnknownMember = "UNKNOWN_MEMBER", FailedPrecondition;
    /// This member is fenced, or the request belongs to another epoch of the store.
    Fenced = "FENCED", FailedPrecondition;
    /// The member is not fenced, or its fence has another nonce than the request.
    NotFenced = "NOT_FENCED", FailedPrecondition;
    /// The volume of this node has no set-aside folder with this name.
    SetAsideNotFound = "SET_ASIDE_NOT_FOUND", NotFound;
    /// The membership has changed since the caller read it.
    MembershipChanged = "MEMBERSHIP_CHANGED", Aborted;
    /// The request needs a higher feature level than the store has, or than a node supports; `needed` is the required
    /// level and `known` the available one. The store's level is raised once all members are upgraded.
    FeatureLevel = "FEATURE_LEVEL", FailedPrecondition;
    /// The learner lags too far behind the leader to become a voter; `lag_bytes` is its lag.
    MemberLags = "MEMBER_LAGS", FailedPrecondition;
    /// The change would leave the store without a quorum or without its leader.
    UnsafeMembershipChange = "UNSAFE_MEMBERSHIP_CHANGE", FailedPrecondition;
    /// The requested member was not elected as the leader in time.
    TransferFailed = "TRANSFER_FAILED", Aborted;
    /// The deadline passed; a write may or may not have taken effect.
    DeadlineExceeded = "DEADLINE_EXCEEDED", DeadlineExceeded;
    /// A file of this node is damaged. The node replaces it if another member has an intact copy; such a member can answer
    /// the request.
    Damaged = "DAMAGED", DataLoss;
    /// The backup repository refused a request or could not be reached, or the work was interrupted; no incomplete
    /// backup is listed. With `lasting`, the bucket or a right is missing, and a retry does not help.
    BackupFailed = "BACKUP_FAILED", Unavailable;
    /// This node is already working on a backup, or another node is working on the same backups.
    BackupBusy = "BACKUP_BUSY", Unavailable;
    /// The backup does not exist, or no backup is old enough for the requested position or time.
    BackupNotFound = "BACKUP_NOT_FOUND", NotFound;
    /// A file in the backup repository is missing or damaged; `object` is its name. Nothing was restored.
    BackupDamaged = "BACKUP_DAMAGED", DataLoss;
    /// The backup folder belongs to another store; nothing was changed.
    BackupForeign = "BACKUP_FOREIGN", FailedPrecondition;
    /// No encryption key has this name; `key` is the name.
    KeyNotFound = "KEY_NOT_FOUND", NotFound;
    /// The encryption key of the stream is erased; `key` is its name. Appends are accepted again after it is renewed.
    KeyErased = "KEY_ERASED", FailedPrecondition;
    /// A node does not have a master key that the request needs. With `lasting`, a retry does not help.
    KeyUnavailable = "KEY_UNAVAILABLE", Unavailable;
    /// The key is erased in the store, but may remain at a backup location, or its streams are not examined yet. The
    /// store keeps trying; repeat the request until it succeeds.
    ErasureIncomplete = "ERASURE_INCOMPLETE", Unavailable;
    /// The node has no archive URL, or the voters do not share its folder; set `archive.url` to one location on all
    /// members. No event was removed.
    ArchiveNotConfigured = "ARCHIVE_NOT_CONFIGURED", FailedPrecondition;
    /// The object store of the archives refused a request or did not answer, or a new archive failed its verification.
    /// No event was removed without an archive.
    ArchiveFailed = "ARCHIVE_FAILED", Unavailable;
    /// The stream has no archive, or none with this key.
    ArchiveNotFound = "ARCHIVE_NOT_FOUND", NotFound;
    /// An object with archived events is missing or damaged; `object` is its path below the archive URL.
    ArchiveDamaged = "ARCHIVE_DAMAGED", DataLoss;
    /// The store refuses connections in plain text; connect with TLS.
    TlsRequired = "TLS_REQUIRED", Unauthenticated;
    /// The call has neither a token, nor a client certificate, nor a valid password.
    CredentialsRequired = "CREDENTIALS_REQUIRED", Unauthenticated;
    /// The token is malformed or exceeds a limit.
    ParseError = "PARSE_ERROR", Unauthenticated;
    /// The signature of the token or client certificate is wrong, or the store does not know its issuer, key or algorithm.
    InvalidSignature = "INVALID_SIGNATURE", Unauthenticated;
    /// The token or client certificate has expired; repeat the call with a new one.
    Expired = "EXPIRED", Unauthenticated;
    /// The token or client certificate is not valid yet; compare the clocks of its issuer and of the node.
    NotYetValid = "NOT_YET_VALID", Unauthenticated;
    /// The token, one of its proofs or one of their issuers is revoked.
    Revoked = "REVOKED", Unauthenticated;
    /// The token is for another audience, or its chain of proofs is invalid.
    InvalidDelegation = "INVALID_DELEGATION", Unauthenticated;
    /// The caller lacks a right that the call needs; `action` and `resource` name the right.
    InsufficientPermissions = "INSUFFICIENT_PERMISSIONS", PermissionDenied;
    /// A token or a request for authorisation names an invalid resource, or a resource of another store.
    InvalidResource = "INVALID_RESOURCE", PermissionDenied;
    /// A token or a request for authorisation names an unknown action.
    InvalidAction = "INVALID_ACTION", PermissionDenied;
    /// An internal error of the node; its log has the details.
    Internal = "INTERNAL", Internal;
    /// The call names no store, or one that the gateway does not serve.
    StoreNotFound = "STORE_NOT_FOUND", NotFound;
    /// The gateway or sidecar cannot connect to the store. It has not sent the call.
    StoreUnreachable = "STORE_UNREACHABLE", Unavailable;
    /// A standby has replaced the store, which is closed. The request was not executed; send it to the new store.
    StoreReplaced = "STORE_REPLACED", Unavailable;
    /// The store lacks a change that the reader of this checkpoint has, for example after a restore, or cannot prove that
    /// it has it; rebuild the read model. Or an append expects another `history`.
    HistoryChanged = "HISTORY_CHANGED", DataLoss;
    /// The checkpoint is of a subscription with another selector or partition.
    SelectorChanged = "SELECTOR_CHANGED", FailedPrecondition;
    /// The call needs events that are removed, or the store cannot tell that; set `accept_incomplete`, or start later.
    EventsMissing = "EVENTS_MISSING", FailedPrecondition;
    /// A later attempt of the call has already arrived, so this one was not executed; `attempt` and `latest` are their
    /// numbers.
    AttemptSuperseded = "ATTEMPT_SUPERSEDED", Aborted;
    /// The key is erased, but its streams have readable data without a key or with another one, or no rule names them,
    /// or a backup location keeps the key in old versions or in the backups of another store; remove that data and
    /// repeat the request, or set `accept_uncovered`.
    DataUncovered = "DATA_UNCOVERED", FailedPrecondition;
    /// A scavenge has removed what it may, but selected events remain; a dry run names them, and `accept_kept` accepts
    /// them.
    EventsKept = "EVENTS_KEPT", FailedPrecondition;
    /// The selected point may lack requested events or revocations, and nothing was restored; select another point, or
    /// set `accept_incomplete`.
    BackupIncomplete = "BACKUP_INCOMPLETE", FailedPrecondition;
    /// Versions before or between the archives of a stream are missing; restore single archives, or set
    /// `accept_incomplete`.
    ArchiveIncomplete = "ARCHIVE_INCOMPLETE", FailedPrecondition;
    /// The target of a restore has later events of the archived stream; delete the target, or set
    /// `accept_out_of_order`.
    ArchiveOutOfOrder = "ARCHIVE_OUT_OF_ORDER", FailedPrecondition;
}

impl Reason {
    /// Returns the reason of a refusal. `None`: the status has no reason of this table.
    pub fn of(status: &Status) -> Option<Self> {
        let info = status.get_details_error_info()?;
        if info.domain != ERROR_DOMAIN {
            return None;
        }
        Self::ALL.iter().copied().find(|reason| reason.as_str() == info.reason)
    }

    /// Whether the same request may succeed later, on this or another node.
    pub const fn retryable(self) -> bool {
        matches!(self, Self::Damaged | Self::Fenced)
            || matches!(
                self.code(),
                Code::Unavailable | Code::ResourceExhausted | Code::DeadlineExceeded
            )
    }

    /// Builds the status for this reason. `message` is a sentence that tells a person what to do; `metadata` contains
    /// the values in it. Retryable reasons get a `RetryInfo`.
    pub fn status<K, V>(
        self,
        message: impl Into<String>,
        metadata: impl IntoIterator<Item = (K, V)>,
    ) -> Status
    where
        K: Into<String>,
        V: Into<String>,
    {
        let metadata: HashMap<String, String> =
            metadata.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        let mut details = ErrorDetails::with_error_info(self.as_str(), ERROR_DOMAIN, metadata);
        if self.retryable() {
            details.set_retry_info(Some(RETRY_DELAY));
        }
        Status::with_error_details(self.code(), message, details)
    }

    /// Like [`Reason::status`], without metadata.
    pub fn plain(self, message: impl Into<String>) -> Status {
        self.status(message, std::iter::empty::<(String, String)>())
    }
}

/// The delay before a retry that servers suggest in `RetryInfo`.
const RETRY_DELAY: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::fmt::Write as _;
    use std::path::Path;

    use super::*;

    #[test]
    fn status_contains_reason_values_and_retry_delay() {
        for reason in Reason::ALL.iter().copied() {
            let status = reason.status("a sentence", [("limit", "7")]);
            assert_eq!(Reason::of(&status), Some(reason));
            assert_eq!(status.code(), reason.code());
            let details = status.get_error_details();
            let info = details.error_info().expect("an ErrorInfo");
            assert_eq!(info.metadata.get("limit").map(String::as_str), Some("7"));
            assert_eq!(details.retry_info().is_some(), reason.retryable());
        }
    }

    #[test]
    fn reason_codes_are_unique() {
        let names: HashSet<_> = Reason::ALL.iter().map(|reason| reason.as_str()).collect();
        assert_eq!(names.len(), Reason::ALL.len());
    }

    #[test]
    fn reference_of_reasons_is_current() {
        let mut text = String::from(
            "# Reasons\n\nEvery refusal is a gRPC status with a `google.rpc.ErrorInfo` of domain `reckon.dev`. \
             This table is made from `node/api/src/reason.rs` by its test.\n\n\
             | reason | gRPC status | retry helps | meaning |\n|---|---|---|---|\n",
        );
        for reason in Reason::ALL {
            let retry = if reason.retryable() { "yes" } else { "no" };
            let (name, code, meaning) = (reason.as_str(), reason.code(), reason.meaning());
            writeln!(text, "| `{name}` | `{code:?}` | {retry} | {meaning} |").expect("memory");
        }
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reasons.md");
        if std::env::var_os("UPDATE").is_some_and(|update| update == "1") {
            std::fs::write(&path, &text).unwrap();
        }
        let found = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(found == text, "reasons.md is stale: run this test again with UPDATE=1");
    }
}
