//! Tests of rules and transforms, and of their page `node/docs/filters.md`.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::Given;
use crate::filter::expression::{Expression, extended_names};
use crate::filter::{Input, Rule, TRANSFORM_STEPS_MAX, Transform, TransformError, Transformed};

const PAGE: &str = include_str!("../../../../docs/filters.md");
const PAGE_DATA: &str = r#"{"name": "Ada Lovelace", "total": 12.50}"#;

fn apply(transform: &str, data: &str) -> Result<Transformed, TransformError> {
    let compiled =
        Transform::compile(transform).unwrap_or_else(|error| panic!("{transform}: {error}"));
    compiled.apply(&Given::data(data))
}

/// The result of an expression as JSON.
fn value(expression: &str, data: &str) -> Result<String, TransformError> {
    let parts = apply(&format!("{{'data': {expression}}}"), data)?;
    Ok(String::from_utf8(parts.data.unwrap()).unwrap())
}

/// The transforms of the page, with their results.
fn examples() -> Vec<(&'static str, &'static str)> {
    let pairs = PAGE.lines().zip(PAGE.lines().skip(1));
    pairs.filter_map(|(line, next)| Some((line, next.strip_prefix("// ")?))).collect()
}

#[test]
fn page_of_transforms_matches_the_code() {
    assert!(PAGE.contains(PAGE_DATA));
    assert_eq!(examples().len(), 4);
    for (transform, expected) in examples() {
        assert_eq!(apply(transform, PAGE_DATA).unwrap().data.unwrap(), expected.as_bytes());
    }
    for name in extended_names() {
        assert!(PAGE.contains(&format!("`{name}`")), "the page names {name}");
    }
    assert!(PAGE.replace(',', "").contains(&format!("at most {TRANSFORM_STEPS_MAX} |")));
}

#[test]
fn whole_result_of_mixed_arithmetic_has_no_fraction() {
    assert_eq!(
        value("event.data.map(n, n * 100)", "[12, 12.5, 0.125]").unwrap(),
        "[1200,1250,12.5]"
    );
}

