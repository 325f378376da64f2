//! Tests how the client avoids endpoints that failed, or that a node reported as failed.

use std::net::SocketAddr;

use super::*;
use crate::testing::Checkup;
use crate::v1::HealthState::{self, Failed, Healthy};
use crate::v1::watch_health_response::Message;

/// A refusal that moves a call to the next endpoint without opening a breaker.
const ELSEWHERE: Reason = Reason::NotActivated;

fn resting(rest: Duration, servers: &[&Scripted]) -> Client {
    let addresses = servers.iter().map(|server| server.address);
    let options = Options { rest_first: rest, rest_max: rest, ..options(addresses) };
    Client::new(options).unwrap()
}

#[tokio::test]
async fn failed_endpoint_is_avoided() {
    let store: Arc<Mutex<Store>> = Arc::default();
    let broken = Scripted::start(store.clone(), [Act::LoseAnswer]).await;
    let second = Scripted::start(store.clone(), vec![refuse(ELSEWHERE); 4]).await;
    let third = Scripted::start(store, vec![refuse(ELSEWHERE); 4]).await;
    let client = resting(Duration::from_hours(1), &[&broken, &second, &third]);
    fill(&client, &["a"], 1).await;
    assert_eq!((broken.calls().len(), second.calls().len(), third.calls().len()), (1, 5, 4));
}

#[tokio::test]
async fn failed_endpoint_is_used_again_after_backoff() {
    let (broken, other) = replicas(vec![Act::LoseAnswer], vec![]).await;
    let client = resting(Duration::from_millis(1), &[&broken, &other]);
    fill(&client, &["a"], 1).await;
    other.script(vec![refuse(ELSEWHERE); 100_000]);
    fill(&client, &["b"], 1).await;
    assert_eq!(broken.calls().len(), 2);
}

#[tokio::test]
async fn endpoints_are_used_if_all_have_failed() {
    let (first, second) = replicas(vec![Act::LoseAnswer; 2], vec![Act::LoseAnswer; 2]).await;
    let client = resting(Duration::from_hours(1), &[&first, &second]);
    fill(&client, &["a"], 1).await;
    assert_eq!((first.calls().len(), second.calls().len()), (3, 2), "each in its turn");
}

#[tokio::test]
async fn refusal_does_not_delay_use_of_new_leader() {
    let store: Arc<Mutex<Store>> = Arc::default();
    let elected = Scripted::start(store.clone(), [refuse(Reason::NotLeader)]).await;
    let named = Act::Refuse(Reason::NotLeader, vec![("leader", elected.address.to_string())]);
    let follower = Scripted::start(store.clone(), [named]).await;
    let other = Scripted::start(store, []).await;
    let client = resting(Duration::from_hours(1), &[&elected, &follower, &other]);
    fill(&client, &["a"], 1).await;
    assert_eq!((elected.calls().len(), other.calls().len()), (2, 0));
}

fn member(node_id: u64, server: SocketAddr, state: HealthState) -> v1::MemberHealth {
    v1::MemberHealth {
        node_id,
        voter: true,
        state: state.into(),
        client_address: server.to_string(),
        ..v1::MemberHealth::default()
    }
}

fn notice(node_id: u64, server: SocketAddr, to: HealthState) -> Message {
    Message::Notice(v1::HealthNotice {
        node_id,
        to: to.into(),
        client_address: server.to_string(),
        ..v1::HealthNotice::default()
    })
}

/// Waits until `holds` returns true. Fails the test after a minute.
async fn until(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), waiting)
        .await
        .expect("the condition holds within a minute");
}

#[tokio::test]
async fn client_avoids_member_that_a_node_reports_failed() {
    let store: Arc<Mutex<Store>> = Arc::default();
    let health = Checkup::start([]).await;
    let leader = Scripted::start_with(store.clone(), [], Some(&health)).await;
    let follower = Scripted::start_with(store, [], Some(&health)).await;
    let members = vec![member(2, leader.address, Healthy), member(3, health.address, Healthy)];
    health.tell(Message::Current(v1::HealthResponse { members, ..Default::default() }));
    let client = client(&[&follower, &leader]);
    let lead = || Act::Refuse(Reason::NotLeader, vec![("leader", leader.address.to_string())]);
    follower.script([lead()]);
    fill(&client, &["a"], 1).await;
    assert_eq!((follower.calls().len(), leader.calls().len()), (1, 1));

    health.tell(notice(2, leader.address, Failed));
    let next = || client.shared.endpoints.current().address;
    until(|| next() == follower.address.to_string()).await;
    fill(&client, &["b"], 1).await;
    assert_eq!((follower.calls().len(), leader.calls().len()), (2, 1));

    // After its recovery the client uses the member again when a node names it as the leader.
    health.tell(notice(2, leader.address, Healthy));
    until(|| client.shared.endpoints.usable_count() == 2).await;
    follower.script([lead()]);
    fill(&client, &["c"], 1).await;
    assert_eq!((follower.calls().len(), leader.calls().len()), (3, 2));
}

#[tokio::test]
async fn reported_member_is_used_as_last_resort() {
    let store: Arc<Mutex<Store>> = Arc::default();
    let failed = Scripted::start(store.clone(), []).await;
    let health = Checkup::start([]).await;
    let members = vec![member(2, failed.address, Failed), member(3, health.address, Healthy)];
    health.tell(Message::Current(v1::HealthResponse { members, ..Default::default() }));
    let witness = Scripted::start_with(store, [], Some(&health)).await;
    let client = resting(Duration::from_hours(1), &[&witness, &failed]);
    fill(&client, &["a"], 1).await;
    until(|| client.shared.endpoints.usable_count() == 1).await;
    witness.script([refuse(Reason::NotReady)]);
    fill(&client, &["b"], 1).await;
    assert_eq!(failed.calls().len(), 1);
}

#[tokio::test]
async fn dropped_client_ends_its_watch() {
    let health = Checkup::start([]).await;
    health.tell(Message::Current(v1::HealthResponse::default()));
    let server = Scripted::start_with(Arc::default(), [], Some(&health)).await;
    let client = client(&[&server]);
    let clone = client.clone();
    fill(&client, &["a"], 1).await;
    until(|| health.listeners() == 1).await;
    drop(client);
    fill(&clone, &["b"], 1).await;
    until(|| health.listeners() == 1).await;
    drop(clone);
    until(|| health.listeners() == 0).await;
}

#[tokio::test]
async fn named_leader_of_another_store_is_ignored() {
    let start = async |cluster_id: &str, acts: Vec<Act>| {
        let health = Checkup::start([]).await;
        let view = v1::HealthResponse { cluster_id: cluster_id.to_owned(), ..Default::default() };
        health.tell(Message::Current(view));
        Scripted::start_with(Arc::default(), acts, Some(&health)).await
    };
    for (cluster_id, appends) in [("own", 1), ("foreign", 0), ("", 0)] {
        let leader = start(cluster_id, Vec::new()).await;
        let hint = Act::Refuse(Reason::NotLeader, vec![("leader", leader.address.to_string())]);
        let follower = start("own", vec![hint]).await;
        let options = Options::new([follower.address.to_string()]);
        fill(&Client::new(options).unwrap(), &["a"], 1).await;
        assert_eq!(leader.calls().len(), appends, "{cluster_id}");
    }
}
