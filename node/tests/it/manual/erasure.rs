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
    let failing = "reckon erase --stream guest-1 --yes   # fails";
    page.change(failing, "reckon erase --stream guest-1 --yes 2>&1 && exit 1");
    let printed = page.run_rest().await;
    assert_contains(&printed, &["the key user-1 is erased", "is renewed", "current"]);
    let refusal = page.blocks("text")[1].trim_end_matches("…\n");
    assert_contains(&printed, &["Registered  (erased)", refusal, "the key guest-1 is erased"]);
    assert!(!printed.contains("Ada"), "{printed}");
}
