//! A checkpoint: the list of the sealed files that form the state, and the state that is not in files.
//!
//! It is stored as a row of the catalogue. Replicas also compare their checkpoints to compare their state.
//!
//! A run is a sealed index file. A seal writes the overlay, the part of the state in memory, to immutable
//! files.

use std::ops::{Range, RangeInclusive};

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::{Deserialize, Serialize};

use super::names;
use super::traces::Traces;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};

const FORMAT_VERSION: u8 = 1;
/// The same format, followed by the key runs.
const FORMAT_VERSION_KEY_RUNS: u8 = 2;
/// That format, followed by the traces.
const FORMAT_VERSION_TRACES: u8 = 3;
/// Bytes of the checksum at the end of an encoded checkpoint.
const CHECKSUM_BYTES: usize = 4;
/// Approximate size of one file's entry in an encoded checkpoint.
const FILE_BYTES: usize = 160;

/// The position of an entry in the Raft log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The term of the entry.
    pub term: u64,
    /// The index of the entry.
    pub index: u64,
}

/// An immutable file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileMeta {
    /// Its path in the volume. It ends with the first bytes of the digest, so files with different contents
    /// have different names.
    pub name: String,
    /// Its size, in bytes.
    pub bytes: u64,
    /// Its SHA-256.
    pub digest: [u8; 32],
}

/// A record file: a sealed file with events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordsMeta {
    /// The file.
    pub file: FileMeta,
    /// From the first position of the first record to the end of the last record.
    pub positions: Range<u64>,
    /// The times of the first and the last record, in microseconds since 1970 UTC.
    pub epochs_us: RangeInclusive<u64>,
}

/// A run: a sealed file with an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunMeta {
    /// The file.
    pub file: FileMeta,
    /// How often its keys were merged; 0 for the run that a seal has written.
    pub level: u32,
    /// The seals whose keys the run contains.
    pub seals: RangeInclusive<u64>,
    /// The positions that the run indexes.
    pub positions: Range<u64>,
}

/// The sealed state of a store after one seal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The number of the last seal, from 1.
    pub seal: u64,
    /// All positions below it are sealed.
    pub end_position: u64,
    /// The last log entry that the state includes.
    pub applied: LogPosition,
    /// The membership at that entry, encoded by the Raft module.
    pub membership: Bytes,
    /// The engine's small state: subscriptions, members, streams' settings, and other state that is not
    /// events.
    pub state: Bytes,
    /// Additional state of the engine. It may differ between replicas, and the digest does not cover it.
    pub local_state: Bytes,
    /// A hash over the previous digest, the decoded records and keys of the seal, and the small state. It is the same
    /// on all replicas, even if their files are split differently.
    pub digest: [u8; 32],
    /// The record files, in ascending order of positions.
    pub records: Vec<RecordsMeta>,
    /// The runs, in ascending order of positions and without gaps.
    pub runs: Vec<RunMeta>,
    /// The runs with the encryption keys, oldest first. Backups do not contain them.
    pub key_runs: Vec<FileMeta>,
    /// `None` until the first reclaim from feature level 8 on.
    pub traces: Option<Traces>,
}

/// Why bytes cannot be decoded as a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CorruptCheckpoint {
    #[error(
        "the checkpoint has format version {0}, this build supports versions up to {FORMAT_VERSION_TRACES}"
    )]
    UnknownVersion(u8),
    #[error("the checkpoint does not match its checksum")]
    Checksum,
    #[error("the checkpoint is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error("the checkpoint has an invalid file name: `{0}`")]
    Name(String),
    #[error("the files of the checkpoint overlap or have gaps")]
    OutOfOrder,
}

impl Checkpoint {
    /// All sealed files of the state.
    pub fn files(&self) -> impl Iterator<Item = &FileMeta> {
        let records = self.records.iter().map(|records| &records.file);
        records.chain(self.all_runs())
    }

