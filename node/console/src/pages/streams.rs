//! The list of streams.

use futures::{StreamExt as _, TryStreamExt as _};
use maud::{Markup, html};
use reckon_api::v1;

use crate::html::{
    Page, Section, Tone, badge, checkbox, count, empty, field, link, notice, pager, table, time,
};
use crate::limits::PAGE_ROWS;
use crate::{Console, Failure, Query};

pub(crate) async fn list(console: Console, query: Query) -> Result<Page, Failure> {
    let form = html! {
        form.filter {
            (prefix_field(&query))
            (field(&query, "pattern", "Name matches", "*-eu-??"))
            (checkbox(&query, "recent", "Last changed first"))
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
        pattern: query.text("pattern"),
        include_system: query.has("system")
            || ["prefix", "pattern"].iter().any(|it| query.text(it).starts_with('$')),
        // Skipping them would be unbounded work.
        include_deleted: true,
        ..Default::default()
    };
    if query.has("recent") {
        let (streams, next) =
            super::recent::find(&console.client, request, query.number("page")?).await?;
        return Ok(html! {
            p.muted { "This order omits streams without a readable event." }
            @if let Some(position) = next.filter(|_| streams.len() < PAGE_ROWS as usize) {
                (notice(format!("The list is not complete: the next page examines the positions 0 to {position}.")))
            }
            (rows(query, &streams, &next.map_or_default(|it| it.to_string())))
        });
    }
    let listing = console.client.list_streams(request).take(PAGE_ROWS as usize + 1);
    let streams: Vec<_> = listing.try_collect().await?;
    let (streams, token) = super::split_page(&streams, |stream| &stream.stream_id);
    Ok(rows(query, streams, token))
}

fn rows(query: &Query, streams: &[v1::StreamInfo], token: &str) -> Markup {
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
    html! {
        @if !streams.is_empty() { (table("Streams", &["Stream", "#Events", "#Last version", "Last event"], rows)) }
        @else if query.has("page") || !token.is_empty() { (empty("No streams", "This page has no further stream.")) }
        @else if query.has("pattern") { (empty("No streams", "No whole name matches. * stands for any characters, and ? for one.")) }
        @else if query.has("prefix") { (empty("No streams", "No name starts with this text.")) }
        @else { (empty("No streams", "The first append to a name creates its stream.")) }
        (pager(query, "/streams", token))
    }
}

pub(super) fn deletion_badge(stream: &v1::StreamInfo) -> Markup {
    html! {
        @if stream.tombstoned { (badge(Tone::Bad, "tombstoned")) }
        @else if stream.deleted { (badge(Tone::Warning, "deleted")) }
    }
}
