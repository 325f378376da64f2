//! Tests: conversion of resources, and comparison of definitions.

use kube::CustomResourceExt as _;
use serde_json::{Value, json};

use super::*;

/// A resource with these fields in its specification, in addition to or instead of the usual ones.
pub fn resource(fields: Value) -> Subscription {
    let mut spec =
        json!({ "storeRef": { "name": "orders" }, "selector": { "stream": "orders-1" } });
    let Value::Object(fields) = fields else { panic!("not fields: {fields}") };
    for (name, value) in fields {
        spec[name.as_str()] = value;
    }
    let whole = json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "Subscription",
        "metadata": { "name": "billing", "namespace": "shop" },
        "spec": spec,
    });
    serde_json::from_value(whole).expect("a subscription")
}

fn defined(fields: Value) -> v1::SubscriptionDefinition {
    definition(&resource(fields)).expect("a definition")
}

#[test]
fn defaults_are_those_of_the_protocol() {
    let stated = v1::SubscriptionDefinition {
        name: "billing".to_owned(),
        r#type: "stream".to_owned(),
        selector: Some(v1::Selector { kind: Some(selector::Kind::Stream("orders-1".to_owned())) }),
        start_from: Some(v1::StartFrom { kind: Some(start_from::Kind::Beginning(true)) }),
        pool_size: 1,
        ack_timeout_ms: 30_000,
        max_retries: Some(10),
        retry_backoff_ms_min: 100,
        retry_backoff_ms_max: 30_000,
        max_in_flight: 1_000,
        buffer_size: 1_000,
        strategy: v1::BufferStrategy::Block.into(),
        buffer_warning_percent: 80,
        ..v1::SubscriptionDefinition::default()
    };
    assert_eq!(defined(json!({})), stated);
    // A definition with only a selector gets the same defaults.
    let short = v1::SubscriptionDefinition {
        name: stated.name.clone(),
        selector: stated.selector.clone(),
        ..v1::SubscriptionDefinition::default()
    };
    assert_eq!(filled(short), stated);
    let sink = defined(json!({ "sink": { "url": "http://a" } })).sink.expect("a sink");
    let short = v1::Sink { url: "http://a".to_owned(), ..v1::Sink::default() };
    let of_protocol = filled(v1::SubscriptionDefinition {
        sink: Some(short),
        ..v1::SubscriptionDefinition::default()
    });
    assert_eq!(Some(sink), of_protocol.sink);
}

/// Without such a field, the specification cannot change the setting.
#[test]
fn every_setting_is_a_field_of_the_specification() {
    let crd = serde_json::to_value(Subscription::crd()).expect("JSON");
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let sink = Some(v1::Sink::default());
    let mut definition = v1::SubscriptionDefinition { sink, ..Default::default() };
    for setting in definition.settings() {
        let name = name_in_resource(setting.name);
        let field = name.split('.').fold(schema, |schema, field| &schema["properties"][field]);
        let expected = match setting.field {
            Field::Number { .. } if !setting.is_time() => "integer",
            Field::Number { .. } | Field::Text { .. } => "string",
            Field::Flag { .. } => "boolean",
        };
        assert_eq!(field["type"], expected, "{name}");
    }
}

#[test]
fn omitted_hold_key_accepts_the_stored_value() {
    for (fields, hold_key, differs) in [
        (json!({}), Some(true), false),
        (json!({}), Some(false), false),
        (json!({ "holdKey": false }), None, false),
        (json!({ "holdKey": false }), Some(true), true),
        (json!({ "holdKey": true }), Some(false), true),
    ] {
        let stored = v1::SubscriptionDefinition { hold_key, ..defined(json!({})) };
        let found = difference(&defined(fields.clone()), &stored);
        assert_eq!(found.changeable == ["holdKey"], differs, "{fields} {hold_key:?}");
    }
}

#[test]
fn filling_in_defaults_twice_changes_nothing() {
    for fields in every_field() {
        let once = defined(fields);
        assert_eq!(filled(once.clone()), once);
    }
}

