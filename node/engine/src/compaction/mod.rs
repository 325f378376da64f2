//! Decides which sealed files are merged or reclaimed next, so that all members end up with the same files. Backups by
//! different members then copy each file once.
//!
//! The seals determine the merges. They also determine when the space of removed events is reclaimed: in a *pass* over
//! all files up to one seal, which drops the events that were removed until then. `point.rs` defines these seals. They
//! follow from the times of the sealed events, so neither the log nor the checkpoint has to name them, and members of
//! older versions are not affected.
//!
//! A pass starts with the newest files, and rewrites each file on its own. Merges continue meanwhile, because the order
//! does not matter for files that the pass has finished. Two kinds of merges wait: those of files that the pass has not
//! reached, until they are reclaimed, and those of seals on both sides of the next pass, until it begins.
//!
//! Files differ between members after an exception: a member was restarted during a pass, had to reclaim early because
//! its disk was short of space, received files of another member, or needed too long for a pass (see `RUNS_MAX`). They
//! become equal when they are next rewritten. Record files that different versions have written may stay different.
//! So may the traces of a pass during which the store has reached feature level 8 or 10.
//!
//! # Which removed events leave, and when
//!
//! - A file is rewritten when at least a fifth of its events is removed. This also holds for what users delete: to
//!   rewrite 64 MiB for each deletion could cost more writes than all appends, and the next backup would copy these
//!   files again. Snapshots count by their size.
//! - After 512 times `reclaim_after`, which is three weeks by default, a *full pass* rewrites every file with any
//!   removed event. So deleted data does leave the disk. A full pass may take hours. It is continued after a restart,
//!   and repeated if it had to leave out a file.
//!
//! A run is a sealed index file. A seal writes the part of the state that is only in memory to immutable files.

mod pass;
mod point;

use std::time::Duration;

use pass::Pass;
pub use pass::Task;
use point::Point;

use crate::engine::{RemainingRemovals, RemovedEvents};
use crate::storage::{Checkpoint, MergePlan, Reclaimed, Share, Store, StoreError};

/// The number of runs at which merges beyond the next pass do not wait for the current one any more: it ends early, or
/// if it is a full pass, the next one is left out. Reads look into each run. Without waiting merges there are at most
/// seven runs of each level.
const RUNS_MAX: usize = 64;

/// Every file with a removed event is rewritten after this many times the time until removed events are reclaimed.
pub const TIMES_UNTIL_ANY: u32 = 512;

/// The order of merges and reclaims on one member.
#[derive(Debug)]
pub struct Compaction {
    /// A pass begins when the time of the store enters another interval of this length, in microseconds.
    interval_us: u64,
    /// The end and the share of the last pass.
    passed: (u64, Option<Share>),
    /// Whether that pass has left out no file so far.
    is_complete: bool,
    /// Whether a full pass was due, and none was complete since.
    needs_full: bool,
    /// See [`Store::replacements`].
    replacements: u64,
    requested: Option<Share>,
    pass: Option<Pass>,
    /// Reclaimed events that still have keys.
    reclaimed: pass::ReclaimedEvents,
}

/// What may be done now. Merges and reclaims need free disk space.
#[derive(Debug, Clone, Copy)]
pub struct Allowed {
    /// Whether merges are possible.
    pub merges: bool,
    /// Whether reclaims are possible. If not, a merge does not wait for them.
    pub reclaims: bool,
}

/// The next step of the work.
#[derive(Debug)]
pub enum Step {
    /// Execute a merge.
    Merge(MergePlan),
    /// Reclaim a file, and then call [`Compaction::finish_task`].
    Reclaim(Task),
    /// A part of a pass was planned. Ask for the next step.
    Planned,
    /// A pass is complete. The engine needs its result.
    Reclaimed(RemainingRemovals),
}

impl Compaction {
    /// Continues the work on a store that was just opened. `reclaim_after`: the longest time until removed events are
    /// reclaimed.
    pub fn new(store: &Store, reclaim_after: Duration) -> Self {
        // Half of the time may pass until a pass is due, and the other half until there is a seal.
        let interval_us = u64::try_from(reclaim_after.as_micros()).unwrap_or(u64::MAX) / 2;
        Self::of_files(store, interval_us.max(1))
    }

    fn of_files(store: &Store, interval_us: u64) -> Self {
        let points = store.checkpoint().map(|last| Point::all(&last, interval_us));
        let points = points.unwrap_or_default();
        // The last pass and the last full pass may be incomplete. To repeat a complete one changes nothing.
        let full = points.iter().rposition(|point| point.share == Share::Any);
        let last_complete = full.unwrap_or(points.len().saturating_sub(1)).checked_sub(1);
        let passed = last_complete.and_then(|index| points.get(index));
        Self {
            interval_us,
            passed: passed.map_or((0, None), |point| (point.end, Some(point.share))),
            is_complete: true,
            needs_full: false,
            replacements: store.replacements(),
            requested: None,
            pass: None,
            reclaimed: pass::ReclaimedEvents::default(),
        }
    }

    /// Requests a pass up to the last seal, without waiting for its time: on a store without new events, or on a member
    /// whose disk is short of space. Does nothing if the last pass was the same and complete.
    pub fn reclaim_now(&mut self, share: Share) {
        self.requested = Some(share);
    }

    /// Whether there may be a next step. Reads no file.
    pub fn has_work(&self, store: &Store) -> bool {
        self.requested.is_some()
            || self.pass.is_some()
            || store.merge_due().is_some()
            || store.checkpoint().is_some_and(|last| self.next_point(&last).is_some())
    }

