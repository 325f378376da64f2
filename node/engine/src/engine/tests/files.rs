//! The engine over sealed files: removed events stay hidden when the files change, and their keys leave.

use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::compaction::{Allowed, Compaction, Step};
use crate::storage::{Options, RemovedPart, Share, Store};

pub(super) fn open(folder: &tempfile::TempDir) -> Store {
    Store::open_folder(folder.path(), &Options::default(), Uuid::nil).unwrap()
}

/// Writes a frozen overlay into a store.
fn seal_into(store: &Store, sealing: &Sealing) {
    store.seal(sealing.input(Bytes::new())).unwrap();
}

/// Seals the store of an engine.
pub(super) fn seal(tested: &mut Tested, store: &Store) {
    tested.command(Command::Seal);
    let sealing = tested.shared.write().take_sealing().unwrap();
    seal_into(store, &sealing);
    tested.shared.write().replace_files(store.sealed());
}

const ALLOWED: Allowed = Allowed { merges: true, reclaims: true };

/// Begins to delete the events of all sealed removals from the files that have enough of them.
fn begin_reclaim(store: &Store, share: Share) -> Compaction {
    let mut compaction = Compaction::new(store, Duration::from_hours(1));
    compaction.reclaim_now(share);
    compaction
}

/// Deletes the events of all sealed removals from the files.
pub(super) fn reclaim(tested: &Tested, store: &Store) {
    reclaim_share(tested, store, Share::Any);
}

/// Deletes the events of all sealed removals from the files that have enough of them.
pub(super) fn reclaim_share(tested: &Tested, store: &Store, share: Share) {
    run(tested, store, &mut begin_reclaim(store, share));
}

/// Executes all steps that are due.
pub(super) fn run(tested: &Tested, store: &Store, compaction: &mut Compaction) {
    while let Some(step) = compaction.next_step(store, ALLOWED).unwrap() {
        match step {
            Step::Planned => {}
            Step::Merge(plan) => store.merge(&plan).unwrap(),
            Step::Reclaim(task) => {
                let reclaimed = task.execute(store).unwrap();
                compaction.finish_task(&task, Some(&reclaimed));
            }
            Step::Reclaimed(remaining) => {
                let mut engine = tested.shared.write();
                engine.replace_files(store.sealed());
                engine.replace_removals(remaining);
            }
        }
    }
}

#[test]
fn files_of_another_member_hide_removed_events() {
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (store, other) = (open(&folders[0]), open(&folders[1]));
    let mut tested = Tested::with_two_streams();
    tested.truncate("a", 2);
    tested.command(Command::Seal);
    let sealing = tested.shared.write().take_sealing().unwrap();
    seal_into(&store, &sealing);
    seal_into(&other, &sealing);
    tested.shared.write().replace_files(store.sealed());
    reclaim(&tested, &store);
    assert_ne!(store.checkpoint().unwrap().records, other.checkpoint().unwrap().records);
    assert_eq!(tested.all_ids(), [3, 4]);

    // Frozen, but not written to files yet.
    tested.append_one("b", 5);
    tested.command(Command::Seal);
    let waiting = tested.shared.write().take_sealing().unwrap();

    // The other member has reclaimed nothing, so its files still contain the removed events.
    tested.shared.write().replace_files_from_member(other.sealed());
    let check = |tested: &Tested| {
        assert_eq!(tested.all_ids(), [3, 4, 5]);
        assert_eq!(tested.reader.event(Uuid::from_u128(1)).unwrap(), None);
    };
    check(&tested);
    let unread = tested.shared.read().unread_removals().unwrap();
    unread.read();
    assert!(tested.shared.read().unread_removals().is_none());
    check(&tested);

    seal_into(&other, &waiting);
    let sealed = other.checkpoint().unwrap();
    let engine =
        Engine::from_checkpoint(&sealed.state, &sealed.local_state, other.sealed()).unwrap();
    *tested.shared.write() = engine;
    check(&tested);
}

