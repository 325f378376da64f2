//! Tests of the planner: fences, and remediation plans that a person approves.
//!
//! A fenced member is excluded from Raft. An epoch is a generation of the store's history. The nonce of a plan
//! identifies it in its approval.

use reckon_crds::{MemberRole, MemberStatus, Progress, RemediationKind, condition};

use super::*;

fn node(observed: &mut Observed, ordinal: usize) -> &mut NodeView {
    observed.pods[ordinal].node.as_mut().unwrap()
}

/// Puts the status and all nodes of a store into an epoch.
fn in_epoch(epoch: u64, mut observed: Observed) -> Observed {
    observed.status.epoch = Some(epoch);
    for ordinal in 0..observed.pods.len() {
        let node = node(&mut observed, ordinal);
        node.epoch = epoch;
        node.membership_seen = LogId { log_term: 3, log_index: 42 };
        node.last_log = LogId { log_term: 3, log_index: 50 };
        node.next_position = 40;
        node.last_us = 1_764_000_000_000_000;
        node.whole_log = true;
    }
    observed
}

/// Fences the member of a pod. `leader_has_commits`: whether the leader's log has all that the member committed.
fn fenced(observed: &mut Observed, ordinal: usize, leader_has_commits: Option<bool>) {
    let node = node(observed, ordinal);
    let last_committed = node.last_log;
    let (nonce, reason) = ("n".to_owned(), "why".to_owned());
    node.fence = Some(FenceView { nonce, reason, last_committed, stale_volume: false });
    (node.ready, node.leader, node.leader_has_commits) = (false, false, leader_has_commits);
    observed.pods[ordinal].ready = false;
}

/// Removes the leader for so many seconds; the status still lists the members.
fn leaderless(observed: &mut Observed, seconds: i64) {
    let members = observed.membership.take().unwrap().members.into_iter();
    let known = members.map(|member| MemberStatus {
        node_id: member.node_id,
        name: member.name,
        role: MemberRole::Follower,
        ready: false,
        volume_id: Some(member.volume_id),
        kubernetes_node: None,
        version: None,
        away_since: None,
        scrubbed_at: None,
    });
    observed.status.members = known.collect();
    for pod in &mut observed.pods {
        pod.role_label = None;
        if let Some(node) = &mut pod.node {
            node.leader = false;
        }
    }
    let since = Timestamp::from_second(NOW - seconds).unwrap();
    observed.status.conditions = vec![crate::store::report::condition_since(
        &[],
        since,
        condition::QUORUM,
        "False",
        "NoQuorum",
        "",
    )];
}

/// Checks the planned actions, except labels, and the reported reason.
#[track_caller]
fn check_decision(observed: &Observed, actions: &[&str], reason: &str) -> Plan {
    let plan = plan(observed);
    let names = plan.actions.iter().map(Action::name).filter(|name| *name != "Label");
    assert_eq!(names.collect::<Vec<_>>(), actions, "{plan:#?}");
    assert_eq!(plan.verdict.reason, reason, "{plan:#?}");
    plan
}

#[test]
fn newer_epoch_is_recorded() {
    let mut observed = in_epoch(2, formed(3, 3));
    observed.status.epoch = Some(1);
    check_decision(&observed, &["LatchEpoch"], reason::REMEDIATING);
    observed.status.epoch = Some(2);
    check_decision(&observed, &[], reason::READY);
}

/// Puts the first member on a stale volume, from the time when it was the sole voter.
fn put_first_member_on_stale_volume(observed: &mut Observed) {
    let node = node(observed, 0);
    (node.leader, node.term, node.voters) = (true, 9, vec![1]);
    node.membership_seen = LogId { log_term: 1, log_index: 1 };
    node.last_log = LogId { log_term: 9, log_index: 12 };
    node.superseded_by = Some(LogId { log_term: 3, log_index: 42 });
}

#[test]
fn superseded_sole_voter_is_fenced_without_another_leader() {
    let mut observed = in_epoch(2, formed(3, 3));
    leaderless(&mut observed, 1);
    put_first_member_on_stale_volume(&mut observed);
    let plan = check_decision(&observed, &["Fence"], reason::REMEDIATING);
    let mut actions = plan.actions.iter();
    assert!(
        actions.any(|action| matches!(action, Action::Fence { pod, .. } if *pod == name(0))),
        "{plan:#?}"
    );
    assert_eq!(observed.leader(), None, "a superseded leader does not count");
}

