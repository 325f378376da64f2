//! Record files: the sealed records of a range of positions, in order.
//!
//! A record file is a table. Its keys are first positions (big-endian), and its values are
//!
//! ```text
//! first version | epoch_us | removed events | record
//! ```
//!
//! The index contains the time of each block's first record, so that records can be found by time as well as by
//! position. The properties in the footer begin with the number of events that were removed between the first and
//! the last record, and the size of the snapshots in the file (8 bytes each, little-endian). Files of release 0.1.0
//! have 0 there also after a removal, and no snapshots.

mod encoding;
mod join;
mod reader;
mod writer;

pub(super) use encoding::{read_epoch_us, read_note};
pub(super) use join::{JoinError, RecordsJoiner};
pub(crate) use reader::LastBlock;
pub use reader::{RecordsEntries, RecordsReader};
pub use writer::{RecordsSummary, RecordsWriter};

use std::ops::AddAssign;

use super::table::PROPERTIES_BYTES;
use crate::limits::SNAPSHOT_BYTES_PER_EVENT;

const NUMBER_BYTES: usize = size_of::<u64>();

/// Bytes of a block before compression. Larger blocks compress better and need a smaller index; with smaller ones, a
/// read of one event decodes less. A record that is larger than this has a block of its own.
const BLOCK_BYTES: usize = 8 << 10;

/// The contents of a record file, or a part of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    /// The number of events, with those of snapshots.
    pub events: u64,
    /// The size of the snapshots' data, in bytes.
    pub snapshot_bytes: u64,
}

impl Amount {
    /// How much the contents count when a part of a file is compared with the whole. A snapshot counts as many events,
    /// because it can be as large as thousands of them.
    pub const fn weight(self) -> u64 {
        self.events.saturating_mul(SNAPSHOT_BYTES_PER_EVENT).saturating_add(self.snapshot_bytes)
    }

    /// These contents without others; 0 if there are more of the others.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self {
            events: self.events.saturating_sub(other.events),
            snapshot_bytes: self.snapshot_bytes.saturating_sub(other.snapshot_bytes),
        }
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Self) {
        self.events += other.events;
        self.snapshot_bytes += other.snapshot_bytes;
    }
}

/// The properties of a record file. `missing`: the number of events that it lacks between its first and its last
/// record.
fn properties(missing: u64, snapshot_bytes: u64) -> [u8; PROPERTIES_BYTES] {
    let mut properties = [0; PROPERTIES_BYTES];
    let numbers = [missing, snapshot_bytes];
    for (slot, number) in properties.as_chunks_mut::<NUMBER_BYTES>().0.iter_mut().zip(numbers) {
        *slot = number.to_le_bytes();
    }
    properties
}

/// The number of missing events, and the size of the snapshots.
fn read_properties(properties: &[u8; PROPERTIES_BYTES]) -> (u64, u64) {
    let mut numbers = properties.as_chunks::<NUMBER_BYTES>().0.iter().copied();
    let mut next = || numbers.next().map_or(0, u64::from_le_bytes);
    (next(), next())
}
