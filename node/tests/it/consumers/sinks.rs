//! `reckon sink` with a real store.

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use reckon_api::v1;
use reckon_testkit::{DEADLINE, NodeProcess, command_line, one_node};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

use crate::client_calls::{all_events, append, append_events, create, update};

/// A service that answers 502 for the stream `harmful`, and reports the stream of each other event.
struct Service {
    definition: v1::SubscriptionDefinition,
    streams: mpsc::UnboundedReceiver<String>,
}

impl Service {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("an address"));
        let (report, streams) = mpsc::unbounded_channel();
        let receive = move |headers: HeaderMap| async move {
            let stream = headers["ce-subject"].to_str().expect("a text");
            if stream == "harmful" {
                return StatusCode::BAD_GATEWAY;
            }
            report.send(stream.to_owned()).expect("the test runs");
            StatusCode::NO_CONTENT
        };
        tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future());
        let sink = Some(v1::Sink { url, ..v1::Sink::default() });
        Self { definition: v1::SubscriptionDefinition { sink, ..all_events("mail") }, streams }
    }

    async fn next_stream(&mut self) -> String {
        let next = tokio::time::timeout(DEADLINE, self.streams.recv()).await;
        next.expect("a request in time").expect("the service runs")
    }
}

fn start_sink(node: &NodeProcess) -> Child {
    let mut command = Command::new(command_line());
    command.args(["sink", "mail", "--log-level", "error", "-e", &node.endpoint()]);
    command.kill_on_drop(true).spawn().expect("the program starts")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_harmful_key_blocks_no_other() {
    let (store, client) = one_node(&[]).await;
    let mut service = Service::start().await;
    for _ in 0..3 {
        append_events(&client, "harmful", 1_000).await;
    }
    append(&client, &["good"]).await;
    create(&client, service.definition.clone()).await.unwrap();
    let _sink = start_sink(&store.nodes[0]);
    assert_eq!(service.next_stream().await, "good");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sink_follows_an_update_of_its_url() {
    let (store, client) = one_node(&[]).await;
    let mut old = Service::start().await;
    let mut new = Service::start().await;
    create(&client, old.definition.clone()).await.unwrap();
    let _sink = start_sink(&store.nodes[0]);
    append(&client, &["before"]).await;
    assert_eq!(old.next_stream().await, "before");
    update(&client, new.definition.clone()).await.unwrap();
    append(&client, &["after"]).await;
    while new.next_stream().await != "after" {}
}
