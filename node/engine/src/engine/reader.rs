//! The read side of the engine, for services: a handle that is cheap to clone. Every call does a bounded amount of
//! work.
//!
//! A call reads one layer at a time. It reads the active overlay under the engine's lock, in small batches and
//! without file access. It reads all other layers without the lock, and may wait for a disk. A caller that must not
//! block runs the call on a thread that may.
//!
//! The overlay is the part of the state that is still in memory.

mod all;
mod by_name;
mod cached;
mod causation;
mod condition;
mod decryption;
mod gather;
mod listing;
mod losses;
mod notices;
mod recent;
mod removed;
mod retry;
mod sight;
mod snapshots;
mod stream;
mod subscriptions;
mod tallies;
mod times;
mod visibility;

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLockReadGuard;
use uuid::Uuid;

use super::error::ReadError;
use super::head::{Head, StreamStatus};
use super::layer::{Layer, record_at};
use super::layers::Layers;
use super::page::{RecordedEvent, StreamSummary};
use super::removals::Removals;
use super::{Engine, SharedEngine};
use crate::encryption::Keyring;
use crate::storage::read_lock;

pub use all::{AllRead, Counted, Found};
pub use causation::Referrers;
pub use condition::ConditionScan;
pub(super) use decryption::WatchedKey;
pub use listing::Listing;
pub(super) use losses::Survey;
pub use losses::{LossWatch, Missing};
pub use notices::{NoticePage, NoticeScope};
pub use recent::{Recent, RecentStream};
pub use removed::streams_of_notice;
use sight::Sight;
pub use snapshots::{Snapshot, SnapshotInfo, SnapshotPage};
pub use stream::StreamRead;
pub use tallies::Tallied;
use visibility::Visibility;

/// A handle for reads of the engine. Cheap to clone.
#[derive(Debug, Clone)]
pub struct StateReader {
    pub(super) engine: SharedEngine,
    keyring: Option<Keyring>,
    /// Whether reads decrypt events.
    decrypts: bool,
    sight: Sight,
    watch: Option<Arc<LossWatch>>,
}

/// The state of a stream's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamState {
    /// The name was never used.
    Unknown,
    Live(StreamSummary),
    /// All events are removed; an append opens the stream again.
    Deleted(StreamSummary),
    /// All events are removed, and the name can never be used again.
    Tombstoned(StreamSummary),
}

impl StreamState {
    /// The summary of the stream; `None` if its name was never used.
    pub const fn summary(&self) -> Option<&StreamSummary> {
        match self {
            Self::Unknown => None,
            Self::Live(summary) | Self::Deleted(summary) | Self::Tombstoned(summary) => {
                Some(summary)
            }
        }
    }

    /// Whether the stream was deleted, tombstoned, truncated or opened again since its state was `before`.
    pub fn was_removed_or_reopened_since(&self, before: &Self) -> bool {
        let beginning = |state: &Self| state.summary().map(|it| (it.status, it.first_version));
        beginning(self) != beginning(before)
    }
}

/// Totals of the store at one moment, without system streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Totals {
    /// Number of readable events.
    pub events: u64,
    /// The position of the next event.
    pub next_position: u64,
}

/// The immutable layers at one moment, and the removals that belong to them.
#[derive(Debug)]
struct View {
    layers: Layers,
    removals: Arc<Removals>,
}

impl StateReader {
    /// Reads this engine, also after its state was replaced. Encrypted events need [`Self::with_keyring`].
    pub const fn new(engine: SharedEngine) -> Self {
        Self { engine, keyring: None, decrypts: true, sight: Sight::None, watch: None }
    }

    /// The position of the next event. Every event below it can be read.
    pub fn next_position(&self) -> u64 {
        self.engine.read().next_position()
    }

    /// The feature level that is in force.
    pub fn level(&self) -> super::FeatureLevel {
        self.engine.read().level()
    }

