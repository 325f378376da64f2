//! A pass over the files up to one seal, which reclaims the space of removed events.
//!
//! A run is a sealed index file. A layer is a run with its record files.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use super::point::Point;
use crate::engine::{FeatureLevel, RemainingRemovals, RemovedEvents, level_of_state};
use crate::storage::{
    Amount, FixedFilter, MergePlan, ReadError, Reclaimed, Sealed, SealedLayer, Share, Store,
    StoreError,
};

/// A pass. It goes from the newest layer to the oldest.
#[derive(Debug)]
pub(super) struct Pass {
    point: Point,
    /// Whether a damaged file with removed events was left out.
    left_out: bool,
    removed: Arc<RemovedEvents>,
    /// The streams with removed events in the layers so far.
    streams: FixedFilter,
    /// All layers from this position on are planned.
    planned_from: u64,
    /// All layers from this position on are reclaimed.
    done_from: u64,
    tasks: VecDeque<Task>,
}

/// A file to reclaim.
#[derive(Debug, Clone)]
pub struct Task {
    file: File,
    removed: Arc<RemovedEvents>,
    share: Share,
    /// The size of the new file, estimated, in bytes.
    bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum File {
    /// A record file, the run of its layer, and the removed events for which the run has keys.
    Records {
        name: String,
        positions: Range<u64>,
        run: String,
        counted: Amount,
    },
    Run {
        name: String,
    },
}

impl Task {
    /// The free space that the task needs, in bytes, estimated.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Rewrites the file, or leaves it if too few of its events are removed. After an error the state is unchanged.
    pub fn execute(&self, store: &Store) -> Result<Reclaimed, StoreError> {
        match &self.file {
            File::Records { name, positions, .. } => {
                let removed = self.removed.in_file(positions)?;
                let level = store.checkpoint().and_then(|last| level_of_state(&last.state).ok());
                let detail = level.and_then(FeatureLevel::trace_detail);
                store.rewrite_records(name, self.share, &|stored| removed.part_of(stored), detail)
            }
            File::Run { name } => store.reclaim_run(name, self.share),
        }
    }
}

impl Pass {
    pub fn new(point: Point, removed: RemovedEvents) -> Self {
        Self {
            point,
            left_out: false,
            removed: Arc::new(removed),
            streams: FixedFilter::default(),
            planned_from: point.end,
            done_from: point.end,
            tasks: VecDeque::new(),
        }
    }

    /// Whether the pass rewrites every file with a removed event.
    pub fn is_full(&self) -> bool {
        self.share() == Share::Any
    }

    /// Whether a damaged file with removed events was left out.
    pub const fn has_left_out(&self) -> bool {
        self.left_out
    }

    /// Whether a merge does not have to wait for the pass: it has reclaimed all files of the merge. The seal up to
    /// which a full pass reclaims stays the last one of its run, so that the pass is found again after a restart.
    pub fn permits(&self, plan: &MergePlan) -> bool {
        let last_seal = self.point.last_seal;
        let hides_end = plan.seals.contains(&last_seal) && *plan.seals.end() > last_seal;
        plan.start() >= self.done_from && !(hides_end && self.is_full())
    }

    /// The next task of the layer that was planned last.
    pub fn task(&self) -> Option<&Task> {
        self.tasks.front()
    }

    /// Continues after this task.
    pub fn finish(&mut self, task: &Task) {
        self.tasks.retain(|other| other.file != task.file);
        if self.tasks.is_empty() {
            self.done_from = self.planned_from;
        }
    }

