//! Merges runs and record files. Eight runs of a level become one run of the next level, so a look-up reads
//! few runs after any number of seals. The numbers of the seals determine which runs are merged, so all
//! replicas create the same files.
//!
//! A run is a sealed index file. A seal writes the overlay, the part of the state in memory, to immutable
//! files.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use super::super::checkpoint::{Checkpoint, FileMeta, RecordsMeta, RunMeta};
use super::super::guard::GuardedVolume;
use super::super::names;
use super::super::records::RecordsJoiner;
use super::super::run::{MergedEntries, RunWriter};
use super::super::traces::{self, Trace};
use super::output::Output;
use super::seal::ENTRIES_BETWEEN_STOP_CHECKS;
use super::{Shared, Store, StoreError};
use crate::limits;

/// The number of runs of a level that become one run of the next level.
pub(super) const FAN_IN: u64 = 8;

/// A merge that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergePlan {
    /// The level of the new run.
    pub level: u32,
    /// The seals whose runs are merged.
    pub seals: RangeInclusive<u64>,
    /// The runs to merge, oldest first. There is at least one.
    pub runs: Vec<RunMeta>,
    /// Groups of adjacent record files to merge. Each group has at least two files.
    pub joins: Vec<Vec<RecordsMeta>>,
}

impl MergePlan {
    /// Bytes that the merge reads. It temporarily needs about as much additional disk space.
    pub fn bytes(&self) -> u64 {
        let runs = if self.runs.len() > 1 { self.runs.as_slice() } else { &[] };
        let runs: u64 = runs.iter().map(|run| run.file.bytes).sum();
        let records = self.joins.iter().flatten().map(|records| records.file.bytes);
        runs + records.sum::<u64>()
    }

    /// The first position that the merge affects.
    pub fn start(&self) -> u64 {
        self.runs.first().map_or(0, |run| run.positions.start)
    }

    /// The lowest and oldest merge that is due after the seal `last_seal` and may run.
    fn find_due(
        checkpoint: &Checkpoint,
        last_seal: u64,
        may_run: &dyn Fn(&Self) -> bool,
    ) -> Option<Self> {
        for level in 0.. {
            let group = FAN_IN.checked_pow(level + 1)?;
            if group > last_seal {
                return None;
            }
            let runs = checkpoint.runs.iter().filter(|run| run.level == level);
            let mut ends: Vec<_> =
                runs.map(|run| run.seals.end().next_multiple_of(group)).collect();
            ends.dedup();
            let due = ends.into_iter().filter(|end| *end <= last_seal);
            let mut plans =
                due.filter_map(|end| Self::of_seals(checkpoint, level + 1, end - group + 1..=end));
            if let Some(plan) = plans.find(|plan| may_run(plan)) {
                return Some(plan);
            }
        }
        None
    }

    /// The merge of all runs with these seals; `None` if there are none.
    pub(super) fn of_seals(
        checkpoint: &Checkpoint,
        level: u32,
        seals: RangeInclusive<u64>,
    ) -> Option<Self> {
        let in_group = checkpoint.runs.iter().filter(|run| seals.contains(run.seals.start()));
        let runs: Vec<_> = in_group.cloned().collect();
        let positions = runs.first()?.positions.start..runs.last()?.positions.end;
        let joins = plan_joins(&checkpoint.records, &positions);
        Some(Self { level, seals, runs, joins })
    }

    pub(super) fn input_files(&self) -> impl Iterator<Item = &FileMeta> {
        let records = self.joins.iter().flatten().map(|records| &records.file);
        records.chain(self.runs.iter().map(|run| &run.file))
    }

    pub(super) fn write(
        &self,
        shared: &Shared,
        volume: &GuardedVolume,
        output: &mut Output<'_>,
    ) -> Result<Merged, StoreError> {
        let joined = self.joins.iter().map(|join| join_records(shared, volume, output, join));
        let joined = joined.collect::<Result<_, _>>()?;
        Ok(Merged { joined, run: merge_runs(shared, volume, output, self)? })
    }
}

