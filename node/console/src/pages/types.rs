//! The event types of the store, with the numbers of their events.

use futures::{StreamExt as _, stream};
use maud::html;
use reckon_api::client::Error;
use reckon_api::{Client, v1};

use super::lag;
use crate::html::{Page, Section, count, empty, pager, table, type_link};
use crate::{Console, Failure, Query, limits};

pub(crate) async fn list(console: Console, query: Query) -> Result<Page, Failure> {
    let request = v1::ListTypesRequest { page_token: query.text("page"), consistency: None };
    let page = console.client.list_types(request).await?;
    let calls: Vec<_> = page
        .types
        .iter()
        .map(|name| lag::count(count_events(console.client.clone(), name.clone())))
        .collect();
    let counts = stream::iter(calls).buffered(limits::LAGS_IN_FLIGHT);
    let counts: Vec<_> =
        counts.take_until(tokio::time::sleep(lag::patience(&query)?)).collect().await;
    let rows = html! {
        @for (index, name) in page.types.iter().enumerate() {
            tr {
                td.wide { (type_link("/search", name)) }
                @match counts.get(index) {
                    Some(Ok(answer)) => td.number { @if answer.removed.is_some() { small { "without removed ones " } } (count(answer.events)) },
                    Some(Err(error)) => td.text { (error) },
                    None => td.muted { "not counted yet" },
                }
            }
        }
    };
    let body = html! {
        @if page.types.is_empty() { (empty("No event types", "Each appended event names its type.")) }
        @else { (lag::part(&query, "/types", counts.len() == page.types.len(), &table("Event types", &["Type", "#Events"], rows))) }
        (pager(&query, "/types", &page.next_page_token))
    };
    Ok(console.page(Section::Types, "Event types", body))
}

async fn count_events(client: Client, name: String) -> Result<v1::CountResponse, Error> {
    let kind = Some(v1::filter_term::Kind::Types(v1::EventTypes { types: vec![name] }));
    let filter = Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] });
    Box::pin(client.count(v1::CountRequest { filter, ..Default::default() })).await
}
