//! Converts a `Subscription` resource to a definition in the store's protocol, and compares definitions.
//!
//! The store fills in all defaults in its answers. So both definitions get the same defaults before they are compared.
//! `reckon_api::definition` has the list of settings with their defaults.

use std::collections::BTreeMap;

use kube::ResourceExt;
use kube::core::Duration;
use reckon_api::definition::Field;
use reckon_api::v1::{self, event_pattern, selector, start_from};
use reckon_crds::{
    EventPattern, EventPayload, PayloadCondition, PayloadOperator, Selector, Sink, SinkMode,
    StartFrom, Strategy, Subscription, SubscriptionSpec,
};
use serde_json::Value;

/// Why a resource cannot be converted. The schema refuses all these cases, but a resource that was stored under an
/// earlier schema may have them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The selector is empty.
    #[error("spec.selector is empty: set one of its fields to select events.")]
    NoSelector,
    /// The start is empty.
    #[error("spec.startFrom is empty: set one of its fields, or remove it.")]
    NoStart,
    /// A time is before 1970.
    #[error("spec.startFrom.time is before 1970.")]
    BeforeTime,
    /// Neither a URL nor a Service is given.
    #[error("spec.sink has neither url nor service: set one of them.")]
    NoUrl,
    /// A duration is negative or too long.
    #[error("spec.{field} is not a valid duration: it is negative or too long.")]
    Duration { field: String },
}

/// The name of a subscription in its store.
pub fn name(subscription: &Subscription) -> String {
    subscription.spec.name.clone().unwrap_or_else(|| subscription.name_any())
}

/// The definition that a resource specifies, with all defaults.
pub fn definition(subscription: &Subscription) -> Result<v1::SubscriptionDefinition, Error> {
    let spec = &subscription.spec;
    let namespace = subscription.namespace().unwrap_or_default();
    let strategy = match spec.strategy {
        Strategy::Block => v1::BufferStrategy::Block,
        Strategy::DropOldest => v1::BufferStrategy::DropOldest,
        Strategy::DropNewest => v1::BufferStrategy::DropNewest,
        Strategy::Error => v1::BufferStrategy::Error,
    };
    let partition = spec.partition.as_ref();
    let mut definition = v1::SubscriptionDefinition {
        name: name(subscription),
        r#type: spec.type_.clone().unwrap_or_default(),
        selector: Some(v1::Selector { kind: Some(selector_kind(&spec.selector)?) }),
        start_from: spec.start_from.as_ref().map(start).transpose()?,
        key_expression: spec.key_expression.clone().unwrap_or_default(),
        partition: partition.map(|share| v1::Partition { index: share.index, count: share.count }),
        strategy: strategy.into(),
        sink: spec.sink.as_ref().map(|wanted| sink(wanted, &namespace)).transpose()?,
        ..v1::SubscriptionDefinition::default()
    };
    copy_settings(spec, &mut definition)?;
    Ok(filled(definition))
}

/// Copies all settings from a specification to its definition.
fn copy_settings(
    spec: &SubscriptionSpec,
    definition: &mut v1::SubscriptionDefinition,
) -> Result<(), Error> {
    let spec = serde_json::to_value(spec).expect("JSON has a form for every field");
    for setting in definition.settings() {
        let name = name_in_resource(setting.name);
        let specified = spec.pointer(&format!("/{}", name.replace('.', "/")));
        match (setting.field, specified) {
            (Field::Number { value, .. }, Some(Value::Number(number))) => {
                value.set(number.as_u64().unwrap_or_default());
            }
            (Field::Number { value, .. }, Some(Value::String(duration))) => {
                value.set(milliseconds(duration).ok_or(Error::Duration { field: name })?);
            }
            (Field::Text { value, .. }, Some(Value::String(text))) => value.clone_from(text),
            (Field::Flag { value, .. }, Some(Value::Bool(flag))) => *value = Some(*flag),
            // The field is absent.
            _ => {}
        }
    }
    Ok(())
}

/// The name in the resource of a definition's field. It is in camel case and without the unit: `ack_timeout_ms` is
/// `ackTimeout`, and `retry_backoff_ms_min` is `retryBackoff.min`.
fn name_in_resource(field: &str) -> String {
    let name = field.replace("_ms_", ".").replace("_ms", "");
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (initial, rest) = word.split_at(1);
        name + &initial.to_ascii_uppercase() + rest
    })
}

fn selector_kind(specified: &Selector) -> Result<selector::Kind, Error> {
    let Selector { all, stream, event_type, event_pattern, event_payload, tags } = specified;
    let all = all.filter(|all| *all).map(selector::Kind::All);
    let stream = || stream.clone().map(selector::Kind::Stream);
    let event_type = || event_type.clone().map(selector::Kind::EventType);
    let event_pattern = || event_pattern.as_ref().map(pattern).map(selector::Kind::EventPattern);
    let event_payload = || event_payload.as_ref().map(payload).map(selector::Kind::EventPayload);
    let tags = || {
        let tags = tags.as_ref()?;
        Some(selector::Kind::Tags(v1::Tags { tags: tags.names.clone(), all: tags.all }))
    };
    all.or_else(stream)
        .or_else(event_type)
        .or_else(event_pattern)
        .or_else(event_payload)
        .or_else(tags)
        .ok_or(Error::NoSelector)
}

fn pattern(pattern: &EventPattern) -> v1::EventPattern {
    let fields = pattern.fields.clone().map(Value::Object);
    let stream = pattern.stream.clone().map(event_pattern::Kind::Stream);
    let fields = fields.map(|fields| event_pattern::Kind::Fields(fields.to_string()));
    v1::EventPattern { kind: stream.or(fields) }
}

