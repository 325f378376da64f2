//! Tests of the planner: growth of volumes.

use super::*;

/// Checks the planned actions, the reason of `StorageReady` and the reason of the store's verdict.
#[track_caller]
fn check_storage(observed: &Observed, actions: &[&str], storage: &str, store: &str) -> Plan {
    let plan = check(observed, actions, store);
    assert_eq!(plan.storage.reason, storage, "{plan:#?}");
    assert_eq!(plan.storage.status, Some(storage == reason::VOLUMES_AS_WANTED));
    plan
}

#[test]
fn volumes_grow_to_the_specified_size() {
    let mut observed = formed(3, 3);
    check_storage(&observed, &[], reason::VOLUMES_AS_WANTED, reason::READY);
    observed.desired.storage_bytes = 200;
    observed.claims[1].requested_bytes = 200;
    observed.claims[1].capacity_bytes = 200;
    let resizing = reason::VOLUMES_RESIZING;
    let plan = check_storage(&observed, &["GrowClaim", "GrowClaim"], resizing, resizing);
    assert_eq!(plan.verdict.outcome, Outcome::Working);
    // All claims request the new size; the volumes follow when the storage class has expanded them.
    for claim in &mut observed.claims {
        claim.requested_bytes = 200;
    }
    check_storage(&observed, &[], resizing, resizing);
    for claim in &mut observed.claims {
        claim.capacity_bytes = 200;
    }
    observed.claims[0].resize = Resize::UnderWay;
    check_storage(&observed, &[], resizing, resizing);
    observed.claims[0].resize = Resize::None;
    // After that the claim template gets the new size.
    record_moves(&observed.clone(), observed.status.storage.get_or_insert_default());
    check_storage(&observed, &["ReplaceSet"], reason::VOLUMES_AS_WANTED, reason::READY);
    observed.set.as_mut().unwrap().claim_bytes = 200;
    check_storage(&observed, &[], reason::VOLUMES_AS_WANTED, reason::READY);
}

#[test]
fn class_without_expansion_changes_nothing() {
    let mut observed = formed(3, 3);
    observed.desired.storage_bytes = 200;
    for claim in &mut observed.claims {
        claim.expandable = Some(false);
    }
    let forbidden = reason::EXPANSION_FORBIDDEN;
    let plan = check_storage(&observed, &[], forbidden, forbidden);
    assert_eq!(plan.verdict.outcome, Outcome::Stalled);
    assert!(plan.storage.message.contains("allowVolumeExpansion"), "{plan:#?}");
    for claim in &mut observed.claims {
        claim.expandable = Some(true);
    }
    let resizing = reason::VOLUMES_RESIZING;
    check_storage(&observed, &["GrowClaim"; 3], resizing, resizing);
}

#[test]
fn failed_growth_is_reported_with_its_cause() {
    let mut observed = formed(3, 3);
    observed.claims[2].resize = Resize::Failed("no space in the pool".to_owned());
    let failed = reason::RESIZE_FAILED;
    let plan = check_storage(&observed, &[], failed, failed);
    assert_eq!(plan.verdict.outcome, Outcome::Stalled);
    assert!(plan.storage.message.contains("no space in the pool"), "{plan:#?}");
    // A volume that no pod uses blocks nothing.
    observed.pods.pop();
    members(&mut observed).pop();
    observed.desired.replicas = 1;
    assert_eq!(plan_of_storage(&observed), reason::VOLUMES_AS_WANTED);
}

fn plan_of_storage(observed: &Observed) -> &'static str {
    plan(observed).storage.reason
}

#[test]
fn restart_grows_a_stuck_file_system() {
    let mut observed = formed(3, 3);
    let since = Timestamp::from_second(NOW - 60).unwrap();
    let pending = reason::FILE_SYSTEM_RESIZE_PENDING;
    for pod in &mut observed.pods {
        pod.created_at = Some(Timestamp::from_second(NOW - 3_600).unwrap());
    }
    observed.claims[1].resize = Resize::WaitingForPod { since: Some(since) };
    check_storage(&observed, &[], pending, pending);
    // Without a start time the planner cannot tell whether it takes too long.
    observed.claims[1].resize = Resize::WaitingForPod { since: None };
    observed.now = Timestamp::from_second(NOW + 3_600).unwrap();
    check_storage(&observed, &[], pending, pending);
    observed.claims[1].resize = Resize::WaitingForPod { since: Some(since) };
    let observed = with_recorded_operation(observed);
    let plan = check_storage(&observed, &["RestartPod"], pending, reason::ROLLING_UPDATE);
    assert!(matches!(&plan.actions[0], Action::RestartPod { pod, .. } if *pod == name(1)));
    // A pod that has restarted since is not restarted again.
    let mut started = observed;
    started.pods[1].created_at = Some(started.now);
    started.status.operation = None;
    check_storage(&started, &[], pending, pending);
}

