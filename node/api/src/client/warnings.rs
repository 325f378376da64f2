//! Logs problems that can occur for each event or call.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// An equal warning is repeated after this time, or after this many other ones.
const INTERVAL: Duration = Duration::from_mins(1);
const REMEMBERED_MAX: usize = 1_000;

static LOGGED_AT: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

pub(super) fn warn_throttled(problem: &str, cause: &dyn Display) {
    let mut logged_at = LOGGED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    if logged_at.get(problem).is_some_and(|at| at.elapsed() < INTERVAL) {
        return;
    }
    if logged_at.len() >= REMEMBERED_MAX {
        logged_at.clear();
    }
    logged_at.insert(problem.to_owned(), Instant::now());
    drop(logged_at);
    tracing::warn!("{problem} ({cause})");
}