fn payload(payload: &EventPayload) -> v1::EventPayload {
    v1::EventPayload {
        conditions: payload.conditions.iter().map(condition).collect(),
        expression: payload.expression.clone().unwrap_or_default(),
    }
}

fn condition(condition: &PayloadCondition) -> v1::PayloadCondition {
    let operator = match condition.operator {
        PayloadOperator::Eq => v1::PayloadOperator::Eq,
        PayloadOperator::Ne => v1::PayloadOperator::Ne,
        PayloadOperator::Gt => v1::PayloadOperator::Gt,
        PayloadOperator::Gte => v1::PayloadOperator::Gte,
        PayloadOperator::Lt => v1::PayloadOperator::Lt,
        PayloadOperator::Lte => v1::PayloadOperator::Lte,
        PayloadOperator::In => v1::PayloadOperator::In,
    };
    v1::PayloadCondition {
        field: condition.field.clone(),
        operator: operator.into(),
        value: condition.value.to_string(),
    }
}

fn start(start: &StartFrom) -> Result<v1::StartFrom, Error> {
    let kind = match start {
        StartFrom { beginning: Some(true), .. } => start_from::Kind::Beginning(true),
        StartFrom { end: Some(true), .. } => start_from::Kind::End(true),
        StartFrom { position: Some(position), .. } => start_from::Kind::Position(*position),
        StartFrom { version: Some(version), .. } => start_from::Kind::Version(*version),
        StartFrom { time: Some(time), .. } => {
            let time_us =
                u64::try_from(time.0.as_microsecond()).map_err(|_early| Error::BeforeTime)?;
            start_from::Kind::TimeUs(time_us)
        }
        _ => return Err(Error::NoStart),
    };
    Ok(v1::StartFrom { kind: Some(kind) })
}

fn sink(sink: &Sink, namespace: &str) -> Result<v1::Sink, Error> {
    let of_service = sink.service.as_ref().map(|service| {
        let scheme = service.scheme.as_str();
        let port = service.port.map_or_default(|port| format!(":{port}"));
        format!("{scheme}://{}.{namespace}.svc{port}{}", service.name, service.path)
    });
    let mode = match sink.mode {
        SinkMode::Binary => v1::SinkMode::Binary,
        SinkMode::Structured => v1::SinkMode::Structured,
    };
    Ok(v1::Sink {
        url: sink.url.clone().or(of_service).ok_or(Error::NoUrl)?,
        mode: mode.into(),
        headers: sink.headers.clone(),
        ..v1::Sink::default()
    })
}

/// A duration in milliseconds. The minimum is 1, because 0 means absent in the protocol. `None`: the duration is
/// negative or too long.
fn milliseconds(duration: &str) -> Option<u64> {
    let duration: Duration = duration.parse().ok()?;
    if duration.is_negative() {
        return None;
    }
    let duration: std::time::Duration = duration.into();
    u64::try_from(duration.as_millis()).ok().map(|ms| ms.max(1))
}

/// The fields in which two definitions differ.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    /// Fields that the store can change, with their names in the resource.
    pub changeable: Vec<String>,
    /// Fields that cannot change: they decide which events are delivered, and from where.
    pub fixed: Vec<String>,
}

impl Difference {
    /// Whether the definitions are equal.
    pub fn is_none(&self) -> bool {
        self.changeable.is_empty() && self.fixed.is_empty()
    }
}

/// Compares the specified definition with the one in the store.
pub fn difference(
    wanted: &v1::SubscriptionDefinition,
    stored: &v1::SubscriptionDefinition,
) -> Difference {
    let mut difference = Difference::default();
    let complete = |definition: &v1::SubscriptionDefinition| {
        let mut definition = filled(definition.clone());
        definition.fill_flags(Some(stored));
        definition
    };
    for field in complete(wanted).differences(&complete(stored)) {
        let is_fixed = v1::SubscriptionDefinition::FIXED_FIELDS.contains(&field.as_str());
        let fields = if is_fixed { &mut difference.fixed } else { &mut difference.changeable };
        // Both fields of `retryBackoff` are one field of the specification.
        let name = name_in_resource(&field);
        let name = name.split('.').next().unwrap_or_default().to_owned();
        if !fields.contains(&name) {
            fields.push(name);
        }
    }
    difference
}

/// The same definition with all defaults, and in one canonical form.
pub fn filled(mut definition: v1::SubscriptionDefinition) -> v1::SubscriptionDefinition {
    definition.selector = definition.selector.as_ref().map(v1::Selector::canonical);
    let given = definition.r#type.strip_prefix("by_").unwrap_or(&definition.r#type);
    definition.r#type = match (given, definition.selector.as_ref().and_then(|of| of.kind.as_ref()))
    {
        ("", Some(selector::Kind::All(_))) => "all",
        ("", Some(selector::Kind::Stream(_))) => "stream",
        ("", Some(selector::Kind::EventType(_))) => "event_type",
        ("", Some(selector::Kind::EventPattern(_))) => "event_pattern",
        ("", Some(selector::Kind::EventPayload(_))) => "event_payload",
        ("", Some(selector::Kind::Tags(_))) => "tags",
        (given, _) => given,
    }
    .to_owned();
    definition.fill_defaults();
    if let Some(sink) = &mut definition.sink {
        let headers = std::mem::take(&mut sink.headers);
        sink.headers = headers
            .into_iter()
            .map(|(name, value)| (name.to_ascii_lowercase(), value))
            .collect::<BTreeMap<_, _>>();
    }
    definition
}

#[cfg(test)]
pub(super) mod tests;
