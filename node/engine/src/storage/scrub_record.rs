//! What the scrubber keeps across restarts, in the file `scrub`.
//!
//! The file is not synced. If a loss of power destroys it, a new pass begins and finds the damage again.

use std::io;

use serde::{Deserialize, Serialize};

use super::names;
use super::volume::Volume;

const FILE_NAME: &str = "scrub";
/// A larger file is not read. This covers the names of 100,000 damaged files.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The progress and the findings of the scrubber. Times are in microseconds since 1970 UTC; 0: never.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubRecord {
    /// When the first pass on this volume began.
    pub first_begun_us: u64,
    /// When the last complete pass ended.
    pub completed_us: u64,
    /// Where the running pass continues.
    pub cursor: Option<ScrubCursor>,
    /// The damaged files. A start fences them again.
    pub damaged_files: Vec<String>,
    /// When a damaged file was last found or repaired.
    pub damage_us: u64,
}

/// A place in a pass, which reads the files in the order of their names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubCursor {
    pub(super) file: String,
    pub(super) offset: u64,
    /// The state of the SHA-256 after the bytes before `offset`.
    pub(super) hash_state: Vec<u8>,
}

impl ScrubRecord {
    /// `None`: the file is missing or invalid.
    pub(super) fn load(volume: &dyn Volume) -> Option<Self> {
        let file = volume.open(FILE_NAME).ok()?;
        let bytes = file.bytes().ok().filter(|bytes| *bytes <= FILE_BYTES_MAX)?;
        let mut stored = vec![0; bytes as usize];
        file.read_at(0, &mut stored).ok()?;
        serde_json::from_slice(&stored).ok()
    }

    pub(super) fn save(&self, volume: &dyn Volume) -> io::Result<()> {
        let unfinished = names::unfinished_name(FILE_NAME);
        // If an earlier one remains, the creation fails.
        let _ = volume.remove(&unfinished);
        let stored = serde_json::to_vec(self).expect("the record is plain data");
        volume.create(&unfinished)?.write_at(0, &stored)?;
        volume.rename(&unfinished, FILE_NAME)
    }
}
