//! Asks PostgreSQL, on another connection, why an answer is late.
//!
//! A timeout cannot tell a lost connection from a slow trigger or a lock. The first needs a new connection, and the
//! others a report. Only the watchdog ends silent sessions: its own, and those of other sinks of the schema.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Sink;
use super::activity::{self, Activity, Session};
use super::database::{Database, silent};
use crate::limits::{
    DATABASE_TIMEOUT, HOLDER_SILENCE_MAX, TRANSFER_TIME_MAX, UNSEEN_TIME_FIRST, WATCHDOG_INTERVAL,
};
use crate::problem::{Cause, Problem};
use crate::status::Part;

/// The purpose of watched statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Events,
    /// The eraser reads its state.
    Poll,
    Erasure,
    /// A rebuild has the lock of the schema.
    Switch,
    /// It may take long, or its cause is reported already.
    Background,
}

/// The last activity of a session, and when it was first seen.
#[derive(Debug, Default)]
pub struct Observations(Option<(Activity, Instant)>);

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
        match work {
            Work::Events => self.status.set_problem(Part::SlowEvents, None),
            Work::Switch => self.status.set_problem(Part::SlowSwitch, None),
            Work::Poll | Work::Erasure | Work::Background => {}
        }
        done
    }

    async fn detect_loss(&self, database: &Database, work: Work) -> Problem {
        let mut started = Instant::now();
        let mut last_seen = started;
        let mut observations = Observations::default();
        loop {
            sleep(WATCHDOG_INTERVAL).await;
            let examining =
                timeout(DATABASE_TIMEOUT, Box::pin(self.examine(database.id, &mut observations)));
            let delay = match examining
                .await
                .unwrap_or_else(|_elapsed| Err(silent(DATABASE_TIMEOUT)))
            {
                Ok(None) => {
                    return Cause::DatabaseUnavailable
                        .with("a connection to PostgreSQL no longer transmits");
                }
                Ok(Some(activity)) => {
                    last_seen = Instant::now();
                    self.unseen_max.set(UNSEEN_TIME_FIRST);
                    activity.describe_delay()
                }
                Err(problem) if give_up(work, last_seen.elapsed(), &self.unseen_max) => {
                    return problem;
                }
                Err(problem) => Some(format!("its examination has failed: {}", problem.message)),
            };
            match delay {
                None => started = Instant::now(),
                Some(delay) if started.elapsed() >= self.options.slow_after() => {
                    self.report_delay(work, &delay);
                }
                Some(_) => {}
            }
        }
    }

    /// Ends the silent sessions. Returns the activity of the connection `id`, unless it is one of them.
    async fn examine(
        &self,
        id: u32,
        observations: &mut Observations,
    ) -> Result<Option<Activity>, Problem> {
        let examiner = self.connect().await?;
        let (own, others) = activity::read(&examiner, id).await?;
        for session in self.find_silent(others, own.pid) {
            session.end(&examiner).await?;
        }
        if observations.show_loss(own.activity.clone(), Instant::now(), WATCHDOG_INTERVAL) {
            return own.end(&examiner).await.map(|()| None);
        }
        Ok(Some(own.activity))
    }

    fn find_silent(&self, mut sessions: Vec<Session>, own_pid: i32) -> Vec<Session> {
        let mut holders = self.holders.borrow_mut();
        holders.retain(|&pid, _| pid == own_pid || sessions.iter().any(|it| it.pid == pid));
        sessions.retain(|Session { pid, activity }| {
            holders.entry(*pid).or_default().show_loss(
                activity.clone(),
                Instant::now(),
                HOLDER_SILENCE_MAX,
            )
        });
        sessions
    }

    fn report_delay(&self, work: Work, delay: &str) {
        let (part, cause, what) = match work {
            Work::Events => (Part::SlowEvents, Cause::DatabaseUnavailable, "a write"),
            Work::Poll => {
                (Part::Erasures, Cause::DatabaseUnavailable, "a read of the sink's tables")
            }
            Work::Erasure => (Part::Erasures, Cause::ErasureIncomplete, "an erasure"),
            Work::Switch => {
                (Part::SlowSwitch, Cause::DatabaseUnavailable, "the begin or end of a rebuild")
            }
            Work::Background => return,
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
    /// Whether the server keeps waiting for the sink.
    fn show_loss(&mut self, activity: Activity, now: Instant, idle_max: Duration) -> bool {
        self.0.take_if(|(last, _)| *last != activity);
        match self.0.get_or_insert((activity, now)) {
            (Activity::Idle { .. }, since) => now - *since >= idle_max,
            (Activity::Transferring { .. }, since) => now - *since >= TRANSFER_TIME_MAX,
            (
                Activity::Queued
                | Activity::Blocked { .. }
                | Activity::Replicating
                | Activity::Running,
                _,
            ) => false,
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
            assert!(!observations.show_loss(first, start, WATCHDOG_INTERVAL));
            let later = start + Duration::from_secs(after_s);
            assert_eq!(
                observations.show_loss(second, later, WATCHDOG_INTERVAL),
                is_lost,
                "{observations:?}"
            );
        }
    }
}
