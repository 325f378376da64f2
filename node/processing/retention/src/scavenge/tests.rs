//! Choices on a store in memory: which events remain although they are to be removed.

use std::sync::Arc;

use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{
    Command, Expectation, FeatureLevel, LogPosition, PageWork, SharedEngine, StateReader,
    StreamAppend, SubscriptionCommand, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_engine::filter::StreamNameFilter;
use uuid::Uuid;

use super::clock::last_trusted_write_us;
use super::cut::Removal;
use super::holders::{Holder, Holders};
use super::job::{Holding, Job, Recent, Rule, Streams};
use super::needs::{Needed, Needs};
use super::page::ChoiceStep;
use super::retention::Retention;

#[derive(Debug, Default)]
struct Tested {
    engine: SharedEngine,
    applied: u64,
}

impl Tested {
    fn apply(&mut self, epoch_us: u64, command: &Command) {
        self.applied += 1;
        let applied = LogPosition { term: 1, index: self.applied };
        let group = encode_group(epoch_us, &[command.encode()]);
        self.engine.write().apply_group(&group, applied).unwrap();
    }

    /// Appends an event to the stream `a`.
    fn append(&mut self, epoch_us: u64) {
        self.append_many(epoch_us, "a", "happened", "", 1);
    }

    fn append_many(&mut self, epoch_us: u64, stream: &str, kind: &str, data: &str, events: usize) {
        let draft = |_| EventDraft::new(Uuid::now_v7(), kind, data.as_bytes());
        let drafts: Vec<_> = (0..events).map(draft).collect();
        let record = encode_record(stream, &drafts).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        self.apply(epoch_us, &Command::Append { appends, condition: None, checks: Vec::new() });
    }

    /// Creates the subscription `mail` of all events.
    fn subscribe(&mut self) {
        self.subscribe_to("mail", None);
    }

    fn subscribe_to(&mut self, name: &str, kind: Option<v1::selector::Kind>) {
        let selector = kind.map(|kind| v1::Selector { kind: Some(kind) });
        let definition = v1::SubscriptionDefinition { selector, ..Default::default() };
        let definition = definition.encode_to_vec().into();
        let create = SubscriptionCommand::Create { name: name.to_owned(), definition };
        self.apply(1, &Command::Subscription(create));
    }

    /// Creates the subscription `large` of the events with a total above 100.
    fn subscribe_to_large_totals(&mut self) {
        let expression = "event.data.total > 100".to_owned();
        let payload = v1::EventPayload { expression, conditions: Vec::new() };
        self.subscribe_to("large", Some(v1::selector::Kind::EventPayload(payload)));
    }

    fn reader(&self) -> StateReader {
        StateReader::new(Arc::clone(&self.engine))
    }
}

/// Removes all events of the stream `a` except the newest one.
fn all_but_newest() -> Job {
    let removal = Removal::Expired { time_us: None, events_max: Some(1) };
    Job {
        streams: Streams::One("a".to_owned()),
        rules: vec![Rule {
            names: StreamNameFilter::default(),
            removal,
            needs_snapshot: false,
            archive: false,
        }],
        holding: Holding::Ignored,
        recent: None,
        dry_run: true,
        retention: None,
    }
}

/// The needs are read once for many streams, while appends continue.
#[test]
fn subscription_needs_events_appended_later() {
    let mut tested = Tested::default();
    tested.subscribe();
    let needs = Needs::read(&tested.reader()).unwrap();
    tested.append(2);
    let needed = needs.first_in(&tested.reader(), "a", 0..1, &mut PageWork::default()).unwrap();
    assert_eq!(needed, Some(Needed { version: 0, subscription: "mail".into() }));
}

#[test]
fn search_examines_no_event_of_other_streams() {
    let mut tested = Tested::default();
    tested.subscribe_to_large_totals();
    // The selector counts each of these events on which it is evaluated, because the field is missing.
    tested.append_many(2, "backlog", "happened", "{}", 100);
    tested.append_many(2, "a", "happened", r#"{"total": 1}"#, 2);
    tested.append_many(2, "a", "happened", r#"{"total": 101}"#, 1);
    let reader = tested.reader();
    let needs = Needs::read(&reader).unwrap();
    let mut work = PageWork::default();
    let needed = needs.first_in(&reader, "a", 0..3, &mut work).unwrap();
    assert_eq!(needed, Some(Needed { version: 2, subscription: "large".into() }));
    assert_eq!(needs.count_in(&reader, "a", 0..3, &mut work).unwrap()["large"].count, 1);
    let (_, [Holder::Subscription { selector, .. }]) = needs.holders.groups_of("a").next().unwrap()
    else {
        panic!("the store has one subscription");
    };
    assert_eq!(selector.failures(), None);
    needs.first_in(&reader, "backlog", 0..100, &mut work).unwrap();
    assert_eq!(selector.failures().unwrap().events, 100);
}

#[test]
fn index_passes_a_long_stream_of_other_types() {
    let mut tested = Tested::default();
    tested.subscribe_to("rare", Some(v1::selector::Kind::EventType("rare".to_owned())));
    for _ in 0..limits::SCAVENGE_NEEDS_PAGES_MAX + 2 {
        tested.append_many(2, "a", "happened", "", limits::READ_PAGE_EVENTS_MAX);
    }
    let version = tested.reader().events();
    tested.append_many(2, "a", "rare", "", 1);
    let reader = tested.reader();
    let needs = Needs::read(&reader).unwrap();
    for _ in 0..2 {
        let needed = needs.first_in(&reader, "a", 0..version + 1, &mut PageWork::default());
        assert_eq!(needed.unwrap(), Some(Needed { version, subscription: "rare".into() }));
    }
}

#[test]
fn examined_events_end_a_step_of_choices() {
    let mut tested = Tested::default();
    tested.subscribe_to_large_totals();
    let data = format!(r#"{{"total": 1, "text": "{}"}}"#, "x".repeat(1_000_000));
    tested.append_many(2, "a", "happened", &data, 6);
    tested.append_many(2, "b", "happened", &data, 2);
    let reader = tested.reader();
    let needs = Needs::read(&reader).unwrap();
    let job = Job { holding: Holding::Since(0), ..all_but_newest() };
    let streams = ["a", "b"].map(|name| reader.stream(name).unwrap().summary().cloned().unwrap());
    let step = ChoiceStep::run(&reader, &job, Some(&needs), streams.into()).unwrap();
    assert_eq!(step.last.as_deref(), Some("a"));
    assert_eq!(step.choices[0].cut.before, 5);
    assert_eq!(step.rest.len(), 1);
}

#[test]
fn events_of_possible_retries_remain() {
    let mut tested = Tested::default();
    for epoch_us in [10, 20, 30] {
        tested.append(epoch_us);
    }
    let reader = tested.reader();
    // In the last two cases, the events have times in the future.
    for (since_us, position, before) in [(31, 0, 2), (20, 0, 1), (0, 0, 0), (0, 1, 1), (0, 3, 2)] {
        let job = Job { recent: Some(Recent { since_us, position }), ..all_but_newest() };
        let stream = reader.stream("a").unwrap().summary().cloned().unwrap();
        let choice = job.choose(&reader, None, stream, &mut PageWork::default()).unwrap().unwrap();
        assert_eq!(choice.cut.before, before, "{since_us} {position}");
    }
}

#[test]
fn forgotten_subscription_holds_only_recent_events() {
    let mut tested = Tested::default();
    tested.subscribe();
    for epoch_us in [10, 20, 30, 40] {
        tested.append(epoch_us);
    }
    let reader = tested.reader();
    let needs = Needs::read(&reader).unwrap();
    for (held_since_us, before) in [(0, 0), (10, 0), (11, 1), (30, 2), (31, 3), (50, 3)] {
        let job = Job { holding: Holding::Since(held_since_us), ..all_but_newest() };
        let stream = reader.stream("a").unwrap().summary().cloned().unwrap();
        let choice =
            job.choose(&reader, Some(&needs), stream, &mut PageWork::default()).unwrap().unwrap();
        assert_eq!(choice.cut.before, before, "{held_since_us}");
    }
}

#[test]
fn job_of_replaced_rules_is_outdated() {
    let set = |hold_ms_max: u64| {
        let rules = v1::Retention { hold_ms_max, ..v1::Retention::default() };
        Command::SetRetention { definition: rules.encode_to_vec().into() }
    };
    let mut tested = Tested::default();
    let reader = tested.reader();
    tested.apply(1, &Command::RaiseLevel(FeatureLevel::SCAVENGES));
    tested.apply(2, &set(60_000));
    let job = Retention::decode(reader.retention()).unwrap().job_at(3, None);
    assert!(!job.is_outdated(&reader));
    tested.apply(4, &set(0));
    assert!(job.is_outdated(&reader));
    assert!(!all_but_newest().is_outdated(&reader), "a request does not depend on the rules");
}

#[test]
fn stream_is_compared_only_with_related_subscriptions() {
    use v1::selector::Kind;
    let pattern = |text: &str| {
        let kind = Some(v1::event_pattern::Kind::Stream(text.to_owned()));
        Some(Kind::EventPattern(v1::EventPattern { kind }))
    };
    let mut tested = Tested::default();
    tested.subscribe_to("one", Some(Kind::Stream("order-1".to_owned())));
    tested.subscribe_to("orders", pattern("order-*"));
    tested.subscribe_to("short", pattern("a*"));
    tested.subscribe_to("suffix", pattern("*-1"));
    tested.append(2);
    let reader = tested.reader();
    let holders = Holders::read(&reader).unwrap();
    for (stream_id, related) in [("order-1", 3), ("order-2", 2), ("a", 2), ("ähnlich", 1)] {
        let groups = holders.groups_of(stream_id);
        assert_eq!(groups.map(|(_, group)| group.len()).sum::<usize>(), related, "{stream_id}");
    }
    let needed = Needs::read(&reader)
        .unwrap()
        .first_in(&reader, "a", 0..1, &mut PageWork::default())
        .unwrap();
    assert_eq!(needed, Some(Needed { version: 0, subscription: "short".into() }));
}

#[test]
fn writes_after_a_pause_are_trusted_later() {
    const HOUR_US: u64 = 3_600_000_000;
    let mut tested = Tested::default();
    for hour in [100, 1_000, 1_001] {
        tested.append(hour * HOUR_US);
    }
    let reader = StateReader::new(Arc::clone(&tested.engine));
    let trusted = |hour: u64| last_trusted_write_us(&reader, hour * HOUR_US) / HOUR_US;
    assert_eq!([1_002, 1_005, 1_007, 2_000].map(trusted), [100, 100, 1_001, 1_001]);
}