#[test]
fn node_with_newer_membership_is_not_fenced() {
    let mut observed = in_epoch(2, formed(3, 3));
    members(&mut observed).remove(2);
    node(&mut observed, 2).membership_seen = LogId { log_term: 3, log_index: 43 };
    let plan = plan(&observed);
    assert!(plan.actions.iter().all(|action| action.name() != "Fence"), "{plan:#?}");
}

#[test]
fn recovery_prefers_current_volumes_over_higher_terms() {
    let mut observed = in_epoch(2, formed(3, 3));
    leaderless(&mut observed, 3_600);
    put_first_member_on_stale_volume(&mut observed);
    let is_stale = |action: &Action| matches!(action, Action::Fence { stale_volume: true, .. });
    assert!(plan(&observed).actions.iter().any(is_stale));
    fenced(&mut observed, 0, None);
    // A fenced member does not report a membership.
    let stale = node(&mut observed, 0);
    stale.fence.as_mut().unwrap().stale_volume = true;
    (stale.voters, stale.membership_seen, stale.superseded_by) = (vec![], LogId::default(), None);
    observed.pods[1].node = None;
    let plan = check_decision(&observed, &[], reason::APPROVAL_NEEDED);
    let proposed = plan.remediation.unwrap();
    assert_eq!(proposed.survivor.unwrap().pod, name(2));

    // The choice stays the same after the approval, when all members are fenced.
    observed.desired.approved_nonce = Some(proposed.nonce.clone());
    observed.status.remediation =
        check_decision(&observed, &["Approve"], reason::REMEDIATING).remediation;
    check_decision(&observed, &["Fence", "Fence"], reason::REMEDIATING);
    fenced(&mut observed, 2, None);
    for ordinal in [0, 2] {
        node(&mut observed, ordinal).fence.as_mut().unwrap().nonce.clone_from(&proposed.nonce);
    }
    let plan = check_decision(&observed, &["Recover"], reason::REMEDIATING);
    assert!(matches!(&plan.actions[..], [Action::Recover { pod, .. }] if *pod == name(2)));
}

#[test]
fn recovery_plan_waits_for_whole_log() {
    let mut observed = in_epoch(1, formed(3, 3));
    leaderless(&mut observed, 3_600);
    (observed.pods[0].node, observed.pods[2].node) = (None, None);
    node(&mut observed, 1).whole_log = false;
    check_decision(&observed, &[], reason::NO_QUORUM);
    node(&mut observed, 1).whole_log = true;
    check_decision(&observed, &[], reason::APPROVAL_NEEDED);
}

#[test]
fn divergent_member_is_fenced_under_a_leader() {
    let foreign = |observed: &mut Observed| node(observed, 2).cluster_id = "other".to_owned();
    let of_an_old_epoch = |observed: &mut Observed| node(observed, 2).epoch = 1;
    let alone_by_an_old_membership = |observed: &mut Observed| {
        let node = node(observed, 2);
        (node.leader, node.term, node.voters) = (true, 9, vec![3]);
        node.membership_seen = LogId { log_term: 1, log_index: 1 };
    };
    let of_other_contents = |observed: &mut Observed| {
        let (result, message) = (Consistency::SplitBrain, String::new());
        observed.checked = Some(Checked { result, message, diverged: vec![3] });
    };
    let removed = |observed: &mut Observed| {
        members(observed).remove(2);
    };
    let cases: [&dyn Fn(&mut Observed); 5] =
        [&foreign, &of_an_old_epoch, &alone_by_an_old_membership, &of_other_contents, &removed];
    for change in cases {
        let mut observed = in_epoch(2, formed(3, 3));
        change(&mut observed);
        let plan = check_decision(&observed, &["Fence"], reason::REMEDIATING);
        let fence = plan.actions.iter().find(|action| action.name() == "Fence").unwrap();
        assert!(matches!(fence, Action::Fence { pod, .. } if *pod == name(2)), "{fence:?}");
        assert_eq!(plan.verdict.quorum, Some(true));
        assert_eq!(plan, super::super::plan(&observed), "equal facts give an equal nonce");
    }
}

