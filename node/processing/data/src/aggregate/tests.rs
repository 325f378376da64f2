//! Tests of the aggregates, also against a simple model.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use proptest::prelude::*;
use reckon_base::limits;
use reckon_engine::event::Tags;
use uuid::Uuid;

use super::*;

fn event(data: &str) -> EventView<'_> {
    EventView {
        event_id: Uuid::nil(),
        event_type: "Happened",
        data: data.as_bytes(),
        data_content_type: DEFAULT_CONTENT_TYPE,
        metadata: b"",
        metadata_content_type: DEFAULT_CONTENT_TYPE,
        tags: Tags::default(),
        causation_id: None,
        correlation_id: None,
        actor_id: None,
        schema_version: 1,
        occurred_at_us: None,
        key_id: None,
    }
}

/// Applies the data of events to a state.
fn folded(state: &str, events: &[&str]) -> Result<Fold, Problem> {
    let mut fold = Fold::starting_with(state.as_bytes())?;
    events.iter().try_for_each(|data| fold.add_event(&event(data)))?;
    Ok(fold)
}

fn json(fold: &Fold, is_tagged: bool) -> String {
    String::from_utf8(fold.to_json(is_tagged)).unwrap()
}

#[test]
fn byte_order_marks_and_utf16_are_read() {
    let mut fold =
        folded("\u{feff}{\"a\": 1}", &["\u{feff}{\"a\": {\"$sum\": 2}}", "\u{feff}"]).unwrap();
    let wide: Vec<u8> = "\u{feff}{\"b\": 7}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    fold.add_event(&EventView { data: &wide, ..event("") }).unwrap();
    assert_eq!(json(&fold, false), r#"{"a":3,"b":7}"#);
}

#[test]
fn tags_decide_how_values_change_the_state() {
    for (state, events, expected, expected_tagged) in [
        ("", vec![], "{}", "{}"),
        ("", vec!["{}", ""], "{}", "{}"),
        (
            "",
            vec![r#"{"a":{"$sum":1}}"#, r#"{"a":{"$sum":2.5}}"#],
            r#"{"a":3.5}"#,
            r#"{"a":{"$sum":3.5}}"#,
        ),
        ("", vec![r#"{"a":10}"#, r#"{"a":{"$sum":1}}"#], r#"{"a":11}"#, r#"{"a":11}"#),
        (
            r#"{"a":{"$sum":1},"b":"old"}"#,
            vec![r#"{"a":{"$overwrite":7},"b":{"$overwrite":[1, 2]}}"#, r#"{"a":{"$sum":-8}}"#],
            r#"{"a":-1,"b":[1, 2]}"#,
            r#"{"a":{"$overwrite":-1},"b":{"$overwrite":[1, 2]}}"#,
        ),
        // Other values are not changed, and fields are sorted.
        (
            "",
            vec![r#"{"z":1.50,"a":{"n":1e400}}"#],
            r#"{"a":{"n":1e400},"z":1.50}"#,
            r#"{"a":{"n":1e400},"z":1.50}"#,
        ),
        ("", vec![r#"{"\"\n":1}"#], r#"{"\"\n":1}"#, r#"{"\"\n":1}"#),
    ] {
        let fold = folded(state, &events).unwrap();
        assert_eq!(json(&fold, false), expected);
        assert_eq!(json(&fold, true), expected_tagged);
    }
}

#[test]
fn values_that_cannot_be_added_are_refused() {
    let sum = |value: &str| format!("{{\"a\":{{\"$sum\":{value}}}}}");
    let largest = sum("170141183460469231731687303715884105727");
    for (state, value, expected) in [
        ("", "\"5\"", FieldProblem::NotANumber("a string")),
        ("", "null", FieldProblem::NotANumber("null")),
        (r#"{"a":[]}"#, "5", FieldProblem::StateNotANumber("a list")),
        ("", "1e-39", FieldProblem::InexactNumber(Inexact::TooPrecise)),
        (largest.as_str(), "1", FieldProblem::InexactSum(Inexact::TooLarge)),
    ] {
        let refused = folded(state, &[&sum(value)]).unwrap_err();
        assert_eq!(refused, Problem::Field { name: "a".to_owned(), problem: expected });
    }
}

#[test]
fn data_other_than_json_is_refused() {
    let text = EventView { data_content_type: "text/plain", ..event("{}") };
    let refused = Fold::default().add_event(&text);
    assert_eq!(refused, Err(Problem::ContentType("text/plain".to_owned())));
    let vendor = EventView { data_content_type: "application/vnd.order+json", ..event("{}") };
    assert_eq!(Fold::default().add_event(&vendor), Ok(()));
    assert_eq!(folded("", &["[]"]).unwrap_err(), Problem::NotAnObject);
}

#[test]
fn state_beyond_its_limit_is_refused() {
    let half = "x".repeat(limits::AGGREGATE_STATE_BYTES_MAX / 2);
    let named = |name: &str| format!("{{\"{name}\":\"{half}\"}}");
    // A replaced value does not count.
    folded("", &[&named("a"), &named("a"), &named("a")]).unwrap();
    let refused = folded("", &[&named("a"), &named("b")]).unwrap_err();
    assert!(matches!(refused, Problem::StateTooLarge { .. }), "{refused:?}");
}

#[test]
fn sum_accepts_plain_and_tagged_numbers() {
    let mut sum = Sum::of_field("a".to_owned());
    for data in
        [r#"{"a":0.1}"#, r#"{"a":{"$sum":0.2}}"#, r#"{"a":{"$overwrite":3}}"#, r#"{"b":4}"#, ""]
    {
        sum.add_event(&event(data)).unwrap();
    }
    assert_eq!((sum.sum().to_string(), sum.numbers()), ("3.3".to_owned(), 3));
    let refused = sum.add_event(&event(r#"{"a":true}"#)).unwrap_err();
    let problem = FieldProblem::NotANumber("a bool");
    assert_eq!(refused, Problem::Field { name: "a".to_owned(), problem });
}

#[test]
fn statistics_count_limited_number_of_names() {
    let mut many = String::from("{\"first\":1");
    for number in 0..limits::STATISTICS_NAMES_MAX {
        write!(many, ",\"f{number}\":1").unwrap();
    }
    many.push('}');
    let mut statistics = Statistics::default();
    for data in [r#"{"first":1}"#, &many, "[]"] {
        statistics.add_event(&event(data)).unwrap();
    }
    assert_eq!(statistics.events_without_object, 1);
    assert!(statistics.fields.is_truncated());
    assert!(!statistics.types.is_truncated());
    assert_eq!(statistics.types.into_sorted(), BTreeMap::from([("Happened".to_owned(), 3)]));
    let fields = statistics.fields.into_sorted();
    assert_eq!((fields.len(), fields["first"]), (limits::STATISTICS_NAMES_MAX, 2));
}

#[test]
fn documented_limits_match_the_code() {
    let page = include_str!("../../../../docs/state.md");
    assert!(page.contains("more than its name and value | 8 MiB |"));
    assert_eq!(limits::AGGREGATE_STATE_BYTES_MAX, 8 << 20);
    assert!(page.contains("truncated | 10,000 |"));
    assert_eq!(limits::STATISTICS_NAMES_MAX, 10_000);
    assert!(page.contains(&format!("After {} attempts", limits::AGGREGATION_ATTEMPTS_MAX)));
}

#[test]
fn stream_set_contains_every_added_stream() {
    let mut streams = StreamSet::default();
    assert!(!streams.may_contain("orders-0"));
    let names: Vec<String> = (0..1_000).map(|number| format!("orders-{number}")).collect();
    for name in &names {
        streams.add(name);
    }
    assert!(names.iter().all(|name| streams.may_contain(name)));
}

/// A change of one field: its name, its tag and its number.
type Step = (char, &'static str, i32);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let tag = prop::sample::select(vec!["", "$sum", "$sum", "$overwrite"]);
    prop::collection::vec((prop::char::range('a', 'd'), tag, any::<i32>()), 0..24)
}

fn data_of((name, tag, number): &Step) -> String {
    match *tag {
        "" => format!("{{\"{name}\":{number}}}"),
        tag => format!("{{\"{name}\":{{\"{tag}\":{number}}}}}"),
    }
}

fn fold_steps(state: &[u8], steps: &[Step]) -> Fold {
    let mut fold = Fold::starting_with(state).unwrap();
    for step in steps {
        fold.add_event(&event(&data_of(step))).unwrap();
    }
    fold
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn fold_equals_the_model(steps in steps()) {
        let mut model = BTreeMap::<String, i64>::new();
        for (name, tag, number) in &steps {
            let field = model.entry(name.to_string()).or_default();
            let before = if *tag == "$sum" { *field } else { 0 };
            *field = before + i64::from(*number);
        }
        let expected = serde_json::to_string(&model).unwrap();
        prop_assert_eq!(json(&fold_steps(b"", &steps), false), expected);
    }

    #[test]
    fn tagged_state_applies_to_earlier_state(steps in steps(), cut in 0_usize..24) {
        let (earlier, later) = steps.split_at(cut.min(steps.len()));
        let mut joined = fold_steps(b"", earlier);
        let later = json(&fold_steps(b"", later), true);
        joined.add_event(&event(&later)).unwrap();
        let whole = fold_steps(b"", &steps);
        prop_assert_eq!(json(&joined, false), json(&whole, false));
        let continued = fold_steps(&fold_steps(b"", earlier).to_json(true), &steps[earlier.len()..]);
        prop_assert_eq!(json(&continued, true), json(&whole, true));
    }
}
