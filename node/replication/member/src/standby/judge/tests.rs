//! Promotions as tables, and all short sequences of observations.

use super::Action::{Announce, Found, OfferLoss, Wait};
use super::Announcement::{Postponed, Refused, Written};
use super::*;

const QUIET_TIME: Duration = Duration::from_secs(15);
const CLOSING_TIME: Duration = Duration::from_secs(6);
const WRITTEN: Announcement = Written { generation: 0 };
const LOSSY: Action = Found { is_lossless: false };
/// The point in which the source is closed.
const LAST: &str = "last";

/// A standby that is current. Each point is its own nonce.
fn at(second: u64, point: &'static str, approved: &'static str) -> Observation<'static> {
    Observation {
        elapsed: Duration::from_secs(second),
        point_id: point,
        loss_nonce: point,
        approved_nonce: approved,
        closed_generation: (point == LAST).then_some(0),
        fetched_bytes: Some(0),
        is_current: true,
        has_polled: true,
        has_announced: false,
    }
}

/// Each row has the result of the announcement, if one is expected, and the action after that.
#[track_caller]
fn check(rows: &[(Observation<'_>, Option<Announcement>, Action)]) {
    let mut judge = PromotionJudge::new(QUIET_TIME, CLOSING_TIME);
    for (seen, announcement, expected) in rows {
        let mut action = judge.step(seen);
        if let Some(announcement) = announcement {
            assert!(matches!(action, Announce { .. }), "{action:?} for {seen:?}");
            action = judge.conclude(seen, *announcement);
        }
        assert_eq!(action, *expected, "{seen:?}");
    }
}

#[test]
fn planned_switch_waits_for_the_last_state() {
    check(&[
        (Observation { is_current: false, ..at(0, "a", "") }, None, Wait),
        (Observation { fetched_bytes: None, ..at(1, "a", "") }, None, Wait),
        (at(2, "a", ""), Some(WRITTEN), Wait),
        (at(16, "a", ""), None, Wait),
        (at(17, "a", ""), None, OfferLoss),
        (at(18, LAST, ""), Some(WRITTEN), Found { is_lossless: true }),
    ]);
}

#[test]
fn approval_gives_the_source_time_to_close() {
    check(&[
        (at(0, "a", ""), Some(WRITTEN), Wait),
        (at(20, "a", "a"), Some(WRITTEN), Wait),
        (at(25, "a", "a"), None, OfferLoss),
        (at(26, "a", "a"), Some(WRITTEN), LOSSY),
    ]);
}

#[test]
fn failed_write_of_an_approval_is_repeated() {
    let begun = [(at(0, "a", ""), Some(WRITTEN), Wait), (at(20, "a", "a"), Some(Postponed), Wait)];
    let written =
        [(at(21, "a", "a"), Some(WRITTEN), Wait), (at(27, "a", "a"), Some(WRITTEN), LOSSY)];
    let given_up =
        [(at(34, "a", "a"), Some(Postponed), Wait), (at(35, "a", "a"), Some(Postponed), LOSSY)];
    for end in [written, given_up] {
        check(&[begun, end].concat());
    }
}

#[test]
fn newer_point_voids_an_approval() {
    check(&[
        (at(0, "a", "a"), Some(WRITTEN), Wait),
        (at(15, "b", "a"), None, Wait),
        (at(30, "b", "a"), None, OfferLoss),
        (at(31, "b", "b"), Some(WRITTEN), LOSSY),
    ]);
}

#[test]
fn only_a_successful_download_delays_the_offer() {
    let fetching = |second, fetched_bytes| Observation {
        is_current: false,
        fetched_bytes,
        ..at(second, "a", "")
    };
    check(&[
        (fetching(0, Some(0)), None, Wait),
        (fetching(15, Some(1)), None, Wait),
        (fetching(29, None), None, Wait),
        (fetching(30, Some(2)), None, OfferLoss),
    ]);
}

#[test]
fn reopened_source_must_close_again() {
    check(&[
        (at(0, "a", ""), Some(WRITTEN), Wait),
        (at(1, LAST, ""), Some(Written { generation: 1 }), Wait),
        (at(16, LAST, ""), None, OfferLoss),
    ]);
}

#[test]
fn approval_without_the_location_needs_one_poll() {
    check(&[
        (Observation { has_polled: false, ..at(0, "a", "a") }, Some(Postponed), Wait),
        (at(1, "a", "a"), Some(Postponed), LOSSY),
    ]);
}

#[test]
fn restarted_standby_repeats_its_approval() {
    let at = |second| Observation { has_announced: true, ..at(second, "a", "a") };
    check(&[
        (at(0), Some(Postponed), Wait),
        (at(14), Some(Postponed), Wait),
        (at(15), Some(Postponed), LOSSY),
    ]);
}

#[test]
fn no_sequence_founds_with_an_unapproved_loss() {
    assert!(explore(&PromotionJudge::new(QUIET_TIME, CLOSING_TIME), 0, 3) > 0);
}

/// Checks all sequences of so many observations, and returns how many of them found a store.
fn explore(before: &PromotionJudge, second: u64, length: u32) -> u64 {
    let Some(rest) = length.checked_sub(1) else { return 0 };
    let mut founded = 0;
    for seen in observations_after(second) {
        let second = seen.elapsed.as_secs();
        let mut judge = before.clone();
        match judge.step(&seen) {
            Announce { is_first } => assert!(!is_first || seen.is_current || seen.is_approved()),
            Found { .. } => panic!("no announcement precedes {seen:?}"),
            Wait | OfferLoss => {
                founded += explore(&judge, second, rest);
                continue;
            }
        }
        for announcement in [WRITTEN, Written { generation: 1 }, Postponed, Refused] {
            let mut judge = judge.clone();
            let Found { is_lossless } = judge.conclude(&seen, announcement) else {
                founded += explore(&judge, second, rest);
                continue;
            };
            assert_ne!(announcement, Refused);
            assert_eq!(is_lossless, seen.point_id == LAST && announcement == WRITTEN, "{seen:?}");
            assert!(is_lossless || seen.approved_nonce == seen.point_id, "{seen:?}");
            assert!(seen.is_final_in(0), "{seen:?}");
            founded += 1;
        }
    }
    founded
}

fn observations_after(second: u64) -> Vec<Observation<'static>> {
    let mut all = Vec::new();
    for pause in [1, QUIET_TIME.as_secs()] {
        for (point, approved) in [("a", ""), ("a", "a"), ("b", "a"), (LAST, "a"), (LAST, LAST)] {
            let seen = at(second + pause, point, approved);
            all.push(seen);
            all.push(Observation { is_current: false, fetched_bytes: None, ..seen });
        }
    }
    all
}
