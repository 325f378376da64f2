//! A standby, its promotion, and the store that it replaces.

use reckon_api::v1;
use reckon_crds::StandbySpec;

use super::*;

const NOW_US: u64 = NOW as u64 * 1_000_000;

/// A standby whose first `following` pods have the position 7.
fn standby(following: usize) -> Observed {
    let mut observed = created(3);
    observed.desired.restore_from =
        serde_json::from_value(serde_json::json!({ "url": "s3://old" })).unwrap();
    observed.desired.standby = Some(StandbySpec::default());
    for (index, pod) in observed.pods.iter_mut().enumerate() {
        pod.role_label = Some("none".to_owned());
        pod.node.as_mut().unwrap().standby = (index < following).then(|| v1::StandbyStatus {
            cluster_id: UID.to_owned(),
            point_id: "point".to_owned(),
            position: 7,
            source_seen_us: NOW_US,
            ..Default::default()
        });
    }
    observed
}

fn report(observed: &mut Observed, ordinal: usize) -> &mut v1::StandbyStatus {
    observed.pods[ordinal].node.as_mut().unwrap().standby.as_mut().unwrap()
}

/// Pod 1 is ahead, and is recorded as the founder.
fn promoted() -> Observed {
    let mut observed = standby(3);
    observed.desired.standby = Some(StandbySpec { promote: true, approve_loss: None });
    report(&mut observed, 1).position = 8;
    let plan = check(&observed, &["RecordIntent"], reason::PROMOTING);
    let Some(Action::RecordIntent(intent)) = plan.actions.first() else { panic!("{plan:?}") };
    assert_eq!(intent.pod, name(1));
    observed.status.initialisation = Some(intent.clone());
    observed
}

#[test]
fn standby_on_used_claims_gets_no_pods() {
    let mut observed = standby(0);
    observed.claims[1].had_store = true;
    let plan = check(&observed, &[], reason::VOLUMES_NOT_EMPTY);
    assert_eq!(plan.shape, None);
    assert!(plan.verdict.message.contains("data-orders-1"), "{plan:#?}");
}

#[test]
fn each_pod_follows_and_none_is_restored() {
    let mut observed = standby(1);
    let plan = check(&observed, &["Follow"], reason::RESTORING);
    assert!(matches!(&plan.actions[0], Action::Follow { pod, .. } if *pod == name(1)));
    let failure = Failure { message: "no backups".to_owned(), retryable: false };
    observed.job = Some(Job {
        kind: JobKind::Restore,
        url: "s3://old".to_owned(),
        pod: name(1),
        volume_id: Some("volume-1".to_owned()),
        started_at: observed.now,
        progress: String::new(),
        attempts: 1,
        ended: Some(Ended { at: observed.now, outcome: Err(failure) }),
    });
    assert_eq!(check(&observed, &[], reason::STANDBY_FAILS).verdict.outcome, Outcome::Stalled);
    observed.now += SignedDuration::from_secs(10);
    check(&observed, &["Follow"], reason::STANDBY_FAILS);

    let plan = check(&standby(3), &[], reason::STANDBY);
    assert_eq!((plan.verdict.outcome, plan.shape.unwrap().available_min), (Outcome::Settled, 0));
}

#[test]
fn standby_is_ready_only_while_it_protects() {
    let cases: [(fn(&mut Observed), _); 6] = [
        (|it| report(it, 2).error = "403".to_owned(), reason::STANDBY_FAILS),
        (|it| report(it, 2).point_id.clear(), reason::RESTORING),
        (|it| report(it, 2).lag_ms = 60_001, reason::STANDBY_LAGS),
        (|it| it.pods[2].node = None, reason::WAITING_FOR_PODS),
        (|it| it.now += SignedDuration::from_secs(180), reason::STANDBY),
        (|it| it.now += SignedDuration::from_secs(181), reason::SOURCE_SILENT),
    ];
    for (change, expected) in cases {
        let mut observed = standby(3);
        change(&mut observed);
        check(&observed, &[], expected);
    }
}

#[test]
fn outdated_pods_are_replaced_one_by_one() {
    let mut observed = standby(3);
    observed.pods.iter_mut().for_each(|pod| pod.revision = Some("old".to_owned()));
    check(&observed, &["RestartPod"], reason::ROLLING_UPDATE);
    observed.pods[2].deleting = true;
    check(&observed, &[], reason::WAITING_FOR_PODS);
    observed.pods[2] = standby(3).pods.remove(2);
    report(&mut observed, 2).error = "403".to_owned();
    check(&observed, &[], reason::STANDBY_FAILS);
    observed.pods[0].node = None;
    check(&observed, &[], reason::STANDBY_FAILS);
    observed.pods[0].start_problem = Some("CrashLoopBackOff".to_owned());
    check(&observed, &["RestartPod"], reason::STANDBY_FAILS);
}

