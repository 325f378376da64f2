//! The search, and the live tail: a search that `console.js` repeats for new positions.

use maud::{Markup, html};
use reckon_api::v1::{self, filter_term::Kind};

use crate::html::{Page, Section, checkbox, empty, events, field, notice};
use crate::reading::{self, Found};
use crate::{Console, Failure, Query, limits};

pub const SEARCH_PARAMETERS: &[&str] =
    &["type", "tag", "prefix", "where", "system", "unfold", "since", "until", "to"];
pub const TAIL_PARAMETERS: &[&str] =
    &["type", "tag", "prefix", "where", "system", "unfold", "from"];

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let times = html! {
        (field(&query, "since", "Since", "-1h"))
        (field(&query, "until", "Until", "2026-03-01 12:00"))
    };
    let forms = html! {
        form.lookup action="/event" {
            input name="id" aria-label="Event id" placeholder="Event id" required;
            button { "Open" }
        }
        (form(&query, &times, "Search"))
    };
    let found = find(&console, &query).await.map(|found| results(&query, &found));
    Ok(console.page_with_form(Section::Search, "Search", &forms, found))
}

pub(crate) async fn show_tail(console: Console, query: Query) -> Result<Page, Failure> {
    let found = find(&console, &query).await.map(|found| tail(&query, &found));
    Ok(console.page_with_form(
        Section::Tail,
        "Live tail",
        &form(&query, &html! {}, "Follow"),
        found,
    ))
}

async fn find(console: &Console, query: &Query) -> Result<Found, Failure> {
    let text = |name| query.get(name).map(str::to_owned);
    let kinds = [
        text("type").map(|name| Kind::Types(v1::EventTypes { types: vec![name] })),
        text("tag").map(|tag| Kind::Tags(v1::Tags { tags: vec![tag], all: true })),
        text("prefix").map(Kind::StreamPrefix),
        text("where").map(Kind::Expression),
    ];
    let terms: Vec<_> = kinds
        .into_iter()
        .flatten()
        .map(|kind| v1::FilterTerm { negate: false, kind: Some(kind) })
        .collect();
    let range = v1::CountRequest {
        from_position: query.number("from")?,
        to_position: query.number("to")?,
        since_us: query.time_us("since")?,
        until_us: query.time_us("until")?,
        filter: (!terms.is_empty()).then_some(v1::Filter { terms }),
        include_system: query.has("system") || query.text("prefix").starts_with('$'),
        consistency: None,
    };
    if range.since_us.zip(range.until_us).is_some_and(|(since, until)| since > until) {
        let (since, until) = (query.text("since"), query.text("until"));
        return Err(Failure::invalid(format!(
            "since is `{since}`, must not be after until, `{until}`"
        )));
    }
    if !(query.has("prefix") || query.has("where") || query.has("from")) {
        return Ok(reading::look_up(&console.client, range, limits::PAGE_ROWS).await?);
    }
    let is_further = query.has("to") || query.has("from");
    let time = if is_further { limits::FURTHER_SCAN_TIME } else { limits::SCAN_TIME };
    Ok(reading::scan(&console.client, range, time).await?)
}

fn form(query: &Query, further_fields: &Markup, action: &str) -> Markup {
    html! {
        form.card.search {
            .filter {
                (field(query, "type", "Type", "OrderPlaced"))
                (field(query, "tag", "Tag", "customer:7"))
                (field(query, "prefix", "Stream starts with", "orders-"))
                (further_fields)
            }
            .filter {
                (field(query, "where", "CEL expression", "event.data.total > 100"))
                (checkbox(query, "system", "System streams"))
                (checkbox(query, "unfold", "Unfold data"))
                button.primary { (action) }
            }
        }
    }
}

fn lacks(found: &Found) -> Markup {
    html! {
        (events::missing(found.lacks_removed, found.doubt))
        (events::filter_failures(found.filter_failures))
    }
}

fn results(query: &Query, found: &Found) -> Markup {
    html! {
        (lacks(found))
        @if let Some(position) = found.continue_at.filter(|_| found.is_unfinished) {
            (notice(format!("The search is not complete: it has not examined the positions 0 to {position} yet.")))
        } @else if found.events.is_empty() {
            @if query.text("prefix").contains('*') { (notice("The start of a stream's name is not a pattern: * matches only itself.")) }
            (empty("No events", if query.has("to") { "No older event matches." } else { "No event matches." }))
        }
        @if !found.events.is_empty() { (events::of_store(&found.events, query.has("unfold"), "")) }
        .actions {
            @if query.has("to") { a.button href=(query.with("to", "").at("/search")) { "Newest" } }
            @if let Some(position) = found.continue_at {
                a.button href=(query.with("to", position).at("/search")) {
                    @if found.is_unfinished { "Search further" } @else { "Older" }
                }
            }
        }
    }
}

fn tail(query: &Query, found: &Found) -> Markup {
    let has_shrunk = query.number("from").is_ok_and(|from| from > Some(found.next_position));
    let gap = html! {
        @if has_shrunk {
            tr { td.warning colspan="5" { "The store was replaced or restored. The rows below are from its earlier history." } }
        }
        @if let Some(position) = found.continue_at {
            tr { td.warning colspan="5" {
                @if query.has("from") { "Events arrived faster than the tail shows them. " }
                a href=(query.with("from", "").with("to", position).at("/search")) { "Search up to position " (position) }
            } }
        }
    };
    html! {
        noscript { (notice("Without JavaScript, reload the page to see new events.")) }
        .actions {
            button #pause hidden { "Pause" }
            span #state role="status" {}
            span.muted { "New events appear at the top. The page keeps " (limits::TAIL_ROWS_MAX) " rows." }
        }
        div #lacks { (lacks(found)) }
        div #tail data-next=(query.with("from", found.next_position).at("/tail")) data-rows=(limits::TAIL_ROWS_MAX) {
            (events::of_store(&found.events, query.has("unfold"), gap))
            (empty("Waiting for events", "No event matches yet."))
        }
    }
}
