//! The validation rules of `Subscription`, evaluated as the API server does.

use reckon_crds::{SUBSCRIPTION_NAME_LENGTH_MAX, Subscription};
use serde_json::{Value, json};

use crate::rules::check_result;

/// A subscription whose specification has these fields in addition to, or instead of, the default ones. A null removes
/// a field.
fn subscription(fields: Value) -> Subscription {
    let mut spec =
        json!({ "storeRef": { "name": "orders" }, "selector": { "stream": "orders-1" } });
    let Value::Object(fields) = fields else { panic!("not fields: {fields}") };
    for (name, value) in fields {
        if value.is_null() {
            spec.as_object_mut().expect("an object").remove(&name);
        } else {
            spec[name.as_str()] = value;
        }
    }
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "Subscription",
        "metadata": { "name": "invoices", "namespace": "shop" },
        "spec": spec,
    }))
    .expect("a subscription")
}

/// Checks that a subscription with these fields is refused with a message that contains `expect`, or accepted if
/// `expect` is `None`.
#[track_caller]
fn check(fields: Value, expect: Option<&str>) {
    let subscription = subscription(fields);
    check_result(subscription.validate_cel().map_err(|errors| errors.to_string()), expect);
}

/// As `check`, for a change from `before` to `after`.
#[track_caller]
fn check_update(before: Value, after: Value, expect: Option<&str>) {
    let (old, new) = (subscription(before), subscription(after));
    check_result(new.validate_cel_update(&old).map_err(|errors| errors.to_string()), expect);
}

#[test]
fn only_store_and_selector_are_required() {
    check(json!({}), None);
    let spec = serde_json::to_value(subscription(json!({})).spec).unwrap();
    let defaults = json!({
        "poolSize": 1,
        "ackTimeout": "30s",
        "maxRetries": 10,
        "retryBackoff": { "min": "100ms", "max": "30s" },
        "maxInFlight": 1000,
        "bufferSize": 1000,
        "strategy": "Block",
        "bufferWarningPercent": 80,
        "deletionPolicy": "Delete",
    });
    for (field, value) in defaults.as_object().unwrap() {
        assert_eq!(&spec[field], value, "{field}");
    }
}

#[test]
fn each_selector_field_is_valid_alone() {
    for selector in selectors() {
        check(json!({ "selector": selector }), None);
    }
}

/// One selector for each kind, in the order of the types.
fn selectors() -> [Value; 7] {
    [
        json!({ "all": true }),
        json!({ "stream": "orders-1" }),
        json!({ "eventType": "OrderPlaced" }),
        json!({ "eventPattern": { "stream": "orders-*" } }),
        json!({ "eventPattern": { "fields": { "event_type": "OrderPlaced", "region": { "eu": true } } } }),
        json!({ "eventPayload": { "conditions": [{ "field": "total", "operator": "Gt", "value": 100 }] } }),
        json!({ "tags": { "names": ["eu"] } }),
    ]
}

#[test]
fn selector_needs_exactly_one_field() {
    let message = Some("selector must have exactly one of all, stream");
    check(json!({ "selector": {} }), message);
    let all = selectors();
    for (index, one) in all.iter().enumerate() {
        for other in &all[index + 1..] {
            let mut both = one.clone();
            both.as_object_mut().unwrap().extend(other.as_object().unwrap().clone());
            if both.as_object().unwrap().len() == 2 {
                check(json!({ "selector": both }), message);
            }
        }
    }
    check(json!({ "selector": { "all": false } }), Some("selector.all can only be true"));
}

#[test]
fn event_pattern_needs_exactly_one_field() {
    let message = Some("selector.eventPattern must have exactly one of stream and fields");
    check(json!({ "selector": { "eventPattern": {} } }), message);
    let both = json!({ "stream": "orders-*", "fields": { "actor_id": "7" } });
    check(json!({ "selector": { "eventPattern": both } }), message);
}

#[test]
fn event_payload_needs_a_condition_or_expression() {
    let payload = |payload: Value| json!({ "selector": { "eventPayload": payload } });
    let message = Some("selector.eventPayload must have conditions, an expression, or both");
    check(payload(json!({})), message);
    check(payload(json!({ "conditions": [] })), message);
    check(payload(json!({ "expression": "event.data.total > 7" })), None);
    let conditions =
        json!([{ "field": "total" }, { "field": "a.b", "operator": "In", "value": ["x", 2] }]);
    check(payload(json!({ "conditions": conditions, "expression": "true" })), None);
}

