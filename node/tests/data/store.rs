//! Starts stores at the newest feature level, and runs the command line on them.

use std::process::{Command, Output, Stdio};

use reckon_api::client::{Client, Expect};
use reckon_api::v1;
use reckon_node::engine::FeatureLevel;

use crate::processes::{NodeProcess, Store, command_line, eventually};
use crate::support;

/// Starts one node with additional settings, as `path=value`, and returns a client of it.
pub async fn one_node(settings: &[&str]) -> (Store, Client) {
    start(Store::prepare(1, 1, settings)).await
}

/// Starts three nodes, and returns a client of all of them.
pub async fn three_nodes(settings: &[&str]) -> (Store, Client) {
    start(Store::prepare(3, 3, settings)).await
}

/// Starts all nodes of a prepared store, and waits for the newest feature level.
pub async fn start(mut store: Store) -> (Store, Client) {
    store.nodes.iter_mut().for_each(NodeProcess::start);
    at_newest_level(&store).await;
    let client = support::client(&store.nodes);
    (store, client)
}

/// Waits until all nodes are ready and have the newest feature level. Returns the leader's index.
pub async fn at_newest_level(store: &Store) -> usize {
    let leader = store.ready().await;
    for node in &store.nodes {
        eventually("the feature level is raised", || async {
            let level = node.status().await.ok()?.feature_level;
            (level == FeatureLevel::NEWEST.number()).then_some(())
        })
        .await;
    }
    leader
}

/// A client of one node.
pub fn client_of(node: &NodeProcess) -> Client {
    support::client(std::slice::from_ref(node))
}

/// An event without an id.
pub fn event(event_type: &str, data: &str) -> v1::NewEvent {
    v1::NewEvent {
        event_type: event_type.to_owned(),
        data: data.to_owned().into(),
        ..v1::NewEvent::default()
    }
}

/// Appends events to a stream at any version.
pub async fn append(
    client: &Client,
    stream: &str,
    events: Vec<v1::NewEvent>,
) -> v1::AppendResponse {
    client.append_to(stream, Expect::Any, events).await.expect("an append")
}

/// Runs a command that must succeed. Returns its standard output.
pub fn reckon(node: &NodeProcess, arguments: &[&str]) -> String {
    let ran = run(node, arguments);
    assert!(ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).expect("text")
}

/// Runs a command that must fail. Returns its standard error.
pub fn reckon_fails(node: &NodeProcess, arguments: &[&str]) -> String {
    let ran = run(node, arguments);
    assert!(!ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stdout));
    String::from_utf8(ran.stderr).expect("text")
}

fn run(node: &NodeProcess, arguments: &[&str]) -> Output {
    Command::new(command_line())
        .args(arguments)
        .args(["--endpoint", &format!("127.0.0.1:{}", node.client)])
        .stdin(Stdio::null())
        .output()
        .expect("the command line starts")
}