#[test]
fn stateful_set_is_replaced_only_when_settled() {
    let mut observed = formed(3, 3);
    observed.set.as_mut().unwrap().claim_bytes = 50;
    check(&observed, &[], reason::READY);
    record_moves(&observed.clone(), observed.status.storage.get_or_insert_default());
    check(&observed, &["ReplaceSet"], reason::READY);
    let mut unready = observed.clone();
    unready.pods[1].ready = false;
    check(&unready, &[], reason::MEMBERS_UNREADY);
    // While it is being deleted it is not applied: it might come back unchanged.
    observed.set.as_mut().unwrap().deleting = true;
    assert_eq!(check(&observed, &[], reason::READY).shape, None);
    // Its pods keep running, and the next one adopts them.
    observed.set = None;
    let plan = check(&observed, &[], reason::CREATING);
    assert_eq!(plan.shape.unwrap().replicas, 3);
}

/// A store with automatic growth up to `size_bytes_max`. One of its volumes is `used_percent` full.
fn filling(used_percent: u64, step: GrowthStep, size_bytes_max: u128) -> Observed {
    const MIB: u64 = 1 << 20;
    let mut observed = formed(3, 3);
    observed.desired.storage_bytes = u128::from(100 * MIB);
    observed.desired.storage_size = quantity(u128::from(100 * MIB));
    observed.desired.auto_grow = Some(AutoGrow { threshold_percent: 80, step, size_bytes_max });
    observed.set.as_mut().unwrap().claim_bytes = u128::from(100 * MIB);
    for claim in &mut observed.claims {
        claim.requested_bytes = u128::from(100 * MIB);
        claim.capacity_bytes = u128::from(100 * MIB);
    }
    let disk = |used_percent: u64| DiskView {
        total_bytes: 98 * MIB,
        available_bytes: 98 * MIB * (100 - used_percent) / 100,
    };
    for pod in &mut observed.pods {
        pod.node.as_mut().unwrap().disk = Some(disk(10));
    }
    observed.pods[1].node.as_mut().unwrap().disk = Some(disk(used_percent));
    observed
}

const GIB: u128 = 1 << 30;

#[test]
fn volumes_grow_automatically_when_one_is_full() {
    let percent = GrowthStep::Percent(20);
    check_storage(&filling(79, percent, GIB), &[], reason::VOLUMES_AS_WANTED, reason::READY);
    let resizing = reason::VOLUMES_RESIZING;
    for (step, size_bytes_max, size) in [
        (percent, GIB, "120Mi"),
        (GrowthStep::Bytes(50 << 20), GIB, "150Mi"),
        (GrowthStep::Bytes(1), GIB, "101Mi"),
        (percent, 110 << 20, "110Mi"),
    ] {
        let observed = filling(81, step, size_bytes_max);
        let plan = check_storage(&observed, &["RecordGrowth"], resizing, resizing);
        let expect = Action::RecordGrowth { pod: name(1), size: quantity(bytes_of(size)) };
        assert_eq!(plan.actions, [expect]);
    }
    // Volumes also grow without a leader: a full disk may be the cause.
    let mut observed = filling(81, percent, GIB);
    observed.membership = None;
    assert!(plan(&observed).actions.iter().any(|it| matches!(it, Action::RecordGrowth { .. })));
    observed.desired.mode = ManagementMode::Hibernation;
    assert!(!plan(&observed).actions.iter().any(|it| matches!(it, Action::RecordGrowth { .. })));
}

