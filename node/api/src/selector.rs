//! The canonical form of selectors: equal for all selectors with the same meaning, so that definitions can be compared.

use serde_json::Value;

use crate::v1::{self, PayloadOperator, event_pattern, selector::Kind};

/// A stream selector with this name selects every event.
pub const ALL_STREAM: &str = "$all";

/// The pattern that matches only this text.
#[must_use]
pub fn literal_pattern(text: &str) -> String {
    text.replace('\\', "\\\\").replace('*', "\\*").replace('?', "\\?")
}

impl v1::Selector {
    /// The canonical form: sorts lists whose order has no meaning, removes duplicates, and formats JSON in one way. Does
    /// not validate anything: an invalid selector stays invalid.
    #[must_use]
    pub fn canonical(&self) -> Self {
        let kind = self.kind.clone().map(|kind| match kind {
            Kind::Stream(stream) if stream == ALL_STREAM => Kind::All(true),
            Kind::Tags(tags) => Kind::Tags(canonical_tags(tags)),
            Kind::EventPattern(v1::EventPattern {
                kind: Some(event_pattern::Kind::Fields(object)),
            }) => {
                let object = event_pattern::Kind::Fields(canonical_json(&object));
                Kind::EventPattern(v1::EventPattern { kind: Some(object) })
            }
            Kind::EventPayload(payload) => Kind::EventPayload(canonical_payload(payload)),
            other => other,
        });
        Self { kind }
    }
}

fn canonical_tags(mut tags: v1::Tags) -> v1::Tags {
    tags.tags.sort_unstable();
    tags.tags.dedup();
    // With a single tag, "all" and "any" mean the same.
    tags.all &= tags.tags.len() > 1;
    tags
}

fn canonical_payload(mut payload: v1::EventPayload) -> v1::EventPayload {
    for condition in &mut payload.conditions {
        if condition.operator == i32::from(PayloadOperator::Unspecified) {
            condition.set_operator(PayloadOperator::Eq);
        }
        condition.value = canonical_json(&condition.value);
    }
    let order = |condition: &v1::PayloadCondition| {
        (condition.field.clone(), condition.operator, condition.value.clone())
    };
    payload.conditions.sort_by_cached_key(order);
    payload.conditions.dedup();
    payload
}

/// Converts JSON to a form that is equal for all texts with the same meaning: without blanks, with sorted names, with
/// whole numbers without a decimal point, and with lists as sets. A text that is not JSON does not change.
fn canonical_json(text: &str) -> String {
    match serde_json::from_str(text) {
        Ok(value) => canonical_value(value).to_string(),
        Err(_no_json) => text.to_owned(),
    }
}

fn canonical_value(value: Value) -> Value {
    match value {
        Value::Number(number) => Value::Number(whole(&number).unwrap_or(number)),
        Value::Array(elements) => {
            let mut elements: Vec<_> = elements.into_iter().map(canonical_value).collect();
            elements.sort_by_cached_key(ToString::to_string);
            elements.dedup();
            Value::Array(elements)
        }
        Value::Object(fields) => {
            let mut fields: Vec<_> =
                fields.into_iter().map(|(name, value)| (name, canonical_value(value))).collect();
            fields.sort_by(|one, other| one.0.cmp(&other.0));
            Value::Object(fields.into_iter().collect())
        }
        other => other,
    }
}

/// The integer of 64 bits that equals a number with a decimal point or an exponent.
fn whole(number: &serde_json::Number) -> Option<serde_json::Number> {
    const TWO_TO_63: f64 = 9_223_372_036_854_775_808.0;
    const TWO_TO_64: f64 = 18_446_744_073_709_551_616.0;
    if !number.is_f64() {
        return None;
    }
    let double = number.as_f64()?;
    let fits = double.fract() == 0.0 && (-TWO_TO_63..TWO_TO_64).contains(&double);
    if fits { serde_json::Number::from_i128(double as i128) } else { None }
}
