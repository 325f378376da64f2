//! Decisions of apply on imports.

use std::sync::Arc;

use proptest::prelude::*;
use uuid::Uuid;

use super::ImportMode::{Append, Preserve, PreserveWhole};
use super::{ImportCommand, ImportEvent, ImportMode, ImportOutcome, ImportRefusal};
use crate::engine::{
    AllRead, Command, Expectation, FeatureLevel, LogPosition, Outcome, Refusal, SharedEngine,
    StateReader, SubscriptionCommand, encode_group, level_needed,
};
use crate::event::{EventDraft, encode_record};

const NOW_US: u64 = 1_000;

fn empty_store() -> SharedEngine {
    let engine = SharedEngine::default();
    apply(&engine, &Command::RaiseLevel(FeatureLevel::DATA));
    engine
}

fn apply(engine: &SharedEngine, command: &Command) -> Outcome {
    let group = encode_group(NOW_US, &[command.encode()]);
    engine.write().apply_group(&group, LogPosition { term: 1, index: 1 }).unwrap().remove(0)
}

fn import(engine: &SharedEngine, mode: ImportMode, events: &[ImportEvent]) -> Outcome {
    apply(engine, &Command::Import(ImportCommand { mode, events: events.to_vec() }))
}

fn event(id: u128, stream: &str, version: u64, epoch_us: u64) -> ImportEvent {
    let draft = EventDraft::new(Uuid::from_u128(id), "happened", b"1");
    ImportEvent { record: encode_record(stream, &[draft]).unwrap(), version, epoch_us }
}

fn stored(engine: &SharedEngine) -> Vec<ImportEvent> {
    let page = StateReader::new(Arc::clone(engine)).read_all(&AllRead::default()).unwrap();
    let events = page.events.iter();
    events
        .map(|it| event(it.event().event_id.as_u128(), it.stream_id(), it.version, it.epoch_us))
        .collect()
}

const fn counted(imported: u64, skipped: u64) -> Outcome {
    Outcome::Import(ImportOutcome { imported, skipped })
}

proptest! {
    #[test]
    fn overlapping_imports_store_each_event_once(
        streams in prop::collection::vec(0_usize..3, 1..30),
        steps in prop::collection::vec((0_usize..6, 1_usize..6), 30),
        preserve in any::<bool>(),
    ) {
        let (mode, mut next) = if preserve { (Preserve, [0, 7, 1 << 40]) } else { (Append, [0; 3]) };
        let mut events = Vec::new();
        for (id, stream) in (2_u64..).zip(streams) {
            let epoch_us = if preserve { id / 2 } else { NOW_US };
            events.push(event(id.into(), ["a", "b", "c"][stream], next[stream], epoch_us));
            next[stream] += 1;
        }
        let (engine, mut done) = (empty_store(), 0_usize);
        for (back, ahead) in steps {
            let (start, end) = (done.saturating_sub(back), events.len().min(done + ahead));
            let expected = counted((end - done) as u64, (done - start) as u64);
            prop_assert_eq!(import(&engine, mode, &events[start..end]), expected);
            done = end;
        }
        prop_assert_eq!(stored(&engine), events);
    }
}

#[test]
fn reused_id_refuses_the_whole_import() {
    let (engine, event_id) = (empty_store(), Uuid::from_u128(1));
    let (first, moved) = (event(1, "a", 0, NOW_US), event(1, "b", 0, NOW_US));
    let reused = Outcome::Refused(Refusal::EventIdReused { event_id });
    assert_eq!(import(&engine, Append, &[first.clone(), moved.clone()]), reused);
    assert_eq!(import(&engine, Append, &[first.clone(), first.clone()]), counted(1, 1));
    let record = encode_record("a", &[EventDraft::new(event_id, "happened", b"2")]).unwrap();
    for other in [moved, ImportEvent { record, version: 0, epoch_us: NOW_US }] {
        assert_eq!(import(&engine, Append, &[event(2, "a", 0, 0), other]), reused);
    }
    assert_eq!(stored(&engine), [first]);
}

#[test]
fn tombstoned_stream_refuses_the_whole_import() {
    let (engine, stream_id) = (empty_store(), "b".to_owned());
    apply(
        &engine,
        &Command::Tombstone { stream_id: stream_id.clone(), expectation: Expectation::Any },
    );
    let outcome = import(&engine, Append, &[event(1, "a", 0, 0), event(2, "b", 0, 0)]);
    assert_eq!(outcome, Outcome::Refused(Refusal::StreamTombstoned { stream_id }));
    assert_eq!(engine.read().events(), 0);
}

#[test]
fn preserve_refuses_gaps_and_disordered_times() {
    let (engine, event_id) = (empty_store(), Uuid::from_u128(2));
    assert_eq!(import(&engine, Preserve, &[event(1, "a", 5, 10)]), counted(1, 0));
    let version = u64::MAX;
    for (wrong, refusal) in [
        (event(2, "a", 7, 10), ImportRefusal::VersionGap { event_id, version: 7, next: 6 }),
        (
            event(2, "b", version, 10),
            ImportRefusal::VersionTooHigh { event_id, version, maximum: 1 << 62 },
        ),
        (event(2, "b", 0, 9), ImportRefusal::TimeDecreases { event_id, epoch_us: 9, minimum: 10 }),
        (
            event(2, "b", 0, 1_001),
            ImportRefusal::TimeInFuture { event_id, epoch_us: 1_001, maximum: NOW_US },
        ),
    ] {
        assert_eq!(import(&engine, Preserve, &[wrong]), Outcome::Refused(refusal.into()));
    }
    let engine = engine.read();
    assert_eq!((engine.events(), engine.streams(), engine.epoch_us()), (1, 1, NOW_US));
}

