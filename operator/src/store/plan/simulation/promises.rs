//! Property tests: the invariants of a store hold for all failures and all crashes of the operator.

use proptest::prelude::*;
use reckon_crds::RemediationKind;

use super::*;

pub(super) fn input() -> impl Strategy<Value = Input> {
    let ordinal = 0..7_i32;
    prop_oneof![
        10 => (0..5_usize).prop_map(Input::Reconcile),
        6 => Just(Input::Reconcile(usize::MAX)),
        10 => ordinal.clone().prop_map(Input::PodUp),
        2 => ordinal.clone().prop_map(Input::PodDown),
        1 => ordinal.prop_map(Input::LoseVolume),
        1 => prop_oneof![Just(1), Just(3), Just(5), Just(7)].prop_map(Input::Scale),
        1 => any::<bool>().prop_map(Input::Hibernate),
        1 => Just(Input::ChangeTemplate),
        1 => Just(Input::Wait),
        1 => (0..7_i32).prop_map(Input::LoseMachine),
        1 => (0..80_u32).prop_map(|mib| Input::Resize(u128::from(mib) << 20)),
        1 => (0..7_i32, 50..100_u64).prop_map(|(ordinal, percent)| Input::Fill(ordinal, percent)),
        1 => prop_oneof![Just(FIRST_CLASS), Just("fast"), Just("cheap")].prop_map(Input::Class),
        2 => (0..7_i32).prop_map(Input::FinishResize),
        1 => (0..4_u64).prop_map(Input::Image),
        3 => any::<bool>().prop_map(Input::FinishJob),
        1 => any::<bool>().prop_map(Input::HoldLevel),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, failure_persistence: None, ..ProptestConfig::default() })]

    /// For all inputs and all crashes of the operator: it never initialises a store twice, never loses the quorum, and
    /// never removes the pod or the volume of a member. A store with `restoreFrom` never starts empty and is restored
    /// once. Two backups never run at once. The feature level is raised only at the end of an upgrade, and no version
    /// starts that does not support it. In the end the store matches its specification.
    #[test]
    fn invariants_hold_for_all_failures_and_crashes(
        replicas in prop_oneof![Just(1), Just(3), Just(5)],
        delete in any::<bool>(),
        (backup, restore) in any::<(bool, bool)>(),
        inputs in proptest::collection::vec(input(), 0..150),
    ) {
        let reclaim = if delete { ReclaimPolicy::Delete } else { ReclaimPolicy::Retain };
        let mut world = World::with_backups(replicas, reclaim, restore);
        world.backups.wanted = backup;
        for input in &inputs {
            world.handle(input);
        }
        world.hibernate = false;
        world.hold_level = false;
        // A refused version is reverted.
        world.minor = world.set_minor;
        // The cooldown after automatic growth passes.
        world.handle(&Input::Wait);
        world.run_until_settled();
        world.check_settled();
        world.check_backups();
    }
}

/// Runs a store of `replicas` until it has settled.
pub(super) fn settled(replicas: i32) -> World {
    let mut world = World::new(replicas, ReclaimPolicy::Delete);
    world.run_until_settled();
    world.check_settled();
    world
}

#[test]
fn formation_survives_a_crash_after_each_action() {
    for crash_after in 1..4 {
        let mut world = World::new(5, ReclaimPolicy::Retain);
        for _ in 0..400 {
            world.start_all();
            world.elect_leader();
            world.reconcile(crash_after);
        }
        world.run_until_settled();
        world.check_settled();
    }
}

#[test]
fn existing_store_is_never_initialised_again() {
    let mut world = settled(3);
    // All volumes are lost. The operator must report this, and must not create an empty store.
    world.volumes.clear();
    world.pods.clear();
    world.run_stateful_set();
    for _ in 0..20 {
        for pod in world.pods.values_mut() {
            pod.up = true;
        }
        world.elect_leader();
        let plan = world.reconcile(usize::MAX);
        assert_eq!(plan.verdict.reason, reason::VOLUMES_LOST);
        assert_eq!(plan.verdict.outcome, Outcome::Stalled);
    }
    assert_eq!(world.initialised_after_latch, 0);
    assert!(world.volumes.values().all(|volume| volume.identity.is_none()));
}

#[test]
fn store_can_shrink_during_its_formation() {
    let mut world = World::new(5, ReclaimPolicy::Retain);
    world.reconcile(1);
    world.reconcile(1);
    world.handle(&Input::PodUp(1));
    world.reconcile(3);
    assert_eq!(world.status.initialisation.as_ref().unwrap().pod, "store-1");
    world.handle(&Input::Scale(1));
    world.run_until_settled();
    world.check_settled();
}

