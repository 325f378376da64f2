//! Tests of append requests.

use bytes::Bytes;
use reckon_base::limits;
use reckon_engine::engine::Expectation;
use v1::expectation::Kind;

use super::*;

#[test]
fn all_fields_of_an_event_are_stored() {
    let event = v1::NewEvent {
        event_id: Some("67E55044-10B1-426F-9247-BB680E5FE0C8".into()),
        event_type: "paid".into(),
        data: Bytes::from_static(b"\x00\x01"),
        data_content_type: "application/octet-stream".into(),
        metadata: "{\"causation_id\":\"not this one\"}".into(),
        metadata_content_type: "application/vnd.shop+json".into(),
        tags: vec!["b".into(), "a".into(), "b".into()],
        causation_id: Some("cause".into()),
        correlation_id: Some("correlation".into()),
        actor_id: Some("actor".into()),
        schema_version: Some(3),
        occurred_at_us: Some(-5),
    };
    let expected = v1::Event {
        erased: false,
        encryption_key: String::new(),
        upcast_error: String::new(),
        key_id: String::new(),
        traceparent: String::new(),
        event_id: "67e55044-10b1-426f-9247-bb680e5fe0c8".into(),
        stream_id: "orders-1".into(),
        version: 0,
        position: 0,
        event_type: event.event_type.clone(),
        data: event.data.clone(),
        data_content_type: event.data_content_type.clone(),
        metadata: event.metadata.clone(),
        metadata_content_type: event.metadata_content_type.clone(),
        tags: vec!["a".into(), "b".into()],
        causation_id: event.causation_id.clone(),
        correlation_id: event.correlation_id.clone(),
        actor_id: event.actor_id.clone(),
        schema_version: 3,
        occurred_at_us: Some(-5),
        epoch_us: 77,
    };
    assert_eq!(recorded(event), expected);
}

#[test]
fn absent_fields_take_their_defaults() {
    let event = recorded(new_event());
    assert_eq!(event.event_id, NEW_ID.to_string());
    assert_eq!(event.data_content_type, "application/json");
    assert_eq!(event.metadata_content_type, "application/json");
    assert_eq!((event.schema_version, event.occurred_at_us), (1, None));
    assert_eq!((event.causation_id, event.correlation_id, event.actor_id), (None, None, None));
}