/// The new files of a merge.
#[derive(Debug)]
pub(super) struct Merged {
    run: RunMeta,
    /// One file for each join of the plan.
    joined: Vec<RecordsMeta>,
}

impl Merged {
    pub fn files(&self) -> impl Iterator<Item = &FileMeta> {
        self.joined.iter().map(|records| &records.file).chain([&self.run.file])
    }

    pub fn replace_in(
        self,
        checkpoint: &mut Checkpoint,
        plan: &MergePlan,
    ) -> Result<(), StoreError> {
        replace(&mut checkpoint.runs, &plan.runs, vec![self.run])?;
        for (join, joined) in plan.joins.iter().zip(self.joined) {
            replace(&mut checkpoint.records, join, vec![joined])?;
        }
        Ok(())
    }
}

/// Groups of adjacent small record files that fit one file together, from the oldest on.
fn plan_joins(records: &[RecordsMeta], positions: &Range<u64>) -> Vec<Vec<RecordsMeta>> {
    let mut joins: Vec<Vec<RecordsMeta>> = Vec::new();
    let mut bytes = u64::MAX;
    for meta in records {
        if meta.positions.start < positions.start || meta.positions.end > positions.end {
            continue;
        }
        if meta.file.bytes >= limits::RECORDS_JOINED_BYTES_END {
            bytes = u64::MAX;
            continue;
        }
        bytes = bytes.saturating_add(meta.file.bytes);
        match joins.last_mut() {
            Some(join) if bytes <= limits::RECORDS_FILE_BYTES => join.push(meta.clone()),
            _ => {
                bytes = meta.file.bytes;
                joins.push(vec![meta.clone()]);
            }
        }
    }
    joins.retain(|join| join.len() > 1);
    joins
}

/// Prevents merges while it exists.
#[derive(Debug)]
pub struct Interruption {
    _held: Arc<()>,
}

impl Shared {
    fn check_merging(&self) -> Result<(), StoreError> {
        self.check_running()?;
        // One reference belongs to the store.
        let is_interrupted = Arc::strong_count(&self.interruptions) > 1;
        if is_interrupted { Err(StoreError::Interrupted) } else { Ok(()) }
    }
}

impl Store {
    /// The next merge that is due; `None` if there is none, or if one of its files is fenced.
    pub fn merge_due(&self) -> Option<MergePlan> {
        self.merge_due_until(u64::MAX, &|_| true)
    }

    /// Like [`Self::merge_due`], as if the store had only the seals up to `seal_max`. Skips merges that may not run
    /// yet.
    pub fn merge_due_until(
        &self,
        seal_max: u64,
        may_run: &dyn Fn(&MergePlan) -> bool,
    ) -> Option<MergePlan> {
        let checkpoint = self.checkpoint()?;
        let plan = MergePlan::find_due(&checkpoint, checkpoint.seal.min(seal_max), may_run)?;
        let fenced = plan.input_files().any(|file| self.shared.is_fenced(&file.name));
        (!fenced).then_some(plan)
    }

    /// Ends running and new merges with [`StoreError::Interrupted`], until the result is dropped.
    pub fn interrupt_merges(&self) -> Interruption {
        Interruption { _held: Arc::clone(&self.shared.interruptions) }
    }

    /// Whether a running merge would end with an error at its next step.
    pub fn are_merges_interrupted(&self) -> bool {
        self.shared.check_merging().is_err()
    }

    /// Executes a merge. After an error the state is unchanged. A retryable error can be tried again. Merges of other
    /// seals may run at the same time.
    pub fn merge(&self, plan: &MergePlan) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let _no_reclaim = shared.rewriting.read();
        let mut output = Output::new(shared);
        let merged = plan.write(shared, &self.volume(), &mut output)?;
        shared.commit(output, |now| {
            let mut next = now.ok_or(StoreError::Superseded)?.clone();
            merged.replace_in(&mut next, plan).map(|()| next)
        })?;
        Ok(())
    }
}

