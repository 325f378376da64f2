//! Asks PostgreSQL, on another connection, why an answer is late.
//!
//! A timeout cannot tell a lost connection from a slow trigger or a lock. The first needs a new connection, and the
//! others a report.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Sink;
use super::activity::{self, Activity};
use super::database::{Database, silent};
use crate::limits::{DATABASE_TIMEOUT, TRANSFER_TIME_MAX, UNSEEN_TIME_FIRST, WATCHDOG_INTERVAL};
use crate::problem::{Cause, Problem};
use crate::status::Part;

/// The purpose of watched statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Events,
    /// The eraser reads its state.
    Poll,
    Erasure,
    /// Its failed erasure is reported already.
    Retry,
}

/// The last activity of a session, and when it was first seen.
#[derive(Debug, Default)]
struct Observations(Option<(Activity, Instant)>);

impl Sink<'_> {
    /// Runs `statements`, which must wait only for this connection. Fails if it is lost.
    pub(super) async fn watch<T, E: From<Problem>>(
        &self,
        database: &Database,
        work: Work,
        statements: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let done = tokio::select! {
            biased;
            done = statements => done,
            lost = self.detect_loss(database, work) => Err(lost.into()),
        };
        // The eraser replaces its problem after each round.
        if work == Work::Events {
            self.status.set_problem(Part::SlowEvents, None);
        }
        done
    }

    async fn detect_loss(&self, database: &Database, work: Work) -> Problem {
        let (started, mut observations) = (Instant::now(), Observations::default());
        let mut last_seen = started;
        loop {
            sleep(WATCHDOG_INTERVAL).await;
            let delay = match Box::pin(self.examine(database)).await {
                Ok(activity) => {
                    last_seen = Instant::now();
                    self.unseen_max.set(UNSEEN_TIME_FIRST);
                    let delay = activity.describe_delay();
                    if observations.show_loss(activity, last_seen) {
                        return Cause::DatabaseUnavailable
                            .with("a connection to PostgreSQL no longer transmits");
                    }
                    delay
                }
                Err(problem) if give_up(work, last_seen.elapsed(), &self.unseen_max) => {
                    return problem;
                }
                Err(problem) => format!("its examination has failed: {}", problem.message),
            };
            if started.elapsed() >= self.options.slow_after() {
                self.report_delay(work, &delay);
            }
        }
    }

    async fn examine(&self, database: &Database) -> Result<Activity, Problem> {
        let reading = async { activity::read(&self.connect().await?, database.id).await };
        timeout(DATABASE_TIMEOUT, reading).await.map_err(|_elapsed| silent(DATABASE_TIMEOUT))?
    }

    fn report_delay(&self, work: Work, delay: &str) {
        let (part, cause, what) = match work {
            Work::Events => (Part::SlowEvents, Cause::DatabaseUnavailable, "a write"),
            Work::Poll => {
                (Part::Erasures, Cause::DatabaseUnavailable, "a read of the sink's tables")
            }
            Work::Erasure => (Part::Erasures, Cause::ErasureIncomplete, "an erasure"),
            Work::Retry => return,
        };
        let message =
            format!("{what} takes more than {} s; {delay}", self.options.slow_after().as_secs());
        self.status.set_problem(part, Some(cause.with(message)));
    }
}

/// Whether to end a connection that could not be examined for this time. It may be lost and have the last slot of
/// the role, or be slow, so the next one gets more time.
fn give_up(work: Work, unseen: Duration, unseen_max: &Cell<Duration>) -> bool {
    if work == Work::Poll {
        return unseen >= DATABASE_TIMEOUT;
    }
    let is_due = unseen >= unseen_max.get();
    if is_due {
        unseen_max.set(2 * unseen);
    }
    is_due
}

impl Observations {
    /// Whether the server keeps waiting for the sink, which waits for the server.
    fn show_loss(&mut self, activity: Activity, now: Instant) -> bool {
        self.0.take_if(|(last, _)| *last != activity);
        match self.0.get_or_insert((activity, now)) {
            (Activity::Idle { .. }, since) => now - *since >= WATCHDOG_INTERVAL,
            (Activity::Transferring { .. }, since) => now - *since >= TRANSFER_TIME_MAX,
            (Activity::Blocked { .. } | Activity::Replicating | Activity::Running, _) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_write_without_examination_gets_more_time() {
        let unseen_max = Cell::new(UNSEEN_TIME_FIRST);
        for (work, unseen_s, is_ended) in [
            (Work::Events, 29, false),
            (Work::Events, 30, true),
            (Work::Poll, 9, false),
            (Work::Poll, 10, true),
            (Work::Events, 59, false),
            (Work::Events, 60, true),
        ] {
            assert_eq!(
                give_up(work, Duration::from_secs(unseen_s), &unseen_max),
                is_ended,
                "{unseen_s} s"
            );
        }
    }

    #[test]
    fn only_a_session_without_progress_is_lost() {
        let idle = |mark: &str| Activity::Idle { mark: mark.into() };
        let copy = |mark: &str| Activity::Transferring { mark: mark.into() };
        for (first, second, after_s, is_lost) in [
            (idle("a"), idle("a"), 2, true),
            (idle("a"), idle("b"), 60, false),
            (copy("a"), copy("a"), 14, false),
            (copy("a"), copy("a"), 15, true),
            (copy("a"), copy("b"), 60, false),
            (Activity::Running, idle("a"), 60, false),
            (Activity::Running, Activity::Running, 60, false),
        ] {
            let (mut observations, start) = (Observations::default(), Instant::now());
            assert!(!observations.show_loss(first, start));
            let later = start + Duration::from_secs(after_s);
            assert_eq!(observations.show_loss(second, later), is_lost, "{observations:?}");
        }
    }
}
