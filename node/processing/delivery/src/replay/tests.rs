//! Plans for journals in which the events of a key are out of order.

use prost::Message as _;
use reckon_api::v1;
use reckon_engine::engine::{
    Advance, Command, Expectation, LogPosition, SharedEngine, StreamAppend, SubscriptionCommand,
    SubscriptionTarget, Unpark, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use uuid::Uuid;

use super::*;

const FAILED: &str = "broken";

/// A store with the subscription `mail`.
struct Store {
    engine: SharedEngine,
    reader: StateReader,
    index: u64,
}

impl Store {
    /// The streams have these numbers of events, from position 0 on.
    fn new(streams: &[(&str, usize)], hold_key: bool) -> Self {
        let engine = SharedEngine::default();
        let mut store = Self { reader: StateReader::new(engine.clone()), engine, index: 0 };
        for &(stream, events) in streams {
            let drafts: Vec<_> =
                (0..events).map(|_| EventDraft::new(Uuid::now_v7(), "T", b"")).collect();
            let record = encode_record(stream, &drafts).unwrap();
            let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
            store.apply(&Command::Append { appends, condition: None, checks: Vec::new() });
        }
        let definition = v1::SubscriptionDefinition {
            name: "mail".to_owned(),
            selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
            hold_key: Some(hold_key),
            ..Default::default()
        };
        let definition = definition.encode_to_vec().into();
        let create = SubscriptionCommand::Create { name: "mail".to_owned(), definition };
        store.apply(&Command::Subscription(create));
        store
    }

    fn apply(&mut self, command: &Command) {
        self.index += 1;
        let applied = LogPosition { term: 1, index: self.index };
        let group = encode_group(1_000, &[command.encode()]);
        self.engine.write().apply_group(&group, applied).unwrap();
    }

    fn target(&self) -> SubscriptionTarget {
        let id = self.reader.subscription("mail").unwrap().id;
        SubscriptionTarget { name: "mail".to_owned(), id }
    }

    fn park(&mut self, key: &str, positions: impl IntoIterator<Item = u64>, reason: &str) {
        let parked = positions.into_iter().map(|position| Parked {
            position,
            stream_id: key.to_owned(),
            version: 0,
            event_type: "T".to_owned(),
            key: key.to_owned(),
            reason: reason.to_owned(),
            attempts: 0,
            holds_key: true,
        });
        let advance = Advance {
            target: self.target(),
            generation: 0,
            term: 1,
            progress: None,
            parked: parked.collect(),
            dropped: Vec::new(),
            replayed: BTreeSet::new(),
        };
        self.apply(&Command::Subscription(SubscriptionCommand::Advance {
            advances: vec![advance],
        }));
    }

    fn plan(&self, requested: &[u64]) -> ReplayPlan {
        let state = self.reader.subscription("mail").unwrap();
        let requested = Requested::Positions(requested.iter().copied().collect());
        plan(&self.reader, &Definition::of(&state).unwrap(), &state, &requested).unwrap()
    }

    fn replay(&mut self, plan: ReplayPlan) {
        let unpark = Unpark { target: self.target(), replay: true, entries: plan.entries };
        self.apply(&Command::Subscription(SubscriptionCommand::Unpark(unpark)));
    }
}

fn positions(plan: &ReplayPlan) -> Vec<u64> {
    plan.entries.iter().map(|entry| entry.position).collect()
}

#[test]
fn held_events_follow_their_failed_one_in_order() {
    let mut store = Store::new(&[("a", 4)], true);
    store.park("a", [3, 1, 2], KEY_IS_HELD);
    store.park("a", [0], FAILED);
    let waiting = store.plan(&[]);
    assert!(waiting.entries.is_empty());
    assert_eq!(waiting.blocked, [("a".into(), 0)].into());
    let plan = store.plan(&[0]);
    assert_eq!(positions(&plan), [0, 1, 2, 3]);
    assert_eq!((plan.requested, plan.deferred), (1, 0));
    assert_eq!(plan.released, [("a".into(), 3)].into());
}

#[test]
fn only_events_before_a_failure_are_released() {
    let mut store = Store::new(&[("a", 3)], true);
    store.park("a", [1], FAILED);
    store.park("a", [0, 2], KEY_IS_HELD);
    assert_eq!(positions(&store.plan(&[])), [0]);
    assert_eq!(store.plan(&[2]).overtaking, Some(Overtaking { position: 2, failed_position: 1 }));
}

#[test]
fn held_events_pass_once_hold_key_is_off() {
    let mut store = Store::new(&[("a", 3)], false);
    store.park("a", [0], FAILED);
    store.park("a", [1, 2], KEY_IS_HELD);
    assert_eq!(positions(&store.plan(&[])), [1, 2]);
}

#[test]
fn long_key_leaves_room_for_other_keys() {
    let mut store = Store::new(&[("a", 6_000), ("b", 2)], true);
    store.park("a", 0..6_000, KEY_IS_HELD);
    store.park("b", [6_000], FAILED);
    store.park("b", [6_001], KEY_IS_HELD);
    let first = store.plan(&[]);
    assert_eq!(positions(&first), Vec::from_iter(0..5_000));
    assert!(first.released.is_empty());
    store.replay(first);
    assert_eq!(positions(&store.plan(&[6_000])), [6_000, 6_001], "`a` waits for its replays");
}
