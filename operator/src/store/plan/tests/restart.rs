//! Tests of the planner: replacement of outdated pods, and the leader label.

use super::*;
use crate::store::turns;

#[test]
fn outdated_followers_are_replaced_before_the_leader() {
    let mut observed = formed(3, 3);
    for pod in &mut observed.pods {
        pod.revision = Some("old".to_owned());
    }
    check(&observed, &["LockOperation"], reason::ROLLING_UPDATE);
    let observed = with_recorded_operation(observed);
    let plan = check(&observed, &["RestartPod"], reason::ROLLING_UPDATE);
    assert!(matches!(&plan.actions[0], Action::RestartPod { pod, .. } if *pod == name(2)));
}

#[test]
fn store_is_upgraded_after_the_previous_one() {
    let mut observed = formed(3, 3);
    for pod in &mut observed.pods {
        pod.revision = Some("old".to_owned());
    }
    assert!(!follows_operator(&observed));
    observed.desired.image = "mirror/node:2".to_owned();
    assert!(follows_operator(&observed));
    observed.set.as_mut().unwrap().image = Some("node:2".to_owned());
    observed.upgraded_first = Some("shop/others".to_owned());
    let plan = check(&observed, &[], reason::READY);
    assert!(plan.verdict.message.contains("shop/others"), "{plan:#?}");
    observed.upgraded_first = None;
    check(&observed, &["LockOperation"], reason::ROLLING_UPDATE);
}

#[test]
fn turn_lasts_until_all_pods_are_ready() {
    let needed = |has_turn, observed: &Observed| {
        turns::is_needed(has_turn, observed, &plan(observed).verdict)
    };
    let mut observed = formed(1, 1);
    observed.desired.image_of_operator = true;
    assert!(!needed(false, &observed) && !needed(true, &observed));
    // The only pod runs the new image and does not start, so the store has no leader.
    observed.pods[0].ready = false;
    observed.pods[0].node = None;
    assert!(needed(true, &observed));
    assert!(!needed(false, &observed), "another cause does not block upgrades");
}

#[test]
fn leader_transfers_leadership_before_replacement() {
    let mut observed = formed(3, 3);
    observed.pods[0].revision = Some("old".to_owned());
    check(&with_recorded_operation(observed), &["TransferLeader"], reason::ROLLING_UPDATE);
    // A sole voter has no other member to transfer leadership to.
    let mut observed = formed(1, 1);
    observed.pods[0].revision = Some("old".to_owned());
    check(&with_recorded_operation(observed), &["RestartPod"], reason::ROLLING_UPDATE);
}

#[test]
fn no_pod_is_replaced_while_another_is_down() {
    let mut observed = formed(3, 3);
    observed.pods[1].revision = Some("old".to_owned());
    down(&mut observed, 2);
    check(&observed, &[], reason::ROLLING_UPDATE);
}

#[test]
fn rollout_waits_for_the_readiness_of_pods() {
    let mut observed = formed(3, 3);
    observed.pods[1].revision = Some("old".to_owned());
    observed.pods[2].ready = false;
    check(&observed, &[], reason::MEMBERS_UNREADY);
    // A revert replaces the pod that is not ready.
    observed.pods[2].revision = Some("old".to_owned());
    let plan = check(&with_recorded_operation(observed), &["RestartPod"], reason::ROLLING_UPDATE);
    assert!(matches!(&plan.actions[0], Action::RestartPod { pod, .. } if *pod == name(2)));
}

#[test]
fn refused_objects_keep_ready_pods() {
    let mut observed = formed(3, 3);
    let restart = Action::RestartPod { pod: name(2), uid: "pod-2".to_owned() };
    let mut failures = Failures::default();
    failures.add(Duty::Backups);
    assert!(failures.allow(&restart, &observed));
    assert!(!failures.allow(&Action::RaiseFeatureLevel { to: 9 }, &observed));
    failures.add(Duty::Objects);
    assert!(!failures.allow(&restart, &observed));
    down(&mut observed, 2);
    assert!(failures.allow(&restart, &observed));
}

