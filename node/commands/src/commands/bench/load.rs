//! Starts the operations of a workload, in a closed or an open loop.
//!
//! In a closed loop, each client starts its next operation when the last one has ended. In an open loop, operations
//! start at a fixed rate.
//!
//! In an open loop, the latency counts from the time at which the operation was due, even if no client was free then.
//! So a pause of the store is measured by all operations that were due in it. A closed loop does not measure them
//! ("coordinated omission"; Gil Tene, "How NOT to Measure Latency").

use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use reckon_api::Reason;
use reckon_api::client::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::report::{Report, print_progress};
use super::tally::{Recorder, Tally};
use crate::failure::Failure;
use crate::output::Output;

/// The default number of clients in an open loop. It exceeds what a store processes at the same time, so that
/// operations can start when they are due.
const OPEN_LOOP_CLIENTS: u32 = 4096;
const CLOSED_LOOP_CLIENTS: u32 = 64;

/// Options of the load.
#[derive(Debug, clap::Args)]
pub struct LoadArgs {
    /// The number of clients. Each waits for the answer to its last operation [default: 64, with --rate 4096].
    #[arg(long)]
    clients: Option<NonZeroU32>,
    /// How many seconds to measure.
    #[arg(long, default_value = "10", conflicts_with_all = ["operations", "events"])]
    seconds: NonZeroU32,
    /// Run this many operations instead, without a warm-up.
    #[arg(long)]
    operations: Option<NonZeroU64>,
    /// End when this many events are acknowledged or received, without a warm-up.
    #[arg(long, conflicts_with = "operations")]
    events: Option<NonZeroU64>,
    /// How many seconds to run before the measurement starts.
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    warm_up: u32,
    /// Start this many operations per second, independent of the store's answers. Latencies then count from the time at
    /// which an operation was due, with a precision of one millisecond.
    #[arg(long, value_name = "PER SECOND")]
    rate: Option<NonZeroU64>,
}

/// The start of an operation's latency.
#[derive(Debug, Clone, Copy)]
pub enum Since {
    /// The time at which the operation was due.
    Due,
    At(Instant),
}

/// A workload to measure.
pub trait Workload: Send + Sync + 'static {
    /// The names of the workload's kinds of operations. There is at least one.
    const KINDS: &'static [&'static str];

    /// Runs an operation of a client, and counts its events as they are acknowledged or received. Returns the index of
    /// the operation's kind, and the start of its latency.
    fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> impl Future<Output = (usize, Result<Since, Error>)> + Send;
}

impl LoadArgs {
    /// The number of clients.
    pub fn clients(&self) -> u32 {
        let default = if self.rate.is_some() { OPEN_LOOP_CLIENTS } else { CLOSED_LOOP_CLIENTS };
        self.clients.map_or(default, NonZeroU32::get)
    }

    /// Runs the workload and prints the results.
    pub async fn run<W: Workload>(
        &self,
        name: &'static str,
        workload: W,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let clients = self.clients();
        let recorder = Arc::new(Recorder::new(W::KINDS.len()));
        let run = Arc::new(Run {
            workload,
            recorder: Arc::clone(&recorder),
            next: AtomicU64::new(0),
            end: self.operations.map_or(u64::MAX, NonZeroU64::get),
            rate: self.rate.map(NonZeroU64::get),
            started: Instant::now(),
        });
        let mut tasks = JoinSet::new();
        for client in 0..u64::from(clients) {
            tasks.spawn(Arc::clone(&run).client(client));
        }
        let timed = self.operations.is_none() && self.events.is_none();
        if timed {
            let warm = tokio::time::sleep(Duration::from_secs(self.warm_up.into()));
            wait_unless_ended(&mut tasks, warm).await?;
        }
        if timed {
            drop(recorder.take());
        }
        let wanted = self.events.map_or(u64::MAX, NonZeroU64::get);

        let mut intervals = Vec::new();
        let mut total = Tally::new(W::KINDS.len());
        let started = Instant::now();
        let end = started + Duration::from_secs(self.seconds.get().into());
        let mut last = started;
        loop {
            let until = last + INTERVAL;
            let until = if timed { until.min(end) } else { until };
            let interval_ends = async {
                let left = wanted.saturating_sub(total.events);
                tokio::select! {
                    () = tokio::time::sleep_until(until) => {}
                    () = wait_for_events(&recorder, left) => {}
                }
            };
            let all_done = wait_unless_ended(&mut tasks, interval_ends).await?;
            let now = Instant::now();
            let tally = recorder.take();
            print_progress(output, now - started, now - last, &tally)?;
            total.add(&tally);
            intervals.push((now - last, tally));
            last = now;
            if all_done || (timed && now >= end) || total.events >= wanted {
                break;
            }
        }
        // Operations in progress are not part of the result, so do not wait for them.
        tasks.abort_all();
        if total.is_empty()
            && let Some(error) = recorder.last_error()
        {
            return Err(error.into());
        }
        let report = Report::new(name, clients, self.rate.map(NonZeroU64::get), W::KINDS);
        report.print(last - started, &total, &intervals, output)
    }
}

