//! A compiled JSON Schema.

use std::panic::resume_unwind;
use std::thread;

use jsonschema::error::ValidationErrorKind as Kind;
use jsonschema::json::JsonText;
use jsonschema::{PatternOptions, ValidationError, Validator};
use reckon_base::limits;
use serde_json::Value;

use super::error::{DefinitionError, JSON_SCHEMA, Violation, check_memory};
use super::meter::{Budget, Prices, charge, text_steps};
use super::metered_json::{Metered, MeteredJson};
use super::shape::Shape;

/// Estimated memory for each byte of a schema's text.
const MEMORY_PER_BYTE: usize = 24;
/// Estimated memory for each character or class of a regular expression.
const MEMORY_PER_CLASS: usize = 1024;

#[derive(Debug)]
pub(super) struct JsonSchema {
    validator: Validator<MeteredJson>,
    prices: Prices,
    pub memory_bytes: usize,
}

impl JsonSchema {
    /// Blocks. Compiles on a thread of its own, because a schema at the limits needs a large stack.
    pub fn compile(text: &str) -> Result<Self, DefinitionError> {
        let text = text.to_owned();
        let worker = thread::Builder::new()
            .name("compile-schema".to_owned())
            .stack_size(limits::EXPRESSION_PARSE_STACK_BYTES)
            .spawn(move || Self::build(&text))?;
        worker.join().unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn build(text: &str) -> Result<Self, DefinitionError> {
        let schema = parse(text)?;
        let Shape { branches, patterns, name_patterns, copied_bytes } = Shape::of(&schema)?;
        let pattern_bytes = patterns.iter().map(|(pattern, width)| {
            // One Unicode class can have hundreds of ranges.
            let is_large = pattern.contains("\\p") || pattern.contains("\\P");
            let bytes = if is_large { usize::MAX } else { width.saturating_mul(MEMORY_PER_CLASS) };
            bytes.min(limits::SCHEMA_PATTERN_BYTES_MAX)
        });
        let memory_bytes =
            text.len() * MEMORY_PER_BYTE + copied_bytes + pattern_bytes.sum::<usize>();
        check_memory(JSON_SCHEMA, memory_bytes)?;
        // The default engine backtracks.
        let linear = PatternOptions::regex()
            .size_limit(limits::SCHEMA_PATTERN_BYTES_MAX)
            .dfa_size_limit(limits::SCHEMA_PATTERN_CACHE_BYTES);
        let validator = jsonschema::options_for::<MeteredJson>()
            .offline()
            .with_pattern_options(linear)
            .should_validate_formats(true)
            // The check of this format would parse a regular expression from each event.
            .with_format("regex", |_: &str| true)
            .build(&schema)
            .map_err(|error| {
                let path = format!("#{}", error.instance_path().as_str());
                DefinitionError::in_schema(&path, &describe_invalid_schema(&error))
            })?;
        let prices = Prices {
            value: branches * (1 + name_patterns.len()),
            string: patterns.values().copied().max().unwrap_or(1),
            name: 1 + name_patterns
                .iter()
                .filter_map(|pattern| patterns.get(pattern))
                .sum::<usize>(),
            error: text.len() * MEMORY_PER_BYTE,
        };
        Ok(Self { validator, prices, memory_bytes })
    }

    /// Whether the data is valid and the budget is enough to prove it.
    pub fn accepts(&self, data: &[u8], budget: &mut Budget) -> bool {
        let valid = budget.spend(self.prices, || {
            charge(|prices| prices.value + text_steps(data.len(), 1));
            JsonText::parse(data).is_ok_and(|json| self.validator.is_valid(Metered(json.root())))
        });
        valid == Ok(true)
    }

    /// Blocks. Returns the first violation. Data that exceeds the limits of a validation is not valid.
    pub fn validate(&self, data: &[u8]) -> Result<(), Violation> {
        let json = JsonText::parse(data)
            .map_err(|error| Violation::new("", &format!("the data is not JSON: {error}")))?;
        let root = Metered(json.root());
        let mut budget = Budget::new(limits::VALIDATION_STEPS_MAX, limits::VALIDATION_TIME_MAX);
        let valid = budget.spend(self.prices, || self.validator.is_valid(root));
        if valid.map_err(|exhausted| Violation::new("", &exhausted.to_string()))? {
            return Ok(());
        }
        let prices = Prices { error: self.prices.error + data.len(), ..self.prices };
        Err(match budget.spend(prices, || self.validator.validate(root).err()) {
            Ok(Some(error)) => describe(&error),
            _ => Violation::new("", "the data does not match the JSON Schema"),
        })
    }
}

pub(super) fn parse(text: &str) -> Result<Value, DefinitionError> {
    serde_json::from_str(text)
        .map_err(|error| DefinitionError::in_schema("#", &format!("it is not JSON: {error}")))
}

fn describe_invalid_schema(error: &ValidationError<'_>) -> String {
    match error.kind() {
        // The library reports a pattern above the size limit as a syntax error.
        Kind::Format { format } if format == "regex" => format!(
            "the pattern is not valid, or exceeds {} KiB when compiled; use maxLength instead of large repetitions",
            limits::SCHEMA_PATTERN_BYTES_MAX / 1024
        ),
        _ => error.to_string(),
    }
}

/// The first error of the only alternative that permits the type of the value. Generators write an optional field as
/// `anyOf` of its schema and `null`.
fn only_fitting_alternative<'a>(
    error: &'a ValidationError<'_>,
) -> Option<&'a ValidationError<'static>> {
    let (Kind::AnyOf { context } | Kind::OneOfNotValid { context }) = error.kind() else {
        return None;
    };
    let is_other_type = |inner: &ValidationError<'_>| {
        matches!(inner.kind(), Kind::Type { .. }) && inner.instance_path() == error.instance_path()
    };
    let mut fitting = context.iter().filter(|errors| !errors.iter().any(is_other_type));
    fitting.next().filter(|_| fitting.next().is_none())?.first()
}

fn describe(error: &ValidationError<'_>) -> Violation {
    if let Some(inner) = only_fitting_alternative(error) {
        return describe(inner);
    }
    let path = error.instance_path();
    let of_field = |name: &str, message: &str| Violation::new(path.join(name).as_str(), message);
    match error.kind() {
        Kind::Required { property: Value::String(name) } => of_field(name, "the field is required"),
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected }
            if !unexpected.is_empty() =>
        {
            of_field(&unexpected[0], "the field is not allowed")
        }
        // The library's messages of these kinds need the value, which the error does not contain.
        Kind::AdditionalItems { .. } | Kind::UnevaluatedItems { .. } => {
            Violation::new(path.as_str(), "the array has items that are not allowed")
        }
        Kind::PropertyNames { .. } => {
            Violation::new(path.as_str(), "the name of a field is not allowed")
        }
        _ => Violation::new(path.as_str(), &error.masked_with("the value").to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violation_in_optional_object_names_its_field() {
        let text = r#"{"properties": {"address": {"anyOf": [{"type": "object", "required": ["city"]}, {"type": "null"}]}}}"#;
        let schema = JsonSchema::compile(text).unwrap();
        assert_eq!(schema.validate(br#"{"address": {}}"#).unwrap_err().path, "/address/city");
        assert_eq!(schema.validate(br#"{"address": 1}"#).unwrap_err().path, "/address");
    }

    #[test]
    fn refusal_of_large_pattern_names_the_limit() {
        let error = JsonSchema::compile(r#"{"pattern": "((a{999}){999}){999}"}"#).unwrap_err();
        assert!(error.to_string().contains("512 KiB"), "{error}");
    }
}