    /// Plans the tasks of the next layer. Returns false if there is none.
    pub fn plan_layer(
        &mut self,
        store: &Store,
        reclaimed: &mut ReclaimedEvents,
    ) -> Result<bool, ReadError> {
        let sealed = store.sealed();
        let mut layers = sealed.layers.iter().rev();
        let Some(layer) = layers.find(|layer| layer.positions.end <= self.planned_from) else {
            return Ok(false);
        };
        let fenced: BTreeSet<String> = store.fenced().into_iter().map(|file| file.name).collect();
        let counts = self.removed.count(layer, &mut self.streams)?;
        for (file, counted) in layer.records.iter().zip(counts) {
            let (name, run) = (file.reader.path(), layer.run.path());
            if counted == Amount::default() {
                continue;
            }
            if fenced.contains(name) {
                self.left_out = true;
                continue;
            }
            let whole = file.reader.amount(&file.positions)?;
            let removed = counted.without(reclaimed.of(name, run));
            if self.share().is_reached(removed.weight(), whole.weight()) {
                let bytes = estimate_rest(file.reader.bytes(), whole, removed);
                let (name, run) = (name.to_owned(), run.to_owned());
                let positions = file.positions.clone();
                self.add_task(File::Records { name, positions, run, counted }, bytes);
            }
        }
        let name = layer.run.path();
        let has_files = layer.records.iter().all(|file| !fenced.contains(file.reader.path()));
        if has_files
            && !fenced.contains(name)
            && (!self.tasks.is_empty() || self.has_old_keys(layer)?)
        {
            self.add_task(File::Run { name: name.to_owned() }, layer.run.bytes());
        }
        self.planned_from = layer.positions.start;
        if self.tasks.is_empty() {
            self.done_from = self.planned_from;
        }
        Ok(true)
    }

    /// The streams whose removed events may still be in the files.
    pub fn remaining(self) -> RemainingRemovals {
        RemainingRemovals { end: self.point.end, streams: self.streams }
    }

    const fn share(&self) -> Share {
        self.point.share
    }

    fn add_task(&mut self, file: File, bytes: u64) {
        let removed = Arc::clone(&self.removed);
        self.tasks.push_back(Task { file, removed, share: self.share(), bytes });
    }

    /// Whether the run has the keys of so many reclaimed events that it is rewritten.
    fn has_old_keys(&self, layer: &SealedLayer) -> Result<bool, ReadError> {
        let positions = layer.positions.end - layer.positions.start;
        let indexed = positions.saturating_sub(layer.run.missing()?);
        let mut events = 0;
        for file in &layer.records {
            events += file.reader.events(&file.positions)?;
        }
        Ok(self.share().is_reached(indexed.saturating_sub(events), indexed))
    }
}

/// The size of a file after a reclaim, in bytes; 0 if no event is left.
fn estimate_rest(bytes: u64, whole: Amount, removed: Amount) -> u64 {
    if removed.events >= whole.events {
        return 0;
    }
    let rest = u128::from(bytes) * u128::from(whole.without(removed).weight());
    u64::try_from(rest / u128::from(whole.weight().max(1))).unwrap_or(u64::MAX).max(1)
}

/// For each record file, which of the removed events that its run has keys for are not in the file any more. A pass
/// counts by the keys. Without this list it would read such a file each time only to find nothing.
#[derive(Debug, Default)]
pub(super) struct ReclaimedEvents(HashMap<(String, String), Amount>);

impl ReclaimedEvents {
    /// Adds the result of a task.
    pub fn add(&mut self, task: &Task, reclaimed: &Reclaimed) {
        // A new file may have fewer positions, so the count does not apply to it.
        if let File::Records { name, run, counted, .. } = &task.file
            && !reclaimed.rewritten
        {
            let gone = counted.without(reclaimed.left);
            self.0.insert((name.clone(), run.clone()), gone);
        }
    }

    /// The events for a record file with this run.
    fn of(&self, name: &str, run: &str) -> Amount {
        self.0.get(&(name.to_owned(), run.to_owned())).copied().unwrap_or_default()
    }

    /// Forgets files that are not part of the state any more.
    pub fn retain_files(&mut self, sealed: &Sealed) {
        let mut files = BTreeSet::new();
        for layer in &sealed.layers {
            for file in &layer.records {
                files.insert((file.reader.path(), layer.run.path()));
            }
        }
        self.0.retain(|(name, run), _| files.contains(&(name.as_str(), run.as_str())));
    }
}
