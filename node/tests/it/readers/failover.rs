//! A reader whose only endpoint fails.

use reckon_api::Client;
use reckon_api::client::Options;
use reckon_testkit::{NodeProcess, Store};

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
async fn reader_leaves_its_paused_endpoint() {
    check(|_, follower| follower.pause()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reader_leaves_its_removed_endpoint() {
    check(|leader, follower| drop(run(leader, &format!("members remove {} --yes", follower.name))))
        .await;
}
