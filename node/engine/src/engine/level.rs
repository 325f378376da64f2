//! The feature level of a store determines which commands its log may contain, what its state may contain, and which
//! limits apply enforces.
//!
//! During an upgrade, members of different versions apply the same log and must reach the same state. Therefore apply
//! uses the level in the replicated state, never a constant of the build. The leader raises the level by a command
//! once every member supports the next one. The rules of a level never change; a new rule needs a new level.

use std::fmt;

use super::Engine;
use super::files::OpenError;
use super::small_state::CorruptState;
use crate::limits;
use crate::storage::SealHash;
use crate::storage::traces::TraceDetail;

/// A feature level. Each member reports the highest level that it supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(u32);

/// The limits that apply enforces at one level.
#[allow(clippy::struct_field_names, reason = "all limits are named like this")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rules {
    /// Maximum number of subscriptions in a store.
    pub subscriptions_max: usize,
    /// Maximum length of a subscription's name, in bytes.
    pub subscription_name_bytes_max: usize,
    /// Maximum number of parked events of a subscription that are replayed at the same time.
    pub subscription_replays_max: usize,
    /// Maximum length of a volume id, in bytes.
    pub volume_id_bytes_max: usize,
    /// Maximum number of snapshots of a stream.
    pub stream_snapshots_max: usize,
}

impl FeatureLevel {
    /// The level of every store that was created before feature levels existed.
    pub const FIRST: Self = Self(1);
    /// Adds the command that raises the level, and the level in the small state.
    pub const LEVELS: Self = Self(2);
    /// Adds snapshots: their commands, their records, and their keys in runs. Also adds one spelling for the UUIDs of
    /// causes and correlations.
    pub const SNAPSHOTS: Self = Self(3);
    /// Adds scavenges: their command, and their notices. Also adds the time of a restore to the small state.
    pub const SCAVENGES: Self = Self(4);
    /// Adds schemas, links, archives, imports and encryption: their commands, their small state, stamped appends, and
    /// events with a key id.
    pub const DATA: Self = Self(5);
    /// Adds notices about links and schemas.
    pub const DEFINITION_NOTICES: Self = Self(6);
    /// Moves the keys from the small state to key runs. Adds offered keys, retired master keys, the incarnation, read
    /// replicas in the membership, the trace context in records, categories and tallies in runs, and the metadata streams
    /// of the KurrentDB protocol.
    pub const SEALED_KEYS: Self = Self(7);
    /// Adds holds of removed events: in heads, runs and the small state, and the command that releases them. Also adds
    /// the traces of reclaimed events, and BLAKE3 for the digests of checkpoints.
    pub const HOLDS: Self = Self(8);
    /// The same level adds the increments of backups, and the command that closes a store.
    pub const INCREMENTS: Self = Self::HOLDS;
    /// The same level adds appends with checks, and system events in the persistent subscriptions of KurrentDB.
    pub const CHECKS: Self = Self::HOLDS;
    /// Adds the heads of streams to the digests of checkpoints.
    pub const COMPARED_HEADS: Self = Self(9);
    /// The same level adds what a promoted standby inherits to the small state.
    pub const SUCCESSION: Self = Self::COMPARED_HEADS;
    /// The same level adds the erasures that the reader of a subscription owes, and the command that confirms them.
    pub const READERS: Self = Self::COMPARED_HEADS;
    /// The same level adds imports of whole streams, and subscriptions that do not end the preservation of times.
    pub const MOVES: Self = Self::COMPARED_HEADS;
    /// Adds exact traces of removed events, and append conditions that these events fail.
    pub const EXACT_TRACES: Self = Self(10);
    /// The same level adds updates of links, and refuses a new link whose stream exists.
    pub const LINK_UPDATES: Self = Self::EXACT_TRACES;
    /// The same level adds the time of the change to the notice about a journal that is deleted during an import.
    pub const DATED_NOTICES: Self = Self::EXACT_TRACES;
    /// An append can expect a history.
    pub const NUMBERED_HISTORIES: Self = Self::EXACT_TRACES;
    /// The keys of parked events are encrypted if they come from encrypted data. Earlier leaders could not hold them.
    pub const PROTECTED_KEYS: Self = Self::EXACT_TRACES;
    /// The highest level that this program supports.
    pub const NEWEST: Self = Self::EXACT_TRACES;

