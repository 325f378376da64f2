//! The list of streams, and the events of one.

use axum::http::StatusCode;
use futures::{StreamExt as _, TryStreamExt as _};
use maud::{Markup, html};
use reckon_api::v1;

use crate::html::{
    Page, Section, Tone, badge, checkbox, count, empty, events, fact, field, link, notice, pager,
    table, time,
};
use crate::limits::PAGE_ROWS;
use crate::reading::{Found, start_at};
use crate::{Console, Failure, Query};

pub async fn list(console: Console, query: Query) -> Result<Page, Failure> {
    let form = html! {
        form.filter {
            (prefix_field(&query))
            (checkbox(&query, "system", "System streams"))
            button.primary { "Filter" }
        }
    };
    Ok(console.page_with_form(Section::Streams, "Streams", &form, find(&console, &query).await))
}

pub(super) fn prefix_field(query: &Query) -> Markup {
    field(query, "prefix", "Name starts with", "orders-")
}

async fn find(console: &Console, query: &Query) -> Result<Markup, Failure> {
    let request = v1::ListStreamsRequest {
        page_size: PAGE_ROWS + 1,
        page_token: query.text("page"),
        prefix: query.text("prefix"),
        include_system: query.has("system") || query.text("prefix").starts_with('$'),
        // Skipping them would be unbounded work.
        include_deleted: true,
        ..Default::default()
    };
    let listing = console.client.list_streams(request).take(PAGE_ROWS as usize + 1);
    let streams: Vec<_> = listing.try_collect().await?;
    let (streams, token) = super::split_page(&streams, |stream| &stream.stream_id);
    let rows = html! {
        @for stream in streams {
            tr {
                td.wide { (link("/stream", "name", &stream.stream_id)) " " (deletion_badge(stream)) }
                td.number { (count(stream.events)) }
                td.number { (stream.last_version) }
                td { (time(stream.last_epoch_us)) }
            }
        }
    };
    Ok(html! {
        @if !streams.is_empty() { (table("Streams", &["Stream", "#Events", "#Last version", "Last event"], rows)) }
        @else if query.has("prefix") { (empty("No streams", "No name starts with this text.")) }
        @else { (empty("No streams", "The first append to a name creates its stream.")) }
        (pager(query, "/streams", token))
    })
}

pub async fn show(console: Console, query: Query) -> Result<Page, Failure> {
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
    let body = html! {
        dl.figures {
            (fact("Events", html! { (count(stream.events)) " " (deletion_badge(&stream)) }))
            (fact("Last version", stream.last_version))
            (fact("First event", time(stream.first_epoch_us)))
            (fact("Last event", time(stream.last_epoch_us)))
        }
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

fn deletion_badge(stream: &v1::StreamInfo) -> Markup {
    html! {
        @if stream.tombstoned { (badge(Tone::Bad, "tombstoned")) }
        @else if stream.deleted { (badge(Tone::Warning, "deleted")) }
    }
}