#[test]
fn members_of_a_healthy_store_are_not_fenced() {
    // A deposed leader with the current membership has not learnt of the new leader yet.
    let mut observed = in_epoch(2, formed(3, 3));
    (node(&mut observed, 2).leader, node(&mut observed, 2).term) = (true, 2);
    check_decision(&observed, &[], reason::READY);
    // A node that has just joined is not a member yet, and its log is empty.
    let mut observed = in_epoch(2, formed(3, 3));
    members(&mut observed).remove(2);
    node(&mut observed, 2).last_log = LogId::default();
    check_decision(&observed, &["LockOperation"], reason::SCALING_UP);
    // The leader itself diverges, or the other voters are no quorum without the divergent member.
    let mut observed = in_epoch(2, formed(3, 3));
    let checked =
        |diverged| Checked { result: Consistency::SplitBrain, message: String::new(), diverged };
    observed.checked = Some(checked(vec![1]));
    check_decision(&observed, &[], reason::SPLIT_BRAIN);
    observed.checked = Some(checked(vec![3]));
    observed.pods[1].ready = false;
    check_decision(&observed, &[], reason::SPLIT_BRAIN);
}

#[test]
fn redundant_data_is_set_aside_without_approval() {
    let mut observed = in_epoch(2, formed(3, 3));
    fenced(&mut observed, 2, Some(true));
    let plan = check_decision(&observed, &["SetAside"], reason::REMEDIATING);
    assert_eq!(plan.remediation, None);
}

#[test]
fn possibly_unique_data_needs_an_exact_approval() {
    for leader_has_commits in [Some(false), None] {
        let mut observed = in_epoch(2, formed(3, 3));
        fenced(&mut observed, 2, leader_has_commits);
        let plan = check_decision(&observed, &[], reason::APPROVAL_NEEDED);
        let shown = plan.remediation.unwrap();
        assert_eq!((shown.kind, shown.survivor.is_some()), (RemediationKind::SetAside, false));
        assert_eq!(shown.given_up[0].next_position, Some(40));
        assert!(plan.verdict.message.contains(&shown.nonce), "{}", plan.verdict.message);

        observed.desired.approved_nonce = Some("another".to_owned());
        check_decision(&observed, &[], reason::APPROVAL_NEEDED);
        observed.desired.approved_nonce = Some(shown.nonce.clone());
        let plan = check_decision(&observed, &["Approve"], reason::REMEDIATING);
        // The member has more events than when it was approved: that needs another approval.
        let mut changed = observed.clone();
        node(&mut changed, 2).next_position = 41;
        check_decision(&changed, &[], reason::APPROVAL_NEEDED);

        observed.status.remediation = plan.remediation;
        check_decision(&observed, &["SetAside"], reason::REMEDIATING);
        let mut restarting = observed.clone();
        restarting.pods[2].node = None;
        check_decision(&restarting, &[], reason::REMEDIATING);
        observed.pods[2].node = Some(NodeView { volume_id: "new".to_owned(), ..empty_node(2) });
        check_decision(&observed, &["CompleteRemediation"], reason::REMEDIATING);
    }
}

#[test]
fn recovery_plan_names_survivor_and_loss() {
    let mut observed = in_epoch(1, formed(3, 3));
    node(&mut observed, 0).last_log = LogId { log_term: 2, log_index: 70 };
    observed.pods[2].node = None;
    let seen_at = Time(Timestamp::from_second(NOW - 400).unwrap());
    observed.status.progress = Some(Progress { next_position: 43, seen_at });
    leaderless(&mut observed, 301);
    // Two of three voters answer: they can elect a leader.
    check_decision(&observed, &[], reason::NO_QUORUM);
    observed.pods[0].node = None;
    let plan = check_decision(&observed, &[], reason::APPROVAL_NEEDED);
    let shown = plan.remediation.unwrap();
    assert_eq!(shown.kind, RemediationKind::NewEpoch);
    let survivor = shown.survivor.unwrap();
    assert_eq!((survivor.node_id, survivor.next_position), (2, Some(40)));
    assert_eq!(shown.given_up.iter().map(|held| held.node_id).collect::<Vec<_>>(), [1, 3]);
    assert!(shown.summary.contains("positions 40 to 42 are lost"), "{}", shown.summary);
    assert!(shown.summary.contains("If enough of them come back"), "{}", shown.summary);
    assert_eq!((plan.verdict.outcome, plan.verdict.quorum), (Outcome::Stalled, Some(false)));

    let mut observed = read_replicas::with_replicas(Some(2), observed);
    let replica = observed.read_replicas.pods[1].node.as_mut().unwrap();
    (replica.epoch, replica.next_position) = (observed.status.epoch.unwrap(), 45);
    let summary = super::plan(&observed).remediation.unwrap().summary;
    assert!(
        summary.contains("orders-read-1 has the lost events at positions 40 to 44"),
        "{summary}"
    );
}

