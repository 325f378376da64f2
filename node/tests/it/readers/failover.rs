//! A reader whose only endpoint fails.

use reckon_api::client::Options;
use reckon_api::v1::watch_health_response::Message;
use reckon_api::{Client, v1};
use reckon_testkit::{DEADLINE, NodeProcess, Store};

use super::{Reader, run};

/// `fail` gets the leader, and the follower that the reader uses.
async fn check(fail: fn(&NodeProcess, &NodeProcess)) {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    store.nodes.swap(0, leader);
    let [leader, follower, _] = &store.nodes[..] else { unreachable!() };
    run(leader, "subscription create s --all");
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
    assert_eq!(count_members().await, 2);
    run(node, &format!("members remove {} --yes", store.nodes[(leader + 1) % 3].name));
    assert_eq!(count_members().await, 1);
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
