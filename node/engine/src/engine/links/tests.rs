//! Compares links with a model, and tests single decisions.

use bytes::BytesMut;
use proptest::prelude::{Just, Strategy, any};
use proptest::{prop_oneof, proptest};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::engine::{
    Command, Expectation, FeatureLevel, LogPosition, Outcome, Refusal, SharedEngine, StreamAppend,
    StreamRead, encode_group, level_needed,
};
use crate::event::codec::Reader;
use crate::event::{EventDraft, encode_record};

const NAME: &str = "paid";
const STREAM: &str = "$link:paid";
const STALE: Outcome = Outcome::Link(LinkOutcome::Stale);

struct Store {
    engine: SharedEngine,
    reader: StateReader,
    index: u64,
}

impl Store {
    fn new() -> Self {
        let engine = SharedEngine::default();
        let mut store = Self { reader: StateReader::new(Arc::clone(&engine)), engine, index: 0 };
        store.apply(&Command::RaiseLevel(FeatureLevel::DATA));
        store
    }

    /// A store with the event 1 and a started link.
    fn with_link() -> Self {
        let mut store = Self::new();
        store.append(1);
        store.change(create(NAME, 1, true, true));
        store
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.index += 1;
        let group = encode_group(self.index, &[command.encode()]);
        let applied = LogPosition { term: 1, index: self.index };
        self.engine.write().apply_group(&group, applied).unwrap().remove(0)
    }

    fn change(&mut self, command: LinkCommand) -> Outcome {
        self.apply(&Command::Link(command))
    }

    fn append(&mut self, id: u128) {
        let append =
            StreamAppend { expectation: Expectation::Any, record: record("source", &[id]) };
        self.apply(&Command::Append { appends: vec![append], condition: None, checks: Vec::new() });
    }

    /// The command that moves the link to the end of the store and appends events with these ids.
    fn advance(&self, ids: &[u128]) -> LinkCommand {
        let link = self.reader.link(NAME).unwrap();
        LinkCommand::Advance(LinkAdvance {
            name: NAME.to_owned(),
            run: link.run,
            from: link.next_position.unwrap_or_default(),
            next: self.reader.next_position(),
            tally: LinkTally { processed: ids.len() as u64, ..LinkTally::default() },
            records: ids.chunks(2).map(|ids| record(STREAM, ids)).collect(),
        })
    }

    fn derived(&self) -> Vec<u128> {
        let page = self.reader.read_stream(&StreamRead::of(STREAM)).unwrap();
        page.events.iter().map(|event| event.event().event_id.as_u128()).collect()
    }
}

fn record(stream_id: &str, ids: &[u128]) -> RecordView {
    let drafts: Vec<_> =
        ids.iter().map(|id| EventDraft::new(Uuid::from_u128(*id), "Paid", b"{}")).collect();
    encode_record(stream_id, &drafts).unwrap()
}

fn create(name: &str, creation: u128, backfill: bool, start: bool) -> LinkCommand {
    let (definition, creation) = (Bytes::from(vec![u8::from(backfill)]), Uuid::from_u128(creation));
    LinkCommand::Create { name: name.to_owned(), definition, creation, backfill, start }
}

fn update(creation: u128) -> LinkCommand {
    let definition = Bytes::from_static(b"corrected");
    LinkCommand::Update { name: NAME.to_owned(), definition, creation: Uuid::from_u128(creation) }
}

fn set_running(running: bool) -> LinkCommand {
    LinkCommand::SetRunning { name: NAME.to_owned(), running }
}

fn delete(with_stream: bool) -> LinkCommand {
    LinkCommand::Delete { name: NAME.to_owned(), with_stream }
}

fn encoded(links: &Links) -> Bytes {
    let mut buf = BytesMut::new();
    links.put(&mut buf);
    buf.freeze()
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Append,
    Create(bool, bool),
    SetRunning(bool),
    Delete(bool),
    /// A leader derives a batch.
    Prepare,
    /// One of the last batches is committed, possibly late or again.
    Commit(usize),
}

