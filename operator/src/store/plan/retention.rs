//! Retention rules: gives a store the rules in its specification, and reports what they have removed.
//!
//! The operator removes only rules that it has set: then the status describes them. Rules that were set with `reckon
//! retention` stay while the specification has none.

use k8s_openapi::jiff::SignedDuration;
use reckon_api::v1;
use reckon_crds::RetentionStatus;

use super::verdict::{Finding, reason};
use super::{Action, ManagementMode, Observed, Plan};

/// The feature level from which on a store can have retention rules.
const LEVEL_MIN: u32 = 4;

/// A subscription that holds events back and makes no progress for this long may be forgotten. The nodes use the same
/// limit.
const IDLE_MAX: SignedDuration = SignedDuration::from_hours(1);

/// The state of a store's retention rules, for its status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retention {
    pub finding: Finding,
    pub status: RetentionStatus,
}

/// Adds a change of the rules to a plan if the store has other ones, and sets their state.
pub fn plan(observed: &Observed, plan: &mut Plan) {
    let (wanted, before) = (&observed.desired.retention, &observed.status.retention);
    if wanted.is_none() && before.is_none() {
        return;
    }
    let current = observed.retention.as_ref();
    let mut rules = wanted.clone().unwrap_or_default();
    let can_archive = plan.archive.as_ref().is_some_and(|it| it.status == Some(true));
    let is_delayed = !can_archive
        && rules.rules.iter().any(|rule| rule.archive)
        && current.is_some_and(|it| it.rules != rules);
    if is_delayed {
        // An older node would ignore `archive`, and the previous rules may remove the same events without an archive.
        for rule in rules.rules.iter_mut().filter(|rule| rule.archive) {
            keep_all_events(rule);
        }
    }
    let changed = current.filter(|it| wanted.as_ref().is_some_and(|wanted| it.rules != *wanted));
    let awaited = changed.and_then(|it| it.awaited.as_ref());
    if let (Some(current), Some(_)) = (current, awaited) {
        withhold_changes(&mut rules, &current.rules);
    }
    // A new leader reports nothing until it has completed a pass.
    let reported = current.map(|it| &it.status).filter(|status| status.last_pass.is_some());
    let status = reported.or(before.as_ref()).cloned().unwrap_or_default();
    let finding = match current {
        Some(current) if current.rules != rules => {
            if observed.desired.mode != ManagementMode::Paused {
                plan.actions.push(Action::SetRetention { rules });
            }
            let message = "The store does not have the specified retention rules yet.";
            finding(Some(false), reason::RETENTION_CHANGING, message)
        }
        Some(_) if wanted.is_none() => return,
        Some(_) if is_delayed => {
            let message = "Rules with `archive` keep all events until ArchiveConfigured is true.";
            finding(Some(false), reason::RETENTION_DELAYED, message)
        }
        Some(_) if awaited.is_some() => {
            let why = awaited.map_or_default(String::as_str);
            let message = format!("Changed rules keep all events for now. {why}");
            finding(Some(false), reason::RETENTION_DELAYED, message)
        }
        Some(current) if !current.error.is_empty() => {
            let message = format!("The rules could not be applied: {}.", current.error);
            finding(Some(false), reason::RETENTION_FAILED, message)
        }
        None if status.last_pass.is_none() => not_reported(observed),
        _ => assess(&status, current.map_or("", |it| &it.clock_problem)),
    };
    plan.retention = Some(Retention { finding, status });
}

const fn keep_all_events(rule: &mut v1::RetentionRule) {
    (rule.archive, rule.age_ms_max, rule.events_max) = (false, 0, 0);
}

/// Makes the wanted rules remove only events that the current ones remove too. The current rules cannot simply stay:
/// they may remove events that the wanted ones keep.
fn withhold_changes(wanted: &mut v1::Retention, current: &v1::Retention) {
    let unchanged =
        wanted.rules.iter().zip(&current.rules).take_while(|(new, old)| new == old).count();
    wanted.rules[unchanged..].iter_mut().for_each(keep_all_events);
    if wanted.hold_ms_max != current.hold_ms_max {
        wanted.hold_ms_max = 0;
    }
}

/// The finding if no leader has reported any rules.
fn not_reported(observed: &Observed) -> Finding {
    if observed.leader().is_some() && observed.feature_level() < Some(LEVEL_MIN) {
        let message = format!("The rules follow when the store has feature level {LEVEL_MIN}.");
        return finding(Some(false), reason::RETENTION_DELAYED, message);
    }
    finding(None, "NotLookedAt", "The leader did not report the retention rules.")
}

/// The finding for the result of the last pass.
fn assess(status: &RetentionStatus, clock_problem: &str) -> Finding {
    let Some(last_pass) = &status.last_pass else {
        let message = "The store has the specified rules, and has not completed a pass yet.";
        return finding(Some(true), reason::RETENTION_APPLIED, message);
    };
    let is_forgotten = |progress| last_pass.0.duration_since(progress) >= IDLE_MAX;
    if let Some(held) = status.held.as_ref().filter(|held| is_forgotten(held.progress_at.0)) {
        let (kind, name, stopped) = match held.subscription.strip_prefix("$link:") {
            Some(link) => ("Link", link, "it"),
            None => ("Subscription", held.subscription.as_str(), "its consumers"),
        };
        let message = format!(
            "{kind} {name} has made no progress since {} and holds back events since {}, so the \
             disk fills up. Start {stopped}, delete it, or set spec.retention.maxHold.",
            held.progress_at.0, held.stored_at.0
        );
        return finding(Some(false), reason::RETENTION_HELD_BACK, message);
    }
    let RetentionStatus { events, streams, .. } = status;
    let mut sentences = vec![format!(
        "The last pass ended at {} and removed {events} events of {streams} streams.",
        last_pass.0
    )];
    for (streams, why) in [
        (status.streams_without_snapshot, "no usable snapshot includes them; see requireSnapshot"),
        (status.streams_held, "subscriptions or links have still to deliver them"),
    ] {
        sentences
            .extend((streams > 0).then(|| format!("Events of {streams} streams remain: {why}.")));
    }
    if !clock_problem.is_empty() {
        sentences.push(format!("Check the clocks: {clock_problem}."));
    }
    finding(Some(true), reason::RETENTION_APPLIED, sentences.join(" "))
}

fn finding(status: Option<bool>, reason: &'static str, message: impl Into<String>) -> Finding {
    Finding { status, reason, message: message.into() }
}
