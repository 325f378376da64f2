//! Keys during a rolling upgrade from an earlier release, a downgrade, and the rise of the feature level.

use std::path::PathBuf;

use reckon_api::client::Client;
use reckon_testkit::{NodeProcess, Store, eventually, read_all, reckon};

use super::backups::{back_up, restore, start_empty};
use super::{SECRET, append, key_status, prefix_rule, prepare};
use crate::client_calls::event;

/// Adds a user that stays, and one that is erased.
async fn add_round(client: &Client, round: usize) {
    for stream in [format!("user-kept-{round}"), format!("user-erased-{round}")] {
        append(client, &stream, vec![event("Registered", SECRET)]).await;
    }
    client.erase_stream(&format!("user-erased-{round}")).await.expect("an erasure");
}

/// Each node has the data of all users, except the erased ones and `also_erased`.
async fn assert_users(store: &Store, rounds: usize, also_erased: &str) {
    for node in &store.nodes {
        let events = eventually("the node reads", || async { read_all(node).await.ok() }).await;
        assert_eq!(events.len(), 2 * rounds);
        for event in events {
            let erased = event.stream_id.contains("erased") || event.stream_id == also_erased;
            assert_eq!(
                (event.erased, event.data == SECRET),
                (erased, !erased),
                "{}",
                event.stream_id
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs EARLIER_RECKON_NODE, the path of reckon-node of an earlier release"]
async fn keys_survive_upgrade_and_downgrade() {
    let earlier =
        PathBuf::from(std::env::var_os("EARLIER_RECKON_NODE").expect("EARLIER_RECKON_NODE"));
    let mut store = prepare(3, 3, 1, &[]);
    let current = store.nodes[0].program.clone();
    store.nodes.iter_mut().for_each(|node| node.program.clone_from(&earlier));
    store.nodes.iter_mut().for_each(NodeProcess::start);
    eventually("the store has the feature level", || key_status(&store.nodes[0])).await;
    let earlier_level = store.nodes[0].status().await.unwrap().feature_level_max;
    let client = store.connect();
    client.encrypt(prefix_rule("user-", "")).await.unwrap();
    add_round(&client, 0).await;
    let (_folder, url) = back_up(&store.nodes[0]);

    let steps = [
        (0, &current),
        (1, &current),
        (1, &earlier),
        (0, &earlier),
        (2, &current),
        (0, &current),
        (1, &current),
    ];
    for (round, (index, program)) in (1..).zip(steps) {
        store.nodes[index].terminate();
        store.nodes[index].program.clone_from(program);
        store.nodes[index].start();
        store.ready().await;
        if round == steps.len() {
            store.at_newest_level().await;
        } else {
            assert!(store.nodes[index].status().await.unwrap().feature_level <= earlier_level);
            reckon(&store.nodes[index], &["backup", "create", "--to", &url]);
        }
        add_round(&client, round).await;
        assert_users(&store, round + 1, "").await;
    }

    client.erase_stream("user-kept-0").await.unwrap();
    for rounds in [steps.len() - 1, steps.len() + 1] {
        let restored = start_empty(1).await;
        restore(&restored, &url).await.unwrap();
        assert_users(&restored, rounds, "user-kept-0").await;
        reckon(&store.nodes[0], &["backup", "create", "--to", &url]);
    }
    store.nodes.iter_mut().for_each(NodeProcess::kill);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    assert_users(&store, steps.len() + 1, "user-kept-0").await;
}