#[test]
fn absent_fields_are_taken_from_json_metadata() {
    let from = |metadata: &'static str, content_type: &str| {
        let mut event = new_event();
        event.metadata = metadata.into();
        event.metadata_content_type = content_type.into();
        let event = recorded(event);
        (event.causation_id, event.correlation_id, event.actor_id, event.schema_version)
    };
    let some = |text: &str| Some(text.to_owned());
    let plain = r#"{"causation_id":"c","correlation_id":"r","actor_id":"a","schema_version":4}"#;
    let all = (some("c"), some("r"), some("a"), 4);
    let nothing = (None, None, None, 1);
    let dollar =
        r#"{"$causationId":"c","$correlationId":"r","$actorId":"a","$schemaVersion":4,"x":[{}]}"#;
    let camel = r#"{"causationId":"c","correlationId":"r","actorId":"a","schemaVersion":4}"#;
    for (metadata, content_type, expected) in [
        (plain, "", all.clone()),
        (plain, "Application/JSON; charset=utf-8", all.clone()),
        (plain, "application/cloudevents+json", all.clone()),
        (plain, "text/plain", nothing.clone()),
        (dollar, "application/json", all.clone()),
        (camel, "application/json", all),
        (r#"{"causationId":"z","causation_id":"c"}"#, "", (some("c"), None, None, 1)),
        (r#"{"causation_id":"","$causationId":"c"}"#, "", (some("c"), None, None, 1)),
        (r#"{"causation_id":7,"actor_id":null,"schema_version":"v4"}"#, "", nothing.clone()),
        (r#"{"causation_id":"a","causation_id":"c"}"#, "", (some("c"), None, None, 1)),
        (r#"{"causation_id":"c","x":["\ud83d",NaN]}"#, "", (some("c"), None, None, 1)),
        ("\u{feff}{\"causation_id\":\"c\"}", "", (some("c"), None, None, 1)),
        (r#"["causation_id"]"#, "", nothing.clone()),
        ("not JSON", "", nothing.clone()),
        ("", "", nothing),
    ] {
        assert_eq!(from(metadata, content_type), expected, "{metadata} as {content_type:?}");
    }
}

#[test]
fn timestamp_in_metadata_counts_in_milliseconds() {
    for (written, given, expected) in [
        ("1703001234567", None, Some(1_703_001_234_567_000)),
        ("1703001234567.25", None, Some(1_703_001_234_567_250)),
        (r#""1703001234567""#, None, Some(1_703_001_234_567_000)),
        ("1703001234567", Some(5), Some(5)),
        ("1703001234", None, None),
        ("1703001234567000", None, None),
        (r#""yesterday""#, None, None),
    ] {
        let metadata = format!(r#"{{"timestamp": {written}}}"#).into();
        let event = v1::NewEvent { metadata, occurred_at_us: given, ..new_event() };
        assert_eq!(recorded(event).occurred_at_us, expected, "{written}");
    }
}

#[test]
fn schema_version_in_metadata_allows_any_notation() {
    for (written, expected) in [
        ("4", 4),
        ("4.0", 4),
        ("4e0", 4),
        (r#""4""#, 4),
        (r#"" 4.0 ""#, 4),
        ("4294967295", u32::MAX),
        // Invalid values: another program uses the key for something else.
        ("0", 1),
        ("-4", 1),
        ("1.5", 1),
        ("4294967296", 1),
        (r#""2024-01""#, 1),
        ("[4]", 1),
    ] {
        let metadata = format!("{{\"schemaVersion\":{written}}}").into();
        let event = recorded(v1::NewEvent { metadata, ..new_event() });
        assert_eq!(event.schema_version, expected, "{written}");
    }
}

#[test]
fn fields_take_precedence_over_metadata() {
    let mut event = new_event();
    event.metadata = r#"{"causation_id":"m","correlation_id":"r","schema_version":9}"#.into();
    event.causation_id = Some("outright".into());
    event.schema_version = Some(2);
    let event = recorded(event);
    assert_eq!(event.causation_id.as_deref(), Some("outright"));
    assert_eq!(event.correlation_id.as_deref(), Some("r"));
    assert_eq!(event.schema_version, 2);
}

#[test]
fn event_ids_are_uuids_in_any_text_form() {
    let canonical = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    for text in [
        canonical,
        "67e5504410b1426f9247bb680e5fe0c8",
        "{67E55044-10B1-426F-9247-BB680E5FE0C8}",
        "urn:uuid:67e55044-10b1-426f-9247-bb680e5fe0c8",
    ] {
        let event = v1::NewEvent { event_id: Some(text.into()), ..new_event() };
        assert_eq!(recorded(event).event_id, canonical);
    }
}

#[test]
fn uuids_of_causes_are_stored_in_one_spelling() {
    let canonical = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    let upper = canonical.to_uppercase();
    let metadata = format!("{{\"$correlationId\":\"{{{canonical}}}\"}}");
    let event = v1::NewEvent {
        causation_id: Some(upper.clone()),
        actor_id: Some(upper.clone()),
        metadata: metadata.clone().into(),
        ..new_event()
    };
    let stored = recorded(event.clone());
    assert_eq!(stored.causation_id.as_deref(), Some(canonical));
    assert_eq!(stored.correlation_id.as_deref(), Some(canonical));
    assert_eq!((stored.actor_id, stored.metadata), (Some(upper.clone()), metadata.into()));

    let encode = |has_canonical_ids| {
        super::super::append_command(
            &request_of(vec![event]),
            None,
            super::super::Dialect::Reckon,
            || NEW_ID,
            || has_canonical_ids,
        )
    };
    let Command::Append { appends, .. } = Command::decode(&encode(false).unwrap()).unwrap() else {
        panic!("an append")
    };
    let unchanged = appends[0].record.events().next().unwrap();
    assert_eq!(unchanged.causation_id, Some(upper.as_str()));
}

#[test]
fn invalid_event_is_refused_with_its_field() {
    use Reason::{InvalidArgument, LimitExceeded};
    type Break = fn(&mut v1::NewEvent);
    let cases: [(Break, Reason, &str, &str); 18] = [
        (
            |e| e.event_id = Some("order-17".into()),
            InvalidArgument,
            "event_id",
            "send their UUIDv5",
        ),
        (|e| e.event_id = Some(String::new()), InvalidArgument, "event_id", "omit it"),
        (|e| e.event_type = String::new(), InvalidArgument, "event_type", "1 to 512 bytes"),
        (
            |e| e.event_type = "t".repeat(513),
            LimitExceeded,
            "event_type",
            "513 bytes, the maximum is 512",
        ),
        (|e| e.event_type = "a\u{1}b".into(), InvalidArgument, "event_type", "at byte 1"),
        (
            |e| e.event_type = "$link".into(),
            InvalidArgument,
            "event_type",
            "reserved for the server",
        ),
        (|e| e.data_content_type = "x".repeat(321), LimitExceeded, "data_content_type", "321"),
        (
            |e| e.metadata_content_type = "x\n".into(),
            InvalidArgument,
            "metadata_content_type",
            "byte 1",
        ),
        (|e| e.tags = vec![String::new()], InvalidArgument, "tags[0]", "1 to 256"),
        (|e| e.tags = vec!["ok".into(), "t".repeat(257)], LimitExceeded, "tags[1]", "257"),
        (|e| e.tags = vec!["\u{85}".into()], InvalidArgument, "tags[0]", "control character"),
        (
            |e| e.tags = (0..65).map(|n| n.to_string()).collect(),
            LimitExceeded,
            "tags",
            "65 different tags",
        ),
        (|e| e.causation_id = Some(String::new()), InvalidArgument, "causation_id", "is empty"),
        (|e| e.correlation_id = Some("c".repeat(513)), LimitExceeded, "correlation_id", "513"),
        (|e| e.actor_id = Some("\t".into()), InvalidArgument, "actor_id", "byte 0"),
        (|e| e.schema_version = Some(0), InvalidArgument, "schema_version", "from 1"),
        (
            |e| e.metadata = format!("{{\"$causationId\":{:?}}}", "c".repeat(513)).into(),
            LimitExceeded,
            "metadata.$causationId",
            "513 bytes",
        ),
        (
            |e| e.data = vec![0; limits::EVENT_BYTES_MAX].into(),
            LimitExceeded,
            "",
            "the maximum is 1048576",
        ),
    ];
    for (break_it, reason, name, message) in cases {
        let mut broken = new_event();
        break_it(&mut broken);
        let dot = if name.is_empty() { "" } else { "." };
        let field = format!("appends[0].events[1]{dot}{name}");
        check_refused(&request_of(vec![new_event(), broken]), reason, &field, message);
    }
}

#[test]
fn values_at_their_limit_are_accepted() {
    let event = v1::NewEvent {
        event_type: "t".repeat(512),
        // 1,000 tags with 64 different values.
        tags: (0..1_000).map(|n| format!("{:0>256}", n % 64)).collect(),
        causation_id: Some("c".repeat(512)),
        ..new_event()
    };
    assert_eq!(recorded(event).tags.len(), 64);

    let mut largest = new_event();
    let overhead = reckon_engine::event::EventDraft::new(NEW_ID, "happened", b"").encoded_len();
    largest.data = vec![0; limits::EVENT_BYTES_MAX - overhead].into();
    append_command(&request_of(vec![largest.clone()]), || NEW_ID).unwrap();
    largest.data = vec![0; limits::EVENT_BYTES_MAX - overhead + 1].into();
    append_command(&request_of(vec![largest]), || NEW_ID).unwrap_err();

    let streams = (0..100).map(|n| stream(n.to_string())).collect();
    append_command(&v1::AppendRequest { appends: streams, condition: None, history: None }, || {
        NEW_ID
    })
    .unwrap();
    append_command(&request_of(vec![new_event(); 10_000]), || NEW_ID).unwrap();
}

#[test]
fn invalid_append_requests_are_refused() {
    use Reason::{InvalidArgument, LimitExceeded};
    let large = v1::NewEvent { data: vec![0; 1_000_000].into(), ..new_event() };
    let long_name = "s".repeat(513);
    let cases = [
        (vec![], InvalidArgument, "appends", "at least one stream"),
        (
            vec![v1::StreamAppend { events: vec![], ..stream("s") }],
            InvalidArgument,
            "appends[0].events",
            "at least one event",
        ),
        (
            (0..101).map(|n| stream(n.to_string())).collect(),
            LimitExceeded,
            "appends",
            "101 streams",
        ),
        (request_of(vec![new_event(); 10_001]).appends, LimitExceeded, "appends", "10001 events"),
        (request_of(vec![large; 9]).appends, LimitExceeded, "appends", "the maximum is 8388608"),
        (
            vec![stream("a"), stream("b"), stream("a")],
            InvalidArgument,
            "appends[2].stream_id",
            "twice",
        ),
        (vec![stream("")], InvalidArgument, "appends[0].stream_id", "1 to 512"),
        (vec![stream(long_name)], LimitExceeded, "appends[0].stream_id", "513 bytes"),
        (vec![stream("a\u{7f}")], InvalidArgument, "appends[0].stream_id", "at byte 1"),
        (vec![stream("$all")], InvalidArgument, "appends[0].stream_id", "reserved for the server"),
    ];
    for (appends, reason, field, message) in cases {
        check_refused(
            &v1::AppendRequest { appends, condition: None, history: None },
            reason,
            field,
            message,
        );
    }
}

#[test]
fn expectations_are_converted() {
    let read = |kind: Option<Kind>| {
        let mut request = request_of(vec![new_event()]);
        request.appends[0].expectation = Some(v1::Expectation { kind });
        append_command(&request, || NEW_ID).map(|bytes| match Command::decode(&bytes).unwrap() {
            Command::Append { appends, .. } => appends[0].expectation,
            other => panic!("{other:?}"),
        })
    };
    for (kind, expected) in [
        (None, Expectation::Any),
        (Some(Kind::Version(-2)), Expectation::Any),
        (Some(Kind::Version(-1)), Expectation::NoStream),
        (Some(Kind::Version(0)), Expectation::Exact(0)),
        (Some(Kind::Version(i64::MAX)), Expectation::Exact(i64::MAX.cast_unsigned())),
        (Some(Kind::StreamExists(true)), Expectation::StreamExists),
    ] {
        assert_eq!(read(kind).unwrap(), expected);
    }
    for (kind, name) in
        [(Kind::Version(-3), "version"), (Kind::StreamExists(false), "stream_exists")]
    {
        let mut request = request_of(vec![new_event()]);
        request.appends[0].expectation = Some(v1::Expectation { kind: Some(kind) });
        let field = format!("appends[0].expectation.{name}");
        check_refused(&request, Reason::InvalidArgument, &field, "appends[0]");
    }
}

#[test]
fn long_value_is_shortened_in_refusal() {
    let event = v1::NewEvent { event_id: Some("é".repeat(100_000)), ..new_event() };
    let status = append_command(&request_of(vec![event]), || NEW_ID).unwrap_err();
    assert!(status.details().len() < 1_000 && status.message().len() < 1_000);
}

#[test]
fn append_condition_requires_a_query() {
    let request = |query: Option<v1::Query>| {
        let from_position = Some(8);
        let condition = Some(v1::AppendCondition { query, from_position, ..Default::default() });
        v1::AppendRequest { condition, ..request_of(vec![new_event()]) }
    };
    let item = v1::QueryItem { types: vec!["T".into()], tags: vec!["b".into(), "a".into()] };
    let query = |items| Some(v1::Query { items });
    let command = append_command(&request(query(vec![item.clone()])), || NEW_ID).unwrap();
    let Command::Append { condition: Some(condition), .. } = Command::decode(&command).unwrap()
    else {
        panic!("a condition")
    };
    assert_eq!(condition.after_position, Some(7));
    assert_eq!(condition.query.items[0].types, ["T"]);
    assert_eq!(condition.query.items[0].tags, ["a", "b"]);

    let check = |query, reason, field| check_refused(&request(query), reason, field, "condition");
    check(None, Reason::InvalidArgument, "condition.query");
    check(query(vec![]), Reason::InvalidArgument, "condition.query.items");
    check(query(vec![item; 101]), Reason::LimitExceeded, "condition.query.items");
    let unnamed = v1::QueryItem { types: vec![String::new()], tags: vec![] };
    check(query(vec![unnamed]), Reason::InvalidArgument, "condition.query.items[0].types[0]");
}
