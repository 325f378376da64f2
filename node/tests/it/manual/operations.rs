//! The pages about operating a store.

use reckon_testkit::{Store, eventually, read_all};

use super::events::append_order;
use super::page::{
    Page, assert_contains, endpoint, open_with_store, prepare_dev_store, wait_until_ready,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_commands_succeed() {
    let store = Store::start(3);
    store.ready().await;
    // The page probes node 2, and a node does not probe itself.
    let first_id = store.nodes[0].status().await.expect("a status").node_id;
    let mut page = Page::open("node/docs/health.md", &store.nodes[usize::from(first_id == 2)]);
    assert_contains(&page.run_until("reckon health --watch").await, &["ANSWERED"]);
    page.start_next("These are the results of node").await;
    assert_contains(&page.run_until("reckon watch-status").await, &["quorum"]);
    page.start_next("healthy, as node").await;
    assert_contains(&page.run_rest().await, &["every 500 ms"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_commands_succeed() {
    let (_store, mut page) = open_with_store("node/docs/capacity.md").await;
    assert_contains(&page.run_rest().await, &["normal", "elevated from 60 %"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_commands_restore_the_events() {
    let (store, mut page) = open_with_store("node/docs/backups.md").await;
    let original = &store.nodes[0];
    append_order(original).await;
    assert_contains(&page.run_until("reckon-node dev").await, &["is complete"]);

    let second = prepare_dev_store();
    let restored = &second.nodes[0];
    page.change(" --port 7440", "");
    page.change("127.0.0.1:7440", &endpoint(restored));
    page.start_dev_node(restored).await;
    page.run_rest().await;
    let events = eventually("the new store serves", || async { read_all(restored).await.ok() });
    assert_eq!(events.await, read_all(original).await.expect("the events"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continuous_backup_commands_succeed() {
    let (_store, mut page) = open_with_store("node/docs/continuous-backup.md").await;
    page.change("s3://backups/orders", "\"file://$PWD/backups\"");
    page.change("2026-03-01T12:00:00Z", "now --accept-incomplete");
    assert_contains(&page.run_rest().await, &["0 removed, 1 kept", "would be restored"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn benchmark_commands_succeed() {
    let (store, mut page) = open_with_store("node/docs/benchmarks.md").await;
    page.change("--seconds 10", "--operations 256");
    page.change("bench read-all", "bench read-all --operations 2");
    page.run_rest().await;
    assert_eq!(read_all(&store.nodes[0]).await.expect("the events").len(), 256);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_command_raises_a_held_feature_level() {
    let mut store = Store::prepare(1, 1, &["updates.hold_feature_level=true"]);
    store.nodes[0].start();
    store.ready().await;
    let mut page = Page::open("operator/docs/upgrade.md", &store.nodes[0]);
    // The earlier commands run on a cluster.
    page.take_until("reckon raise-feature-level");
    assert_contains(&page.run_rest().await, &["the store has feature level"]);
    wait_until_ready(&store.nodes[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traces_and_log_level_work_as_documented() {
    let (_store, mut page) = open_with_store("node/docs/telemetry.md").await;
    let expected = ["\"traceparent\":\"00-0af7651916cd", "at the level debug", "at the level info"];
    assert_contains(&page.run_rest().await, &expected);
}
