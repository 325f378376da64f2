//! Checks that a request or the retention rules permit each scavenge.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Violation;
use super::known::Order;
use crate::history::{Action, History, Notice, Operation, Outcome, Seen};
use crate::retention::EXEMPT_STREAM;

/// A scavenge of one stream that no answer reports. Its cause is a retention rule or a request of unknown outcome.
#[derive(Debug)]
pub(super) struct Unacknowledged<'o> {
    pub notice: &'o Notice,
    /// The number of removed events.
    pub events: u64,
    /// The last start of an append that precedes the notice.
    pub earliest: Duration,
    /// The first end of an append that follows the notice.
    pub latest: Duration,
}

/// Returns the violations, and the number of events that only the rules can have removed. `events_min`: the number of
/// events that all rules keep in a stream; `None`: the run has no rules.
pub fn check(
    history: &History,
    contents: &[Seen],
    events_min: Option<u64>,
) -> (Vec<Violation>, u64) {
    let operations = history.operations();
    // `order::check` reports the contradictions.
    let order = Order::new(&operations, contents, &[], &mut Vec::new());
    let (mut violations, mut expired) = (Vec::new(), 0);
    for found in unacknowledged_scavenges(&order, &operations) {
        if operations.iter().any(|operation| may_have_caused(operation, &found)) {
            continue;
        }
        let notice = found.notice;
        if notice.stream != EXEMPT_STREAM && events_min.is_some_and(|min| notice.remaining >= min) {
            expired += found.events;
        } else {
            let what = format!("no request or rule permits {notice:?}; rules keep {events_min:?}");
            violations.push(Violation::new("scavenges-are-permitted", what));
        }
    }
    (violations, expired)
}

/// The scavenges that only their notices report.
pub(super) fn unacknowledged_scavenges<'o>(
    order: &'o Order<'_>,
    operations: &[Operation],
) -> Vec<Unacknowledged<'o>> {
    let mut first_versions: BTreeMap<&str, u64> = BTreeMap::new();
    let mut found = Vec::new();
    for (position, notices) in &order.notices {
        for notice in notices {
            let before = first_versions.insert(notice.stream.as_str(), notice.first_version);
            if notice.is_scavenge && !operations.iter().any(|it| acknowledges(it, notice)) {
                let events = notice.first_version.saturating_sub(before.unwrap_or_default());
                let (earliest, latest) = time_bounds(*position, operations);
                found.push(Unacknowledged { notice, events, earliest, latest });
            }
        }
    }
    found
}

fn acknowledges(operation: &Operation, notice: &Notice) -> bool {
    let Action::Scavenge { stream, .. } = &operation.action else { return false };
    let reported = Outcome::Scavenged { first_version: Some(notice.first_version) };
    *stream == notice.stream && operation.outcome == reported
}

fn may_have_caused(operation: &Operation, found: &Unacknowledged<'_>) -> bool {
    let Action::Scavenge { stream, before } = &operation.action else { return false };
    operation.outcome == Outcome::Unknown
        && operation.invoked <= found.latest
        && *stream == found.notice.stream
        && *before >= found.notice.first_version
}

/// The times between which the event at a position was committed.
fn time_bounds(position: u64, operations: &[Operation]) -> (Duration, Duration) {
    let (mut earliest, mut latest) = (Duration::ZERO, Duration::MAX);
    for operation in operations {
        let Outcome::Appended { first, .. } = &operation.outcome else { continue };
        if *first < position {
            earliest = earliest.max(operation.invoked);
        } else if let Some(completed) = operation.completed {
            latest = latest.min(completed);
        }
    }
    (earliest, latest)
}