#[test]
fn type_must_match_the_selector() {
    let types =
        ["all", "stream", "event_type", "event_pattern", "event_pattern", "event_payload", "tags"];
    for (selector, of_selector) in selectors().into_iter().zip(types) {
        let kind = subscription(json!({ "selector": selector.clone() })).spec.selector.kind();
        assert_eq!(kind, Some(of_selector));
        for type_ in types {
            let expect = (type_ != of_selector).then_some("type must be that of the selector");
            check(json!({ "selector": selector.clone(), "type": type_ }), expect);
            check(json!({ "selector": selector.clone(), "type": format!("by_{type_}") }), expect);
        }
    }
}

#[test]
fn start_from_needs_exactly_one_field() {
    let time = "2026-03-02T12:00:00.000000Z";
    for start in [
        json!({ "beginning": true }),
        json!({ "end": true }),
        json!({ "position": 0 }),
        json!({ "time": time }),
        json!({ "version": 7 }),
    ] {
        check(json!({ "startFrom": start }), None);
    }
    let message =
        Some("startFrom must have exactly one of beginning, end, position, time and version");
    check(json!({ "startFrom": {} }), message);
    check(json!({ "startFrom": { "end": true, "position": 7 } }), message);
    check(json!({ "startFrom": { "time": time, "version": 7 } }), message);
    check(
        json!({ "startFrom": { "beginning": false } }),
        Some("startFrom.beginning can only be true"),
    );
    check(json!({ "startFrom": { "end": false } }), Some("startFrom.end can only be true"));
}

#[test]
fn start_version_needs_a_stream_selector() {
    let fields = json!({ "selector": { "all": true }, "startFrom": { "version": 7 } });
    check(fields, Some("startFrom.version is only for a selector of one stream"));
}

#[test]
fn durations_outside_their_limits_are_refused() {
    for (timeout, fits) in [
        ("99ms", false),
        ("100ms", true),
        ("30s", true),
        ("1h30m", true),
        ("12h", true),
        ("12h1ms", false),
    ] {
        let expect = (!fits).then_some("ackTimeout must be from 100ms to 12h");
        check(json!({ "ackTimeout": timeout }), expect);
    }
    let backoff = |min: &str, max: &str| json!({ "retryBackoff": { "min": min, "max": max } });
    check(backoff("1s", "1s"), None);
    check(backoff("2s", "1s"), Some("retryBackoff.min must not be longer than retryBackoff.max"));
    check(backoff("0s", "1s"), Some("retryBackoff.min must be from 1ms to 12h"));
    check(backoff("1s", "13h"), Some("retryBackoff.max must be from 1ms to 12h"));
    check(json!({ "retryBackoff": { "min": "31s" } }), Some("which is 30s by default"));
}

#[test]
fn partition_index_must_be_below_count() {
    check(json!({ "partition": { "index": 2, "count": 3 } }), None);
    let message = Some("partition.index must be less than partition.count");
    check(json!({ "partition": { "index": 3, "count": 3 } }), message);
}

#[test]
fn sink_needs_exactly_one_valid_address() {
    let url = json!({ "url": "https://billing.example/events?source=orders" });
    let service = json!({ "service": { "name": "billing", "port": 8080 } });
    check(json!({ "sink": url }), None);
    check(json!({ "sink": service }), None);
    let message = Some("sink must have exactly one of url and service");
    check(json!({ "sink": {} }), message);
    check(json!({ "sink": { "url": "http://a", "service": { "name": "billing" } } }), message);
    for url in ["billing:80", "ftp://billing", "http://", "http:///events", "http://a b"] {
        check(
            json!({ "sink": { "url": url } }),
            Some("sink.url must be an absolute http:// or https:// URL"),
        );
    }
    let message = Some("sink.timeout must be from 1ms to 10m");
    check(json!({ "sink": { "url": "http://a", "timeout": "0s" } }), message);
    check(json!({ "sink": { "url": "http://a", "timeout": "11m" } }), message);
}

#[test]
fn header_must_not_be_set_twice() {
    let sink = |header: &str| {
        json!({ "sink": {
            "url": "http://a",
            "headers": { header: "shop" },
            "headersFrom": [{ "name": "Authorization", "secretKeyRef": { "name": "billing", "key": "token" } }],
        } })
    };
    check(sink("X-Tenant"), None);
    check(
        sink("Authorization"),
        Some("sink.headersFrom must not name a header that is in sink.headers"),
    );
}

#[test]
fn accept_unconverted_needs_upcast() {
    let sink = |upcast: bool| json!({ "sink": { "url": "http://a", "upcast": upcast, "acceptUnconverted": true } });
    check(sink(true), None);
    check(sink(false), Some("sink.acceptUnconverted needs sink.upcast"));
}

#[test]
fn description_length_is_limited() {
    check(json!({ "description": "ä".repeat(512) }), None);
    check(
        json!({ "description": "ä".repeat(513) }),
        Some("description must have at most 1024 bytes"),
    );
}

