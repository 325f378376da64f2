//! The first page: what needs attention, the recent activity, disks and backups, and the newest events.

use std::time::Duration;

use axum::http::StatusCode;
use maud::{Markup, html};
use reckon_api::v1;

use super::attention::Attention;
use super::members::result_badge;
use crate::asking::{self, soon};
use crate::html::plot::plot;
use crate::html::{Page, Section, Tone, badge, count, duration, empty, events, fact, size, time};
use crate::reading::{self, Found};
use crate::{Console, Failure, Query, findings, limits};

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let client = &console.client;
    let patience =
        Duration::from_millis(query.number("wait_ms")?.unwrap_or(limits::OVERVIEW_LAG_WAIT_MS));
    let now_us = jiff::Timestamp::now().as_microsecond().cast_unsigned();
    let of_node = match asking::fetch_status(client).await {
        Ok(status) => v1::OverviewResponse {
            node_id: status.node_id,
            members: vec![status],
            ..Default::default()
        },
        Err(failure) if failure.status == StatusCode::FORBIDDEN => v1::OverviewResponse::default(),
        Err(failure) => return Err(failure),
    };
    if let Some(standby) = of_node.members.first().and_then(|it| it.standby.as_ref()) {
        let (mut attention, nodes) = (Attention::default(), asking::survey_endpoints(client).await);
        attention.add("Members", Ok(findings::of_store(&nodes, now_us)));
        let body = html! { (attention.show(&query)) .columns { (describe_standby(standby)) (disks(&nodes)) } };
        return Ok(console.page(Section::Overview, "Overview", body));
    }
    let (overview, mut attention, newest) = tokio::join!(
        asking::fetch_overview(client),
        Attention::of_processing(client, patience),
        soon(reading::look_up(client, v1::CountRequest::default(), limits::OVERVIEW_ROWS)),
    );
    let overview = match overview {
        Ok(overview) => overview,
        // A node before version 0.2.4 has only the report.
        Err(error) => {
            attention.add("The other members", Err(error));
            let report = soon(client.consistency(v1::ConsistencyRequest {}))
                .await
                .ok()
                .and_then(|it| it.report);
            v1::OverviewResponse { report, ..of_node }
        }
    };
    attention.add("Members", Ok(findings::of_store(&overview, now_us)));
    let body = html! {
        (attention.show(&query))
        @if let Some(status) = overview.members.iter().find(|it| it.node_id == overview.node_id) {
            (figures(status, &overview))
            .columns { (disks(&overview)) (backups(&overview)) }
        }
        (newest_events(newest, &query))
    };
    Ok(console.page(Section::Overview, "Overview", body))
}

#[expect(clippy::cast_precision_loss, reason = "a plot needs no exact number")]
fn figures(status: &v1::StatusResponse, overview: &v1::OverviewResponse) -> Markup {
    let mut result = overview.report.as_ref().map_or_default(v1::ConsistencyReport::result);
    if !overview.unreachable.is_empty() {
        result = result.max(v1::ConsistencyResult::Degraded);
    }
    let (members, samples) =
        (status.membership.as_ref().map_or(0, |it| it.members.len()), &overview.activity);
    html! {
        dl.figures {
            (fact("Events", count(status.events)))
            (fact("Streams", count(status.streams)))
            (fact("Members", html! { (members) " " (result_badge(result)) }))
            (fact("Version", &status.version))
        }
        dl.figures {
            (plot("Appends", "events/s", samples, |it| Some(it.events_per_second)))
            (plot("Latency of appends, p99", "ms", samples, |it| Some(it.append_p99_us? as f64 / 1000.0)))
            (plot("Lag of subscriptions, at their last check", "events", samples, |it| Some(it.lag_events? as f64)))
        }
    }
}

fn disks(overview: &v1::OverviewResponse) -> Markup {
    let usage = |(percent, free)| format!("{percent}% used, {} free", size(free));
    html! {
        div {
            h2 { "Disks" }
            dl.card.facts {
                @for member in &overview.members {
                    (fact(&member.pod_name, findings::disk(member).map_or_else(|| "unknown".to_owned(), usage)))
                }
                @for member in &overview.unreachable { (fact(&member.name, badge(Tone::Bad, "no answer"))) }
            }
        }
    }
}

fn backups(overview: &v1::OverviewResponse) -> Markup {
    let continuous = overview.members.iter().find_map(|it| it.continuous_backup.as_ref());
    let has_leader = overview.members.iter().any(|it| it.role() == v1::Role::Leader);
    let last = findings::last_backups(overview);
    html! {
        div {
            h2 { "Backups" }
            dl.card.facts {
                @if let Some(it) = continuous {
                    (fact("Continuous", html! { (duration(it.lag_ms)) " behind " @if !it.error.is_empty() { (badge(Tone::Bad, "fails")) } }))
                    (fact(if it.error.is_empty() { "Restorable" } else { "Uploaded before" }, html! {
                        @if it.newest_us == 0 { "no known event" } @else {
                            @if it.oldest_us > 0 { (time(it.oldest_us)) } @else { "up" } " to " (time(it.newest_us))
                        }
                    }))
                } @else { (fact("Continuous", if has_leader { "off" } else { "unknown without the leader" })) }
                (fact("Last whole backup", html! { @if last.succeeded_us > 0 { (time(last.succeeded_us)) } @else { "none since these members have started" } }))
                @if last.failed_us > 0 { (fact("Last failure", time(last.failed_us))) }
            }
        }
    }
}

fn describe_standby(standby: &v1::StandbyStatus) -> Markup {
    html! {
        div {
            h2 { "Standby" small { "It serves no events before its promotion." } }
            dl.card.facts {
                (fact("Location", &standby.url))
                (fact("Source", &standby.from_cluster_id))
                (fact("Source last seen", time(standby.source_seen_us)))
                (fact("Lag", duration(standby.lag_ms)))
                (fact("Next position", standby.position))
                (fact("Last event", time(standby.last_event_us)))
                @if standby.bytes_total > 0 { (fact("Fetching", format!("{} of {}", size(standby.bytes_done), size(standby.bytes_total)))) }
                @if standby.promotion.is_some() { (fact("Promotion", "requested")) }
            }
        }
    }
}

fn newest_events(newest: Result<Found, Failure>, query: &Query) -> Markup {
    html! {
        h2 { "Newest events" }
        @match newest {
            Ok(found) if found.events.is_empty() => {
                (empty("No events yet", html! { code { r#"reckon append carts-1 --type ItemAdded --data '{"sku": "a1"}'"# } }))
            },
            Ok(found) => {
                (events::of_store(&found.events, false, ""))
                .actions { a.button href="/search" { "All events" } }
            },
            Err(failure) => {
                (failure)
                @if failure.status == StatusCode::FORBIDDEN {
                    p { "If your rights cover only some streams, enter the start of their names." }
                    form.filter action="/streams" {
                        (super::streams::prefix_field(query))
                        button.primary { "Show streams" }
                    }
                }
            },
        }
    }
}