    /// Like [`Self::next_position`], for a read [without waiting](crate::storage::without_waiting).
    pub fn try_next_position(&self) -> Result<u64, ReadError> {
        Ok(self.lock()?.next_position())
    }

    /// The number of events and the end of the store, at the same moment.
    pub fn totals(&self) -> Totals {
        let engine = self.engine.read();
        Totals { events: engine.events(), next_position: engine.next_position() }
    }

    /// Time of the newest group, in microseconds since 1970 UTC; 0 before the first group.
    pub fn epoch_us(&self) -> u64 {
        self.engine.read().epoch_us()
    }

    /// Number of readable events, without those of system streams.
    pub fn events(&self) -> u64 {
        self.engine.read().events()
    }

    /// Number of existing streams, without system streams.
    pub fn streams(&self) -> u64 {
        self.engine.read().streams()
    }

    /// The retention rules in the encoding of the service; empty: there are none.
    pub fn retention(&self) -> Bytes {
        self.engine.read().retention().clone()
    }

    /// When the store was restored from a backup, in microseconds since 1970 UTC; 0: never.
    pub fn restored_us(&self) -> u64 {
        self.engine.read().restored_us()
    }

    /// What the store has inherited from earlier stores.
    pub fn succession(&self) -> super::Succession {
        self.engine.read().state.succession()
    }

    /// The times of the commands in a recent seal, in microseconds since 1970 UTC. `None`: they are not known here.
    pub fn change_times_us(&self, seal: u64) -> Option<std::ops::RangeInclusive<u64>> {
        self.engine.read().change_times.of(seal)
    }

    /// Whether the store still accepts imports with their versions and times. Any other write ends that.
    pub fn accepts_preserved(&self) -> bool {
        self.engine.read().accepts_preserved()
    }

    /// The position after the events that were imported with their times. None of them belongs to an atomic append.
    pub fn preserved_end(&self) -> u64 {
        self.engine.read().state.imported.next_position
    }

    /// The time of the last event that was imported with its time, in microseconds since 1970 UTC; 0: there is none.
    pub fn preserved_until_us(&self) -> u64 {
        self.engine.read().state.imported.epoch_us
    }

    /// Whether the store has events with preserved times, and accepts further ones.
    pub fn is_preserving(&self) -> bool {
        self.engine.read().is_preserving()
    }

    /// Whether the store is open to clients.
    pub fn activated(&self) -> bool {
        self.engine.read().activated()
    }

    /// Whether at least one event is readable.
    pub fn has_events(&self, include_system: bool) -> bool {
        let state = &self.engine.read().state;
        state.events > 0 || (include_system && state.system_events > 0)
    }

    /// False only if the stream has no event at or after the position. Reads no file.
    pub fn may_have_events_from(&self, stream_id: &str, position: u64) -> bool {
        let active = &self.engine.read().active;
        active.start() > position || active.has_events_from(stream_id, position)
    }

    /// The state of one stream.
    pub fn stream(&self, stream_id: &str) -> Result<StreamState, ReadError> {
        let Some(head) = self.head(stream_id)? else { return Ok(StreamState::Unknown) };
        let summary = head.summary(stream_id);
        Ok(match head.status {
            StreamStatus::Live => StreamState::Live(summary),
            StreamStatus::Deleted => StreamState::Deleted(summary),
            StreamStatus::Tombstoned => StreamState::Tombstoned(summary),
        })
    }

    /// The event with this id; `None` if there is none or it was removed.
    pub fn event(&self, event_id: Uuid) -> Result<Option<RecordedEvent>, ReadError> {
        match self.stored_event(event_id)? {
            Some(event) => self.decrypt(event).map(Some),
            None => self.find_removed_id(event_id.as_bytes()).map(|()| None),
        }
    }

