//! The parts from which pages are made.

pub mod data;
pub mod events;
pub mod graph;
mod layout;
pub mod plot;

pub use layout::{Page, Section};
use maud::{Markup, Render, html};

use crate::query::{Query, address};

/// The colour of a badge. Its text always says the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Plain,
    Good,
    Warning,
    Bad,
}

pub fn badge(tone: Tone, text: &str) -> Markup {
    let class = match tone {
        Tone::Plain => "badge",
        Tone::Good => "badge good",
        Tone::Warning => "badge warning",
        Tone::Bad => "badge bad",
    };
    html! { span class=(class) { (text) } }
}

/// Says what a page lacks.
pub fn notice(text: impl Render) -> Markup {
    html! { p.notice.warning { (text) } }
}

/// Stands in the place of a list without rows.
pub fn empty(title: &str, hint: impl Render) -> Markup {
    html! { .card.empty { strong { (title) } p { (hint) } } }
}

/// A table. A heading that starts with `#` is that of a column of numbers.
pub fn table(label: &str, headings: &[&str], rows: impl Render) -> Markup {
    html! {
        section.card aria-label=(label) tabindex="0" {
            table {
                thead { tr {
                    @for heading in headings {
                        th.number[heading.starts_with('#')] { (heading.trim_start_matches('#')) }
                    }
                } }
                tbody { (rows) }
            }
        }
    }
}

/// An entry of a `dl`.
pub fn fact(name: &str, value: impl Render) -> Markup {
    html! { div { dt { (name) } dd { (value) } } }
}

/// A link to the page that has `name` as its only parameter.
pub fn link(path: &str, parameter: &str, name: &str) -> Markup {
    html! { a.name href=(address(path, parameter, name)) title=(name) { (name) } }
}

/// A link to the page that has an event type as its only parameter. A long type keeps its end.
pub fn type_link(path: &str, event_type: &str) -> Markup {
    html! { a.name.keeps-end dir="auto" href=(address(path, "type", event_type)) title=(event_type) { span { (event_type) } } }
}

pub fn field(query: &Query, name: &str, label: &str, example: &str) -> Markup {
    html! {
        label { (label) input name=(name) value=[query.get(name)] placeholder=(example) spellcheck="false"; }
    }
}

pub fn checkbox(query: &Query, name: &str, label: &str) -> Markup {
    html! { label.check { input type="checkbox" name=(name) checked[query.has(name)]; (label) } }
}

/// The links of a list that continues at the parameter `page`. An empty token ends it.
pub fn pager(query: &Query, path: &str, token: &str) -> Markup {
    html! {
        .actions {
            @if query.has("page") { a.button href=(query.with("page", "").at(path)) { "First page" } }
            @if !token.is_empty() { a.button href=(query.with("page", token).at(path)) { "Next page" } }
        }
    }
}

/// A time in microseconds since 1970 UTC. The protocol uses 0 for none.
pub fn time(time_us: impl TryInto<i64> + Render + Copy) -> Markup {
    let time = time_us.try_into().ok().and_then(|it| jiff::Timestamp::from_microsecond(it).ok());
    html! {
        @match time {
            Some(time) if time.is_zero() => "–",
            Some(time) => time title=(time) { (time.strftime("%F %T%.3f")) },
            None => { (time_us) " µs" },
        }
    }
}

/// A quantity with separators. Versions and positions have none, so that they can be copied.
pub fn count(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

pub fn size(bytes: u64) -> String {
    match bytes.checked_ilog2().unwrap_or(0) {
        0..14 => counted(bytes, "byte"),
        14..24 => format!("{} KiB", count(bytes >> 10)),
        24..34 => format!("{} MiB", count(bytes >> 20)),
        _ => format!("{} GiB", count(bytes >> 30)),
    }
}

pub fn duration(ms: u64) -> String {
    match ms / 1000 {
        0 => format!("{ms} ms"),
        seconds @ 1..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
