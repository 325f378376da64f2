//! Results of expressions on events, and expressions that are refused.

use reckon_api::v1;

use super::Given;
use super::asked::check;
use crate::engine::{RecordedEvent, Select as _};
use crate::filter::expression::{Expression, StaticType};
use crate::filter::{ExpressionError, Filter, check_constants, check_expression};

#[test]
fn every_field_of_an_event_is_available() {
    let event = Given {
        tags: &["vip", "eu"],
        data: r#"{"total": 12, "items": [{"sku": "a"}, {"sku": "b"}]}"#,
        data_content_type: "application/vnd.order+json; v=1",
        metadata: r#"{"user": "é"}"#,
        correlation_id: Some("c-1"),
        occurred_at_us: Some(5),
        ..Given::default()
    };
    check(
        &event.event(),
        &[
            "event.event_id == '01900000-0000-7000-8000-000000000001'",
            "event.stream_id == 'orders-1' && event.stream_id.startsWith('orders-')",
            "event.version == 7 && event.version + 1 == 8",
            "event.position >= 42",
            "event.event_type in ['OrderPlaced', 'OrderPaid']",
            "event.data.total == 12 && event.data.total > 11.5 && event.data['total'] < 13u",
            "event.data.items.exists(item, item.sku == 'b')",
            "event.data.items.all(item, size(item.sku) == 1)",
            "event.data.items.exists_one(item, item.sku == 'a')",
            "event.data.items.map(item, item.sku) == ['a', 'b']",
            "event.data.items.filter(item, item.sku != 'a').size() == 1",
            "event.data.items[1].sku == 'b'",
            "has(event.data.total) && !has(event.data.nothing)",
            "has(event.data) && has(event.causation_id)",
            "event.metadata.user == 'é' && size(event.metadata.user) == 1",
            "'vip' in event.tags && !('us' in event.tags)",
            "event.tags.exists(tag, tag.matches('^v.p$'))",
            "event.causation_id == null",
            "event.correlation_id == 'c-1'",
            "event.actor_id == null",
            "event.schema_version == 1",
            "event.occurred_at_us == 5",
            "event.epoch_us > 1600000000000000",
            "timestamp(event.epoch_us / 1000000) > timestamp('2023-01-01T00:00:00Z')",
            "timestamp(event.epoch_us / 1000000).getFullYear() == 2023",
            "event.data_content_type == 'application/vnd.order+json; v=1'",
            "event.metadata_content_type == 'application/json'",
            "type(event.data.total) == int",
            "math.greatest(event.data.total, 3) == 12",
            "event.stream_id.upperAscii().substring(0, 6) == 'ORDERS'",
            "event.data.total > 100 ? false : event.data.total % 2 == 0",
        ],
        &["event.data.total == 13", "event.version != 7", "!(event.position == 42)"],
    );
}

#[test]
fn ids_match_uuids_in_any_spelling() {
    const UPPER: &str = "67E55044-10B1-426F-9247-BB680E5FE0C8";
    for stored in [UPPER, "67e55044-10b1-426f-9247-bb680e5fe0c8"] {
        check(
            &Given { correlation_id: Some(stored), ..Given::default() }.event(),
            &[
                "event.correlation_id == '67E55044-10B1-426F-9247-BB680E5FE0C8'",
                "'67e5504410b1426f9247bb680e5fe0c8' == event.correlation_id",
                "event.correlation_id in ['a', '{67e55044-10b1-426f-9247-bb680e5fe0c8}']",
                "event.event_id == '01900000000070008000000000000001'",
                "event.correlation_id.startsWith('67e55044-')",
            ],
            &[
                "event.correlation_id != '67E55044-10B1-426F-9247-BB680E5FE0C8'",
                // Other texts are compared as they are.
                "event.event_type == '67E55044-10B1-426F-9247-BB680E5FE0C8'",
            ],
        );
    }
}

