//! Tests chains of upcasts against a model.

use std::sync::LazyLock;

use proptest::prelude::*;
use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_engine::engine::schemas::{SchemaCommand, Schemas};
use reckon_engine::engine::{PageWork, RecordedEvent};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_engine::filter::{Transform, TransformError};
use uuid::Uuid;

use super::{Converted, UpcastError, Upcaster, apply_steps};
use crate::schemas::Registry;

/// Appends the version that it sees to the data.
static APPENDS: LazyLock<Transform> =
    LazyLock::new(|| compile("{'data': event.data + [event.schema_version]}"));
/// Writes the version that it sees to the metadata.
static MARKS: LazyLock<Transform> =
    LazyLock::new(|| compile("{'data': event.data, 'metadata': event.schema_version}"));
static FAILS: LazyLock<Transform> = LazyLock::new(|| compile("{'data': event.data[99]}"));

#[derive(Debug, Clone, Copy)]
enum Step {
    Appends,
    Marks,
    Fails,
    Missing,
}

fn upcast_event<'t>(
    stored: &RecordedEvent,
    current: u32,
    step: impl FnMut(u32) -> Option<(u32, &'t Transform)>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    apply_steps(stored, current, &mut PageWork::default(), step)
}

fn compile(text: &str) -> Transform {
    Transform::compile_upcast(text).unwrap()
}

fn recorded(draft: EventDraft<'_>) -> RecordedEvent {
    RecordedEvent::from_record(encode_record("orders-1", &[draft]).unwrap(), 7, 42, 1_000)
}

fn event(schema_version: u32, data: &str, metadata: &str) -> RecordedEvent {
    let mut draft = EventDraft::new(Uuid::from_u128(1), "Placed", data.as_bytes());
    draft.schema_version = schema_version;
    draft.metadata = metadata.as_bytes();
    draft.correlation_id = Some("c-1");
    draft.set_tags(["vip"]);
    recorded(draft)
}

/// Returns the expected event, or the version whose step fails.
fn model(steps: &[Step], mut version: u32, current: u32) -> Result<RecordedEvent, u32> {
    let (mut numbers, mut metadata) = (vec!["1.10".to_owned()], String::new());
    while version < current {
        match steps[version as usize] {
            Step::Appends => numbers.push(version.to_string()),
            Step::Marks => metadata = version.to_string(),
            Step::Fails => return Err(version),
            Step::Missing => break,
        }
        version += 1;
    }
    Ok(event(version, &format!("[{}]", numbers.join(",")), &metadata))
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        5 => Just(Step::Appends),
        2 => Just(Step::Marks),
        1 => Just(Step::Fails),
        1 => Just(Step::Missing),
    ]
}

proptest! {
    #[test]
    fn chain_of_steps_matches_the_model(
        steps in prop::collection::vec(any_step(), 8),
        first in 1..6_u32,
        current in 1..9_u32,
    ) {
        let stored = event(first, "[1.10]", "");
        let result = upcast_event(&stored, current, |version| match steps[version as usize] {
            Step::Appends => Some((version + 1, &*APPENDS)),
            Step::Marks => Some((version + 1, &*MARKS)),
            Step::Fails => Some((version + 1, &*FAILS)),
            Step::Missing => None,
        });
        match model(&steps, first, current) {
            Err(version) => prop_assert_eq!(result.unwrap_err().source_version(), version),
            Ok(expected) => {
                let converted = result.unwrap();
                prop_assert_eq!(converted.is_some(), expected.event().schema_version > first);
                let found = converted.unwrap_or(stored);
                prop_assert_eq!(found.event(), expected.event());
                prop_assert_eq!((found.stream_id(), found.version, found.position), ("orders-1", 7, 42));
            }
        }
    }
}

#[test]
fn oversized_result_fails_the_step() {
    let stored = event(1, &format!("\"{}\"", "a".repeat(600_000)), "");
    let doubles = compile("{'data': event.data, 'metadata': event.data}");
    let error = upcast_event(&stored, 2, |from| Some((from + 1, &doubles))).unwrap_err();
    assert!(error.to_string().contains("returns an event of"), "{error}");
}

#[test]
fn long_costly_chain_ends_at_a_limit() {
    let (stored, constant) = (event(1, "1", &"a".repeat(900_000)), compile("{'data': 1}"));
    assert!(upcast_event(&stored, 20, |from| Some((from + 1, &constant))).is_ok());
    let error = upcast_event(&stored, 100, |from| Some((from + 1, &constant))).unwrap_err();
    let too_costly = TransformError::TooCostly { steps_max: limits::UPCAST_EVENT_STEPS_MAX };
    assert!(matches!(error, UpcastError::Step { error, .. } if error == too_costly));
}

#[test]
fn content_type_describes_the_new_data() {
    let constant = compile("{'data': 1}");
    for (stored, expected) in [
        ("text/plain", "application/json"),
        ("application/order+json; charset=utf-16", "application/order+json"),
    ] {
        let mut draft = EventDraft::new(Uuid::from_u128(1), "Placed", b"");
        draft.data_content_type = stored;
        let converted =
            upcast_event(&recorded(draft), 2, |from| Some((from + 1, &constant))).unwrap().unwrap();
        assert_eq!(converted.event().data_content_type, expected);
    }
}

