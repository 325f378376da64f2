//! The page about archives.

use std::fs;

use reckon_testkit::Store;

use super::page::{Page, assert_contains, wait_until_ready};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archive_commands_succeed() {
    let mut store = Store::prepare(1, 1, &[]);
    let node = &mut store.nodes[0];
    let mut page = Page::open("node/docs/archives.md", node);
    node.set(&format!("archive.url=file://{}/archives", page.folder().display()));
    node.start();
    wait_until_ready(node).await;
    fs::write(page.folder().join("rules.yaml"), page.blocks("yaml").concat()).expect("a file");
    let expected = [
        "cart-1: 2 events, versions 0 to 1, archived as 0-1-",
        "archived versions: 0 to 1\n",
        "yes\n",
        "{\"price\": 30}",
        "1 archive with 2 events verified\n",
        "2 events restored, 0 already there\n",
        "the stream still has 1 archive",
        "1 archive with 2 events deleted\n",
    ];
    assert_contains(&page.run_rest().await, &expected);
}