#[test]
fn store_without_leader_quotes_kubernetes() {
    let mut observed = formed(1, 1);
    down(&mut observed, 0);
    observed.membership = None;
    observed.pods[0].start_problem = Some("Unschedulable: no node matches".to_owned());
    assert!(plan(&observed).verdict.message.ends_with("orders-0: Unschedulable: no node matches."));
    observed.pods.clear();
    observed.set.as_mut().unwrap().pod_refusal = Some("exceeded quota".to_owned());
    assert!(plan(&observed).verdict.message.ends_with("this refusal: exceeded quota."));
}

#[test]
fn rollout_stops_after_one_broken_pod() {
    let mut observed = formed(3, 3);
    for ordinal in [0, 1] {
        observed.pods[ordinal].revision = Some("old".to_owned());
    }
    down(&mut observed, 2);
    check(&observed, &[], reason::ROLLING_UPDATE);
    observed.pods[2].start_problem = Some("ImagePullBackOff: no such image".to_owned());
    let plan = check(&observed, &[], reason::ROLLOUT_PAUSED);
    assert_eq!(plan.verdict.outcome, Outcome::Stalled);
    assert!(plan.verdict.message.contains("orders-2: ImagePullBackOff"), "{plan:#?}");
    // Another template replaces the broken pod.
    observed.set.as_mut().unwrap().update_revision = Some("newer".to_owned());
    check(&observed, &["RestartPod"], reason::ROLLOUT_PAUSED);
}

#[test]
fn unschedulable_member_is_reported_with_its_cause() {
    let mut observed = formed(3, 3);
    down(&mut observed, 1);
    observed.pods[1].start_problem = Some("Unschedulable: no room".to_owned());
    let plan = check(&observed, &[], reason::MEMBERS_UNREADY);
    assert!(plan.verdict.message.ends_with("orders-1: Unschedulable: no room."), "{plan:#?}");
}

#[test]
fn broken_pod_of_old_template_is_replaced() {
    let mut observed = formed(3, 3);
    down(&mut observed, 2);
    observed.pods[2].revision = Some("broken".to_owned());
    check(&observed, &["RestartPod"], reason::ROLLING_UPDATE);
    // This also holds without a leader.
    observed.membership = None;
    for pod in &mut observed.pods {
        pod.role_label = None;
        if let Some(node) = &mut pod.node {
            node.leader = false;
        }
    }
    check(&observed, &["RestartPod"], reason::NO_QUORUM);
}

#[test]
fn leader_label_follows_the_highest_term() {
    let mut observed = formed(3, 3);
    let second = observed.pods[1].node.as_mut().unwrap();
    second.leader = true;
    second.term = 4;
    observed.membership.as_mut().unwrap().leader_id = 2;
    let plan = plan(&observed);
    let labels: Vec<(&str, Role)> = plan
        .actions
        .iter()
        .filter_map(|action| match action {
            Action::Label { pod, role, .. } => Some((pod.as_str(), *role)),
            _ => None,
        })
        .collect();
    // The old leader loses the label before the new one gets it.
    assert_eq!(labels, [("orders-0", Role::Follower), ("orders-1", Role::Leader)]);
}

#[test]
fn unreachable_leader_keeps_its_label_until_next_election() {
    let mut observed = formed(3, 3);
    down(&mut observed, 0);
    observed.membership = None;
    check(&observed, &[], reason::NO_QUORUM);
    observed.pods[2].node.as_mut().unwrap().leader = true;
    let plan = plan(&observed);
    assert_eq!(plan.actions.len(), 2, "{plan:?}");
}

#[test]
fn message_counts_absent_learners_as_members() {
    let mut observed = formed(3, 3);
    let learner = Member { last_ack_age_ms: Some(60_000), ..member(2, 9, false) };
    members(&mut observed).push(learner);
    let message = plan(&observed).verdict.message;
    assert!(message.starts_with("Waiting for 1 of 4 members: orders-2."), "{message}");
}

#[test]
fn rollout_stays_paused_between_two_crashes() {
    let mut observed = formed(3, 3);
    observed.pods[0].revision = Some("old".to_owned());
    down(&mut observed, 2);
    observed.pods[2].last_error = Some("limit: unknown key".to_owned());
    let verdict = plan(&observed).verdict;
    assert_eq!(verdict.reason, reason::ROLLOUT_PAUSED);
    assert!(
        verdict
            .message
            .ends_with("replaced. The node of pod orders-2 has ended: limit: unknown key.")
    );
}
