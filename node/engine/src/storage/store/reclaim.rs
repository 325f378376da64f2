//! Reclaims disk space: rewrites a record file without its removed events, and a run without their keys.
//!
//! A run is a sealed index file. Its keys leave when the following is gone from the record files:
//!
//! - types, tags, causation and correlation ids: the events of their record that have them.
//! - categories, versions and creations of streams: all events of their record.
//!   Apply skips removed events anyway, because it compares each event with the head of its stream.
//! - event ids: their event. An append is a retry only while its events are readable. The id of a removed event can be
//!   used again, so apply does not need it.
//! - removed snapshots: the records of their snapshot.
//!
//! Three kinds of keys stay as long as the store exists. Heads of streams decide on expected versions, tombstones and
//! removed events, also for a stream without events. Removals say which streams have events to reclaim. Lists of
//! snapshots decide which snapshots can be saved, also when they are empty. The few tallies and holds stay too.
//!
//! A record file is rewritten before its run. A crash in between leaves keys without a record, which every look-up
//! permits, but never a record without its keys.

use std::ops::Range;

use super::super::checkpoint::{RecordsMeta, RunMeta};
use super::super::error::{ReadError, WriteError, is_full};
use super::super::names;
use super::super::records::{Amount, RecordsReader, RecordsSummary, RecordsWriter};
use super::super::run::{RunReader, RunWriter};
use super::super::sealed::cover;
use super::super::traces::{TraceDetail, Traces};
use super::merge::{replace, write_merged};
use super::output::Output;
use super::present::{self, PresentEvents};
use super::seal::ENTRIES_BETWEEN_STOP_CHECKS;
use super::{Shared, Store, StoreError};
use crate::event::StoredRecord;
use crate::limits;

/// The part of a file that must be removed before the file is rewritten.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    /// At least a fifth of its events, of which snapshots count as many: see [`Amount::weight`]. A smaller part would
    /// not be worth the writes and the upload to the next backup.
    Fifth,
    /// At least one event.
    Any,
}

impl Share {
    /// Whether enough of the whole file is removed.
    pub const fn is_reached(self, removed: u64, whole: u64) -> bool {
        match self {
            Self::Fifth => removed > 0 && removed.saturating_mul(5) >= whole,
            Self::Any => removed > 0,
        }
    }
}

/// The result of reclaiming one file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Reclaimed {
    /// Whether the file was rewritten, or removed because none of its events was left.
    pub rewritten: bool,
    /// The removed events that are still in the file, because they are too few.
    pub left: Amount,
    /// The size of the file before, in bytes.
    pub bytes_before: u64,
    /// The size of the file after, in bytes.
    pub bytes_after: u64,
}

/// The removed part of a record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemovedPart {
    /// The first version of the record's stream that is not removed; 0 if none is removed.
    pub first_version: u64,
    /// The size of the removed snapshot that begins with the record, in bytes; 0 for all other records.
    pub snapshot_bytes: u64,
    /// The versions below this one were deleted with the stream.
    pub life_start: u64,
    /// The position of the notice of the removal.
    pub removed_at: u64,
}

impl RemovedPart {
    /// The versions of a stream below this one.
    pub const fn before(first_version: u64) -> Self {
        Self { first_version, snapshot_bytes: 0, life_start: 0, removed_at: 0 }
    }
}

/// Returns the removed part of a record.
pub type RemovedPartOf<'a> = dyn Fn(&StoredRecord) -> Result<RemovedPart, ReadError> + 'a;

impl Store {
    /// Rewrites a record file without its removed events, if they are at least `share` of the file. It drops whole
    /// records, and counts removed leading events in [`StoredRecord::removed`]. Changes nothing if the file is not part
    /// of the state any more.
    pub fn reclaim_records(
        &self,
        name: &str,
        share: Share,
        removed_part: &RemovedPartOf<'_>,
    ) -> Result<Reclaimed, StoreError> {
        self.rewrite_records(name, share, removed_part, None)
    }

