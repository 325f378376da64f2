//! Removed events stay for subscriptions until their release, and only for them.

use std::ops::Range;

use super::files::{open, reclaim, seal};
use super::*;
use crate::engine::holds::{HoldId, Release, Skipped, StreamRelease};

fn with_subscription() -> Tested {
    let mut tested = Tested::with_two_streams();
    tested.command(Command::RaiseLevel(FeatureLevel::HOLDS));
    tested.created("old", "");
    tested
}

/// The ids of the stream `a`, which a read of the stream and one of the store must agree on.
#[track_caller]
fn ids_of_a(reader: &StateReader) -> Vec<u128> {
    let mut all = reader.read_all(&AllRead::default()).unwrap();
    assert_eq!(reader.count(&AllRead::default()).unwrap().events, all.events.len() as u64);
    all.events.retain(|event| event.stream_id() == "a");
    assert_eq!(ids(&reader.read_stream(&StreamRead::of("a")).unwrap()), ids(&all));
    if let Some(first) = all.events.first() {
        assert_eq!(reader.first_version_from("a", 0).unwrap(), first.version);
    }
    ids(&all)
}

#[track_caller]
fn delivered(tested: &Tested, name: &str) -> Vec<u128> {
    ids_of_a(&tested.reader.with_claim(tested.known(name).claim()))
}

fn release(tested: &mut Tested, versions: Range<u64>, skipped: Vec<Skipped>) -> Outcome {
    let streams = vec![StreamRelease { stream_id: "a".to_owned(), versions, skipped }];
    let subscription_changes = tested.reader.subscription_changes();
    tested.command(Command::Release(Release { subscription_changes, streams }))
}

#[test]
fn held_events_survive_reclaims_and_stay_hidden() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), with_subscription());
    tested.delete("a");
    tested.created("new", "");
    for (released, left) in [(0..0, &[1, 2, 3][..]), (0..1, &[2, 3]), (1..3, &[])] {
        release(&mut tested, released, Vec::new());
        // The list of removals drops a stream with the second reclaim.
        for id in [10, 20, 30] {
            assert_eq!(delivered(&tested, "old"), left);
            assert!(ids_of_a(&tested.reader).is_empty() && delivered(&tested, "new").is_empty());
            seal(&mut tested, &store);
            reclaim(&tested, &store);
            tested.append_one("b", id + left.len() as u128);
        }
        seal(&mut tested, &store);
        let sealed = store.checkpoint().unwrap();
        *tested.shared.write() =
            Engine::from_checkpoint(&sealed.state, &sealed.local_state, store.sealed()).unwrap();
        tested.shared.read().unread_removals().unwrap().read();
        let stored =
            tested.reader.with_removed_from(0).read_all(&AllRead { last: 2, ..AllRead::default() });
        assert_eq!(ids(&stored.unwrap()), left);
        let of_stream = tested.reader.with_removed_from(0).read_stream(&StreamRead::of("a"));
        assert_eq!(of_stream.is_ok(), left.len() == 3, "a gap must not pass in silence");
        assert_eq!(tested.reader.held_streams(), u64::from(!left.is_empty()));
    }
}

#[test]
fn removed_events_are_found_in_older_runs() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), with_subscription());
    seal(&mut tested, &store);
    for (epoch_us, id) in [(2_000, 5), (3_000, 6)] {
        tested.append_at(epoch_us, vec![part(Expectation::Any, "a", &[(id, "")])]);
        seal(&mut tested, &store);
    }
    for (before, left) in [(0, &[1, 2, 3, 5, 6][..]), (3, &[5, 6]), (4, &[6])] {
        tested.truncate("a", before);
        assert_eq!(ids_of_a(&tested.reader), left);
        assert_eq!(delivered(&tested, "old"), [1, 2, 3, 5, 6]);
        assert_eq!(ids_of_a(&tested.reader.with_removed_from(0)), [1, 2, 3, 5, 6]);
    }
}

#[test]
fn later_subscription_gets_only_later_removals() {
    let mut tested = with_subscription();
    tested.truncate("a", 1);
    tested.created("new", "");
    tested.truncate("a", 2);
    tested.delete("a");
    assert_eq!(delivered(&tested, "old"), [1, 2, 3]);
    assert_eq!(delivered(&tested, "new"), [2, 3]);
    tested.created("newest", "");
    tested.tombstone("a");
    assert!(
        delivered(&tested, "new").ends_with(&[2, 3]) && delivered(&tested, "newest").is_empty()
    );
}

#[test]
fn repeated_release_counts_its_skips_once() {
    let mut tested = with_subscription();
    tested.truncate("a", 2);
    let events = Dropped { first_position: 0, last_position: 1, events: 2 };
    for (versions, streams) in [(0..3, 0), (0..2, 1), (0..2, 0)] {
        let skipped = vec![Skipped { holder: "old".to_owned(), events }];
        assert_eq!(release(&mut tested, versions, skipped), Outcome::Released { streams });
    }
    assert_eq!((tested.known("old").dropped, delivered(&tested, "old")), (2, vec![3]));
}

#[test]
fn pages_list_each_current_hold_once() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), with_subscription());
    tested.truncate("a", 1);
    tested.delete("b");
    seal(&mut tested, &store);
    release(&mut tested, 0..1, Vec::new());
    tested.truncate("a", 2);
    tested.delete("a");
    let (mut next, mut listed) = (Some(HoldId::default()), Vec::new());
    while let Some(from) = next {
        let page = tested.reader.holds(&from, 1).unwrap();
        listed.extend(page.streams.into_iter().map(|it| (it.stream_id, it.versions)));
        next = page.next;
    }
    assert_eq!(listed, [("b".to_owned(), 0..1), ("a".to_owned(), 1..3)]);
}

#[test]
fn lower_level_holds_nothing() {
    let mut tested = Tested::with_two_streams();
    tested.command(Command::RaiseLevel(FeatureLevel::SEALED_KEYS));
    tested.created("old", "");
    tested.truncate("a", 1);
    tested.command(Command::RaiseLevel(FeatureLevel::HOLDS));
    tested.delete("a");
    assert_eq!(delivered(&tested, "old"), [2, 3]);
}
