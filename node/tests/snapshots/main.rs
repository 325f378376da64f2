//! Tests every call of `reckon.v1.Snapshots` against real nodes: its success and each of its refusals.

mod calls;
mod members;
#[path = "../processes/mod.rs"]
mod processes;
mod refusals;

use reckon_api::client::{Client, Expect, Options};
use reckon_api::v1;
use reckon_node::engine::FeatureLevel;

use processes::{NodeProcess, Store, eventually};

/// Starts one node, waits until it accepts snapshots, and returns a client of it.
async fn one_node(settings: &[&str]) -> (Store, Client) {
    let mut store = Store::prepare(1, 1, settings);
    store.nodes[0].start();
    accepts_snapshots(&store).await;
    let client = client(&store.nodes[0]);
    (store, client)
}

/// Waits until all nodes are ready and have the newest feature level, which the leader raises after the formation.
/// Returns the leader's index.
async fn accepts_snapshots(store: &Store) -> usize {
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
fn client(node: &NodeProcess) -> Client {
    Client::new(Options::new([format!("127.0.0.1:{}", node.client)])).expect("an address")
}

/// Appends events to a stream.
async fn append(client: &Client, stream: &str, events: usize) -> v1::AppendResponse {
    let event = v1::NewEvent { event_type: "Tested".to_owned(), ..v1::NewEvent::default() };
    client.append_to(stream, Expect::Any, vec![event; events]).await.expect("an append")
}

/// A snapshot to save, with these data.
fn save(stream: &str, version: u64, data: impl Into<Vec<u8>>) -> v1::SaveSnapshotRequest {
    let data: Vec<u8> = data.into();
    v1::SaveSnapshotRequest {
        stream_id: stream.to_owned(),
        version,
        data: data.into(),
        ..v1::SaveSnapshotRequest::default()
    }
}

/// A request for the latest snapshot.
fn latest(stream: &str) -> v1::LoadSnapshotRequest {
    v1::LoadSnapshotRequest { stream_id: stream.to_owned(), ..v1::LoadSnapshotRequest::default() }
}

/// A request to delete snapshots.
fn delete(stream: &str, which: v1::delete_snapshots_request::Which) -> v1::DeleteSnapshotsRequest {
    v1::DeleteSnapshotsRequest { stream_id: stream.to_owned(), which: Some(which), force: false }
}
