//! Outcomes: the results of applied commands. They are the same on every node.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::sync::Arc;

use super::archives::ArchiveOutcome;
use super::import::ImportOutcome;
use super::incarnation::Incarnation;
use super::keys::KeyOutcome;
use super::level::FeatureLevel;
use super::links::LinkOutcome;
use super::refusal::Refusal;
use super::scavenging::CutOutcome;
use super::schemas::SchemaOutcome;
use super::subscriptions::SubscriptionState;

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The events are in the store. This command appended them, or an earlier attempt of the same append did.
    Appended(Appended),
    /// The stream is deleted, by this command or by an earlier one.
    Deleted(Removed),
    /// The stream is tombstoned, by this command or by an earlier one.
    Tombstoned(Removed),
    /// The stream begins at the requested version, or already begins at a later one.
    Truncated(Removed),
    /// The subscription after the command, or before it if the command deleted the subscription. `changed`: the
    /// command changed the subscription.
    Subscription { state: Arc<SubscriptionState>, changed: bool },
    /// The reported delivery results are applied, except outdated ones.
    SubscriptionsAdvanced,
    /// Number of events that the command removed from the parked events.
    Unparked { events: u64 },
    /// The snapshot is saved.
    SnapshotSaved(SnapshotSaved),
    /// Number of snapshots that the command deleted.
    SnapshotsDeleted { snapshots: u64 },
    /// The result of each cut, in the order of the command.
    Scavenged(Vec<CutOutcome>),
    /// Number of streams whose events the command has released.
    Released { streams: u64 },
    /// The retention rules are in force. `changed`: others were in force before.
    RetentionSet { changed: bool },
    /// The result of a command about schemas.
    Schema(SchemaOutcome),
    /// The result of a command about links.
    Link(LinkOutcome),
    /// The result of a command about archives.
    Archive(ArchiveOutcome),
    /// The result of an import.
    Import(ImportOutcome),
    /// The result of a command about keys.
    Key(KeyOutcome),
    /// The incarnation of the store after the command.
    Incarnation(Incarnation),
    /// The command was refused and changed nothing.
    Refused(Refusal),
    /// The store is open to clients.
    Activated,
    /// The store is closed.
    Closed,
    /// The feature level in force.
    Level(FeatureLevel),
    /// The node id of the volume.
    NodeIdAllocated(u64),
    /// The seal (counted from 1) contains every event below the position once it is written. It is the seal at the
    /// end of the command's group, or the last seal if no command was applied since.
    Sealed { seal: u64, position: u64 },
}

/// The versions and positions of appended events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Appended {
    /// For each stream, in the order of the request: the version of its last event in the request.
    pub last_versions: Vec<u64>,
    pub first_position: u64,
    pub last_position: u64,
    /// Time that the leader assigned to the append, in microseconds since 1970 UTC.
    pub epoch_us: u64,
}

/// The result of saving a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSaved {
    /// Time that the leader assigned to the command, in microseconds since 1970 UTC.
    pub saved_at_us: u64,
    /// Whether the snapshot replaced another one with the same version.
    pub replaced: bool,
    /// Number of older snapshots that were deleted, because only the newest ones are kept.
    pub deleted: u64,
}

/// The state of a stream after a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removed {
    /// The first readable version; one past the last version if no event is readable.
    pub first_version: u64,
    /// The version of the stream's last event, readable or not; `None` if it never had one.
    pub last_version: Option<u64>,
    /// Position of the notice of the removal. If there was nothing to remove: position of the stream's last notice,
    /// or of its last event if there is no notice.
    pub position: u64,
}