#[test]
fn failed_evaluation_counts_as_false() {
    let event = Given::data(r#"{"text": "a", "number": 1, "list": [1]}"#);
    check(
        &event,
        &[
            // One operand decides the result, even if the other one fails.
            "event.data.nothing == 1 || true",
            "!(event.data.nothing == 1 && false)",
            "event.data.list.exists(x, x == 1 || x.nothing)",
        ],
        &[
            "event.data.nothing == 1",
            "event.data.nothing != 1",
            "event.data.text > 1",
            "event.data.text + 1 == 2",
            "event.data.number.nothing == 1",
            "event.data.list[5] == 1",
            "event.data.list[dyn(0.5)] == 1",
            "event.data[event.data] == 1",
            "event.data.number / 0 == 1",
            "9223372036854775807 + event.data.number > 0",
            "event.data.number",
            "event.data.text",
            "event.data.text.all(x, true)",
            "event.data.number.startsWith('1')",
            "timestamp(event.data.text) > timestamp('2023-01-01T00:00:00Z')",
            "int(event.data.text) == 1",
        ],
    );
}

#[test]
fn data_that_is_not_json_is_null() {
    for (data, data_content_type) in [
        ("{\"a\": 1}", "text/plain"),
        ("{\"a\": 1", "application/json"),
        ("", "application/json"),
        ("{} {}", "application/json"),
        ("\u{1}", "application/octet-stream"),
    ] {
        let event = Given { data, data_content_type, ..Given::default() }.event();
        check(&event, &["event.data == null"], &["event.data.a == 1", "has(event.data.a)"]);
    }
    check(&Given::data("null"), &["event.data == null"], &[]);
    check(&Given::data("17"), &["event.data == 17", "event.data + 1 == 18"], &[]);
    let nested = format!("{{\"deep\": {}{}, \"total\": 1}}", "[".repeat(200), "]".repeat(200));
    check(&Given::data(&nested), &["event.data.total == 1", "event.data.deep != null"], &[]);
}

#[test]
fn json_numbers_keep_their_type() {
    let event = Given::data(
        r#"{"int": -9223372036854775808, "uint": 18446744073709551615, "double": 1e3, "twice": 1, "twice": 2}"#,
    );
    check(
        &event,
        &[
            "type(event.data.int) == int && event.data.int < 0",
            "type(event.data.uint) == uint && event.data.uint > 18446744073709551614u",
            "type(event.data.double) == double && event.data.double == 1000",
            "event.data.twice == 2",
        ],
        &[],
    );
}

#[test]
fn loops_over_maps_use_sorted_keys() {
    let keys: Vec<String> = (0..50).map(|key| format!("\"k{key:02}\": {key}")).collect();
    let event = Given::data(&format!("{{{}}}", keys.join(",")));
    for _ in 0..20 {
        check(&event, &["event.data.map(key, key)[49] == 'k49'"], &[]);
        check(&event, &["{3: 'c', 1: 'a', 2: 'b'}.map(key, key) == [1, 2, 3]"], &[]);
    }
    check(&event, &["event.data.all(key, event.data[key] < 50)"], &[]);
}

#[test]
fn loop_variable_shadows_outer_names() {
    let event = Given::data(r#"{"list": [{"data": 1}]}"#);
    check(
        &event,
        &[
            "event.data.list.exists(event, event.data == 1)",
            "[1].exists(int, int == 1)",
            "[[1, 2], [3]].exists(x, x.exists(y, y == 3) && size(x) == 1)",
        ],
        &[],
    );
}

#[test]
fn type_of_expression_is_known_without_event() {
    use StaticType::*;
    for (expression, gives, variables) in [
        ("true", Bool, &[][..]),
        ("event.version + 1", Int, &["event.version"]),
        ("1u + 1u", Uint, &[]),
        ("1.5 * 2.0", Double, &[]),
        ("event.event_type + 'a'", String, &["event.event_type"]),
        ("b'a'", Bytes, &[]),
        ("event.tags", List, &["event.tags"]),
        ("event.tags.map(t, t)", List, &["event.tags"]),
        ("{'a': 1}", Map, &[]),
        ("timestamp(event.epoch_us / 1000000)", Timestamp, &["event.epoch_us"]),
        ("timestamp(1) - timestamp(0)", Duration, &[]),
        ("null", Null, &[]),
        ("type(1)", Type, &[]),
        ("event.data.total", Dyn, &["event.data"]),
        ("event.data.a + event.metadata.b", Dyn, &["event.data", "event.metadata"]),
        ("event.data.total > 1", Bool, &["event.data"]),
        ("event.tags.exists(t, t == 'a')", Bool, &["event.tags"]),
        ("event.tags.exists_one(t, t == 'a')", Bool, &["event.tags"]),
        ("true ? 1 : 2", Int, &[]),
        ("true ? 1 : 'a'", Dyn, &[]),
    ] {
        let checked = check_expression(expression).unwrap();
        assert_eq!(checked.result_type, gives, "{expression}");
        assert_eq!(checked.filter, matches!(gives, Bool | Dyn), "{expression}");
        assert_eq!(checked.variables, variables, "{expression}");
    }
}

#[test]
fn invalid_expression_is_refused_with_its_offset() {
    for (expression, offset) in [
        // Malformed.
        ("", 0),
        ("event.version ==", 16),
        ("'é🦀' + (", 12),
        ("true &&\n  'é' == (", 19),
        ("event.version @ 1", 14),
        ("'abc", 0),
        ("has(1)", 4),
        ("'é' == '' && has(1)", 18),
        ("event.tags.exists(1, true)", 18),
        ("event.data.?total == 1", 10),
        ("99999999999999999999 > 1", 0),
        // Unknown names.
        ("evnt.version == 1", 0),
        ("'é' == other", 8),
        ("event.typ == 'a'", 5),
        ("event == event", 0),
        ("[1].exists(x, y == 1)", 14),
        ("[1].exists(x, true) && x == 1", 23),
        ("now() > 1", 0),
        ("'é' == '' || random() > 0.5", 14),
        ("event.data.foo()", 11),
        ("math.foo(1) == 1", 5),
        ("@charge(1, 2)", 0),
        ("Foo{a: 1} == 1", 0),
        // Functions of the library that are not linear, and those with time zones.
        ("event.data.a.replace('a', 'b') == ''", 13),
        ("event.data.a.split('') == []", 13),
        ("event.data.a.join('') == ''", 13),
        ("lists.range(100000000) == []", 0),
        ("timestamp(0).getHours('Europe/Berlin') == 1", 13),
        // Types that an operator or a function does not accept.
        ("1 + 'a' == 2", 2),
        ("event.version == 'a'", 14),
        ("event.version < 'a'", 14),
        ("event.version && true", 5),
        ("!event.version", 0),
        ("-'a' == 'a'", 0),
        ("1 ? true : false", 0),
        ("event.version.foo == 1", 13),
        ("event.version.all(x, true)", 5),
        ("event.version[0] == 1", 13),
        ("event.tags['a'] == 1", 10),
        ("event.tags[0.5] == 'a'", 10),
        ("1 in 2", 2),
        ("size(1) == 1", 0),
        ("event.tags.exists(t, 1)", 21),
        ("event.version.startsWith('a')", 14),
        // Regular expressions.
        ("event.stream_id.matches('(')", 24),
        ("event.stream_id.matches(event.event_type)", 29),
        ("matches(event.stream_id, '[')", 25),
    ] {
        match check_expression(expression) {
            Err(ExpressionError::Invalid { offset: at, reason }) => {
                assert_eq!(at, offset, "{expression}: {reason}");
            }
            other => panic!("{expression} is refused: {other:?}"),
        }
    }
}

#[test]
fn filter_must_return_a_bool() {
    let number = check_expression("event.data.total + 1").unwrap();
    assert_eq!((number.result_type, number.filter), (StaticType::Dyn, false));
    for expression in ["1", "'a'", "event.tags", "null", "event.version + 1", "event.data.a * 2"] {
        assert!(check_expression(expression).is_ok());
        assert!(matches!(
            Expression::compile(expression),
            Err(ExpressionError::Invalid { offset: 0, .. })
        ));
    }
}

#[test]
fn error_contains_the_written_function_name() {
    let error = check_expression("math.greatest(event.tags, event.stream_id) == 1").unwrap_err();
    let ExpressionError::Invalid { offset: 5, reason } = &error else { panic!("{error:?}") };
    assert_eq!(reason, "calls math.greatest with list, string");
}

#[test]
fn json_in_utf16_is_evaluated() {
    let orders: [fn(u16) -> [u8; 2]; 2] = [u16::to_le_bytes, u16::to_be_bytes];
    for order in orders {
        for mark in ["", "\u{feff}"] {
            let text = format!(r#"{mark}{{"user": "é🧺", "odd": NaN, "total": 12}}"#);
            let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
            check(
                &Given::default().event_with(&bytes, &bytes),
                &["event.data.total == 12", "event.metadata.user == 'é🧺'"],
                &["event.data == null"],
            );
        }
    }
}

#[test]
fn malformed_json_is_found_by_an_expression() {
    let malformed = "event.data == null && event.data_content_type.contains('json')";
    for data in ["{\"total\": 12", "{'total': 12}", "text", "{\0}\0\0"] {
        check(&Given::data(data), &[malformed], &["event.data.total == 12"]);
    }
    check(&Given::data("{}"), &[], &[malformed]);
}

#[test]
fn parts_of_times_are_in_utc() {
    check(
        &Given::data(r#"{"at": "2024-12-31T23:00:00-05:00"}"#),
        &[
            "timestamp(event.data.at).getFullYear() == 2025",
            "timestamp(event.data.at).getDayOfYear() == 0",
            "(timestamp(event.data.at) + duration('1h')).getHours() == 5",
            "timestamp('2025-01-01T00:00:00+05:45').getMinutes() == 15",
        ],
        &[],
    );
}

#[test]
fn durations_are_strict_and_exact() {
    let of = |text: &str| Given::data(&format!("{text:?}"));
    for (text, seconds) in [
        ("1h30m", "5400s"),
        ("-1.5h", "-5400s"),
        ("+.5s", "0.5s"),
        ("0", "0s"),
        ("1.001s", "1.001s"),
        ("4.35h", "15660s"),
        ("1µs1ns", "0.000001001s"),
        ("9223372036.854775807s", "9223372036.854775807s"),
    ] {
        check(&of(text), &[&format!("string(duration(event.data)) == '{seconds}'")], &[]);
    }
    for text in [
        "", "-", "5", "7d", "1h 30m", "1h30", "1min", "1e3s", "1h-5m", "1.2.3s", ".s", "infs",
        "2562048h",
    ] {
        check(&of(text), &[], &["duration(event.data) == duration(event.data)"]);
    }
}

#[test]
fn numbers_of_json_mix_in_arithmetic() {
    for written in ["20", "20.0", "2e1"] {
        check(
            &Given::data(&format!(
                r#"{{"n": {written}, "half": 0.5, "big": 18446744073709551615}}"#
            )),
            &[
                "event.data.n * 1.5 == 30 && 1.5 * event.data.n == 30",
                "event.data.n + 1 == 21 && event.data.n - 1u == 19",
                "event.data.n * 2 * 0.5 - 1 == 19 && -(event.data.n * 2) == -40",
                "event.data.n * event.data.half == 10 && event.data.n / 8.0 == 2.5",
                "event.version * event.data.half == 3.5",
                "event.data.n % 3 == 2 && [1, 2][event.data.n - 19] == 2",
                "math.round(event.data.n) == 20 && math.floor(event.data.n * 2) == 40",
                "timestamp(event.data.n).getSeconds() == 20",
                "event.data.big - 1 == 18446744073709551614u",
            ],
            &["event.data.half % 2 == 0.5", "[1, 2][event.data.half * 1] == 1"],
        );
    }
    check(&Given::data("7"), &["event.data / 2 == 3"], &[]);
}

#[test]
fn invalid_constant_is_refused_only_when_new() {
    for constant in [
        "duration('7d') > duration('1h')",
        "duration('1h 30m') > duration('1h')",
        "timestamp(event.data.at) > timestamp('2024-01-01')",
        "event.data.l.exists(x, x > int('ten'))",
        "event.version > 1 / 0",
        "[1][2] == event.version",
    ] {
        let error = check_expression(constant).unwrap_err().to_string();
        assert!(error.starts_with("has a constant that cannot be evaluated"), "{error}");
        assert!(check_constants("rule", constant).is_err(), "{constant}");
        assert!(filter(constant).is_none(), "{constant}");
        assert!(Expression::compile(constant).is_ok(), "{constant}");
    }
    check(&Given::data("1"), &["duration('1h 30m') == duration('1h')"], &[]);
}

fn filter(expression: &str) -> Option<Filter> {
    let kind = Some(v1::filter_term::Kind::Expression(expression.to_owned()));
    Filter::compile(&v1::Filter { terms: vec![v1::FilterTerm { kind, negate: false }] }).ok()
}

#[test]
fn filter_counts_each_failed_event_once() {
    let filter = filter("event.data.total > 1").unwrap();
    for (position, data) in [(1, r#"{"total": 0}"#), (2, "{}"), (3, r#"{"total": "2"}"#), (2, "{}")]
    {
        let event = RecordedEvent::from_record(Given::data(data).record().clone(), 0, position, 0);
        assert_eq!(filter.selects(&event), Ok(false));
    }
    let expected = v1::FilterFailures { events: 2, missing_fields: 1, first_position: 2 };
    assert_eq!([filter.take_failures(), filter.take_failures()], [Some(expected), None]);
}

#[test]
fn absent_and_null_values_count_as_missing() {
    let cases = [
        ("", 1),
        ("7", 1),
        ("{}", 1),
        (r#"{"total": null}"#, 1),
        (r#"{"total": "2"}"#, 0),
        (r#"{"total": [2]}"#, 0),
    ];
    for expression in [
        "event.data.total > 1",
        "event.data.total * 2 > 1",
        "event.data.total > 1 || event.data.other == 1",
        "(event.data.total > 1 || event.data.other == 1) && event.version == 0",
    ] {
        for (data, missing_fields) in cases {
            let filter = filter(expression).unwrap();
            let event = RecordedEvent::from_record(Given::data(data).record().clone(), 0, 0, 0);
            assert_eq!(filter.selects(&event), Ok(false));
            let expected = v1::FilterFailures { events: 1, missing_fields, first_position: 0 };
            assert_eq!(filter.take_failures(), Some(expected), "{expression} for {data}");
        }
    }
}
