//! Parked events: their list, and their replay or discard after a confirmation that states their number.

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Redirect;
use maud::{Markup, html};
use reckon_api::v1::{self, subscriptions_client::SubscriptionsClient};

use crate::html::{Page, Section, count, counted, empty, events, link, notice, pager, table, time};
use crate::query::address;
use crate::{Console, Failure, Query, asking, limits};

pub const PARAMETERS: &[&str] = &["name", "action", "position"];

const READ_ONLY: &str = "This console is read-only. To replay or discard events, start it with `reckon console --write`.";

pub(crate) async fn list(
    console: &Console,
    name: &str,
    page_token: String,
) -> Result<Markup, Failure> {
    let query = Query::default().with("name", name).with("page", &page_token);
    let request = v1::ListParkedRequest {
        subscription: Some(name.into()),
        page_size: limits::PAGE_ROWS,
        page_token,
    };
    let send =
        |node, request| async move { SubscriptionsClient::new(node).list_parked(request).await };
    let page = asking::ask_any(&console.client, request, send).await?;
    if page.parked == 0 {
        return Ok(empty(
            "No parked events",
            "An event is parked by its consumer, or after its last retry.",
        ));
    }
    let rows = html! {
        @for event in &page.events {
            tr {
                td {
                    @if console.options.write {
                        label.check { input type="checkbox" name="position" value=(event.position); (event.position) }
                    } @else { (event.position) }
                }
                td { (events::event_link(&event.stream_id, event.version, &event.event_type)) }
                td { (link("/stream", "name", &event.stream_id)) }
                td.text { (event.reason) }
                td.number { (event.attempts) }
                td { (time(event.parked_at_us)) }
            }
        }
    };
    Ok(html! {
        form #selection action="/parked" {
            input type="hidden" name="name" value=(name);
            @if console.options.write {
                .actions {
                    button.primary.selected name="action" value="replay" { "Replay selected" }
                    button.selected name="action" value="discard" { "Discard selected" }
                    button name="action" value="replay-all" { "Replay all " (count(page.parked)) }
                }
            } @else { p.muted { "To replay or discard events, run " code { "reckon console --write" } " or " code { "reckon-node dev --console-write" } "." } }
            (table("Parked events", &["Position", "Type", "Stream", "Reason", "#Attempts", "Parked"], rows))
        }
        (pager(&query, "/subscription", &page.next_page_token))
    })
}

pub(crate) async fn confirm(console: Console, query: Query) -> Result<Page, Failure> {
    let Change { name, discards, positions } = Change::parse(&console, &query)?;
    let request = v1::GetSubscriptionRequest { subscription: Some(name.into()) };
    let parked = console.client.get_subscription(request).await?.parked;
    let number = if positions.is_empty() { parked } else { positions.len() as u64 };
    let action =
        format!("{} {}", if discards { "Discard" } else { "Replay" }, counted(number, "event"));
    let body = html! {
        form.card.confirm method="post" action=(query.at("/parked")) {
            p {
                "The subscription " b { (name) }
                @if discards { " will not deliver these events again. Their streams do not change." }
                @else { " will deliver these events again." }
            }
            p.muted {
                @if positions.is_empty() { "This includes events that are parked until you confirm." }
                @else { "Positions:" @for position in &positions { " " (position) } }
            }
            .actions {
                button.primary[!discards].bad[discards] { (action) }
                a.button href=(address("/subscription", "name", name)) { "Cancel" }
            }
        }
    };
    Ok(console.page(Section::Subscriptions, &format!("{action}?"), body))
}

/// Answers with a redirect, so that a reload does not repeat the change.
pub(crate) async fn change(
    State(console): State<Console>,
    RawQuery(query): RawQuery,
) -> Result<Redirect, Page> {
    let changing = async {
        let query = Query::parse(&query.unwrap_or_default(), PARAMETERS)?;
        let Change { name, discards, positions } = Change::parse(&console, &query)?;
        let (subscription, page) = (Some(name.into()), Query::default().with("name", name));
        let page = if discards {
            let request = v1::DiscardParkedRequest { subscription, positions, all: false };
            page.with("discarded", console.client.discard_parked(request).await?.discarded)
        } else {
            let answer = console
                .client
                .replay_parked(v1::ReplayParkedRequest { subscription, positions })
                .await?;
            page.with("replayed", answer.replayed).with("removed", answer.removed)
        };
        Ok(Redirect::to(&page.at("/subscription")))
    };
    changing.await.map_err(|failure| console.error_page(&failure))
}

/// Reports the result with which [`change`] has redirected.
pub fn outcome(query: &Query) -> Result<Markup, Failure> {
    Ok(html! {
        @for verb in ["replayed", "discarded"] {
            @if let Some(number) = query.number(verb)? {
                p.notice.good role="status" { (counted(number, "event")) " " (verb) "." }
            }
        }
        @if let Some(number @ 1..) = query.number("removed")? {
            (notice(format!("Removed from the store, and so not replayed: {}.", counted(number, "event"))))
        }
    })
}

/// A change that the console permits.
struct Change<'a> {
    name: &'a str,
    discards: bool,
    /// Empty: all parked events.
    positions: Vec<u64>,
}

impl<'a> Change<'a> {
    fn parse(console: &Console, query: &'a Query) -> Result<Self, Failure> {
        if !console.options.write {
            return Err(Failure::new(StatusCode::FORBIDDEN, READ_ONLY));
        }
        let action = query.require("action")?;
        let positions = match action {
            "replay-all" => Vec::new(),
            "replay" | "discard" if query.has("position") => query.numbers("position")?,
            "replay" | "discard" => return Err(Failure::invalid("Select at least one event.")),
            _ => {
                let message =
                    format!("action is `{action}`, must be replay, replay-all or discard");
                return Err(Failure::invalid(message));
            }
        };
        Ok(Self { name: query.require("name")?, discards: action == "discard", positions })
    }
}
