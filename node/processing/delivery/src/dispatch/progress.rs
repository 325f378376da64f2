//! The report of a subscription: its progress, and the events that were parked, dropped and replayed since the last
//! report.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckon_base::limits::SUBSCRIPTION_PENDING_MAX;
use reckon_engine::engine::{Dropped, Pending, Progress};

use super::{Dispatch, Key, Offered};

/// An event that is not delivered again until it is replayed.
#[derive(Debug, Clone)]
pub struct ParkedEvent<E> {
    pub position: u64,
    pub key: Key,
    pub event: E,
    pub reason: String,
    /// The number of times that it has reached a handler.
    pub attempts: u32,
    /// Whether later events of the same key are held behind it.
    pub holds_key: bool,
}

/// What happened since the last report.
#[derive(Debug, Clone)]
pub struct Reported<E> {
    pub progress: Progress,
    pub parked: Vec<ParkedEvent<E>>,
    pub dropped: Vec<Dropped>,
    pub replayed: BTreeSet<u64>,
}

impl<E: Clone> Dispatch<E> {
    /// Parks an event that was never offered, because the selector could not decide about it.
    pub fn park_unoffered(&mut self, position: u64, key: Key, event: E, reason: String) {
        self.done_to = self.done_to.max(position + 1);
        self.stop_resuming(&key);
        self.park_event(position, key, event, 0, reason);
    }

    pub(super) fn park_event(
        &mut self,
        position: u64,
        key: Key,
        event: E,
        attempts: u32,
        reason: String,
    ) {
        self.counters.parked += 1;
        let holds_key = self.settings.hold_key;
        if holds_key {
            *self.held.entry(Arc::clone(&key)).or_default() += 1;
        }
        self.parked.push(ParkedEvent { position, key, event, reason, attempts, holds_key });
    }

    /// The progress of the subscription: a position below which all events are processed, except for a list of
    /// unfinished ones. So no processed event is delivered again, unless more than [`SUBSCRIPTION_PENDING_MAX`]
    /// unfinished events are before it.
    pub fn progress(&self) -> Progress {
        let unfinished = self.entries.iter().filter(|(_, entry)| !entry.replayed);
        #[cfg(feature = "planted-bugs")]
        let unfinished = unfinished.filter(|(_, entry)| {
            use reckon_base::planted::{Planted, has};
            !(has(Planted::InFlightIsDone) && entry.flight.is_some())
        });
        let mut unfinished = unfinished.peekable();
        let Some(&(&first, _)) = unfinished.peek() else {
            return Progress::upto(self.read_to.max(self.done_to));
        };
        let mut progress = Progress::upto(self.done_to.max(first));
        for (&position, entry) in unfinished {
            if position >= progress.next_position {
                break;
            }
            if progress.pending.len() == SUBSCRIPTION_PENDING_MAX {
                progress.next_position = position;
                break;
            }
            progress.pending.push(Pending { position, failures: entry.failures });
        }
        progress
    }

    /// Creates the next report. It takes the parked, dropped and replayed events: return them with
    /// [`Self::restore_report`] if the report could not be written.
    pub fn report(&mut self) -> Reported<E> {
        self.dropping = false;
        self.finished = 0;
        Reported {
            progress: self.progress(),
            parked: std::mem::take(&mut self.parked),
            dropped: std::mem::take(&mut self.dropped),
            replayed: std::mem::take(&mut self.replayed),
        }
    }

    /// Takes back the content of a report that could not be written.
    pub fn restore_report(&mut self, reported: Reported<E>) {
        let Reported { parked, dropped, replayed, .. } = reported;
        self.parked.splice(0..0, parked);
        self.dropped.splice(0..0, dropped);
        self.replayed.extend(replayed);
        self.finished += 1;
    }

    /// Whether events were parked, dropped or replayed since the last report.
    pub fn has_unreported(&self) -> bool {
        !(self.parked.is_empty() && self.dropped.is_empty() && self.replayed.is_empty())
    }

    /// The number of events that were finished since the last report.
    pub const fn unreported_events(&self) -> u64 {
        self.finished
    }

    /// The number of positions that were read since `written`, if all of their events are finished; otherwise 0.
    pub fn unwritten_positions(&self, written: &Progress) -> u64 {
        if self.entries.is_empty() { self.read_to.saturating_sub(written.next_position) } else { 0 }
    }

    /// Adds a parked event again. `None`: it was removed in the meantime, which finishes its replay.
    pub fn replay(&mut self, position: u64, offered: Option<Offered<E>>) {
        if let Some(offered) = offered {
            // This cannot fail: such events do not count against the buffer.
            let _ = self.offer(Offered { replayed: true, ..offered });
        } else {
            self.replayed.insert(position);
        }
    }

    /// Whether the dispatch has the event as a replay, or has finished the replay and not reported it yet.
    pub fn has_replay(&self, position: u64) -> bool {
        self.entries.get(&position).is_some_and(|entry| entry.replayed)
            || self.replayed.contains(&position)
            || self.parked.iter().any(|parked| parked.position == position)
    }

    /// The parked events that are not reported yet.
    pub fn unreported_parked(&self) -> &[ParkedEvent<E>] {
        &self.parked
    }
}