fn steps() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => Just(Step::Append),
        2 => any::<(bool, bool)>().prop_map(|(backfill, start)| Step::Create(backfill, start)),
        2 => any::<bool>().prop_map(Step::SetRunning),
        1 => any::<bool>().prop_map(Step::Delete),
        4 => Just(Step::Prepare),
        6 => (0..3_usize).prop_map(Step::Commit),
    ]
}

/// Counts source events instead of positions. A batch is valid until the next change of the link.
#[derive(Default)]
struct Model {
    sources: u128,
    /// `None`: the link does not exist.
    running: Option<bool>,
    finished: Option<u128>,
    changes: u64,
    stream: Vec<u128>,
    batches: Vec<(u64, Vec<u128>, LinkCommand)>,
}

impl Model {
    fn execute(&mut self, store: &mut Store, step: Step) {
        let (unique, before) = (u128::from(store.index), self.running);
        match step {
            Step::Append => {
                store.append(unique);
                self.sources += 1;
            }
            Step::Create(backfill, start) => {
                store.change(create(NAME, unique, backfill, start));
                if self.running.is_none() {
                    (self.running, self.finished) = (Some(start), backfill.then_some(0));
                }
            }
            Step::SetRunning(running) => {
                store.change(set_running(running));
                self.running = self.running.and(Some(running));
            }
            Step::Delete(with_stream) => {
                store.change(delete(with_stream));
                (self.running, self.finished) = (None, None);
                self.stream.retain(|_| !with_stream);
            }
            Step::Prepare => {
                let Some(from) = self.finished.filter(|from| *from < self.sources) else { return };
                // Each batch has other ids, so only the checkpoint can prevent a repetition.
                let ids: Vec<_> = (from..self.sources).map(|n| unique * 1_000 + n).collect();
                let command = store.advance(&ids);
                self.batches.push((self.changes, ids, command));
            }
            Step::Commit(age) => {
                let Some((changes, ids, command)) = self.batches.iter().rev().nth(age) else {
                    return;
                };
                let is_valid = *changes == self.changes && self.running == Some(true);
                assert_eq!(store.change(command.clone()) != STALE, is_valid);
                if is_valid {
                    self.stream.extend(ids);
                    self.finished = self.finished.map(|from| from + ids.len() as u128);
                    self.changes += 1;
                }
            }
        }
        self.changes += u64::from(self.running != before);
        if self.running == Some(true) {
            self.finished = self.finished.or(Some(self.sources));
        }
    }

    fn compare(&self, store: &Store) {
        let links = store.reader.links();
        assert_eq!(links.get(NAME).map(|link| link.running), self.running);
        let checkpoint = links.get(NAME).and_then(|link| link.next_position);
        let finished = checkpoint.map(|at| store.reader.first_version_from("source", at).unwrap());
        assert_eq!(finished.map(u128::from), self.finished);
        assert_eq!(store.derived(), self.stream);
        assert_eq!(Links::read(&mut Reader::new(&encoded(&links))).unwrap(), links);
    }
}

proptest! {
    #[test]
    fn link_matches_model_with_late_batches(history in proptest::collection::vec(steps(), 0..60)) {
        let (mut store, mut model) = (Store::new(), Model::default());
        for step in history {
            model.execute(&mut store, step);
            model.compare(&store);
        }
    }
}

#[test]
fn batch_of_earlier_creation_is_stale() {
    let mut store = Store::with_link();
    let batch = store.advance(&[2]);
    store.change(delete(false));
    store.change(create(NAME, 2, true, true));
    assert_eq!(store.change(batch), STALE);
}

#[test]
fn update_keeps_checkpoint_and_outdates_batches() {
    let mut store = Store::with_link();
    store.apply(&Command::RaiseLevel(FeatureLevel::LINK_UPDATES));
    store.change(store.advance(&[2]));
    store.append(3);
    let batch = store.advance(&[4]);
    let before = store.reader.link(NAME).unwrap();
    for expected in [true, false] {
        let Outcome::Link(LinkOutcome::State { state, changed }) = store.change(update(1)) else {
            panic!("the update is refused");
        };
        assert_eq!(changed, expected);
        assert_eq!(state.definition, "corrected");
        assert_eq!(state.next_position, before.next_position);
        assert_eq!(state.tally, before.tally);
    }
    assert_eq!(store.change(batch), STALE);
    store.change(store.advance(&[5]));
    assert_eq!(store.derived(), [2, 5]);
}

