//! The dispatcher checks every new record once, and notifies the tasks that are interested in it.

use reckon_base::environment::busy_time;
use reckon_base::limits;
use reckon_engine::engine::StateReader;
use reckon_raft::state_machine::Applied;
use tokio::sync::watch;
use tokio::time::Instant;

use super::Interests;
use super::pace::Pace;
use super::registry::Round;

/// Notifies tasks about every record that is applied from now on. Returns when the member stops applying, after a last
/// notification to all tasks.
pub async fn dispatch(
    interests: Interests,
    reader: StateReader,
    mut applied: watch::Receiver<Applied>,
) {
    let mut next = reader.next_position();
    // Tasks that registered earlier have to read the records that were applied before.
    interests.notify_all();
    let mut pace = Pace::new(Instant::now(), busy_time());
    while applied.changed().await.is_ok() {
        let end = applied.borrow_and_update().next_position;
        let mut round = interests.begin_round();
        while next < end {
            next = find_from(&interests, &reader, next, &mut round);
            if next < end {
                // Other tasks may need this thread.
                tokio::task::yield_now().await;
            }
        }
        // A store under load applies thousands of groups per second. After the pause they are checked together, and
        // each notified task reads their events together.
        let notified = round.finish();
        tokio::time::sleep(pace.pause(Instant::now(), busy_time(), notified)).await;
    }
    interests.notify_all();
}

/// Finds the tasks for some of the records from a position on. Returns the position at which to continue.
fn find_from(interests: &Interests, reader: &StateReader, from: u64, round: &mut Round) -> u64 {
    // Read this before `is_empty`: a task that registers after that check reads the records below this position itself.
    let next_position = reader.next_position();
    if interests.is_empty() {
        return next_position;
    }
    match reader.recent_records(from, limits::NOTIFY_RECORDS_MAX) {
        #[cfg(feature = "planted-bugs")]
        Some(recent)
            if reckon_base::planted::has(reckon_base::planted::Planted::WakeForgotten)
                && recent.next_position.is_multiple_of(2) =>
        {
            recent.next_position.max(from + 1)
        }
        Some(recent) if !recent.records.is_empty() => {
            interests.find(&recent, round);
            recent.next_position
        }
        Some(_) => next_position,
        // The records are no longer in memory: a seal or a snapshot installation was faster than the dispatcher.
        None => {
            interests.notify_all();
            next_position
        }
    }
}