#[test]
fn fenced_voters_do_not_count_for_the_quorum() {
    let mut observed = in_epoch(1, formed(3, 3));
    leaderless(&mut observed, 301);
    fenced(&mut observed, 0, None);
    // The two other voters can elect a leader.
    check_decision(&observed, &[], reason::NO_QUORUM);
    fenced(&mut observed, 2, None);
    let plan = check_decision(&observed, &[], reason::APPROVAL_NEEDED);
    let summary = plan.remediation.unwrap().summary;
    let expected = "1 of 3 voters are available, 2 are needed (fenced members: 1, 3)";
    assert!(summary.contains(expected), "{summary}");
}

#[test]
fn abstaining_member_counts_for_no_quorum() {
    let mut observed = in_epoch(1, formed(3, 3));
    leaderless(&mut observed, 300);
    observed.pods[2].node = None;
    node(&mut observed, 1).abstains = true;
    let plan = check_decision(&observed, &[], reason::APPROVAL_NEEDED);
    assert!(plan.remediation.unwrap().summary.contains("damaged or copied volume"));
}

#[test]
fn recovery_plan_waits_for_the_grace_period() {
    let gone = |seconds| {
        let mut observed = in_epoch(1, formed(3, 3));
        leaderless(&mut observed, seconds);
        (observed.pods[0].node, observed.pods[2].node) = (None, None);
        observed
    };
    check_decision(&gone(299), &[], reason::NO_QUORUM);
    check_decision(&gone(300), &[], reason::APPROVAL_NEEDED);
    // If the volumes of a majority were replaced, the quorum cannot come back, and only an election is waited for.
    let emptied = |seconds| {
        let mut observed = gone(seconds);
        for ordinal in [0, 2] {
            let empty = NodeView { volume_id: "new".to_owned(), ..NodeView::default() };
            observed.pods[ordinal].node = Some(empty);
        }
        observed
    };
    check_decision(&emptied(9), &[], reason::NO_QUORUM);
    let plan = check_decision(&emptied(10), &[], reason::APPROVAL_NEEDED);
    assert!(!plan.remediation.unwrap().summary.contains("come back"));
    // Just created or resumed from hibernation: the time without a leader is unknown.
    let mut observed = gone(300);
    observed.status.conditions.clear();
    check_decision(&observed, &[], reason::NO_QUORUM);
}

#[test]
fn approved_recovery_keeps_the_most_advanced_member() {
    let mut observed = in_epoch(1, formed(5, 5));
    leaderless(&mut observed, 301);
    for ordinal in [0, 1, 2] {
        observed.pods[ordinal].node = None;
    }
    node(&mut observed, 4).last_log = LogId { log_term: 3, log_index: 51 };
    let shown = plan(&observed).remediation.unwrap();
    observed.desired.approved_nonce = Some(shown.nonce.clone());
    observed.status.remediation =
        check_decision(&observed, &["Approve"], reason::REMEDIATING).remediation;
    // An approved plan is carried out even if the specification changes.
    observed.desired.approved_nonce = None;
    check_decision(&observed, &["Fence", "Fence"], reason::REMEDIATING);
    for ordinal in [3, 4] {
        fenced(&mut observed, ordinal, None);
        node(&mut observed, ordinal).fence.as_mut().unwrap().nonce.clone_from(&shown.nonce);
    }
    let mut restarting = observed.clone();
    restarting.pods[4].node = None;
    check_decision(&restarting, &[], reason::REMEDIATING);
    let plan = check_decision(&observed, &["Recover"], reason::REMEDIATING);
    assert!(matches!(&plan.actions[..], [Action::Recover { pod, .. }] if *pod == name(4)));

    let recovered = node(&mut observed, 4);
    (recovered.fence, recovered.epoch) = (None, 2);
    recovered.recovery = Some(shown.nonce);
    let plan = check_decision(&observed, &["SetAside"], reason::REMEDIATING);
    assert!(matches!(&plan.actions[..], [Action::SetAside { pod, .. }] if *pod == name(3)));
    observed.pods[3].node = None;
    check_decision(&observed, &["CompleteRemediation"], reason::REMEDIATING);
}
