//! Implements [`Layer`] for a sealed run with its records. Every record is checked against the index entry that led
//! to it. A mismatch is reported as damage.
//!
//! A run is a sealed index file.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;

use super::error::ReadError;
use super::head::Head;
use super::layer::{EventLocation, Layer, Posting};
use super::snapshots::SnapshotList;
use crate::event::StoredRecord;
use crate::limits::{DENSE_STREAMS_PART, PREFIX_LIST_BYTES_MAX, RUN_BLOCK_BYTES};
use crate::storage::{LastBlock, SealedLayer, keys};

impl Layer for SealedLayer {
    fn positions(&self) -> Range<u64> {
        self.positions.clone()
    }

    fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        let found = self.value(&keys::head(stream_id))?;
        found.map(|value| self.decoded(Head::decode(&value).ok(), "stream head")).transpose()
    }

    fn head_from(&self, name: &str) -> Result<Option<(String, Head)>, ReadError> {
        let Some((key, value)) = self.run.seek(&keys::head(name))? else { return Ok(None) };
        let Some(name) = keys::head_stream(&key) else { return Ok(None) };
        let head = self.decoded(Head::decode(&value).ok(), "stream head")?;
        Ok(Some((name.to_owned(), head)))
    }

    fn event_location(&self, event_id: &[u8; 16]) -> Result<Option<EventLocation>, ReadError> {
        if !self.run.may_have_id(event_id)? {
            return Ok(None);
        }
        let Some(value) = self.value(&keys::event_id(event_id))? else { return Ok(None) };
        let location = self.decoded(keys::read_location(&value), "event location")?;
        Ok(Some(EventLocation { record_position: location.position, index: location.index }))
    }

    fn record_from(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        Ok(self.record_at_or_after(position)?)
    }

    fn records_from(
        &self,
        position: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        Ok(self.visit_records_from(position, visit)?)
    }

    fn record_to(&self, position: u64) -> Result<Option<StoredRecord>, ReadError> {
        Ok(self.record_at_or_before(position)?)
    }

    fn stream_record_from(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let key = keys::version(stream_id, version);
        if !self.run.may_contain(keys::filter_key(&key))? {
            return Ok(None);
        }
        // The record that begins at or before the version may contain it. Otherwise the next record does.
        let before =
            self.run.seek_back(&key)?.filter(|(found, _)| equal_except_number(found, &key));
        if let Some((found, value)) = before
            && let Some(stored) = self.stream_record(stream_id, &found, &value)?
            && stored.last_version() >= version
        {
            return Ok(Some(stored));
        }
        version.checked_add(1).map_or(Ok(None), |next| self.next_stream_record(stream_id, next))
    }

    fn stream_record_after(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        if !self.run.may_contain(keys::filter_key(&keys::version(stream_id, version)))? {
            return Ok(None);
        }
        self.next_stream_record(stream_id, version)
    }

    /// If this record was reclaimed, so were all earlier ones: a removal always begins with the stream's first event.
    fn stream_record_to(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let key = keys::version(stream_id, version);
        if !self.run.may_contain(keys::filter_key(&key))? {
            return Ok(None);
        }
        match self.run.seek_back(&key)?.filter(|(found, _)| equal_except_number(found, &key)) {
            Some((found, value)) => self.stream_record(stream_id, &found, &value),
            None => Ok(None),
        }
    }

    fn posting_from(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError> {
        let key = posting_key(posting, position);
        if !self.run.may_contain(keys::filter_key(&key))? {
            return Ok(None);
        }
        let found = self.run.seek(&key)?.filter(|(found, _)| equal_except_number(found, &key));
        Ok(found.and_then(|(found, _)| keys::trailing_number(&found)))
    }

    fn posting_to(&self, posting: Posting<'_>, position: u64) -> Result<Option<u64>, ReadError> {
        let key = posting_key(posting, position);
        if !self.run.may_contain(keys::filter_key(&key))? {
            return Ok(None);
        }
        let found = self.run.seek_back(&key)?.filter(|(found, _)| equal_except_number(found, &key));
        Ok(found.and_then(|(found, _)| keys::trailing_number(&found)))
    }

    fn types_after(&self, name: &str, types_max: usize) -> Result<Vec<String>, ReadError> {
        let mut types = Vec::<String>::new();
        while types.len() < types_max {
            let last = types.last().map_or(name, String::as_str);
            let found = self.run.seek(&posting_key(Posting::Type(last), u64::MAX))?;
            let Some(next) = found.as_ref().and_then(|(key, _)| keys::posted_type(key)) else {
                break;
            };
            types.push(next.to_owned());
        }
        Ok(types)
    }

    fn has_categories(&self) -> Result<bool, ReadError> {
        let positions = |range: &Range<u64>| range.end.saturating_sub(range.start);
        let tallied: u64 = self.run.tallied_seals()?.iter().map(positions).sum();
        Ok(tallied == positions(&self.positions))
    }

    fn records_with_prefix(&self, prefix: &str) -> Result<Option<Vec<u64>>, ReadError> {
        let ((first, last), all) =
            (keys::versions_with_prefix(prefix), keys::versions_with_prefix(""));
        let bytes = self.run.bytes_between(&first, &last)?;
        // A few keys can be in two blocks.
        let dense_bytes = self.run.bytes_between(&all.0, &all.1)? / DENSE_STREAMS_PART;
        if bytes > dense_bytes.clamp(RUN_BLOCK_BYTES as u64, PREFIX_LIST_BYTES_MAX) {
            return Ok(None);
        }
        let mut positions = Vec::new();
        self.run.visit_numbers(&first, &mut |_version, position| positions.push(position))?;
        positions.sort_unstable();
        Ok(Some(positions))
    }

    fn snapshots(&self, stream_id: &str) -> Result<Option<Arc<SnapshotList>>, ReadError> {
        let found = self.value(&keys::snapshots(stream_id))?;
        let decode = |value: Bytes| {
            self.decoded(SnapshotList::decode(&value).ok(), "snapshots").map(Arc::new)
        };
        found.map(decode).transpose()
    }

    fn position_at_time(&self, epoch_us: u64) -> Result<Option<u64>, ReadError> {
        Ok(self.record_at_time(epoch_us)?.map(|stored| stored.first_position))
    }
}

