//! Checks the order of all events against the answers to clients: no acknowledged event is lost, no event is invented
//! or duplicated, versions have no gaps, append conditions hold, and the order respects real time.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use reckon_api::Reason;

use super::known::{Known, Order};
use super::{Violation, linearizable, reads, retention};
use crate::client::ATTEMPTS;
use crate::history::{
    Action, Condition, Expected, Freshness, History, Operation, Outcome, Part, Removal, Seen,
};
use linearizable::{Step, StepAction, Verdict};

/// Numbers of checked items.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub operations: usize,
    pub unknown: usize,
    pub events: usize,
    pub reads: usize,
    /// Streams whose search for an order ended as undecided.
    pub undecided: usize,
}

/// Checks a history and the deliveries against the final contents.
pub fn check(history: &History, contents: &[Seen], delivered: &[Seen]) -> (Vec<Violation>, Counts) {
    let operations = history.operations();
    let mut violations = Vec::new();
    let order = Order::new(&operations, contents, delivered, &mut violations);
    check_existence(&order, contents, &mut violations);
    check_versions(contents, &mut violations);
    for operation in &operations {
        check_refusal(&order, operation, &mut violations);
        check_atomicity(&order, operation, &mut violations);
        check_condition(&order, operation, &mut violations);
        reads::check(&order, contents, operation, &mut violations);
    }
    check_real_time(&order, &operations, &mut violations);
    let undecided = check_streams(&order, &operations, &mut violations);
    let unknown = |operation: &&Operation| operation.outcome == Outcome::Unknown;
    let read = |operation: &&Operation| {
        matches!(operation.outcome, Outcome::Stream { .. } | Outcome::All { .. })
    };
    let counts = Counts {
        operations: operations.len(),
        unknown: operations.iter().filter(unknown).count(),
        events: contents.len(),
        reads: operations.iter().filter(read).count(),
        undecided,
    };
    (violations, counts)
}

/// Checks that every event that was read or acknowledged still exists, unless it was removed.
fn check_existence(order: &Order, contents: &[Seen], violations: &mut Vec<Violation>) {
    let there: BTreeMap<u64, &Seen> = contents.iter().map(|seen| (seen.position, seen)).collect();
    for (position, known) in &order.at {
        match (there.get(position), order.removal_position(*position, known, u64::MAX)) {
            (None, None) => violations.push(Violation::new(
                "no-acknowledged-loss",
                format!("{known:?} was at position {position} and is missing"),
            )),
            (Some(_), Some(notice)) => violations.push(Violation::new(
                "removed-is-gone",
                format!("{known:?} at {position} was removed at {notice} but still exists"),
            )),
            _ => {}
        }
    }
}

/// Checks that versions have no gaps and that times do not decrease.
fn check_versions(contents: &[Seen], violations: &mut Vec<Violation>) {
    let mut last: BTreeMap<&str, u64> = BTreeMap::new();
    let mut epoch_us = 0;
    for seen in contents {
        if let Some(before) = last.insert(&seen.stream, seen.version)
            && seen.version != before + 1
        {
            violations.push(Violation::new(
                "gapless-versions",
                format!("{} goes from version {before} to {}", seen.stream, seen.version),
            ));
        }
        if seen.epoch_us < epoch_us {
            violations.push(Violation::new(
                "time-never-decreases",
                format!("position {} is older than the previous event", seen.position),
            ));
        }
        epoch_us = seen.epoch_us;
    }
}

/// Checks that the events of a refused append do not exist.
fn check_refusal(order: &Order, operation: &Operation, violations: &mut Vec<Violation>) {
    if let (Action::Append { parts, .. }, Outcome::Refused { reason, .. }) =
        (&operation.action, &operation.outcome)
        && let Some(position) = order.first_position(parts)
    {
        violations.push(Violation::new(
            "refused-is-without-effect",
            format!("an append that was refused with {reason:?} is at position {position}"),
        ));
    }
}

/// Checks that an append has all its events in consecutive positions, or none.
fn check_atomicity(order: &Order, operation: &Operation, violations: &mut Vec<Violation>) {
    let Action::Append { parts, .. } = &operation.action else { return };
    for first in order.first_positions(parts) {
        for (id, position) in parts.iter().flat_map(|part| &part.events).zip(first..) {
            match order.at.get(&position) {
                Some(known) if known.id != *id => violations.push(Violation::new(
                    "appends-are-atomic",
                    format!("{known:?} is at {position}, inside an append that starts at {first}"),
                )),
                // The position is unknown: the event was removed before any read.
                _ => {}
            }
        }
    }
}