/// The interval of progress lines, and of the intervals in the report.
const INTERVAL: Duration = Duration::from_secs(1);

/// Returns when this many events are counted, with a delay of a few milliseconds.
async fn wait_for_events(recorder: &Recorder, events: u64) {
    while recorder.events().load(Ordering::Relaxed) < events {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Waits for `until`. Returns true if all clients ended before. Fails if a client lacks a right or has panicked.
async fn wait_unless_ended(
    tasks: &mut JoinSet<Result<(), Error>>,
    until: impl Future<Output = ()>,
) -> Result<bool, Failure> {
    tokio::pin!(until);
    loop {
        tokio::select! {
            () = &mut until => return Ok(false),
            ended = tasks.join_next() => match ended {
                None => return Ok(true),
                Some(Ok(ended)) => ended?,
                Some(Err(panic)) => return Err(Failure::usage(format!("a client panicked: {panic}"))),
            },
        }
    }
}

/// The state that all clients share.
struct Run<W> {
    workload: W,
    recorder: Arc<Recorder>,
    /// The number of the next operation.
    next: AtomicU64,
    /// The number after the last operation.
    end: u64,
    rate: Option<u64>,
    started: Instant,
}

impl<W: Workload> Run<W> {
    async fn client(self: Arc<Self>, client: u64) -> Result<(), Error> {
        loop {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number >= self.end {
                return Ok(());
            }
            let due = match self.rate {
                None => Instant::now(),
                Some(rate) => {
                    let due = self.started + delay_until_due(number, rate);
                    tokio::time::sleep_until(due).await;
                    due
                }
            };
            let events = self.recorder.events();
            let (kind, ended) = self.workload.operate(client, number, events).await;
            // Each further operation would be refused too, and fill the audit log.
            if let Err(error) = &ended
                && error.reason() == Some(Reason::InsufficientPermissions)
            {
                return Err(error.clone());
            }
            let failed = ended.is_err();
            let since = match ended {
                Ok(Since::At(moment)) => moment,
                Ok(Since::Due) | Err(_) => due,
            };
            self.recorder.record(client, kind, since.elapsed(), ended.map(|_since| ()));
            if failed {
                // The operation may have failed without waiting. Yield, so that other tasks can run.
                tokio::task::yield_now().await;
            }
        }
    }
}

/// The time at which an operation is due, relative to the start.
fn delay_until_due(number: u64, rate: u64) -> Duration {
    let nanoseconds = u128::from(number) * 1_000_000_000 / u128::from(rate);
    Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_loop_operations_are_evenly_spaced() {
        assert_eq!(delay_until_due(0, 3), Duration::ZERO);
        assert_eq!(delay_until_due(3, 3), Duration::from_secs(1));
        assert_eq!(delay_until_due(1, 4), Duration::from_millis(250));
        assert_eq!(delay_until_due(u64::MAX, 1), Duration::from_nanos(u64::MAX));
    }
}
