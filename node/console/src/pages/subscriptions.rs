//! The list of subscriptions, and the state of one.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use maud::{Markup, html};
use reckon_api::{Client, v1};

use super::{lag, parked};
use crate::html::{
    Page, Section, Tone, badge, count, data, duration, empty, events, fact, field, link, notice,
    pager, table, time,
};
use crate::limits::{self, PAGE_ROWS};
use crate::{Console, Failure, Query};

/// The last three are the result of a change of parked events.
pub const PARAMETERS: &[&str] = &["name", "page", "wait_ms", "replayed", "removed", "discarded"];

pub(crate) async fn list(console: Console, query: Query) -> Result<Page, Failure> {
    let form = html! {
        form.filter { (field(&query, "prefix", "Name starts with", "billing")) button.primary { "Filter" } }
    };
    let found = find(&console, &query).await;
    Ok(console.page_with_form(Section::Subscriptions, "Subscriptions", &form, found))
}

async fn find(console: &Console, query: &Query) -> Result<Markup, Failure> {
    let request = v1::ListSubscriptionsRequest {
        page_size: PAGE_ROWS + 1,
        page_token: query.text("page"),
        prefix: query.text("prefix"),
        ..Default::default()
    };
    let listing = console.client.list_subscriptions(request).take(PAGE_ROWS as usize + 1);
    let listed: Vec<_> = listing.try_collect().await?;
    let (listed, token) = super::split_page(&listed, name_of);
    let calls: Vec<_> =
        listed.iter().map(|it| fetch_health(&console.client, name_of(it))).collect();
    let healths = stream::iter(calls).buffered(limits::LAGS_IN_FLIGHT);
    let healths: Vec<_> =
        healths.take_until(tokio::time::sleep(lag::patience(query)?)).collect().await;
    let rows = html! {
        @for (index, subscription) in listed.iter().enumerate() {
            tr {
                td.wide { (link("/subscription", "name", name_of(subscription))) }
                @match healths.get(index) {
                    Some(Ok(health)) => {
                        td { (state(health)) }
                        td.number { (lag_events(health)) }
                        td.number { (oldest(health)) }
                    },
                    Some(Err(failure)) => td.text colspan="3" { (failure.message) },
                    None => td.muted colspan="3" { "not counted yet" },
                }
                td.number { (subscription.consumers.len()) }
                td.number { @if subscription.parked > 0 { (badge(Tone::Bad, &count(subscription.parked))) } @else { "0" } }
            }
        }
    };
    let headings =
        ["Subscription", "State", "#Lag in events", "#Oldest waiting", "#Consumers", "#Parked"];
    Ok(html! {
        @if !listed.is_empty() {
            (lag::part(query, "/subscriptions", healths.len() == listed.len(), &table("Subscriptions", &headings, rows)))
        }
        @else if query.has("prefix") { (empty("No subscriptions", "No name starts with this text.")) }
        @else { (empty("No subscriptions", html! { code { "reckon subscription create billing --event-type OrderPlaced" } })) }
        (pager(query, "/subscriptions", token))
    })
}

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let name = query.require("name")?;
    let request = v1::GetSubscriptionRequest { subscription: Some(name.into()) };
    let subscription = console.client.get_subscription(request).await?;
    let counting = lag::within(lag::patience(&query)?, fetch_health(&console.client, name));
    let (health, parked) = tokio::join!(counting, parked::list(&console, name, query.text("page")));
    let health = health.transpose()?;
    let figure =
        |show: fn(&v1::SubscriptionHealth) -> String| health.as_ref().map_or("…".to_owned(), show);
    let figures = html! {
        dl.figures {
            (fact("State", health.as_ref().map_or(html! { "…" }, state)))
            (fact("Lag in events", figure(lag_events)))
            (fact("Oldest waiting", figure(oldest)))
            (fact("In flight", figure(|health| count(health.in_flight))))
            (fact("Parked", count(subscription.parked)))
        }
        @if let Some(health) = &health {
            @if !health.reason.is_empty() { (notice(&health.reason)) }
            (events::filter_failures(health.filter_failures))
            @if let Some(failing) = &health.failing { (describe_failure(failing, health.failing_events)) }
        }
    };
    let checkpoint = subscription.checkpoint.unwrap_or_default();
    let definition = subscription.definition.unwrap_or_default();
    let body = html! {
        p.muted { (definition.description) }
        (parked::outcome(&query)?)
        (lag::part(&query, "/subscription", health.is_some(), &figures))
        h2 { "Parked events" }
        @match parked { Ok(list) => (list), Err(failure) => (failure), }
        .columns {
            div { h2 { "Definition" } (data::block(&serde_json::json!(definition).to_string())) }
            div {
                h2 { "Progress" }
                dl.card.facts {
                    (fact("Consumers", subscription.consumers.len()))
                    @if !subscription.consumers.is_empty() { (fact("Their names", subscription.consumers.join(", "))) }
                    (fact("Checkpoint", format!("next position {}", checkpoint.next_position)))
                    (fact("Written", time(checkpoint.at_us)))
                    (fact("Dropped events", count(subscription.dropped)))
                    (fact("Created", time(subscription.created_at_us)))
                }
            }
        }
    };
    Ok(console.page(Section::Subscriptions, name, body))
}

async fn fetch_health(client: &Client, name: &str) -> Result<v1::SubscriptionHealth, Failure> {
    let request = v1::SubscriptionHealthRequest { subscription: Some(name.into()) };
    let client = client.clone();
    let counting = lag::count(async move { client.subscription_health(request).await });
    let health = counting.await?.subscriptions.pop();
    health.ok_or_else(|| tonic::Status::not_found("The subscription was deleted.").into())
}

fn describe_failure(failing: &v1::FailingEvent, events: u64) -> Markup {
    html! {
        h2 { "Failing event" @if events > 1 { small { "the oldest of " (count(events)) } } }
        dl.card.facts {
            (fact("Event", events::event_link(&failing.stream_id, failing.version, &failing.event_type)))
            (fact("Stream", link("/stream", "name", &failing.stream_id)))
            (fact("Position", failing.position))
            (fact("Attempts", failing.attempts))
            (fact("Last error", html! { code.error { (failing.reason) } }))
        }
        p.muted { "It is parked after its last retry. To park it sooner, lower " code { "max_retries" } " of the subscription." }
    }
}

fn name_of(subscription: &v1::Subscription) -> &str {
    subscription.definition.as_ref().map_or("", |definition| &definition.name)
}

fn state(health: &v1::SubscriptionHealth) -> Markup {
    match health.mode() {
        _ if health.stalled => badge(Tone::Bad, "stalled"),
        _ if health.failing.is_some() => badge(Tone::Warning, "retrying"),
        _ if !health.reason.is_empty() => badge(Tone::Warning, "warning"),
        v1::SubscriptionMode::Live => badge(Tone::Good, "live"),
        v1::SubscriptionMode::CatchingUp => badge(Tone::Warning, "catching up"),
        v1::SubscriptionMode::Idle => badge(Tone::Plain, "idle"),
        v1::SubscriptionMode::Unspecified => badge(Tone::Plain, "unknown"),
    }
}

fn lag_events(health: &v1::SubscriptionHealth) -> String {
    format!("{}{}", if health.lag_is_at_least { "≥ " } else { "" }, count(health.lag_events))
}

fn oldest(health: &v1::SubscriptionHealth) -> String {
    if health.lag_events == 0 { "–".to_owned() } else { duration(health.lag_ms) }
}