/// Checks that no event before the append matches its condition, or that the event named in the refusal does.
fn check_condition(order: &Order, operation: &Operation, violations: &mut Vec<Violation>) {
    let Action::Append { parts, condition: Some(condition) } = &operation.action else { return };
    if let Outcome::Refused { reason: Reason::AppendConditionFailed, position, .. } =
        &operation.outcome
    {
        let matched = position.and_then(|at| order.at.get(&at).map(|known| (at, known)));
        if let Some((at, known)) = matched
            && !matches_condition(order, at, known, condition)
        {
            violations.push(Violation::new(
                "conditions-hold",
                format!("the refusal of {condition:?} names {at}, but {known:?} does not match"),
            ));
        }
        return;
    }
    let Some(first) = order.first_position(parts) else { return };
    let failing = order.at.range(..first).find(|(at, known)| {
        matches_condition(order, **at, known, condition)
            && order.removal_position(**at, known, first).is_none()
    });
    if let Some((at, known)) = failing {
        violations.push(Violation::new(
            "conditions-hold",
            format!("an append with {condition:?} is at {first}, but {known:?} at {at} matches"),
        ));
    }
}

fn matches_condition(order: &Order, at: u64, known: &Known, condition: &Condition) -> bool {
    let tag = order.sent.get(&known.id).and_then(|part| part.tag.as_ref());
    condition.after.is_none_or(|after| at > after) && tag == Some(&condition.tag)
}

/// Checks that an operation precedes all operations that started after its end.
fn check_real_time(order: &Order, operations: &[Operation], violations: &mut Vec<Violation>) {
    // Positions are doubled, so that a read fits between two events.
    let mut placed: Vec<(u64, &Operation, bool)> = Vec::new();
    for operation in operations {
        match (&operation.action, &operation.outcome) {
            (Action::Append { parts, .. }, _) => {
                if let Some(first) = order.first_position(parts) {
                    placed.push((2 * first, operation, true));
                }
            }
            (
                Action::ReadStream { freshness, .. } | Action::ReadAll { freshness, .. },
                Outcome::Stream { next_position, .. } | Outcome::All { next_position, .. },
            ) => {
                let place = (2 * next_position).saturating_sub(1);
                placed.push((place, operation, *freshness == Freshness::Linearizable));
            }
            _ => {}
        }
    }
    placed.sort_by_key(|(place, ..)| *place);
    // The latest start so far. Operations that follow in the order must not have ended before it.
    let mut latest: Option<(Duration, &Operation)> = None;
    for (_, operation, fresh) in placed {
        if let (Some((began, earlier)), Some(ended)) = (latest, operation.completed)
            && ended < began
            && !(is_read(operation) && is_read(earlier))
        {
            violations.push(Violation::new(
                "real-time-order",
                format!(
                    "{operation:?} ended before {earlier:?} started, but follows it in the order"
                ),
            ));
        }
        if fresh && latest.is_none_or(|(began, _)| operation.invoked > began) {
            latest = Some((operation.invoked, operation));
        }
    }
}

const fn is_read(operation: &Operation) -> bool {
    matches!(operation.action, Action::ReadStream { .. } | Action::ReadAll { .. })
}

/// Searches an order for each stream. Returns the number of undecided searches.
fn check_streams(
    order: &Order,
    operations: &[Operation],
    violations: &mut Vec<Violation>,
) -> usize {
    let mut streams: BTreeMap<&str, Vec<Step>> = BTreeMap::new();
    for operation in operations {
        for (stream, completed, action) in steps(order, operation) {
            let step = Step { invoked: operation.invoked, completed, action };
            streams.entry(stream).or_default().push(step);
        }
    }
    for found in retention::unacknowledged_scavenges(order, operations) {
        let action = scavenge(found.notice.first_version);
        let step = Step { invoked: found.earliest, completed: Some(found.latest), action };
        streams.entry(found.notice.stream.as_str()).or_default().push(step);
    }
    let mut undecided = 0;
    for (stream, steps) in streams {
        match linearizable::check(&steps) {
            Verdict::Linearizable => {}
            Verdict::Undecided => undecided += 1,
            Verdict::NotLinearizable => {
                violations.push(Violation::new("linearizable", describe_steps(stream, steps)));
            }
        }
    }
    undecided
}

fn describe_steps(stream: &str, mut steps: Vec<Step>) -> String {
    steps.sort_by_key(|step| step.invoked);
    let mut text =
        format!("no order of the {} operations on {stream} explains the answers:", steps.len());
    for step in steps {
        let _ = write!(text, "\n    {:?} to {:?}: {:?}", step.invoked, step.completed, step.action);
    }
    text
}