    /// The runs of all kinds.
    pub(super) fn all_runs(&self) -> impl Iterator<Item = &FileMeta> {
        self.runs.iter().map(|run| &run.file).chain(&self.key_runs).chain(self.trace_runs())
    }

    pub(super) fn trace_runs(&self) -> &[FileMeta] {
        self.traces.as_ref().map_or(&[], |traces| &traces.runs)
    }

    /// The total size of all files.
    pub fn file_bytes(&self) -> u64 {
        self.files().map(|file| file.bytes).sum()
    }

    /// Bytes of the state that is in no file.
    pub const fn state_bytes(&self) -> u64 {
        self.state.len() as u64
    }

    /// Free space that the catalogue needs for a checkpoint with so many bytes of state. It stores them in one piece of a
    /// power of two, beside the last checkpoint, and its file grows ahead of need.
    pub const fn catalogue_bytes(state_bytes: u64) -> u64 {
        state_bytes.next_power_of_two().saturating_mul(4)
    }

    /// Encodes the checkpoint, with a format version and a checksum.
    pub fn encode(&self) -> Bytes {
        let mut buf = Vec::new();
        self.put(&mut buf);
        buf.into()
    }

    /// Appends the result of [`Self::encode`] to `buf`. The buffer grows only once, since the state may take
    /// most of the memory.
    pub(super) fn put(&self, buf: &mut Vec<u8>) {
        let start = buf.len();
        let texts = self.membership.len() + self.state.len() + self.local_state.len();
        buf.reserve(texts + FILE_BYTES * (self.files().count() + 1));
        let version = match (&self.traces, self.key_runs.len()) {
            (None, 0) => FORMAT_VERSION,
            (None, _) => FORMAT_VERSION_KEY_RUNS,
            (Some(_), _) => FORMAT_VERSION_TRACES,
        };
        buf.push(version);
        for number in [self.seal, self.end_position, self.applied.term, self.applied.index] {
            put_varint(buf, number);
        }
        for bytes in [&self.membership, &self.state, &self.local_state] {
            put_prefixed(buf, bytes);
        }
        buf.put_slice(&self.digest);
        put_varint(buf, self.records.len() as u64);
        for records in &self.records {
            put_file(buf, &records.file);
            put_range(buf, &records.positions);
            put_varint(buf, *records.epochs_us.start());
            put_varint(buf, *records.epochs_us.end());
        }
        put_varint(buf, self.runs.len() as u64);
        for run in &self.runs {
            put_file(buf, &run.file);
            put_varint(buf, u64::from(run.level));
            put_varint(buf, *run.seals.start());
            put_varint(buf, *run.seals.end());
            put_range(buf, &run.positions);
        }
        if version >= FORMAT_VERSION_KEY_RUNS {
            put_runs(buf, &self.key_runs);
        }
        if let Some(traces) = &self.traces {
            put_runs(buf, &traces.runs);
            put_range(buf, &traces.untraced);
        }
        let crc = crc32c::crc32c(&buf[start..]);
        buf.put_u32_le(crc);
    }

    /// Decodes a checkpoint, also from a peer: it accepts only valid names of sealed files. The decoded state
    /// shares the memory of `encoded`.
    pub fn decode(encoded: &Bytes) -> Result<Self, CorruptCheckpoint> {
        let checkpoint = Self::decode_in_any_order(encoded)?;
        if checkpoint.is_in_order() { Ok(checkpoint) } else { Err(CorruptCheckpoint::OutOfOrder) }
    }

