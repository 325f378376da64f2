//! Graphs around an event and of a correlation.

use reckon_api::v1;
use reckon_api::v1::graph_request::Start;
use reckon_testkit::{NodeProcess, QUICK_RECLAIM, Store, eventually, read_all, reckon};
use tonic::Status;

use super::calls::{append, causation, event, id};

async fn graph(
    node: &NodeProcess,
    start: Start,
    request: v1::GraphRequest,
) -> Result<v1::GraphResponse, Status> {
    let request = v1::GraphRequest { start: Some(start), ..request };
    causation(node).graph(request).await.map(tonic::Response::into_inner)
}

/// The positions of the events in a graph.
fn positions(answer: &v1::GraphResponse) -> Vec<u64> {
    answer.graph.as_ref().unwrap().nodes.iter().map(|node| node.position).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graph_contains_causes_and_effects() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    // 1 → 2 → 3 → 4, 1 → 5, and the unrelated 6
    let causes = [None, Some(1), Some(2), Some(3), Some(1), None];
    let mut at = Vec::new();
    for (number, cause) in (1..).zip(causes) {
        at.push(append(node, "orders", vec![event(number, cause.map(id).as_deref())]).await);
    }
    let around = || Start::EventId(id(2));
    let answer = graph(node, around(), v1::GraphRequest::default()).await.unwrap();
    assert_eq!(positions(&answer), at[..4]);
    assert_eq!((answer.node_count, answer.edge_count, answer.truncated), (4, 3, false));
    let found = answer.graph.unwrap();
    assert_eq!((found.root_ids, found.leaf_ids), (vec![id(1)], vec![id(4)]));
    assert_eq!((found.depth, found.cycles.len()), (3, 0));
    assert_eq!(found.topological_order, [id(1), id(2), id(3), id(4)]);

    let of_correlation = Start::CorrelationId("order-17".to_owned());
    let answer = graph(node, of_correlation, v1::GraphRequest::default()).await.unwrap();
    assert_eq!(positions(&answer), at);

    // The nearest events come first.
    let request = v1::GraphRequest { nodes_max: 3, ..v1::GraphRequest::default() };
    let answer = graph(node, around(), request).await.unwrap();
    assert_eq!((positions(&answer), answer.truncated), (at[..3].to_vec(), true));
    let request = v1::GraphRequest { nodes_max: 4, ..v1::GraphRequest::default() };
    assert!(!graph(node, around(), request).await.unwrap().truncated);

    let request = v1::GraphRequest { until_us: Some(0), ..v1::GraphRequest::default() };
    let answer = graph(node, around(), request).await.unwrap();
    assert_eq!(positions(&answer), at[1..2], "the event itself is always included");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graph_is_returned_as_text_on_request() {
    let store = Store::start(1);
    store.ready().await;
    append(&store.nodes[0], "orders", vec![event(1, None), event(2, Some(&id(1)))]).await;
    for (format, expected) in [
        (v1::GraphFormat::Dot, "  n0 [label=\"Event1\"];\n  n1 [label=\"Event2\"];\n  n0 -> n1;\n"),
        (v1::GraphFormat::Mermaid, "  n0[\"Event1\"]\n  n1[\"Event2\"]\n  n0 --> n1\n"),
    ] {
        let request =
            v1::GraphRequest { format: format.into(), types_only: true, ..Default::default() };
        let answer = graph(&store.nodes[0], Start::EventId(id(1)), request).await.unwrap();
        assert!(answer.text.contains(expected), "{}", answer.text);
        assert_eq!((answer.graph, answer.node_count, answer.edge_count), (None, 2, 1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graph_reports_only_removals_within_its_times() {
    let store = Store::start_with(1, &[QUICK_RECLAIM]);
    let node = &store.nodes[store.at_newest_level().await];
    append(node, "orders", vec![event(1, None)]).await;
    append(node, "orders", vec![event(2, Some(&id(1)))]).await;
    let times: Vec<_> = read_all(node).await.unwrap().iter().map(|it| it.epoch_us).collect();
    assert!(times[0] < times[1]);
    reckon(node, &["stream", "truncate", "orders", "--before", "1", "--yes"]);
    let check = async || {
        for start in [Start::CorrelationId("order-17".to_owned()), Start::EventId(id(2))] {
            for (since_us, lacks_event) in [(times[0], true), (times[1], false)] {
                let request = v1::GraphRequest { since_us: Some(since_us), ..Default::default() };
                let answer = graph(node, start.clone(), request).await.unwrap();
                assert_eq!(answer.node_count, 1);
                assert_eq!(answer.removed.is_some() || answer.doubt, lacks_event, "{start:?}");
            }
        }
    };
    check().await;
    node.write_checkpoint().await;
    eventually("the event is reclaimed", || async {
        let mut files = std::fs::read_dir(node.data.join("runs")).unwrap().flatten();
        files.find(|file| file.file_name().to_string_lossy().starts_with("traces-"))
    })
    .await;
    check().await;
}
