//! Refusals: why apply does not execute a command. They are the same on every node.

use uuid::Uuid;

use super::expectation::Expectation;
use super::head::Head;
use super::import::ImportRefusal;
use super::keys::KeyRefusal;
use super::links::LinkRefusal;
use super::schemas::SchemaRefusal;
use super::snapshots::SnapshotRefusal;

/// Why a command was refused. A refused command changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// `actual` is the version of the stream's last event, −1 if it never had one.
    #[error("stream {stream_id:?} was expected at {expected} but is at {actual}")]
    WrongExpectedVersion { stream_id: String, expected: Expectation, actual: i64 },
    /// A tombstoned stream meets no expectation, not even `any`.
    #[error("stream {stream_id:?} is tombstoned")]
    StreamTombstoned { stream_id: String },
    /// The stream never had an event, so it cannot be deleted or truncated.
    #[error("stream {stream_id:?} has never had an event")]
    StreamNotFound { stream_id: String },
    /// A deleted stream cannot be truncated.
    #[error("stream {stream_id:?} is deleted")]
    StreamDeleted { stream_id: String },
    /// A stream cannot be truncated beyond the version of its next event.
    #[error(
        "stream {stream_id:?} cannot be truncated to begin at version {before_version}: its next version is {next_version}"
    )]
    TruncateBeyondEnd { stream_id: String, before_version: u64, next_version: u64 },
    /// `position` is that of the first matching event.
    #[error("the event at position {position} matches the append's condition")]
    AppendConditionFailed { position: u64 },
    /// The truncated or scavenged event at this position matches the append condition.
    #[error("the removed event at position {position} matches the append's condition")]
    RemovedEventMatches { position: u64 },
    /// The id exists with other content, in another stream or in another order; or only some ids of the append exist;
    /// or the append contains the id twice.
    #[error("event id {event_id} is already in use")]
    EventIdReused { event_id: Uuid },
    /// An append may contain each stream only once.
    #[error("stream {stream_id:?} is named twice in one append")]
    StreamNamedTwice { stream_id: String },
    /// A control character in a stream name, type, tag or reference would make index keys ambiguous.
    #[error("the name {name:?} has a control character")]
    InvalidName { name: String },
    #[error("there is no subscription {name:?}")]
    SubscriptionNotFound { name: String },
    /// The name belongs to a subscription with another definition.
    #[error("subscription {name:?} exists with another definition")]
    SubscriptionExists { name: String },
    /// The definition has changed since the caller read it.
    #[error("subscription {name:?} has changed since it was read")]
    SubscriptionChanged { name: String },
    #[error("there are {maximum} subscriptions, which is the maximum")]
    TooManySubscriptions { maximum: usize },
    /// A subscription may need events that the scavenge would remove. The leader chose the cuts before it was created,
    /// changed, reset or replayed.
    #[error("subscriptions have changed since the events to remove were chosen")]
    SubscriptionsChanged,
    #[error(transparent)]
    Snapshot(#[from] SnapshotRefusal),
    #[error(transparent)]
    Schema(#[from] SchemaRefusal),
    #[error(transparent)]
    Link(#[from] LinkRefusal),
    #[error(transparent)]
    Import(#[from] ImportRefusal),
    #[error(transparent)]
    Key(#[from] KeyRefusal),
    /// The leader must validate and encrypt the command again, and check its condition.
    #[error("schemas, encryption keys or removals have changed since the request was prepared")]
    Outdated,
    /// The store is closed.
    #[error("a standby has replaced this store")]
    Replaced,
    /// A volume id must have 1 to 256 bytes.
    #[error("the volume id has {bytes} bytes, must have 1 to 256")]
    InvalidVolumeId { bytes: usize },
}

impl Refusal {
    /// The refusal of a command whose expectation the stream does not meet. `head` is `None` if it never had an
    /// event.
    pub(super) fn unexpected(stream_id: &str, expected: Expectation, head: Option<&Head>) -> Self {
        let last_version = head.and_then(Head::last_version);
        Self::WrongExpectedVersion {
            stream_id: stream_id.to_owned(),
            expected,
            actual: last_version.map_or(-1, u64::cast_signed),
        }
    }
}
