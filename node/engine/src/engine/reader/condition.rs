//! Scans for events that match an append condition, before the append is proposed. Works in steps that do not block
//! apply.
//!
//! The overlay is the part of the state that is still in memory.

use bytes::Bytes;
use uuid::Uuid;

use super::{AllRead, LossWatch, Missing, StateReader};
use crate::engine::append::event_ids;
use crate::engine::command::Command;
use crate::engine::condition::{self, Scan};
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::page_work::PageWork;
use crate::engine::query::AppendCondition;
use crate::limits::{CONDITION_STEP_WORK_MAX, CONDITION_TAIL_MAX, READ_BATCH_WORK_MAX};

/// The progress of a scan for an append condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConditionScan {
    /// No event below this position matches. So few events follow that apply can check them quickly.
    Clear(u64),
    /// The position of the first matching event, which is readable.
    Match(u64),
    /// The position of the first matching event, which is removed.
    Removed(u64),
    /// No event below this position matches. The scan must continue there.
    Paused(u64),
}

impl StateReader {
    /// Whether the events from a position on are few and all in the active overlay, so that apply can check them
    /// quickly.
    pub fn is_near_end(&self, position: u64) -> bool {
        let engine = self.engine.read();
        position >= engine.active.start()
            && engine.next_position().saturating_sub(position) <= CONDITION_TAIL_MAX
    }

    /// Whether the first event id of an encoded append exists in the store. Apply then ignores the append's
    /// condition.
    pub fn has_append(&self, command: &Bytes) -> Result<bool, ReadError> {
        let Ok(Command::Append { appends, .. }) = Command::decode(command) else {
            return Ok(false);
        };
        let first = appends.first().and_then(|append| event_ids(&append.record).next());
        let Some(event_id) = first else { return Ok(false) };
        Ok(self.stored_event(Uuid::from_bytes(event_id))?.is_some())
    }

    /// Continues the scan for an append condition at a position. Does bounded work, which it subtracts from
    /// `work_left`. May read files. It does not find reclaimed events: see [`Self::find_reclaimed_match`].
    pub fn scan_condition(
        &self,
        condition: &AppendCondition,
        from: u64,
        work_left: &mut usize,
    ) -> Result<ConditionScan, ReadError> {
        let step = CONDITION_STEP_WORK_MAX.min(*work_left);
        let mut step_left = step;
        let scan = self.scan_layers(condition, from, &mut step_left);
        *work_left -= step - step_left;
        scan
    }

    /// Searches the traces of reclaimed events for one that matches. Must follow the scan, during which events may be
    /// reclaimed.
    pub fn find_reclaimed_match(&self, condition: &AppendCondition) -> Result<Missing, ReadError> {
        let Some(first) = condition.from().filter(|_| !condition.accept_incomplete) else {
            return Ok(Missing::default());
        };
        let watch = LossWatch::new(0..=u64::MAX, u64::MAX);
        let read = AllRead { first, select: Some(&condition.query), ..AllRead::default() };
        self.with_watch(&watch).find_reclaimed(&read, true)?;
        Ok(watch.take())
    }

    fn scan_layers(
        &self,
        condition: &AppendCondition,
        mut from: u64,
        step_left: &mut usize,
    ) -> Result<ConditionScan, ReadError> {
        let mut work = PageWork::default();
        let view = {
            let engine = self.engine.read();
            (from < engine.active.start()).then(|| engine.view())
        };
        if let Some(view) = view {
            let counted = |stream_id: &str| {
                let head = self.stored_head(stream_id)?.filter(|head| head.first_version > 0);
                let Some(head) = head else { return Ok(0..0) };
                Ok(self.life_start_of(stream_id, &head)?..head.first_version)
            };
            for layer in view.layers.ascending() {
                let end = layer.positions().end;
                if end <= from {
                    continue;
                }
                let page = Some(&mut work);
                match condition::scan_layer(layer, condition, from, step_left, page, &counted)? {
                    Scan::Match(position) => return Ok(ConditionScan::Match(position)),
                    Scan::Removed(position) => return Ok(ConditionScan::Removed(position)),
                    Scan::Paused(position) => return Ok(ConditionScan::Paused(position)),
                    Scan::NoMatch => from = end,
                }
            }
        }
        while *step_left > 0 && !work.is_spent() {
            let engine = self.engine.read();
            if from < engine.active.start() {
                // The overlay was frozen meanwhile.
                return Ok(ConditionScan::Paused(from));
            }
            // Scan in batches, because apply waits for this lock. The active overlay has the heads of all streams
            // that have events in it.
            let batch = READ_BATCH_WORK_MAX.min(*step_left);
            let counted = |stream_id: &str| {
                let head = engine.active.head_here(stream_id).copied().unwrap_or(Head::unused());
                Ok(condition::truncated_versions(&engine.active, stream_id, &head))
            };
            let mut batch_left = batch;
            let scan = condition::scan_layer(
                &engine.active,
                condition,
                from,
                &mut batch_left,
                Some(&mut work),
                &counted,
            )?;
            *step_left -= (batch - batch_left).max(1);
            match scan {
                Scan::Match(position) => return Ok(ConditionScan::Match(position)),
                Scan::Removed(position) => return Ok(ConditionScan::Removed(position)),
                Scan::Paused(position) => from = position,
                Scan::NoMatch => return Ok(ConditionScan::Clear(engine.next_position())),
            }
        }
        Ok(ConditionScan::Paused(from))
    }
}