/// Replaces the adjacent items `old` by `new`.
pub(super) fn replace<T: PartialEq>(
    items: &mut Vec<T>,
    old: &[T],
    new: Vec<T>,
) -> Result<(), StoreError> {
    let start = items.iter().position(|item| old.first() == Some(item));
    let start = start.ok_or(StoreError::Superseded)?;
    let range = start..start + old.len();
    if items.get(range.clone()) != Some(old) {
        return Err(StoreError::Superseded);
    }
    items.splice(range, new);
    Ok(())
}

fn join_records(
    shared: &Shared,
    volume: &GuardedVolume,
    output: &mut Output<'_>,
    join: &[RecordsMeta],
) -> Result<RecordsMeta, StoreError> {
    let (Some(first), Some(last)) = (join.first(), join.last()) else {
        return Err(StoreError::Superseded);
    };
    let positions = first.positions.start..last.positions.end;
    let (file, ()) = output.write(&names::records_prefix(&positions), |path| {
        let mut joiner = RecordsJoiner::create(volume, path)?;
        let mut missing = positions.end - positions.start;
        let mut snapshot_bytes = 0;
        for meta in join {
            let reader = shared.records_reader(meta);
            let amount = reader.amount(&meta.positions)?;
            missing = missing.saturating_sub(amount.events);
            snapshot_bytes += amount.snapshot_bytes;
            let mut entries = reader.entries()?;
            while joiner.copy_next(&mut entries)? {
                shared.check_merging()?;
            }
        }
        Ok((joiner.finish(missing, snapshot_bytes)?, ()))
    })?;
    let epochs_us = *first.epochs_us.start()..=*last.epochs_us.end();
    Ok(RecordsMeta { file, positions, epochs_us })
}

fn merge_runs(
    shared: &Shared,
    volume: &GuardedVolume,
    output: &mut Output<'_>,
    plan: &MergePlan,
) -> Result<RunMeta, StoreError> {
    let (Some(first), Some(last)) = (plan.runs.first(), plan.runs.last()) else {
        return Err(StoreError::Superseded);
    };
    let positions = first.positions.start..last.positions.end;
    let (level, seals) = (plan.level, plan.seals.clone());
    if plan.runs.len() == 1 {
        // The other seals had no records, so a merge would create the same file.
        return Ok(RunMeta { file: first.file.clone(), level, seals, positions });
    }
    let mut missing = 0;
    for run in &plan.runs {
        let reader = shared.run_reader(&run.file);
        missing += reader.missing()?;
    }
    let prefix = names::run_prefix(level, &seals);
    let files = plan.runs.iter().map(|run| &run.file);
    let file = write_merged(shared, volume, output, &prefix, files, missing)?;
    Ok(RunMeta { file, level, seals, positions })
}

