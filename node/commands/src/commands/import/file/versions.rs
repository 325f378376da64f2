//! The versions in a file.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use reckon_api::v1;

use crate::output::words::count;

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
    pub fn add(&mut self, event: &v1::Event) {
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
