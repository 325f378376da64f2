//! `Watch` for links and schemas.

use futures::StreamExt as _;
use reckon_api::client::Watched;
use reckon_api::{Client, v1};
use reckon_testkit::{one_node, reckon, three_nodes};
use v1::Change::{Created, Deleted, Updated};

fn request(features: &[v1::Feature], from_position: Option<u64>) -> v1::WatchRequest {
    let features = features.iter().copied().map(i32::from).collect();
    v1::WatchRequest { features, from_position, ..v1::WatchRequest::default() }
}

async fn past_notices(client: &Client, features: &[v1::Feature]) -> Vec<v1::Notice> {
    let (mut watching, mut notices) = (client.watch(request(features, Some(0))), Vec::new());
    loop {
        match watching.next().await.expect("a watch does not end") {
            Ok(Watched::Notice(notice)) => notices.push(*notice),
            Ok(Watched::CaughtUp { .. }) => return notices,
            Err(error) => assert!(error.retryable(), "{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sealed_notices_have_definitions_on_every_member() {
    let (mut store, client) = three_nodes(&[]).await;
    for command in [
        "schema register Paid --version 1 --rule has(event.data.n)",
        "link create paid --pattern orders-* --filter event.data.n>1 --start",
        "schema enforce Paid reject",
        "link stop paid",
        "link delete paid",
        "schema unregister Paid",
    ] {
        reckon(&store.nodes[0], &command.split(' ').collect::<Vec<_>>());
    }
    client.checkpoint(true).await.unwrap();
    store.nodes[0].kill();
    store.nodes[0].start();
    store.at_newest_level().await;
    for node in &store.nodes {
        let client = node.connect();
        assert_eq!(past_notices(&client, &[]).await, []);

        let mut links = Vec::new();
        for notice in past_notices(&client, &[v1::Feature::Links]).await {
            let link = notice.link.as_ref().unwrap();
            assert_eq!(link.definition.as_ref().unwrap().filter, "event.data.n>1");
            links.push((notice.position, notice.change(), link.started));
        }
        assert_eq!(links, [(1, Created, true), (3, Updated, false), (4, Deleted, false)]);

        let mut schemas = Vec::new();
        for notice in past_notices(&client, &[v1::Feature::Schemas]).await {
            let schema = notice.schema.as_ref().unwrap();
            assert_eq!(schema.definition.as_ref().unwrap().rules, ["has(event.data.n)"]);
            assert!((1..=notice.epoch_us).contains(&schema.registered_at_us));
            schemas.push((notice.position, notice.change(), schema.enforcement()));
        }
        let (none, reject) = (v1::Enforcement::None, v1::Enforcement::Reject);
        assert_eq!(schemas, [(0, Created, none), (2, Updated, reject), (5, Deleted, reject)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_watch_reports_a_new_schema() {
    let (store, client) = one_node(&[]).await;
    let mut watching = client.watch(request(&[v1::Feature::Schemas], None));
    assert!(matches!(watching.next().await, Some(Ok(Watched::CaughtUp { .. }))));
    reckon(&store.nodes[0], &["schema", "register", "Paid", "--version", "7"]);
    let Some(Ok(Watched::Notice(notice))) = watching.next().await else { panic!("no notice") };
    let schema = notice.schema.unwrap();
    assert_eq!((schema.event_type.as_str(), schema.version), ("Paid", 7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_in_small_pages_reports_each_stream_once() {
    let (_store, client) = one_node(&["limits.budget_bytes=2400000"]).await;
    let names: Vec<_> = (0..100).map(|number| format!("{number:0>400}")).collect();
    for name in &names {
        super::append(&client, name, vec![crate::client_calls::event("T", "1")]).await;
    }
    let notices = past_notices(&client, &[v1::Feature::Streams]).await;
    assert_eq!(notices.len(), names.len());
    assert!(notices.is_sorted_by(|one, next| one.position < next.position));
}