    /// The level with this number. A member that is older than feature levels reports 0, which means the first level.
    pub fn from_number(number: u32) -> Self {
        Self(number.max(Self::FIRST.0))
    }

    /// The level's number, from 1.
    pub const fn number(self) -> u32 {
        self.0
    }

    /// The level after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Whether new events have the UUIDs of their causes and correlations in the canonical spelling. The members of a
    /// lower level refuse a retry in another spelling than that of the stored event.
    pub const fn has_canonical_ids(self) -> bool {
        self.0 >= Self::SNAPSHOTS.0
    }

    /// The hash function for the digests of checkpoints.
    pub(super) const fn seal_hash(self) -> SealHash {
        if self.0 >= Self::COMPARED_HEADS.0 {
            SealHash::Blake3WithHeads
        } else if self.0 >= Self::HOLDS.0 {
            SealHash::Blake3
        } else {
            SealHash::Sha256
        }
    }

    /// The traces that a reclaim leaves; `None`: members of this level cannot read any.
    pub(crate) const fn trace_detail(self) -> Option<TraceDetail> {
        if self.0 >= Self::EXACT_TRACES.0 {
            Some(TraceDetail::TagSets)
        } else if self.0 >= Self::HOLDS.0 {
            Some(TraceDetail::Tags)
        } else {
            None
        }
    }

    /// Returns an error if this level is above `level_max`, the highest level that a member supports.
    pub(super) const fn check_known(self, level_max: Self) -> Result<(), CorruptState> {
        if self.0 > level_max.0 {
            return Err(CorruptState::UnknownLevel { level: self, known: level_max });
        }
        Ok(())
    }

    /// The limits that apply enforces at this level.
    #[allow(clippy::unused_self, reason = "no level has changed a limit yet")]
    pub(super) const fn rules(self) -> &'static Rules {
        &FIRST_RULES
    }
}

impl Engine {
    /// Sets the highest level that this member supports. Returns an error if the store's level is above it.
    pub fn with_level_max(mut self, level_max: FeatureLevel) -> Result<Self, OpenError> {
        self.level().check_known(level_max)?;
        self.level_max = level_max;
        Ok(self)
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

const FIRST_RULES: Rules = Rules {
    subscriptions_max: 10_000,
    subscription_name_bytes_max: 256,
    subscription_replays_max: 10_000,
    volume_id_bytes_max: 256,
    stream_snapshots_max: 1_000,
};

/// The most items, types and tags in the query of a command.
pub(super) struct QueryLimits {
    pub items: usize,
    pub item_types: usize,
    pub item_tags: usize,
    /// Types and tags of all items.
    pub terms: usize,
}

/// The limits of the first level. They never change: members refuse a command above them, and the log may hold one that
/// reaches them.
pub(super) const FIRST_QUERY_LIMITS: QueryLimits =
    QueryLimits { items: 100, item_types: 64, item_tags: 64, terms: 1_024 };

/// The most streams in one scavenge. Like the limits above, it never changes.
pub(super) const SCAVENGED_STREAMS_MAX: usize = 1_000;

/// Services refuse whatever members of the first level could not apply.
const _: () = {
    assert!(limits::QUERY_ITEMS_MAX <= FIRST_QUERY_LIMITS.items);
    assert!(limits::QUERY_ITEM_TYPES_MAX <= FIRST_QUERY_LIMITS.item_types);
    assert!(limits::QUERY_ITEM_TAGS_MAX <= FIRST_QUERY_LIMITS.item_tags);
    assert!(limits::QUERY_TERMS_MAX <= FIRST_QUERY_LIMITS.terms);
    assert!(limits::SUBSCRIPTION_NAME_BYTES_MAX <= FIRST_RULES.subscription_name_bytes_max);
    assert!(limits::SCAVENGE_STREAMS_MAX <= SCAVENGED_STREAMS_MAX);
};

/// A checkpoint contains all subscriptions. With the maximum number of them, it must still be small enough to be
/// fetched.
const _: () = {
    let definitions = FIRST_RULES.subscriptions_max * limits::SUBSCRIPTION_DEFINITION_BYTES_MAX;
    assert!(limits::CHECKPOINT_BYTES_MAX > 2 * definitions as u64);
};
