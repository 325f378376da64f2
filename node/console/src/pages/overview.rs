//! The first page: the size of the store and its newest events.

use maud::html;
use reckon_api::client::Error;
use reckon_api::v1;
use tonic::Code;

use super::members::result_badge;
use crate::html::{Page, Section, count, empty, events, fact};
use crate::{Console, Failure, Query, limits, reading};

pub async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let client = &console.client;
    let (status, consistency, newest) = tokio::join!(
        reading::fetch_status(client),
        client.consistency(v1::ConsistencyRequest {}),
        reading::look_up(client, v1::CountRequest::default(), limits::OVERVIEW_ROWS),
    );
    let lacks_right = newest
        .as_ref()
        .is_err_and(|error| matches!(error, Error::Refused { code: Code::PermissionDenied, .. }));
    if let (Err(_), Err(error)) = (&status, &newest)
        && !lacks_right
    {
        return Err(error.clone().into());
    }
    let result = consistency.ok().and_then(|it| it.report).unwrap_or_default().result();
    let body = html! {
        @match status {
            Ok(status) => dl.figures {
                (fact("Events", count(status.events)))
                (fact("Streams", count(status.streams)))
                (fact("Members", html! { (status.membership.unwrap_or_default().members.len()) " " (result_badge(result)) }))
                (fact("Version", &status.version))
            },
            Err(failure) => (failure),
        }
        h2 { "Newest events" }
        @match newest {
            Ok(found) if found.events.is_empty() => {
                (empty("No events yet", html! { code { r#"reckon append carts-1 --type ItemAdded --data '{"sku": "a1"}'"# } }))
            },
            Ok(found) => {
                (events::of_store(&found.events, false, ""))
                .actions { a.button href="/search" { "All events" } }
            },
            Err(error) => (Failure::from(error)),
        }
        @if lacks_right {
            p { "If your rights cover only some streams, enter the start of their names." }
            form.filter action="/streams" {
                (super::streams::prefix_field(&query))
                button.primary { "Show streams" }
            }
        }
    };
    Ok(console.page(Section::Overview, "Overview", body))
}
