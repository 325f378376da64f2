//! Checks that a follower stream delivered every selected event once and in order.

use super::Violation;
use crate::delivery::FollowerRun;
use crate::delivery::ledger::FollowerNote as Note;
use crate::history::Seen;

/// Checks one follower stream. Events that are missing in the final contents are optional.
pub fn check(followed: &FollowerRun, contents: &[Seen]) -> Vec<Violation> {
    let FollowerRun { planned, ledger, .. } = followed;
    let who = format!("a follower of {:?} from {}", planned.choice, planned.from);
    let there: Vec<u64> =
        contents.iter().filter(|seen| planned.selects(seen)).map(|it| it.position).collect();
    let mut violations = Vec::new();
    // All selected events below this position were received.
    let mut next = 0;
    let mut skipped = |next: u64, end: u64, why: String| {
        let missing: Vec<_> = there.iter().filter(|&at| (next..end).contains(at)).collect();
        if !missing.is_empty() {
            let what = format!("{who} {why}, but never received {missing:?}");
            violations.push(Violation::new("followers-miss-nothing", what));
        }
    };
    let mut wrong = Vec::new();
    for note in ledger.notes().iter() {
        match note {
            Note::Opened { from_position, .. } => {
                skipped(next, *from_position, format!("continued at {from_position}"));
            }
            Note::Received(seen) => {
                if seen.position < next {
                    let what = format!("{who} received {seen:?} after all events below {next}");
                    wrong.push(Violation::new("followers-see-each-once-in-order", what));
                }
                if !planned.selects(seen) {
                    let what = format!("{who} received {seen:?}, which is not selected");
                    wrong.push(Violation::new("deliveries-are-chosen", what));
                }
                skipped(next, seen.position, format!("received {}", seen.position));
                next = next.max(seen.position + 1);
            }
            Note::CaughtUp { next_position } => {
                skipped(next, *next_position, format!("caught up at {next_position}"));
                next = next.max(*next_position);
            }
            Note::Idle { .. } | Note::Missing { .. } => {}
        }
    }
    let quiet = ledger.notes().iter().rev().find_map(|note| match note {
        Note::Idle { head } => Some(*head),
        _ => None,
    });
    skipped(next, quiet.unwrap_or_default(), "ended".to_owned());
    violations.extend(wrong);
    violations
}