/// Every field of a definition with a value other than its default, each in its own resource.
fn every_field() -> Vec<Value> {
    let mut all: Vec<Value> = changeable().into_iter().map(|(_, fields)| fields).collect();
    all.extend(fixed().into_iter().map(|(_, fields)| fields));
    all
}

fn changeable() -> Vec<(&'static str, Value)> {
    vec![
        ("description", json!({ "description": "Invoices" })),
        ("poolSize", json!({ "poolSize": 4 })),
        ("ackTimeout", json!({ "ackTimeout": "1m" })),
        ("maxRetries", json!({ "maxRetries": 0 })),
        ("retryBackoff", json!({ "retryBackoff": { "min": "1s" } })),
        ("retryBackoff", json!({ "retryBackoff": { "max": "1m" } })),
        ("maxInFlight", json!({ "maxInFlight": 10 })),
        ("bufferSize", json!({ "bufferSize": 10 })),
        ("strategy", json!({ "strategy": "DropOldest" })),
        ("strategy", json!({ "strategy": "DropNewest" })),
        ("strategy", json!({ "strategy": "Error" })),
        ("bufferWarningPercent", json!({ "bufferWarningPercent": 50 })),
        ("sink", json!({ "sink": { "url": "http://a" } })),
        ("sink", json!({ "sink": { "url": "http://a", "mode": "Structured" } })),
        ("sink", json!({ "sink": { "url": "http://a", "batchMax": 10 } })),
        ("sink", json!({ "sink": { "url": "http://a", "timeout": "1s" } })),
        ("sink", json!({ "sink": { "url": "http://a", "concurrency": 1 } })),
        ("sink", json!({ "sink": { "url": "http://a", "headers": { "x-tenant": "shop" } } })),
    ]
}

fn fixed() -> Vec<(&'static str, Value)> {
    let selectors = [
        json!({ "stream": "orders-2" }),
        json!({ "all": true }),
        json!({ "eventType": "OrderPlaced" }),
        json!({ "eventPattern": { "stream": "orders-*" } }),
        json!({ "eventPattern": { "fields": { "actor_id": "7" } } }),
        json!({ "eventPayload": { "conditions": [{ "field": "total", "operator": "Gt", "value": 7 }] } }),
        json!({ "eventPayload": { "expression": "true" } }),
        json!({ "tags": { "names": ["eu"] } }),
        json!({ "tags": { "names": ["eu", "us"] } }),
        json!({ "tags": { "names": ["eu", "us"], "all": true } }),
    ];
    let starts = [
        json!({ "end": true }),
        json!({ "position": 7 }),
        json!({ "version": 7 }),
        json!({ "time": "2026-03-02T12:00:00Z" }),
    ];
    let selectors = selectors.map(|selector| ("selector", json!({ "selector": selector })));
    let starts = starts.map(|start| ("startFrom", json!({ "startFrom": start })));
    let mut all = Vec::from(selectors);
    all.extend(starts);
    all.extend([
        ("partition", json!({ "partition": { "index": 1, "count": 3 } })),
        ("keyExpression", json!({ "keyExpression": "event.data.customer" })),
    ]);
    all
}

#[test]
fn only_fields_that_select_events_are_fixed() {
    let usual = defined(json!({}));
    for (field, fields) in changeable() {
        let difference = difference(&defined(fields.clone()), &usual);
        assert_eq!(difference.changeable, [field], "{fields}");
        assert_eq!(difference.fixed, Vec::<&str>::new(), "{fields}");
    }
    for (field, fields) in fixed() {
        let difference = difference(&defined(fields.clone()), &usual);
        assert_eq!(difference.changeable, Vec::<&str>::new(), "{fields}");
        let fixed: Vec<&str> = difference.fixed.iter().map(String::as_str).collect();
        assert!(fixed.contains(&field), "{fields}: {fixed:?}");
        assert!(fixed.iter().all(|other| [field, "type"].contains(other)), "{fields}");
    }
}

#[test]
fn equal_resources_have_equal_definitions() {
    for fields in every_field() {
        let (one, other) = (defined(fields.clone()), defined(fields));
        assert_eq!(difference(&one, &other), Difference::default());
    }
}

