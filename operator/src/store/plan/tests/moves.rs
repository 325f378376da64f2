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
fn member_stays_if_its_replacement_cannot_work() {
    let mut observed = moving();
    for pod in &mut observed.pods[..3] {
        pod.revision = Some("old".to_owned());
        pod.obstacle = Some(Obstacle::Lasting("Secret keys does not exist".to_owned()));
    }
    check(&observed, &[], reason::REPLACEMENT_REFUSED);
}
