//! Readers and requests on a node whose budget of bytes is small.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, Full, StreamBody};
use prost_reflect::DescriptorPool;
use reckon_api::client::Client;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, eventually, one_node, reckon};
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};
use tower::ServiceExt as _;

use crate::client_calls::{event, read_stream};

/// Room for two large events, and for no page of many events.
const SMALL_BUDGET: &str = "limits.budget_bytes=2400000";
const LARGE_BYTES: usize = 300_000;
const EVENTS: u64 = 120;

/// The stream `mixed` has small events, and each twentieth one is large. Half of them are sealed.
async fn start_with_events() -> (Store, Client) {
    let (store, client) = one_node(&[SMALL_BUDGET]).await;
    for version in 0..EVENTS {
        let bytes = if version % 20 == 0 { LARGE_BYTES } else { 200 };
        let data = format!("\"{}\"", "x".repeat(bytes));
        crate::data::append(&client, "mixed", vec![event("T", &data)]).await;
        if version == EVENTS / 2 {
            store.nodes[0].write_checkpoint().await;
        }
    }
    (store, client)
}

/// A connection on which a call receives little more than its reader has asked for.
fn narrow_channel(node: &NodeProcess) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{}", node.endpoint())).unwrap();
    endpoint.initial_stream_window_size(16 << 10).connect_lazy()
}

async fn follow(channel: Channel) -> Result<Streaming<v1::FollowResponse>, Status> {
    Ok(SubscriptionsClient::new(channel).follow(v1::FollowRequest::default()).await?.into_inner())
}

async fn receive_all(
    mut following: Streaming<v1::FollowResponse>,
) -> Result<Vec<v1::Event>, Status> {
    let mut events = Vec::new();
    loop {
        match following.message().await?.and_then(|it| it.message) {
            Some(v1::follow_response::Message::Events(batch)) => events.extend(batch.events),
            Some(v1::follow_response::Message::Header(_)) => {}
            _ => return Ok(events),
        }
    }
}

async fn read_all(channel: Channel, direction: v1::Direction) -> Vec<v1::Event> {
    let request = v1::ReadAllRequest { direction: direction.into(), ..Default::default() };
    let mut reading = StreamsClient::new(channel).read_all(request).await.unwrap().into_inner();
    let mut events = Vec::new();
    while let Some(answer) = reading.message().await.unwrap() {
        if let Some(v1::read_all_response::Message::Events(batch)) = answer.message {
            assert!(!batch.overtaken && !batch.doubt);
            events.extend(batch.events);
        }
    }
    events
}

async fn used_bytes(node: &NodeProcess) -> u64 {
    let checked = node.cluster().check_memory(v1::CheckMemoryRequest {}).await.unwrap();
    checked.into_inner().stats.unwrap().parts["clients"]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_in_turns_get_every_event() {
    let (store, client) = start_with_events().await;
    let node = &store.nodes[0];
    let expected = read_stream(&client, "mixed").await;
    assert!(expected.iter().map(|event| event.version).eq(0..EVENTS));
    let reader = async |kind: usize| match kind % 4 {
        0 => read_stream(&client, "mixed").await,
        1 => read_all(node.channel(), v1::Direction::Forward).await,
        2 => read_all(node.channel(), v1::Direction::Backward).await.into_iter().rev().collect(),
        _ => receive_all(follow(narrow_channel(node)).await.unwrap()).await.unwrap(),
    };
    for events in join_all((0..16).map(reader)).await {
        assert!(events == expected);
    }
    eventually("all shares are back", || async { (used_bytes(node).await == 0).then_some(()) })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_without_buffer_gets_whole_events() {
    let (store, _client) = start_with_events().await;
    let node = &store.nodes[0];
    reckon(node, &["subscription", "create", "all", "--stream", "mixed"]);
    let consumed = reckon(node, &["consume", "all", "--limit", "120", "--output", "json"]);
    let lengths: Vec<_> = consumed.lines().map(|line| line.len() > LARGE_BYTES).collect();
    assert!(lengths.into_iter().eq((0..EVENTS).map(|version| version % 20 == 0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_followers_yield_to_a_reader() {
    let (store, _client) = start_with_events().await;
    let node = &store.nodes[0];
    let stalled = join_all((0..2).map(|_| follow(narrow_channel(node)))).await;
    eventually("each holds an event", || async {
        (used_bytes(node).await > 2 * LARGE_BYTES as u64).then_some(())
    })
    .await;
    let events = receive_all(follow(node.channel()).await.unwrap()).await.unwrap();
    assert_eq!(events.len() as u64, EVENTS);
    let ends = join_all(stalled.into_iter().map(|it| receive_all(it.unwrap()))).await;
    let codes: Vec<_> = ends.iter().filter_map(|end| Some(end.as_ref().err()?.code())).collect();
    assert!(!codes.is_empty() && codes.iter().all(|code| *code == Code::Unavailable), "{codes:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_beyond_the_budget_are_refused() {
    let (store, client) = one_node(&[SMALL_BUDGET]).await;
    let channel = store.nodes[0].channel();
    let opened = join_all((0..25).map(|_| follow(channel.clone()))).await;
    let refused: Vec<_> =
        opened.iter().filter_map(|it| it.as_ref().err()).map(Reason::of).collect();
    assert_eq!(refused, [Some(Reason::TooManyRequests)]);
    crate::data::append(&client, "other", vec![event("T", "1")]).await;
    assert_eq!(read_stream(&client, "other").await.len(), 1);
}

/// Returns the status of a call with this body.
async fn call(channel: Channel, path: &str, body: Body) -> Status {
    let request = http::Request::post(path).header("content-type", "application/grpc");
    let (head, body) = channel.oneshot(request.body(body).unwrap()).await.unwrap().into_parts();
    if let Some(status) = Status::from_header_map(&head.headers) {
        return status;
    }
    let trailers = body.collect().await.unwrap().trailers().cloned().unwrap_or_default();
    Status::from_header_map(&trailers).unwrap_or_else(|| Status::ok(""))
}

/// A service that is added outside of the budget fails this test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_method_takes_from_the_budget() {
    let (store, _client) = one_node(&["limits.budget_bytes=1", "protocols.kurrentdb=true"]).await;
    let channel = store.nodes[0].channel();
    let header = Bytes::from_static(&[0, 0, 8, 0, 0]);
    let unfinished = stream::iter([Ok::<_, Status>(http_body::Frame::data(header.clone()))]);
    let unfinished = Body::new(StreamBody::new(unfinished.chain(stream::pending())));
    tokio::spawn(call(channel.clone(), "/reckon.v1.Streams/Append", unfinished));
    eventually("the upload has its share", || async {
        (used_bytes(&store.nodes[0]).await > 0).then_some(())
    })
    .await;
    for descriptors in [v1::FILE_DESCRIPTOR_SET, reckon_kurrentdb_api::FILE_DESCRIPTOR_SET] {
        let pool = DescriptorPool::decode(descriptors).unwrap();
        // Those of other ports, and those that show no data.
        let others = ["Peer", "Registry", "Gossip", "ServerFeatures"];
        for service in pool.services().filter(|service| !others.contains(&service.name())) {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                let calling = call(channel.clone(), &path, Body::new(Full::new(header.clone())));
                let status = tokio::time::timeout(Duration::from_mins(1), calling).await.unwrap();
                assert!(status.message().contains("memory of this node"), "{path}: {status}");
            }
        }
    }
}
