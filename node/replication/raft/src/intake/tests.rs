//! Tests which writes are refused at which level, with an engine that has a known size.

use reckon_base::memory::{MemoryUsage, Pressure};
use reckon_engine::engine::{Command, Expectation, LogPosition, StreamAppend, encode_group};
use reckon_engine::event::{EventDraft, encode_record};
use uuid::Uuid;

use super::*;

const KIB: u64 = 1 << 10;
const OPTIONS: Options = Options {
    unsealed_bytes_max: 100 * KIB,
    log_file_bytes: 16 * KIB,
    sealed_file_bytes: 10 * KIB,
    disk_margin_bytes: 32 * KIB,
};

/// An engine and the intake over it.
struct Member {
    engine: SharedEngine,
    intake: Arc<Intake>,
    index: u64,
}

impl Member {
    fn new() -> Self {
        let engine = SharedEngine::default();
        let intake = Intake::new(Arc::clone(&engine), OPTIONS);
        Self { engine, intake, index: 0 }
    }

    fn apply(&mut self, command: &Command) {
        self.index += 1;
        let applied = LogPosition { term: 1, index: self.index };
        let group = encode_group(1, &[command.encode()]);
        self.engine.write().apply_group(&group, applied).unwrap();
    }

    /// Applies an append of a little more than `bytes` bytes.
    fn hold(&mut self, bytes: u64) {
        let data = vec![b'x'; usize::try_from(bytes).unwrap()];
        let draft = EventDraft::new(Uuid::now_v7(), "Held", &data);
        let record = encode_record("s", &[draft]).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        self.apply(&Command::Append { appends, condition: None, checks: Vec::new() });
    }

    fn disk_has(&self, available_bytes: u64) {
        self.intake.set_disk(Space { total_bytes: 1 << 40, available_bytes });
    }

    fn admit(&self, bytes: u64) -> Result<Admitted, Full> {
        self.intake.admit(bytes, || BTreeSet::from([1, 2, 3]))
    }

    fn admit_removal(&self) -> Result<(), Full> {
        self.intake.admit_removal(|| BTreeSet::from([1, 2, 3]))
    }
}

#[test]
fn follower_refuses_only_for_frozen_overlays() {
    let mut member = Member::new();
    member.hold(150 * KIB);
    assert_eq!(
        member.intake.accept_entries(1),
        Ok(()),
        "only a log entry frees the active overlay"
    );
    assert_eq!(member.intake.follower_refusal(), None);
    member.apply(&Command::Seal);
    assert!(matches!(member.intake.accept_entries(1), Err(Full::Memory { .. })));
    assert!(matches!(member.intake.follower_refusal(), Some(Full::Memory { .. })));
}

#[test]
fn appends_in_flight_count_towards_memory() {
    let member = Member::new();
    let first = member.admit(60 * KIB).unwrap();
    assert!(matches!(member.admit(60 * KIB), Err(Full::Memory { .. })));
    let second = member.admit(30 * KIB).unwrap();
    drop((first, second));
    member.admit(60 * KIB).unwrap();
}

#[test]
fn single_append_may_exceed_memory_limit() {
    let mut member = Member::new();
    let large = member.admit(200 * KIB).unwrap();
    assert!(member.admit(1).is_err());
    drop(large);
    member.hold(1);
    assert!(member.admit(200 * KIB).is_err());
}

#[test]
fn disk_is_full_until_refused_append_fits() {
    let member = Member::new();
    let is_full_with = |room| {
        member.disk_has(member.intake.min_free_for_appends() + room);
        let has_refusal = member.intake.refusal(BTreeSet::new).is_some();
        assert_eq!(*member.intake.disk_level().borrow() == DiskLevel::Full, has_refusal);
        has_refusal
    };
    assert!(!is_full_with(KIB));
    assert!(matches!(member.admit(2 * KIB), Err(Full::Disk { .. })));
    assert!(is_full_with(KIB));
    assert!(!is_full_with(2 * KIB));
    assert!(!is_full_with(1 << 30));
    assert!(!is_full_with(KIB), "ample space ends the record of the refusal");
}

#[test]
fn seal_starts_before_a_limit_stops_appends() {
    let member = Member::new();
    assert_eq!(member.intake.seal_threshold_bytes(1 << 30), 50 * KIB);
    assert_eq!(member.intake.seal_threshold_bytes(10 * KIB), 10 * KIB);
    member.intake.set_state_bytes(20 * KIB);
    assert_eq!(
        member.intake.seal_threshold_bytes(10 * KIB),
        20 * KIB,
        "each seal writes the small state again"
    );
    member.disk_has(OPTIONS.append_reserve_bytes() + 30 * KIB);
    assert_eq!(member.intake.seal_threshold_bytes(1 << 30), 10 * KIB);
    member.disk_has(0);
    assert_eq!(member.intake.seal_threshold_bytes(1 << 30), KIB);
}