    /// Like [`Self::reclaim_records`]. With a `detail`, the events leave traces.
    pub(crate) fn rewrite_records(
        &self,
        name: &str,
        share: Share,
        removed_part: &RemovedPartOf<'_>,
        detail: Option<TraceDetail>,
    ) -> Result<Reclaimed, StoreError> {
        let shared = &*self.shared;
        let _one_at_a_time = shared.rewriting.write();
        let checkpoint = self.checkpoint();
        let mut files = checkpoint.iter().flat_map(|checkpoint| &checkpoint.records);
        let Some(meta) = files.find(|meta| meta.file.name == name) else {
            return Ok(Reclaimed::default());
        };
        // The runs decide which events are dropped, and no repair would bring these back.
        self.sealed().layers.iter().try_for_each(|layer| layer.run.confirm_digest())?;
        if self.digest_checks().has_salvaged() {
            return Err(StoreError::Salvaged);
        }
        let reader = shared.records_reader(meta);
        let (removed, events) = count_removed(shared, &reader, removed_part)?;
        let whole = reader.amount(&meta.positions)?;
        // The footers of files from older programs do not count missing events.
        let is_counted = events == whole.events;
        if is_counted && !share.is_reached(removed.weight(), whole.weight()) {
            return Ok(Reclaimed { left: removed, ..Reclaimed::default() });
        }
        let mut output = Output::new(shared);
        let first_traces =
            detail.map(|_| Traces { runs: Vec::new(), untraced: self.sealed().untraced() });
        let new = if removed.events == events {
            None
        } else {
            Some(self.write_rest(&mut output, meta, &reader, removed_part)?)
        };
        let needs_space = new.is_none() || share == Share::Any;
        let written = detail.map(|it| self.write_traces(&mut output, &reader, removed_part, it));
        let runs = match written {
            // The traces must not keep a disk full.
            Some(Err(StoreError::Write(WriteError::Io { source, .. })))
                if needs_space && is_full(&source) =>
            {
                None
            }
            written => written.transpose()?,
        };
        let untraced = if runs.is_some() && is_counted { 0..0 } else { meta.positions.clone() };
        let reclaimed = Reclaimed {
            rewritten: true,
            left: Amount::default(),
            bytes_before: meta.file.bytes,
            bytes_after: new.as_ref().map_or(0, |new| new.file.bytes),
        };
        shared.commit(output, |now| {
            let mut next = now.ok_or(StoreError::Superseded)?.clone();
            replace(&mut next.records, std::slice::from_ref(meta), new.into_iter().collect())?;
            next.traces = next.traces.or(first_traces).map(|before| Traces {
                runs: [before.runs, runs.unwrap_or_default()].concat(),
                untraced: cover(before.untraced, untraced),
            });
            Ok(next)
        })?;
        Ok(reclaimed)
    }

    fn write_rest(
        &self,
        output: &mut Output<'_>,
        meta: &RecordsMeta,
        reader: &RecordsReader,
        removed_part: &RemovedPartOf<'_>,
    ) -> Result<RecordsMeta, StoreError> {
        let volume = self.volume();
        let (file, summary) = output.write(&names::records_prefix(&meta.positions), |path| {
            let mut writer = RecordsWriter::create(&volume, path)?;
            for (count, stored) in reader.entries()?.enumerate() {
                if count % ENTRIES_BETWEEN_STOP_CHECKS == 0 {
                    self.shared.check_running()?;
                }
                let stored = stored?;
                let removed = removed_events(&stored, removed_part(&stored)?);
                if let Some(rest) = without_first_events(stored, removed) {
                    writer.push(&rest)?;
                }
            }
            let summary = writer.finish()?;
            Ok((summary.file.clone(), summary))
        })?;
        let RecordsSummary { positions, epochs_us: (first_us, last_us), .. } = summary;
        Ok(RecordsMeta { file, positions, epochs_us: first_us..=last_us })
    }

    /// Rewrites a run without the keys of events that are not in its record files any more, if they are at least
    /// `share` of its events. Changes nothing if the run is not part of the state any more.
    pub fn reclaim_run(&self, name: &str, share: Share) -> Result<Reclaimed, StoreError> {
        self.reclaim_run_in_parts(name, share, limits::RECLAIMED_POSITIONS_MAX)
    }

    /// Like [`Self::reclaim_run`], with the removed events of at most `positions_max` positions in memory at once.
    pub(in super::super) fn reclaim_run_in_parts(
        &self,
        name: &str,
        share: Share,
        positions_max: u64,
    ) -> Result<Reclaimed, StoreError> {
        let shared = &*self.shared;
        let _one_at_a_time = shared.rewriting.write();
        let Some(checkpoint) = self.checkpoint() else { return Ok(Reclaimed::default()) };
        let Some(meta) = checkpoint.runs.iter().find(|meta| meta.file.name == name) else {
            return Ok(Reclaimed::default());
        };
        let records: Vec<&RecordsMeta> = checkpoint
            .records
            .iter()
            .filter(|records| contains(&meta.positions, &records.positions))
            .collect();
        let mut events = 0;
        for records in &records {
            let reader = shared.records_reader(records);
            events += reader.events(&records.positions)?;
        }
        let reader = shared.run_reader(&meta.file);
        let positions = meta.positions.end - meta.positions.start;
        let indexed = positions.saturating_sub(reader.missing()?);
        if !share.is_reached(indexed.saturating_sub(events), indexed) {
            return Ok(Reclaimed::default());
        }
        let mut output = Output::new(shared);
        let missing = positions - events;
        let new = match present::split(shared, &records, positions_max)?.as_slice() {
            [records] => {
                let present = PresentEvents::read(shared, meta.positions.start, records, true)?;
                self.write_keys(&mut output, meta, &reader, &present, missing)?
            }
            parts => self.write_keys_of_parts(&mut output, meta, &reader, parts, missing)?,
        };
        let reclaimed = Reclaimed {
            rewritten: true,
            left: Amount::default(),
            bytes_before: meta.file.bytes,
            bytes_after: new.file.bytes,
        };
        shared.commit(output, |now| {
            let mut next = now.ok_or(StoreError::Superseded)?.clone();
            replace(&mut next.runs, std::slice::from_ref(meta), vec![new])?;
            Ok(next)
        })?;
        Ok(reclaimed)
    }

