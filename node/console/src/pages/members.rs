//! The members of the store, and the checks of their consistency.

use maud::{Markup, html};
use reckon_api::v1::{self, CheckKind, ConsistencyResult, HealthState};

use crate::html::{Page, Section, Tone, badge, count, duration, table, time};
use crate::{Console, Failure, Query, asking};

/// Each part fails on its own: the checks also work without a leader, and then explain its absence.
pub(crate) async fn show(console: Console, _: Query) -> Result<Page, Failure> {
    let client = &console.client;
    // First, so that the other answers are current after a wait for a leader.
    let members = client.members().await;
    let (status, health, consistency) = tokio::join!(
        async { if members.is_err() { asking::fetch_status(client).await.ok() } else { None } },
        client.health(v1::HealthRequest {}),
        client.consistency(v1::ConsistencyRequest {}),
    );
    let health = health.unwrap_or_default();
    let body = html! {
        @match members {
            Ok(answer) => {
                p.muted { "Store " code { (answer.cluster_id) } " · term " (answer.term) }
                (list_members(answer.membership, &health))
            },
            Err(error) => {
                (Failure::from(error))
                @if let Some(status) = status {
                    p.muted { "The last known members, as one node reports them:" }
                    (list_members(status.membership, &health))
                }
            },
        }
        @match consistency {
            Ok(answer) => (list_checks(&answer.report.unwrap_or_default())),
            Err(error) => { h2 { "Consistency" } (Failure::from(error)) },
        }
    };
    Ok(console.page(Section::Members, "Members", body))
}

pub fn result_badge(result: ConsistencyResult) -> Markup {
    match result {
        ConsistencyResult::Unknown => badge(Tone::Plain, "not checked"),
        ConsistencyResult::Healthy => badge(Tone::Good, "healthy"),
        ConsistencyResult::Degraded => badge(Tone::Warning, "degraded"),
        ConsistencyResult::NoQuorum => badge(Tone::Bad, "no quorum"),
        ConsistencyResult::SplitBrain => badge(Tone::Bad, "split brain"),
    }
}

fn list_members(membership: Option<v1::Membership>, health: &v1::HealthResponse) -> Markup {
    let rows = html! {
        @for member in membership.unwrap_or_default().members {
            tr {
                td.number { (member.node_id) }
                td.wide { b { (member.name) } }
                td {
                    @if member.leader { "leader" } @else if member.voter { "follower" }
                    @else if member.read_replica { "read replica" } @else { "learner" }
                }
                td { (health_badge(member.node_id, health)) }
                td.number { (member.last_ack_age_ms.map_or_else(|| "–".to_owned(), duration)) }
                td { code { (member.client_address) } br; code.muted { (member.peer_address) } }
                td.number { (member.lag_bytes.map_or_else(|| "–".to_owned(), count)) }
            }
        }
    };
    table(
        "Members",
        &[
            "#Id",
            "Name",
            "Role",
            "Health",
            "#Silent for",
            "Client and peer address",
            "#Lag in bytes",
        ],
        rows,
    )
}

fn health_badge(node_id: u64, health: &v1::HealthResponse) -> Markup {
    let probed =
        health.members.iter().find(|it| it.node_id == node_id).map(v1::MemberHealth::state);
    // The node that has answered does not probe itself.
    match probed.or((node_id == health.node_id).then_some(HealthState::Healthy)) {
        Some(HealthState::Healthy) => badge(Tone::Good, "healthy"),
        Some(HealthState::Suspect) => badge(Tone::Warning, "suspect"),
        Some(HealthState::Failed) => badge(Tone::Bad, "failed"),
        Some(HealthState::Unknown) | None => badge(Tone::Plain, "unknown"),
    }
}

fn list_checks(report: &v1::ConsistencyReport) -> Markup {
    let name = |kind| match kind {
        CheckKind::MembershipConsensus => "Membership",
        CheckKind::LeaderConsensus => "Leader",
        CheckKind::LogConsistency => "Log",
        CheckKind::Quorum => "Quorum",
        CheckKind::Unspecified => "Other",
    };
    let rows = html! {
        @for check in &report.checks {
            tr { td { b { (name(check.kind())) } } td { (result_badge(check.status())) } td.text { (check.message) } }
        }
    };
    html! {
        h2 { "Consistency" small { "checked by node " (report.node_id) " at " (time(report.at_us)) } }
        (table("Checks", &["Check", "Result", "Finding"], rows))
    }
}
