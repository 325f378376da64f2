//! A layer contains the records of a contiguous range of positions, and indexes over them. The overlay is a layer,
//! and so is a sealed run with its record files. All reads use this interface.
//!
//! The positions of layers never overlap. An index entry refers only to records of its own layer. A newer layer may
//! have a newer entry for the same key, and the events of an entry may have been removed since.

use std::fmt::Debug;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use super::error::ReadError;
use super::head::Head;
use super::snapshots::SnapshotList;
use crate::event::StoredRecord;
use crate::storage::keys;

/// An index over the first positions of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Posting<'a> {
    /// Records with an event of this type.
    Type(&'a str),
    /// Records with an event that carries this tag.
    Tag(&'a str),
    /// Records with an event that has this causation id.
    Causation(&'a str),
    /// Records with an event that has this correlation id.
    Correlation(&'a str),
    /// Records that create a stream, or open a deleted one again.
    Created,
    /// Records of the streams in this category. Only a layer that [has categories](Layer::has_categories) finds them.
    Category(&'a str),
}

impl<'a> Posting<'a> {
    /// The kind and the text of its keys in a run; `None` if they have no text.
    pub(super) const fn in_run(self) -> Option<(keys::Posting, &'a str)> {
        Some(match self {
            Self::Type(name) => (keys::Posting::Type, name),
            Self::Tag(tag) => (keys::Posting::Tag, tag),
            Self::Causation(id) => (keys::Posting::Causation, id),
            Self::Correlation(id) => (keys::Posting::Correlation, id),
            Self::Category(name) => (keys::Posting::Category, name),
            Self::Created => return None,
        })
    }
}

/// The location of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventLocation {
    /// The first position of its record.
    pub record_position: u64,
    /// The event's index in the record, from 0. Removed events count.
    pub index: u32,
}

/// The records of a range of positions and the indexes over them. All bounds are inclusive.
pub trait Layer: Debug + Send + Sync {
    /// The positions of the layer's records.
    fn positions(&self) -> Range<u64>;

    /// The stream's head at the end of the layer; `None` if the stream did not change in it.
    fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError>;

    /// The first stream that changed in the layer and whose name is not below `name`, in byte order.
    fn head_from(&self, name: &str) -> Result<Option<(String, Head)>, ReadError>;

    /// The location of the newest event with this id.
    fn event_location(&self, event_id: &[u8; 16]) -> Result<Option<EventLocation>, ReadError>;

    /// The first record with an event at or after the position.
    fn record_from(&self, position: u64) -> Result<Option<StoredRecord>, ReadError>;

    /// Visits records in order and without a gap, from the first one with an event at or after the position. Stops
    /// when `visit` breaks, or earlier where stopping is cheap, but visits at least one record if there is one. For
    /// many records it takes a fraction of the time of [`Self::record_from`].
    fn records_from(
        &self,
        position: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError>;

    /// The last record that begins at or before the position.
    fn record_to(&self, position: u64) -> Result<Option<StoredRecord>, ReadError>;

    /// The stream's first record with an event at or after the version.
    fn stream_record_from(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError>;

    /// Like [`Self::stream_record_from`], and faster, for a version that is not inside a record.
    fn stream_record_after(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        self.stream_record_from(stream_id, version)
    }

    /// The stream's last record that begins at or before the version.
    fn stream_record_to(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError>;

    /// The first entry at or after the position. An entry is the first position of a record, which may be reclaimed.
    fn posting_from(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError>;

    /// The last entry at or before the position.
    fn posting_to(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError>;

    /// The first event types above a name, in byte order.
    fn types_after(&self, name: &str, types_max: usize) -> Result<Vec<String>, ReadError>;

    /// Whether all records are indexed by the category of their stream.
    fn has_categories(&self) -> Result<bool, ReadError> {
        Ok(false)
    }

    /// The first positions of the records whose streams begin with a text, in order. `None`: they are too many.
    fn records_with_prefix(&self, _prefix: &str) -> Result<Option<Vec<u64>>, ReadError> {
        Ok(None)
    }

    /// The stream's snapshots at the end of the layer; `None` if they did not change in it.
    fn snapshots(&self, stream_id: &str) -> Result<Option<Arc<SnapshotList>>, ReadError>;

    /// The first position of the first record that is not older than the time, in microseconds since 1970 UTC.
    fn position_at_time(&self, epoch_us: u64) -> Result<Option<u64>, ReadError>;
}

/// The record that begins at the position; `None` if it was reclaimed.
pub(super) fn record_at(
    layer: &dyn Layer,
    position: u64,
) -> Result<Option<StoredRecord>, ReadError> {
    Ok(layer.record_from(position)?.filter(|stored| stored.first_position == position))
}