/// Reads of the run.
impl SealedLayer {
    /// The value of a key; `None` if there is none. Checks the filter first.
    fn value(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        Ok(if self.run.may_contain(keys::filter_key(key))? { self.run.get(key)? } else { None })
    }

    /// The stream's first record that begins at or after the version.
    fn next_stream_record(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        let mut next = Some(version);
        while let Some(version) = next {
            let key = keys::version(stream_id, version);
            let found = self.run.seek(&key)?.filter(|(found, _)| equal_except_number(found, &key));
            let Some((found, value)) = found else { break };
            if let Some(stored) = self.stream_record(stream_id, &found, &value)? {
                return Ok(Some(stored));
            }
            // The record was reclaimed. Its key leaves later.
            next = keys::trailing_number(&found).and_then(|version| version.checked_add(1));
        }
        Ok(None)
    }

    /// The record to which an entry in the index of versions refers; `None` if it was reclaimed.
    fn stream_record(
        &self,
        stream_id: &str,
        key: &[u8],
        value: &[u8],
    ) -> Result<Option<StoredRecord>, ReadError> {
        let position = self.decoded(keys::read_position(value), "position of a version")?;
        let found = self.record_at_or_after(position)?;
        let found = found.filter(|stored| stored.first_position == position);
        found.map(|stored| self.check_stream_record(stored, stream_id, key)).transpose()
    }

    /// Visits the records of a stream that begin at or after the version, up to the first reclaimed one. It searches the
    /// index once, and adds no block of records to the cache.
    pub(super) fn visit_stream(
        &self,
        stream_id: &str,
        version: u64,
        visit: &mut dyn FnMut(StoredRecord) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let first = keys::version(stream_id, version);
        if !self.run.may_contain(keys::filter_key(&first))? {
            return Ok(());
        }
        let mut last_block = LastBlock::default();
        let mut read = |key: &[u8], value: &[u8]| {
            if !equal_except_number(key, &first) {
                return Ok(None);
            }
            let position = self.decoded(keys::read_position(value), "position of a version")?;
            let found = self.record_beginning_at(position, &mut last_block)?;
            found.map(|stored| self.check_stream_record(stored, stream_id, key)).transpose()
        };
        let mut visited = Ok(());
        self.run.visit_from(&first, &mut |key, value| match read(key, value) {
            Ok(Some(stored)) => visit(stored),
            ended => {
                visited = ended.map(drop);
                ControlFlow::Break(())
            }
        })?;
        visited
    }

    /// Compares a record with its key in the index of versions.
    fn check_stream_record(
        &self,
        stored: StoredRecord,
        stream_id: &str,
        key: &[u8],
    ) -> Result<StoredRecord, ReadError> {
        let same = stored.record.stream_id() == stream_id
            && keys::trailing_number(key) == Some(stored.first_version);
        self.decoded(same.then_some(stored), "position of a version")
    }

    fn decoded<T>(&self, value: Option<T>, what: &'static str) -> Result<T, ReadError> {
        let file = || self.run.path().to_owned();
        value.ok_or_else(|| ReadError::Index { file: file(), what })
    }
}

fn posting_key(posting: Posting<'_>, position: u64) -> Vec<u8> {
    posting
        .in_run()
        .map_or_else(|| keys::created(position), |(kind, text)| keys::posting(kind, text, position))
}

/// Whether two keys are equal except for the number at their end.
fn equal_except_number(one: &[u8], other: &[u8]) -> bool {
    keys::filter_key(one) == keys::filter_key(other)
}
