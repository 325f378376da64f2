//! The list of a stream's snapshots, and its binary form.
//!
//! ```text
//! first version | count, then per snapshot: version | position | data bytes | schema version | saved at | time of the version
//! ```

use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint};

/// A snapshot in the list of its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotEntry {
    /// The version of the last event that the snapshot includes.
    pub version: u64,
    /// The position of the record with the description. The record with the data is at the next position.
    pub position: u64,
    /// Size of the data, in bytes.
    pub data_bytes: u64,
    pub schema_version: u32,
    /// Time at which the snapshot was saved, in microseconds since 1970 UTC.
    pub saved_at_us: u64,
    /// Time of the event with this version, in microseconds since 1970 UTC.
    pub version_at_us: u64,
}

/// Which snapshot of a stream to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotAt {
    /// The one with the highest version.
    Latest,
    /// The one with exactly this version.
    Version(u64),
    /// The latest one with at most this version.
    VersionOrBefore(u64),
    /// The latest one whose version the stream had reached at this time, in microseconds since 1970 UTC.
    TimeOrBefore(u64),
}

/// The snapshots of one stream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotList {
    /// The first version since the stream was last deleted. A delayed snapshot of an earlier version has a state that is
    /// deleted.
    first_version: u64,
    /// In ascending order of versions.
    entries: Vec<SnapshotEntry>,
}

impl SnapshotList {
    /// The list of a deleted stream. `next_version`: the version with which an append opens it again.
    pub(super) const fn of_deleted_stream(next_version: u64) -> Self {
        Self { first_version: next_version, entries: Vec::new() }
    }

    /// The lowest version of which a snapshot can be saved.
    pub const fn first_version(&self) -> u64 {
        self.first_version
    }

