//! An increment: the part of a checkpoint that an earlier checkpoint of the same history lacks. The two may be from
//! different members, which merge and reclaim at their own times.
//!
//! It has the small state, and each run that ends after the earlier checkpoint, with its record files. Merges group
//! seals by powers of eight, so such a run replaces whole runs of the earlier checkpoint.

use bytes::Bytes;

use super::checkpoint::{Checkpoint, CorruptCheckpoint, FileMeta};
use super::error::ReadError;
use super::sealed::{Sealed, cover};
use super::traces::Traces;

const COMPRESSION_LEVEL: i32 = 3;

/// A checkpoint without its older files, and without key runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Increment(Checkpoint);

impl Increment {
    /// The increment of a checkpoint for one that ends at `position`. `sealed`: the files of the checkpoint. Reads the
    /// footers of the new ones.
    pub fn after(position: u64, whole: &Checkpoint, sealed: &Sealed) -> Result<Self, ReadError> {
        let layers = sealed.layers.iter().filter(|layer| layer.positions.end > position);
        let start = layers.clone().next().map_or(whole.end_position, |it| it.positions.start);
        let mut events = 0;
        for file in layers.flat_map(|layer| &layer.records) {
            events += file.reader.events(&file.positions)?;
        }
        // A store that has the removed events writes their traces itself.
        let traces = (events < whole.end_position - start)
            .then(|| Traces { runs: whole.trace_runs().to_vec(), untraced: sealed.untraced() });
        Ok(Self(Checkpoint { key_runs: Vec::new(), traces, ..whole.clone() }).only_after(position))
    }

    /// The increment for a checkpoint that ends at `position`. Two leaders may upload the same seals, and the receiver
    /// may have merged them with earlier ones since.
    #[must_use]
    pub fn only_after(mut self, position: u64) -> Self {
        self.0.runs.retain(|run| run.positions.end > position);
        let start = self.start();
        self.0.records.retain(|records| records.positions.start >= start);
        self
    }

    /// Whether it has merged files that reach back into an earlier checkpoint.
    pub fn replaces_files(&self, earlier: &Checkpoint) -> bool {
        self.start() < earlier.end_position
    }

    fn start(&self) -> u64 {
        self.0.runs.first().map_or(self.0.end_position, |run| run.positions.start)
    }

    /// The checkpoint with only the files of the increment.
    pub const fn partial(&self) -> &Checkpoint {
        &self.0
    }

    pub fn files(&self) -> impl Iterator<Item = &FileMeta> {
        self.0.files()
    }

    /// Completes the increment with the files of an earlier checkpoint. The caller checks that both have one history.
    pub fn complete(self, mut earlier: Checkpoint) -> Result<Checkpoint, CorruptCheckpoint> {
        let (start, mut next) = (self.start(), self.0);
        earlier.runs.retain(|run| run.positions.start < start);
        earlier.records.retain(|records| records.positions.start < start);
        earlier.runs.append(&mut next.runs);
        earlier.records.append(&mut next.records);
        let traces = match (earlier.traces, next.traces) {
            (Some(mut own), Some(mut added)) => {
                added.runs.retain(|run| !own.runs.contains(run));
                own.runs.append(&mut added.runs);
                Some(Traces { untraced: cover(own.untraced, added.untraced), ..own })
            }
            (own, added) => own.or(added),
        };
        let whole = Checkpoint { runs: earlier.runs, records: earlier.records, traces, ..next };
        if whole.is_in_order() { Ok(whole) } else { Err(CorruptCheckpoint::OutOfOrder) }
    }

    /// The encoded checkpoint, compressed: its small state is repeated in each increment.
    pub fn encode(&self) -> Bytes {
        let compressed = zstd::bulk::compress(&self.0.encode(), COMPRESSION_LEVEL);
        compressed.expect("the buffer has the size of the worst case").into()
    }

    pub fn decode(encoded: &[u8]) -> Result<Self, CorruptCheckpoint> {
        let raw = zstd::decode_all(encoded).or(Err(CorruptCheckpoint::Checksum))?;
        Checkpoint::decode_in_any_order(&raw.into()).map(Self)
    }
}
