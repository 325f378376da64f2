use std::time::Duration;

use prost::Message as _;
use reckon_api::v1;
use reckon_base::offload::Offload;
use reckon_engine::engine::schemas::{Enforcement, SchemaCommand, Schemas};
use reckon_engine::event::{EventDraft, RecordView, encode_record};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::json_schema::JsonSchema;
use super::meter::Budget;
use super::{Registry, Validation, normalise_definition};

const ORDER: &str = r##"{"type":"object","required":["id"],"additionalProperties":false,"properties":{
    "id":{"type":"string","pattern":"^o-[0-9]+$"},"day":{"format":"date"},"set":{"uniqueItems":true},
    "items":{"items":{"$ref":"#/$defs/an%20item"}},"parent":{"anyOf":[{"enum":[null,1]},{"$ref":"#"}]}},
    "$defs":{"an item":{"properties":{"price":{"type":"number","minimum":0}}}}}"##;
const VALID: &str =
    r#"{"id":"o-1","items":[{"price":1.5e2}],"set":[1,"1",[],[[]],1.5],"parent":{"id":"o-22"}}"#;

fn compile(schema: &Value) -> JsonSchema {
    JsonSchema::compile(&schema.to_string()).unwrap()
}

/// Definitions of which each refers `fan` times to the next.
fn chain(length: usize, fan: usize) -> Value {
    let mut definitions = Map::new();
    for number in 0..length {
        let next = vec![json!({ "$ref": format!("#/$defs/d{}", number + 1) }); fan];
        definitions.insert(format!("d{number}"), json!({ "allOf": next }));
    }
    definitions.insert(format!("d{length}"), json!({"minimum": 0}));
    json!({"$defs": definitions, "items": {"$ref": "#/$defs/d0"}})
}

