//! Reads the index and the journal. All calls may read files.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use serde::de::DeserializeOwned;

use super::{Archive, INDEX_PREFIX, Indexed, JOURNAL_STREAM, JournalEntry, index_stream};
use crate::engine::{Listing, ReadError, StateReader, StreamRead};

impl StateReader {
    /// Whether the store has ever begun to write an archive.
    pub fn uses_archives(&self) -> Result<bool, ReadError> {
        Ok(self.stream(JOURNAL_STREAM)?.summary().is_some())
    }

    /// The cluster ids of the stores that wrote the oldest and the newest archive of the first streams with an index.
    pub fn archive_writers(&self, streams_max: usize) -> Result<BTreeSet<String>, ReadError> {
        let listing = Listing {
            prefix: INDEX_PREFIX,
            include_system: true,
            streams_max,
            ..Listing::default()
        };
        let mut writers = BTreeSet::new();
        for index in self.list_streams(&listing)?.streams {
            for end in [index.first_version + 1, index.first_version + index.events] {
                let archive = self.archive_before(&index.stream_id, end)?;
                writers.extend(archive.map(|archive| archive.object.cluster_id));
            }
        }
        Ok(writers)
    }

    /// Number of archives of a stream.
    pub fn archive_count(&self, stream_id: &str) -> Result<u64, ReadError> {
        let entries = self.archive_entry_versions(&index_stream(stream_id))?;
        Ok(entries.end - entries.start)
    }

    /// The first archives of a stream with events at or after a version. May return fewer than `archives_max` although
    /// more follow, but then at least one.
    pub fn archives(
        &self,
        stream_id: &str,
        from_version: u64,
        archives_max: usize,
    ) -> Result<Vec<Indexed<Archive>>, ReadError> {
        let index = index_stream(stream_id);
        self.archive_entries(&index, self.search_archive(&index, from_version)?, archives_max)
    }

    /// The newest archive of a stream.
    pub fn last_archive(&self, stream_id: &str) -> Result<Option<Archive>, ReadError> {
        let index = index_stream(stream_id);
        self.archive_before(&index, self.archive_entry_versions(&index)?.end)
    }

    /// The newest ranges of archived versions, in ascending order. Adjacent archives form one range.
    pub fn archived_ranges(
        &self,
        stream_id: &str,
        ranges_max: usize,
    ) -> Result<Vec<RangeInclusive<u64>>, ReadError> {
        let index = index_stream(stream_id);
        let mut end = self.archive_entry_versions(&index)?.end;
        let mut ranges = Vec::new();
        while ranges.len() < ranges_max
            && let Some(last) = self.archive_before(&index, end)?
            && let Some(first) = self.archives(stream_id, last.contiguous_from, 1)?.pop()
            && first.version < end
        {
            ranges.push(first.entry.first_version..=last.last_version);
            end = first.version;
        }
        ranges.reverse();
        Ok(ranges)
    }

    /// The oldest entries of the journal.
    pub fn archive_journal(
        &self,
        entries_max: usize,
    ) -> Result<Vec<Indexed<JournalEntry>>, ReadError> {
        self.archive_entries(JOURNAL_STREAM, 0, entries_max)
    }

    /// The version in the index of the first archive with events at or after a version of its stream.
    fn search_archive(&self, index: &str, from_version: u64) -> Result<u64, ReadError> {
        let Range { mut start, mut end } = self.archive_entry_versions(index)?;
        while start < end {
            let middle = start.midpoint(end);
            // An entry that was deleted meanwhile is before all remaining ones.
            let found = self.archive_before(index, middle + 1)?;
            if found.is_none_or(|archive| archive.last_version < from_version) {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        Ok(start)
    }

    /// The entry directly before a version of the index, unless it is deleted.
    fn archive_before(&self, index: &str, end: u64) -> Result<Option<Archive>, ReadError> {
        let Some(version) = end.checked_sub(1) else { return Ok(None) };
        let found = self.archive_entries::<Archive>(index, version, 1)?.pop();
        Ok(found.filter(|found| found.version == version).map(|found| found.entry))
    }

    fn archive_entry_versions(&self, index: &str) -> Result<Range<u64>, ReadError> {
        let state = self.stream(index)?;
        Ok(state.summary().map_or(0..0, |it| it.first_version..it.first_version + it.events))
    }

    fn archive_entries<T: DeserializeOwned>(
        &self,
        stream_id: &str,
        from: u64,
        events_max: usize,
    ) -> Result<Vec<Indexed<T>>, ReadError> {
        let page =
            self.read_stream(&StreamRead { from, events_max, ..StreamRead::of(stream_id) })?;
        let entries = page.events.iter().map(|event| {
            let (version, epoch_us) = (event.version, event.epoch_us);
            // Apply wrote the entry. Skipping an invalid one could make its object look unused.
            serde_json::from_slice(event.event().data)
                .map(|entry| Indexed { version, epoch_us, entry })
                .map_err(|_invalid| ReadError::VersionMissing {
                    stream_id: stream_id.to_owned(),
                    version,
                })
        });
        entries.collect()
    }
}
