//! Runs many seeds, each in its own process, and prints their figures.

use std::collections::{BTreeMap, VecDeque};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, bail};
use libtest_mimic::Failed;
use parking_lot::Mutex;

use crate::arguments::{Arguments, Only};
use crate::data::Effect;
use crate::delivery::Counts;
use crate::one::{REPORT, print_line};
use crate::run::Report;

/// The number of seeds in a batch that run twice, to compare their traces.
const REPEATED_SEEDS: usize = 3;
/// In a batch with this number of seeds, retention rules must remove events, and each [`Effect`] must occur.
const EFFECT_SEEDS_MIN: usize = 100;
/// The number of error lines that are printed for a failed seed.
const ERROR_LINES: usize = 40;

/// The report of a seed, and the standard error of its process.
type RunResult = anyhow::Result<(Report, String)>;

/// Runs all seeds. Fails when one of them fails.
pub fn run(arguments: &Arguments) -> Result<(), Failed> {
    let seeds = arguments.all_seeds();
    print_line(format!("{} seeds from {}", seeds.len(), seeds[0]));
    let mut totals = Totals::default();
    for (seed, ran) in start_seeds(arguments, &seeds, REPEATED_SEEDS) {
        match ran {
            Ok((report, errors)) => {
                totals.add(&report);
                print_report(arguments, &report, &errors);
            }
            Err(error) => {
                totals.failed.push(seed);
                print_line(format!(
                    "seed {seed} FAILED: {error:#}\n  replay: {}",
                    arguments.replay(seed)
                ));
            }
        }
    }
    totals.print();
    if totals.failed.is_empty() {
        let needs_effects =
            seeds.len() >= EFFECT_SEEDS_MIN && matches!(arguments.only, None | Some(Only::Data));
        if needs_effects && totals.expired == 0 {
            return Err("retention rules removed no event in any seed".into());
        }
        let missing = Effect::ALL.into_iter().find(|(effect, _)| totals.count_of(*effect) == 0);
        if needs_effects && let Some((_, name)) = missing {
            return Err(format!("no seed had {name}").into());
        }
        return Ok(());
    }
    Err(format!("seeds that failed: {:?}", totals.failed).into())
}

/// Runs seeds until one catches the planted bug. Fails when none does.
pub fn find_planted_bug(arguments: &Arguments) -> Result<(), Failed> {
    let seeds = arguments.all_seeds();
    let name = arguments.bug.map_or("none", |bug| bug.name());
    for (place, (seed, ran)) in start_seeds(arguments, &seeds, 0).into_iter().enumerate() {
        let (report, _) = ran?;
        let Some((check, what)) = report.violations.first() else { continue };
        let mut checks: Vec<_> = report.violations.iter().map(|(check, _)| check).collect();
        checks.sort_unstable();
        checks.dedup();
        print_line(format!("{name} was caught by {checks:?} after {} seeds", place + 1));
        print_line(format!("  seed {seed}: {check}: {what}\n  replay: {}", arguments.replay(seed)));
        return Ok(());
    }
    Err(format!("{name} was not caught by {} seeds", seeds.len()).into())
}

/// Runs seeds in `jobs` parallel processes, and the first `twice` seeds twice.
fn start_seeds(
    arguments: &Arguments,
    seeds: &[u64],
    twice: usize,
) -> mpsc::Receiver<(u64, RunResult)> {
    let queue: VecDeque<_> = seeds.iter().copied().enumerate().collect();
    let queue = Arc::new(Mutex::new(queue));
    let (results, ended) = mpsc::sync_channel(0);
    for _ in 0..arguments.jobs {
        let (queue, results, arguments) = (Arc::clone(&queue), results.clone(), arguments.clone());
        thread::spawn(move || {
            loop {
                let Some((place, seed)) = queue.lock().pop_front() else { return };
                let ran = run_seed(&arguments, seed).and_then(|(mut report, errors)| {
                    if place < twice {
                        compare_traces(&mut report, &run_seed(&arguments, seed)?.0);
                    }
                    Ok((report, errors))
                });
                if results.send((seed, ran)).is_err() {
                    // The receiver needs no more results.
                    return;
                }
            }
        });
    }
    ended
}

/// Runs one seed in a new process.
fn run_seed(arguments: &Arguments, seed: u64) -> RunResult {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--here").args(arguments.arguments_for(seed));
    let output = command.stdin(Stdio::null()).output().context("start the process of a seed")?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    let text = String::from_utf8_lossy(&output.stdout);
    let Some(report) = text.lines().rev().find_map(|line| line.strip_prefix(REPORT)) else {
        bail!("the process ended with {} and without a report\n{text}{errors}", output.status);
    };
    Ok((serde_json::from_str(report)?, errors))
}