/// Splits an operation into one step for each of its streams.
fn steps<'h>(
    order: &Order,
    operation: &'h Operation,
) -> Vec<(&'h str, Option<Duration>, StepAction)> {
    let completed = operation.completed;
    match (&operation.action, &operation.outcome) {
        (Action::Append { parts, .. }, Outcome::Appended { last_versions, .. }) => {
            let versions = last_versions.iter().map(|last| Some(*last));
            let acknowledged =
                parts.iter().zip(versions).map(|(part, last)| append(part, completed, last));
            acknowledged.chain(repeated_appends(order, operation, parts)).collect()
        }
        (Action::Append { parts, .. }, Outcome::Imported) => {
            let last = |part: &Part| part.events.last().and_then(|id| order.version_of(id));
            parts.iter().map(|part| append(part, completed, last(part))).collect()
        }
        (Action::Append { parts: all, .. }, Outcome::Unknown) => {
            let known = order.first_position(all).is_some();
            let parts = all.iter().filter_map(|part| {
                let last = part.events.last().and_then(|id| order.version_of(id));
                // The append took effect at some time, or it may have and was removed before any read, or it did not.
                let completed = known.then_some(Duration::MAX);
                (known || order.hidden_events(&part.stream) > 0)
                    .then(|| append(part, completed, last))
            });
            parts.chain(repeated_appends(order, operation, all)).collect()
        }
        (Action::Append { parts, .. }, Outcome::Refused { reason, actual, .. })
            if parts.len() == 1 =>
        {
            let action = match reason {
                Reason::WrongExpectedVersion => {
                    StepAction::RefusedAppend { expected: parts[0].expected, actual: *actual }
                }
                Reason::StreamTombstoned => StepAction::RefusedTombstoned,
                _ => return Vec::new(),
            };
            vec![(parts[0].stream.as_str(), completed, action)]
        }
        (Action::Delete { .. } | Action::Tombstone { .. } | Action::Truncate { .. }, outcome) => {
            let removed = matches!(outcome, Outcome::Removed { .. });
            let (stream, completed, action) = removal(operation);
            let StepAction::Remove { removal, .. } = action else { return Vec::new() };
            let may_have_removed =
                *outcome == Outcome::Unknown && order.was_removed(stream, removal);
            if removed || may_have_removed { vec![(stream, completed, action)] } else { Vec::new() }
        }
        (Action::Scavenge { stream, .. }, Outcome::Scavenged { first_version: Some(first) }) => {
            vec![(stream.as_str(), completed, scavenge(*first))]
        }
        (
            Action::ReadStream { stream, freshness: Freshness::Linearizable },
            Outcome::Stream { first, last, events, .. },
        ) => {
            let events = events.iter().map(|seen| seen.id).collect();
            let action = StepAction::Read { first: *first, last: *last, events };
            vec![(stream.as_str(), completed, action)]
        }
        (
            Action::ReadStream { stream, freshness: Freshness::Linearizable },
            Outcome::Refused { reason, .. },
        ) => vec![(stream.as_str(), completed, StepAction::ReadNothing { reason: *reason })],
        _ => Vec::new(),
    }
}

/// Possible effects of other attempts than the last: a retry may append events again after their removal.
fn repeated_appends<'h>(
    order: &Order,
    operation: &Operation,
    parts: &'h [Part],
) -> impl Iterator<Item = (&'h str, Option<Duration>, StepAction)> {
    let repeats = if operation.repeated { ATTEMPTS - 1 } else { 0 };
    let known = order.first_positions(parts).len();
    parts.iter().flat_map(move |part| {
        // Such events were never read, or they have several positions.
        let hidden = order.hidden_events(&part.stream) as usize / part.events.len();
        let times = repeats.min(order.removals(&part.stream)).min(hidden + known.saturating_sub(1));
        std::iter::repeat_n(part, times).map(|part| append(part, None, None))
    })
}

fn append(
    part: &Part,
    completed: Option<Duration>,
    last: Option<u64>,
) -> (&str, Option<Duration>, StepAction) {
    let events = part.events.clone();
    (&part.stream, completed, StepAction::Append { expected: part.expected, events, last })
}

const fn scavenge(first_version: u64) -> StepAction {
    StepAction::Remove {
        removal: Removal::Truncated,
        expected: Expected::Any,
        first_version: Some(first_version),
        last: None,
    }
}

fn removal(operation: &Operation) -> (&str, Option<Duration>, StepAction) {
    let last = match operation.outcome {
        Outcome::Removed { last_version, .. } => Some(last_version),
        _ => None,
    };
    let (stream, removal, expected, first_version) = match &operation.action {
        Action::Delete { stream, expected } => (stream, Removal::Deleted, *expected, None),
        Action::Truncate { stream, before } => {
            (stream, Removal::Truncated, Expected::Any, Some(*before))
        }
        Action::Tombstone { stream } => (stream, Removal::Tombstoned, Expected::Any, None),
        Action::Append { .. }
        | Action::Scavenge { .. }
        | Action::ReadStream { .. }
        | Action::ReadAll { .. } => {
            unreachable!("the caller passes removals only")
        }
    };
    let action = StepAction::Remove { removal, expected, first_version, last };
    (stream.as_str(), operation.completed, action)
}
