//! Records the events that were sent to a store, and its answers with their times.

use std::{
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use uuid::Uuid;

/// One event that was sent.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The stream of the event.
    pub stream: String,
    /// The id of the event.
    pub id: Uuid,
    /// The acknowledgement, if the store has sent one.
    pub acknowledged: Option<Acknowledged>,
}

/// The acknowledgement of an append of one event.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledged {
    /// The time of the acknowledgement.
    pub at: Instant,
    /// The event's version in its stream.
    pub version: u64,
    /// The event's position in the store.
    pub position: u64,
}

/// The numbers of sent and acknowledged events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events sent.
    pub written: u64,
    /// Events the store acknowledged.
    pub acknowledged: u64,
}

/// The record of all events of a run. Several writers can share it.
#[derive(Debug, Default)]
pub struct Ledger {
    entries: Mutex<Vec<Entry>>,
    first_error: OnceLock<String>,
    awaited_at: Mutex<Option<Instant>>,
}

impl Ledger {
    /// Records an event before it is sent. Returns the index of its entry.
    pub fn sent(&self, stream: &str, id: Uuid) -> usize {
        let mut entries = self.entries();
        entries.push(Entry { stream: stream.to_owned(), id, acknowledged: None });
        entries.len() - 1
    }

    /// Records the acknowledgement of an entry, with the current time.
    pub fn acknowledged(&self, entry: usize, version: u64, position: u64) {
        let at = Instant::now();
        self.entries()[entry].acknowledged = Some(Acknowledged { at, version, position });
    }

    /// Records that a call has failed, although the client has retried it until its deadline.
    pub fn failed(&self, error: String) {
        self.first_error.get_or_init(|| error);
    }

    /// The error of the first failed call.
    #[must_use]
    pub fn first_error(&self) -> Option<&str> {
        self.first_error.get().map(String::as_str)
    }

    /// The current numbers of sent and acknowledged events.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let entries = self.entries();
        Counts {
            written: entries.len() as u64,
            acknowledged: entries.iter().filter(|it| it.acknowledged.is_some()).count() as u64,
        }
    }

    /// Records that a test waits for acknowledgements now.
    pub fn mark_awaited(&self) {
        *self.awaited_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// The time since the last [`Self::mark_awaited`].
    #[must_use]
    pub fn since_awaited(&self) -> Option<Duration> {
        self.awaited_at.lock().unwrap_or_else(PoisonError::into_inner).map(|at| at.elapsed())
    }

    /// A copy of all entries, in the order they were sent.
    #[must_use]
    pub fn snapshot(&self) -> Vec<Entry> {
        self.entries().clone()
    }

    /// The longest time between two consecutive acknowledgements that overlaps the time between `from` and `to`.
    #[must_use]
    pub fn longest_append_gap(&self, from: Instant, to: Instant) -> Duration {
        let mut answers: Vec<Instant> =
            self.entries().iter().filter_map(|it| it.acknowledged.map(|it| it.at)).collect();
        answers.sort_unstable();
        answers
            .windows(2)
            .filter(|pair| pair[1] > from && pair[0] < to)
            .map(|pair| pair[1] - pair[0])
            .max()
            .unwrap_or_default()
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        // A panic cannot leave an incomplete entry in the list.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_append_gap_overlaps_the_requested_time() {
        let ledger = Ledger::default();
        let start = Instant::now();
        for second in [0, 10, 11, 15, 16] {
            let entry = ledger.sent("s", Uuid::now_v7());
            ledger.acknowledged(entry, 0, 0);
            ledger.entries()[entry].acknowledged.as_mut().unwrap().at =
                start + Duration::from_secs(second);
        }
        let between = |from, to| {
            ledger.longest_append_gap(
                start + Duration::from_secs(from),
                start + Duration::from_secs(to),
            )
        };
        assert_eq!(between(10, 20), Duration::from_secs(4));
        assert_eq!(between(5, 20), Duration::from_secs(10));
        assert_eq!(between(12, 12), Duration::ZERO + Duration::from_secs(4));
        assert_eq!(between(20, 30), Duration::ZERO);
    }
}
