//! Crashes a workload at every one of its operations, several times in a row on the same disk, and compares the log
//! with a simple model.
//!
//! The model is the list of all states of the log, one per entry, vote, truncation and purge. After a crash the log
//! must have one of these states, and none older than the last one that was reported as durable. So no reported change
//! is lost, no truncated entry returns, and no stale byte is read.

use futures::FutureExt as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::disk::Survival;
use super::*;

/// How many times the disk is opened again after a crash.
const RUNS: usize = 3;
const WORKLOAD_STEPS: usize = 40;

#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    purged: Option<LogId>,
    vote: Option<Vote>,
    entries: Vec<Entry>,
}

impl Model {
    fn of(store: &mut LogStore) -> Self {
        Self {
            purged: now(store.get_log_state()).unwrap().last_purged_log_id,
            vote: vote(store),
            entries: entries(store),
        }
    }

    fn last(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.purged)
    }
}

/// One process: the states of its log, and the last one that is known to be durable.
struct TestRun {
    store: LogStore,
    driver: Driver,
    chance: StdRng,
    history: Vec<Model>,
    durable: usize,
    waiting: Vec<(usize, Flushed)>,
    term: u64,
    committed: Option<LogId>,
}

impl TestRun {
    fn now(&self) -> &Model {
        self.history.last().expect("the history starts with a state")
    }

    fn change(&mut self, change: impl FnOnce(&mut Model)) {
        let mut model = self.now().clone();
        change(&mut model);
        self.history.push(model);
    }

    /// Runs a random operation. Returns an error when the disk fails.
    fn step(&mut self) -> io::Result<()> {
        match self.chance.random_range(0..20) {
            0..10 => self.append(),
            10..14 => {
                self.driver.step();
                self.collect();
                Ok(())
            }
            14..16 => {
                self.term += 1;
                let vote = Vote::new(self.term, 1);
                self.change(|model| model.vote = Some(vote));
                let saved = save_vote(&self.store, &mut self.driver, vote);
                self.reported(saved)
            }
            16 => self.truncate(),
            17 => self.purge(),
            _ => {
                self.committed = self.now().last();
                now(self.store.save_committed(self.committed))
            }
        }
    }

    fn append(&mut self) -> io::Result<()> {
        let next = self.now().last().map_or(1, |last| last.index + 1);
        let count = self.chance.random_range(1..5);
        let mut added = Vec::new();
        for index in next..next + count {
            let bytes = match self.chance.random_range(0..20) {
                0 => 6000,
                1..5 => 1000,
                _ => self.chance.random_range(0..100),
            };
            let entry = group(self.term, index, bytes);
            self.change(|model| model.entries.push(entry.clone()));
            added.push(entry);
        }
        let flushed = append(&self.store, added)?;
        self.waiting.push((self.history.len() - 1, flushed));
        Ok(())
    }

    /// Removes some uncommitted entries, like a new leader.
    fn truncate(&mut self) -> io::Result<()> {
        let model = self.now();
        let kept =
            model.entries.iter().filter(|entry| Some(entry.log_id) <= self.committed).count();
        if kept == model.entries.len() {
            return Ok(());
        }
        let kept = self.chance.random_range(kept..model.entries.len());
        self.term += 1;
        self.change(|model| model.entries.truncate(kept));
        let after = self.now().last();
        let truncated = drive(&mut self.driver, self.store.clone().truncate_after(after));
        self.reported(truncated)
    }

    /// Purges the committed entries, or all entries like a snapshot installation.
    fn purge(&mut self) -> io::Result<()> {
        let last = self.now().last().map_or(0, |last| last.index);
        let upto = match self.committed {
            Some(committed) if self.chance.random() => committed,
            _ => {
                self.committed = Some(log_id(self.term, last + self.chance.random_range(0..10)));
                self.committed.expect("the value was just set")
            }
        };
        if self.now().purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        self.change(|model| {
            model.purged = Some(upto);
            model.entries.retain(|entry| entry.log_id.index > upto.index);
        });
        let purged = drive(&mut self.driver, self.store.clone().purge(upto));
        self.reported(purged)
    }

    fn reported(&mut self, result: io::Result<()>) -> io::Result<()> {
        if result.is_ok() {
            self.durable = self.history.len() - 1;
        }
        self.collect();
        result
    }

