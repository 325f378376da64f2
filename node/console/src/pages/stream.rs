//! One stream: its events, its snapshots and its retention.

use axum::http::StatusCode;
use futures::{StreamExt as _, TryStreamExt as _};
use maud::{Markup, html};
use reckon_api::{Client, v1};

use super::streams::deletion_badge;
use crate::html::{
    Page, Section, Tone, badge, count, duration, empty, events, fact, field, link, notice, size,
    table, time,
};
use crate::limits::{PAGE_ROWS, SNAPSHOT_ROWS};
use crate::reading::{Found, start_at};
use crate::{Console, Failure, Query};

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let name = query.require("name")?;
    let from = match (query.number("version")?, query.time_us("time")?) {
        (Some(_), Some(_)) => return Err(Failure::invalid("Give a version or a time, not both.")),
        (None, Some(time_us)) => {
            Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::TimeUs(time_us)) })
        }
        (version, None) => version.map(start_at),
    };
    let request = v1::GetStreamRequest { stream_id: name.to_owned(), consistency: None };
    let stream = console.client.get_stream(request).await?;
    if stream.last_version < 0 && !stream.tombstoned {
        return Err(Failure::new(
            StatusCode::NOT_FOUND,
            format!("The stream `{name}` does not exist."),
        ));
    }
    let (mut found, mut older) = (Found::default(), None);
    if stream.events > 0 {
        let request = v1::ReadRequest {
            stream_id: name.to_owned(),
            direction: v1::Direction::Backward.into(),
            from,
            limit: (PAGE_ROWS + 1).into(),
            ..Default::default()
        };
        older = found.fill(&mut console.client.read(request).await?, PAGE_ROWS).await?;
    }
    let newest = query.with("time", "").with("version", "");
    let page_at = |version: u64| newest.with("version", version).at("/stream");
    let top = found.events.first().map(|event| event.version);
    // A page of large events has fewer rows.
    let step = if older.is_some() { found.events.len() as u64 } else { PAGE_ROWS.into() };
    let unfolds = query.has("unfold");
    let has_upkeep = stream.exists && !name.starts_with('$');
    let upkeep = if has_upkeep { Some(describe_upkeep(&console.client, name).await) } else { None };
    let body = html! {
        dl.figures {
            (fact("Events", html! { (count(stream.events)) " " (deletion_badge(&stream)) }))
            (fact("Last version", stream.last_version))
            (fact("First event", time(stream.first_epoch_us)))
            (fact("Last event", time(stream.last_epoch_us)))
        }
        @if let Some(upkeep) = upkeep { (upkeep) }
        form.filter {
            input type="hidden" name="name" value=(name);
            @if unfolds { input type="hidden" name="unfold" value="on"; }
            (field(&newest, "version", "Go to version", "0"))
            (field(&newest, "time", "or to time", "2026-03-01 12:00 or -1h"))
            button.primary { "Go" }
            @if unfolds { a.button href=(query.with("unfold", "").at("/stream")) { "Fold all" } }
            @else { a.button href=(query.with("unfold", "on").at("/stream")) { "Unfold all" } }
        }
        @if stream.first_version > 0 {
            (notice(format!("The events below version {} were deleted, removed or archived.", stream.first_version)))
        }
        @if top.is_some() { (events::of_stream(&found.events, unfolds)) }
        @else { (empty("No events", "The stream has no readable event up to this point.")) }
        .actions {
            @if from.is_some() { a.button href=(newest.at("/stream")) { "Newest" } }
            @if let Some(top) = top.filter(|top| *top < stream.last_version.unsigned_abs()) {
                a.button href=(page_at(top + step)) { "Newer" }
            }
            @if let Some(older) = older { a.button href=(page_at(older.version)) { "Older" } }
        }
    };
    Ok(console.page(Section::Streams, name, body))
}

/// A reader of the events may lack the right to one of these parts.
async fn describe_upkeep(client: &Client, name: &str) -> Markup {
    let (snapshots, retention) =
        tokio::join!(list_snapshots(client, name), describe_retention(client, name));
    html! {
        .columns.upkeep {
            @for (title, part) in [("Snapshots", snapshots), ("Retention", retention)] {
                div { h2 { (title) } @match part { Ok(part) => (part), Err(failure) => p.muted { "Unknown: " (failure.message) }, } }
            }
        }
    }
}

async fn list_snapshots(client: &Client, name: &str) -> Result<Markup, Failure> {
    let request = v1::ListSnapshotsRequest {
        stream_id: name.to_owned(),
        page_size: SNAPSHOT_ROWS + 1,
        ..Default::default()
    };
    let snapshots: Vec<_> =
        client.list_snapshots(request).take(SNAPSHOT_ROWS as usize + 1).try_collect().await?;
    let rows = html! {
        @for it in snapshots.iter().take(SNAPSHOT_ROWS as usize) {
            tr {
                td.number { (it.version) }
                td.number { (it.schema_version) }
                td.number { @if it.erased { (badge(Tone::Warning, "erased")) } @else { (size(it.data_bytes)) } }
                td { (time(it.saved_at_us)) }
            }
        }
    };
    Ok(html! {
        @if snapshots.is_empty() { p.muted { "The stream has no snapshot." } }
        @else { (table("Snapshots", &["#Version", "#Schema", "#Size", "Saved"], rows)) }
        @if snapshots.len() > SNAPSHOT_ROWS as usize { p.muted { code { "reckon snapshot list" } " also lists the older ones." } }
    })
}

async fn describe_retention(client: &Client, name: &str) -> Result<Markup, Failure> {
    let (answer, metadata) = tokio::join!(
        client.retention_rule(v1::GetRetentionRuleRequest { stream_id: name.to_owned() }),
        client
            .get_stream(v1::GetStreamRequest { stream_id: format!("$${name}"), consistency: None }),
    );
    Ok(html! {
        @if let Some(rule) = answer?.rule {
            dl.card.facts {
                (fact("Rule for", html! { code { (rule.pattern) } }))
                @if rule.age_ms_max > 0 { (fact("Maximum age", duration(rule.age_ms_max))) }
                @if rule.events_max > 0 { (fact("Maximum events", count(rule.events_max))) }
                (fact("Removes", html! {
                    @if rule.age_ms_max == 0 && rule.events_max == 0 { "nothing" }
                    @else if rule.require_snapshot == Some(false) { "events beyond a limit" }
                    @else { "events beyond a limit, if a snapshot includes them" }
                    @if rule.archive { "; it archives them first" }
                }))
            }
        } @else { p.muted { "No retention rule matches the stream." } }
        @if let Some(metadata) = metadata.ok().filter(|it| it.exists) {
            p { "Its metadata in " (link("/stream", "name", &metadata.stream_id)) " can set further limits." }
        }
    })
}