#[test]
fn store_scales_up_and_down() {
    let mut world = settled(1);
    for replicas in [3, 5, 7, 5, 3, 1, 3] {
        world.handle(&Input::Scale(replicas));
        world.run_until_settled();
        world.check_settled();
        // The reclaim policy deletes the claims of removed members.
        assert_eq!(world.volumes.len(), usize::try_from(replicas).unwrap());
    }
}

#[test]
fn resumed_store_keeps_all_its_members() {
    for (before, after) in [(1, 1), (3, 3), (5, 3), (1, 5)] {
        let mut world = settled(before);
        let members = world.voters();
        world.handle(&Input::Hibernate(true));
        let plan = world.run_until_settled();
        assert_eq!((plan.verdict.reason, world.pods.len()), (reason::HIBERNATED, 0));
        assert_eq!(world.voters(), members, "hibernation does not change the membership");
        world.handle(&Input::Scale(after));
        world.handle(&Input::Hibernate(false));
        world.run_until_settled();
        world.check_settled();
        assert_eq!(world.status.cluster_id.as_deref(), Some(STORE_UID));
    }
}

#[test]
fn member_without_volume_returns_with_new_id() {
    let mut world = settled(3);
    for ordinal in [2, 1, 0] {
        let before = world.member_at(ordinal).unwrap();
        world.handle(&Input::LoseVolume(ordinal));
        world.run_until_settled();
        world.check_settled();
        let after = world.member_at(ordinal).unwrap();
        assert!(after > before, "id {before} was used again");
    }
}

#[test]
fn member_without_machine_is_replaced_after_the_delay() {
    let mut world = settled(3);
    let before = world.member_at(2).unwrap();
    world.handle(&Input::LoseMachine(2));
    let removed = |world: &World| !world.raft.as_ref().unwrap().members.contains_key(&before);
    for _ in 0..REPLACE_AFTER_S - 2 {
        world.reconcile(usize::MAX);
    }
    assert!(!removed(&world), "the member is removed too early");
    world.run_until_settled();
    world.check_settled();
    assert!(removed(&world));
}

#[test]
fn full_volumes_grow_up_to_their_limit() {
    let mut world = settled(1);
    let mut before = world.volume_bytes();
    while before < SIZE_BYTES_MAX {
        world.handle(&Input::Fill(0, 90));
        world.handle(&Input::Wait);
        world.run_until_settled();
        world.check_settled();
        assert!(world.volume_bytes() > before, "the volumes do not grow below their limit");
        before = world.volume_bytes();
    }
    world.handle(&Input::Fill(0, 90));
    world.handle(&Input::Wait);
    let plan = world.run_until_settled();
    assert_eq!(plan.storage.reason, reason::GROWTH_LIMIT_REACHED);
    assert_eq!((world.volume_bytes(), world.size_bytes), (SIZE_BYTES_MAX, SIZE_BYTES));
    world.handle(&Input::Scale(3));
    world.run_until_settled();
    assert!(world.volumes.values().all(|volume| volume.requested_bytes == SIZE_BYTES_MAX));
}

#[test]
fn move_keeps_the_number_of_voters() {
    for replicas in [1, 3, 7] {
        for change in [Input::Class("fast"), Input::Resize(SIZE_BYTES)] {
            for effects in [2, 3, usize::MAX] {
                let mut world = World::new(replicas, ReclaimPolicy::Retain);
                world.size_bytes = 2 * SIZE_BYTES;
                world.run_until_settled();
                let before = world.voters();
                world.handle(&change);
                for turn in 0..600 {
                    world.start_all();
                    world.elect_leader();
                    world.reconcile(if turn % 5 == 4 { usize::MAX } else { effects });
                    assert!(world.voters().len() >= before.len(), "{change:?}: {world:#?}");
                }
                world.run_until_settled();
                world.check_settled();
                assert!(world.voters().iter().all(|voter| !before.contains(voter)));
                assert_eq!(world.volumes.len(), before.len(), "the spare claim is deleted");
                assert!(world.volumes.values().all(|it| it.requested_bytes == world.size_bytes));
                assert_eq!(world.status.storage.unwrap().spare_claim, None);
            }
        }
    }
}

#[test]
fn move_can_be_reverted_after_each_step() {
    for steps in 0..60 {
        let mut world = settled(3);
        world.handle(&Input::Class("fast"));
        for _ in 0..steps {
            world.start_all();
            world.elect_leader();
            world.reconcile(usize::MAX);
        }
        world.handle(&Input::Class(FIRST_CLASS));
        world.run_until_settled();
        world.check_settled();
        assert_eq!(world.volumes.len(), 3, "after {steps} steps");
    }
}

