//! The pages about working with events.

use std::fs;

use axum::Router;
use axum::routing::post;
use reckon_testkit::{DEADLINE, NodeProcess, append, read_all};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::page::{assert_contains, open_with_store};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_commands_have_the_documented_effects() {
    let (_store, mut page) = open_with_store("node/docs/streams.md").await;
    page.change("|| echo", "2>&1 || echo");
    let printed = page.run_rest().await;
    assert_contains(&printed, &page.blocks("text"));
    assert_contains(&printed, &["\"next_position\":2}", "[APPEND_CONDITION_FAILED]"]);
    let refused = "! reckon read guest-1 2>&1 && ! reckon append orders-1 --type Placed 2>&1";
    assert_contains(&page.run(refused).await, &["[STREAM_DELETED]", "[STREAM_TOMBSTONED]"]);
    page.run("reckon append guest-1 --type Returned --expect none").await;
    page.run("reckon append guest-1 --type Left --expect 1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aggregation_commands_print_the_documented_output() {
    let (_store, mut page) = open_with_store("node/docs/state.md#Aggregation").await;
    let printed = page.run_rest().await;
    assert_contains(&printed, &page.blocks("text"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn causation_commands_print_the_documented_graph() {
    let (_store, mut page) = open_with_store("node/docs/causation.md").await;
    let printed = page.run_rest().await;
    assert!(printed.ends_with(page.blocks("text")[0]), "{printed}");
    assert!(page.folder().join("order-1.dot").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_commands_derive_a_stream() {
    let (_store, mut page) = open_with_store("node/docs/links.md").await;
    let expected = [
        "link large has caught up",
        "LargeOrder  {\"amount\":120.50}",
        "the filter cannot be evaluated: the field total is missing",
        "link large has skipped the event at position",
        "link large is updated and running",
        "LargeOrder  {\"amount\":300}",
        "deleted with its stream",
        "updated     link large",
        "stopped     link large",
    ];
    assert_contains(&page.run_rest().await, &expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_commands_succeed() {
    let (_store, mut page) = open_with_store("node/docs/state.md#Snapshots").await;
    let expected = ["{\"total\": 42}", "is saved", "yes\n", "1 deleted\n"];
    assert_contains(&page.run_rest().await, &expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schema_commands_print_the_documented_output() {
    let (_store, mut page) = open_with_store("node/docs/schemas.md").await;
    fs::write(page.folder().join("order.json"), page.blocks("json").concat()).expect("a file");
    page.change("\"twelve\"}'", "\"twelve\"}' 2>&1 || true");
    page.change("|| echo", "2>&1 || echo");
    let printed = page.run_rest().await;
    assert_contains(&printed, &page.blocks("text"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_events_example_prints_both_counts() {
    let (_store, mut page) = open_with_store("node/docs/missing-events.md").await;
    assert_contains(&page.run_rest().await, &["\n1\n", "\n0\n"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scavenge_commands_succeed() {
    let (_store, mut page) = open_with_store("node/docs/retention.md").await;
    page.change("--before 3   # fails", "--before 3 && exit 1");
    fs::write(page.folder().join("rules.yaml"), page.blocks("yaml").concat()).expect("a file");
    let printed = page.run_rest().await;
    assert_contains(&printed, &page.blocks("text"));
    let expected = ["2 events of 1 stream removed\n", "the retention rules are changed\n"];
    assert_contains(&printed, &expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_commands_deliver_and_park_events() {
    let (store, mut page) = open_with_store("node/docs/subscriptions.md").await;
    let node = &store.nodes[0];
    for _ in 0..13 {
        append_order(node).await;
    }
    page.change("follow --from end", "follow --from end --until-caught-up");
    page.change("consume billing\n", "consume billing --limit 13\n");
    let followed = page.run_until("reckon subscription create billing").await;
    assert_eq!(followed.matches("Tested").count(), 1, "{followed}");
    let consumed = page.run_until("reckon consume billing --concurrency").await;
    assert_contains(&consumed, &["Tested"]);

    // The program parks two further events.
    page.change("--exec ./bill", "--limit 2 --exec sh -c 'cat; exit 65'");
    for (documented, stream) in [("--position 1204", "orders-1"), ("--position 1310", "orders-2")] {
        let position = append_to(node, stream).await;
        page.change(documented, &format!("--position {position}"));
    }
    let (address, received) = start_sink().await;
    page.change("mirror.example", &address);
    page.run_until("reckon sink").await;
    page.start_next("delivering").await;
    tokio::time::timeout(DEADLINE, received.cancelled()).await.expect("the sink gets an event");

    let printed = page.run_rest().await;
    assert_contains(&printed, &["orders-1@13", "orders-2@0"]);
    assert_eq!(printed.matches("\n1 parked event").count(), 2, "{printed}");
}

/// Appends an event to `orders-1`. Returns its position.
pub async fn append_order(node: &NodeProcess) -> u64 {
    append_to(node, "orders-1").await
}

async fn append_to(node: &NodeProcess, stream: &str) -> u64 {
    let request = append(stream, &Uuid::now_v7().to_string(), "{}");
    node.streams().append(request).await.expect("an acknowledgement");
    read_all(node).await.expect("the events").last().expect("an event").position
}

/// Starts an HTTP service. Returns its address, and a token that is cancelled at the first request.
async fn start_sink() -> (String, CancellationToken) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    let received = CancellationToken::new();
    let token = received.clone();
    let router: Router = Router::new().route("/in", post(move || async move { token.cancel() }));
    tokio::spawn(axum::serve(listener, router).into_future());
    (address, received)
}