#[test]
fn copied_numbers_keep_their_text() {
    let numbers = "[1.10,7,1.1,1e3,-0,-3,123456789012345678901234567890,18446744073709551615,2E-2]";
    let data = format!(r#"{{"a\"1":"2\\","n":{numbers}}}"#);
    assert_eq!(value("event.data", &data).unwrap(), data);
    assert_eq!(value("event.data", &format!("\u{feff}{data}")).unwrap(), data);
    for copy in ["event.data.n.map(n, n)", "event.data.n + []", "default(event.data.n, 1)"] {
        assert_eq!(value(copy, &data).unwrap(), numbers, "{copy}");
    }
    let computed =
        "[event.data * 2.0, 1.0 + event.data, -event.data, 1 < event.data, event.data == 1.5]";
    assert_eq!(value(computed, "1.50").unwrap(), "[3.0,2.5,-1.5,true,true]");
}

#[test]
fn functions_return_their_documented_results() {
    for (expression, expected) in [
        ("merge({'a': 1, 'b': 1}, {'b': 2})", r#"{"a":1,"b":2}"#),
        ("merge(event.metadata, {'b': 2})", r#"{"b":2}"#),
        ("omit({'a': 1, 'b': 1}, 'a')", r#"{"b":1}"#),
        ("rename({'a': 1}, 'b', 'c')", r#"{"a":1}"#),
        ("default(event.data.none, 2)", "2"),
        ("default(event.data.list[3].a, default(event.data['b'], 2))", "2"),
        ("default(event.data.list[0], event.data.missing)", "1"),
        ("[{'a': 1}, {}].map(event, default(event.a, 0))", "[1,0]"),
        ("hash('abc').substring(0, 8)", r#""ba7816bf""#),
        ("hash(b'abc') == hash('abc')", "true"),
        ("'a,,b'.split(',')", r#"["a","","b"]"#),
        ("'a,b,c'.split(',', 2)", r#"["a","b,c"]"#),
        ("['äb'.split(''), 'abc'.split('', 2), 'a'.split('', 0)]", r#"[["ä","b"],["a","bc"],[]]"#),
        ("['a', 'b'].join() + ['c', 'd'].join('-')", r#""abc-d""#),
        ("'aaa'.replace('a', 'b') + 'aaa'.replace('a', 'c', 1)", r#""bbbcaa""#),
        ("['äbäb'.indexOf('b'), 'äbäb'.indexOf('b', 2), 'a'.indexOf('b')]", "[1,3,-1]"),
        ("['äbäb'.lastIndexOf('b'), 'äbäb'.lastIndexOf('b', 2)]", "[3,1]"),
        ("'%s %d'.format(['ab'.reverse(), math.bitAnd(6, 3)])", r#""ba 2""#),
        ("strings.quote('a')", r#""\"a\"""#),
    ] {
        let found = value(expression, r#"{"none": null, "list": [1]}"#);
        assert_eq!(found.as_deref(), Ok(expected), "{expression}");
    }
}

#[test]
fn transform_returns_only_the_named_parts() {
    let parts = apply("{'event_type': 'Seen', 'tags': ['b', 'a', 'b'], 'metadata': {}}", "{}");
    let expected = Transformed {
        data: None,
        metadata: Some(b"{}".to_vec()),
        event_type: Some("Seen".to_owned()),
        tags: Some(vec!["a".to_owned(), "b".to_owned()]),
    };
    assert_eq!(parts, Ok(expected));
}

#[test]
fn wrong_shapes_are_refused_when_compiling() {
    for text in ["1", "{'dta': 1}", "true ? {} : {1: 1}", "event.data", "omit(event.data, 'a')"] {
        assert!(Transform::compile(text).is_err(), "{text}");
    }
    for text in ["{'metadata': 1}", "{'data': 1, 'event_type': 'A'}", "{'data': 1, 'tags': []}"] {
        assert!(Transform::compile(text).is_ok(), "{text}");
        assert!(Transform::compile_upcast(text).is_err(), "{text}");
    }
}

#[test]
fn errors_contain_no_event_data() {
    for (transform, expected) in [
        ("{'data': event.data.b}", "the field b is missing"),
        ("{'data': event.data[event.data.a]}", "a key is missing"),
        ("{'data': int(event.data.a)}", "cannot be evaluated"),
        ("{'data': event.data.a + 1}", "cannot be evaluated"),
        ("{'data': bytes(event.data.a)}", "use string()"),
        ("{'data': 1.0 / 0.0}", "not finite"),
        ("{'data': {1: event.data.a}}", "not a string"),
        ("{event.data.a: 1}", "unknown key"),
        ("{'event_type': '$' + event.data.a}", "reserved"),
        ("{'tags': [event.data.a + '\\n']}", "control character"),
        ("{'tags': event.data.a}", "must be a list"),
    ] {
        let error = apply(transform, r#"{"a": "secret"}"#).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{transform}: {error}");
    }
}

#[test]
fn malformed_data_is_not_replaced_by_null() {
    assert!(value("merge(event.data, {'a': 1})", "{\"b\": ").is_err());
    assert_eq!(value("merge(event.data, {'a': 1})", "").unwrap(), r#"{"a":1}"#);
    assert_eq!(value("1", "{\"b\": ").unwrap(), "1");
}

#[test]
fn growing_values_end_at_a_limit() {
    let text = format!("\"{}\"", "a".repeat(10_000));
    let literals = format!("event.data.split('').map(a, '{}')", "b".repeat(3_000));
    for expression in [
        "event.data.replace('a', event.data)",
        "event.data.split('').join(event.data)",
        "event.data.split('', 2000).map(a, default(event.data, 1))",
        literals.as_str(),
    ] {
        let error = value(&format!("size({expression})"), &text).unwrap_err();
        assert!(matches!(error, TransformError::TooCostly { .. }), "{expression:.60}: {error}");
    }
    let large = value("event.data.replace('a', event.data, 110)", &text).unwrap_err();
    assert!(large.to_string().contains("the maximum is 1048576"), "{large}");
    let deep = format!("{}{}", "[".repeat(127), "]".repeat(127));
    assert_eq!(value("event.data", &deep).unwrap(), deep);
    assert!(value("[event.data]", &deep).is_err());
}

#[test]
fn nested_functions_charge_for_each_copy() {
    let event = Given::data(&format!(r#"{{"a":[{}0]}}"#, "0,".repeat(1_000)));
    let view = event.event();
    for call in ["merge(#, {})", "omit(#, 'b')", "rename(#, 'b', 'c')", "default(#, 1)"] {
        let nested = (0..5).fold("event.data".to_owned(), |inner, _| call.replace('#', &inner));
        let input = Input::new(&event, &view);
        Transform::compile(&format!("{{'data': {nested}}}")).unwrap().apply_input(&input).unwrap();
        assert!(input.steps() > 5_000, "{call}: {}", input.steps());
    }
}

#[test]
fn rule_tells_a_failure_from_false() {
    let rule = Rule::compile("event.data.a").unwrap();
    assert_eq!(rule.check(&Given::data(r#"{"a": true}"#)), Ok(true));
    assert_eq!(rule.check(&Given::data(r#"{"a": false}"#)), Ok(false));
    assert!(rule.check(&Given::data(r#"{"a": 1}"#)).is_err());
    assert!(rule.check(&Given::data("{}")).is_err());
}

#[test]
fn filters_lack_the_functions_of_rules() {
    for text in ["hash('a') == ''", "default(event.data.a, true)", "'a' in 'a'.split('')"] {
        assert!(Rule::compile(text).is_ok(), "{text}");
        assert!(Expression::compile(text).is_err(), "{text}");
    }
}

fn mutated(random: &mut StdRng, valid: &str) -> String {
    const CHARACTERS: &[u8] = b"{}[]().,:'\"\\-+eE0199a ";
    let mut bytes = valid.as_bytes().to_vec();
    for _ in 0..random.random_range(1..3_u8) {
        let at = random.random_range(0..bytes.len());
        let character = CHARACTERS[random.random_range(0..CHARACTERS.len())];
        match random.random_range(0..3_u8) {
            0 => bytes[at] = character,
            1 => bytes.insert(at, character),
            _ => {
                bytes.remove(at);
            }
        }
    }
    String::from_utf8(bytes).unwrap()
}

#[test]
fn fuzzed_transforms_return_json_or_an_error() {
    let (mut random, event) = (StdRng::seed_from_u64(1), Given::data(PAGE_DATA));
    let mut results = 0;
    for (valid, _) in examples().repeat(75) {
        let text = mutated(&mut random, valid);
        let Ok(transform) = Transform::compile(&text) else { continue };
        let result = transform.apply(&event);
        assert_eq!(result, transform.apply(&event), "{text}");
        if let Ok(Transformed { data: Some(data), .. }) = result {
            assert!(serde_json::from_slice::<Value>(&data).is_ok(), "{text}");
            results += 1;
        }
    }
    assert!(results > 0);
}

#[test]
fn fuzzed_data_is_copied_without_change() {
    let mut random = StdRng::seed_from_u64(2);
    let copy = Transform::compile("{'data': event.data}").unwrap();
    for _ in 0..3_000 {
        let data = mutated(&mut random, r#"{"b":[1.10,-2,true,3e1],"a\"4":"5\\","c":{"d":6.50}}"#);
        let result = copy.apply(&Given::data(&data));
        if let Ok(expected) = serde_json::from_str::<Value>(&data) {
            let copied: Value = serde_json::from_slice(&result.unwrap().data.unwrap()).unwrap();
            assert_eq!(copied, expected, "{data}");
        }
    }
}