    /// Number of snapshots.
    pub const fn len(&self) -> usize {
        self.entries.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// All snapshots, in ascending order of versions.
    pub fn entries(&self) -> &[SnapshotEntry] {
        &self.entries
    }

    /// The snapshot with this version.
    pub fn get(&self, version: u64) -> Option<&SnapshotEntry> {
        self.entries.get(self.index_of(version).ok()?)
    }

    /// The snapshot to load. `schema_version`: consider only snapshots with this schema version.
    pub fn find(&self, at: SnapshotAt, schema_version: Option<u32>) -> Option<&SnapshotEntry> {
        let is_wanted = |entry: &&SnapshotEntry| {
            let is_at = match at {
                SnapshotAt::Latest => true,
                SnapshotAt::Version(version) => entry.version == version,
                SnapshotAt::VersionOrBefore(version) => entry.version <= version,
                SnapshotAt::TimeOrBefore(time_us) => entry.version_at_us <= time_us,
            };
            is_at && schema_version.is_none_or(|wanted| entry.schema_version == wanted)
        };
        self.entries.iter().rev().find(is_wanted)
    }

    /// Whether a snapshot has this version or a later one.
    pub fn reaches(&self, version: u64) -> bool {
        self.entries.last().is_some_and(|last| last.version >= version)
    }

    /// Adds a snapshot. Returns the one that it replaces.
    pub(super) fn insert(&mut self, entry: SnapshotEntry) -> Option<SnapshotEntry> {
        match self.index_of(entry.version) {
            Ok(index) => Some(std::mem::replace(&mut self.entries[index], entry)),
            Err(index) => {
                self.entries.insert(index, entry);
                None
            }
        }
    }

    /// Removes and returns the snapshot with this version.
    pub(super) fn remove(&mut self, version: u64) -> Option<SnapshotEntry> {
        self.index_of(version).ok().map(|index| self.entries.remove(index))
    }

    /// Removes and returns all snapshots except the `kept` ones with the highest versions.
    pub(super) fn keep_newest(&mut self, kept: usize) -> Vec<SnapshotEntry> {
        let removed = self.entries.len().saturating_sub(kept);
        self.entries.drain(..removed).collect()
    }

    fn index_of(&self, version: u64) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&version, |entry| entry.version)
    }

    /// Memory in use, in bytes.
    pub(in crate::engine) const fn memory_bytes(&self) -> u64 {
        (self.entries.len() * size_of::<SnapshotEntry>()) as u64
    }

    /// Encodes the list, as a run contains it.
    pub(in crate::engine) fn encode(&self) -> Vec<u8> {
        let mut buf = Vec::new();
        put_varint(&mut buf, self.first_version);
        put_varint(&mut buf, self.entries.len() as u64);
        for entry in &self.entries {
            put_varint(&mut buf, entry.version);
            put_varint(&mut buf, entry.position);
            put_varint(&mut buf, entry.data_bytes);
            put_varint(&mut buf, u64::from(entry.schema_version));
            put_varint(&mut buf, entry.saved_at_us);
            put_varint(&mut buf, entry.version_at_us);
        }
        buf
    }

    /// Decodes a list from exactly its bytes.
    pub(in crate::engine) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let first_version = reader.varint()?;
        let count = reader.varint()?;
        // The list grows as snapshots are read, because the count is untrusted.
        let mut entries: Vec<SnapshotEntry> = Vec::new();
        for _ in 0..count {
            let entry = SnapshotEntry {
                version: reader.varint()?,
                position: reader.varint()?,
                data_bytes: reader.varint()?,
                schema_version: reader.varint_u32()?,
                saved_at_us: reader.varint()?,
                version_at_us: reader.varint()?,
            };
            if entries.last().is_some_and(|before| before.version >= entry.version) {
                return Err(Malformed::NumberTooLarge);
            }
            entries.push(entry);
        }
        reader.finish()?;
        Ok(Self { first_version, entries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(version: u64, schema_version: u32) -> SnapshotEntry {
        SnapshotEntry {
            version,
            position: version % 1_000,
            data_bytes: 1 << 20,
            schema_version,
            saved_at_us: 900,
            version_at_us: 10 * version,
        }
    }

    fn list(entries: &[(u64, u32)]) -> SnapshotList {
        let mut list = SnapshotList::default();
        for (version, schema_version) in entries {
            assert_eq!(list.insert(entry(*version, *schema_version)), None);
        }
        list
    }

    fn versions(list: &SnapshotList) -> Vec<u64> {
        list.entries().iter().map(|entry| entry.version).collect()
    }

    #[test]
    fn latest_matching_snapshot_is_found() {
        let list = list(&[(9, 2), (3, 1), (5, 1)]);
        for (at, schema_version, expected) in [
            (SnapshotAt::Latest, None, Some(9)),
            (SnapshotAt::Latest, Some(1), Some(5)),
            (SnapshotAt::Latest, Some(3), None),
            (SnapshotAt::Version(5), None, Some(5)),
            (SnapshotAt::Version(5), Some(2), None),
            (SnapshotAt::Version(4), None, None),
            (SnapshotAt::VersionOrBefore(8), None, Some(5)),
            (SnapshotAt::VersionOrBefore(9), Some(1), Some(5)),
            (SnapshotAt::VersionOrBefore(2), None, None),
            (SnapshotAt::TimeOrBefore(90), None, Some(9)),
            (SnapshotAt::TimeOrBefore(89), None, Some(5)),
            (SnapshotAt::TimeOrBefore(29), None, None),
        ] {
            let found = list.find(at, schema_version).map(|entry| entry.version);
            assert_eq!(found, expected, "{at:?} {schema_version:?}");
        }
    }

    #[test]
    fn same_version_replaces_the_snapshot() {
        let mut list = list(&[(1, 1), (2, 1)]);
        assert_eq!(list.insert(entry(1, 7)), Some(entry(1, 1)));
        assert_eq!(list.get(1), Some(&entry(1, 7)));
        assert_eq!(versions(&list), [1, 2]);
    }

    #[test]
    fn newest_snapshots_are_kept() {
        let mut list = list(&[(4, 1), (1, 1), (9, 1), (7, 1)]);
        assert!(list.keep_newest(5).is_empty());
        assert_eq!(list.keep_newest(2), [entry(1, 1), entry(4, 1)]);
        assert_eq!(versions(&list), [7, 9]);
        assert!(list.reaches(9) && !list.reaches(10));
        assert_eq!((list.remove(8), list.remove(9)), (None, Some(entry(9, 1))));
        assert_eq!(list.keep_newest(0).len(), 1);
        assert!(list.is_empty());
    }

    #[test]
    fn list_decodes_to_the_same_list() {
        let filled = list(&[(0, 1), (u64::MAX / 16, u32::MAX)]);
        for list in [SnapshotList::default(), SnapshotList::of_deleted_stream(300), filled] {
            let encoded = list.encode();
            assert_eq!(SnapshotList::decode(&encoded), Ok(list));
            assert!(SnapshotList::decode(&encoded[..encoded.len() - 1]).is_err());
        }
        let mut unordered = list(&[(1, 1), (2, 1)]);
        unordered.entries.reverse();
        assert!(SnapshotList::decode(&unordered.encode()).is_err());
    }
}
