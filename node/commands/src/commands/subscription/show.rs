//! Prints subscriptions.

use reckon_api::v1::{self, selector, start_from};
use serde::Serialize;

use super::settings;
use crate::failure::Failure;
use crate::output::removed::{report_doubt, report_left_out};
use crate::output::{self, Output};

/// The JSON format of a change.
#[derive(Debug, Serialize)]
struct Changed<'a> {
    change: &'static str,
    #[serde(flatten)]
    subscription: &'a v1::Subscription,
}

/// A row of the list.
#[derive(Debug, Serialize)]
pub struct Listed<'a> {
    #[serde(flatten)]
    pub subscription: &'a v1::Subscription,
    #[serde(flatten)]
    pub lag: Option<Lag>,
}

/// The unprocessed events of a subscription. The JSON format has the same names as in its health.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Lag {
    #[serde(rename = "lag_events")]
    events: u64,
    #[serde(rename = "lag_is_at_least")]
    is_at_least: bool,
    #[serde(rename = "lag_ms")]
    age_ms: u64,
}

impl Lag {
    pub const fn of(health: &v1::SubscriptionHealth) -> Self {
        Self {
            events: health.lag_events,
            is_at_least: health.lag_is_at_least,
            age_ms: health.lag_ms,
        }
    }

    pub fn describe(self) -> String {
        format!("{}{}", self.events, if self.is_at_least { "+" } else { "" })
    }
}

/// Prints all fields of one subscription.
pub fn print_one(subscription: &v1::Subscription, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(subscription);
    }
    let none = v1::SubscriptionDefinition::default();
    let definition = subscription.definition.as_ref().unwrap_or(&none);
    let checkpoint = subscription.checkpoint.clone().unwrap_or_default();
    let mut rows = vec![
        ("name", definition.name.clone()),
        ("key", subscription.key.clone()),
        ("type", definition.r#type.clone()),
        ("events", describe_selector(definition.selector.as_ref())),
        ("from", describe_start(definition.start_from.as_ref())),
        ("ordered by", text_or(&definition.key_expression, "stream")),
        ("strategy", strategy_name(definition.strategy()).to_owned()),
    ];
    if let Some(v1::Partition { index, count }) = definition.partition {
        rows.push(("partition", format!("{index}/{count}")));
    }
    if let Some(sink) = &definition.sink {
        rows.push(("sink", reckon_security::secrets::hide(&sink.url)));
    }
    rows.extend([
        ("created", output::time(subscription.created_at_us)),
        ("updated", output::time(subscription.updated_at_us)),
        ("checkpoint", describe_position(&checkpoint)),
        ("parked", subscription.parked.to_string()),
        ("dropped", subscription.dropped.to_string()),
        ("consumers", text_or(&subscription.consumers.join(", "), "-")),
    ]);
    let rows = rows.into_iter().map(|(name, value)| (name.to_owned(), value));
    let rows = rows.chain(settings::rows(definition)).map(|(name, value)| vec![name, value]);
    output.table(&["FIELD", "VALUE"], &[], rows)
}

/// Prints a list of subscriptions.
pub fn print_list(subscriptions: &[Listed<'_>], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return subscriptions.iter().try_for_each(|subscription| output.json(subscription));
    }
    let rows = subscriptions.iter().map(|Listed { subscription, lag }| {
        let definition = subscription.definition.clone().unwrap_or_default();
        let checkpoint = subscription.checkpoint.clone().unwrap_or_default();
        vec![
            definition.name.clone(),
            definition.r#type.clone(),
            describe_selector(definition.selector.as_ref()),
            checkpoint.next_position.to_string(),
            subscription.consumers.len().to_string(),
            subscription.parked.to_string(),
            subscription.dropped.to_string(),
            lag.map_or_else(|| "-".to_owned(), Lag::describe),
        ]
    });
    output.table(
        &["NAME", "TYPE", "EVENTS", "CHECKPOINT", "CONSUMERS", "PARKED", "DROPPED", "LAG"],
        &["CHECKPOINT", "CONSUMERS", "PARKED", "DROPPED", "LAG"],
        rows,
    )
}

