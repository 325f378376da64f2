//! Tables of events.

use maud::{Markup, Render, html};
use reckon_api::v1;

use super::{Tone, badge, counted, data, link, notice, table, time};
use crate::limits;
use crate::query::event_address;

/// Says that a list lacks removed events, or may lack them.
pub fn missing(is_certain: bool, doubt: bool) -> Markup {
    html! {
        @if is_certain { (notice("Old events were removed from the store, and are missing here.")) }
        @else if doubt { p.muted { "The store cannot tell whether removed events belong here." } }
    }
}

/// Events of several streams, and further rows behind them.
pub fn of_store(events: &[v1::Event], unfolds: bool, last_rows: impl Render) -> Markup {
    let rows = html! {
        @for event in events {
            tr {
                td.number { (event.position) }
                td { (event_link(&event.stream_id, event.version, &event.event_type)) }
                td { (link("/stream", "name", &event.stream_id)) }
                (time_and_data(event, unfolds))
            }
        }
        (last_rows)
    };
    table("Events", &["#Position", "Type", "Stream", "Time", "Data"], rows)
}

pub fn of_stream(events: &[v1::Event], unfolds: bool) -> Markup {
    let rows = html! {
        @for event in events {
            tr {
                td.number { (event.version) }
                td { (event_link(&event.stream_id, event.version, &event.event_type)) }
                (time_and_data(event, unfolds))
            }
        }
    };
    table("Events", &["#Version", "Type", "Time", "Data"], rows)
}

pub fn event_link(stream: &str, version: u64, event_type: &str) -> Markup {
    html! { a.name.event.keeps-end dir="auto" href=(event_address("/event", stream, version)) title=(event_type) { span { (event_type) } } }
}

pub fn filter_failures(failures: Option<v1::FilterFailures>) -> Markup {
    html! {
        @if let Some(failures) = failures {
            p.notice.warning {
                "The expression failed and counts as false for " (counted(failures.events, "event"))
                ", for example at position " (failures.first_position) "."
                @if failures.missing_fields > 0 { " Test optional fields with " code { "has()" } "." }
            }
        }
    }
}

fn time_and_data(event: &v1::Event, unfolds: bool) -> Markup {
    html! {
        td { (time(event.epoch_us)) }
        td.data {
            @if event.erased { (badge(Tone::Warning, "erased")) }
            @else if event.data.trim_ascii().is_empty() { span.muted { (counted(event.data.len() as u64, "byte")) } }
            @else {
                details open[unfolds] {
                    summary { code { (data::render(&event.data, limits::FOLDED_BYTES_MAX, false)) } }
                    pre { code { (data::render(&event.data, limits::UNFOLDED_BYTES_MAX, true)) } }
                    @if event.data.len() > limits::UNFOLDED_BYTES_MAX {
                        a href=(event_address("/event", &event.stream_id, event.version)) {
                            "Open the event for its " (counted(event.data.len() as u64, "byte"))
                        }
                    }
                }
            }
        }
    }
}
