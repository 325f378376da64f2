//! Encrypted events and preserved versions in files that are sealed, merged and reclaimed.

use super::encrypted::{data_key, erase, has_secret, master, new_key, secret};
use super::files::{open, reclaim, seal};
use super::*;
use crate::engine::import::{ImportCommand, ImportEvent, ImportMode};
use crate::engine::keys::KeyCommand;
use crate::storage::Store;

/// The number of seals whose files are merged.
const SEALS: u64 = 8;

fn merge_and_restart(tested: &Tested, store: &Store) {
    reclaim(tested, store);
    let sealed = store.checkpoint().unwrap();
    assert_eq!(sealed.runs[0].level, 1, "the files are merged");
    let engine =
        Engine::from_checkpoint(&sealed.state, &sealed.local_state, store.sealed()).unwrap();
    *tested.shared.write() = engine;
}

fn versions(tested: &Tested, read: &StreamRead<'_>) -> Vec<u64> {
    tested.reader.read_stream(read).unwrap().events.iter().map(|event| event.version).collect()
}

#[test]
fn encryption_survives_seals_merges_and_reclaims() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::encrypting());
    let keys = vec![new_key("user-1", 1, &master(0)), new_key("user-2", 2, &master(0))];
    tested.change_keys(KeyCommand::Create(keys));
    let plain = part(Expectation::Any, "user-1", &[(1, "secret"), (2, "secret"), (3, "secret")]);
    tested
        .append(vec![StreamAppend { record: data_key(1).encrypt_record(&plain.record), ..plain }]);
    for number in 0..SEALS {
        tested.append(secret("user-2", u128::from(10 + number), 2));
        seal(&mut tested, &store);
    }
    let check = |tested: &Tested, count: usize, erased: &str| {
        let all = tested.reader.read_all(&AllRead::default()).unwrap().events;
        let read = |stream| tested.reader.read_stream(&StreamRead::of(stream)).unwrap().events;
        assert_eq!(all, [read("user-1"), read("user-2")].concat());
        assert_eq!(all.len(), count);
        for found in all {
            let expected = if found.stream_id() == erased { "" } else { "secret" };
            assert_eq!(found.event().data, expected.as_bytes());
            assert_eq!(found.is_erased(), expected.is_empty());
            assert!(!has_secret(found.stored()));
            let by_id = tested.reader.event(found.event().event_id).unwrap();
            assert_eq!(by_id, Some(found));
        }
        assert_eq!(tested.reader.keys().erased(), u64::from(!erased.is_empty()));
    };
    check(&tested, 11, "");
    merge_and_restart(&tested, &store);
    check(&tested, 11, "");
    assert_eq!(tested.append(secret("user-2", 10, 2)), appended(&[0], 3, 3), "a retry");

    tested.truncate("user-1", 1);
    tested.change_keys(erase("user-2", 9));
    seal(&mut tested, &store);
    merge_and_restart(&tested, &store);
    let first = store.sealed().layers[0].record_at_or_after(0).unwrap().unwrap();
    assert_eq!((first.record.stream_id(), first.removed), ("user-1", 1));
    check(&tested, 10, "user-2");
}

#[test]
fn high_preserved_versions_keep_their_order() {
    for first in [999_997, (1 << 32) - 3, 999_999_999_997, 1_u64 << 62] {
        let folder = tempfile::tempdir().unwrap();
        let (store, mut tested) = (open(&folder), Tested::default());
        tested.command(Command::RaiseLevel(FeatureLevel::DATA));
        for number in 0..SEALS {
            let record = part(Expectation::Any, "a", &[(u128::from(number) + 1, "")]).record;
            let events =
                vec![ImportEvent { record, version: first + number, epoch_us: 1 + number }];
            tested.command(Command::Import(ImportCommand { mode: ImportMode::Preserve, events }));
            seal(&mut tested, &store);
        }
        let last = first + SEALS;
        let next = part(Expectation::Exact(last - 1), "a", &[(99, "")]);
        assert_eq!(tested.append(vec![next]), appended(&[last], SEALS, SEALS));
        let check = |tested: &Tested, first: u64| {
            let forward = StreamRead::of("a");
            let backward = StreamRead { from: u64::MAX, direction: Direction::Backward, ..forward };
            assert_eq!(versions(tested, &forward), (first..=last).collect::<Vec<_>>());
            assert_eq!(versions(tested, &backward), (first..=last).rev().collect::<Vec<_>>());
            assert_eq!(tested.shared.read().events(), last - first + 1);
        };
        check(&tested, first);
        tested.truncate("a", first + 1);
        seal(&mut tested, &store);
        merge_and_restart(&tested, &store);
        check(&tested, first + 1);
    }
}
