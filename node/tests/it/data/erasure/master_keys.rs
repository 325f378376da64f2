//! Master keys are replaced, missing, and used by new members.

use std::fs;

use reckon_api::Reason;
use reckon_testkit::{eventually, read_all, reckon_fails};

use super::backups::{back_up, restore, start_empty};
use super::{
    SECRET, add_master_key, add_users, assert_only_first_user_erased, key_status, master_folder,
    prepare, refusal, start_with_users,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_waits_for_members_and_covers_backups() {
    let (mut store, client) = start_with_users(3, &[]).await;
    let leader = store.ready().await;
    let (_folder, url) = back_up(&store.nodes[leader]);
    client.erase_stream("user-1").await.unwrap();
    let node = &store.nodes[leader];
    let master_key = |file: &'static str| async move {
        key_status(node).await?.master_keys.into_iter().find(|key| key.file == file)
    };
    add_master_key(node, 2);
    let second = eventually("the leader loads the file", || master_key("key-2")).await;
    assert!(!second.current && !second.missing_on.is_empty(), "{second:?}");
    for other in &store.nodes {
        add_master_key(other, 2);
    }
    eventually("the old master key can be destroyed", || async {
        master_key("key-1").await.filter(|key| key.needed_by.is_empty())
    })
    .await;

    for node in &mut store.nodes {
        node.kill();
        fs::remove_file(master_folder(node).join("key-1")).unwrap();
        node.start();
    }
    store.ready().await;
    assert_only_first_user_erased(&client).await;
    drop(store);
    let restored = start_empty(2).await;
    restore(&restored, &url).await.unwrap();
    assert_only_first_user_erased(&restored.nodes[0].connect()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_reads_only_with_master_key() {
    let mut store = prepare(2, 1, 1, &["log.retain_bytes=0"]);
    store.nodes[0].start();
    eventually("the store has the feature level", || key_status(&store.nodes[0])).await;
    let client = store.nodes[0].connect();
    add_users(&client).await;
    client.erase_stream("user-1").await.unwrap();
    store.nodes[0].write_checkpoint().await;

    fs::remove_file(master_folder(&store.nodes[1]).join("key-1")).unwrap();
    store.nodes[1].start();
    store.ready().await;
    let successor = store.nodes[1].endpoint();
    let refused = reckon_fails(&store.nodes[0], &["members", "replace", "1", "--with", &successor]);
    assert!(refused.contains("which the remaining voters lack"), "{refused}");
    let refused = reckon_fails(&store.nodes[0], &["members", "promote", "2"]);
    assert!(refused.contains("node 2 (node-1) lacks the master key"), "{refused}");
    let joined = &store.nodes[1];
    assert_eq!(refusal(read_all(joined).await), Some(Reason::KeyUnavailable));
    add_master_key(joined, 1);
    let events = eventually("the member reads", || async { read_all(joined).await.ok() }).await;
    assert!(events[0].erased);
    assert_eq!(events[1].data, SECRET);
}
