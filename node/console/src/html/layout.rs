//! The frame of every page.

use axum::http::StatusCode;
use axum::response::Html;
use maud::{DOCTYPE, Markup, Render, html};

use super::{Tone, badge};
use crate::{Console, Failure};

pub type Page = (StatusCode, Html<String>);

/// An entry of the navigation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    Overview,
    Streams,
    Types,
    Search,
    Tail,
    Subscriptions,
    Schemas,
    Links,
    Members,
}

/// Each section with its address, its name, and the SVG path of its icon.
const NAVIGATION: [(Section, &str, &str, &str); 9] = [
    (Section::Overview, "/", "Overview", "M2 2h12v12H2zM2 6h12M7 6v8"),
    (Section::Streams, "/streams", "Streams", "M2 4h12M2 8h8M2 12h10"),
    (Section::Types, "/types", "Event types", "M2 2h6l6 6-6 6-6-6zM5 5h.01"),
    (Section::Search, "/search", "Search", "M2 7a5 5 0 1 0 10 0A5 5 0 1 0 2 7m9 4 3 3"),
    (Section::Tail, "/tail", "Live tail", "M1 8h3l2-5 4 10 2-5h3"),
    (Section::Subscriptions, "/subscriptions", "Subscriptions", "M2 10v4h12v-4M8 2v8M5 7l3 3 3-3"),
    (Section::Schemas, "/schemas", "Schemas", "M6 2H4v4L2 8l2 2v4h2m4-12h2v4l2 2-2 2v4h-2"),
    (Section::Links, "/links", "Links", "M3 2v5q0 3 3 3h8m-3-3 3 3-3 3"),
    (Section::Members, "/members", "Members", "M2 2h12v4H2zm0 8h12v4H2zm6-4v4"),
];

impl Console {
    pub(crate) fn page(&self, section: Section, title: &str, body: impl Render) -> Page {
        (StatusCode::OK, self.frame(Some(section), title, &body))
    }

    /// The form stays after a failure, so that the user can correct it, or name a prefix for which they have rights.
    pub(crate) fn page_with_form(
        &self,
        section: Section,
        title: &str,
        form: &Markup,
        result: Result<Markup, Failure>,
    ) -> Page {
        let (status, result) = match result {
            Ok(markup) => (StatusCode::OK, markup),
            Err(failure) => (failure.status, failure.render()),
        };
        (status, self.frame(Some(section), title, &html! { (form) (result) }))
    }

    pub(crate) fn error_page(&self, failure: &Failure) -> Page {
        let title = failure.status.canonical_reason().unwrap_or("Error");
        (failure.status, self.frame(None, title, failure))
    }

    fn frame(&self, current: Option<Section>, title: &str, body: &dyn Render) -> Html<String> {
        let document = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (title) " · Reckon" }
                    link rel="icon" href="/icon.svg";
                    link rel="stylesheet" href="/console.css";
                    script type="module" src="/console.js" {}
                }
                body {
                    header {
                        a.skip.button href="#main" { "Skip to content" }
                        a.brand href="/" { img src="/icon.svg" alt="" width="26" height="26"; "Reckon" }
                        nav {
                            @for (section, path, name, icon) in NAVIGATION {
                                a href=(path) aria-current=[(current == Some(section)).then_some("true")] {
                                    svg viewBox="0 0 16 16" aria-hidden="true" { path d=(icon) {} }
                                    (name)
                                }
                            }
                        }
                        .store {
                            @if self.options.write { (badge(Tone::Warning, "changes allowed")) }
                            @else { (badge(Tone::Plain, "read-only")) }
                            @for endpoint in &self.client.options().endpoints { span { (endpoint) } }
                            span { "Times are in UTC" }
                        }
                    }
                    main #main tabindex="-1" { h1.long[title.len() > 80] { (title) } (body.render()) }
                }
            }
        };
        Html(document.into_string())
    }
}
