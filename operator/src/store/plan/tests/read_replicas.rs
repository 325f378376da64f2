//! Tests of the planner: read replicas.

use super::*;

/// A store at level 7 with two ready read replicas, of which `count` are specified.
pub(super) fn with_replicas(count: Option<i32>, mut observed: Observed) -> Observed {
    for node in observed.pods.iter_mut().filter_map(|pod| pod.node.as_mut()) {
        (node.feature_level, node.feature_level_max) = (7, 7);
    }
    let replica = |ordinal: i32| {
        let (name, node_id) = (format!("orders-read-{ordinal}"), 10 + ordinal.unsigned_abs());
        let node = NodeView { feature_level_max: 7, ..member_node(10 + ordinal, node_id.into()) };
        let member = Member { name: name.clone(), ..member(10 + ordinal, node_id.into(), false) };
        (PodView { name, ..pod(ordinal, Some(node)) }, member)
    };
    let (pods, members) = (0..2).map(replica).unzip();
    let (name, claims) = ("orders-read".to_owned(), vec![claim(0), claim(1)]);
    observed.read_replicas = ReplicasView { count, name, set: Some(set(2)), pods, claims };
    if let Some(membership) = &mut observed.membership {
        membership.read_replicas = members;
    }
    observed
}

#[track_caller]
fn check_replicas(observed: &Observed, shape: ReplicaShape, actions: &[&str], message: &str) {
    let plan = plan(observed).read_replicas.unwrap();
    assert_eq!(plan.shape, shape, "{plan:#?}");
    assert_eq!(plan.actions.iter().map(Action::name).collect::<Vec<_>>(), actions, "{plan:#?}");
    assert!(plan.finding.message.contains(message), "{plan:#?}");
}

#[test]
fn stopped_replicas_leave_the_store_ready() {
    assert_eq!(plan(&formed(3, 3)).read_replicas, None);
    let mut observed = with_replicas(Some(2), formed(3, 3));
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "All 2 read replicas");
    observed.read_replicas.pods.pop();
    observed.read_replicas.pods[0].node = None;
    check(&observed, &[], reason::READY);
    let message = "orders-read-0: does not answer. orders-read-1: has no pod.";
    check_replicas(&observed, ReplicaShape::Pods(2), &[], message);
}

#[test]
fn surplus_replica_is_removed_after_its_pod() {
    let mut observed = with_replicas(Some(1), formed(3, 3));
    check_replicas(&observed, ReplicaShape::Pods(1), &[], "are removed");
    observed.read_replicas.pods.pop();
    check_replicas(&observed, ReplicaShape::Pods(1), &["Remove"], "All 1");
    observed.read_replicas.set = Some(set(1));
    check_replicas(&observed, ReplicaShape::Pods(1), &["Remove", "DeleteClaim"], "All 1");
    observed.read_replicas.count = None;
    check_replicas(&observed, ReplicaShape::Deleted, &["Remove", "DeleteClaim"], "are removed");
}

#[test]
fn volumes_stay_without_a_leader() {
    let mut observed = with_replicas(Some(0), formed(3, 3));
    observed.membership = None;
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "while the store has a leader");
    observed.read_replicas.count = None;
    check_replicas(&observed, ReplicaShape::Unchanged, &[], "while the store has a leader");
}

#[test]
fn replicas_wait_for_the_level_and_hibernate() {
    let mut observed = formed(3, 3);
    observed.read_replicas.count = Some(2);
    check_replicas(&observed, ReplicaShape::Unchanged, &[], "feature level 7");
    observed.desired.mode = ManagementMode::Hibernation;
    check_replicas(&observed, ReplicaShape::Pods(0), &[], "hibernates");
    let mut observed = with_replicas(None, observed);
    check_replicas(&observed, ReplicaShape::Unchanged, &[], "hibernates");
    observed.read_replicas.count = Some(1);
    observed.desired.mode = ManagementMode::Paused;
    check_replicas(&observed, ReplicaShape::Unchanged, &[], "");
}

#[test]
fn foreign_data_is_set_aside_and_volumes_grow() {
    let mut observed = with_replicas(Some(2), formed(3, 3));
    observed.read_replicas.claims[1].requested_bytes = 50;
    observed.read_replicas.pods[0].node.as_mut().unwrap().cluster_id = "other".to_owned();
    check_replicas(&observed, ReplicaShape::Pods(2), &["Fence", "GrowClaim"], "");
    let (nonce, reason, last_committed) = (String::new(), String::new(), LogId::default());
    observed.read_replicas.pods[0].node.as_mut().unwrap().fence =
        Some(FenceView { nonce, reason, last_committed, stale_volume: false });
    check_replicas(&observed, ReplicaShape::Pods(2), &["SetAside", "GrowClaim"], "");
    observed.read_replicas.pods[0].node.as_mut().unwrap().cluster_id = UID.to_owned();
    check_replicas(&observed, ReplicaShape::Pods(2), &["GrowClaim"], "orders-read-0: is fenced");
    check(&observed, &[], reason::READY);
}

#[test]
fn level_waits_for_replicas_without_a_failure() {
    let mut observed = with_replicas(Some(2), formed(3, 3));
    for pod in &mut observed.pods {
        pod.node.as_mut().unwrap().feature_level_max = 8;
    }
    check(&observed, &[], reason::READY);
    assert!(plan(&observed).level.message.contains("read replica orders-read-0"));
    for pod in &mut observed.read_replicas.pods {
        pod.node.as_mut().unwrap().feature_level_max = 8;
    }
    check(&observed, &["RaiseFeatureLevel"], reason::READY);
}

#[test]
fn replicas_are_replaced_singly_after_the_voters() {
    let mut observed = with_replicas(Some(2), formed(3, 3));
    for pod in observed.read_replicas.pods.iter_mut().chain(&mut observed.pods[..1]) {
        pod.revision = Some("old".to_owned());
    }
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "waits for its replacement");
    observed.pods[0].revision = Some("new".to_owned());
    check_replicas(&observed, ReplicaShape::Pods(2), &["RestartPod"], "");
    observed.read_replicas.pods[1].revision = Some("new".to_owned());
    observed.read_replicas.pods[1].ready = false;
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "has not caught up");
    observed.read_replicas.pods[1].ready = true;
    observed.read_replicas.pods[0].obstacle = Some(Obstacle::Lasting("a quota".to_owned()));
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "could not do its work: a quota");
}

#[test]
fn replicas_move_after_the_voters() {
    let mut observed = with_replicas(Some(2), formed(3, 3));
    let fast = Some("fast".to_owned());
    observed.desired.storage_class.clone_from(&fast);
    observed.status.storage =
        Some(StorageStatus { accepted_class: Some(String::new()), ..Default::default() });
    check_replicas(&observed, ReplicaShape::Pods(2), &["ReplaceSet"], "");
    for set in [&mut observed.set, &mut observed.read_replicas.set] {
        set.as_mut().unwrap().claim_class.clone_from(&fast);
    }
    check_replicas(&observed, ReplicaShape::Pods(2), &[], "");
    observed.claims.iter_mut().for_each(|claim| claim.class.clone_from(&fast));
    check_replicas(&observed, ReplicaShape::Pods(2), &["DeleteClaim", "RestartPod"], "");
    assert_eq!(check(&observed, &[], reason::READY).storage.reason, reason::MOVING_VOLUMES);
}
