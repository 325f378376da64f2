//! Remembers the earlier records of a file: their content, and the last version of each stream.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use jiff::Timestamp;
use ring::digest;

use super::cloud_event::ATTEMPT;
use super::field::Field;
use super::layout::Layout;
use super::record::Record;

/// Identifies the content of a record. Ids are derived from it, so its computation must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(pub u128);

impl Fingerprint {
    /// Is the same for each delimiter, quoting, order of columns, letter case of their names, and offset of a time.
    pub fn of(record: &Record<'_>, layout: &Layout) -> Self {
        let times = [Field::Time, Field::OccurredAt].map(|field| layout.column(field));
        let mut cells = Vec::with_capacity(record.cells.len());
        for (index, cell) in record.cells.iter().enumerate() {
            let source = cell.value.source();
            if source.is_empty() || cell.name == ATTEMPT {
                continue;
            }
            let time = times.contains(&Some(index)).then(|| source.trim_matches(['"', ' ']));
            let time_us = time.and_then(|text| text.parse().ok()).map(Timestamp::as_microsecond);
            cells.push((cell.name.to_lowercase().replace(' ', "_"), time_us, source));
        }
        cells.sort_unstable();
        let mut bytes = Vec::new();
        for (name, time_us, source) in cells {
            let time = time_us.map(i64::to_be_bytes);
            for part in [name.as_bytes(), time.as_ref().map_or(source.as_bytes(), |it| it)] {
                bytes.extend((part.len() as u64).to_be_bytes());
                bytes.extend(part);
            }
        }
        Self::of_bytes(&bytes)
    }

    pub fn of_bytes(bytes: &[u8]) -> Self {
        let hash = digest::digest(&digest::SHA256, bytes);
        Self(u128::from_be_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes")))
    }
}

/// Has only hashes, because a file may have millions of records and streams.
#[derive(Debug, Default)]
pub struct History {
    seen: HashSet<u64>,
    /// The number of further occurrences, for the few fingerprints that have any.
    repeats: HashMap<u64, u64>,
    last_versions: HashMap<u64, i64>,
    hasher: RandomState,
}

impl History {
    /// Adds a fingerprint, and returns how often it has occurred before.
    pub fn count_earlier(&mut self, fingerprint: Fingerprint) -> u64 {
        let key = fingerprint.0 as u64;
        if self.seen.insert(key) {
            return 0;
        }
        let repeats = self.repeats.entry(key).or_default();
        *repeats += 1;
        *repeats
    }

    /// Adds a version. Returns the highest earlier one of its stream, unless that is lower.
    pub fn find_conflict(&mut self, stream: &str, version: i64) -> Option<i64> {
        let key = self.hasher.hash_one(stream);
        let conflict = self.last_versions.get(&key).copied().filter(|last| *last >= version);
        if conflict.is_none() {
            self.last_versions.insert(key, version);
        }
        conflict
    }
}