#[test]
fn update_needs_its_level_and_creation() {
    assert_eq!(level_needed(&Command::Link(update(1)).encode()), FeatureLevel::LINK_UPDATES);
    let mut store = Store::with_link();
    store.apply(&Command::RaiseLevel(FeatureLevel::LINK_UPDATES));
    let refusal = LinkRefusal::NotFound { name: NAME.to_owned() };
    assert_eq!(store.change(update(2)), Outcome::Refused(refusal.into()));
}

#[test]
fn new_link_is_refused_while_stream_exists() {
    let mut store = Store::with_link();
    store.apply(&Command::RaiseLevel(FeatureLevel::LINK_UPDATES));
    store.change(store.advance(&[2]));
    assert!(matches!(store.change(create(NAME, 2, true, true)), Outcome::Link(_)));
    store.change(delete(false));
    let refused = Outcome::Refused(LinkRefusal::StreamExists { name: NAME.to_owned() }.into());
    for backfill in [true, false] {
        assert_eq!(store.change(create(NAME, 3, backfill, true)), refused);
    }
    store.change(delete(true));
    assert!(matches!(store.change(create(NAME, 4, true, true)), Outcome::Link(_)));
}

#[test]
fn used_ids_skip_only_their_events() {
    let mut store = Store::with_link();
    let outcome = store.change(store.advance(&[1, 2, 2, 1, 3]));
    assert_eq!(outcome, Outcome::Link(LinkOutcome::Advanced { derived: 2, skipped: 3, failed: 3 }));
    assert_eq!(store.derived(), [2, 3]);
    assert!(store.reader.link(NAME).unwrap().tally.last_error.contains("in use"));
}

#[test]
fn tombstoned_stream_keeps_the_checkpoint() {
    let mut store = Store::with_link();
    store
        .apply(&Command::Tombstone { stream_id: STREAM.to_owned(), expectation: Expectation::Any });
    let outcome = store.change(store.advance(&[2]));
    assert!(matches!(outcome, Outcome::Refused(Refusal::StreamTombstoned { .. })));
    assert_eq!(store.reader.link(NAME).unwrap().next_position, Some(0));
    let deleted = LinkOutcome::Deleted { stream_deleted: false };
    assert_eq!(store.change(delete(true)), Outcome::Link(deleted));
}

#[test]
fn creation_and_first_start_invalidate_scavenges() {
    let mut store = Store::new();
    for command in [create(NAME, 1, false, false), set_running(true)] {
        let before = store.reader.subscription_changes();
        store.change(command);
        assert!(store.reader.subscription_changes() > before);
    }
}

#[test]
fn link_above_the_maximum_is_refused() {
    let mut store = Store::with_link();
    for number in 1..LINKS_MAX {
        assert!(matches!(
            store.change(create(&number.to_string(), 2, true, true)),
            Outcome::Link(_)
        ));
    }
    let refused = Outcome::Refused(LinkRefusal::TooMany.into());
    assert_eq!(store.change(create("more", 3, true, true)), refused);
    assert!(matches!(store.change(create(NAME, 4, true, true)), Outcome::Link(_)));
}

#[test]
fn fuzzed_link_commands_and_state_never_panic() {
    let mut random = StdRng::seed_from_u64(1);
    let mut mutate = |bytes: Bytes| {
        let mut bytes = bytes.to_vec();
        let at = random.random_range(2..bytes.len());
        bytes[at] = random.random();
        bytes.truncate(random.random_range(at..bytes.len() * 4));
        Bytes::from(bytes)
    };
    for _ in 0..500 {
        let mut store = Store::with_link();
        store.apply(&Command::RaiseLevel(FeatureLevel::LINK_UPDATES));
        let _ = Links::read(&mut Reader::new(&mutate(encoded(&store.reader.links()))));
        for command in [
            store.advance(&[2, 3, 4]),
            set_running(false),
            update(1),
            delete(true),
            create(NAME, 2, true, true),
        ] {
            let bytes = mutate(Command::Link(command).encode());
            if let Ok(command) = Command::decode(&bytes) {
                assert_eq!(command.encode(), bytes);
                store.apply(&command);
            }
        }
    }
}