    /// Like [`Self::write_keys`], with one part of the record files after the other. It reads the run for each of them,
    /// and writes all keys twice.
    fn write_keys_of_parts(
        &self,
        output: &mut Output<'_>,
        meta: &RunMeta,
        reader: &RunReader,
        parts: &[Vec<&RecordsMeta>],
        missing: u64,
    ) -> Result<RunMeta, StoreError> {
        let shared = &*self.shared;
        // Dropping it removes its files.
        let mut partial = Output::new(shared);
        let mut runs = Vec::with_capacity(parts.len());
        for (number, records) in parts.iter().enumerate() {
            let is_first = number == 0;
            let present = PresentEvents::read(shared, meta.positions.start, records, is_first)?;
            runs.push(self.write_keys(&mut partial, meta, reader, &present, 0)?);
        }
        let prefix = names::run_prefix(meta.level, &meta.seals);
        let files = runs.iter().map(|run| &run.file);
        let file = write_merged(shared, &self.volume(), output, &prefix, files, missing)?;
        Ok(RunMeta { file, ..meta.clone() })
    }

    fn write_keys(
        &self,
        output: &mut Output<'_>,
        meta: &RunMeta,
        reader: &RunReader,
        present: &PresentEvents,
        missing: u64,
    ) -> Result<RunMeta, StoreError> {
        let volume = self.volume();
        let (file, ()) = output.write(&names::run_prefix(meta.level, &meta.seals), |path| {
            let mut writer = RunWriter::create(&volume, path)?;
            let mut entries = reader.entries()?;
            for count in 0_usize.. {
                if count.is_multiple_of(ENTRIES_BETWEEN_STOP_CHECKS) {
                    self.shared.check_running()?;
                }
                if !entries.advance()? {
                    break;
                }
                if let Some((key, value)) = entries.entry()
                    && present.has_target(key, value)
                {
                    writer.push(key, value)?;
                }
            }
            writer.set_missing(missing);
            Ok((writer.finish()?, ()))
        })?;
        Ok(RunMeta { file, ..meta.clone() })
    }
}

fn contains(outer: &Range<u64>, inner: &Range<u64>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

/// The removed events in a record file, and the number of all its events.
fn count_removed(
    shared: &Shared,
    reader: &RecordsReader,
    removed_part: &RemovedPartOf<'_>,
) -> Result<(Amount, u64), StoreError> {
    let (mut removed, mut events) = (Amount::default(), 0);
    for (count, stored) in reader.entries()?.enumerate() {
        if count % ENTRIES_BETWEEN_STOP_CHECKS == 0 {
            shared.check_running()?;
        }
        let stored = stored?;
        let part = removed_part(&stored)?;
        let snapshot_bytes = part.snapshot_bytes;
        removed += Amount { events: removed_events(&stored, part).into(), snapshot_bytes };
        events += u64::from(stored.record.events_len());
    }
    Ok((removed, events))
}

/// The number of leading events of the record that are removed, but still in the file.
fn removed_events(stored: &StoredRecord, part: RemovedPart) -> u32 {
    let first_stored = stored.first_version + u64::from(stored.removed);
    let removed = part.first_version.saturating_sub(first_stored);
    let events = stored.record.events_len();
    u32::try_from(removed).map_or(events, |removed| removed.min(events))
}

/// The record without its first `removed` events; `None` if no event is left.
fn without_first_events(stored: StoredRecord, removed: u32) -> Option<StoredRecord> {
    if removed == 0 {
        return Some(stored);
    }
    let record = stored.record.without_first_events(removed)?;
    Some(StoredRecord { record, removed: stored.removed + removed, ..stored })
}
