//! Decides from the answers of a store what needs attention. Sends no call.

use maud::{Markup, Render, html};
use reckon_api::v1::{self, ConsistencyResult};

use crate::html::{Tone, badge, counted, duration, events, link, size, time};
use crate::limits;

/// One problem with its cause.
#[derive(Debug)]
pub struct Finding {
    pub tone: Tone,
    label: &'static str,
    text: Markup,
}

impl Finding {
    pub fn bad(label: &'static str, text: impl Render) -> Self {
        Self { tone: Tone::Bad, label, text: text.render() }
    }

    pub fn warning(label: &'static str, text: impl Render) -> Self {
        Self { tone: Tone::Warning, ..Self::bad(label, text) }
    }
}

impl Render for Finding {
    fn render(&self) -> Markup {
        html! { li { (badge(self.tone, self.label)) p { (self.text) } } }
    }
}

/// The problems of members, backups and a standby. `now_us`: the time in microseconds since 1970 UTC.
pub fn of_store(overview: &v1::OverviewResponse, now_us: u64) -> Vec<Finding> {
    let observer =
        overview.members.iter().find(|it| it.node_id == overview.node_id && it.node_id > 0);
    let mut found = Vec::new();
    for v1::FailedMember { name, error, .. } in &overview.unreachable {
        let observer = observer.map_or("the console", |it| &it.pod_name);
        found.push(Finding::bad("member", html! { b { (name) } " does not answer " (observer) ": it is stopped or cut off. " (cause(error)) }));
    }
    let checks = overview.report.iter().flat_map(|report| &report.checks);
    for check in checks.filter(|check| check.status() > ConsistencyResult::Healthy) {
        let text = html! { a href="/members" { "Members" } ": " (check.message) };
        match (check.status(), check.kind()) {
            (ConsistencyResult::Degraded, v1::CheckKind::MembershipConsensus)
                if !overview.unreachable.is_empty() => {}
            (ConsistencyResult::Degraded, _) => found.push(Finding::warning("degraded", text)),
            (ConsistencyResult::NoQuorum, _) => found.push(Finding::bad("no quorum", text)),
            _ => found.push(Finding::bad("split brain", text)),
        }
    }
    if let Some(successor) =
        overview.members.iter().filter(|it| it.replaced).map(|it| &it.successor).max()
    {
        let pointer = if successor.is_empty() {
            String::new()
        } else {
            format!(" Use the store {successor}.")
        };
        found.push(Finding::bad(
            "closed",
            format!("A standby has replaced this store, so it refuses clients.{pointer}"),
        ));
    }
    for member in &overview.members {
        found.extend(of_member(member, now_us));
        found.extend(member.continuous_backup.as_ref().and_then(of_continuous_backup));
        found.extend(member.standby.as_ref().and_then(|standby| of_standby(standby, now_us)));
    }
    let backups = last_backups(overview);
    if backups.failed_us > backups.succeeded_us {
        found.push(Finding::bad("backup", html! { "The last backup failed at " (time(backups.failed_us)) ". " (cause(&backups.error)) }));
    }
    found
}

/// The latest success and the latest failure on any member.
pub fn last_backups(overview: &v1::OverviewResponse) -> v1::BackupAttempts {
    let all = || overview.members.iter().filter_map(|member| member.backups.as_ref());
    let succeeded_us = all().map(|it| it.succeeded_us).max().unwrap_or(0);
    v1::BackupAttempts {
        succeeded_us,
        ..all().max_by_key(|it| it.failed_us).cloned().unwrap_or_default()
    }
}

/// The used share of a member's disk in percent, and its free bytes.
pub fn disk(member: &v1::StatusResponse) -> Option<(u64, u64)> {
    let (total, free) = (*member.bytes.get("disk_total")?, *member.bytes.get("disk_available")?);
    Some((total.saturating_sub(free).saturating_mul(100).checked_div(total)?, free))
}

/// `parked`: the first parked event, if it is known.
pub fn of_subscription(
    health: &v1::SubscriptionHealth,
    parked: Option<&v1::ParkedEvent>,
) -> Finding {
    let text = html! {
        "Subscription " (link("/subscription", "name", &health.name))
        @if health.stalled && health.lag_events == 0 { " is stalled: " (health.reason) ". " }
        @else if health.stalled { " lags by " (counted(health.lag_events, "event")) @if health.lag_is_at_least { " or more" } ": " (health.reason) ". " }
        @else if health.failing.is_some() { " retries. " } @else { " is not stalled. " }
        @if let Some(it) = &health.failing {
            (events::event_link(&it.stream_id, it.version, &it.event_type)) " in " (link("/stream", "name", &it.stream_id))
            " is at attempt " (it.attempts) ". " (cause(&it.reason)) " "
        }
        @if health.parked > 0 { "It has " (counted(health.parked, "parked event")) ". " }
        @if let Some(it) = parked {
            "The first is " (events::event_link(&it.stream_id, it.version, &it.event_type)) " in "
            (link("/stream", "name", &it.stream_id)) ". " (cause(&it.reason))
        }
    };
    match (health.stalled, &health.failing) {
        (true, _) => Finding::bad("stalled", text),
        (false, Some(_)) => Finding::warning("retrying", text),
        (false, None) => Finding::warning("parked", text),
    }
}