#[test]
fn exhausted_memory_refuses_only_appends() {
    let member = Member::new();
    let usage = MemoryUsage { used: 95, total: 100 };
    member.intake.memory().set(Pressure::Exhausted, usage);
    let full = Full::Pressure { used: 95, total: 100 };
    assert_eq!(member.admit(1).unwrap_err(), full);
    assert_eq!(member.intake.refusal(BTreeSet::new), Some(full));
    assert_eq!(member.admit_removal(), Ok(()));
    assert_eq!(member.intake.accept_entries(1), Ok(()));
    member.intake.memory().set(Pressure::Normal, usage);
    member.admit(1).unwrap();
}

#[test]
fn leader_seals_earlier_for_a_pressed_follower() {
    const SEAL_BYTES: u64 = 16 << 20;
    let options = Options { unsealed_bytes_max: u64::MAX, ..OPTIONS };
    let intake = Intake::new(SharedEngine::default(), options);
    assert_eq!(intake.seal_threshold_bytes(SEAL_BYTES), SEAL_BYTES);
    intake.memory().set_follower(2, Pressure::Elevated);
    assert_eq!(intake.seal_threshold_bytes(SEAL_BYTES), SEAL_BYTES / 4);
    intake.memory().set_follower(2, Pressure::Critical);
    assert_eq!(intake.seal_threshold_bytes(SEAL_BYTES), SEAL_BYTES / 8);
}

#[test]
fn full_disk_refuses_appends_but_accepts_removals() {
    let mut member = Member::new();
    member.disk_has(OPTIONS.append_reserve_bytes() + 50 * KIB);
    member.admit(10 * KIB).unwrap();
    member.hold(50 * KIB);
    assert!(matches!(member.admit(1), Err(Full::Disk { .. })), "the overlay must fit the disk");
    assert_eq!(member.admit_removal(), Ok(()));
    member.disk_has(OPTIONS.removal_reserve_bytes());
    assert_eq!(member.admit_removal(), Ok(()));
    member.disk_has(OPTIONS.removal_reserve_bytes() - 1);
    assert!(matches!(member.admit_removal(), Err(Full::Disk { .. })));
    assert_eq!(
        member.intake.accept_entries(1),
        Ok(()),
        "followers accept what an equal leader admitted"
    );
    member.disk_has(OPTIONS.entry_reserve_bytes() - 1);
    assert!(matches!(member.intake.accept_entries(1), Err(Full::Disk { .. })));
}

#[test]
fn entries_since_last_sample_count_towards_disk() {
    let member = Member::new();
    member.disk_has(OPTIONS.entry_reserve_bytes() + 10 * KIB);
    member.intake.accept_entries(11 * KIB).unwrap();
    assert!(matches!(member.intake.accept_entries(1), Err(Full::Disk { .. })));
}

#[test]
fn majority_of_full_voters_stops_appends() {
    let member = Member::new();
    member.intake.set_follower(2, true, true);
    member.admit(1).unwrap();
    member.intake.set_follower(3, true, true);
    let full = Full::Followers { full: 2, voters: 3 };
    assert_eq!(member.admit(1).unwrap_err(), full);
    assert_eq!(member.admit_removal(), Ok(()));
    for follower in [2, 3] {
        member.intake.set_follower(follower, true, false);
    }
    assert_eq!(member.admit_removal(), Err(full));
    member.intake.set_follower(2, false, true);
    member.admit(1).unwrap();
}

#[tokio::test]
async fn refused_append_requests_a_seal() {
    let mut member = Member::new();
    member.hold(99 * KIB);
    assert!(futures::poll!(std::pin::pin!(member.intake.wait_for_refusal())).is_pending());
    assert!(member.admit(50 * KIB).is_err());
    member.intake.wait_for_refusal().await;
}

#[test]
fn large_merges_leave_the_space_of_appends() {
    let mut member = Member::new();
    member.hold(50 * KIB);
    assert_eq!(member.intake.merge_reserve_bytes(1 << 30), member.intake.min_free_for_appends());
    assert_eq!(member.intake.merge_reserve_bytes(KIB), OPTIONS.removal_reserve_bytes());
    let needed = member.intake.min_free_for_appends();
    member.intake.set_state_bytes(100 * KIB);
    assert!(
        member.intake.min_free_for_appends() > needed + 100 * KIB,
        "a seal also writes the state"
    );
}
