//! Tests of the leader election: two replicas of the operator and one lease.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use reckon_operator::lease::{Candidate, Leadership};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::support::api_server::ApiServer;

/// A timeout that no step of these tests reaches.
const DEADLINE: Duration = Duration::from_mins(1);

/// The path of the lease.
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/reckon/leases/operator";

/// Starts a replica. It stops when the sender is used.
fn replica(
    server: &ApiServer,
    identity: &str,
) -> (Leadership, oneshot::Sender<()>, JoinHandle<()>) {
    let leases: Api<Lease> = Api::namespaced(server.client(), "reckon");
    start(Candidate::new(leases, "operator".into(), identity.into()))
}

fn start(
    (candidate, leadership): (Candidate, Leadership),
) -> (Leadership, oneshot::Sender<()>, JoinHandle<()>) {
    let (stop, stopped) = oneshot::channel();
    let task = tokio::spawn(candidate.run(async {
        let _ = stopped.await;
    }));
    (leadership, stop, task)
}

#[tokio::test]
async fn stopping_holder_releases_the_lease() {
    let server = ApiServer::default();
    let (mut first, stop_first, first_task) = replica(&server, "first");
    tokio::time::timeout(DEADLINE, first.gained()).await.expect("the first replica gets the lease");

    let (mut second, stop_second, second_task) = replica(&server, "second");
    assert_eq!(server.get(LEASE).unwrap()["spec"]["holderIdentity"], "first");
    assert!(!second.holds());

    stop_first.send(()).unwrap();
    tokio::time::timeout(DEADLINE, first.lost()).await.expect("the first replica loses the lease");
    first_task.await.unwrap();
    tokio::time::timeout(DEADLINE, second.gained())
        .await
        .expect("the second replica gets the lease");
    assert!(!first.holds());
    assert_eq!(server.get(LEASE).unwrap()["spec"]["holderIdentity"], "second");

    stop_second.send(()).unwrap();
    second_task.await.unwrap();
}

#[tokio::test]
async fn lease_of_a_live_holder_is_respected() {
    let server = ApiServer::default();
    let (mut first, _stop_first, _) = replica(&server, "first");
    tokio::time::timeout(DEADLINE, first.gained()).await.expect("the first replica gets the lease");
    let (second, stop_second, second_task) = replica(&server, "second");
    // A replica stops only after its current round, so it has completed at least one.
    stop_second.send(()).unwrap();
    second_task.await.unwrap();
    assert!(!second.holds());
    assert!(first.holds());
}

#[tokio::test]
async fn replica_leads_only_while_it_is_eligible() {
    let server = ApiServer::default();
    let leases: Api<Lease> = Api::namespaced(server.client(), "reckon");
    let (eligible, is_eligible) = watch::channel(false);
    let (candidate, leadership) = Candidate::new(leases, "operator".into(), "first".into());
    let candidate = candidate.only_while(is_eligible.clone());
    let (standby, stop, task) = start((candidate, leadership));
    // A replica stops only after its current round, so it has completed at least one.
    stop.send(()).unwrap();
    task.await.unwrap();
    assert!(!standby.holds());
    assert_eq!(server.get(LEASE), None);

    let leases: Api<Lease> = Api::namespaced(server.client(), "reckon");
    let (candidate, leadership) = Candidate::new(leases, "operator".into(), "first".into());
    let (mut leader, _stop, _) = start((candidate.only_while(is_eligible), leadership));
    eligible.send_replace(true);
    tokio::time::timeout(DEADLINE, leader.gained()).await.expect("the replica gets the lease");
    eligible.send_replace(false);
    tokio::time::timeout(DEADLINE, leader.lost()).await.expect("the replica releases the lease");
}
