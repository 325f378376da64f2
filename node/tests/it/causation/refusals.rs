//! Refused requests, and nodes that cannot answer.

use reckon_api::v1::graph_request::Start;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, eventually};
use tonic::Status;
use tonic_types::StatusExt as _;

use super::calls::{append, causation, event, id};

#[track_caller]
fn expect_refusal<T: std::fmt::Debug>(
    answer: Result<T, Status>,
    reason: Reason,
    value: (&str, &str),
) {
    let status = answer.unwrap_err();
    assert_eq!(Reason::of(&status), Some(reason), "{status:?}");
    let info = status.get_details_error_info().unwrap();
    assert_eq!(info.metadata.get(value.0).map(String::as_str), Some(value.1), "{status:?}");
}

async fn effects(node: &NodeProcess, event_id: &str) -> Result<Vec<v1::Event>, Status> {
    let request = v1::EffectsRequest { event_id: event_id.to_owned(), ..Default::default() };
    Ok(causation(node).effects(request).await?.into_inner().events)
}

async fn cause(node: &NodeProcess, event_id: &str) -> Result<Option<v1::Event>, Status> {
    let request = v1::CauseRequest { event_id: event_id.to_owned(), ..Default::default() };
    Ok(causation(node).cause(request).await?.into_inner().event)
}

async fn chain(node: &NodeProcess, event_id: &str) -> Result<Vec<v1::Event>, Status> {
    let request = v1::ChainRequest { event_id: event_id.to_owned(), ..Default::default() };
    Ok(causation(node).chain(request).await?.into_inner().events)
}

async fn graph(node: &NodeProcess, request: v1::GraphRequest) -> Result<u32, Status> {
    Ok(causation(node).graph(request).await?.into_inner().node_count)
}

fn around(event_id: &str) -> v1::GraphRequest {
    v1::GraphRequest { start: Some(Start::EventId(event_id.to_owned())), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_events_and_causes_are_refused() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    append(node, "orders", vec![event(1, None), event(2, Some("command-1"))]).await;

    for unknown in [id(9), "order-9".to_owned()] {
        let value = ("event_id", unknown.as_str());
        expect_refusal(effects(node, &unknown).await, Reason::EventNotFound, value);
        expect_refusal(cause(node, &unknown).await, Reason::EventNotFound, value);
        expect_refusal(chain(node, &unknown).await, Reason::EventNotFound, value);
        expect_refusal(graph(node, around(&unknown)).await, Reason::EventNotFound, value);
    }
    assert!(effects(node, &id(1)).await.unwrap().is_empty(), "an event may have no effects");
    expect_refusal(cause(node, &id(1)).await, Reason::NoCause, ("event_id", &id(1)));
    let value = ("causation_id", "command-1");
    expect_refusal(cause(node, &id(2)).await, Reason::CauseNotInStore, value);
    // The command is no event, but it has effects.
    assert_eq!(graph(node, around("command-1")).await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_are_refused_with_field() {
    use Reason::{InvalidArgument, LimitExceeded};
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    let long = "c".repeat(513);
    for (id, reason) in [("", InvalidArgument), (long.as_str(), LimitExceeded)] {
        let field = ("field", "event_id");
        expect_refusal(effects(node, id).await, reason, field);
        expect_refusal(cause(node, id).await, reason, field);
        expect_refusal(chain(node, id).await, reason, field);
        expect_refusal(graph(node, around(id)).await, reason, field);
        let correlation_id = id.to_owned();
        let request = v1::CorrelatedRequest { correlation_id, ..Default::default() };
        let answer = causation(node).correlated(request).await;
        expect_refusal(answer, reason, ("field", "correlation_id"));
    }
    let request = v1::EffectsRequest {
        event_id: id(1),
        page_token: "next".to_owned(),
        ..v1::EffectsRequest::default()
    };
    let answer = causation(node).effects(request).await;
    expect_refusal(answer, InvalidArgument, ("field", "page_token"));

    let valid = around(&id(1));
    for (request, reason, field) in [
        (v1::GraphRequest { start: None, ..valid.clone() }, InvalidArgument, "event_id"),
        (v1::GraphRequest { nodes_max: 5_001, ..valid.clone() }, LimitExceeded, "nodes_max"),
        (v1::GraphRequest { format: 9, ..valid.clone() }, InvalidArgument, "format"),
        (
            v1::GraphRequest { since_us: Some(2), until_us: Some(1), ..valid },
            InvalidArgument,
            "since_us",
        ),
    ] {
        expect_refusal(graph(node, request).await, reason, ("field", field));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_a_store_refuses_reads() {
    let store = Store::start_with(1, &["formation.mode=operator"]);
    let node = &store.nodes[0];
    eventually("the node answers", || async { node.status().await.ok() }).await;
    let answers = [
        effects(node, &id(1)).await.map(drop),
        cause(node, &id(1)).await.map(drop),
        chain(node, &id(1)).await.map(drop),
        graph(node, around(&id(1))).await.map(drop),
    ];
    for answer in answers {
        assert_eq!(Reason::of(&answer.unwrap_err()), Some(Reason::NotInitialised));
    }
}
