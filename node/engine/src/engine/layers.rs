//! The layers below the active overlay: sealed layers, and frozen overlays that are not written to files yet. They
//! never change, so a clone of this list can be read without the engine's lock.
//!
//! The overlay is the part of the state that is still in memory.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::append::event_ids;
use super::command::Command;
use super::error::ReadError;
use super::head::Head;
use super::keys::KeyCommand;
use super::layer::Layer;
use super::overlay::Overlay;
use super::page::Direction;
use super::recent_look_ups::RecentLookUps;
use super::snapshots::SnapshotList;
use crate::event::RecordView;
use crate::storage::{KeyEntries, Probe, Sealed, SealedLayer, StreamCache, keys};

/// Layers in the order of positions: the sealed layers, then the frozen overlays. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Layers {
    sealed: Arc<Sealed>,
    /// Valid only for `sealed`.
    recent: Arc<RecentLookUps>,
    /// Stays valid when `sealed` changes. An installed checkpoint gets new layers.
    streams: Arc<OnceLock<StreamCache>>,
    frozen: Arc<[Arc<Overlay>]>,
    frozen_keys: Arc<[FrozenKeys]>,
}

/// The entries of a key run that is not written yet.
#[derive(Debug, Clone)]
pub(super) struct FrozenKeys {
    pub seal: u64,
    pub entries: Arc<KeyEntries>,
    /// Their memory.
    pub bytes: u64,
}

impl Layers {
    /// Only sealed layers.
    pub fn sealed(sealed: Arc<Sealed>) -> Self {
        Self { sealed, ..Self::default() }
    }

    /// Adds a frozen overlay as the newest layer.
    pub fn freeze(&mut self, frozen: Arc<Overlay>) {
        self.frozen = self.frozen.iter().cloned().chain([frozen]).collect();
    }

    /// Adds the newest changes of keys.
    pub fn freeze_keys(&mut self, frozen: FrozenKeys) {
        self.frozen_keys = self.frozen_keys.iter().cloned().chain([frozen]).collect();
    }

    /// The changes of keys that are not in key runs yet, oldest first.
    pub fn frozen_keys(&self) -> impl DoubleEndedIterator<Item = &KeyEntries> {
        self.frozen_keys.iter().map(|frozen| &*frozen.entries)
    }

    /// Replaces the sealed layers, and drops the frozen overlays that they contain.
    pub fn seal(&mut self, sealed: Arc<Sealed>) {
        let end = sealed_end(&sealed);
        self.frozen = self.frozen.iter().filter(|frozen| frozen.end() > end).cloned().collect();
        self.frozen_keys =
            self.frozen_keys.iter().filter(|it| it.seal > sealed.seal).cloned().collect();
        (self.sealed, self.recent) = (sealed, Arc::default());
    }

    /// The sealed layers.
    pub const fn files(&self) -> &Arc<Sealed> {
        &self.sealed
    }

    /// `None`: there is no sealed layer.
    pub fn stream_cache(&self) -> Option<&StreamCache> {
        let first = self.sealed.layers.first()?;
        Some(self.streams.get_or_init(|| StreamCache::new(first)))
    }

    /// Whether there is a sealed layer.
    pub fn has_files(&self) -> bool {
        !self.sealed.layers.is_empty()
    }

    /// The position after the last sealed record.
    pub fn sealed_end(&self) -> u64 {
        sealed_end(&self.sealed)
    }

    /// The frozen overlays, in ascending order of positions.
    pub fn frozen(&self) -> &[Arc<Overlay>] {
        &self.frozen
    }

    /// Memory of the frozen overlays, in bytes.
    pub fn frozen_bytes(&self) -> u64 {
        let keys = self.frozen_keys.iter().map(|frozen| frozen.bytes);
        self.frozen.iter().map(|frozen| frozen.bytes()).chain(keys).sum()
    }

    /// The sealed layers, in descending order of positions.
    pub fn sealed_newest_first(&self) -> impl DoubleEndedIterator<Item = &dyn Layer> {
        self.sealed.layers.iter().rev().map(|layer| layer as &dyn Layer)
    }

    /// All layers, in ascending order of positions.
    pub fn ascending(&self) -> impl DoubleEndedIterator<Item = &dyn Layer> {
        let frozen = self.frozen.iter().map(|frozen| frozen.as_ref() as &dyn Layer);
        self.sealed_newest_first().rev().chain(frozen)
    }

    /// Like [`Self::ascending`], without the sealed layers whose records are all older than this time.
    pub fn ascending_since(&self, epoch_us: u64) -> impl Iterator<Item = &dyn Layer> {
        let older = self.sealed.layers.len() - self.sealed_since(epoch_us).len();
        self.ascending().skip(older)
    }

    /// The sealed layers, from the first one with a record of this time or later.
    pub fn sealed_since(&self, epoch_us: u64) -> &[SealedLayer] {
        let is_older =
            |it: &&SealedLayer| it.records.last().is_none_or(|file| file.last_epoch_us < epoch_us);
        &self.sealed.layers[self.sealed.layers.iter().take_while(is_older).count()..]
    }

