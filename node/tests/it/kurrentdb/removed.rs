//! Catch-up subscriptions that resume before removed events.

use reckon_testkit::{eventually, reckon};

use super::caller::{ANY, events, from};
use super::one_node;

#[tokio::test]
async fn resumed_subscription_logs_skipped_events() {
    let (store, caller) = one_node(&[]).await;
    let node = &store.nodes[0];
    for (stream, revision) in [("complete", 1), ("lacking", 0)] {
        caller.append(stream, ANY, events(3)).await;
        reckon(node, &["stream", "truncate", stream, "--before", "2", "--yes"]);
        caller.subscribe(from(stream, revision)).await;
    }
    let warning = eventually("the node warns", || async {
        let log = std::fs::read_to_string(node.data.with_extension("log")).unwrap();
        log.lines().find(|line| line.contains("skips removed events")).map(str::to_owned)
    });
    assert!(warning.await.contains("lacking"));
}
