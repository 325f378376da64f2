//! One event, its data as a file, and the events that are related to it.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures::TryStreamExt as _;
use maud::{Markup, html};
use reckon_api::Client;
use reckon_api::v1::{self, causation_client::CausationClient};

use crate::asking::ask_any;
use crate::html::{
    Page, Section, count, counted, data, empty, events, fact, graph, link, notice, pager, time,
    type_link,
};
use crate::query::{address, event_address};
use crate::reading::start_at;
use crate::{Console, Failure, Query, limits};

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let event = find(&console.client, &query).await?;
    let request = v1::GraphRequest {
        start: Some(v1::graph_request::Start::EventId(event.event_id.clone())),
        nodes_max: limits::GRAPH_EVENTS_MAX,
        include_system: event.stream_id.starts_with('$'),
        ..Default::default()
    };
    let related = console.client.causation_graph(request).await;
    let body = html! {
        p.muted { (link("/stream", "name", &event.stream_id)) " · version " (event.version) " · " (time(event.epoch_us)) }
        h2 { "Causes and effects" a href=(address("/related", "cause", &event.event_id)) { "List effects" } }
        @match related {
            Ok(answer) => (graph::render(&answer, &event.event_id)),
            Err(error) => (Failure::from(error)),
        }
        .columns {
            div {
                @if event.erased { h2 { "Data" } (notice("The data was erased with its encryption key.")) }
                @else { (part(&event, "Data", &event.data, &event.data_content_type)) }
                @if !event.metadata.is_empty() { (part(&event, "Metadata", &event.metadata, &event.metadata_content_type)) }
            }
            div { h2 { "Details" } (details(&event)) }
        }
    };
    Ok(console.page(Section::Streams, &event.event_type, body))
}

pub(crate) async fn download(console: Console, query: Query) -> Result<Response, Failure> {
    let event = find(&console.client, &query).await?;
    let part = query.require("part")?;
    let bytes = match part {
        "data" if event.erased => {
            return Err(Failure::new(StatusCode::GONE, "The data was erased."));
        }
        "data" => event.data,
        "metadata" => event.metadata,
        _ => return Err(Failure::invalid(format!("part is `{part}`, must be data or metadata"))),
    };
    // With the event's own content type, a browser could run the data as a page or script of the console.
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=event-{}.{part}", event.position),
        ),
    ];
    Ok((headers, bytes).into_response())
}

pub(crate) async fn list_related(console: Console, query: Query) -> Result<Page, Failure> {
    let service =
        |node| CausationClient::new(node).max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
    let (page_size, page_token) = (limits::PAGE_ROWS, query.text("page"));
    let (title, found, token, removed, doubt) = if let Some(id) = query.get("cause") {
        let request = v1::EffectsRequest {
            event_id: id.to_owned(),
            page_size,
            page_token,
            ..Default::default()
        };
        let send = |node, request| async move { service(node).effects(request).await };
        let page = ask_any(&console.client, request, send).await?;
        (format!("Effects of {id}"), page.events, page.next_page_token, page.removed, page.doubt)
    } else {
        let id = query.require("correlation")?;
        let request = v1::CorrelatedRequest {
            correlation_id: id.to_owned(),
            page_size,
            page_token,
            ..Default::default()
        };
        let send = |node, request| async move { service(node).correlated(request).await };
        let page = ask_any(&console.client, request, send).await?;
        (format!("Correlation {id}"), page.events, page.next_page_token, page.removed, page.doubt)
    };
    let body = html! {
        p.muted { "Oldest first, without system streams." }
        (events::missing(removed.is_some(), doubt))
        @if !found.is_empty() { (events::of_store(&found, false, "")) }
        @else if token.is_empty() { (empty("No events", "No further event names this id.")) }
        (pager(&query, "/related", &token))
    };
    Ok(console.page(Section::Search, &title, body))
}

async fn find(client: &Client, query: &Query) -> Result<v1::Event, Failure> {
    let Some(version) = query.number("version")? else {
        let event_id = reckon_api::event_id(query.require("id")?.trim()).to_string();
        return Ok(client.get_event(v1::GetEventRequest { event_id, consistency: None }).await?);
    };
    let stream = query.require("stream")?;
    let request = v1::ReadRequest {
        stream_id: stream.to_owned(),
        from: Some(start_at(version)),
        limit: 1,
        ..Default::default()
    };
    let event = client.read(request).await?.try_next().await?;
    event.filter(|event| event.version == version).ok_or_else(|| {
        let message = format!("Version {version} of `{stream}` does not exist, or was removed.");
        Failure::new(StatusCode::NOT_FOUND, message)
    })
}

fn part(event: &v1::Event, title: &str, bytes: &[u8], content_type: &str) -> Markup {
    let file = event_address("/download", &event.stream_id, event.version);
    let name = title.to_lowercase();
    html! {
        h2 {
            (title)
            small { (content_type) " · " (counted(bytes.len() as u64, "byte")) }
            a href={ (file) "&part=" (name) } { "Download " (name) }
        }
        @if bytes.len() > limits::DATA_BYTES_MAX {
            (notice(format!("These are the first {} bytes. The download has all.", count(limits::DATA_BYTES_MAX as u64))))
        }
        pre.card.limited tabindex="0" { code { (data::render(bytes, limits::DATA_BYTES_MAX, true)) } }
    }
}

fn details(event: &v1::Event) -> Markup {
    html! {
        dl.card.facts {
            (fact("Id", html! { code { (event.event_id) } }))
            (fact("Position", event.position))
            (fact("Type", type_link("/search", &event.event_type)))
            (fact("Schema version", event.schema_version))
            @if !event.tags.is_empty() {
                (fact("Tags", html! { @for tag in &event.tags { a.badge.name href=(address("/search", "tag", tag)) { (tag) } " " } }))
            }
            @if let Some(id) = &event.correlation_id { (fact("Correlation", link("/related", "correlation", id))) }
            @if let Some(id) = &event.causation_id { (fact("Cause", html! { code { (id) } })) }
            @if let Some(id) = &event.actor_id { (fact("Actor", id)) }
            @if let Some(time_us) = event.occurred_at_us { (fact("Occurred", time(time_us))) }
            @if !event.encryption_key.is_empty() { (fact("Encryption key", &event.encryption_key)) }
            @if !event.traceparent.is_empty() { (fact("Trace", html! { code { (event.traceparent) } })) }
        }
    }
}