    fn collect(&mut self) {
        for (state, mut flushed) in std::mem::take(&mut self.waiting) {
            match (&mut flushed).now_or_never() {
                None => self.waiting.push((state, flushed)),
                Some(Ok(Ok(()))) => self.durable = self.durable.max(state),
                Some(_) => {}
            }
        }
    }
}

/// Runs the workload on `disk` until it ends or operation `fail_from` fails. Returns the disk after the crash and the
/// states that its log may have.
fn run_until_crash(
    disk: &ForgetfulDisk,
    allowed: &[Model],
    seed: u64,
    fail_from: u64,
    survival: Survival,
) -> Result<(ForgetfulDisk, Vec<Model>), String> {
    disk.fail_from(fail_from);
    let (mut store, driver) = match open(disk) {
        Ok(opened) => opened,
        // The disk failed while the log was being opened, and no change was reported.
        Err(OpenError::Io { .. }) => return Ok((disk.crash(survival), allowed.to_vec())),
        Err(error) => return Err(error.to_string()),
    };
    let found = Model::of(&mut store);
    if !allowed.contains(&found) {
        return Err(format!(
            "purged {:?}, last {:?}, {:?} is not one of {} allowed states from last {:?} to {:?}",
            found.purged,
            found.last(),
            found.vote,
            allowed.len(),
            allowed.first().and_then(Model::last),
            allowed.last().and_then(Model::last),
        ));
    }
    let committed = now(store.read_committed()).unwrap();
    if committed > found.last() {
        return Err(format!("the commit mark {committed:?} is beyond {:?}", found.last()));
    }
    let term = found.vote.map_or(0, |vote| vote.leader_id.term);
    let term = term.max(found.last().map_or(0, |last| last.committed_leader_id().term)) + 1;
    let mut run = TestRun {
        store,
        driver,
        chance: StdRng::seed_from_u64(seed),
        history: vec![found],
        durable: 0,
        waiting: Vec::new(),
        term,
        committed,
    };
    for _ in 0..WORKLOAD_STEPS {
        if run.step().is_err() {
            break;
        }
    }
    run.collect();
    let after = disk.crash(survival);
    Ok((after, run.history.split_off(run.durable)))
}

/// Crashes a workload at every one of its operations, and continues on the remaining disk. `prepare` may plant a bug.
fn crash_everywhere(prepare: impl Fn(&ForgetfulDisk)) -> Result<u64, String> {
    let mut crashes = 0;
    for seed in 0..3 {
        let whole = ForgetfulDisk::default();
        run_until_crash(&whole, &[Model::default()], seed, u64::MAX, Survival::Everything)?;
        let operations = whole.operations();
        assert!(
            whole.files().last().is_some_and(|(number, _)| *number > 3),
            "the log starts new files"
        );
        for fail_from in 0..=operations {
            let chances = (0..3).map(|chance| [Survival::Some(fail_from * 3 + chance); RUNS]);
            let sure = [
                [Survival::Nothing; RUNS],
                [Survival::Everything; RUNS],
                // The process is killed, the next one starts, and then the machine loses power.
                [Survival::Process, Survival::Nothing, Survival::Process],
            ];
            for survivals in sure.into_iter().chain(chances) {
                let mut disk = ForgetfulDisk::default();
                let mut allowed = vec![Model::default()];
                for (run, survival) in survivals.into_iter().enumerate() {
                    prepare(&disk);
                    // Later processes crash earlier, each at another operation.
                    let fail_from = fail_from / (run as u64 + 1);
                    let seed = seed + run as u64 * 1000;
                    (disk, allowed) = run_until_crash(&disk, &allowed, seed, fail_from, survival)
                        .map_err(|error| {
                        format!(
                            "seed {seed}, run {run}, operation {fail_from}, {survival:?}: {error}"
                        )
                    })?;
                    crashes += 1;
                }
                run_until_crash(&disk, &allowed, 0, u64::MAX, Survival::Nothing)?;
            }
        }
    }
    Ok(crashes)
}

#[test]
fn crash_loses_no_reported_change() {
    let crashes = crash_everywhere(|_| ()).unwrap();
    assert!(crashes > 1000, "only {crashes} crashes");
}

/// Proves that the test above detects a report before the sync: a disk whose syncs do nothing has the same effect.
#[test]
fn sync_without_effect_is_detected() {
    let error = crash_everywhere(ForgetfulDisk::ignore_syncs).unwrap_err();
    // The sectors that survive decide whether the log or the test notices the loss.
    assert!(error.contains("is not one of") || error.contains("the log is damaged"), "{error}");
}
