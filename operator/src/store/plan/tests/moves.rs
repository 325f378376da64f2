//! Tests of the planner: what keeps a move from deleting a volume.

use super::*;

/// Three voters on old volumes, and the spare voter.
fn moving() -> Observed {
    let mut observed = formed(3, 4);
    let class = Some("fast".to_owned());
    observed.desired.storage_class.clone_from(&class);
    observed.claims[3].class.clone_from(&class);
    observed.set.as_mut().unwrap().claim_class = class;
    observed.status.storage = Some(StorageStatus {
        accepted_class: Some(String::new()),
        spare_claim: Some("data-orders-3".to_owned()),
        ..StorageStatus::default()
    });
    observed
}

#[test]
fn only_a_vacated_claim_is_deleted() {
    let mut observed = with_recorded_operation(moving());
    let plan = check(&observed, &["RecordVacated", "Remove"], reason::MOVING_VOLUMES);
    assert_eq!(plan.actions[0], Action::RecordVacated { claim: "data-orders-1".to_owned() });

    // As after a recovery from a lost quorum.
    down(&mut observed, 1);
    members(&mut observed).remove(1);
    let mut observed = with_recorded_operation(observed);
    check(&observed, &[], reason::MOVING_VOLUMES);

    observed.status.storage.as_mut().unwrap().vacated_claim = Some("data-orders-1".to_owned());
    check(&observed, &["DeleteClaim", "RestartPod"], reason::MOVING_VOLUMES);
}

#[test]
fn member_that_is_down_keeps_its_volume() {
    let mut observed = moving();
    down(&mut observed, 1);
    assert_eq!(check(&observed, &[], reason::MEMBERS_UNREADY).operation, None);
}

#[test]
fn member_stays_if_its_replacement_cannot_work() {
    let mut observed = moving();
    for pod in &mut observed.pods[..3] {
        pod.revision = Some("old".to_owned());
        pod.obstacle = Some(Obstacle::Lasting("Secret keys does not exist".to_owned()));
    }
    check(&observed, &[], reason::REPLACEMENT_REFUSED);
}

#[test]
fn retained_claim_of_the_spare_is_examined_first() {
    let mut observed = moving();
    observed.claims[3].class = None;
    down(&mut observed, 3);
    members(&mut observed).pop();
    observed.pods[3].role_label = Some("none".to_owned());
    observed.pods[3].start_problem = Some("Unschedulable".to_owned());
    observed.status.storage.as_mut().unwrap().retained_claim_uid = Some("claim-3".to_owned());
    let mut observed = with_recorded_operation(observed);
    check(&observed, &[], reason::MOVING_VOLUMES);

    let obstacle = Obstacle::Lasting("It has a folder".to_owned());
    let halt = Some(Halt { reason: reason::DATA_SET_ASIDE, obstacle });
    observed.pods[3].node = Some(NodeView { halt, ..empty_node(3) });
    check(&observed, &[], reason::DATA_SET_ASIDE);

    observed.pods[3].node = Some(empty_node(3));
    check(&observed, &["DeleteClaim", "RestartPod"], reason::MOVING_VOLUMES);
}

#[test]
fn outdated_spare_is_replaced_before_it_joins() {
    let mut observed = moving();
    members(&mut observed).pop();
    observed.pods[3] = PodView { revision: Some("old".to_owned()), ..pod(3, Some(empty_node(3))) };
    let restart = Action::RestartPod { pod: name(3), uid: "pod-3".to_owned() };
    let mut observed = with_recorded_operation(observed);
    observed.pods[3].role_label = Some("none".to_owned());
    assert_eq!(plan(&observed).actions, [restart]);
}

#[test]
fn member_without_room_for_its_pod_stays() {
    let mut observed = moving();
    down(&mut observed, 1);
    observed.pods.remove(1);
    observed.set.as_mut().unwrap().pod_refusal = Some("exceeded quota".to_owned());
    assert_eq!(check(&observed, &[], reason::MEMBERS_UNREADY).operation, None);
}

#[test]
fn removed_spare_makes_room_for_a_voter() {
    let mut observed = formed(3, 4);
    members(&mut observed).pop();
    observed.pods[3] = PodView { role_label: Some("none".to_owned()), ..pod(3, None) };
    down(&mut observed, 1);
    observed.pods.remove(1);
    observed.set = Some(set(3));
    check(&observed, &[], reason::MEMBERS_UNREADY);
    observed.set.as_mut().unwrap().pod_refusal = Some("exceeded quota".to_owned());
    let plan = check(&observed, &["RestartPod"], reason::MEMBERS_UNREADY);
    assert_eq!(plan.actions[0], Action::RestartPod { pod: name(3), uid: "pod-3".to_owned() });
}

#[test]
fn refused_template_is_reverted_without_a_quorum() {
    let mut observed = moving();
    (observed.membership, observed.pods) = (None, Vec::new());
    observed.desired.storage_class = Some("slow".to_owned());
    check(&observed, &[], reason::NO_QUORUM);
    observed.set.as_mut().unwrap().pod_refusal = Some("exceeded quota".to_owned());
    assert!(plan(&observed).actions.iter().any(|it| it.name() == "ReplaceSet"));
}

#[test]
fn approved_recovery_retains_the_spare_claim() {
    let mut observed = moving();
    let retained = |observed: &Observed| {
        let mut storage = observed.status.storage.clone().unwrap();
        record_moves(observed, &mut storage);
        storage.recovery_claim_uid
    };
    assert_eq!(retained(&observed), None);

    let time = "1970-01-01T00:00:00Z";
    let plan = serde_json::json!({ "nonce": "n", "type": "NewEpoch", "summary": "", "proposedAt": time, "approvedAt": time });
    observed.status.remediation = Some(serde_json::from_value(plan).unwrap());
    assert_eq!(retained(&observed).as_deref(), Some("claim-3"));
}

#[test]
fn claim_of_a_recovery_outlasts_policy_delete() {
    let mut observed = formed(3, 4);
    members(&mut observed).pop();
    observed.pods.pop();
    observed.set = Some(set(3));
    observed.desired.reclaim_policy = ReclaimPolicy::Delete;
    check(&observed, &["DeleteClaim"], reason::READY);

    let mut storage = observed.status.storage.clone().unwrap_or_default();
    storage.recovery_claim_uid = Some("claim-3".to_owned());
    record_moves(&observed, &mut storage);
    observed.status.storage = Some(storage.clone());
    check(&observed, &[], reason::READY);

    observed.claims.pop();
    record_moves(&observed, &mut storage);
    assert_eq!(storage.recovery_claim_uid, None);
}
