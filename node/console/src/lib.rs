//! The web console: HTML pages over a client of a store.
//!
//! The server renders all pages, so no number passes through JavaScript, and `maud` escapes all text. Names are query
//! parameters, because browsers rewrite path segments such as `..`.

mod asking;
mod failure;
mod findings;
mod guard;
mod html;
mod limits;
mod login;
mod pages;
mod query;
mod reading;

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use axum::{Router, middleware};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use reckon_api::Client;

use failure::Failure;
pub use login::Login;
use pages::{
    event, links, members, overview, parked, schemas, search, stream, streams, subscriptions, types,
};
use query::Query;

/// What the console permits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// Parked events can be replayed and discarded.
    pub write: bool,
}

/// Returns all pages. They have the rights of `client`, so serve them only on loopback, and with a [`Login`] for credentials.
pub fn router(client: Client, options: Options) -> Router {
    // The pages show the events that remain, and say what they lack.
    let client = client.accept_incomplete();
    let asset =
        |kind: &'static str, text: &'static str| get(([(header::CONTENT_TYPE, kind)], text));
    Router::new()
        .route("/", page(overview::show, &["wait_ms"]))
        .route("/streams", page(streams::list, &["prefix", "pattern", "recent", "system", "page"]))
        .route("/stream", page(stream::show, &["name", "version", "time", "unfold"]))
        .route("/types", page(types::list, &["page", "wait_ms"]))
        .route("/event", page(event::show, &["stream", "version", "id"]))
        .route("/download", page(event::download, &["stream", "version", "part"]))
        .route("/related", page(event::list_related, &["correlation", "cause", "page"]))
        .route("/search", page(search::show, search::SEARCH_PARAMETERS))
        .route("/tail", page(search::show_tail, search::TAIL_PARAMETERS))
        .route("/subscriptions", page(subscriptions::list, &["prefix", "page", "wait_ms"]))
        .route("/subscription", page(subscriptions::show, subscriptions::PARAMETERS))
        .route("/parked", page(parked::confirm, parked::PARAMETERS).post(parked::change))
        .route("/schemas", page(schemas::list, &["page"]))
        .route("/schema", page(schemas::show, &["type", "version"]))
        .route("/links", page(links::list, &[]))
        .route("/link", page(links::show, &["name", "wait_ms"]))
        .route("/members", page(members::show, &[]))
        .route("/console.css", asset("text/css", include_str!("../assets/console.css")))
        .route("/console.js", asset("text/javascript", include_str!("../assets/console.js")))
        .route("/icon.svg", asset("image/svg+xml", include_str!("../assets/icon.svg")))
        .fallback(|State(console): State<Console>| async move {
            console.error_page(&Failure::new(StatusCode::NOT_FOUND, "This page does not exist."))
        })
        .layer(middleware::from_fn(guard::protect))
        .with_state(Console { client, options })
}

#[derive(Debug, Clone)]
struct Console {
    client: Client,
    options: Options,
}

/// The route of a page that accepts these query parameters.
fn page<A, R>(
    render: fn(Console, Query) -> A,
    parameters: &'static [&'static str],
) -> MethodRouter<Console>
where
    A: Future<Output = Result<R, Failure>> + Send + 'static,
    R: IntoResponse + 'static,
{
    let render = move |console, query| {
        async move { Ok(render(console, query).await?.into_response()) }.boxed()
    };
    route_page(Arc::new(render), parameters)
}

/// Renders any page, so that all pages share the code of their route.
type Render = dyn Fn(Console, Query) -> BoxFuture<'static, Result<Response, Failure>> + Send + Sync;

fn route_page(render: Arc<Render>, parameters: &'static [&'static str]) -> MethodRouter<Console> {
    get(move |State(console): State<Console>, RawQuery(query): RawQuery| async move {
        let rendering = async {
            let query = Query::parse(&query.unwrap_or_default(), parameters)?;
            tokio::time::timeout(limits::PAGE_TIMEOUT, render(console.clone(), query)).await?
        };
        rendering.await.map_err(|failure| console.error_page(&failure))
    })
}
