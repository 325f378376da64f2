//! Finds the removed events that a read would have selected.
//!
//! A removed event is *hidden* until its space is reclaimed. A read meets the hidden events of its selection anyway,
//! and notes them in a [`LossWatch`]. Reclaimed events have left [traces](crate::storage::traces). Neither search
//! examines the data of removed events, and neither takes longer because of removals with other keys.

mod hidden;
mod outline;
mod reclaimed;
mod survey;

use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub(super) use self::hidden::Hidden;
pub(super) use self::outline::Ranges;
pub(in crate::engine) use self::survey::Survey;
use super::StateReader;
use crate::engine::error::ReadError;
use crate::engine::head::{Head, StreamStatus};
use crate::engine::layer::{Layer, Posting};
use crate::event::StoredRecord;
use crate::limits::SEARCH_BYTES_PER_WORK;
use crate::storage::RunReader;
use crate::storage::traces::RemovalKind;

/// What the reads of one call have found out about removed events.
#[derive(Debug)]
pub struct LossWatch {
    /// The times of the selected events, in microseconds since 1970 UTC.
    times: RangeInclusive<u64>,
    state: Mutex<WatchState>,
}

/// The removed events that an answer lacks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Missing {
    /// The position of a removed event that the read selects.
    pub lost: Option<u64>,
    /// A position at or near which a removed event may be selected.
    pub doubt: Option<u64>,
}

#[derive(Debug)]
struct WatchState {
    /// For each [`RemovalKind`]: only removals with a notice from this position on count.
    since: [u64; 2],
    missing: Missing,
    /// The trace runs that need no further search.
    searched: Vec<Weak<RunReader>>,
}

impl LossWatch {
    /// The events of streams that were deleted below the position `deleted_since` are gone, and not missing.
    pub fn new(times: RangeInclusive<u64>, deleted_since: u64) -> Arc<Self> {
        let (missing, searched) = Default::default();
        let state = Mutex::new(WatchState { since: [0, deleted_since], missing, searched });
        Arc::new(Self { times, state })
    }

    /// Returns and clears the findings.
    pub fn take(&self) -> Missing {
        std::mem::take(&mut self.state.lock().missing)
    }

    /// Drops the findings outside of these positions. A read looks beyond the end of its page.
    pub fn retain(&self, positions: &RangeInclusive<u64>) {
        let Missing { lost, doubt } = &mut self.state.lock().missing;
        for found in [lost, doubt] {
            found.take_if(|position| !positions.contains(position));
        }
    }

    /// Ignores all removals below a position from now on.
    pub fn ignore_until(&self, position: u64) {
        let since = &mut self.state.lock().since;
        *since = since.map(|since| since.max(position));
    }

    /// Whether the removed events of a stream with this head can add a finding. Reads no file.
    pub(super) fn is_concerned(&self, head: &Head) -> bool {
        let is_live = head.status == StreamStatus::Live;
        let kind = if is_live { RemovalKind::Truncated } else { RemovalKind::Deleted };
        head.noticed_at.unwrap_or(0) >= self.since(kind) && !self.has_loss()
    }

    fn since(&self, kind: RemovalKind) -> u64 {
        self.state.lock().since[kind as usize]
    }

    fn has_loss(&self) -> bool {
        self.state.lock().missing.lost.is_some()
    }

    fn note(&self, position: u64, is_certain: bool) {
        let Missing { lost, doubt } = &mut self.state.lock().missing;
        if is_certain { lost } else { doubt }.get_or_insert(position);
    }
}

impl StateReader {
    /// A reader whose reads of the whole store note the hidden events that they pass. Look-ups by an id also note
    /// reclaimed ones.
    #[must_use]
    pub fn with_watch(&self, watch: &Arc<LossWatch>) -> Self {
        Self { watch: Some(Arc::clone(watch)), ..self.clone() }
    }

    /// The version after the last deletion of a stream; 0 if it was never deleted.
    pub fn life_start(&self, stream_id: &str) -> Result<u64, ReadError> {
        self.stored_head(stream_id)?.map_or(Ok(0), |head| self.life_start_of(stream_id, &head))
    }

    pub(super) fn life_start_of(&self, stream_id: &str, head: &Head) -> Result<u64, ReadError> {
        if head.status != StreamStatus::Live {
            return Ok(head.first_version);
        }
        let recorded = self.snapshots(stream_id)?.first_version();
        if recorded > 0 || head.noticed_at.is_none() {
            return Ok(recorded);
        }
        // Deletions below feature level 3 are not recorded there. The first remaining event has then opened the stream.
        let opens = self.find_in_layers(|layer| {
            let Some(first) = layer.stream_record_from(stream_id, head.first_version)? else {
                return Ok(None);
            };
            let created = layer.posting_from(Posting::Created, first.first_position)?;
            Ok(Some(
                first.first_version == head.first_version && created == Some(first.first_position),
            ))
        })?;
        Ok(if opens == Some(true) { head.first_version } else { 0 })
    }

    /// The version from which on the removed events of a stream are missing, rather than gone or reported before.
    fn first_missing_version(
        &self,
        watch: &LossWatch,
        stream_id: &str,
        head: &Head,
    ) -> Result<u64, ReadError> {
        if !watch.is_concerned(head) {
            Ok(u64::MAX)
        } else if head.noticed_at >= Some(watch.since(RemovalKind::Deleted)) {
            Ok(0)
        } else {
            self.life_start_of(stream_id, head)
        }
    }

    /// The first stored record of a stream with an event in these versions, also a hidden one.
    fn record_within(
        &self,
        stream_id: &str,
        versions: Range<u64>,
    ) -> Result<Option<StoredRecord>, ReadError> {
        if versions.is_empty() {
            return Ok(None);
        }
        let found =
            self.find_in_layers(|layer| layer.stream_record_from(stream_id, versions.start))?;
        Ok(found.filter(|stored| stored.first_version < versions.end))
    }

    /// The result for the oldest layer that has one.
    fn find_in_layers<T>(
        &self,
        find: impl Fn(&dyn Layer) -> Result<Option<T>, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        let engine = self.lock()?;
        let (in_active, layers) = (find(&engine.active)?, engine.layers.clone());
        drop(engine);
        let below = layers.ascending().find_map(|layer| find(layer).transpose());
        Ok(below.transpose()?.or(in_active))
    }
}

/// The work of examining a record, in small records.
fn search_work(stored: &StoredRecord) -> usize {
    1 + stored.record.bytes().len() / SEARCH_BYTES_PER_WORK
}
