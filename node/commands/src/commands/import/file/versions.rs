//! The versions in a file.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use reckon_import::Row;

use super::convert::{Entry, Origin};
use super::entries::Reading;
use super::fault::{Fault, FaultAt, quoted};
use super::passes::line_of;
use crate::output::words::count;

/// Whether the first entry of a file leaves open if its streams count from 1, or have lost version 0.
pub fn may_count_from_one(first: &Entry, reading: &Reading) -> bool {
    reading.preserves
        && reading.options.first_version.is_none()
        && first.origin == Origin::Foreign
        && first.row.version() == Some(1)
        && !first.row.follows_removal
}

pub fn refuse_first_version(first: &Row) -> FaultAt {
    let fault = Fault::Refused {
        message: format!("stream {} begins at version 1", quoted(&first.event.stream_id)),
        hint: "use `--first-version 1` if the file counts versions from 1, or `--first-version 0` if version 0 was \
               removed",
    };
    fault.at(line_of(first))
}

/// Finds the streams whose first line is above version 0, and versions that are missing between lines.
#[derive(Debug, Default)]
pub struct LateStreams {
    /// The last version by the hash of the name, because a file may have millions of streams.
    seen: HashMap<u64, u64>,
    hasher: RandomState,
    late: u64,
    example: Option<(String, u64)>,
    /// The first missing version after a line of its stream.
    gap: Option<(String, u64)>,
}

impl LateStreams {
    pub fn add(&mut self, row: &Row) {
        let event = &row.event;
        if row.version().is_none() {
            return;
        }
        match self.seen.insert(self.hasher.hash_one(&event.stream_id), event.version) {
            None if event.version > 0 => {
                self.late += 1;
                self.example.get_or_insert_with(|| (event.stream_id.clone(), event.version));
            }
            Some(last) if event.version.saturating_sub(last) > 1 => {
                self.gap.get_or_insert_with(|| (event.stream_id.clone(), last + 1));
            }
            _ => {}
        }
    }

    pub fn describe_gap(&self) -> Option<String> {
        let (stream, version) = self.gap.as_ref()?;
        Some(format!("the file skips versions, first version {version} of stream `{stream}`"))
    }

    pub fn describe(&self) -> Option<String> {
        let (stream, version) = self.example.as_ref()?;
        Some(format!(
            "the file lacks the beginning of {}: `{stream}` begins at version {version}",
            count(self.late, "stream")
        ))
    }
}