#[test]
fn preserve_after_other_events_only_skips() {
    let engine = empty_store();
    import(&engine, Preserve, &[event(1, "a", 0, 10)]);
    import(&engine, Append, &[event(2, "a", 0, 0)]);
    assert_eq!(import(&engine, Preserve, &[event(1, "a", 0, 10)]), counted(0, 1));
    let refused = Outcome::Refused(ImportRefusal::NotEmpty { position: 1 }.into());
    assert_eq!(import(&engine, Preserve, &[event(3, "b", 0, 10)]), refused);
}

#[test]
fn whole_streams_begin_at_zero_or_get_versions() {
    let engine = empty_store();
    apply(&engine, &Command::RaiseLevel(FeatureLevel::MOVES));
    let next = reckon_api::v1::ImportRequest::NEXT_VERSION;
    let late = ImportRefusal::VersionGap { event_id: Uuid::from_u128(1), version: 1, next: 0 };
    let outcome = import(&engine, PreserveWhole, &[event(1, "a", 1, 10)]);
    assert_eq!(outcome, Outcome::Refused(late.into()));

    let events = vec![event(1, "a", 0, 10), event(2, "b", next, 10), event(3, "a", next, 20)];
    assert_eq!(import(&engine, PreserveWhole, &events), counted(3, 0));
    assert_eq!(import(&engine, PreserveWhole, &events), counted(0, 3));
    let expected = [event(1, "a", 0, 10), event(2, "b", 0, 10), event(3, "a", 1, 20)];
    assert_eq!(stored(&engine), expected);
    let command = Command::Import(ImportCommand { mode: PreserveWhole, events });
    assert_eq!(level_needed(&command.encode()), FeatureLevel::MOVES);
}

#[test]
fn subscription_ends_preservation_only_below_its_level() {
    let refused = Outcome::Refused(ImportRefusal::NotEmpty { position: 1 }.into());
    for (level, expected) in [(FeatureLevel::HOLDS, refused), (FeatureLevel::MOVES, counted(1, 0))]
    {
        let engine = empty_store();
        apply(&engine, &Command::RaiseLevel(level));
        import(&engine, Preserve, &[event(1, "a", 0, 10)]);
        let create = SubscriptionCommand::Create { name: "s".to_owned(), definition: "all".into() };
        apply(&engine, &Command::Subscription(create));
        assert_eq!(import(&engine, Preserve, &[event(2, "a", 1, 20)]), expected);

        let read = AllRead { include_system: true, ..AllRead::default() };
        let notice = StateReader::new(engine).read_all(&read).unwrap().events.remove(1);
        let changed_us = notice.event().occurred_at_us.map_or(notice.epoch_us, i64::cast_unsigned);
        assert_eq!(changed_us, NOW_US);
    }
}

#[test]
fn deleted_journal_does_not_end_preservation() {
    use crate::engine::subscriptions::{Advance, Dropped, SubscriptionTarget};
    let engine = empty_store();
    apply(&engine, &Command::RaiseLevel(FeatureLevel::MOVES));
    import(&engine, Preserve, &[event(1, "a", 0, 10)]);
    let create = SubscriptionCommand::Create { name: "s".to_owned(), definition: "all".into() };
    let Outcome::Subscription { state, .. } = apply(&engine, &Command::Subscription(create)) else {
        panic!("no subscription")
    };
    let target = SubscriptionTarget { name: "s".to_owned(), id: state.id };
    let advance = Advance {
        target: target.clone(),
        generation: state.generation,
        term: 1,
        progress: None,
        parked: Vec::new(),
        dropped: vec![Dropped { first_position: 0, last_position: 0, events: 1 }],
        replayed: std::collections::BTreeSet::new(),
    };
    let advances = vec![advance];
    apply(&engine, &Command::Subscription(SubscriptionCommand::Advance { advances }));
    apply(&engine, &Command::Subscription(SubscriptionCommand::Delete { target }));
    assert_eq!(import(&engine, Preserve, &[event(2, "a", 1, 20)]), counted(1, 0));
    assert_eq!(StateReader::new(engine).preserved_end(), 6);
}

#[test]
fn fuzzed_imports_are_refused_or_applied() {
    let events = vec![event(1, "a", 5, 10), event(2, "b", 0, 10), event(3, "a", 6, 300)];
    let valid = Command::Import(ImportCommand { mode: Preserve, events }).encode();
    for at in 2..valid.len() {
        assert!(Command::decode(&valid.slice(..at)).is_err());
        for bit in 0..8 {
            let mut mutated = valid.to_vec();
            mutated[at] ^= 1 << bit;
            if let Ok(command) = Command::decode(&mutated.into()) {
                let engine = empty_store();
                apply(&engine, &command);
                assert!(stored(&engine).is_sorted_by_key(|event| event.epoch_us));
            }
        }
    }
}