#[test]
fn violation_names_the_path_but_no_value() {
    let schema = JsonSchema::compile(ORDER).unwrap();
    assert_eq!(schema.validate(VALID.as_bytes()), Ok(()));
    for (data, path) in [
        ("{}", "/id"),
        (r#"{"id":"secret"}"#, "/id"),
        (r#"{"id":"o-1","day":"secret"}"#, "/day"),
        (r#"{"id":"o-1","a/b":"secret"}"#, "/a~1b"),
        (r#"{"id":"o-1","items":[{},{"price":"secret"}]}"#, "/items/1/price"),
        (r#"{"id":"o-1","set":[{"a":1,"b":0},{"b":-0.0,"a":1.0}]}"#, "/set"),
        (r#"{"id":"o-1","parent":{"id":"secret"}}"#, "/parent"),
        (r#"{"id":"o-1","set":1e999999999}"#, ""),
        ("secret", ""),
        ("", ""),
    ] {
        let violation = schema.validate(data.as_bytes()).unwrap_err();
        assert_eq!(violation.path, path, "{data}");
        assert!(!violation.message.contains("secret"), "{violation:?}");
    }
}

#[test]
fn unbounded_or_invalid_schemas_are_refused() {
    let deep = (0..40).fold(json!(true), |inner, _| json!({ "items": inner }));
    let patterns: Value =
        (0..40).map(|number| json!({ "pattern": format!("a{number}") })).collect();
    for (schema, expected) in [
        (json!({"$ref": "other.json"}), "a part of this schema"),
        (json!({"$ref": "#/missing"}), "a part of this schema"),
        (json!({"$dynamicRef": "#a"}), "only $ref"),
        (json!({"items": {"$id": "inner", "$ref": "#"}}), "only at its root"),
        (json!({"anyOf": [{"not": {"$ref": "#"}}]}), "cycle"),
        (json!({"pattern": "(a)\\1"}), "backreferences"),
        (json!({"pattern": "((a|bc){1000}d){1000}"}), "is not valid"),
        (json!({"type": "text"}), "#/type"),
        (json!({ "anyOf": patterns }), "schema_patterns_max"),
        (deep, "schema_nesting_max"),
        (chain(100, 1), "schema_nesting_max"),
        (chain(12, 4), "schema_branches_max"),
    ] {
        let error = JsonSchema::compile(&schema.to_string()).unwrap_err().to_string();
        assert!(error.contains(expected), "{schema}: {error}");
    }
}

#[test]
fn small_schemas_with_costly_compilation_are_refused() {
    let long = "a".repeat(20_000);
    let many = vec![json!({"minimum": 0}); 1_000];
    let closed = vec![json!({"$ref": "#/$defs/a", "unevaluatedProperties": false}); 500];
    let fields: Map<_, _> = (0..2_000).map(|number| (format!("f{number}"), json!({}))).collect();
    for (schema, limit) in [
        (json!({"properties": {(long.as_str()): {"prefixItems": many}}}), "compiled_bytes_max"),
        (json!({"$id": format!("urn:a:{long}"), "prefixItems": many}), "compiled_bytes_max"),
        (
            json!({"$defs": {"a": {"properties": fields}}, "prefixItems": closed}),
            "compiled_bytes_max",
        ),
        (json!({"pattern": "\\p{L}".repeat(2_000)}), "pattern_text_bytes_max"),
    ] {
        let error = JsonSchema::compile(&schema.to_string()).unwrap_err().to_string();
        assert!(error.contains(limit), "{error}");
    }
    compile(&json!({"properties": fields, "unevaluatedProperties": false}));
}

#[test]
fn patterns_keep_the_meaning_of_earlier_releases() {
    for (pattern, text) in [("^[^]]+$", "abc"), ("^[])}]+$", "]"), (r"^\bJosé\b$", "José")] {
        let data = Value::from(text).to_string();
        assert_eq!(compile(&json!({ "pattern": pattern })).validate(data.as_bytes()), Ok(()));
    }
    assert!(compile(&json!({"pattern": "^.$"})).validate(br#""\r""#).is_err());
}

#[test]
fn costly_validation_ends_at_its_limit() {
    let mut branching = chain(8, 2);
    branching["items"] = json!({"minimum": 0});
    for (schema, data) in [
        (branching, Value::from(vec![1; 50_000])),
        (json!({"pattern": "(a|bc){500}d"}), Value::from("a".repeat(200_000))),
        (json!({"pattern": "[a[](a|bc){500}d]]"}), Value::from("a".repeat(200_000))),
    ] {
        let schema = compile(&schema);
        let violation = schema.validate(data.to_string().as_bytes()).unwrap_err();
        assert!(violation.message.contains("validation_steps_max"), "{violation:?}");
        assert_eq!(schema.validate(b"[1]"), Ok(()), "the next event has a new budget");
    }
}

#[test]
fn deepest_recursion_does_not_overflow_the_stack() {
    let mut recursive = chain(14, 1);
    recursive["$defs"]["d14"] = json!({"type": "array", "items": {"$ref": "#/$defs/d0"}});
    let data = format!("{}1{}", "[".repeat(126), "]".repeat(126));
    assert!(compile(&recursive).validate(data.as_bytes()).is_err());
}

#[test]
fn spelling_does_not_change_a_definition() {
    let normalised = |text: &str, steps: [u32; 2]| {
        let upcasts = steps
            .map(|from_version| v1::UpcastStep { from_version, transform: String::new() })
            .to_vec();
        let definition =
            v1::SchemaDefinition { json_schema: text.to_owned(), upcasts, ..Default::default() };
        normalise_definition(3, definition).ok()
    };
    let first = normalised(r#"{"a":1,"b":2}"#, [1, 2]).unwrap();
    assert_eq!(normalised("\u{feff}{\"b\": 2,\r\n \"a\": 1}", [2, 1]), Some(first));
    for steps in [[0, 1], [1, 1], [1, 3]] {
        assert_eq!(normalised("", steps), None, "{steps:?}");
    }
}

fn record(events: &[(&str, &str)]) -> RecordView {
    let drafts: Vec<_> = events
        .iter()
        .map(|&(event_type, data)| EventDraft::new(Uuid::nil(), event_type, data.as_bytes()))
        .collect();
    encode_record("orders-1", &drafts).unwrap()
}

#[tokio::test]
async fn each_type_is_validated_by_its_enforcement() {
    let (registry, mut schemas) = (Registry::new(None), Schemas::default());
    let definition = v1::SchemaDefinition { json_schema: ORDER.to_owned(), ..Default::default() };
    for (name, enforcement) in
        [("N", Enforcement::None), ("W", Enforcement::Warn), ("R", Enforcement::Reject)]
    {
        let command = SchemaCommand::Register {
            event_type: name.to_owned(),
            version: 1,
            definition: definition.encode_to_vec().into(),
            enforcement: Some(enforcement),
        };
        schemas.apply(command, 1).unwrap();
    }
    let records = [
        record(&[("N", "{}"), ("W", "{}"), ("Other", "{}")]),
        record(&[("R", VALID), ("R", "{}"), ("R", "{}")]),
    ];
    for cache in ["empty", "filled"] {
        let begun = Validation::begin(&registry, &schemas, &records);
        let done = begun.finish(&registry, &schemas, &Offload::inline()).await;
        let rejected: Vec<_> = done.rejected.iter().map(|it| (it.record, it.event)).collect();
        assert_eq!((done.events, done.warned, rejected), (4, 1, vec![(1, 1)]), "{cache}");
    }
    let small = ("R", r#"{"id":"o-1"}"#);
    assert!(Validation::begin(&registry, &schemas, &[record(&[small])]).is_finished());
}

/// Replaces, inserts or removes one character.
fn mutate(text: &str, seed: u64) -> String {
    const CHARACTERS: &[u8] = br#"{}[]",:#/$%\-.019ae"#;
    let random = twox_hash::XxHash3_64::oneshot(&seed.to_le_bytes()) as usize;
    let (at, character) = (random % text.len(), CHARACTERS[(random >> 16) % CHARACTERS.len()]);
    let mut bytes = text.as_bytes().to_vec();
    match seed % 3 {
        0 => bytes[at] = character,
        1 => bytes.insert(at, character),
        _ => {
            bytes.remove(at);
        }
    }
    String::from_utf8(bytes).unwrap()
}

#[test]
fn fuzzed_schemas_and_data_match_unmetered_validation() {
    let mut results = [0, 0];
    for seed in 0..200 {
        let text = mutate(ORDER, seed);
        let Ok(schema) = JsonSchema::compile(&text) else { continue };
        let options = jsonschema::options().offline().should_validate_formats(true);
        let model = options.build(&serde_json::from_str::<Value>(&text).unwrap()).unwrap();
        for data in (0..30).map(|number| mutate(VALID, seed * 30 + number)) {
            let valid = serde_json::from_str::<Value>(&data).is_ok_and(|it| model.is_valid(&it));
            let mut budget = Budget::new(1_000_000, Duration::from_hours(1));
            assert_eq!(schema.accepts(data.as_bytes(), &mut budget), valid, "{text} {data}");
            assert_eq!(schema.validate(data.as_bytes()).is_ok(), valid, "{text} {data}");
            results[usize::from(valid)] += 1;
        }
    }
    assert!(results.iter().all(|count| *count > 10), "{results:?}");
}