#[test]
fn pod_that_stays_absent_stalls_the_standby() {
    let mut observed = standby(3);
    observed.pods[2].node = None;
    observed.claims[2].made_for = Some("an earlier standby".to_owned());
    let unready = serde_json::json!([{
        "type": "Ready", "status": "False", "reason": reason::WAITING_FOR_PODS, "message": "", "lastTransitionTime": observed.now,
    }]);
    observed.status.conditions = serde_json::from_value(unready).unwrap();
    for outcome in [Outcome::Working, Outcome::Stalled] {
        observed.now += SignedDuration::from_mins(6);
        assert_eq!(check(&observed, &[], reason::WAITING_FOR_PODS).verdict.outcome, outcome);
    }
    let changes: [fn(&mut Observed); 2] = [
        |it| it.pods[2].created_at = Some(it.now),
        |it| it.status.conditions[0].reason = reason::RESTORING.to_owned(),
    ];
    for change in changes {
        let mut observed = observed.clone();
        change(&mut observed);
        assert_eq!(
            check(&observed, &[], reason::WAITING_FOR_PODS).verdict.outcome,
            Outcome::Working
        );
    }
}

#[test]
fn stale_pod_without_an_error_is_not_promoted() {
    let mut observed = standby(2);
    observed.pods[2].node = None;
    observed.desired.standby.as_mut().unwrap().promote = true;
    report(&mut observed, 0).lag_ms = 60_001;
    let ahead = report(&mut observed, 1);
    (ahead.position, ahead.error) = (8, "timeout".to_owned());
    let plan = check(&observed, &["RecordIntent"], reason::PROMOTING);
    assert!(matches!(&plan.actions[0], Action::RecordIntent(intent) if intent.pod == name(1)));
}

#[test]
fn stuck_founder_gets_the_new_specification() {
    let mut observed = promoted();
    observed.pods[1].revision = Some("old".to_owned());
    check(&observed, &["PromoteStandby"], reason::PROMOTING);
    report(&mut observed, 1).error = "403".to_owned();
    check(&observed, &["RestartPod"], reason::ROLLING_UPDATE);
    observed.desired.standby.as_mut().unwrap().approve_loss = Some("abc".to_owned());
    check(&observed, &["PromoteStandby"], reason::PROMOTING);
}

#[test]
fn end_of_a_lag_is_shown_at_once() {
    let mut observed = standby(3);
    for (lag_ms, shown_seconds) in [(123_000, 123), (1_000, 1), (2_000, 1)] {
        (0..3).for_each(|ordinal| report(&mut observed, ordinal).lag_ms = lag_ms);
        observed.status.standby = standby_status(&observed);
        assert_eq!(observed.status.standby.as_ref().unwrap().lag_seconds, shown_seconds);
    }
}

#[test]
fn loss_waits_for_its_approval() {
    let mut observed = promoted();
    check(&observed, &["PromoteStandby"], reason::PROMOTING);
    let offer = v1::PromotionStatus {
        is_announced: true,
        loss_nonce: "abc".to_owned(),
        ..Default::default()
    };
    observed.status.standby = standby_status(&observed);
    report(&mut observed, 1).promotion = Some(offer);
    let message = check(&observed, &[], reason::LOSS_NOT_APPROVED).verdict.message;
    assert!(
        message.ends_with("from position 8 on, set spec.standby.approveLoss to abc."),
        "{message}"
    );
    assert_eq!(standby_status(&observed).unwrap().loss_nonce.as_deref(), Some("abc"));

    observed.desired.standby.as_mut().unwrap().approve_loss = Some("abc".to_owned());
    check(&observed, &["PromoteStandby"], reason::PROMOTING);
    report(&mut observed, 1).promotion.as_mut().unwrap().approved_nonce = "abc".to_owned();
    check(&observed, &[], reason::PROMOTING);
    observed.pods[1].node = Some(NodeView { activated: false, ..member_node(1, 1) });
    check(&observed, &["Latch"], reason::INITIALISING);
}

#[test]
fn founder_changes_only_with_its_volume() {
    let mut observed = promoted();
    observed.pods[1].node = None;
    check(&observed, &[], reason::PROMOTING);
    observed.claims[1].uid = "another".to_owned();
    let plan = check(&observed, &["RecordIntent"], reason::PROMOTING);
    assert!(matches!(&plan.actions[0], Action::RecordIntent(intent) if intent.pod == name(0)));
}

#[test]
fn closed_store_is_stalled() {
    let mut observed = formed(3, 3);
    observed.pods.iter_mut().for_each(|pod| pod.node.as_mut().unwrap().replaced = true);
    let verdict = check(&observed, &[], reason::REPLACED).verdict;
    assert_eq!((verdict.outcome, verdict.quorum), (Outcome::Stalled, Some(true)));
}
