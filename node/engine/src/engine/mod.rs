//! The state machine: applies committed groups of commands, returns one outcome per command, and serves reads.
//!
//! The state is a pure function of the applied groups. The engine uses no clock (the proposer stamps the time), no
//! randomness, no `async` and no network, so all nodes that applied the same log have the same state. Apply changes
//! only the active overlay and the small state (counters, node ids, subscriptions, schemas, links and new keys). It only
//! reads frozen overlays and sealed files.
//!
//! The overlay is the part of the state that is still in memory. A seal writes it to immutable
//! files.

#![deny(clippy::disallowed_methods)]

mod append;
mod apply;
pub mod archives;
mod candidates;
mod change_times;
mod command;
mod condition;
mod definition_notice;
mod error;
mod expectation;
mod files;
mod group;
mod head;
pub mod holds;
pub mod import;
mod incarnation;
pub mod keys;
mod layer;
mod layers;
mod level;
mod lifecycle;
pub mod links;
mod notice;
mod outcome;
mod overlay;
mod page;
mod page_work;
mod prefetch;
mod query;
mod reader;
mod recent_look_ups;
mod refusal;
mod removals;
mod removed_events;
mod scavenging;
pub mod schemas;
mod sealed_layer;
mod sealing;
mod select;
mod small_state;
mod snapshots;
mod stamp;
mod subscriptions;
mod succession;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use parking_lot::RwLock;

pub use crate::storage::LogPosition;
pub use command::{
    Command, CorruptCommand, StreamAppend, StreamCheck, condition_of, level_needed,
    with_condition_from, without_accept_incomplete,
};
pub use definition_notice::{Defined, DefinitionChange, DefinitionNotice};
pub use error::{ApplyError, ReadError};
pub use expectation::Expectation;
pub use files::{CheckpointState, OpenError};
pub use group::{CorruptGroup, Group, checksum_of, commands_in, encode_group, has_scavenge};
pub use head::{Head, StreamStatus};
pub use incarnation::{Incarnation, IncarnationCommand};
pub use keys::{split_keys, with_keys};
pub use layer::{EventLocation, Layer, Posting};
use layers::Layers;
pub use level::FeatureLevel;
pub use notice::{NOTICES_STREAM, Notice, StreamChange, StreamNotice, tombstoned_stream};
pub use outcome::{Appended, Outcome, Removed, SnapshotSaved};
pub use overlay::{IndexEntry, Overlay};
pub use page::{Direction, Page, RecordedEvent, StreamPage, StreamSummary};
pub use page_work::PageWork;
pub use prefetch::prefetch;
pub use query::{AppendCondition, Query, QueryItem};
pub use reader::{
    AllRead, ConditionScan, Counted, Found, Listing, LossWatch, Missing, NoticePage, NoticeScope,
    Recent, RecentStream, Referrers, Snapshot, SnapshotInfo, SnapshotPage, StateReader, StreamRead,
    StreamState, Tallied, Totals, streams_of_notice,
};
pub use refusal::Refusal;
use removals::Removals;
pub use removals::{RemainingRemovals, Removal, UnreadRemovals};
pub use removed_events::{RemovedEvents, RemovedInFile};
pub use scavenging::{CutOutcome, Scavenge, ScavengeNotice, StreamCut};
pub use sealing::Sealing;
pub use select::{HasKey, Select, SelectError};
pub(crate) use select::{all_of, any_of};
use small_state::SmallState;
pub(crate) use small_state::level_of_state;
pub use small_state::{
    CorruptState, StateSummary, closed_generation, restored_state, time_of_state,
    with_inherited_locations, with_origin_locations, with_restore_time, with_retention_of,
    with_succession_of,
};
pub use snapshots::{
    DeletedSnapshots, SNAPSHOTS_STREAM, SaveSnapshot, SnapshotAt, SnapshotChange, SnapshotCommand,
    SnapshotDraft, SnapshotEntry, SnapshotList, SnapshotNotice, SnapshotRefusal,
};
pub use stamp::with_schema_revision;
pub use subscriptions::{
    Advance, AppliedErasures, Dropped, HeldKeys, JournalEntry, Parked, Pending, Progress,
    ReaderErasures, SUBSCRIPTIONS_STREAM, SubscriptionCommand, SubscriptionNotice,
    SubscriptionState, SubscriptionTarget, Subscriptions, Unpark, UnparkedEntry, VersionSet,
    journal_stream, subscription_key,
};
pub use succession::{Predecessor, Succession};

/// The shared engine. Apply writes to it; a [`StateReader`] reads bounded pages.
pub type SharedEngine = Arc<RwLock<Engine>>;

