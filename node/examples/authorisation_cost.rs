//! Prints the cost of authorising an append with a cached token: all checks from the headers of the call to its permit.
//! TLS, HTTP/2 and the decoding of the message are not included.
//!
//! `cargo run --release -p reckon-node --example authorisation_cost`

#![allow(clippy::print_stdout, reason = "the figures are the result")]

use std::hint::black_box;
use std::path::Path;
use std::task::{Context, Poll};
use std::time::{Duration, Instant, UNIX_EPOCH};

use futures::future::{self, Ready};
use http::HeaderValue;
use reckon_api::v1;
use reckon_node::metrics::Metrics;
use reckon_node::security::Security;
use reckon_node::security::callers::Callers;
use reckon_node::security::revocations::{Known, Progress};
use reckon_node::service::guard::Guard;
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::capability::{self, Draft, Key};
use reckon_security::files;
use reckon_security::right::{Action, Scope};
use serde_json::json;
use tonic::body::Body;
use tower::Service;

const STORE: &str = "reckon://shop/orders";
const METHOD: &str = "/reckon.v1.Streams/Append";
const NODE: &str = "localhost";
const CALLS: u32 = 200_000;
const ROUNDS: usize = 9;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let now = UNIX_EPOCH.elapsed()?.as_secs();
    let (root, holder) = (Key::generate(), Key::generate());
    let scope = Scope::StreamPrefix("orders-".to_owned());
    let draft = Draft::new(STORE, &[Action::StreamAppend.into()], &[scope], now);
    let for_holder = Draft { to: Some(holder.did().to_owned()), ..draft.clone() };
    let token = capability::delegate(&holder, &capability::create(&root, &for_holder)?, &draft)?;
    let header: HeaderValue = format!("Bearer {token}").parse()?;

    let (folder, metrics) = (tempfile::tempdir()?, Metrics::new("orders"));
    write_folder(folder.path(), &root, now)?;
    let plain = measure(Security::default(), &metrics, &header).await?;
    let secured =
        measure(Security::open(folder.path(), NODE, &metrics)?, &metrics, &header).await?;
    println!("a call without a security folder: {plain:?}");
    println!("a call with a cached token of {} bytes: {secured:?}", token.len());
    println!("the authorisation: {:?}", secured.saturating_sub(plain));
    Ok(())
}

/// The calls have no connection, so the policy must allow plain text.
fn write_folder(folder: &Path, root: &Key, now: u64) -> anyhow::Result<()> {
    let validity = Validity { not_before: now - 3600, not_after: now + 3600 };
    let authority = Authority::generate("orders", validity)?;
    let member = authority.issue("member", &[NODE.to_owned()], Usage::Member, validity)?;
    let policy = json!({
        "store": STORE,
        "tls": {"plainText": "Allowed", "memberNames": [NODE]},
        "grants": [{"to": {"did": root.did()}, "can": ["stream/*"]}],
    });
    std::fs::write(folder.join(files::ACCESS), policy.to_string())?;
    std::fs::write(folder.join(files::AUTHORITIES), authority.certificate_pem())?;
    Ok(std::fs::write(folder.join(files::NODE), member.pem())?)
}

/// The time of one call in the median round, with the creation of its request.
async fn measure(
    security: Security,
    metrics: &Metrics,
    header: &HeaderValue,
) -> anyhow::Result<Duration> {
    let known = Known { progress: Progress::Complete, generation: 1, ..Known::default() };
    let callers = Callers::without_node(security, known, metrics);
    let guard = Guard::new(NODE.to_owned(), callers, metrics.clone());
    let mut server = guard.authenticate(Echo);
    let append = v1::StreamAppend { stream_id: "orders-1".to_owned(), ..Default::default() };
    let mut message = v1::AppendRequest { appends: vec![append], condition: None };
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        for _ in 0..CALLS {
            // A real request already has an extension: its connection.
            let head = http::Request::post(METHOD).header("authorization", header).extension(NODE);
            let answer = server.call(black_box(head.body(Body::default())?)).await?;
            let Some(identified) = answer.into_body() else {
                anyhow::bail!("the token is refused")
            };
            let mut request = tonic::Request::from_http(identified.map(|_| message));
            black_box(guard.admit(METHOD, &mut request).await?);
            message = request.into_inner();
        }
        rounds.push(start.elapsed() / CALLS);
    }
    rounds.sort_unstable();
    Ok(rounds[ROUNDS / 2])
}

/// Returns each request, in place of the server that decodes it.
#[derive(Clone)]
struct Echo;

impl Service<http::Request<Body>> for Echo {
    type Response = http::Response<Option<http::Request<Body>>>;
    type Error = std::convert::Infallible;
    type Future = Ready<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        future::ok(http::Response::new(Some(request)))
    }
}
