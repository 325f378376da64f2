//! Prints events as lines, and parses them again.

use super::*;

fn event(data: &str, content_type: &str) -> v1::Event {
    v1::Event {
        event_id: "0190163d-8694-739b-aea5-966c26f8ad91".to_owned(),
        stream_id: "orders-1".to_owned(),
        version: 3,
        position: 17,
        event_type: "OrderPlaced".to_owned(),
        data: data.as_bytes().to_vec().into(),
        data_content_type: content_type.to_owned(),
        schema_version: 1,
        epoch_us: 1_700_000_000_123_456,
        ..Default::default()
    }
}

fn printed(event: &v1::Event) -> String {
    serde_json::to_string(&Printed::from(event)).unwrap()
}

fn recorded(line: &str) -> Option<v1::Event> {
    Line::parse_export(line)?.into_recorded().ok()
}

#[test]
fn json_data_is_printed_on_one_line() {
    let line = printed(&event("{\"b\": 1,\n \"a\": 12345678901234567890123}", JSON));
    assert_eq!(
        line,
        "{\"event_id\":\"0190163d-8694-739b-aea5-966c26f8ad91\",\"stream\":\"orders-1\",\
         \"version\":3,\"position\":17,\"type\":\"OrderPlaced\",\
         \"data\":{\"b\": 1,  \"a\": 12345678901234567890123},\
         \"data_base64\":\"eyJiIjogMSwKICJhIjogMTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjN9\",\
         \"data_content_type\":\"application/json\",\"schema_version\":1,\
         \"epoch_us\":1700000000123456}"
    );
}

#[test]
fn null_fields_count_as_absent() {
    let short = r#"{"event_id": "1", "stream": "s", "type": "T"}"#;
    let long =
        short.replace('}', r#", "tags": null, "erased": null, "data": null, "version": null}"#);
    assert_eq!(Line::parse(&long).unwrap().event, Line::parse(short).unwrap().event);
}

#[test]
fn other_data_is_printed_as_base64() {
    let line = printed(&event("not json", "text/plain"));
    assert!(line.contains("\"data_base64\":\"bm90IGpzb24=\""), "{line}");
    assert!(!line.contains("\"data\":"), "{line}");
}

#[test]
fn printed_events_can_be_imported() {
    for (data, content_type) in [
        ("{\"a\": [1, 2]}", JSON),
        ("{\r\n \"a\": 1\n}\n", JSON),
        (" {\"half\": \"\\ud83d\", \"large\": 1e400}", JSON),
        ("\u{0}\u{1}", "application/x"),
        ("", JSON),
        ("null", JSON),
    ] {
        let original = event(data, content_type);
        let Read { stream, event: back, .. } = Line::parse(&printed(&original)).unwrap();
        assert_eq!(stream, original.stream_id);
        assert_eq!(back.event_id(), original.event_id);
        assert_eq!(back.data, original.data);
        assert_eq!(back.data_content_type, original.data_content_type);
    }
}

#[test]
fn reformatted_json_is_accepted_changed_json_refused() {
    let line = printed(&event("{\"a\": 1,\n \"b\": 2}", JSON));
    let rewritten = line.replace("{\"a\": 1,  \"b\": 2}", "{\"b\":2,\"a\":1}");
    assert_ne!(line, rewritten);
    assert_eq!(Line::parse(&rewritten).unwrap().event.data, "{\"a\": 1,\n \"b\": 2}".as_bytes());
    let changed = line.replace("\"b\": 2}", "\"b\": 3}");
    assert!(Line::parse(&changed).unwrap_err().contains("different values"));
}

#[test]
fn import_keeps_the_time_of_events() {
    let undated = event("1", JSON);
    let dated = v1::Event { occurred_at_us: Some(-5), ..undated.clone() };
    for (event, expected, dated_by_store) in
        [(undated, 1_700_000_000_123_456, true), (dated, -5, false)]
    {
        let read = Line::parse(&printed(&event)).unwrap();
        assert_eq!(read.event.occurred_at_us, Some(expected));
        assert_eq!(read.dated_by_store, dated_by_store);
    }
}

#[test]
fn invalid_line_error_names_the_field() {
    for (line, expected) in [
        ("{\"type\": \"T\"}", "stream"),
        ("{\"stream\": \"s\"}", "type"),
        ("{\"stream\": \"s\", \"type\": \"T\", \"dta\": 1}", "dta"),
        ("{\"stream\": \"s\", \"type\": \"T\", \"data\": 1, \"data_base64\": \"\"}", "different"),
        ("{\"stream\": \"s\", \"type\": \"T\", \"data_base64\": \"*\"}", "base64"),
        ("[]", "expected"),
    ] {
        let error = Line::parse(line).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn time_in_seconds_is_refused_unless_printed() {
    for field in ["occurred_at_us", "epoch_us"] {
        let parse = |time: i64| {
            Line::parse(&format!(
                r#"{{"stream": "s", "type": "T", "position": 1, "{field}": {time}}}"#
            ))
        };
        for time in [1_700_000_000, 1_700_000_000_000, 1_700_000_000_000_000_000] {
            let error = parse(time).unwrap_err();
            assert!(error.contains(field) && error.contains("1700000000000000"), "{error}");
        }
        for time in [-5, 0, 1_700_000_000_000_000] {
            assert_eq!(parse(time).unwrap().event.occurred_at_us, Some(time));
        }
    }
    let stored = v1::Event { occurred_at_us: Some(1_700_000_000), ..event("1", JSON) };
    let read = Line::parse(&printed(&stored)).unwrap();
    assert_eq!(read.event.occurred_at_us, stored.occurred_at_us);
}

#[test]
fn append_refuses_encrypted_and_erased_events() {
    let encrypted = v1::Event { encryption_key: "k".to_owned(), ..event("1", JSON) };
    for event in [encrypted, v1::Event { erased: true, ..event("", JSON) }] {
        assert!(Line::parse(&printed(&event)).unwrap_err().contains("reckon import"));
        let parsed = recorded(&printed(&event)).unwrap();
        assert_eq!(parsed, v1::Event { position: 0, ..event });
    }
}

#[test]
fn fuzzed_lines_are_parsed_and_exported_exactly() {
    const BYTES: &[u8] = b"\n\r\t \"\\{}[],:-0e.u\0\xff";
    let valid = printed(&event("{\"a\": [1.10, null,\n\"b\"]}", JSON));
    let mut seed = 7_u64;
    let mut below = |end: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % end
    };
    for _ in 0..2_000 {
        let mut mutated = valid.clone().into_bytes();
        for _ in 0..=below(2) {
            mutated[below(valid.len())] = BYTES[below(BYTES.len())];
        }
        let parsed = recorded(&String::from_utf8_lossy(&mutated));
        let as_data = v1::Event {
            data: mutated.into(),
            metadata_content_type: "text/plain".to_owned(),
            position: 0,
            ..event("", JSON)
        };
        for original in parsed.into_iter().chain([as_data]) {
            let line = serde_json::to_string(&Printed::complete(&original)).unwrap();
            assert!(!line.contains(['\n', '\r', '\0']), "{line}");
            assert_eq!(recorded(&line), Some(original));
        }
    }
}