#[test]
fn removed_streams_are_not_read_at_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::with_two_streams();
    tested.truncate("a", 2);
    tested.delete("b");
    seal(&mut tested, &store);

    let sealed = store.checkpoint().unwrap();
    let engine =
        Engine::from_checkpoint(&sealed.state, &sealed.local_state, store.sealed()).unwrap();
    let unread = engine.unread_removals().expect("opening reads no removals");
    *tested.shared.write() = engine;
    assert_eq!(tested.all_ids(), [3]);
    unread.read();
    assert!(tested.shared.read().unread_removals().is_none());
    assert_eq!(tested.all_ids(), [3]);
}

#[test]
fn replacement_of_files_ends_a_reclaim() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::with_two_streams();
    tested.delete("b");
    seal(&mut tested, &store);
    let mut compaction = begin_reclaim(&store, Share::Any);
    let mut steps = std::iter::from_fn(|| compaction.next_step(&store, ALLOWED).unwrap());
    assert!(steps.any(|step| matches!(step, Step::Reclaim(_))));
    store.replace_files(&store.checkpoint().unwrap(), || ()).unwrap();
    assert!(compaction.next_step(&store, ALLOWED).unwrap().is_none());
}

#[test]
fn received_files_are_reclaimed_again() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::with_two_streams();
    tested.delete("b");
    seal(&mut tested, &store);
    let mut compaction = begin_reclaim(&store, Share::Any);
    run(&tested, &store, &mut compaction);
    compaction.reclaim_now(Share::Any);
    assert!(compaction.next_step(&store, ALLOWED).unwrap().is_none(), "it was complete");
    store.replace_files(&store.checkpoint().unwrap(), || ()).unwrap();
    compaction.reclaim_now(Share::Any);
    assert!(compaction.next_step(&store, ALLOWED).unwrap().is_some());
}

#[test]
fn full_reclaim_is_repeated_after_a_failure() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    let events: Vec<_> = (1..10).map(|id| (id, "")).collect();
    tested.append(vec![part(Expectation::Any, "a", &events)]);
    tested.append_one("b", 10);
    tested.delete("b");
    seal(&mut tested, &store);
    let has_removed_event = || {
        let sealed = store.sealed();
        let files = sealed.layers.iter().flat_map(|layer| &layer.records);
        let mut records = files.flat_map(|file| file.reader.entries().unwrap());
        records.any(|stored| stored.unwrap().record.stream_id() == "b")
    };
    let mut compaction = begin_reclaim(&store, Share::Any);
    let task = loop {
        let step = compaction.next_step(&store, ALLOWED).unwrap();
        if let Step::Reclaim(task) = step.expect("a file to reclaim") {
            break task;
        }
    };
    compaction.finish_task(&task, None);
    run(&tested, &store, &mut compaction);
    assert!(has_removed_event());
    compaction.reclaim_now(Share::Fifth);
    run(&tested, &store, &mut compaction);
    assert!(!has_removed_event(), "one event of eleven is enough this time");
}

#[test]
fn later_removals_are_kept_after_a_reclaim() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::with_two_streams();
    tested.delete("b");
    seal(&mut tested, &store);
    // Not sealed yet, so its events must stay in the files.
    tested.truncate("a", 2);
    reclaim(&tested, &store);
    assert_eq!(tested.all_ids(), [3]);
    let sealed = store.sealed();
    let first = sealed.layers[0].record_at_or_after(0).unwrap().unwrap();
    assert_eq!((first.record.stream_id(), first.removed), ("a", 0));
    seal(&mut tested, &store);
    reclaim(&tested, &store);
    assert_eq!(tested.all_ids(), [3]);
    let first = store.sealed().layers[0].record_at_or_after(0).unwrap().unwrap();
    assert_eq!((first.record.stream_id(), first.removed), ("a", 2));
}

