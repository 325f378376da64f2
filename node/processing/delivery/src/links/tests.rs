//! Derives events on an engine without Raft.

use std::sync::Arc;

use prost::Message as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::v1;
use reckon_api::v1::link_definition::Source;
use reckon_base::limits;
use reckon_engine::engine::links::{LinkCommand, LinkRun, LinkState};
use reckon_engine::engine::{
    Command, Expectation, FeatureLevel, LogPosition, RecordedEvent, SharedEngine, StateReader,
    StreamAppend, StreamRead, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::definition::{Definition, decode, source_of};
use super::deriver::{Deriver, PageEnd};
use super::failure::FailedEvent;
use super::lag::Lag;
use super::metadata::{SourceEvent, with_origin};

const CREATION: Uuid = Uuid::from_u128(7);
const ORIGIN: SourceEvent<'static> = SourceEvent {
    event_id: Uuid::nil(),
    stream_id: "a\"b",
    version: 1,
    position: 2,
    is_data_changed: false,
};

/// A store with the started link `paid` over the streams `orders-*`.
struct Store {
    engine: SharedEngine,
    reader: StateReader,
    deriver: Deriver,
    index: u64,
}

impl Store {
    fn new(filter: &str, transform: &str) -> Self {
        Self::with(definition(filter, transform))
    }

    fn skipping(filter: &str, transform: &str) -> Self {
        Self::with(v1::LinkDefinition { skip_failed: true, ..definition(filter, transform) })
    }

    fn with(message: v1::LinkDefinition) -> Self {
        let compiled = Arc::new(Definition::compile(&message).unwrap());
        let run = LinkRun { creation: CREATION, generation: 0 };
        let deriver = Deriver::new(message.name.clone(), run, compiled, 0);
        let engine = SharedEngine::default();
        let reader = StateReader::new(Arc::clone(&engine));
        let mut store = Self { engine, reader, deriver, index: 0 };
        store.apply(&Command::RaiseLevel(FeatureLevel::DATA));
        store.apply(&Command::Link(LinkCommand::Create {
            definition: message.encode_to_vec().into(),
            name: message.name,
            creation: CREATION,
            backfill: true,
            start: true,
        }));
        store
    }

    fn apply(&mut self, command: &Command) {
        self.index += 1;
        let group = encode_group(self.index, &[command.encode()]);
        self.engine
            .write()
            .apply_group(&group, LogPosition { term: 1, index: self.index })
            .unwrap();
    }

    fn append(&mut self, stream_id: &str, data: &str, metadata: &[u8]) -> Uuid {
        let event_id = Uuid::from_u128(self.index.into());
        let mut draft = EventDraft::new(event_id, "Placed", data.as_bytes());
        draft.metadata = metadata;
        self.append_draft(stream_id, draft);
        event_id
    }

    fn append_draft(&mut self, stream_id: &str, draft: EventDraft<'_>) {
        let record = encode_record(stream_id, &[draft]).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        self.apply(&Command::Append { appends, condition: None, checks: Vec::new() });
    }

    /// Runs the link to the end of its source. Returns the number of its commands.
    fn catch_up(&mut self) -> u64 {
        let before = self.index;
        assert_eq!(self.run(), PageEnd::CaughtUp);
        self.index - before
    }

    /// Runs the link to an event that fails.
    fn fail(&mut self) -> FailedEvent {
        let PageEnd::Failed(event) = self.run() else { panic!("no event fails") };
        assert_eq!(self.link().next_position, Some(event.position));
        event
    }

    fn run(&mut self) -> PageEnd {
        loop {
            let end = self.deriver.read_page(&self.reader, limits::READ_PAGE_EVENTS_MAX).unwrap();
            let is_stopped = matches!(end, PageEnd::Failed(_)) && self.deriver.has_moved();
            if is_stopped || self.deriver.has_progress() {
                let advance = self.deriver.take_advance();
                self.apply(&Command::Link(LinkCommand::Advance(advance)));
            }
            if end != PageEnd::Full {
                return end;
            }
        }
    }

    /// Skips an event, and continues at the checkpoint like a new task.
    fn skip(&mut self, event: &FailedEvent) {
        let run = self.link().run;
        self.apply(&Command::Link(LinkCommand::Advance(event.skip("paid".to_owned(), run))));
        let link = self.link();
        let compiled = Arc::new(Definition::compile(&decode(&link).unwrap()).unwrap());
        self.deriver = Deriver::new("paid".to_owned(), run, compiled, link.next_position.unwrap());
    }

    fn link(&self) -> Arc<LinkState> {
        self.reader.link("paid").unwrap()
    }

    /// The numbers of processed, derived and failed events.
    fn counters(&self) -> [u64; 3] {
        let link = self.link();
        [link.tally.processed, link.derived, link.tally.failed]
    }

    fn events(&self) -> Vec<RecordedEvent> {
        self.reader.read_stream(&StreamRead::of("$link:paid")).unwrap().events
    }
}

