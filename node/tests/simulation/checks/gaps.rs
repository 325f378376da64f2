//! Checks that a follower is told about the selected events that it misses, and about no others.

use super::Violation;
use super::known::{Known, Order};
use crate::delivery::FollowerRun;
use crate::delivery::ledger::FollowerNote as Note;
use crate::delivery::plan::Choice;
use crate::history::{History, Removal, Seen};

pub fn check(
    followers: &[FollowerRun],
    history: &History,
    contents: &[Seen],
    delivered: &[Seen],
) -> Vec<Violation> {
    let operations = history.operations();
    // `order::check` reports the contradictions.
    let order = Order::new(&operations, contents, delivered, &mut Vec::new());
    followers.iter().filter_map(|follower| check_follower(follower, &order).err()).collect()
}

fn check_follower(follower: &FollowerRun, order: &Order<'_>) -> Result<(), Violation> {
    let FollowerRun { planned, ledger, .. } = follower;
    let of_stream = matches!(planned.choice, Choice::Stream(_));
    // A report covers the later gaps of its call. The next call reports them again.
    let (mut next, mut deleted_since, mut is_reported) = (0, 0, false);
    let is_owed = |position: u64, known: &Known, deleted_since: u64| {
        let notices = || {
            order.notices.iter().flat_map(|(at, notices)| notices.iter().map(move |it| (*at, it)))
        };
        let is_gone = notices().any(|(at, it)| {
            it.stream == known.stream
                && it.removal != Removal::Truncated
                && (position..deleted_since).contains(&at)
        });
        let place = if of_stream { known.version } else { position };
        place >= planned.from
            && planned.choice.selects_event(known.id, &known.stream)
            && (of_stream || !is_gone)
    };
    for note in ledger.notes().iter() {
        let passed = match note {
            Note::Opened { deleted_since: since, .. } => {
                (deleted_since, is_reported) = (*since, false);
                continue;
            }
            Note::Missing { position } => {
                is_reported = true;
                let is_lost = |at: u64, known| {
                    is_owed(at, known, 0) && order.removal(at, known, u64::MAX).is_some()
                };
                let is_true = position.is_none_or(|at| {
                    at >= next && order.at.get(&at).is_none_or(|it| is_lost(at, it))
                });
                if !is_true {
                    let what = format!(
                        "{planned:?} has reached {next}, and is told that it misses {position:?}"
                    );
                    return Err(Violation::new("reports-are-true", what));
                }
                continue;
            }
            Note::Received(seen) => seen.position,
            Note::CaughtUp { next_position } => *next_position,
            Note::Idle { .. } => continue,
        };
        let mut skipped = order.at.range(next..passed.max(next));
        if !is_reported
            && let Some(lost) = skipped.find(|(at, known)| is_owed(**at, known, deleted_since))
        {
            let what = format!("{planned:?} has passed {lost:?} without a report");
            return Err(Violation::new("losses-are-reported", what));
        }
        next = next.max(passed + u64::from(matches!(note, Note::Received(_))));
    }
    Ok(())
}
