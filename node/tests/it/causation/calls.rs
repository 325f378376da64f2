//! Effects, causes, chains and correlations. Also the requests that the other tests use.

use futures::TryStreamExt as _;
use reckon_api::v1;
use reckon_api::v1::causation_client::CausationClient;
use reckon_testkit::{NodeProcess, Store, eventually};
use tonic::transport::Channel;
use uuid::Uuid;

pub fn causation(node: &NodeProcess) -> CausationClient<Channel> {
    CausationClient::new(node.channel()).max_decoding_message_size(16 << 20)
}

/// The id of a test event.
pub fn id(number: u128) -> String {
    Uuid::from_u128(number).to_string()
}

/// An event with the id of this number. It names its cause, and the correlation `order-17`.
pub fn event(number: u128, cause: Option<&str>) -> v1::NewEvent {
    v1::NewEvent {
        event_id: Some(id(number)),
        event_type: format!("Event{number}"),
        causation_id: cause.map(str::to_owned),
        correlation_id: Some("order-17".to_owned()),
        ..v1::NewEvent::default()
    }
}

/// Appends events to one stream.
pub async fn append(node: &NodeProcess, stream_id: &str, events: Vec<v1::NewEvent>) -> u64 {
    let append = v1::StreamAppend { stream_id: stream_id.to_owned(), expectation: None, events };
    let request = v1::AppendRequest { appends: vec![append], condition: None, history: None };
    node.streams().append(request).await.unwrap().into_inner().first_position
}

/// Waits until the store has the feature level from which on ids have one spelling.
pub async fn wait_for_canonical_ids(node: &NodeProcess) {
    eventually("feature level 3", || async {
        node.status().await.ok().filter(|status| status.feature_level >= 3).map(drop)
    })
    .await;
}

pub fn ids(events: &[v1::Event]) -> Vec<u128> {
    events.iter().map(|event| event.event_id.parse::<Uuid>().unwrap().as_u128()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_finds_causes_and_effects() {
    let store = Store::start(3);
    let leader = store.ready().await;
    let node = &store.nodes[leader];
    append(node, "orders", vec![event(1, Some("command-1")), event(2, Some(&id(1)))]).await;
    append(node, "payments", vec![event(3, Some(&id(1))), event(4, Some(&id(3)))]).await;
    for node in &store.nodes {
        let mut causation = causation(node);
        let request = v1::EffectsRequest { event_id: id(1), ..Default::default() };
        let effects = causation.effects(request).await.unwrap().into_inner();
        assert_eq!((ids(&effects.events), effects.next_page_token.as_str()), (vec![2, 3], ""));

        let request = v1::CauseRequest { event_id: id(4), ..Default::default() };
        let cause = causation.cause(request).await.unwrap().into_inner().event.unwrap();
        assert_eq!((cause.event_type.as_str(), cause.stream_id.as_str()), ("Event3", "payments"));

        let request = v1::ChainRequest { event_id: id(4), ..Default::default() };
        let chain = causation.chain(request).await.unwrap().into_inner();
        assert_eq!(ids(&chain.events), [1, 3, 4]);
        assert_eq!(chain.external_cause_id.as_deref(), Some("command-1"));
        assert!(!chain.truncated && !chain.cyclic);

        let request =
            v1::CorrelatedRequest { correlation_id: "order-17".to_owned(), ..Default::default() };
        let correlated = causation.correlated(request).await.unwrap().into_inner();
        assert_eq!(ids(&correlated.events), [1, 2, 3, 4]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_reads_all_pages_of_effects() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    // The cause is a command, so no event has its id.
    for first in (1..=250).step_by(50) {
        let events = (first..first + 50).map(|number| event(number, Some("command-1"))).collect();
        append(node, "orders", events).await;
    }
    let client = node.connect();
    let request = v1::EffectsRequest {
        event_id: "command-1".to_owned(),
        page_size: 7,
        ..v1::EffectsRequest::default()
    };
    let effects: Vec<v1::Event> = client.effects(request).try_collect().await.unwrap();
    assert_eq!(ids(&effects), (1..=250).collect::<Vec<_>>());

    // Removed events are neither effects nor causes.
    let request = v1::TruncateRequest {
        stream_id: "orders".to_owned(),
        before_version: 249,
        expectation: None,
    };
    client.truncate(request).await.unwrap();
    let request = v1::CorrelatedRequest {
        correlation_id: "order-17".to_owned(),
        ..v1::CorrelatedRequest::default()
    };
    let correlated: Vec<v1::Event> = client.correlated(request).try_collect().await.unwrap();
    assert_eq!(ids(&correlated), [250]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chain_ends_at_a_cycle() {
    let store = Store::start(1);
    store.ready().await;
    let events = vec![event(1, Some(&id(2))), event(2, Some(&id(1))), event(3, Some(&id(3)))];
    append(&store.nodes[0], "orders", events).await;
    for (event, expected, cyclic) in [(1, vec![2, 1], true), (3, vec![3], false)] {
        let request = v1::ChainRequest { event_id: id(event), ..v1::ChainRequest::default() };
        let chain = causation(&store.nodes[0]).chain(request).await.unwrap().into_inner();
        assert_eq!((ids(&chain.events), chain.cyclic), (expected, cyclic));
    }
    let mut calls = causation(&store.nodes[0]);
    let request = v1::EffectsRequest { event_id: id(3), ..Default::default() };
    assert_eq!(calls.effects(request).await.unwrap().into_inner().events, []);
    let request = v1::CauseRequest { event_id: id(3), ..Default::default() };
    let status = calls.cause(request).await.unwrap_err();
    assert_eq!(reckon_api::Reason::of(&status), Some(reckon_api::Reason::NoCause));
}
