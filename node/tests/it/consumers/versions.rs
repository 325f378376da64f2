//! A rolling upgrade from an earlier release and a downgrade, while clients append, read and consume.
//!
//! The *feature level* is a replicated number: members use a new command only when the store has reached the level of
//! this command.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reckon_api::client::{ConsumerOptions, Expect, Settlement};
use reckon_api::v1;
use reckon_node::engine::FeatureLevel;
use reckon_testkit::{Store, eventually, read_all};
use tonic::Code;

use crate::client_calls::{all_events, create, event};

/// The environment variable with the path of `reckon-node` of an earlier release. `.ci/release` sets it.
const EARLIER_PROGRAM_VARIABLE: &str = "EARLIER_RECKON_NODE";

type Positions = Arc<Mutex<BTreeSet<u64>>>;

/// Restarts one node with another version of the program. Returns when new events are appended and consumed and every
/// node can read them. `progress` has the positions of appended and of consumed events.
async fn replace_program(
    store: &mut Store,
    index: usize,
    program: &Path,
    progress: [&Positions; 2],
) {
    let before = progress.map(|positions| positions.lock().len());
    store.nodes[index].terminate();
    program.clone_into(&mut store.nodes[index].program);
    store.nodes[index].start();
    store.ready().await;
    eventually("events are appended and consumed", || async {
        let grown = progress.iter().zip(before).all(|(now, before)| now.lock().len() > before + 50);
        grown.then_some(())
    })
    .await;
    let last = progress[0].lock().last().copied().expect("appended events");
    for node in &store.nodes {
        eventually("the node has the last appended event", || async {
            let read = read_all(node).await.ok()?;
            read.iter().any(|event| event.position == last).then_some(())
        })
        .await;
    }
}

/// The feature levels of all nodes.
async fn feature_levels(store: &Store) -> BTreeSet<u32> {
    let mut levels = BTreeSet::new();
    for node in &store.nodes {
        levels.insert(node.status().await.expect("a status").feature_level.max(1));
    }
    levels
}

fn earlier_program() -> PathBuf {
    PathBuf::from(std::env::var_os(EARLIER_PROGRAM_VARIABLE).expect(EARLIER_PROGRAM_VARIABLE))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs EARLIER_RECKON_NODE, the path of reckon-node of an earlier release"]
async fn earlier_voters_confirm_reads_of_this_leader() {
    let mut store = Store::prepare(3, 3, &[]);
    for node in &mut store.nodes[1..] {
        node.program = earlier_program();
    }
    for node in &mut store.nodes {
        node.start();
    }
    let (client, leader) = (store.connect(), &store.nodes[0]);
    eventually("the node of this release leads", || async {
        if store.ready().await == 0 {
            return Some(());
        }
        let _ = client.transfer_leader(leader.status().await.ok()?.node_id).await;
        None
    })
    .await;
    client.append_to("orders", Expect::Any, vec![event("Tested", "{}")]).await.expect("an append");

    store.nodes[1].pause();
    let read = read_all(leader).await.expect("one earlier voter completes the quorum");
    assert!(read.iter().any(|event| event.stream_id == "orders"), "{read:?}");
    store.nodes[2].pause();
    let refusal = read_all(leader).await.expect_err("no voter confirms the leader");
    assert_eq!(refusal.code(), Code::Unavailable, "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs EARLIER_RECKON_NODE, the path of reckon-node of an earlier release"]
async fn rolling_upgrade_and_downgrade_interrupt_no_clients() {
    let earlier = earlier_program();
    let mut store = Store::prepare(3, 3, &[]);
    let current = store.nodes[0].program.clone();
    for node in &mut store.nodes {
        node.program.clone_from(&earlier);
        node.start();
    }
    store.ready().await;
    // Release 0.1.0 reports no level.
    let status = store.nodes[0].status().await.expect("a status");
    let earlier_level = BTreeSet::from([status.feature_level_max.max(1)]);
    eventually("the store has the feature level of the earlier release", || async {
        (feature_levels(&store).await == earlier_level).then_some(())
    })
    .await;
    let client = store.connect();
    create(&client, all_events("mail")).await.expect("a subscription");

    let stop = Arc::new(AtomicBool::new(false));
    let (appended, consumed) = (Positions::default(), Positions::default());
    let writer = {
        let (client, appended, stop) = (client.clone(), Arc::clone(&appended), Arc::clone(&stop));
        tokio::spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                let events = vec![event("Tested", "{}")];
                let answer = client.append_to("orders", Expect::Any, events).await;
                let answer = answer.expect("appends succeed during the upgrade");
                appended.lock().insert(answer.last_position);
            }
        })
    };
    let consuming = {
        let (client, consumed, stop) = (client.clone(), Arc::clone(&consumed), Arc::clone(&stop));
        let expected = Arc::clone(&appended);
        tokio::spawn(async move {
            let seen = Arc::clone(&consumed);
            let handle = move |delivery: v1::Delivery| {
                seen.lock().insert(delivery.event.expect("an event").position);
                async { Settlement::Ack }
            };
            let stopped = async {
                while !stop.load(Ordering::Relaxed) || !expected.lock().is_subset(&consumed.lock())
                {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            client.consumer("mail").options(ConsumerOptions::default()).run(handle, stopped).await
        })
    };

    let progress = [&appended, &consumed];
    for (program, nodes) in [(&current, [0, 1]), (&earlier, [1, 0]), (&current, [2, 0])] {
        for index in nodes {
            replace_program(&mut store, index, program, progress).await;
            assert_eq!(
                feature_levels(&store).await,
                earlier_level,
                "the feature level is that of the oldest node"
            );
        }
    }
    replace_program(&mut store, 1, &current, progress).await;
    eventually("the feature level rises after the last upgrade", || async {
        let newest = FeatureLevel::NEWEST.number();
        (feature_levels(&store).await == BTreeSet::from([newest])).then_some(())
    })
    .await;
    stop.store(true, Ordering::Relaxed);
    writer.await.expect("the writer");
    tokio::time::timeout(reckon_testkit::DEADLINE, consuming)
        .await
        .expect("all events are consumed")
        .expect("the consumer")
        .expect("no error");
}