#[test]
fn differences_are_symmetric() {
    let all: Vec<_> = every_field().into_iter().map(defined).collect();
    for (index, one) in all.iter().enumerate() {
        for other in &all[..index] {
            assert!(!difference(one, other).is_none(), "{one:?}\n{other:?}");
            assert_eq!(difference(one, other), difference(other, one));
        }
    }
}

#[test]
fn equivalent_notations_are_equal() {
    let same = |one: Value, other: Value| {
        assert_eq!(difference(&defined(one), &defined(other)), Difference::default());
    };
    same(json!({}), json!({ "type": "by_stream" }));
    same(json!({}), json!({ "type": "stream", "startFrom": { "beginning": true } }));
    same(json!({ "ackTimeout": "90s" }), json!({ "ackTimeout": "1m30s" }));
    same(json!({}), json!({ "name": "billing" }));
    let sink =
        |header: &str| json!({ "sink": { "url": "http://a", "headers": { header: "shop" } } });
    same(sink("X-Tenant"), sink("x-tenant"));
    let tags = |tags: &[&str]| json!({ "selector": { "tags": { "names": tags } } });
    same(tags(&["a", "b"]), tags(&["b", "a", "b"]));
    let total = json!({ "field": "total", "operator": "Gt", "value": 100.0 });
    let land = json!({ "field": "land", "operator": "Eq", "value": "CH" });
    let payload = |conditions: &[&Value]| {
        let payload = json!({ "conditions": conditions });
        json!({ "selector": { "eventPayload": payload } })
    };
    same(payload(&[&total, &land]), payload(&[&land, &total]));
    // The store may format JSON differently.
    let wanted =
        defined(json!({ "selector": { "eventPattern": { "fields": { "b": 1, "a": [true] } } } }));
    let mut stored = wanted.clone();
    let pattern = event_pattern::Kind::Fields("{ \"a\": [ true ], \"b\": 1 }".to_owned());
    stored.selector = Some(v1::Selector {
        kind: Some(selector::Kind::EventPattern(v1::EventPattern { kind: Some(pattern) })),
    });
    assert_eq!(difference(&wanted, &stored), Difference::default());
}

#[test]
fn sink_service_is_in_the_subscriptions_namespace() {
    let url = |service: Value| defined(json!({ "sink": { "service": service } })).sink.unwrap().url;
    assert_eq!(url(json!({ "name": "billing" })), "http://billing.shop.svc/");
    let full = json!({ "name": "billing", "port": 8443, "path": "/events", "scheme": "https" });
    assert_eq!(url(full), "https://billing.shop.svc:8443/events");
}

#[test]
fn values_of_conditions_are_json() {
    for (value, text) in [
        (json!("eu"), "\"eu\""),
        (json!(7.5), "7.5"),
        (json!(null), "null"),
        (json!([1, "a"]), "[\"a\",1]"),
    ] {
        let condition = json!({ "field": "a.b", "operator": "Ne", "value": value });
        let fields = json!({ "selector": { "eventPayload": { "conditions": [condition] } } });
        let Some(selector::Kind::EventPayload(payload)) = defined(fields).selector.unwrap().kind
        else {
            panic!("another selector")
        };
        assert_eq!(payload.conditions[0].value, text);
        assert_eq!(payload.conditions[0].operator(), v1::PayloadOperator::Ne);
    }
}

#[test]
fn start_times_before_1970_are_invalid() {
    let at = |time: &str| definition(&resource(json!({ "startFrom": { "time": time } })));
    let start = at("2026-03-02T12:00:00.000001Z").unwrap().start_from.unwrap();
    assert_eq!(start.kind, Some(start_from::Kind::TimeUs(1_772_452_800_000_001)));
    assert_eq!(at("1969-12-31T23:59:59Z"), Err(Error::BeforeTime));
}

#[test]
fn invalid_resources_give_errors() {
    for (fields, error) in [
        (json!({ "selector": {} }), Error::NoSelector),
        (json!({ "startFrom": {} }), Error::NoStart),
        (json!({ "sink": {} }), Error::NoUrl),
        (json!({ "ackTimeout": "-1s" }), Error::Duration { field: "ackTimeout".to_owned() }),
    ] {
        assert_eq!(definition(&resource(fields)), Err(error));
    }
}
