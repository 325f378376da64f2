//! The command line: arguments of the simulation, and those that every test binary accepts.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context as _, bail};

use crate::bugs::Bug;
use crate::checks::linearizable_tests::Test;
use crate::scenario::Scenario;

/// The default number of seeds. They are new in each run, since fixed bugs have their own tests.
const SEEDS: u64 = 100;

/// A part that only some seeds have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Only {
    /// Links, schemas, archives, erasure and imports.
    Data,
    Liveness,
    Histories,
    LastPhase,
    FurtherClients,
}

/// How to run seeds.
#[derive(Debug, Clone)]
pub struct Arguments {
    /// The number of seeds.
    pub seeds: u64,
    /// Runs only this seed.
    pub seed: Option<u64>,
    /// The first seed. By default it depends on the time.
    pub from: Option<u64>,
    /// Skips the seeds without this part.
    pub only: Option<Only>,
    /// Simulated seconds with faults. By default the seed decides.
    pub seconds: Option<u64>,
    /// The number of parallel processes.
    pub jobs: usize,
    /// A known bug that is planted and must be caught.
    pub bug: Option<Bug>,
    /// Whether to write every event of the trace to standard error.
    pub trace: bool,
    /// Whether to run one seed in this process.
    pub here: bool,
}

impl Arguments {
    /// Parses the arguments of the simulation, and passes all others to libtest.
    pub fn parse(
        words: impl IntoIterator<Item = String>,
    ) -> anyhow::Result<(Self, libtest_mimic::Arguments)> {
        let mut own = Self {
            seeds: SEEDS,
            seed: None,
            from: None,
            only: None,
            seconds: None,
            jobs: 2,
            bug: None,
            trace: false,
            here: false,
        };
        let mut words = words.into_iter();
        let mut others: Vec<String> = words.next().into_iter().collect();
        while let Some(word) = words.next() {
            let (name, mut value) = match word.split_once('=') {
                Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                None => (word.clone(), None),
            };
            let mut next = || {
                let value = value.take().or_else(|| words.next());
                value.with_context(|| format!("{name} needs a value"))
            };
            match name.as_str() {
                "--seeds" => own.seeds = next()?.parse()?,
                "--seed" => own.seed = Some(next()?.parse()?),
                "--from" => own.from = Some(next()?.parse()?),
                "--seconds" => own.seconds = Some(next()?.parse()?),
                "--jobs" => own.jobs = next()?.parse()?,
                "--bug" => own.bug = Some(next()?.parse()?),
                "--only-data" => own.only = Some(Only::Data),
                "--only-liveness" => own.only = Some(Only::Liveness),
                "--only-histories" => own.only = Some(Only::Histories),
                "--only-last-phase" => own.only = Some(Only::LastPhase),
                "--only-further-clients" => own.only = Some(Only::FurtherClients),
                "--trace" => own.trace = true,
                "--here" => own.here = true,
                _ => others.push(word),
            }
        }
        if own.jobs == 0 || own.seeds == 0 {
            bail!("--jobs is {}, --seeds is {}: both must be at least 1", own.jobs, own.seeds);
        }
        if own.only.is_some() && own.bug.is_some() {
            bail!("--bug selects its own seeds: omit the arguments that begin with --only");
        }
        Ok((own, libtest_mimic::Arguments::from_iter(others)))
    }

    /// The scenario of a seed, with the settings of these arguments.
    pub fn scenario(&self, seed: u64) -> Scenario {
        Scenario::draw(seed, self.seconds.map(Duration::from_secs), self.bug)
    }

    /// The arguments for the process of one seed.
    pub fn arguments_for(&self, seed: u64) -> Vec<String> {
        let mut words = vec!["--seed".to_owned(), seed.to_string()];
        if let Some(seconds) = self.seconds {
            words.extend(["--seconds".to_owned(), seconds.to_string()]);
        }
        if let Some(bug) = self.bug {
            words.extend(["--bug".to_owned(), bug.name().to_owned()]);
        }
        if self.trace {
            words.push("--trace".to_owned());
        }
        words
    }

    /// The command that repeats a seed.
    pub fn replay(&self, seed: u64) -> String {
        let mut command = "cargo test -p reckon-node --test simulation".to_owned();
        if self.bug.is_some() {
            command.push_str(" --features planted-bugs");
        }
        if !cfg!(debug_assertions) {
            command.push_str(" --release");
        }
        command.push_str(" --");
        for word in self.arguments_for(seed) {
            let _ = write!(command, " {word}");
        }
        command
    }

    /// The seeds to run.
    pub fn all_seeds(&self) -> Vec<u64> {
        if let Some(seed) = self.seed {
            return vec![seed];
        }
        let first = self.from.unwrap_or_else(|| {
            first_seed(std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
        });
        let is_wanted = |seed: &u64| match self.only {
            None => true,
            Some(Only::Data) => self.scenario(*seed).data.is_some(),
            Some(Only::Liveness) => self.scenario(*seed).liveness.is_some(),
            Some(Only::Histories) => self.scenario(*seed).has_backups,
            Some(Only::LastPhase) => self.scenario(*seed).last_phase.is_some(),
            Some(Only::FurtherClients) => self.scenario(*seed).has_further_clients,
        };
        (first..).filter(is_wanted).take(self.seeds as usize).collect()
    }
}

/// The first seed of a batch that starts at this time since 1970. It counts nanoseconds, so that batches that start in
/// the same second run different seeds.
fn first_seed(since: Duration) -> u64 {
    since.as_nanos() as u64
}

/// The tests of this module.
pub const TESTS: &[Test] =
    &[("arguments::batches_in_one_second_differ", batches_in_one_second_differ)];

fn batches_in_one_second_differ() {
    let first = |millis: u64| first_seed(Duration::from_millis(1_800_000_000_000 + millis));
    assert!(first(1) >= first(0) + SEEDS, "{} and {}", first(0), first(1));
}
