//! The page about erasure.

use super::page::{Page, assert_contains, prepare_dev_store, wait_until_ready};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_commands_work_on_a_dev_node() {
    let store = prepare_dev_store();
    let node = &store.nodes[0];
    let mut page = Page::open("node/docs/erasure.md", node);
    page.start_node(&format!("reckon-node dev --port {}", node.client), node).await;
    wait_until_ready(node).await;
    assert_contains(&page.run_until("reckon erase").await, &["one per stream", "Ada", "live"]);
    let printed = page.run_rest().await;
    assert_contains(&printed, &["the key user-1 is erased", "is renewed", "current"]);
    assert_contains(&printed, &["Registered  (erased)", page.blocks("text")[1]]);
    assert!(!printed.contains("Ada"), "{printed}");
}
