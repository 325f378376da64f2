//! Follower streams when nodes stop, leaders fail or a node is not initialised. Each test has its own store.

use reckon_api::{Reason, v1};
use reckon_testkit::{Store, eventually};

use super::calls::{Calls, FollowMessage, stream};
use crate::messages::{events_to, expect_refusal, stale, unique, versions};

pub async fn stopping_node_ends_its_follower_streams() {
    let mut store = Store::start(1);
    store.ready().await;
    let calls = Calls::from(&store.nodes[0]);
    let name = unique("stops");
    calls.append(events_to(&name, 1)).await;
    let (_, mut followed) = calls.follow(stream(&name)).await.unwrap();
    assert_eq!(followed.until_caught_up().await.len(), 1);
    let mut node = store.nodes.remove(0);
    let terminated = tokio::task::spawn_blocking(move || node.terminate());
    let ended = followed.next().await;
    expect_refusal(ended, Reason::NotReady);
    assert!(terminated.await.unwrap(), "a node stops despite an open follower stream");
}

pub async fn follower_stream_survives_a_leader_election() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let other = (leader + 1) % 3;
    let name = unique("election");
    let calls = Calls::from(&store.nodes[other]);
    calls.append(events_to(&name, 2)).await;
    let (_, mut followed) = calls.follow(stream(&name)).await.unwrap();
    assert_eq!(versions(&followed.until_caught_up().await), [0, 1]);
    store.nodes[leader].kill();
    let request = events_to(&name, 1);
    eventually("the other nodes accept an append", || async {
        calls.streams.clone().append(request.clone()).await.ok()
    })
    .await;
    assert_eq!(followed.event().await.version, 2);
    // A new follower stream with stale reads also works.
    let request = v1::FollowRequest { consistency: stale(), ..stream(&name) };
    let (_, mut later) = calls.follow(request).await.unwrap();
    assert_eq!(versions(&later.events(3).await), [0, 1, 2]);
    assert!(matches!(later.next().await, Ok(FollowMessage::CaughtUp(_))));
}

pub async fn uninitialised_node_refuses_follow() {
    let mut store = Store::prepare(3, 3, &[]);
    store.nodes[0].start();
    let calls = Calls::from(&store.nodes[0]);
    let answer = eventually("the node answers", || async {
        let answer = calls.follow(stream("a")).await.map(|(from, _)| from);
        answer.as_ref().err().is_none_or(|status| Reason::of(status).is_some()).then_some(answer)
    })
    .await;
    expect_refusal(answer, Reason::NotInitialised);
}