#[test]
fn subscription_name_length_is_limited() {
    check(json!({ "name": "§ every name of 256 bytes or less" }), None);
    check(json!({ "name": "ä".repeat(128) }), None);
    check(json!({ "name": "ä".repeat(129) }), Some("name must have at most 256 bytes"));
    for name in ["a\nb", "\u{7f}", "\u{85}"] {
        check(json!({ "name": name }), Some("name must not have control characters"));
    }
    for (length, expect) in [
        (SUBSCRIPTION_NAME_LENGTH_MAX, None),
        (SUBSCRIPTION_NAME_LENGTH_MAX + 1, Some("metadata.name must have at most 58 characters")),
    ] {
        let mut subscription = subscription(json!({}));
        subscription.metadata.name = Some("a".repeat(length));
        check_result(subscription.validate_cel().map_err(|errors| errors.to_string()), expect);
    }
    const { assert!(SUBSCRIPTION_NAME_LENGTH_MAX + "-sink".len() <= 63) };
}

#[test]
fn fields_the_store_cannot_change_are_immutable() {
    let partition = |index: u32| json!({ "partition": { "index": index, "count": 3 } });
    for (before, after, field) in [
        (json!({ "name": "a" }), json!({ "name": "b" }), "name"),
        (json!({}), json!({ "name": "b" }), "name"),
        (json!({ "name": "a" }), json!({}), "name"),
        (json!({}), json!({ "storeRef": { "name": "payments" } }), "storeRef"),
        (json!({}), json!({ "selector": { "stream": "orders-2" } }), "selector"),
        (json!({}), json!({ "selector": { "all": true } }), "selector"),
        (
            json!({ "selector": { "eventPattern": { "fields": { "a": 1 } } } }),
            json!({ "selector": { "eventPattern": { "fields": { "a": 2 } } } }),
            "selector",
        ),
        (json!({}), json!({ "startFrom": { "end": true } }), "startFrom"),
        (
            json!({ "startFrom": { "time": "2026-03-02T12:00:00.000000Z" } }),
            json!({ "startFrom": { "time": "2026-03-02T12:00:00.000001Z" } }),
            "startFrom",
        ),
        (json!({ "startFrom": { "position": 7 } }), json!({}), "startFrom"),
        (partition(1), partition(2), "partition"),
        (partition(1), json!({}), "partition"),
        (json!({}), json!({ "keyExpression": "event.stream_id" }), "keyExpression"),
    ] {
        let message = format!("{field} is immutable");
        check_update(before.clone(), after, Some(&message));
        check_update(before.clone(), before, None);
    }
    let message = Some("type must be that of the selector, which is immutable");
    check_update(json!({ "type": "stream" }), json!({ "type": "tags" }), message);
    check_update(json!({}), json!({ "type": "by_stream" }), None);
}

#[test]
fn other_fields_may_change() {
    let changed = json!({
        "poolSize": 4,
        "ackTimeout": "1m",
        "maxRetries": 0,
        "retryBackoff": { "min": "1s", "max": "1m" },
        "maxInFlight": 10,
        "bufferSize": 10,
        "strategy": "DropOldest",
        "bufferWarningPercent": 50,
        "holdKey": true,
        "sink": { "url": "http://a", "mode": "Structured", "replicas": 0 },
        "deletionPolicy": "Retain",
    });
    check_update(json!({}), changed.clone(), None);
    check_update(changed, json!({}), None);
}

#[test]
fn postgres_needs_all_events_and_one_schema() {
    let postgres =
        |schema: &str| json!({ "urlFrom": { "name": "db", "key": "uri" }, "schema": schema });
    check(json!({ "postgres": postgres("orders_v1") }), None);
    for schema in ["Orders", "a\"b", "1a", "pg_a"] {
        check(json!({ "postgres": postgres(schema) }), Some("postgres.schema must consist of"));
    }
    for (field, value) in [
        ("sink", json!({ "url": "http://a" })),
        ("partition", json!({ "index": 0, "count": 2 })),
        ("keyExpression", json!("event.stream_id")),
        ("strategy", json!("DropOldest")),
    ] {
        check(json!({ "postgres": postgres("a"), field: value }), Some(field));
    }
    check_update(
        json!({ "postgres": postgres("a") }),
        json!({ "postgres": postgres("b") }),
        Some("is immutable"),
    );
    let mut removed = subscription(json!({}));
    removed.status = serde_json::from_value(json!({ "postgresSchema": "a" })).unwrap();
    for (schema, expect) in [("a", None), ("b", Some("status.postgresSchema"))] {
        let added = subscription(json!({ "postgres": postgres(schema) }));
        check_result(
            added.validate_cel_update(&removed).map_err(|errors| errors.to_string()),
            expect,
        );
    }
    let mut without_setup = postgres("a");
    without_setup["rebuild"] = true.into();
    check(json!({ "postgres": without_setup }), Some("needs postgres.setupFrom"));
}
