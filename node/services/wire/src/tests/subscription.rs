//! Tests of subscription definitions.

use std::fmt::Write as _;
use std::path::Path;

use reckon_api::definition::Field;
use reckon_api::{Reason, v1};

use crate as wire;

fn given() -> v1::SubscriptionDefinition {
    v1::SubscriptionDefinition {
        name: "mail".to_owned(),
        selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
        ..v1::SubscriptionDefinition::default()
    }
}

/// The table of all settings in the reference page.
fn settings_table() -> String {
    let mut definition = v1::SubscriptionDefinition { sink: Some(v1::Sink::default()), ..given() };
    let mut table = "| field | default | limits | meaning |\n|---|---|---|---|\n".to_owned();
    for setting in definition.settings() {
        let number = |number: u64| match number {
            hours if setting.is_time() && hours % 3_600_000 == 0 => {
                format!("{} h", hours / 3_600_000)
            }
            minutes if setting.is_time() && minutes % 60_000 == 0 => {
                format!("{} min", minutes / 60_000)
            }
            thousands if thousands >= 1_000 => {
                format!("{},{:03}", thousands / 1_000, thousands % 1_000)
            }
            small => small.to_string(),
        };
        let (default, limits) = match &setting.field {
            Field::Number { default, within, .. } if *within.end() == u64::from(u32::MAX) => {
                (number(*default), format!("from {}", number(*within.start())))
            }
            Field::Number { default, within, .. } => (
                number(*default),
                format!("{} – {}", number(*within.start()), number(*within.end())),
            ),
            Field::Text { bytes_max, .. } => {
                (String::new(), format!("{} bytes", number(*bytes_max as u64)))
            }
            Field::Flag { default, .. } => (default.to_string(), String::new()),
        };
        writeln!(table, "| `{}` | {default} | {limits} | {} |", setting.name, setting.help)
            .expect("a string takes all text");
    }
    table
}

/// With `UPDATE=1` in the environment, the test writes the table.
#[test]
fn reference_page_has_all_settings() {
    let file = "docs/subscriptions.md";
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file);
    let page = std::fs::read_to_string(page).expect("the page");
    let (before, rest) = page.split_once("\n| field |").expect("a table of fields");
    let (_, after) = rest.split_once("\n\n").expect("a text after the table");
    reckon_testkit::generated::check(file, &format!("{before}\n{}\n{after}", settings_table()));
}

#[test]
fn filling_in_defaults_again_changes_nothing() {
    let sink = Some(v1::Sink { url: "http://mail/".to_owned(), ..v1::Sink::default() });
    let filled =
        wire::definition(Some(v1::SubscriptionDefinition { sink, ..given() })).expect("it is fine");
    assert_eq!(filled.strategy(), v1::BufferStrategy::Block);
    assert_eq!(filled.max_retries, Some(10));
    let again = wire::definition(Some(filled.clone())).expect("it is fine");
    assert_eq!(again, filled);
}

#[test]
fn maximum_backoff_is_at_least_the_minimum() {
    let long = v1::SubscriptionDefinition { retry_backoff_ms_min: 60_000, ..given() };
    let filled = wire::definition(Some(long)).expect("it is fine");
    assert_eq!(filled.retry_backoff_ms_max, 60_000);
}

#[test]
fn out_of_range_refusal_contains_value_and_limits() {
    let wide = v1::SubscriptionDefinition { max_in_flight: 100_001, ..given() };
    let refused = wire::definition(Some(wide)).expect_err("it is too much");
    assert_eq!(Reason::of(&refused), Some(Reason::LimitExceeded));
    let said = refused.message();
    for part in ["definition.max_in_flight", "100001", "100000"] {
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn too_long_text_refusal_contains_size_and_limit() {
    let long = v1::SubscriptionDefinition { description: "é".repeat(513), ..given() };
    let refused = wire::definition(Some(long)).expect_err("it is too much");
    assert_eq!(Reason::of(&refused), Some(Reason::LimitExceeded));
    let expected = "definition.description has 1026 bytes, the maximum is 1024";
    assert_eq!(refused.message(), expected);
}

#[test]
fn key_depends_only_on_the_name() {
    let key = wire::subscription_key("mail");
    assert_eq!(key, wire::subscription_key("mail"));
    assert_ne!(key, wire::subscription_key("Mail"));
    assert_eq!(uuid::Uuid::try_parse(&key).map(|key| key.get_version_num()), Ok(5));
}

#[test]
fn only_fields_that_select_events_cannot_change() {
    let before = given();
    let part = Some(v1::Partition { index: 0, count: 2 });
    for (after, field) in [
        (v1::SubscriptionDefinition { pool_size: 3, hold_key: Some(true), ..given() }, None),
        (v1::SubscriptionDefinition { partition: part, ..given() }, Some("partition")),
        (
            v1::SubscriptionDefinition { key_expression: "event.actor_id".into(), ..given() },
            Some("key_expression"),
        ),
        (v1::SubscriptionDefinition { selector: None, ..given() }, Some("selector")),
    ] {
        assert_eq!(wire::unchangeable_difference(&before, &after), field);
    }
}

#[test]
fn too_large_definition_is_refused() {
    let headers = (0..60).map(|number| (format!("x-{number}"), "v".repeat(2_000))).collect();
    let url = "http://mail/".to_owned();
    let sink = Some(v1::Sink { url, headers, ..v1::Sink::default() });
    let large = v1::SubscriptionDefinition { sink, ..given() };
    let refused = wire::definition(Some(large)).expect_err("it is too much");
    assert_eq!(Reason::of(&refused), Some(Reason::LimitExceeded));
}