    /// Like [`Self::event`], but an event of another stream stays encrypted, so its key cannot fail the look-up.
    pub fn event_for(
        &self,
        stream_id: &str,
        event_id: Uuid,
    ) -> Result<Option<RecordedEvent>, ReadError> {
        match self.stored_event(event_id)? {
            Some(event) if event.stream_id() == stream_id => self.decrypt(event).map(Some),
            other => Ok(other),
        }
    }

    /// The ids that an event may have, in ascending order. For many new ids, this costs less than a look-up of each.
    pub fn select_possible_ids(&self, ids: &[[u8; 16]]) -> Result<Vec<[u8; 16]>, ReadError> {
        let mut possible = Vec::new();
        let mut search = |layer: &dyn Layer| {
            for id in ids {
                possible.extend(layer.event_location(id)?.map(|_| *id));
            }
            Ok::<_, ReadError>(())
        };
        let engine = self.engine.read();
        search(&engine.active)?;
        let layers = engine.layers.clone();
        drop(engine);
        layers.frozen().iter().try_for_each(|frozen| search(frozen.as_ref()))?;
        possible.extend(layers.select_ids_in_files(ids.iter().copied()));
        possible.sort_unstable();
        Ok(possible)
    }

    /// Like [`Self::event`], without decryption.
    fn stored_event(&self, event_id: Uuid) -> Result<Option<RecordedEvent>, ReadError> {
        let event_id = event_id.as_bytes();
        let engine = self.engine.read();
        let active = &engine.active;
        if let Some(found) = event_in(active, &Visibility::in_active(self, active), event_id)? {
            return Ok(found);
        }
        let view = engine.view();
        drop(engine);
        let visibility = Visibility::below_active(self, &view.removals);
        for layer in view.layers.newest_first() {
            if let Some(found) = event_in(layer, &visibility, event_id)? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The event at a position; `None` if there is none or it was removed.
    pub fn event_at(&self, position: u64) -> Result<Option<RecordedEvent>, ReadError> {
        let read = AllRead {
            from: position,
            first: position,
            last: position,
            include_system: true,
            events_max: 1,
            ..AllRead::default()
        };
        Ok(self.read_all(&read)?.events.pop())
    }

    /// Takes the engine's lock for a step that may be part of a read without waiting.
    pub(super) fn lock(&self) -> Result<RwLockReadGuard<'_, Engine>, ReadError> {
        read_lock(&self.engine).ok_or(ReadError::Locked)
    }

    /// The layers below the active overlay; `None` if none of them is sealed.
    pub(super) fn layers_with_files(&self) -> Option<Layers> {
        let engine = self.engine.read();
        engine.layers.has_files().then(|| engine.layers.clone())
    }

    /// The head of a stream as apply has left it.
    pub(super) fn stored_head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        let engine = self.lock()?;
        if let Some(head) = engine.active.head_here(stream_id) {
            return Ok(Some(*head));
        }
        let view = engine.view();
        drop(engine);
        view.layers.head(stream_id)
    }
}

impl Engine {
    fn view(&self) -> View {
        View { layers: self.layers.clone(), removals: Arc::clone(&self.removals) }
    }
}

/// Looks up an event in one layer. Returns `None` if the layer does not contain the id, and `Some(None)` if the event
/// was removed. An id can be used again only after its event was removed, so the newest layer with the id decides.
#[allow(
    clippy::option_option,
    reason = "there are three results: unknown id, removed event, event"
)]
fn event_in(
    layer: &dyn Layer,
    visibility: &Visibility<'_>,
    event_id: &[u8; 16],
) -> Result<Option<Option<RecordedEvent>>, ReadError> {
    let Some(location) = layer.event_location(event_id)? else { return Ok(None) };
    let Some(stored) = record_at(layer, location.record_position)? else { return Ok(Some(None)) };
    let version = stored.first_version + u64::from(location.index);
    let readable = visibility.first_readable(&stored)?.is_some_and(|first| first <= version);
    let span = stored.span(location.index).filter(|_| readable);
    Ok(Some(span.map(|span| RecordedEvent::new(&stored, location.index, span))))
}