/// Adds a violation when two runs of one seed have different traces.
fn compare_traces(report: &mut Report, again: &Report) {
    report.runs += 1;
    if (again.trace, again.trace_events) != (report.trace, report.trace_events) {
        let what = format!(
            "{} events with hash {:x}, then {} events with hash {:x}",
            report.trace_events, report.trace, again.trace_events, again.trace
        );
        report.violations.push(("same-trace".to_owned(), what));
    }
}

/// Prints the report of a seed.
fn print_report(arguments: &Arguments, report: &Report, errors: &str) {
    let seed = report.seed;
    if report.violations.is_empty() {
        print_line(format!(
            "seed {seed} ok: {} operations ({} unknown), {} events, {} expired, {} deliveries, {} seals, {} faults, \
             {} s, recovered in {} ms",
            report.operations,
            report.unknown,
            report.events,
            report.expired,
            report.deliveries.delivered + report.deliveries.followed,
            report.seals,
            report.faults.values().sum::<u64>(),
            report.simulated_ms / 1000,
            report.recovery_ms,
        ));
        return;
    }
    print_line(format!("seed {seed} FAILED"));
    for (check, what) in report.violations.iter().take(10) {
        print_line(format!("  {check}: {what}"));
    }
    print_line(format!("  faults: {:?}", report.faults));
    let lines: Vec<_> = errors.lines().collect();
    for line in &lines[lines.len().saturating_sub(ERROR_LINES)..] {
        print_line(format!("  | {line}"));
    }
    print_line(format!("  replay: {}", arguments.replay(seed)));
}

/// The figures of a batch.
#[derive(Debug, Default)]
struct Totals {
    passed: usize,
    failed: Vec<u64>,
    twice: usize,
    simulated_ms: u64,
    faults: BTreeMap<String, u64>,
    operations: usize,
    unknown: usize,
    reads: usize,
    checked_appends: usize,
    events: usize,
    undecided: usize,
    seals: u64,
    expired: u64,
    recovery_ms_max: u64,
    deliveries: Counts,
    effects: BTreeMap<Effect, usize>,
}

impl Totals {
    fn add(&mut self, report: &Report) {
        if report.violations.is_empty() {
            self.passed += 1;
        } else {
            self.failed.push(report.seed);
        }
        for (kind, count) in &report.faults {
            *self.faults.entry(kind.clone()).or_default() += count;
        }
        self.twice += usize::from(report.runs > 0);
        self.simulated_ms += report.simulated_ms;
        self.operations += report.operations;
        self.unknown += report.unknown;
        self.reads += report.reads;
        self.checked_appends += report.checked_appends;
        self.events += report.events;
        self.undecided += report.undecided;
        self.seals += report.seals;
        self.expired += report.expired;
        self.recovery_ms_max = self.recovery_ms_max.max(report.recovery_ms);
        self.deliveries.add(&report.deliveries);
        for (effect, count) in &report.effects {
            *self.effects.entry(*effect).or_default() += count;
        }
    }

    fn count_of(&self, effect: Effect) -> usize {
        self.effects.get(&effect).copied().unwrap_or_default()
    }

    fn print(&self) {
        let seeds = self.passed + self.failed.len();
        print_line(format!(
            "\n{seeds} seeds ({} passed, {} ran twice), {:.2} simulated hours",
            self.passed,
            self.twice,
            Duration::from_millis(self.simulated_ms).as_secs_f64() / 3_600.0,
        ));
        print_line(format!(
            "{} operations checked ({} of unknown outcome, {} reads), {} events, {} seals",
            self.operations, self.unknown, self.reads, self.events, self.seals,
        ));
        print_line(format!(
            "slowest recovery {} ms; {} undecided searches for an order",
            self.recovery_ms_max, self.undecided,
        ));
        print_line(format!("{} checked appends were acknowledged", self.checked_appends));
        print_line(format!("retention rules removed {} events", self.expired));
        for (effect, name) in Effect::ALL {
            print_line(format!("{} {name}", self.count_of(effect)));
        }
        let it = &self.deliveries;
        print_line(format!(
            "{} consumer calls received {} events, {} of them redelivered and {} replayed; {} resets; \
             followers received {} events",
            it.consumers, it.delivered, it.redelivered, it.replayed, it.resets, it.followed,
        ));
        print_line(format!("{} faults:", self.faults.values().sum::<u64>()));
        for (kind, count) in &self.faults {
            print_line(format!("  {count:>6} {kind}"));
        }
    }
}