    /// All layers, in descending order of positions. The first layer with an entry has the current one.
    pub fn newest_first(&self) -> impl Iterator<Item = &dyn Layer> {
        self.ascending().rev()
    }

    /// The layer with the position, or else the next layer in the direction; `None` if there is none.
    pub fn at(&self, position: u64, direction: Direction) -> Option<&dyn Layer> {
        match direction {
            Direction::Forward => self
                .ascending()
                .find(|layer| !layer.positions().is_empty() && layer.positions().end > position),
            Direction::Backward => self
                .newest_first()
                .find(|layer| !layer.positions().is_empty() && layer.positions().start <= position),
        }
    }

    /// The newest head of a stream in these layers.
    pub fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        for frozen in self.frozen.iter().rev() {
            if let Some(head) = Layer::head(frozen.as_ref(), stream_id)? {
                return Ok(Some(head));
            }
        }
        if !self.has_files() {
            return Ok(None);
        }
        self.recent.head(&keys::head(stream_id), || {
            self.sealed_newest_first()
                .find_map(|layer| layer.head(stream_id).transpose())
                .transpose()
        })
    }

    /// Prepares the look-ups of the new streams and keys of a group, which costs less for all of them together.
    /// `is_known`: whether a stream is in memory.
    pub fn expect_commands(&self, commands: &[(Command, u64)], is_known: impl Fn(&str) -> bool) {
        let streams = appended(commands).map(RecordView::stream_id).filter(|it| !is_known(it));
        let runs = self.sealed.layers.iter().rev().map(|layer| &layer.run);
        self.recent.rule_out(streams.map(keys::head), runs);
        let created = commands.iter().flat_map(|(command, _)| match command {
            Command::Key(KeyCommand::Create(created)) => created.as_slice(),
            _ => &[],
        });
        self.expect_key_entries(created.flat_map(|key| {
            [keys::encryption_key_name(&key.name), keys::encryption_key_id(key.id.0)]
        }));
    }

    /// The event ids in the appends and imports of a group that a sealed layer may have, in order. The filters exclude
    /// nearly all new ids, at a lower cost for many together. A filter that cannot be read excludes none.
    pub fn ids_in_files(&self, commands: &[(Command, u64)]) -> Vec<[u8; 16]> {
        self.select_ids_in_files(appended(commands).flat_map(event_ids))
    }

    /// Like [`Self::ids_in_files`], for the ids of a command that is not proposed yet.
    pub fn select_ids_in_files(&self, ids: impl Iterator<Item = [u8; 16]>) -> Vec<[u8; 16]> {
        if !self.has_files() {
            return Vec::new();
        }
        self.recent.passing_ids(ids.collect(), |ids| self.filter_ids(ids))
    }

    fn filter_ids(&self, mut ids: Vec<[u8; 16]>) -> Vec<[u8; 16]> {
        ids.sort_unstable_by_key(|id| u128::from_be_bytes(*id));
        ids.dedup();
        let keys: Vec<_> = ids.iter().map(keys::event_id).collect();
        let mut absent: Vec<_> = keys.iter().map(|key| Probe::new(key)).collect();
        for SealedLayer { run, .. } in &self.sealed.layers {
            let may_have_any = ids.iter().any(|id| run.may_have_id(id).unwrap_or(true));
            if may_have_any && run.retain_absent(&mut absent).is_err() {
                return ids;
            }
        }
        let mut absent = absent.into_iter().peekable();
        ids.retain(|id| absent.next_if(|probe| probe.key().ends_with(id)).is_none());
        ids
    }

    /// Prepares the look-ups of entries that the key runs probably lack.
    pub fn expect_key_entries(&self, keys: impl Iterator<Item = Vec<u8>>) {
        self.recent.rule_out(keys, self.sealed.key_runs.iter().rev());
    }

    /// The newest value of an entry in the key runs.
    pub fn sealed_key_entry(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        let runs = &self.sealed.key_runs;
        self.recent.find(key, runs.len(), || {
            for run in runs.iter().rev() {
                if run.may_contain(key)?
                    && let Some(value) = run.get(key)?
                {
                    return Ok(Some(value));
                }
            }
            Ok(None)
        })
    }

    /// The newest list of a stream's snapshots in these layers.
    pub fn snapshots(&self, stream_id: &str) -> Result<Arc<SnapshotList>, ReadError> {
        for layer in self.newest_first() {
            if let Some(snapshots) = layer.snapshots(stream_id)? {
                return Ok(snapshots);
            }
        }
        Ok(Arc::default())
    }
}

/// The records of the appends and imports among the commands.
fn appended(commands: &[(Command, u64)]) -> impl Iterator<Item = &RecordView> {
    let appends = commands.iter().flat_map(|(command, _)| match command {
        Command::Append { appends, .. } => appends.as_slice(),
        _ => &[],
    });
    let imports = commands.iter().flat_map(|(command, _)| match command {
        Command::Import(import) => import.events.as_slice(),
        _ => &[],
    });
    appends.map(|append| &append.record).chain(imports.map(|event| &event.record))
}

/// The position after the last record of sealed layers.
pub(super) fn sealed_end(sealed: &Sealed) -> u64 {
    sealed.layers.last().map_or(0, |layer| layer.positions.end)
}