    pub(super) fn decode_in_any_order(encoded: &Bytes) -> Result<Self, CorruptCheckpoint> {
        let end = encoded.len().checked_sub(CHECKSUM_BYTES).ok_or(Malformed::Short)?;
        let (body, mut crc) = encoded.split_at(end);
        if crc32c::crc32c(body) != crc.get_u32_le() {
            return Err(CorruptCheckpoint::Checksum);
        }
        let mut reader = Reader::new(body);
        let version = match reader.u8()? {
            known @ FORMAT_VERSION..=FORMAT_VERSION_TRACES => known,
            unknown => return Err(CorruptCheckpoint::UnknownVersion(unknown)),
        };
        let (seal, end_position) = (reader.varint()?, reader.varint()?);
        let applied = LogPosition { term: reader.varint()?, index: reader.varint()? };
        let membership = Bytes::copy_from_slice(reader.prefixed()?);
        let state = encoded.slice_ref(reader.prefixed()?);
        let local_state = Bytes::copy_from_slice(reader.prefixed()?);
        let digest = reader.byte_array()?;
        let mut records = Vec::new();
        for _ in 0..reader.varint()? {
            records.push(RecordsMeta {
                file: read_file(&mut reader, names::RECORDS_FOLDER)?,
                positions: reader.varint()?..reader.varint()?,
                epochs_us: reader.varint()?..=reader.varint()?,
            });
        }
        let mut runs = Vec::new();
        for _ in 0..reader.varint()? {
            runs.push(RunMeta {
                file: read_file(&mut reader, names::RUNS_FOLDER)?,
                level: reader.varint_u32()?,
                seals: reader.varint()?..=reader.varint()?,
                positions: reader.varint()?..reader.varint()?,
            });
        }
        let key_runs =
            if version >= FORMAT_VERSION_KEY_RUNS { read_runs(&mut reader)? } else { Vec::new() };
        let mut traces = None;
        if version >= FORMAT_VERSION_TRACES {
            traces = Some(Traces {
                runs: read_runs(&mut reader)?,
                untraced: reader.varint()?..reader.varint()?,
            });
        }
        reader.finish()?;
        Ok(Self {
            seal,
            end_position,
            applied,
            membership,
            state,
            local_state,
            digest,
            records,
            runs,
            key_runs,
            traces,
        })
    }

    /// Whether the runs cover all sealed positions without a gap, and each record file is within the
    /// positions of one run.
    pub(super) fn is_in_order(&self) -> bool {
        let mut position = 0;
        let mut seal = 0;
        for run in &self.runs {
            if run.positions.start != position
                || run.positions.is_empty()
                || *run.seals.start() <= seal
                || run.seals.is_empty()
            {
                return false;
            }
            position = run.positions.end;
            seal = *run.seals.end();
        }
        if position != self.end_position || seal > self.seal {
            return false;
        }
        let mut runs = self.runs.iter().peekable();
        let mut position = 0;
        self.records.iter().all(|records| {
            while runs.next_if(|run| run.positions.end <= records.positions.start).is_some() {}
            let ordered = records.positions.start >= position && !records.positions.is_empty();
            position = records.positions.end;
            ordered && runs.peek().is_some_and(|run| records.positions.end <= run.positions.end)
        })
    }
}

fn put_file(buf: &mut Vec<u8>, file: &FileMeta) {
    put_prefixed(buf, file.name.as_bytes());
    put_varint(buf, file.bytes);
    buf.put_slice(&file.digest);
}

fn put_runs(buf: &mut Vec<u8>, runs: &[FileMeta]) {
    put_varint(buf, runs.len() as u64);
    for file in runs {
        put_file(buf, file);
    }
}

fn read_runs(reader: &mut Reader<'_>) -> Result<Vec<FileMeta>, CorruptCheckpoint> {
    (0..reader.varint()?).map(|_| read_file(reader, names::RUNS_FOLDER)).collect()
}

fn put_range(buf: &mut Vec<u8>, range: &Range<u64>) {
    put_varint(buf, range.start);
    put_varint(buf, range.end);
}

fn read_file(reader: &mut Reader<'_>, folder: &str) -> Result<FileMeta, CorruptCheckpoint> {
    let name = reader.text()?.to_owned();
    if !names::is_file_of(folder, &name) {
        return Err(CorruptCheckpoint::Name(name));
    }
    Ok(FileMeta { name, bytes: reader.varint()?, digest: reader.byte_array()? })
}
