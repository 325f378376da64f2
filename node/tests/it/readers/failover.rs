//! A reader whose only endpoint fails.

use std::time::Duration;

use reckon_api::client::Options;
use reckon_api::testing::Checkup;
use reckon_api::v1::watch_health_response::Message;
use reckon_api::{Client, Reason, v1};
use reckon_testkit::{DEADLINE, NodeProcess, Store, eventually};

use super::{Reader, run};

/// `fail` gets the leader, and the follower that the reader uses.
async fn check(fail: fn(&NodeProcess, &NodeProcess)) {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    store.nodes.swap(0, leader);
    let [leader, follower, _] = &store.nodes[..] else { unreachable!() };
    run(leader, "subscription create s --all");
    eventually("the follower can name the other members", || async {
        let view = follower.health().health(v1::HealthRequest {}).await.ok()?.into_inner();
        (view.members.len() == 2).then_some(())
    })
    .await;
    let client = Client::new(Options::new([follower.endpoint()])).unwrap();
    let mut reader = Reader::new(&client, "s");
    let mut call = reader.open();
    reader.read(&mut call).await.unwrap();
    reader.report(None).await;

    fail(leader, follower);
    run(leader, "append a --type T");
    while reader.read(&mut call).await.unwrap() != "a@0" {}
    reader.report(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_watch_follows_the_membership() {
    let store = Store::start(3);
    let leader = store.ready().await;
    let node = &store.nodes[leader];
    let watch = node.health().watch_health(v1::WatchHealthRequest { client: true }).await;
    let mut watch = watch.unwrap().into_inner();
    let mut count_members = async || loop {
        let answer = tokio::time::timeout(DEADLINE, watch.message()).await.unwrap();
        if let Some(Message::Current(view)) = answer.unwrap().unwrap().message {
            return view.members.len();
        }
    };
    while count_members().await != 2 {}
    run(node, &format!("members remove {} --yes", store.nodes[(leader + 1) % 3].name));
    while count_members().await != 1 {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reader_leaves_its_paused_endpoint() {
    check(|_, follower| follower.pause()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reader_leaves_its_removed_endpoint() {
    check(|leader, follower| drop(run(leader, &format!("members remove {} --yes", follower.name))))
        .await;
}

/// A client whose endpoint refuses calls, and names a member that answers as a node of this store.
async fn start_refused_client(cluster_id: &str, deadline: Duration) -> (Client, Checkup) {
    let view = |node_id, cluster_id: &str, members| {
        let cluster_id = cluster_id.to_owned();
        Message::Current(v1::HealthResponse { node_id, members, cluster_id, ..Default::default() })
    };
    let other = Checkup::start([Ok(v1::ConsistencyResult::Degraded)]).await;
    other.tell(view(2, cluster_id, Vec::new()));
    let endpoint = Checkup::start([Err(Reason::NotReady)]).await;
    let client_address = other.address.to_string();
    let member = v1::MemberHealth { node_id: 2, client_address, ..Default::default() };
    endpoint.tell(view(1, "own", vec![member]));
    let pause = Duration::from_millis(10);
    let options = Options {
        deadline,
        backoff_first: pause,
        backoff_max: pause,
        rest_first: pause,
        rest_max: pause,
        ..Options::new([endpoint.address.to_string()])
    };
    (Client::new(options).unwrap(), endpoint)
}

async fn ask(client: &Client) -> Option<v1::ConsistencyResult> {
    Some(client.check_now(v1::CheckNowRequest::default()).await.ok()?.report?.result())
}

#[tokio::test]
async fn client_never_moves_to_another_store() {
    let (client, _) = start_refused_client("foreign", Duration::from_millis(500)).await;
    assert_eq!(ask(&client).await, None);
}

#[tokio::test]
async fn client_returns_to_its_recovered_endpoint() {
    let (client, endpoint) = start_refused_client("own", DEADLINE).await;
    assert_eq!(ask(&client).await, Some(v1::ConsistencyResult::Degraded));
    endpoint.says(Ok(v1::ConsistencyResult::Healthy));
    eventually("the client returns", || async {
        ask(&client).await.filter(|it| *it == v1::ConsistencyResult::Healthy)
    })
    .await;
}
