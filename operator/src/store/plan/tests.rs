//! Tests of the planner: an observation as input, the planned actions and the reported reason as output.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reckon_crds::{
    Consistency, EventStoreStatus, OperationKind, PodMetadata, ReclaimPolicy, StorageStatus,
};

use super::*;
use crate::store::resources::quantity;

mod backup;
mod deletion;
mod files;
mod formation;
mod hibernation;
mod level;
mod membership;
mod moves;
mod provisioning;
mod read_replicas;
mod remediation;
mod replacement;
mod restart;
mod retention;
mod standby;
mod version;
mod volumes;

const UID: &str = "store-uid";
const NOW: i64 = 1_000_000;

/// A new store of `replicas` voters, without any objects.
fn wanted(replicas: i32) -> Observed {
    Observed {
        now: Timestamp::from_second(NOW).unwrap(),
        desired: Desired {
            name: "orders".to_owned(),
            uid: UID.to_owned(),
            replicas,
            mode: ManagementMode::Full,
            protected: false,
            deleting: false,
            had_store: false,
            deleted_alone: false,
            finalizer: true,
            reclaim_policy: ReclaimPolicy::Retain,
            storage_bytes: 100,
            approved_nonce: None,
            quorum_loss_grace: SignedDuration::from_mins(5),
            storage_size: quantity(100),
            storage_class: None,
            claim_metadata: PodMetadata::default(),
            auto_grow: None,
            image: "node:1".to_owned(),
            image_of_operator: true,
            hold_feature_level: false,
            replace_after: None,
            backup: None,
            restore_from: None,
            standby: None,
            retention: None,
        },
        status: EventStoreStatus::default(),
        set: None,
        pods: Vec::new(),
        claims: Vec::new(),
        membership: None,
        read_replicas: ReplicasView::default(),
        checked: None,
        retention: None,
        job: None,
        archive: None,
        upgraded_first: None,
    }
}

fn name(ordinal: i32) -> String {
    format!("orders-{ordinal}")
}

fn empty_node(ordinal: i32) -> NodeView {
    NodeView { volume_id: format!("volume-{ordinal}"), ..NodeView::default() }
}

fn member_node(ordinal: i32, node_id: u64) -> NodeView {
    NodeView {
        node_id,
        cluster_id: UID.to_owned(),
        ready: true,
        activated: true,
        term: 3,
        voters: vec![1, 2, 3],
        client_address: format!("{}:7430", name(ordinal)),
        ..empty_node(ordinal)
    }
}

fn pod(ordinal: i32, node: Option<NodeView>) -> PodView {
    PodView {
        name: name(ordinal),
        uid: format!("pod-{ordinal}"),
        ordinal,
        ready: node.as_ref().is_some_and(|node| node.ready),
        deleting: false,
        created_at: None,
        image: Some("node:1".to_owned()),
        orphan: false,
        machine: Some("machine".to_owned()),
        revision: Some("new".to_owned()),
        role_label: None,
        start_problem: None,
        last_error: None,
        obstacle: None,
        node,
    }
}

fn claim(ordinal: i32) -> ClaimView {
    ClaimView {
        name: format!("data-orders-{ordinal}"),
        uid: format!("claim-{ordinal}"),
        ordinal,
        deleting: false,
        had_store: false,
        made_for: Some(UID.to_owned()),
        requested_bytes: 100,
        capacity_bytes: 100,
        class: None,
        resize: Resize::None,
        expandable: None,
        pending: None,
        lost: false,
    }
}

fn set(replicas: i32) -> SetView {
    SetView {
        uid: "set".to_owned(),
        replicas,
        update_revision: Some("new".to_owned()),
        deleting: false,
        claim_bytes: 100,
        claim_class: None,
        claim_metadata: PodMetadata::default(),
        pod_refusal: None,
        image: Some("node:1".to_owned()),
    }
}

fn member(ordinal: i32, node_id: u64, voter: bool) -> Member {
    Member {
        node_id,
        voter,
        name: name(ordinal),
        volume_id: format!("volume-{ordinal}"),
        client_address: format!("{}:7430", name(ordinal)),
        lag_bytes: Some(0),
        last_ack_age_ms: Some(10),
    }
}

/// A store with pods and claims; no node has an identity.
fn created(replicas: i32) -> Observed {
    let mut observed = wanted(replicas);
    observed.set = Some(set(replicas));
    observed.pods = (0..replicas).map(|ordinal| pod(ordinal, Some(empty_node(ordinal)))).collect();
    observed.claims = (0..replicas).map(claim).collect();
    observed
}

/// A store of `voters` members with ids from 1, led by the first. The specification asks for `replicas` voters.
fn formed(replicas: i32, voters: i32) -> Observed {
    let mut observed = created(replicas.max(voters));
    observed.desired.replicas = replicas;
    observed.status.cluster_id = Some(UID.to_owned());
    let mut members = Vec::new();
    for ordinal in 0..voters {
        let node_id = u64::try_from(ordinal).unwrap() + 1;
        let pod = &mut observed.pods[usize::try_from(ordinal).unwrap()];
        let mut node = member_node(ordinal, node_id);
        node.leader = ordinal == 0;
        pod.node = Some(node);
        pod.ready = true;
        members.push(member(ordinal, node_id, true));
    }
    observed.membership = Some(Membership {
        seen: LogId { log_term: 3, log_index: 42 },
        leader_id: 1,
        joint: false,
        members,
        read_replicas: Vec::new(),
    });
    for pod in &mut observed.pods {
        pod.role_label = Some(
            match pod.node.as_ref() {
                Some(node) if node.leader => "leader",
                Some(node) if node.node_id != 0 => "follower",
                _ => "none",
            }
            .to_owned(),
        );
    }
    observed
}

/// The same store after the planned operation was recorded in the status.
fn with_recorded_operation(mut observed: Observed) -> Observed {
    let operation = plan(&observed).operation;
    assert!(operation.is_some(), "no operation is planned");
    observed.status.operation = operation;
    observed
}

/// Checks the names of the planned actions and the reported reason.
#[track_caller]
fn check(observed: &Observed, actions: &[&str], reason: &str) -> Plan {
    let plan = plan(observed);
    let names: Vec<&str> = plan.actions.iter().map(Action::name).collect();
    assert_eq!(names, actions, "{plan:#?}");
    assert_eq!(plan.verdict.reason, reason, "{plan:#?}");
    plan
}

fn members(observed: &mut Observed) -> &mut Vec<Member> {
    &mut observed.membership.as_mut().unwrap().members
}

fn down(observed: &mut Observed, ordinal: usize) {
    observed.pods[ordinal].node = None;
    observed.pods[ordinal].ready = false;
    members(observed)[ordinal].last_ack_age_ms = Some(60_000);
}

#[test]
fn settled_store_needs_no_action() {
    for replicas in [1, 3, 5, 7] {
        let plan = check(&formed(replicas, replicas), &[], reason::READY);
        assert_eq!(plan.verdict.outcome, Outcome::Settled);
        assert_eq!(plan.verdict.quorum, Some(true));
        assert_eq!(plan.operation, None);
    }
}

#[test]
fn paused_store_is_not_changed() {
    let mut observed = formed(5, 1);
    observed.desired.mode = ManagementMode::Paused;
    let plan = check(&observed, &[], reason::PAUSED);
    assert_eq!(plan.shape, None);
}