fn definition(filter: &str, transform: &str) -> v1::LinkDefinition {
    v1::LinkDefinition {
        name: "paid".to_owned(),
        source: Some(Source::Pattern("orders-*".to_owned())),
        filter: filter.to_owned(),
        transform: transform.to_owned(),
        ..v1::LinkDefinition::default()
    }
}

#[test]
fn transform_replaces_parts_and_keeps_numbers() {
    let transform = "{'data': {'sum': event.data.total}, 'metadata': {'a': 1}, 'event_type': 'Paid', 'tags': ['t']}";
    let mut store = Store::new("", transform);
    let source_id = store.append("orders-1", r#"{"total": 1.10}"#, br#"{"b": 2}"#);
    store.catch_up();
    let events = store.events();
    let event = events[0].event();
    assert_eq!(event.event_id, Uuid::new_v5(&CREATION, source_id.as_bytes()));
    assert_eq!(event.data, br#"{"sum":1.10}"#);
    assert_eq!((event.event_type, event.tags.iter().next()), ("Paid", Some("t")));
    let expected =
        format!(r#"{{"a":1,"source_data_changed":true,"source_event_id":"{source_id}","#);
    assert!(event.metadata.starts_with(expected.as_bytes()));
}

#[test]
fn changed_data_is_marked_or_has_stated_version() {
    for (transform, version, is_marked) in [
        ("{'data': event.data}", 1, false),
        ("{'tags': ['t']}", 1, false),
        ("{'data': 1}", 1, true),
        ("{'data': 1, 'metadata': event.metadata}", 1, true),
        ("{'data': 1, 'metadata': {'schema_version': 2}}", 2, false),
    ] {
        let mut store = Store::new("", transform);
        store.append("orders-1", r#"{"b": 1, "a": 2}"#, br#"{"schema_version": 1}"#);
        store.catch_up();
        let events = store.events();
        let event = events[0].event();
        let has_mark = String::from_utf8_lossy(event.metadata).contains("source_data_changed");
        assert_eq!((event.schema_version, has_mark), (version, is_marked), "{transform}");
    }
}

#[test]
fn unclear_version_is_not_stated_by_copying_it() {
    let mut store = Store::new("", "{'metadata': {'schema_version': event.schema_version}}");
    store.append("orders-1", "{}", br#"{"schema_version": "v2"}"#);
    store.catch_up();
    let events = store.events();
    assert!(String::from_utf8_lossy(events[0].event().metadata).contains("source_data_changed"));
}

#[test]
fn failed_expression_stops_before_its_event() {
    for (filter, transform, data, cause) in [
        ("event.data.total > 1", "", "{}", "the filter cannot be evaluated"),
        ("event.data.total", "", r#"{"total": 1}"#, "the filter returns"),
        ("", "{'data': event.data.total}", r#"{"card": 1}"#, "the transform cannot be evaluated"),
        ("", "{'data': omit(event.data, 'card')}", "card=1", "the transform"),
    ] {
        let mut store = Store::new(filter, transform);
        store.append("carts-1", "{}", b"");
        store.append("orders-1", data, b"");
        store.append("orders-1", r#"{"total": 2}"#, b"");
        for _ in 0..2 {
            let error = store.fail().to_string();
            assert!(error.starts_with(&format!("event at position 1: {cause}")), "{error}");
        }
        assert_eq!(store.counters(), [0, 0, 0]);
    }
}

#[test]
fn repeated_skip_leaves_the_next_failed_event() {
    let mut store = Store::new("", "{'data': event.data.total}");
    for data in [r#"{"total": 1}"#, "{}", "{}", r#"{"total": 2}"#] {
        store.append("orders-1", data, b"");
    }
    let first = store.fail();
    assert_eq!(store.counters(), [1, 1, 0]);
    store.skip(&first);
    store.skip(&first);
    let second = store.fail();
    assert_eq!([first.position, second.position], [1, 2]);
    assert!(FailedEvent::is_last_skipped(&store.link(), 1));
    assert!(!FailedEvent::is_last_skipped(&store.link(), 2));
    store.skip(&second);
    store.catch_up();
    assert_eq!(store.counters(), [4, 2, 2]);
}

#[test]
fn skip_failed_counts_and_copies_no_original() {
    let mut store = Store::skipping("event.data.total > 1", "{'data': event.data.city}");
    for data in [r#"{"total": 0}"#, "{}", r#"{"total": 2}"#, r#"{"total": 2, "city": 7}"#] {
        store.append("orders-1", data, b"");
    }
    store.catch_up();
    assert_eq!(store.counters(), [4, 1, 2]);
    assert_eq!(store.events()[0].event().data, b"7");
    assert!(store.link().tally.last_error.starts_with("event at position 2: the transform"));
}

#[test]
fn guarded_filter_passes_events_of_other_shapes() {
    let filter = "type(event.data) == map && has(event.data.total) && event.data.total > 1";
    let mut store = Store::new(filter, "{'data': event.data.total}");
    for data in ["{}", "", "plain text", "7", "[1]", r#""a""#, r#"{"total": 2}"#] {
        store.append("orders-1", data, b"");
    }
    store.catch_up();
    assert_eq!(store.counters(), [7, 1, 0]);
}

#[test]
fn reused_source_id_stops_the_link() {
    // The first derived event is stored, in the same page, or in an advance that is not applied yet.
    for first_page in [Some(true), None, Some(false)] {
        let mut store = Store::new("", "");
        let event_id = store.append("orders-1", "{}", b"");
        store.apply(&Command::RaiseLevel(FeatureLevel::HOLDS));
        if let Some(is_applied) = first_page {
            store.deriver.read_page(&store.reader, 1).unwrap();
            if is_applied {
                store.catch_up();
            }
        }
        let stream_id = "orders-1".to_owned();
        store.apply(&Command::Delete { stream_id, expectation: Expectation::Any });
        store.reader = store.reader.with_claim(store.link().claim);
        store.append_draft("orders-2", EventDraft::new(event_id, "Placed", b"1"));
        assert!(store.fail().to_string().contains("is in use"), "{first_page:?}");
        assert_eq!(store.counters(), [1, 1, 0]);
    }
}

#[test]
fn largest_event_passes_and_oversized_one_fails() {
    let mut store = Store::new("", "");
    let large = "x".repeat(limits::EVENT_BYTES_MAX - 32);
    store.append("orders-1", &large, b"");
    store.append("orders-1", "", large.as_bytes());
    store.append("orders-1", "{}", b"");
    assert!(store.fail().to_string().starts_with("event at position 1: the derived event has"));
    assert_eq!(store.counters(), [1, 1, 0]);
}

#[test]
fn growing_events_are_split_into_batches() {
    let mut store = Store::new("", &format!("{{'data': '{}'}}", "x".repeat(3_000)));
    for _ in 0..200 {
        store.append("orders-1", "{}", b"");
    }
    assert_eq!(store.catch_up(), 2);
    assert_eq!(store.counters(), [200, 200, 0]);
}

#[test]
fn costly_filter_ends_its_batch_early() {
    let mut store = Store::skipping("event.data.replace('a', event.data) == ''", "");
    // Each event uses all of its 36,000 steps.
    for _ in 0..40 {
        store.append("orders-1", &format!("\"{}\"", "a".repeat(2_000)), b"");
    }
    assert_eq!(store.catch_up(), 3);
    assert_eq!(store.counters(), [40, 0, 40]);
}

#[test]
fn other_events_cause_no_command_or_lag() {
    let mut store = Store::new("", "");
    let lag = |store: &Store| Lag::count(&store.reader, &store.link()).unwrap().events;
    store.append("orders-1", "{}", b"");
    assert_eq!((lag(&store), store.catch_up()), (1, 1));
    store.append("carts-1", "{}", b"");
    assert_eq!((lag(&store), store.catch_up()), (0, 0));
}

#[test]
fn link_with_unknown_function_still_has_source() {
    let definition = definition("newer(event.data)", "").encode_to_vec().into();
    let link = LinkState { definition, ..LinkState::default() };
    let error = Definition::compile(&decode(&link).unwrap()).unwrap_err();
    assert!(error.to_string().starts_with("definition.filter"), "{error}");
    assert_eq!(source_of(&link).unwrap().selects_stream("carts-1"), Some(false));
}

#[test]
fn any_metadata_becomes_object_with_origin() {
    let origin = r#""source_stream":"a\"b","source_version":1,"source_position":2"#;
    for (metadata, content_type, kept) in [
        ("", "text/plain", ""),
        (" {} ", "", ""),
        (r#"{"z": 1e3, "source_stream": "forged", "a": 1.10}"#, "", r#""a":1.10,"z":1e3,"#),
        ("\u{feff}{\"a\": 1, \"source_data_changed\": true}", "", r#""a":1,"#),
        ("[1]", "", r#""source_metadata":[1],"#),
        ("{}", "a/b", r#""source_metadata_base64":"e30=","source_metadata_content_type":"a/b","#),
    ] {
        let object = with_origin(metadata.as_bytes(), content_type, &ORIGIN);
        let expected = format!(r#"{{{kept}"source_event_id":"{}",{origin}}}"#, Uuid::nil());
        assert_eq!(String::from_utf8(object).unwrap(), expected);
    }
}

#[test]
fn fuzzed_metadata_always_gives_valid_json() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..5_000 {
        let mut metadata =
            br#"{"a\ud83d\ude00": [1.5e3, {"b": null}], "source_stream": "\n"}"#.to_vec();
        let at = random.random_range(0..metadata.len());
        metadata[at] = random.random();
        metadata.truncate(random.random_range(at..metadata.len() * 4));
        let object = with_origin(&metadata, "", &ORIGIN);
        serde_json::from_slice::<&RawValue>(&object).unwrap();
    }
}