/// Prints a change of a subscription.
pub fn print_change(
    subscription: &v1::Subscription,
    change: &'static str,
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&Changed { change, subscription });
    }
    let name = subscription.definition.as_ref().map_or("", |definition| definition.name.as_str());
    let checkpoint = subscription.checkpoint.clone().unwrap_or_default();
    let start = subscription.definition.as_ref().and_then(|it| it.start_from.as_ref());
    let name = output::escape_control(name);
    // Until its first checkpoint, a subscription has only its start.
    if checkpoint == v1::SubscriptionCheckpoint::default() {
        return output.line(&format!("{name} is {change}; its start: {}", describe_start(start)));
    }
    output.line(&format!("{name} is {change}; it continues at {}", describe_position(&checkpoint)))
}

/// Prints a change that sets where a subscription begins.
pub fn print_start(
    subscription: &v1::Subscription,
    change: &'static str,
    left_out: Option<v1::LeftOut>,
    doubt: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    let selector = subscription.definition.as_ref().and_then(|it| it.selector.as_ref());
    let stream = match selector.and_then(|it| it.kind.as_ref()) {
        Some(selector::Kind::Stream(stream)) => Some(stream.as_str()),
        _ => None,
    };
    report_doubt(doubt, output)?;
    report_left_out(left_out, stream, output)?;
    print_change(subscription, change, output)
}

/// Prints that a subscription was deleted.
pub fn print_deletion(name: &str, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&serde_json::json!({ "change": "deleted", "subscription": name }));
    }
    output.line(&format!("{} is deleted", output::escape_control(name)))
}

/// Prints the checkpoint of a subscription.
pub fn print_checkpoint(
    checkpoint: &v1::SubscriptionCheckpoint,
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(checkpoint);
    }
    output.line(&format!("the subscription continues at {}", describe_position(checkpoint)))
}

fn describe_position(checkpoint: &v1::SubscriptionCheckpoint) -> String {
    let next = checkpoint.next_position;
    match checkpoint.pending.len() {
        0 => format!("position {next}"),
        pending => format!("position {next}, with {pending} unprocessed events before it"),
    }
}

/// A short description of a selector.
fn describe_selector(selector: Option<&v1::Selector>) -> String {
    use v1::event_pattern::Kind as Pattern;
    match selector.and_then(|selector| selector.kind.as_ref()) {
        None => "-".to_owned(),
        Some(selector::Kind::All(_)) => "all".to_owned(),
        Some(selector::Kind::Stream(text) | selector::Kind::EventType(text)) => text.clone(),
        Some(selector::Kind::EventPattern(pattern)) => match &pattern.kind {
            Some(Pattern::Stream(text) | Pattern::Fields(text)) => text.clone(),
            None => "-".to_owned(),
        },
        Some(selector::Kind::EventPayload(payload)) => {
            let conditions = payload.conditions.iter().map(|condition| {
                let name = condition.operator().as_str_name();
                let name = name.trim_start_matches("PAYLOAD_OPERATOR_").to_lowercase();
                let name = if name == "unspecified" { "eq" } else { &name };
                format!("{} {name} {}", condition.field, condition.value)
            });
            let expression = Some(payload.expression.clone()).filter(|text| !text.is_empty());
            conditions.chain(expression).collect::<Vec<_>>().join(" and ")
        }
        Some(selector::Kind::Tags(tags)) => tags.tags.join(if tags.all { " and " } else { " or " }),
    }
}

