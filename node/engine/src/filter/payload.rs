//! Conditions on fields of an event's data.

use cel::common::value::Val;
use reckon_api::v1::{PayloadCondition, PayloadOperator};
use serde_json::Value;

use super::error::{FilterError, Limit};
use super::expression::EventValues;
use super::literal::{Compared, Literal, field};
use crate::limits;

const FIELD: Limit =
    Limit { name: "payload_field_bytes_max", maximum: limits::PAYLOAD_FIELD_BYTES_MAX };
const FIELD_DEPTH: Limit =
    Limit { name: "selector_nesting_max", maximum: limits::SELECTOR_NESTING_MAX };
const VALUE: Limit =
    Limit { name: "selector_json_bytes_max", maximum: limits::SELECTOR_JSON_BYTES_MAX };
const VALUES: Limit = Limit { name: "selector_values_max", maximum: limits::SELECTOR_VALUES_MAX };

/// A condition on one field. It never holds if the field is missing or has another type, whatever the operator is.
#[derive(Debug)]
pub(super) struct Payload {
    /// The names of the nested fields, from the data inwards.
    path: Vec<String>,
    comparison: Comparison,
}

#[derive(Debug)]
enum Comparison {
    Equal(Literal),
    NotEqual(Literal),
    Greater(Literal),
    GreaterOrEqual(Literal),
    Less(Literal),
    LessOrEqual(Literal),
    In(Vec<Literal>),
}

impl Payload {
    /// Compiles a condition. `at` is its path in the request.
    pub fn compile(at: &str, condition: &PayloadCondition) -> Result<Self, FilterError> {
        let path = compile_path(&format!("{at}.field"), &condition.field)?;
        let operator = PayloadOperator::try_from(condition.operator).map_err(|_unknown| {
            let sentence = "is not an operator: 1 is eq, 2 ne, 3 gt, 4 gte, 5 lt, 6 lte, 7 in";
            let value = condition.operator.to_string();
            FilterError::invalid_field(format!("{at}.operator"), &value, sentence)
        })?;
        let at = format!("{at}.value");
        let value = compile_value(&at, &condition.value)?;
        Ok(Self { path, comparison: Comparison::new(&at, &condition.value, operator, value)? })
    }

    /// The outermost field of the path.
    pub fn data_field(&self) -> &str {
        &self.path[0]
    }

    pub fn holds(&self, values: &EventValues<'_>) -> bool {
        let mut found: &dyn Val = values.data();
        for name in &self.path {
            match field(found, name) {
                Some(value) => found = value,
                None => return false,
            }
        }
        self.comparison.holds(found)
    }

    /// A JSON string that the data of every event contains for which the condition holds, unless the data escapes
    /// characters of it: the value, or else the name of the field.
    pub fn json_string(&self) -> Option<(Selectivity, String)> {
        match &self.comparison {
            Comparison::Equal(Literal::Text(text)) => Some((Selectivity::Value, quoted(text))),
            _ => self.path.last().map(|name| (Selectivity::Name, quoted(name))),
        }
    }
}

/// How selective a required string is. Most events of a store contain the same field names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Selectivity {
    Name,
    Value,
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{text}\"")
}

impl Comparison {
    fn new(
        at: &str,
        text: &str,
        operator: PayloadOperator,
        value: Literal,
    ) -> Result<Self, FilterError> {
        let refused = |sentence: String| Err(FilterError::invalid_field(at, text, sentence));
        let kind = value.kind();
        if operator == PayloadOperator::In {
            let Literal::List(values) = value else {
                return refused(format!("is {kind}; the operator `in` needs a list"));
            };
            if values.is_empty() {
                return refused("is an empty list, which matches no event".to_owned());
            }
            VALUES.check(at, values.len(), "values (use several conditions or an expression)")?;
            return match values.iter().find(|value| !value.is_scalar()) {
                Some(value) => refused(format!(
                    "contains {}; the list for `in` may only contain strings, numbers, bools and null",
                    value.kind()
                )),
                None => Ok(Self::In(values)),
            };
        }
        if !value.is_scalar() {
            return refused(format!(
                "is {kind}; only `in` accepts a list, and no operator accepts an object"
            ));
        }
        let has_order = matches!(value, Literal::Number(_) | Literal::Text(_));
        Ok(match operator {
            PayloadOperator::Ne if value == Literal::Null => {
                return refused(
                    "is null, which equals every value of its type; use the expression \
                     `event.data.field != null`"
                        .to_owned(),
                );
            }
            PayloadOperator::Unspecified | PayloadOperator::Eq => Self::Equal(value),
            PayloadOperator::Ne => Self::NotEqual(value),
            _ if !has_order => {
                return refused(format!("is {kind}; the operator needs a number or a string"));
            }
            PayloadOperator::Gt => Self::Greater(value),
            PayloadOperator::Gte => Self::GreaterOrEqual(value),
            PayloadOperator::Lt => Self::Less(value),
            PayloadOperator::Lte => Self::LessOrEqual(value),
            PayloadOperator::In => unreachable!("`in` is handled above"),
        })
    }

    fn holds(&self, found: &dyn Val) -> bool {
        use Compared::{Different, Equal, Greater, Less};
        match self {
            Self::Equal(value) => value.compare(found) == Equal,
            Self::NotEqual(value) => matches!(value.compare(found), Less | Greater | Different),
            Self::Greater(value) => value.compare(found) == Greater,
            Self::GreaterOrEqual(value) => matches!(value.compare(found), Greater | Equal),
            Self::Less(value) => value.compare(found) == Less,
            Self::LessOrEqual(value) => matches!(value.compare(found), Less | Equal),
            Self::In(values) => values.iter().any(|value| value.compare(found) == Equal),
        }
    }
}

fn compile_path(at: &str, path: &str) -> Result<Vec<String>, FilterError> {
    if path.is_empty() {
        return Err(FilterError::empty(at, "name a field of the event's data"));
    }
    FIELD.check(at, path.len(), "bytes")?;
    let names: Vec<String> = path.split('.').map(str::to_owned).collect();
    if names.iter().any(String::is_empty) {
        let sentence = "has an empty name between its dots; for a field with dots in its name, use \
                        an expression such as event.data['a.b']";
        return Err(FilterError::invalid_field(at, path, sentence));
    }
    FIELD_DEPTH.check(at, names.len(), "names (use an expression)")?;
    Ok(names)
}

/// Decodes a JSON value from a request, and checks that it is small enough to be kept and compared.
pub(super) fn compile_value(at: &str, text: &str) -> Result<Literal, FilterError> {
    if text.is_empty() {
        return Err(FilterError::empty(at, "it must be a JSON value, with strings in quotes"));
    }
    VALUE.check(at, text.len(), "bytes")?;
    let value: Value = serde_json::from_str(text).map_err(|error| {
        let sentence = format!("is not JSON: {error}; write strings in quotes");
        FilterError::invalid_field(at, text, sentence)
    })?;
    let value = Literal::of(value);
    FIELD_DEPTH.check(at, value.depth(), "levels")?;
    VALUES.check(at, value.values() - 1, "values")?;
    Ok(value)
}