#[test]
fn retained_claim_moves_when_it_is_used_again() {
    let mut world = World::new(7, ReclaimPolicy::Retain);
    world.run_until_settled();
    for change in [Input::Scale(3), Input::Class("fast"), Input::Scale(7)] {
        world.handle(&change);
        world.run_until_settled();
        world.check_settled();
    }
}

#[test]
fn volume_that_never_works_costs_no_member() {
    let mut world = settled(3);
    let voters = world.voters();
    world.handle(&Input::Class("misspelt"));
    for _ in 0..50 {
        world.reconcile(usize::MAX);
    }
    assert_eq!((world.voters(), world.pods.len()), (voters.clone(), 4));
    world.handle(&Input::Class(FIRST_CLASS));
    world.run_until_settled();
    assert_eq!((world.voters(), world.volumes.len()), (voters, 3));
}

#[test]
fn version_two_minors_ahead_reaches_no_pod() {
    let mut world = settled(3);
    world.handle(&Input::Image(2));
    for _ in 0..20 {
        let plan = world.reconcile(usize::MAX);
        assert_eq!(plan.verdict.reason, reason::VERSION_REFUSED);
    }
    assert!(world.pods.values().all(|pod| pod.minor == 0));
    for minor in [1, 2] {
        world.handle(&Input::Image(minor));
        world.run_until_settled();
        world.check_settled();
        assert!(world.pods.values().all(|pod| pod.minor == minor));
    }
}

#[test]
fn upgrade_cannot_skip_version_that_never_ran() {
    let mut world = settled(3);
    world.handle(&Input::Image(1));
    world.reconcile(1);
    for ordinal in 0..3 {
        world.handle(&Input::PodDown(ordinal));
    }
    assert!(world.pods.values().all(|pod| pod.minor == 1 && !pod.up));
    world.handle(&Input::Image(2));
    world.reconcile(usize::MAX);
    assert_eq!(world.set_minor, 1);
    world.run_until_settled();
    assert!(world.pods.values().all(|pod| pod.minor == 2));
}

#[test]
fn level_is_raised_after_the_last_upgrade() {
    let mut world = settled(3);
    world.handle(&Input::Image(1));
    let mut upgraded = Vec::new();
    while world.level() == 1 {
        assert!(upgraded.len() < 100, "the feature level is not raised");
        world.start_all();
        world.elect_leader();
        world.reconcile(usize::MAX);
        upgraded.push(world.pods.values().filter(|pod| pod.minor == 1).count());
    }
    assert!(upgraded.contains(&1) && upgraded.contains(&2), "{upgraded:?}");
    world.run_until_settled();
    world.check_settled();
    assert_eq!(world.level(), level_known(1));
}

#[test]
fn only_a_held_level_allows_downgrades() {
    let mut world = settled(3);
    world.handle(&Input::HoldLevel(true));
    for minor in [1, 0, 1] {
        world.handle(&Input::Image(minor));
        world.run_until_settled();
        world.check_settled();
        assert!(world.pods.values().all(|pod| pod.minor == minor));
        assert_eq!(world.level(), 1);
    }
    let pods =
        |world: &World| -> Vec<String> { world.pods.values().map(|pod| pod.uid.clone()).collect() };
    let before = pods(&world);
    world.handle(&Input::HoldLevel(false));
    world.reconcile(usize::MAX);
    let raised = (level_known(1), before.clone());
    assert_eq!((world.level(), pods(&world)), raised, "a pod was replaced");

    world.handle(&Input::Image(0));
    for _ in 0..20 {
        let plan = world.reconcile(usize::MAX);
        assert_eq!(plan.verdict.reason, reason::VERSION_REFUSED);
    }
    assert_eq!(pods(&world), before);
    // The store does not resume from hibernation with a version that does not support its level either.
    world.handle(&Input::Image(1));
    world.handle(&Input::Hibernate(true));
    world.run_until_settled();
    world.handle(&Input::Image(0));
    world.handle(&Input::Hibernate(false));
    let plan = world.reconcile(usize::MAX);
    assert_eq!((plan.verdict.reason, world.pods.len()), (reason::VERSION_REFUSED, 0));
}