fn describe_start(from: Option<&v1::StartFrom>) -> String {
    match from.and_then(|from| from.kind.as_ref()) {
        None | Some(start_from::Kind::Beginning(_)) => "beginning".to_owned(),
        Some(start_from::Kind::End(_)) => "end".to_owned(),
        Some(start_from::Kind::Position(position)) => format!("position {position}"),
        Some(start_from::Kind::TimeUs(time_us)) => output::time(*time_us),
        Some(start_from::Kind::Version(version)) => format!("version {version}"),
    }
}

const fn strategy_name(strategy: v1::BufferStrategy) -> &'static str {
    match strategy {
        v1::BufferStrategy::Unspecified | v1::BufferStrategy::Block => "block",
        v1::BufferStrategy::DropOldest => "drop-oldest",
        v1::BufferStrategy::DropNewest => "drop-newest",
        v1::BufferStrategy::Error => "error",
    }
}

fn text_or(text: &str, instead: &str) -> String {
    if text.is_empty() { instead } else { text }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;
    use crate::format::Format;

    fn subscription() -> v1::Subscription {
        let payload = v1::EventPayload {
            conditions: vec![v1::PayloadCondition {
                field: "total".to_owned(),
                operator: v1::PayloadOperator::Gt.into(),
                value: "100".to_owned(),
            }],
            expression: "true".to_owned(),
        };
        let definition = v1::SubscriptionDefinition {
            name: "billing".to_owned(),
            r#type: "event_payload".to_owned(),
            selector: Some(v1::Selector { kind: Some(selector::Kind::EventPayload(payload)) }),
            ack_timeout_ms: 30_000,
            ..v1::SubscriptionDefinition::default()
        };
        v1::Subscription {
            definition: Some(definition),
            checkpoint: Some(v1::SubscriptionCheckpoint {
                next_position: 12,
                pending: vec![3, 7],
                at_us: 0,
            }),
            parked: 1,
            consumers: vec!["a".to_owned()],
            ..v1::Subscription::default()
        }
    }

    #[test]
    fn list_shows_selector_checkpoint_and_lag() {
        let (mut output, written) = Output::to_memory(Format::Text);
        let lag = Some(Lag { events: 10, is_at_least: true, age_ms: 0 });
        print_list(&[Listed { subscription: &subscription(), lag }], &mut output).unwrap();
        assert_eq!(
            written.text(),
            "NAME     TYPE           EVENTS                 CHECKPOINT  CONSUMERS  PARKED  DROPPED  LAG\n\
             billing  event_payload  total gt 100 and true          12          1       1        0  10+\n"
        );
    }

    #[test]
    fn change_is_printed_as_one_sentence() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print_change(&subscription(), "created", &mut output).unwrap();
        assert_eq!(
            written.text(),
            "billing is created; it continues at position 12, with 2 unprocessed events before it\n"
        );
    }

    #[test]
    fn change_without_checkpoint_names_the_start() {
        let (mut output, written) = Output::to_memory(Format::Text);
        let mut subscription = v1::Subscription { checkpoint: None, ..subscription() };
        let end = v1::StartFrom { kind: Some(start_from::Kind::End(true)) };
        subscription.definition.as_mut().unwrap().start_from = Some(end);
        print_change(&subscription, "created", &mut output).unwrap();
        assert_eq!(written.text(), "billing is created; its start: end\n");
    }

    #[test]
    fn subscription_is_shown_field_by_field() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print_one(&subscription(), &mut output).unwrap();
        let text = written.text();
        let words: Vec<Vec<&str>> =
            text.lines().map(|line| line.split_whitespace().collect()).collect();
        let has = |line: &[&str]| assert!(words.contains(&line.to_vec()), "{text}");
        has(&["ordered", "by", "stream"]);
        has(&["consumers", "a"]);
        has(&["ack", "timeout", "30000", "ms"]);
    }

    #[test]
    fn json_definition_can_be_used_as_file() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print_one(&subscription(), &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        let back = file::parse(&object["definition"].to_string()).unwrap();
        assert_eq!(Some(back), subscription().definition);
        assert_eq!(object["checkpoint"]["pending"][1], 7);
    }
}