/// The store's state on one node.
#[derive(Debug)]
pub struct Engine {
    /// The changes since the last seal.
    active: Overlay,
    layers: Layers,
    removals: Arc<Removals>,
    /// The notices of all removals are below this position. Like the survey, it is not part of the replicated state.
    removals_end: u64,
    survey: Arc<reader::Survey>,
    state: SmallState,
    /// Whether a command was applied since the last seal, also if it was refused. The log after a seal can be purged
    /// only once there is a newer seal.
    changed: bool,
    change_times: change_times::ChangeTimes,
    /// Frozen overlays that the sealer has not taken yet.
    sealings: VecDeque<Sealing>,
    /// Set when a group was applied only in part, so that the state differs from the log.
    poisoned: bool,
    /// The highest feature level that this member supports.
    level_max: FeatureLevel,
    /// Rises whenever a key may have been erased. Decrypted events watch it. It is not part of the replicated state.
    erasures: Arc<AtomicU64>,
}

impl Default for Engine {
    /// An empty store of the first feature level, on a member that supports all levels.
    fn default() -> Self {
        Self {
            active: Overlay::default(),
            layers: Layers::default(),
            removals: Arc::default(),
            removals_end: 0,
            survey: Arc::default(),
            state: SmallState::default(),
            changed: false,
            change_times: change_times::ChangeTimes::default(),
            sealings: VecDeque::new(),
            poisoned: false,
            level_max: FeatureLevel::NEWEST,
            erasures: Arc::default(),
        }
    }
}

impl Engine {
    /// The position of the next event. Every position below it is assigned.
    pub const fn next_position(&self) -> u64 {
        self.state.next_position
    }

    /// Time of the newest group, in microseconds since 1970 UTC; 0 before the first group.
    pub const fn epoch_us(&self) -> u64 {
        self.state.epoch_us
    }

    /// Number of readable events, without those of system streams.
    pub const fn events(&self) -> u64 {
        self.state.events
    }

    /// Number of existing streams, without system streams.
    pub const fn streams(&self) -> u64 {
        self.state.streams
    }

    /// Whether the store is open to clients.
    pub const fn activated(&self) -> bool {
        self.state.activated
    }

    /// Whether the store is closed, because a standby has replaced it.
    pub const fn is_replaced(&self) -> bool {
        self.state.closed_generation.is_some()
    }

    /// The feature level of the store. It determines the limits that apply enforces.
    pub const fn level(&self) -> FeatureLevel {
        self.state.level
    }

    /// The subscriptions of the store.
    pub const fn subscriptions(&self) -> &Subscriptions {
        &self.state.subscriptions
    }

    /// The schemas of the store.
    pub const fn schemas(&self) -> &schemas::Schemas {
        &self.state.schemas
    }

    /// The links of the store.
    pub const fn links(&self) -> &links::Links {
        &self.state.links
    }

    /// The encryption rules of the store, and the summary of its keys.
    pub const fn keys(&self) -> &keys::Keys {
        &self.state.keys.summary
    }

    /// The incarnation of the store; `None` until the store needs one.
    pub const fn incarnation(&self) -> Option<Incarnation> {
        self.state.incarnation
    }

    /// The retention rules in the encoding of the service; empty: there are none.
    pub const fn retention(&self) -> &Bytes {
        &self.state.retention
    }

    /// See [`Succession::last_loss_us`].
    pub fn last_loss_us(&self) -> u64 {
        self.state.last_loss_us()
    }

    /// When the store was restored from a backup, in microseconds since 1970 UTC; 0: never.
    pub const fn restored_us(&self) -> u64 {
        self.state.restored_us
    }

    /// Whether a command was applied since the last seal, also if it was refused.
    pub const fn has_changed(&self) -> bool {
        self.changed
    }

    /// Memory of unsealed events and their indexes, in bytes, including frozen overlays. The estimate is rather too
    /// high.
    pub fn overlay_bytes(&self) -> u64 {
        self.active_bytes() + self.layers.frozen_bytes()
    }

    /// Memory of the active overlay, which the next seal freezes, in bytes.
    pub const fn active_bytes(&self) -> u64 {
        self.active.bytes() + self.state.keys.unsealed_bytes()
    }

    /// All layers, in ascending order of positions.
    fn ascending(&self) -> impl DoubleEndedIterator<Item = &dyn Layer> {
        self.layers.ascending().chain([&self.active as &dyn Layer])
    }

    /// The stream's head; `None` if its name was never used.
    fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        match self.active.head_here(stream_id) {
            Some(head) => Ok(Some(*head)),
            None => self.layers.head(stream_id),
        }
    }

    /// The first readable version of a stream.
    fn first_readable(&self, stream_id: &str) -> Result<u64, ReadError> {
        Ok(self.head(stream_id)?.map_or(0, |head| head.first_version))
    }
}