pub fn cause(error: &str) -> Markup {
    html! { @if !error.is_empty() { "Cause: " code.error { (error) } } }
}

fn of_member(member: &v1::StatusResponse, now_us: u64) -> impl Iterator<Item = Finding> {
    let says = |text: String| html! { b { (member.pod_name) } " " (text) };
    let bad = |label, what: &str, why: &str| {
        (!why.is_empty()).then(|| Finding::bad(label, says(format!("{what}: {why}"))))
    };
    let security = member.security.clone().unwrap_or_default();
    let expires =
        (1..now_us + limits::CERTIFICATE_REST_US_MIN).contains(&security.certificate_expiry_us);
    let found = [
        member.stall.as_ref().and_then(|it| bad("member", "cannot advance", &it.message)),
        member.fence.as_ref().and_then(|it| bad("member", "is fenced", &it.reason)),
        member.append_room.as_ref().and_then(|it| bad("full", "accepts no appends", &it.full)),
        bad("damaged", "fetches damaged files again", &member.fenced_files.join(", ")),
        bad("security", "cannot load its security folder", &security.error),
        expires.then(|| Finding::bad("security", html! { (says("has a certificate that expires at ".to_owned())) (time(security.certificate_expiry_us)) })),
        disk(member)
            .filter(|(percent, _)| *percent >= limits::DISK_PERCENT_MAX)
            .map(|(percent, free)| Finding::warning("disk", says(format!("uses {percent}% of its disk; {} are free.", size(free))))),
    ];
    found.into_iter().flatten()
}

fn of_continuous_backup(backup: &v1::ContinuousBackupStatus) -> Option<Finding> {
    let lag = duration(backup.lag_ms);
    if !backup.error.is_empty() {
        return Some(Finding::bad(
            "backup",
            html! { "The continuous backup fails, and is " (lag) " behind. " (cause(&backup.error)) },
        ));
    }
    (backup.lag_ms > limits::BACKUP_LAG_MS_MAX + backup.interval_ms).then(|| {
        Finding::warning("backup", html! { "The continuous backup is " (lag) " behind." @if backup.makes_backup { " It begins with a whole backup." } })
    })
}

fn of_standby(standby: &v1::StandbyStatus, now_us: u64) -> Option<Finding> {
    if !standby.error.is_empty() {
        Some(Finding::bad(
            "standby",
            html! { "The standby does not advance, or cannot be promoted. " (cause(&standby.error)) },
        ))
    } else if standby.promotion.as_ref().is_some_and(|it| !it.loss_nonce.is_empty()) {
        Some(Finding::bad(
            "standby",
            format!(
                "The promotion waits for the approval to lose all events from position {} on.",
                standby.position
            ),
        ))
    } else if let Some(silent_ms) = standby.source_silence_ms(now_us) {
        Some(Finding::warning(
            "standby",
            format!("The source has not written to the location for {}.", duration(silent_ms)),
        ))
    } else {
        (standby.lag_ms > limits::BACKUP_LAG_MS_MAX).then(|| {
            Finding::warning(
                "standby",
                format!("The standby is {} behind.", duration(standby.lag_ms)),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(members: Vec<v1::StatusResponse>) -> Vec<&'static str> {
        let found = of_store(&v1::OverviewResponse { members, ..Default::default() }, 200_000_000);
        found.iter().map(|finding| finding.label).collect()
    }

    #[test]
    fn later_backup_on_any_member_ends_the_failure() {
        let member = |succeeded_us, failed_us| v1::StatusResponse {
            backups: Some(v1::BackupAttempts { succeeded_us, failed_us, error: String::new() }),
            ..Default::default()
        };
        assert_eq!(labels(vec![member(1, 3), member(2, 0)]), ["backup"]);
        assert_eq!(labels(vec![member(1, 3), member(4, 0)]), [""; 0]);
    }

    #[test]
    fn full_disk_and_silent_source_need_attention() {
        for (free, source_seen_us, expected) in
            [(11, 20_000_000, &[][..]), (10, 1, &["disk", "standby"])]
        {
            let bytes =
                [("disk_total".to_owned(), 100), ("disk_available".to_owned(), free)].into();
            let standby = Some(v1::StandbyStatus { source_seen_us, ..Default::default() });
            assert_eq!(
                labels(vec![v1::StatusResponse { bytes, standby, ..Default::default() }]),
                expected
            );
        }
    }
}
