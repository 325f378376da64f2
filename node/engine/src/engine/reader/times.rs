//! Finds positions and versions by time, and versions by position. Neither time nor position ever decreases over
//! positions or over the versions of a stream, so a binary search finds them without an index of their own.

use super::StateReader;
use super::sight::Sight;
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::layer::Layer;
use crate::event::StoredRecord;

impl StateReader {
    /// The first position that is not older than a time (microseconds since 1970 UTC). A forward read from that time
    /// starts there. If everything is older, the position of the next event.
    pub fn first_position_at(&self, epoch_us: u64) -> Result<u64, ReadError> {
        let engine = self.lock()?;
        let active = engine.active.position_at_time(epoch_us)?;
        let next_position = engine.next_position();
        let view = engine.view();
        drop(engine);
        for layer in view.layers.ascending() {
            if let Some(position) = layer.position_at_time(epoch_us)? {
                return Ok(position);
            }
        }
        Ok(active.unwrap_or(next_position))
    }

    /// The last position that is not younger than a time. A backward read from that time starts there. `None` if
    /// everything is younger.
    pub fn last_position_at(&self, epoch_us: u64) -> Result<Option<u64>, ReadError> {
        let behind = match epoch_us.checked_add(1) {
            Some(younger) => self.first_position_at(younger)?,
            None => self.next_position(),
        };
        Ok(behind.checked_sub(1))
    }

    /// The last readable version of a stream that is not younger than a time; `None` if there is none.
    pub fn version_at(&self, stream_id: &str, epoch_us: u64) -> Result<Option<u64>, ReadError> {
        let behind = match epoch_us.checked_add(1) {
            Some(younger) => self.first_version_at(stream_id, younger)?,
            None => self.head(stream_id)?.map_or(0, |head| head.next_version),
        };
        let first_version = self.head(stream_id)?.map_or(0, |head| head.first_version);
        Ok(behind.checked_sub(1).filter(|&version| version >= first_version))
    }

    /// The first readable version of a stream that is not older than a time. If all events are older, the version of
    /// the next event; 0 for a stream that never had an event.
    pub fn first_version_at(&self, stream_id: &str, epoch_us: u64) -> Result<u64, ReadError> {
        self.first_version_where(stream_id, LowerBound::Time(epoch_us))
    }

    /// The first readable version of a stream at or after a position. If all events are below the position, the
    /// version of the next event; 0 for a stream that never had an event.
    pub fn first_version_from(&self, stream_id: &str, position: u64) -> Result<u64, ReadError> {
        self.first_version_where(stream_id, LowerBound::Position(position))
    }

    /// Like [`Self::first_version_from`], but of the bounds for removed events it applies only that of versions.
    pub(super) fn lowest_version_from(
        &self,
        stream_id: &str,
        position: u64,
    ) -> Result<u64, ReadError> {
        self.search_version(stream_id, LowerBound::Position(position))
    }

    fn first_version_where(&self, stream_id: &str, bound: LowerBound) -> Result<u64, ReadError> {
        let found = self.search_version(stream_id, bound)?;
        if self.sight == Sight::None {
            return Ok(found);
        }
        Ok(self.head(stream_id)?.map_or(found, |head| found.max(head.first_version)))
    }

    /// Uses the layers of one moment for all look-ups. Otherwise an event that is appended meanwhile could be in the
    /// stream's head but not in the layers, or the other way round.
    fn search_version(&self, stream_id: &str, bound: LowerBound) -> Result<u64, ReadError> {
        let engine = self.lock()?;
        let active_head = engine.active.head_here(stream_id).copied();
        let readable_from = active_head.map_or(0, |head| self.sight.lowest_version(&head));
        let active = first_version_in(&engine.active, stream_id, readable_from, bound)?;
        let view = engine.view();
        drop(engine);
        let head = match active_head {
            Some(head) => Some(head),
            None => view.layers.head(stream_id)?,
        };
        let Some(head) = head else { return Ok(0) };
        if bound.is_after_all(&head) {
            return Ok(head.next_version);
        }
        let lowest = self.sight.lowest_version(&head);
        // Older layers have older records, so the first layer with a matching record has the first one.
        for layer in view.layers.ascending().filter(|layer| !layer.positions().is_empty()) {
            if !bound.may_be_reached_in(layer)? {
                continue;
            }
            let found = first_version_in(layer, stream_id, lowest, bound)?;
            if let Some(version) = found {
                return Ok(version.max(lowest));
            }
        }
        Ok(active.map_or(head.next_version, |version| version.max(lowest)))
    }
}

/// The time or position from which on events of a stream are needed. Neither decreases over the stream's versions.
#[derive(Debug, Clone, Copy)]
enum LowerBound {
    Time(u64),
    Position(u64),
}

impl LowerBound {
    /// Whether it is after the last event that the stream had.
    const fn is_after_all(self, head: &Head) -> bool {
        match self {
            Self::Time(epoch_us) => head.last_epoch_us < epoch_us,
            Self::Position(position) => head.last_position < position,
        }
    }

    /// Whether a record of the layer may reach it.
    fn may_be_reached_in(self, layer: &dyn Layer) -> Result<bool, ReadError> {
        Ok(match self {
            Self::Time(epoch_us) => layer.position_at_time(epoch_us)?.is_some(),
            Self::Position(position) => layer.positions().end > position,
        })
    }

    /// Whether an event of the record reaches it.
    fn is_reached_by(self, stored: &StoredRecord) -> bool {
        match self {
            Self::Time(epoch_us) => stored.epoch_us >= epoch_us,
            Self::Position(position) => stored.end_position() > position,
        }
    }

    /// The first version in the record that reaches it. At least one version must reach it.
    const fn first_version(self, stored: &StoredRecord) -> u64 {
        let before = match self {
            Self::Time(_) => 0,
            Self::Position(position) => position.saturating_sub(stored.first_position),
        };
        stored.first_version + before
    }
}

/// The first version of a stream in a layer that reaches the bound, by binary search over versions. It may be below
/// `readable_from`, the first readable version. The search begins there, because the keys before it may be many, and
/// their records reclaimed.
fn first_version_in(
    layer: &dyn Layer,
    stream_id: &str,
    readable_from: u64,
    bound: LowerBound,
) -> Result<Option<u64>, ReadError> {
    let Some(last) = layer.stream_record_to(stream_id, u64::MAX)? else { return Ok(None) };
    if !bound.is_reached_by(&last) {
        return Ok(None);
    }
    // No readable version below `low` reaches the bound; `found` does.
    let mut low = readable_from;
    let mut found = last;
    while low < found.first_version {
        let middle = low.midpoint(found.first_version);
        match layer.stream_record_to(stream_id, middle)? {
            Some(stored) if bound.is_reached_by(&stored) => found = stored,
            Some(stored) => low = (stored.last_version() + 1).max(middle + 1),
            None => low = middle + 1,
        }
    }
    Ok(Some(bound.first_version(&found)))
}
