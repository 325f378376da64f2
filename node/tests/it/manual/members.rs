//! Changes the members of a store with the commands that `docs/members.md` documents.

use std::collections::BTreeSet;

use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, append, eventually, read_all, reckon, reckon_fails};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::page::{Page, assert_contains};

/// Prepares nodes with the names of the page. The first `formed` of them form a store; the others wait for a command.
fn prepare(size: usize, formed: usize) -> Store {
    let mut store = Store::prepare(size, formed, &[]);
    for (index, node) in store.nodes.iter_mut().enumerate() {
        node.name = format!("store-{}", index + 1);
        if index >= formed {
            node.set("formation.mode=operator");
        }
    }
    store.nodes[..formed].iter_mut().for_each(NodeProcess::start);
    store
}

async fn members(node: &NodeProcess) -> Vec<v1::Member> {
    node.connect().members().await.expect("members").membership.expect("a membership").members
}

/// The names of the voters. Asserts that there is no learner.
async fn voters(node: &NodeProcess) -> Vec<String> {
    let members = members(node).await;
    assert!(members.iter().all(|member| member.voter), "{members:?}");
    let mut names: Vec<_> = members.into_iter().map(|member| member.name).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_change_as_documented_during_appends() {
    let mut store = prepare(6, 3);
    store.at_newest_level().await;
    let mut page = Page::open("node/docs/members.md", &store.nodes[0]);
    for index in [0, 3, 4, 5] {
        page.change(&format!("store-{}:7430", index + 1), &store.nodes[index].endpoint());
    }
    let (client, stop) = (store.nodes[0].connect(), CancellationToken::new());
    let writer = tokio::spawn({
        let stop = stop.clone();
        async move {
            let mut acknowledged = BTreeSet::new();
            while !stop.is_cancelled() {
                let id = Uuid::now_v7().to_string();
                if client.append(append("orders", &id, "{}")).await.is_ok() {
                    acknowledged.insert(id);
                }
            }
            acknowledged
        }
    });

    store.nodes[1].kill();
    std::fs::remove_dir_all(&store.nodes[1].data).expect("the volume is removed");
    store.nodes[1].start();
    page.run_until("reckon members replace store-3").await;
    assert_eq!(voters(&store.nodes[0]).await, ["store-1", "store-2", "store-3"]);
    let repeated = reckon_fails(&store.nodes[0], &["members", "replace", "store-2"]);
    assert_contains(&repeated, &["member 4 itself answers"]);

    let moved = store.nodes[2].status().await.expect("a status").node_id;
    reckon(&store.nodes[0], &["transfer-leader", "--to", &moved.to_string()]);
    store.nodes[3..].iter_mut().for_each(NodeProcess::start);
    assert_contains(&page.run_until("reckon members add").await, &["leadership is transferred"]);
    store.nodes[2].kill();
    page.run_until("reckon members remove").await;
    assert_eq!(voters(&store.nodes[0]).await.len(), 5);
    page.run_rest().await;
    assert_eq!(voters(&store.nodes[0]).await, ["store-1", "store-2", "store-4"]);

    stop.cancel();
    let acknowledged = writer.await.expect("the writer ends");
    assert!(!acknowledged.is_empty());
    for index in [0, 1, 3] {
        let events = read_all(&store.nodes[index]).await.expect("a read");
        let stored: BTreeSet<_> = events.into_iter().map(|event| event.event_id).collect();
        assert!(stored.is_superset(&acknowledged), "{} lacks events", store.nodes[index].name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_cost_the_quorum_are_refused() {
    let mut store = prepare(2, 1);
    store.at_newest_level().await;
    store.nodes[1].start();
    reckon(&store.nodes[0], &["members", "add", &store.nodes[1].endpoint(), "--learner"]);
    eventually("the learner has caught up", || async {
        store.nodes[1].status().await.ok()?.ready.then_some(())
    })
    .await;
    store.nodes[1].kill();
    let leader = &store.nodes[0];

    let request = v1::PromoteRequest { node_id: 2, seen: None };
    let refused = leader.connect().promote_member(request).await.expect_err("a refusal");
    assert_eq!(refused.reason(), Some(Reason::UnsafeMembershipChange), "{refused}");
    eventually("the learner is silent", || async {
        members(leader).await[1].last_ack_age_ms.is_none_or(|age| age > 3_000).then_some(())
    })
    .await;
    let refused = reckon_fails(leader, &["members", "promote", "store-2", "--timeout", "1s"]);
    assert_contains(&refused, &["member 2 is still a learner", "does not answer the leader"]);
    assert_contains(&reckon_fails(leader, &["members", "remove", "store-1"]), &["sole voter"]);
    reckon(leader, &["members", "remove", "store-2"]);
    assert_eq!(voters(leader).await, ["store-1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_addresses_are_refused_before_any_step() {
    let mut store = prepare(2, 1);
    store.at_newest_level().await;
    let [leader, node] = &mut store.nodes[..] else { panic!("two nodes") };
    for (setting, port, expected) in [
        ("advertise.client", node.peer, "does not answer the leader at its client address"),
        ("advertise.peer", leader.peer, "where another node answers"),
    ] {
        node.set(&format!("{setting}=127.0.0.1:{port}"));
        node.start();
        let refused = reckon_fails(leader, &["members", "add", &node.endpoint()]);
        assert_contains(&refused, &[expected, setting, &port.to_string()]);
        assert_eq!(voters(leader).await, ["store-1"]);
        node.kill();
        node.settings.pop();
    }
}
