//! Tests of the planner: replacement of members with lost volumes.

use super::*;

/// A store whose member 3 has been away for an hour, on a lost volume.
fn with_lost_volume() -> Observed {
    let mut observed = formed(3, 3);
    down(&mut observed, 2);
    observed.claims[2].lost = true;
    observed.desired.replace_after = Some(SignedDuration::from_mins(30));
    observed.status.members = crate::store::report::members(&observed);
    away_for(&mut observed, 3_600);
    observed
}

fn away_for(observed: &mut Observed, seconds: i64) {
    let since = Timestamp::from_second(NOW - seconds).unwrap();
    observed.status.members[2].away_since = Some(Time(since));
}

#[test]
fn lost_member_is_removed_before_claim_and_pod() {
    let observed = with_lost_volume();
    check(&observed, &["LockOperation"], reason::REPLACING_MEMBER);
    let mut observed = with_recorded_operation(observed);
    let operation = observed.status.operation.clone().unwrap();
    assert_eq!((operation.kind, operation.node_id), (OperationKind::ReplaceMember, Some(3)));
    let plan = check(&observed, &["Remove"], reason::REPLACING_MEMBER);
    assert!(matches!(&plan.actions[0], Action::Remove { node_id: 3, .. }), "{plan:#?}");
    assert_eq!(plan.shape.unwrap().replicas, 3, "the pod of the lost member is kept");

    members(&mut observed).pop();
    let mut observed = with_recorded_operation(observed);
    check(&observed, &["DeleteClaim"], reason::WAITING_FOR_PODS);
    // The claim is kept if a node answers from its volume again.
    let mut back = observed.clone();
    back.pods[2].node = Some(empty_node(2));
    back.pods[2].role_label = Some("none".to_owned());
    check(&back, &["Join"], reason::SCALING_UP);
    // The claim exists as long as a scheduled pod uses it.
    observed.claims[2].deleting = true;
    let plan = check(&observed, &["RestartPod"], reason::WAITING_FOR_PODS);
    assert!(matches!(&plan.actions[0], Action::RestartPod { pod, .. } if *pod == name(2)));
    observed.pods[2].machine = None;
    check(&observed, &[], reason::WAITING_FOR_PODS);
    // A pod without a claim never starts. The next pod gets a claim.
    observed.claims.pop();
    check(&observed, &["RestartPod"], reason::WAITING_FOR_PODS);
    observed.claims.push(claim(2));
    observed.pods[2].node = Some(NodeView { volume_id: "fresh".to_owned(), ..empty_node(2) });
    observed.pods[2].role_label = Some("none".to_owned());
    check(&observed, &["Join"], reason::SCALING_UP);
}

#[test]
fn member_is_replaced_only_with_replace_after() {
    let kept = |change: &dyn Fn(&mut Observed)| {
        let mut observed = with_lost_volume();
        change(&mut observed);
        check(&observed, &[], reason::MEMBERS_UNREADY)
    };
    let plan = kept(&|observed| observed.desired.replace_after = None);
    assert!(plan.verdict.message.contains("delete its claim and its pod"), "{plan:#?}");
    kept(&|observed| away_for(observed, 1_799));
    kept(&|observed| observed.status.members.clear());
    kept(&|observed| observed.claims[2].lost = false);
    // A member that is up is never replaced, whatever the state of its claim.
    let mut observed = formed(3, 3);
    observed.claims[2].lost = true;
    observed.desired.replace_after = Some(SignedDuration::from_mins(30));
    check(&observed, &[], reason::READY);
}

#[test]
fn lost_member_stays_if_removal_loses_quorum() {
    let mut observed = with_lost_volume();
    down(&mut observed, 1);
    let observed = with_recorded_operation(observed);
    let plan = check(&observed, &[], reason::SCALE_REFUSED);
    assert!(plan.verdict.message.contains("lose its quorum"), "{plan:#?}");
}

#[test]
fn absence_is_measured_only_with_a_leader() {
    let mut observed = formed(3, 3);
    let away = |observed: &Observed| crate::store::report::members(observed)[2].away_since.clone();
    assert_eq!(away(&observed), None);
    down(&mut observed, 2);
    let since = away(&observed);
    assert_eq!(since, Some(Time(Timestamp::from_second(NOW).unwrap())));
    observed.status.members = crate::store::report::members(&observed);
    observed.now = Timestamp::from_second(NOW + 60).unwrap();
    assert_eq!(away(&observed), since, "the start of the absence is kept");
    let membership = observed.membership.take();
    assert_eq!(away(&observed), None, "without a leader the absence is unknown");
    observed.status.members = crate::store::report::members(&observed);
    observed.membership = membership;
    assert_eq!(
        away(&observed),
        Some(Time(observed.now)),
        "the absence starts again with the next leader"
    );
}
