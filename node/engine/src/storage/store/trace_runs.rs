//! Writes and merges the runs with the [traces](super::super::traces) of reclaimed events.

use std::collections::BTreeMap;

use super::super::checkpoint::FileMeta;
use super::super::keys::{Posting, postings_of};
use super::super::names;
use super::super::records::RecordsReader;
use super::super::traces::{self, RemovalKind, Trace, TraceDetail};
use super::key_runs::first_to_merge;
use super::merge::{replace, write_merged};
use super::output::Output;
use super::seal::write_run;
use super::{RemovedPart, RemovedPartOf, Store, StoreError};
use crate::event::StoredRecord;
use crate::limits::TRACES_IN_MEMORY_MAX;

/// A trace run is merged with the newer ones once these have its size, because each query looks into all of them.
const GROWTH: u64 = 1;

/// The entries of one trace run. It has all traces of an event, or none.
#[derive(Debug, Default)]
struct TraceEntries {
    traces: BTreeMap<Vec<u8>, Trace>,
    lives: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Store {
    /// The trace runs that are due for a merge, oldest first; empty if there are none.
    pub fn trace_merge_due(&self) -> Vec<FileMeta> {
        let Some(checkpoint) = self.checkpoint() else { return Vec::new() };
        let sizes: Vec<_> = checkpoint.trace_runs().iter().map(|run| run.bytes).collect();
        self.unless_fenced(&checkpoint.trace_runs()[first_to_merge(&sizes, GROWTH)..])
    }

    /// Merges adjacent trace runs. After an error the state is unchanged.
    pub fn merge_trace_runs(&self, runs: &[FileMeta]) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let _one_at_a_time = shared.rewriting.write();
        let (mut output, prefix) = (Output::new(shared), names::trace_run_prefix());
        let merged = write_merged(shared, &self.volume(), &mut output, &prefix, runs, 0)?;
        shared.commit(output, |now| {
            let mut next = now.ok_or(StoreError::Superseded)?.clone();
            let traces = next.traces.as_mut().ok_or(StoreError::Superseded)?;
            replace(&mut traces.runs, runs, vec![merged])?;
            Ok(next)
        })?;
        Ok(())
    }

    /// Writes the traces of the removed events in a record file. After an error, `output` is unchanged.
    pub(super) fn write_traces(
        &self,
        output: &mut Output<'_>,
        reader: &RecordsReader,
        removed_part: &RemovedPartOf<'_>,
        detail: TraceDetail,
    ) -> Result<Vec<FileMeta>, StoreError> {
        let (mut runs, mut entries) = (Vec::new(), TraceEntries::default());
        let mut written = Output::new(&self.shared);
        let mut records = reader.entries()?.peekable();
        while let Some(stored) = records.next() {
            self.shared.check_running()?;
            let stored = stored?;
            entries.add_record(&stored, removed_part(&stored)?, detail);
            let kept_max = if records.peek().is_some() { TRACES_IN_MEMORY_MAX } else { 0 };
            if entries.traces.len() > kept_max {
                let TraceEntries { traces, lives: mut all } = std::mem::take(&mut entries);
                all.extend(traces.into_iter().map(|(key, trace)| (key, trace.encode())));
                let prefix = names::trace_run_prefix();
                runs.push(write_run(&self.shared, &self.volume(), &mut written, &prefix, all)?);
            }
        }
        output.append(written);
        Ok(runs)
    }
}

impl TraceEntries {
    fn add_record(&mut self, stored: &StoredRecord, part: RemovedPart, detail: TraceDetail) {
        let removed = part.first_version.saturating_sub(stored.first_version);
        if stored.record.is_snapshot() || removed <= u64::from(stored.removed) {
            return;
        }
        let kind = RemovalKind::of(stored.first_version, part.life_start);
        let is_deleted = kind == RemovalKind::Deleted;
        let life_start = if is_deleted { 0 } else { part.life_start };
        let name = traces::encode_life(stored.record.stream_id(), life_start);
        let stream_key = [traces::stream_prefix(kind, "").as_slice(), &name].concat();
        let life = if is_deleted {
            traces::deleted_life(stored.record.is_system())
        } else {
            let life = traces::hash(&[&name]);
            self.lives.insert(traces::life_key(life), name);
            life
        };
        for (index, span) in stored.spans().take_while(|(index, _)| u64::from(*index) < removed) {
            let event = stored.record.event(span);
            let trace = Trace {
                positions: [stored.first_position + u64::from(index); 2],
                epochs_us: Some([stored.epoch_us; 2]),
                removed_at: part.removed_at,
            };
            self.add(&traces::all_key(kind), trace);
            self.add(&stream_key, trace);
            // No decision depends on deleted events, and their keys are shared by all streams.
            let tag_set = (detail == TraceDetail::TagSets && !is_deleted)
                .then(|| traces::tag_set_hash(event.tags.iter()));
            for (posting, text) in postings_of(&event) {
                // No read combines an id with a type or a time, and most ids have a single event.
                let is_id = matches!(posting, Posting::Causation | Posting::Correlation);
                let mut key = traces::key_prefix(kind, posting, text);
                key.extend(life);
                if !is_id {
                    key.extend(traces::type_hash(event.event_type));
                }
                if posting == Posting::Tag {
                    key.extend(tag_set.iter().flatten());
                }
                let epochs_us = trace.epochs_us.filter(|_| !is_id && !is_deleted);
                self.add(&key, Trace { epochs_us, ..trace });
            }
        }
    }

    fn add(&mut self, key: &[u8], trace: Trace) {
        if let Some(known) = self.traces.get_mut(key) {
            *known = known.join(trace);
        } else {
            self.traces.insert(key.to_vec(), trace);
        }
    }
}