#[test]
fn keys_of_removed_events_leave_the_runs() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    let moved = Given { id: 7, event_type: "moved-house", tags: &["person:ada"], data: "{}" };
    tested.append(vec![part_of(Expectation::Any, "ada", &[moved])]);
    tested.append_one("other", 8);
    tested.delete("ada");
    seal(&mut tested, &store);
    let has_key_with = |text: &[u8]| {
        let sealed = store.sealed();
        let mut entries = sealed.layers.iter().flat_map(|layer| layer.run.entries().unwrap());
        entries.any(|entry| entry.unwrap().0.windows(text.len()).any(|part| part == text))
    };
    let id = Uuid::from_u128(7).into_bytes();
    let texts: [&[u8]; 3] = [b"person:ada", b"moved-house", &id];
    assert!(texts.iter().all(|text| has_key_with(text)));
    reclaim(&tested, &store);
    assert!(!texts.iter().any(|text| has_key_with(text)));

    // The head stays: versions continue. The id can be used again.
    let next = tested.next_position();
    assert_eq!(tested.append_one("ada", 7), appended(&[1], next, next));
    assert_eq!(tested.append_one("ada", 7), appended(&[1], next, next), "a retry");
}

/// The keys of reclaimed records can stay for weeks, and a scavenge looks up a time in every stream.
#[test]
fn look_up_by_time_skips_reclaimed_records() {
    const EVENTS: u64 = 500;
    let folder = tempfile::tempdir().unwrap();
    // Too small for any block, so that every look-up counts.
    let options = Options { cache_bytes: 4 << 10 };
    let store = Store::open_folder(folder.path(), &options, Uuid::nil).unwrap();
    let mut tested = Tested::default();
    for version in 0..EVENTS {
        let event = part(Expectation::Any, "a", &[(u128::from(version) + 1, "")]);
        tested.append_at(10 * version, vec![event]);
    }
    tested.truncate("a", EVENTS - 10);
    seal(&mut tested, &store);
    let file = store.checkpoint().unwrap().records[0].file.name.clone();
    let removed_part = |stored: &crate::event::StoredRecord| {
        let is_removed = stored.record.stream_id() == "a";
        Ok(RemovedPart::before(if is_removed { EVENTS - 10 } else { 0 }))
    };
    assert!(store.reclaim_records(&file, Share::Any, &removed_part).unwrap().rewritten);
    tested.shared.write().replace_files(store.sealed());

    let before = store.blocks_read();
    let found = tested.reader.first_version_at("a", 10 * (EVENTS - 4) - 5).unwrap();
    assert_eq!(found, EVENTS - 4);
    let blocks = store.blocks_read() - before;
    assert!(blocks < EVENTS / 2, "{blocks} blocks for ten events");
}

/// Apply holds the engine's lock, so it should not wait for a disk.
#[test]
fn prefetched_removals_read_no_more_blocks() {
    const STREAMS: u128 = 5_000;
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = Tested::default();
    tested.command(Command::RaiseLevel(FeatureLevel::SCAVENGES));
    // So many keys that those of a stream are on several pages of the filter.
    let stream = |number: u128| format!("s-{number:04}");
    let streams = (0..STREAMS).map(|id| part(Expectation::Any, &stream(id), &[(id + 1, "")]));
    tested.append(streams.collect());
    seal(&mut tested, &store);
    let delete = Command::Delete { stream_id: stream(STREAMS / 2), expectation: Expectation::Any };
    let cut = StreamCut {
        stream_id: stream(0),
        first_version: 0,
        before_version: 1,
        first_epoch_us: None,
        needs_snapshot: true,
        holds: false,
    };
    let scavenge = Command::Scavenge(Scavenge { subscription_changes: None, cuts: vec![cut] });
    for command in [delete, scavenge] {
        prefetch(&encode_group(1_000, &[command.encode()]), &tested.reader);
        let before = store.blocks_read();
        tested.command(command.clone());
        assert_eq!(store.blocks_read(), before, "{command:?}");
    }
}
