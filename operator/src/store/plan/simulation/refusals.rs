//! Duties are independent: while one kind of write is refused for ever, the others go on.

use proptest::prelude::*;

use super::promises::input;
use super::*;

/// The name for the writes of the `StatefulSet` and the objects around it.
pub(super) const OBJECTS: &str = "Apply";

/// Each kind of write for a store that exists, with the duty that it holds up.
const WRITES: [(&str, Duty); 19] = [
    (OBJECTS, Duty::Objects),
    ("Label", Duty::RoleLabels),
    ("LockOperation", Duty::Members),
    ("Join", Duty::Members),
    ("AddLearner", Duty::Members),
    ("Promote", Duty::Members),
    ("Remove", Duty::Members),
    ("TransferLeader", Duty::Members),
    ("RaiseFeatureLevel", Duty::Members),
    ("RestartPod", Duty::Members),
    ("RecordVacated", Duty::Members),
    ("DeleteClaim", Duty::Members),
    ("ReplaceSet", Duty::Members),
    ("RecordGrowth", Duty::VolumeGrowth),
    ("GrowClaim", Duty::VolumeGrowth),
    ("LookUpBackups", Duty::Backups),
    ("BackUp", Duty::Backups),
    ("RecordBackup", Duty::Backups),
    ("ForgetJob", Duty::Backups),
];

/// Repairs need these writes.
const OF_REPAIRS: [&str; 5] = ["LockOperation", "Join", "AddLearner", "Promote", "Remove"];

/// After this many reconciles with the same actions, only time can change the plan.
const REPEATS_UNTIL_IDLE: usize = 3;

impl World {
    /// Reconciles every ten seconds, and every two minutes while the store is idle.
    fn run_for(&mut self, seconds: i64) {
        let end = self.clock + seconds;
        let mut last_actions = Vec::new();
        let mut repeats = 0;
        while self.clock < end {
            self.clock += if repeats < REPEATS_UNTIL_IDLE { 9 } else { 119 };
            self.start_all();
            self.finish_job(true);
            self.volumes.values_mut().for_each(Volume::grow);
            self.elect_leader();
            let actions = self.reconcile(usize::MAX).actions;
            repeats = if actions == last_actions { repeats + 1 } else { 0 };
            last_actions = actions;
        }
    }
}

/// Refuses a kind of write during the inputs and afterwards, and then gives work to all duties.
fn check_duties(refused: &'static str, duty: Duty, inputs: &[Input]) {
    let mut world = World::with_backups(3, ReclaimPolicy::Delete, false);
    world.run_until_settled();
    world.refused = Some(refused);
    for input in inputs {
        world.handle(input);
    }
    if world.set.is_none() {
        // A refused version also keeps a replaced `StatefulSet` from returning, until it is reverted.
        world.minor = world.set_minor;
    }
    world.run_for(1_500);

    let backups = world.backups.made.len();
    let follower = (0..3).find(|it| {
        world.member_at(*it).is_some_and(|id| Some(id) != world.raft.as_ref().unwrap().leader)
    });
    let lost = follower.filter(|it| world.set > Some(*it) && world.can_lose_volume(*it));
    let lost_member = lost.and_then(|ordinal| world.member_at(ordinal));
    if let Some(ordinal) = lost {
        world.handle(&Input::LoseVolume(ordinal));
    }
    world.size_bytes = world.volume_bytes().max(SIZE_BYTES_MAX) + SIZE_BYTES;
    world.clock += 3_600;
    world.run_for(3_000);

    assert!(world.has_quorum(), "{refused}");
    assert!(duty == Duty::Backups || world.backups.made.len() > backups, "{refused} stops backups");
    let leader = world.raft.as_ref().unwrap().leader;
    let is_labelled = |(ordinal, pod): (&i32, &Pod)| {
        (pod.label == Some("leader")) == (world.member_at(*ordinal) == leader)
    };
    assert!(
        duty == Duty::RoleLabels || world.pods.iter().all(is_labelled),
        "{refused} stops role labels"
    );
    let is_repaired = lost_member.is_none_or(|id| !world.voters().contains(&id));
    assert!(OF_REPAIRS.contains(&refused) || is_repaired, "{refused} stops repairs: {world:#?}");
    let used = world.volumes.range(..world.replicas).map(|(_, volume)| volume);
    let mut staying = used.filter(|it| it.class == world.class && !it.deleting && !it.lost);
    let has_grown = staying.all(|it| it.requested_bytes >= world.size_bytes);
    assert!(duty == Duty::VolumeGrowth || has_grown, "{refused} stops the growth: {world:#?}");

    world.refused = None;
    world.hold_level = false;
    world.minor = world.set_minor;
    world.run_until_settled();
    world.check_settled();
}

#[test]
fn each_refused_write_stops_only_its_duty() {
    let changes = [
        Input::ChangeTemplate,
        Input::Image(1),
        Input::Class("fast"),
        Input::Fill(0, 90),
        Input::Scale(5),
    ];
    for (refused, duty) in WRITES {
        check_duties(refused, duty, &[]);
        for change in &changes {
            check_duties(refused, duty, std::slice::from_ref(change));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn duties_go_on_after_any_inputs(
        (refused, duty) in proptest::sample::select(&WRITES[..]),
        mut inputs in proptest::collection::vec(input(), 0..60),
    ) {
        // A hibernated store has no duties.
        inputs.retain(|input| !matches!(input, Input::Hibernate(true)));
        check_duties(refused, duty, &inputs);
    }
}
