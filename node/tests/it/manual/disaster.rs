//! The pages about a standby and a disaster.

use super::page::{Page, assert_contains, endpoint, prepare_dev_store};
use crate::backup::support::{BackupFolder, back_up, expect_events_on_all_nodes, read_everything};
use crate::backup::uploads::{
    QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS, append_and_upload, followed, loss_nonce, prepare,
    start, start_standby,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_replaces_a_lost_store_as_documented() {
    let folder = BackupFolder::new();
    let (url, mut source) = (folder.url(), prepare(1, &folder.url()));
    start(&mut source).await;
    let mut page = Page::open("node/docs/standby.md#Without Kubernetes", &source.nodes[0]);
    let (first, second) = (prepare_dev_store(), start_standby(1, (&url, None), "orders-2").await);
    let founder = &first.nodes[0];
    page.change(" --port 7440", "");
    page.change("127.0.0.1:7440", &endpoint(founder));
    page.change("s3://backups/orders", &url);
    page.set_variable(QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS);
    page.start_dev_node(founder).await;
    assert_contains(&page.run_rest().await, &["standby of the store"]);
    followed(founder, append_and_upload(&source.nodes[0], "orders-1").await).await;
    let events = read_everything(&source.nodes[0]).await.expect("a read");
    drop(source);

    let mut disaster = Page::open("node/docs/disaster.md#Without Kubernetes", founder);
    disaster.change("standby-1:7430", &endpoint(founder));
    disaster.change("standby-2:7430", &endpoint(&second.nodes[0]));
    let first_line = disaster.take_line();
    let refusal = disaster.run(&format!("! {{ {first_line}\n}} 2>&1")).await;
    disaster.change("NONCE", loss_nonce(&refusal));
    assert_contains(&disaster.run_rest().await, &["the store orders-2 replaces"]);
    for store in [&first, &second] {
        expect_events_on_all_nodes(store, &events).await;
    }

    back_up(founder, &url).await.expect("a backup");
    let mut tidying = Page::open("node/docs/disaster.md#Delete the old backups", founder);
    tidying.change("s3://backups/orders", &url);
    assert_contains(&tidying.run_rest().await, &["1 would be removed", "1 removed"]);
}