#[test]
fn new_template_reaches_the_leader_last() {
    let mut world = settled(3);
    world.handle(&Input::ChangeTemplate);
    let leader = world.raft.as_ref().unwrap().leader.unwrap();
    let leader = (0..3).find(|ordinal| world.member_at(*ordinal) == Some(leader)).unwrap();
    let mut order = Vec::new();
    for _ in 0..60 {
        let before: Vec<u32> = world.pods.values().map(|pod| pod.revision).collect();
        world.reconcile(usize::MAX);
        let after: Vec<u32> = world.pods.values().map(|pod| pod.revision).collect();
        order.extend((0..3).filter(|ordinal| before[*ordinal] != after[*ordinal]));
        for pod in world.pods.values_mut() {
            pod.up = true;
        }
        world.elect_leader();
    }
    assert_eq!(order.len(), 3, "each pod is replaced once");
    assert_eq!(order.last().copied(), usize::try_from(leader).ok());
}

#[test]
fn volumes_of_earlier_store_are_adopted() {
    let mut world = settled(5);
    // The store is deleted but its volumes are kept. Then it is created again with another size and another UID.
    world.status = EventStoreStatus::default();
    world.set = None;
    world.pods.clear();
    for volume in world.volumes.values_mut() {
        volume.made_for = "uid-of-an-earlier-store".to_owned();
    }
    world.elect_leader();
    world.replicas = 3;
    world.run_until_settled();
    world.check_settled();
    assert_eq!(world.status.cluster_id.as_deref(), Some(STORE_UID));
    assert_eq!(world.status.initialisation, None);
}

/// Deletes the volumes of `lost` from a settled store, so that it loses its quorum. Returns when the operator has
/// published a remediation plan, with its nonce.
fn without_quorum(replicas: i32, lost: std::ops::Range<i32>) -> (World, String) {
    let mut world = settled(replicas);
    world.replicate();
    for ordinal in lost {
        world.volumes.remove(&ordinal);
        world.pods.remove(&ordinal);
    }
    world.run_stateful_set();
    for _ in 0..30 {
        for pod in world.pods.values_mut() {
            pod.up = true;
        }
        world.elect_leader();
        let plan = world.reconcile(usize::MAX);
        if plan.verdict.reason == reason::APPROVAL_NEEDED {
            let shown = world.status.remediation.clone().expect("a plan");
            assert_eq!(shown.kind, RemediationKind::NewEpoch);
            return (world, shown.nonce);
        }
    }
    panic!("no plan is published: {world:#?}");
}

#[test]
fn store_without_quorum_waits_for_approval() {
    let (mut world, nonce) = without_quorum(3, 0..2);
    for wrong in [None, Some(format!("{nonce}0")), Some(String::new())] {
        world.approve = wrong;
        for _ in 0..20 {
            let plan = world.reconcile(usize::MAX);
            assert_eq!(plan.verdict.reason, reason::APPROVAL_NEEDED);
            assert_eq!(
                world.status.remediation.as_ref().unwrap().nonce,
                nonce,
                "the nonce changed"
            );
            assert_eq!(world.raft.as_ref().unwrap().epoch, 1);
        }
    }
    assert!(world.volumes.values().all(|volume| volume.fence.is_none()));

    world.approve = Some(nonce.clone());
    world.run_until_settled();
    world.check_settled();
    assert_eq!((world.raft.as_ref().unwrap().epoch, world.status.epoch), (2, Some(2)));
    assert_eq!(world.status.remediated.len(), 1);
    assert_eq!((&world.status.remediated[0].nonce, world.status.remediated[0].epoch), (&nonce, 2));
    assert_eq!(world.status.remediation, None);

    // The old approval is still in the specification. It must not approve a later plan.
    for ordinal in [0, 1] {
        world.volumes.remove(&ordinal);
        world.pods.remove(&ordinal);
    }
    world.run_stateful_set();
    for _ in 0..60 {
        for pod in world.pods.values_mut() {
            pod.up = true;
        }
        world.elect_leader();
        world.reconcile(usize::MAX);
    }
    assert_eq!(world.raft.as_ref().unwrap().epoch, 2, "an old approval was used again");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// For all crashes of the operator and all pod failures: an approved plan is carried out once, with the most
    /// advanced member that is left.
    #[test]
    fn approved_plan_survives_operator_crashes(
        five in any::<bool>(),
        inputs in proptest::collection::vec(
            prop_oneof![
                6 => (0..3_usize).prop_map(Input::Reconcile),
                3 => (0..5_i32).prop_map(Input::PodUp),
                1 => (0..5_i32).prop_map(Input::PodDown),
            ],
            0..60,
        ),
    ) {
        let (mut world, nonce) = if five { without_quorum(5, 1..4) } else { without_quorum(3, 1..3) };
        world.approve = Some(nonce);
        for input in &inputs {
            world.handle(input);
        }
        world.run_until_settled();
        world.check_settled();
        prop_assert_eq!(world.raft.as_ref().unwrap().epoch, 2);
        prop_assert_eq!(world.status.remediated.len(), 1);
    }
}