/// Writes a run with the keys of several runs, which are in order from the oldest to the newest. `missing`: see
/// [`RunWriter::set_missing`].
pub(super) fn write_merged<'a>(
    shared: &Shared,
    volume: &GuardedVolume,
    output: &mut Output<'_>,
    prefix: &str,
    runs: impl IntoIterator<Item = &'a FileMeta>,
    missing: u64,
) -> Result<FileMeta, StoreError> {
    let (file, ()) = output.write(prefix, |path| {
        let mut writer = RunWriter::create(volume, path)?;
        let mut sources = Vec::new();
        for run in runs {
            let reader = shared.run_reader(run);
            sources.push(reader.entries()?);
        }
        let mut merged = MergedEntries::new(sources)?;
        for count in 0_usize.. {
            if count.is_multiple_of(ENTRIES_BETWEEN_STOP_CHECKS) {
                shared.check_merging()?;
            }
            let Some((key, value)) = merged.entry() else { break };
            if traces::is_trace(key)
                && let Some(joined) = merged.values().filter_map(Trace::decode).reduce(Trace::join)
            {
                writer.push(key, &joined.encode())?;
            } else {
                writer.push(key, value)?;
            }
            merged.advance()?;
        }
        writer.set_missing(missing);
        Ok((writer.finish()?, ()))
    })?;
    Ok(file)
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::storage::LogPosition;

    /// A checkpoint with runs of these levels and seals.
    fn checkpoint(seal: u64, runs: &[(u32, RangeInclusive<u64>)]) -> Checkpoint {
        let runs: Vec<_> = runs
            .iter()
            .map(|(level, seals)| RunMeta {
                file: FileMeta { name: String::new(), bytes: 1, digest: [0; 32] },
                level: *level,
                seals: seals.clone(),
                positions: seals.start() - 1..*seals.end(),
            })
            .collect();
        Checkpoint {
            seal,
            end_position: seal,
            applied: LogPosition::default(),
            membership: bytes::Bytes::new(),
            state: bytes::Bytes::new(),
            local_state: bytes::Bytes::new(),
            digest: [0; 32],
            records: Vec::new(),
            runs,
            key_runs: Vec::new(),
            traces: None,
        }
    }

    fn find_due(checkpoint: &Checkpoint, last_seal: u64) -> Option<MergePlan> {
        MergePlan::find_due(checkpoint, last_seal, &|_| true)
    }

    #[test]
    fn eight_runs_of_a_level_are_merged() {
        let mut runs: Vec<(u32, RangeInclusive<u64>)> = Vec::new();
        for seal in 1..=600 {
            runs.push((0, seal..=seal));
            while let Some(plan) = find_due(&checkpoint(seal, &runs), seal) {
                assert!(plan.runs.len() == 8 && *plan.seals.end() == seal, "{plan:?}");
                runs.retain(|(_, seals)| !plan.seals.contains(seals.start()));
                runs.push((plan.level, plan.seals));
            }
            let levels: Vec<_> = runs.iter().map(|(level, _)| *level).collect();
            assert!(levels.is_sorted_by(|one, other| one >= other), "{levels:?}");
            assert!(runs.len() <= 7 * 4, "{levels:?}");
        }
        assert_eq!(runs.first().unwrap(), &(3, 1..=512));
    }

    #[test]
    fn seals_without_records_have_no_runs() {
        let runs = [(0, 2..=2), (0, 7..=7), (0, 9..=9)];
        let plan = find_due(&checkpoint(9, &runs), 9).unwrap();
        assert_eq!((plan.level, plan.seals, plan.runs.len()), (1, 1..=8, 2));
        assert_eq!(find_due(&checkpoint(7, &runs[..2]), 7), None);
        assert_eq!(find_due(&checkpoint(9, &runs), 7), None, "as if seal 7 were the last");
    }

    #[test]
    fn later_merge_does_not_wait_for_skipped_one() {
        let runs: Vec<_> = (1..=64).map(|seal| (0, seal..=seal)).collect();
        let checkpoint = checkpoint(64, &runs);
        let skipped = |seal: u64| move |plan: &MergePlan| !plan.seals.contains(&seal);
        let plan = MergePlan::find_due(&checkpoint, 64, &skipped(3)).unwrap();
        assert_eq!((plan.level, plan.seals), (1, 9..=16));
        assert_eq!(MergePlan::find_due(&checkpoint, 15, &skipped(3)), None);
    }

    #[test]
    fn adjacent_record_files_are_merged_up_to_limit() {
        let size = limits::RECORDS_FILE_BYTES / 5;
        let meta = |number: u64, bytes| RecordsMeta {
            file: FileMeta { name: number.to_string(), bytes, digest: [0; 32] },
            positions: number * 10..number * 10 + 10,
            epochs_us: 0..=0,
        };
        let mut all: Vec<_> = (0..8).map(|number| meta(number, size)).collect();
        all.push(meta(8, limits::RECORDS_FILE_BYTES));
        let lens =
            |positions| plan_joins(&all, &positions).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(lens(0..90), [5, 3]);
        assert_eq!(lens(20..40), [2]);
        assert_eq!(lens(80..90), [0; 0]);

        all[2] = meta(2, limits::RECORDS_JOINED_BYTES_END);
        let joins = plan_joins(&all, &(0..90));
        assert_eq!(joins, [&all[..2], &all[3..8]], "a large file is not copied");
    }
}
