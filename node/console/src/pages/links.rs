//! The list of links, and the state of one.

use maud::{Markup, html};
use reckon_api::v1::{self, link_definition::Source};

use super::lag;
use crate::html::{
    Page, Section, Tone, badge, count, data, duration, empty, fact, link, notice, table, time,
};
use crate::{Console, Failure, Query};

pub(crate) async fn list(console: Console, _: Query) -> Result<Page, Failure> {
    let links = console.client.list_links(v1::ListLinksRequest {}).await?.links;
    let rows = html! {
        @for state in &links {
            @let definition = state.definition.clone().unwrap_or_default();
            tr {
                td.wide { (link("/link", "name", &definition.name)) }
                td { (status(state)) }
                td { (source(&definition)) }
                @for number in [state.processed, state.skipped, state.failed] { td.number { (count(number)) } }
            }
        }
    };
    let body = if links.is_empty() {
        empty(
            "No links",
            html! { code { "reckon link create orders --pattern 'orders-*' --backfill --start" } },
        )
    } else {
        table("Links", &["Link", "Status", "Source", "#Processed", "#Skipped", "#Failed"], rows)
    };
    Ok(console.page(Section::Links, "Links", body))
}

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let name = query.require("name")?;
    let answer = console.client.link(v1::GetLinkRequest { name: name.to_owned() }).await?;
    let state = answer.link.unwrap_or_default();
    let (client, request) = (console.client.clone(), v1::LinkInfoRequest { name: name.to_owned() });
    let counting = lag::count(async move { client.link_info(request).await });
    let info = lag::within(lag::patience(&query)?, counting).await.transpose()?;
    let definition = state.definition.clone().unwrap_or_default();
    let figures = html! {
        dl.figures {
            (fact("Status", status(&state)))
            (fact("Lag in events", html! {
                @if let Some(info) = &info { @if info.lag_estimated { "≤ " } (count(info.lag_events)) } @else { "…" }
            }))
            (fact("Processed", count(state.processed)))
            (fact("Skipped", count(state.skipped)))
            (fact("Failed", count(state.failed)))
        }
        @if info.as_ref().is_some_and(|info| info.removed.is_some()) {
            (notice("Source events were removed before the link has processed them."))
        }
    };
    let body = html! {
        (lag::part(&query, "/link", info.is_some(), &figures))
        @if !state.last_error.is_empty() {
            @let label = if state.status() == v1::LinkStatus::Error { "No progress" } else { "Last error" };
            (notice(format!("{label}: {}", state.last_error)))
        }
        h2 { "Definition" }
        dl.card.facts {
            (fact("Source", source(&definition)))
            (fact("Derived stream", link("/stream", "name", &state.link_stream)))
            (fact("Backfill", if definition.backfill { "yes" } else { "no" }))
            (fact("Failed events", if definition.skip_failed { "are skipped" } else { "stop the link" }))
            @if definition.age_ms_max > 0 { (fact("Maximum age", duration(definition.age_ms_max))) }
            @if definition.events_max > 0 { (fact("Maximum events", count(definition.events_max))) }
            (fact("Created", time(state.created_at_us)))
        }
        @if !definition.filter.is_empty() { h2 { "Filter" } (data::block(&definition.filter)) }
        @if !definition.transform.is_empty() { h2 { "Transform" } (data::block(&definition.transform)) }
    };
    Ok(console.page(Section::Links, name, body))
}

fn status(link: &v1::Link) -> Markup {
    match link.status() {
        v1::LinkStatus::Running => badge(Tone::Good, "running"),
        v1::LinkStatus::Stopped => badge(Tone::Plain, "stopped"),
        v1::LinkStatus::Error => badge(Tone::Bad, "error"),
        v1::LinkStatus::Unspecified => badge(Tone::Plain, "unknown"),
    }
}

fn source(definition: &v1::LinkDefinition) -> Markup {
    match &definition.source {
        Some(Source::StreamId(stream)) => link("/stream", "name", stream),
        Some(Source::Pattern(pattern)) => html! { code.name { (pattern) } },
        Some(Source::All(_)) | None => html! { "all streams" },
    }
}