    /// The next step; `None` if there is none, or none that is allowed. May read files.
    pub fn next_step(
        &mut self,
        store: &Store,
        allowed: Allowed,
    ) -> Result<Option<Step>, StoreError> {
        let Some(checkpoint) = store.checkpoint() else { return Ok(None) };
        if self.replacements != store.replacements() {
            // The files of another member may have events that were reclaimed here.
            let Self { needs_full, requested, interval_us, .. } = *self;
            *self = Self { needs_full, requested, ..Self::of_files(store, interval_us) };
        }
        if let Some(share) = self.requested.take() {
            let (end, last_seal) = (checkpoint.end_position, checkpoint.seal);
            if !self.is_complete || (end, Some(share)) > self.passed {
                self.begin(store, Point { end, last_seal, share })?;
            }
        }
        let point = self.point_to_wait_for(&checkpoint);
        // Later merges would mix the removals before the next pass with those after it.
        let last_seal = point.map_or(u64::MAX, |point| point.last_seal);
        let merge = |pass: Option<&Pass>| {
            let may_run = |plan: &MergePlan| pass.is_none_or(|pass| pass.permits(plan));
            if allowed.merges { store.merge_due_until(last_seal, &may_run) } else { None }
        };
        if let Some(plan) = merge(self.pass.as_ref()) {
            return Ok(Some(Step::Merge(plan)));
        }
        if !allowed.reclaims && self.pass.is_some() {
            if merge(None).is_none() {
                return Ok(None);
            }
            self.abort_pass();
            return Ok(Some(Step::Planned));
        }
        let Some(pass) = &mut self.pass else {
            let Some(point) = point else { return Ok(None) };
            return self.begin(store, point).map(|()| Some(Step::Planned));
        };
        if let Some(task) = pass.task() {
            return Ok(Some(Step::Reclaim(task.clone())));
        }
        match pass.plan_layer(store, &mut self.reclaimed) {
            Ok(true) => Ok(Some(Step::Planned)),
            Ok(false) => Ok(self.end_pass().map(Step::Reclaimed)),
            // A damaged file must not keep merges waiting. The next pass tries again.
            Err(error) => {
                self.abort_pass();
                Err(error.into())
            }
        }
    }

    /// A merge of newer seals and of a lower level that can run beside a running one. Reads no file.
    pub fn merge_beside(&self, store: &Store, running: &MergePlan) -> Option<MergePlan> {
        let next_pass = self.next_point(&*store.checkpoint()?);
        let may_run = |plan: &MergePlan| {
            plan.level < running.level
                && plan.seals.start() > running.seals.end()
                && self.pass.as_ref().is_none_or(|pass| pass.permits(plan))
        };
        store.merge_due_until(next_pass.map_or(u64::MAX, |point| point.last_seal), &may_run)
    }

    /// Continues after a task. `reclaimed` is `None` if the task failed or was left out: the next pass tries again.
    pub fn finish_task(&mut self, task: &Task, reclaimed: Option<&Reclaimed>) {
        match reclaimed {
            Some(reclaimed) => self.reclaimed.add(task, reclaimed),
            None => self.is_complete = false,
        }
        if let Some(pass) = &mut self.pass {
            pass.finish(task);
        }
    }

    fn next_point(&self, checkpoint: &Checkpoint) -> Option<Point> {
        let mut points = Point::all(checkpoint, self.interval_us).into_iter();
        points.find(|point| (point.end, Some(point.share)) > self.passed)
    }

    /// The point of the next pass, if merges beyond it have to wait.
    fn point_to_wait_for(&mut self, checkpoint: &Checkpoint) -> Option<Point> {
        while let Some(point) = self.next_point(checkpoint) {
            if checkpoint.runs.len() <= RUNS_MAX {
                return Some(point);
            }
            let is_in_full_pass = self.pass.as_ref().is_some_and(Pass::is_full);
            if !is_in_full_pass || point.share == Share::Any {
                self.abort_pass();
                return Some(point);
            }
            // With an end to the full pass, the next one would begin again with the newest files. On a busy store, none
            // would ever reach the oldest.
            self.passed = (point.end, Some(point.share));
        }
        None
    }

    fn begin(&mut self, store: &Store, point: Point) -> Result<(), StoreError> {
        self.abort_pass();
        self.needs_full |= point.share == Share::Any;
        let share = if self.needs_full { Share::Any } else { point.share };
        let point = Point { share, ..point };
        // Also after an error: a damaged file must not keep merges waiting.
        self.passed = self.passed.max((point.end, Some(share)));
        self.is_complete = false;
        let sealed = store.sealed();
        let removed = RemovedEvents::sealed_until(&sealed, point.end)?;
        self.is_complete = true;
        if removed.is_empty() {
            self.needs_full = false;
        } else {
            self.reclaimed.retain_files(&sealed);
            self.pass = Some(Pass::new(point, removed));
        }
        Ok(())
    }

    /// Ends a pass that has reached all files.
    fn end_pass(&mut self) -> Option<RemainingRemovals> {
        let pass = self.pass.take()?;
        self.is_complete &= !pass.has_left_out();
        self.needs_full &= !self.is_complete;
        Some(pass.remaining())
    }

    /// Ends a pass before all files are reclaimed. The next one continues.
    fn abort_pass(&mut self) {
        if self.pass.take().is_some() {
            self.is_complete = false;
        }
    }
}
