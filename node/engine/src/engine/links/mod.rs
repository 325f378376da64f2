//! Links in the replicated state: their definitions, checkpoints and counters. A link derives a stream from the events
//! of other streams.
//!
//! The leader evaluates filters and transforms; the engine does not interpret definitions. One command appends the
//! derived events and moves the checkpoint, and only if the checkpoint is where the leader began to read. So each source
//! event is processed exactly once, however often the command is proposed.

mod apply;
mod codec;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;

pub(super) use self::codec::KIND_UPDATE_LINK;
use super::StateReader;
use super::holds::Claim;
use crate::event::RecordView;

/// The beginning of the names of link streams.
pub const LINK_STREAM_PREFIX: &str = "$link:";

/// The field in the metadata of a derived event whose data a transform has changed, without stating its schema version.
pub const DATA_CHANGED_FIELD: &str = "source_data_changed";

/// Most links of a store. Apply enforces it, so it never changes.
pub const LINKS_MAX: usize = 256;

/// The name of the stream to which a link appends.
pub fn link_stream(name: &str) -> String {
    format!("{LINK_STREAM_PREFIX}{name}")
}

/// All links of the store, by name. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links {
    by_name: Arc<BTreeMap<String, Arc<LinkState>>>,
}

/// The replicated state of one link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkState {
    /// In the encoding of the service.
    pub definition: Bytes,
    pub run: LinkRun,
    pub running: bool,
    /// The checkpoint: all positions below it are finished. `None`: the link begins at its first start.
    pub next_position: Option<u64>,
    /// In microseconds since 1970 UTC.
    pub created_at_us: u64,
    /// When the link was created or its checkpoint last moved, in microseconds since 1970 UTC.
    pub progress_at_us: u64,
    /// Number of appended events.
    pub derived: u64,
    pub tally: LinkTally,
    pub claim: Claim,
}

/// Identifies a link between two changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LinkRun {
    /// Unique for each creation of a link. It is the namespace of the ids of derived events.
    pub creation: Uuid,
    /// Incremented by each start, stop and update.
    pub generation: u64,
}

/// Counts source events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkTally {
    /// Includes skipped events.
    pub processed: u64,
    pub failed: u64,
    /// The position of the last processed event, if there is one.
    pub last_position: u64,
    /// When that event was stored, in microseconds since 1970 UTC.
    pub last_epoch_us: u64,
    /// The last failure, without event data. Empty: none.
    pub last_error: String,
}

/// A change of a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkCommand {
    /// Changes nothing if the link exists with this definition. `creation` must be a new id.
    Create { name: String, definition: Bytes, creation: Uuid, backfill: bool, start: bool },
    /// Replaces the definition of the link with this creation. Its checkpoint, counters and stream stay.
    Update { name: String, definition: Bytes, creation: Uuid },
    /// Starts or stops a link.
    SetRunning { name: String, running: bool },
    /// `with_stream` also deletes the link's stream, even if the link was deleted before.
    Delete { name: String, with_stream: bool },
    /// Appends derived events and moves the checkpoint. Only the leader proposes it.
    Advance(LinkAdvance),
}

/// The result of a link for a range of positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkAdvance {
    pub name: String,
    pub run: LinkRun,
    /// The checkpoint that the link must have.
    pub from: u64,
    /// The new checkpoint, above `from`.
    pub next: u64,
    pub tally: LinkTally,
    /// The derived events, as records of the link's stream.
    pub records: Vec<RecordView>,
}

/// The result of a [`LinkCommand`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkOutcome {
    /// The link after it was created, updated, started or stopped. `changed`: this command did so.
    State { state: Arc<LinkState>, changed: bool },
    /// The link does not exist any more.
    Deleted { stream_deleted: bool },
    /// The checkpoint has moved. The counters are those of this command.
    Advanced { derived: u64, skipped: u64, failed: u64 },
    /// The advance had no effect: the link was changed or deleted, has another checkpoint, or a key was erased.
    Stale,
}

/// Why a [`LinkCommand`] was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LinkRefusal {
    #[error("link {name:?} does not exist")]
    NotFound { name: String },
    #[error("link {name:?} exists with another definition; update it, or use another name")]
    Exists { name: String },
    #[error(
        "the stream of an earlier link {name:?} exists, so a new link would repeat or omit events in it; delete that \
         stream with `reckon link delete --with-stream`, or use another name"
    )]
    StreamExists { name: String },
    #[error("the store has {LINKS_MAX} links, which is the maximum; delete some")]
    TooMany,
}

impl Links {
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn get(&self, name: &str) -> Option<&Arc<LinkState>> {
        self.by_name.get(name)
    }

    /// All links, in the byte order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Arc<LinkState>)> {
        self.by_name.iter().map(|(name, state)| (name.as_str(), state))
    }

    pub(super) fn claims_mut(&mut self) -> impl Iterator<Item = &mut Claim> {
        Arc::make_mut(&mut self.by_name).values_mut().map(|state| &mut Arc::make_mut(state).claim)
    }

    fn set(&mut self, name: String, state: LinkState) -> Arc<LinkState> {
        let state = Arc::new(state);
        Arc::make_mut(&mut self.by_name).insert(name, Arc::clone(&state));
        state
    }
}

impl LinkState {
    /// The checkpoint; `None` if this run is over.
    pub fn checkpoint_of(&self, run: LinkRun) -> Option<u64> {
        self.next_position.filter(|_| self.running && self.run == run)
    }
}

impl LinkTally {
    /// Adds the tally of later events.
    fn extend(&mut self, later: Self) {
        self.processed = self.processed.saturating_add(later.processed);
        self.failed = self.failed.saturating_add(later.failed);
        if later.processed > 0 {
            self.last_position = later.last_position;
            self.last_epoch_us = later.last_epoch_us;
        }
        if later.failed > 0 {
            self.last_error = later.last_error;
        }
    }
}

impl LinkCommand {
    /// The records that the command appends.
    pub fn records(&self) -> &[RecordView] {
        match self {
            Self::Advance(advance) => &advance.records,
            Self::Create { .. }
            | Self::Update { .. }
            | Self::SetRunning { .. }
            | Self::Delete { .. } => &[],
        }
    }
}

impl StateReader {
    /// The current state of all links.
    pub fn links(&self) -> Links {
        self.engine.read().links().clone()
    }

    /// The state of one link.
    pub fn link(&self, name: &str) -> Option<Arc<LinkState>> {
        self.engine.read().links().get(name).cloned()
    }
}