fn bytes_of(text: &str) -> u128 {
    crate::store::resources::bytes(&k8s_openapi::apimachinery::pkg::api::resource::Quantity(
        text.to_owned(),
    ))
    .expect("a quantity")
}

#[test]
fn recorded_growth_reaches_every_claim() {
    let mut observed = filling(81, GrowthStep::Percent(20), GIB);
    observed.status.storage = Some(StorageStatus {
        grown_to: Some(quantity(120 << 20)),
        grown_at: Some(Time(Timestamp::from_second(NOW).unwrap())),
        ..StorageStatus::default()
    });
    let resizing = reason::VOLUMES_RESIZING;
    let plan = check_storage(&observed, &["GrowClaim"; 3], resizing, resizing);
    assert!(matches!(&plan.actions[0], Action::GrowClaim { size, .. } if size.0 == "120Mi"));
    // This also holds after automatic growth was disabled.
    observed.desired.auto_grow = None;
    check_storage(&observed, &["GrowClaim"; 3], resizing, resizing);
    // The specified size counts as soon as it is larger.
    observed.desired.storage_bytes = 130 << 20;
    observed.desired.storage_size = quantity(130 << 20);
    let plan = check_storage(&observed, &["GrowClaim"; 3], resizing, resizing);
    assert!(matches!(&plan.actions[0], Action::GrowClaim { size, .. } if size.0 == "130Mi"));
}

#[test]
fn growths_are_separated_by_a_cooldown() {
    let mut observed = filling(81, GrowthStep::Percent(20), GIB);
    observed.claims[2].capacity_bytes -= 1;
    let resizing = reason::VOLUMES_RESIZING;
    check_storage(&observed, &[], resizing, resizing);
    observed.claims[2].capacity_bytes += 1;
    let grown_ago = |seconds: i64| {
        Some(StorageStatus {
            grown_at: Some(Time(Timestamp::from_second(NOW - seconds).unwrap())),
            ..StorageStatus::default()
        })
    };
    observed.status.storage = grown_ago(599);
    check_storage(&observed, &[], reason::GROWTH_DELAYED, reason::READY);
    observed.status.storage = grown_ago(600);
    check_storage(&observed, &["RecordGrowth"], resizing, resizing);
}

#[test]
fn growth_steps_double_with_each_recent_growth() {
    const HOUR: i64 = 60 * 60;
    for (hours_ago, size) in [
        (&[][..], "110Mi"),
        (&[25, 24], "110Mi"),
        (&[25, 23], "120Mi"),
        (&[12, 6], "140Mi"),
        (&[6, 5, 4, 3], "260Mi"),
        (&[6, 5, 4, 3, 2, 1], "260Mi"),
    ] {
        let mut observed = filling(81, GrowthStep::Percent(10), GIB);
        let growth = |hours: &i64| Time(Timestamp::from_second(NOW - hours * HOUR).unwrap());
        let recent_growths = hours_ago.iter().map(growth).collect();
        observed.status.storage =
            Some(StorageStatus { recent_growths, ..StorageStatus::default() });
        let expect = Action::RecordGrowth { pod: name(1), size: quantity(bytes_of(size)) };
        assert_eq!(plan(&observed).actions, [expect], "grown {hours_ago:?} hours ago");
    }
}

#[test]
fn growth_stops_at_its_limit_and_reports_it() {
    let observed = filling(95, GrowthStep::Percent(20), 100 << 20);
    let plan = check_storage(&observed, &[], reason::GROWTH_LIMIT_REACHED, reason::READY);
    assert!(plan.storage.message.contains("maxSize"), "{plan:#?}");
}

#[test]
fn growth_needs_class_and_own_file_system() {
    let mut observed = filling(95, GrowthStep::Percent(20), GIB);
    observed.claims[1].expandable = Some(false);
    check_storage(&observed, &[], reason::EXPANSION_FORBIDDEN, reason::EXPANSION_FORBIDDEN);
    // A folder on the machine's own disk would stay as full as before.
    let mut observed = filling(95, GrowthStep::Percent(20), GIB);
    let disk = DiskView { total_bytes: 1 << 40, available_bytes: 0 };
    observed.pods[1].node.as_mut().unwrap().disk = Some(disk);
    check_storage(&observed, &[], reason::VOLUMES_AS_WANTED, reason::READY);
}
