//! Tests of the planner: claims that get no volume.

use super::*;

/// Makes the claim of a pod pending for this many seconds.
fn make_pending(observed: &mut Observed, ordinal: usize, class: ClaimClass, age_s: i64) {
    let created_at = Timestamp::from_second(NOW - age_s).ok();
    observed.claims[ordinal].pending = Some(PendingClaim { created_at, class });
    observed.claims[ordinal].capacity_bytes = 0;
    let pod = &mut observed.pods[ordinal];
    (pod.node, pod.ready) = (None, false);
}

fn new_store(class: ClaimClass, age_s: i64) -> Observed {
    let mut observed = created(1);
    make_pending(&mut observed, 0, class, age_s);
    observed
}

fn missing() -> ClaimClass {
    ClaimClass::Missing("fast".to_owned())
}

fn found() -> ClaimClass {
    ClaimClass::Found { name: "fast".to_owned(), provisioner: "example.com/disks".to_owned() }
}

#[test]
fn pending_claim_stalls_after_its_timeout() {
    for (class, timeout_s, expected, cause) in [
        (missing(), 30, reason::CLASS_MISSING, "class fast does not exist"),
        (ClaimClass::Unset, 30, reason::NO_DEFAULT_CLASS, "no default class"),
        (found(), 300, reason::NOT_PROVISIONED, "provisioner example.com/disks"),
        (ClaimClass::Unread("fast".to_owned()), 300, reason::NOT_PROVISIONED, "cannot check"),
        (ClaimClass::Static, 300, reason::NOT_PROVISIONED, "matching PersistentVolume"),
    ] {
        let early = plan(&new_store(class.clone(), timeout_s - 1));
        assert_eq!(early.verdict.outcome, Outcome::Working, "{class:?}");
        assert_eq!(early.storage.reason, reason::VOLUMES_PENDING);
        let late = plan(&new_store(class, timeout_s));
        assert_eq!((late.verdict.outcome, late.verdict.reason), (Outcome::Stalled, expected));
        assert_eq!((late.storage.status, late.storage.reason), (Some(false), expected));
        assert_eq!((late.shape, late.actions), (early.shape, early.actions));
        for message in [early.verdict.message, late.verdict.message] {
            assert!(message.contains("data-orders-0") && message.contains(cause), "{message}");
        }
    }
}

#[test]
fn timeout_begins_again_with_a_new_pod() {
    let mut observed = new_store(found(), 3_600);
    observed.pods[0].created_at = Some(observed.now);
    assert_eq!(plan(&observed).storage.reason, reason::VOLUMES_PENDING);
}

#[test]
fn pending_claim_names_its_unschedulable_pod() {
    let mut observed = new_store(found(), 1);
    observed.pods[0].start_problem = Some("Unschedulable: too few zones.".to_owned());
    let message = plan(&observed).verdict.message;
    assert!(message.ends_with("Pod orders-0: Unschedulable: too few zones."), "{message}");
}

#[test]
fn missing_class_is_named_with_its_field() {
    assert!(
        plan(&new_store(missing(), 60))
            .verdict
            .message
            .contains("correct spec.storage.storageClassName")
    );
    let mut observed = formed(3, 1);
    make_pending(&mut observed, 1, missing(), 1);
    make_pending(&mut observed, 2, missing(), 60);
    let verdict = plan(&with_recorded_operation(observed)).verdict;
    assert_eq!((verdict.reason, verdict.quorum), (reason::CLASS_MISSING, Some(true)));
    assert!(verdict.message.contains("data-orders-2") && !verdict.message.contains("delete"));
}

#[test]
fn lost_quorum_precedes_a_pending_claim() {
    let mut observed = formed(3, 3);
    make_pending(&mut observed, 0, missing(), 60);
    down(&mut observed, 1);
    observed.membership = None;
    let plan = plan(&observed);
    assert_eq!(plan.verdict.reason, reason::NO_QUORUM);
    assert_eq!(plan.storage.reason, reason::CLASS_MISSING);
}

#[test]
fn unused_pending_claim_neither_grows_nor_stalls() {
    let mut observed = formed(3, 3);
    let pending = Some(PendingClaim { created_at: Some(Timestamp::UNIX_EPOCH), class: missing() });
    observed.claims.push(ClaimView { pending, requested_bytes: 50, capacity_bytes: 0, ..claim(3) });
    assert_eq!(check(&observed, &[], reason::READY).storage.status, Some(true));
}

#[test]
fn new_store_waits_for_three_placed_pods() {
    for (replicas, expected) in [(3, reason::WAITING_FOR_PODS), (5, reason::INITIALISING)] {
        let [mut pending, mut unschedulable, mut absent] = [(); 3].map(|()| created(replicas));
        make_pending(&mut pending, 2, found(), 1);
        unschedulable.pods[2].start_problem = Some("Unschedulable: too few zones.".to_owned());
        unschedulable.pods[2].machine = None;
        absent.pods.pop();
        for observed in [pending, unschedulable, absent] {
            let Plan { verdict, actions, .. } = plan(&observed);
            assert_eq!(verdict.reason, expected, "{}", verdict.message);
            assert_eq!(matches!(actions.last(), Some(Action::RecordIntent(_))), replicas == 5);
        }
    }
}
