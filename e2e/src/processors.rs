//! Delays tests while the processors are busy. On an overloaded machine, heartbeats time out and operators lose their
//! lease. So a slow or busy machine runs fewer tests at a time, down to one.

use std::{
    fs,
    sync::{Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

/// The time over which the load is measured.
const SAMPLE: Duration = Duration::from_secs(3);

/// The number of idle processors that a further test needs.
const IDLE_MIN: f64 = 0.5;

/// The unit of the times in `/proc/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The processors of this machine, and the tests that use them.
#[derive(Debug, Default)]
pub struct Processors {
    /// One test measures at a time, so that its sample includes the load of the test before it.
    measuring: Mutex<()>,
    users: Mutex<usize>,
    released: Condvar,
}

/// Counts a test as running until it is dropped.
#[derive(Debug)]
pub struct Reservation<'a>(&'a Processors);

impl Processors {
    /// Blocks until no other test runs, or until enough processors are idle.
    pub fn reserve(&self) -> Reservation<'_> {
        let _measuring = self.measuring.lock().unwrap_or_else(PoisonError::into_inner);
        let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        while *users > 0 {
            let (begun, before) = (Instant::now(), idle_seconds());
            let waited = self.released.wait_timeout_while(users, SAMPLE, |users| *users > 0);
            users = waited.unwrap_or_else(PoisonError::into_inner).0;
            let idle = idle_seconds().zip(before).map(|(now, before)| now - before);
            if idle.is_some_and(|idle| idle >= IDLE_MIN * begun.elapsed().as_secs_f64()) {
                break;
            }
        }
        *users += 1;
        Reservation(self)
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *self.0.users.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        self.0.released.notify_all();
    }
}

/// The time in which processors were idle, waited for a disk, or ran processes of low priority, such as the simulation.
fn idle_seconds() -> Option<f64> {
    let statistics = fs::read_to_string("/proc/stat").ok()?;
    // The line begins with `cpu` and the times `user`, `nice`, `system`, `idle` and `iowait`.
    let time = |column| statistics.split_whitespace().nth(column)?.parse::<f64>().ok();
    let ticks: Option<f64> = [2, 4, 5].into_iter().map(time).sum();
    Some(ticks? / TICKS_PER_SECOND)
}
