//! Counts the events for which an expression of a filter cannot be evaluated, so that an answer can report them.

use parking_lot::Mutex;
use reckon_api::v1;

use crate::engine::RecordedEvent;

/// Why an expression cannot be evaluated for an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    MissingField,
    Other,
}

/// The failures of a read that moves in one direction.
#[derive(Debug, Default)]
pub(super) struct Failures(Mutex<Tally>);

#[derive(Debug, Default)]
struct Tally {
    unreported: Option<v1::FilterFailures>,
    /// The lowest and the highest position of all failures. A read examines events again after a full page.
    counted: Option<(u64, u64)>,
    /// The number of all failures whose event has erased data.
    erased: u64,
}

impl Failures {
    pub fn count(&self, event: &RecordedEvent, failure: Failure) {
        let position = event.position;
        let mut tally = self.0.lock();
        tally.counted = Some(match tally.counted {
            Some((lowest, highest)) if (lowest..=highest).contains(&position) => return,
            Some((lowest, highest)) => (lowest.min(position), highest.max(position)),
            None => (position, position),
        });
        tally.erased += u64::from(event.is_erased());
        let first = v1::FilterFailures { first_position: position, ..Default::default() };
        let unreported = tally.unreported.get_or_insert(first);
        unreported.events += 1;
        unreported.missing_fields += u64::from(failure == Failure::MissingField);
    }

    pub fn erased(&self) -> u64 {
        self.0.lock().erased
    }

    pub fn peek(&self) -> Option<v1::FilterFailures> {
        self.0.lock().unreported
    }

    pub fn take(&self) -> Option<v1::FilterFailures> {
        self.0.lock().unreported.take()
    }
}