/// Registers versions, each with steps from these versions.
fn upcaster(versions: &[(u32, &[u32])]) -> Upcaster {
    let mut schemas = Schemas::default();
    for &(version, steps) in versions {
        let transform = "{'data': event.data + [event.schema_version]}";
        let step = |&from_version| v1::UpcastStep { from_version, transform: transform.to_owned() };
        let upcasts = steps.iter().map(step).collect();
        let definition = v1::SchemaDefinition { upcasts, ..Default::default() };
        let (event_type, definition) = ("Placed".to_owned(), definition.encode_to_vec().into());
        let command =
            SchemaCommand::Register { event_type, version, definition, enforcement: None };
        schemas.apply(command, 1).unwrap();
    }
    Upcaster::new(schemas, Registry::new(None), Metrics::new("store").upcasts().clone())
}

/// Upcasts an event for a reader that accepts unconverted ones.
fn upcast(versions: &[(u32, &[u32])], stored: RecordedEvent) -> Converted {
    upcaster(versions).accept_unconverted(true).upcast_first(&[stored]).unwrap().remove(0)
}

#[test]
fn page_ends_before_a_failed_upcast() {
    let upcaster = upcaster(&[(2, &[1])]);
    let events = ["[]", "{}", "[]"].map(|data| event(1, data, ""));
    assert_eq!(upcaster.upcast_first(&events).unwrap().len(), 1);
    assert_eq!(upcaster.upcast_first(&events[1..]).unwrap_err().error.source_version(), 1);
}

#[test]
fn event_fails_only_with_a_step_ahead() {
    let fails = |versions: &[(u32, &[u32])], metadata| {
        upcaster(versions).upcast_first(&[event(1, "[]", metadata)]).is_err()
    };
    let unclear = r#"{"schema_version":"v2"}"#;
    assert!(!fails(&[(2, &[])], ""));
    assert!(!fails(&[(2, &[])], unclear));
    assert!(!fails(&[(2, &[1]), (3, &[])], ""));
    assert!(fails(&[(2, &[1])], unclear));
    assert!(fails(&[(2, &[]), (3, &[2])], ""));
    assert!(fails(&[(2, &[1]), (3, &[]), (4, &[3])], ""));
}

#[test]
fn chain_ends_at_a_registered_version() {
    let check = |versions: &[(u32, &[u32])], version, data: &str, is_current| {
        let converted = upcast(versions, event(1, "[]", r#"{"schema_version":1}"#));
        let expected = event(version, data, &format!(r#"{{"schema_version":{version}}}"#));
        assert_eq!(converted.event.event(), expected.event(), "{versions:?}");
        assert_eq!(converted.error.is_none(), is_current, "{versions:?}");
    };
    check(&[(1, &[]), (3, &[1])], 3, "[1]", true);
    check(&[(3, &[1, 2])], 3, "[1,2]", true);
    check(&[(10, &[1]), (20, &[10])], 20, "[1,10]", true);
    check(&[(3, &[1]), (4, &[])], 3, "[1]", false);
    check(&[(2, &[])], 1, "[]", false);
}

#[test]
fn failed_step_is_named_beside_the_event() {
    let converted = upcast(&[(2, &[1])], event(1, "{}", ""));
    assert_eq!(converted.event.event().data, b"{}");
    assert!(
        converted
            .error
            .unwrap()
            .to_string()
            .starts_with("the upcast from version 1 cannot be evaluated")
    );
}

#[test]
fn data_changed_by_link_is_not_converted() {
    for (stream_id, metadata, version) in [
        ("$link:a", r#"{"source_data_changed":true}"#, 1),
        ("$link:a", "{}", 2),
        ("copy", r#"{"source_data_changed":true}"#, 2),
    ] {
        let mut draft = EventDraft::new(Uuid::nil(), "Placed", b"[]");
        draft.metadata = metadata.as_bytes();
        let record = encode_record(stream_id, &[draft]).unwrap();
        let converted = upcast(&[(2, &[1])], RecordedEvent::from_record(record, 0, 0, 0));
        assert_eq!(converted.event.event().schema_version, version, "{stream_id} {metadata}");
        assert_eq!(converted.error.is_some(), version == 1);
    }
}

#[test]
fn step_that_reads_the_stream_fails_for_links() {
    let step = compile("{'data': event.stream_id}");
    let draft = EventDraft::new(Uuid::nil(), "Placed", b"[]");
    let copy = RecordedEvent::from_record(encode_record("$link:a", &[draft]).unwrap(), 0, 0, 0);
    let error = upcast_event(&copy, 2, |_| Some((2, &step))).unwrap_err();
    assert!(error.to_string().contains("reads event.stream_id"), "{error}");
    assert!(upcast_event(&event(1, "[]", ""), 2, |_| Some((2, &step))).unwrap().is_some());
}
