//! A compiled JSON Schema.

use std::panic::resume_unwind;
use std::thread;

use jsonschema::error::ValidationErrorKind as Kind;
use jsonschema::json::JsonText;
use jsonschema::{Draft, PatternOptions, ValidationError, Validator};
use reckon_base::limits;
use reckon_engine::event::plain_json;
use serde_json::Value;

use super::error::{DefinitionError, JSON_SCHEMA, Violation, check_memory};
use super::meter::{Budget, Prices, charge, text_steps};
use super::metered_json::{Metered, MeteredJson};
use super::shape::Shape;
use super::vocabulary::later_formats;

/// Estimated memory for each byte of a schema's text.
const MEMORY_PER_BYTE: usize = 24;
/// Estimated memory for each character or class of a regular expression.
const MEMORY_PER_CLASS: usize = 1024;
/// Estimated further memory for a Unicode class, which can have hundreds of ranges.
const MEMORY_PER_UNICODE_CLASS: usize = 64 << 10;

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
        let Shape { branches, patterns, name_patterns, copied_bytes, unicode_classes, .. } =
            Shape::of(&schema)?;
        let pattern_bytes =
            patterns.values().zip(unicode_classes.values()).map(|(all, unicode)| {
                let bytes = all.saturating_mul(MEMORY_PER_CLASS);
                let bytes = bytes.saturating_add(unicode.saturating_mul(MEMORY_PER_UNICODE_CLASS));
                bytes.min(limits::SCHEMA_PATTERN_BYTES_MAX)
            });
        let memory_bytes =
            text.len() * MEMORY_PER_BYTE + copied_bytes + pattern_bytes.sum::<usize>();
        check_memory(JSON_SCHEMA, memory_bytes)?;
        // The default engine backtracks.
        let linear = PatternOptions::regex()
            .size_limit(limits::SCHEMA_PATTERN_BYTES_MAX)
            .dfa_size_limit(limits::SCHEMA_PATTERN_CACHE_BYTES);
        let options = jsonschema::options_for::<MeteredJson>()
            .offline()
            .with_pattern_options(linear)
            .should_validate_formats(true)
            // The check of this format would parse a regular expression from each event.
            .with_format("regex", |_: &str| true);
        let validator = later_formats(Draft::default().detect(&schema))
            .fold(options, |options, (name, check)| options.with_format(name, check))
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
        let data = &*plain_json(data);
        let valid = budget.spend(self.prices, || {
            charge(|prices| prices.value + text_steps(data.len(), 1));
            JsonText::parse(data).is_ok_and(|json| self.validator.is_valid(Metered(json.root())))
        });
        valid == Ok(true)
    }

    /// Blocks. Returns the first violation. Data that exceeds the limits of a validation is not valid.
    pub fn validate(&self, data: &[u8]) -> Result<(), Violation> {
        let data = &*plain_json(data);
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

/// Blocks. Returns the keywords and formats of a valid JSON Schema that validation ignores.
pub fn ignored_keywords(text: &str) -> Vec<String> {
    let Ok(schema) = parse(text) else { return Vec::new() };
    Shape::of(&schema).map_or_default(|shape| shape.ignored.into_iter().collect())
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
    fn formats_are_checked_in_every_draft() {
        for draft in ["04", "06", "07"] {
            for (format, valid) in [
                ("uuid", "67e55044-10b1-426f-9247-bb680e5fe0c8"),
                ("duration", "PT1H"),
                ("json-pointer", "/a"),
                ("time", "10:00:00Z"),
            ] {
                let uri = format!("http://json-schema.org/draft-{draft}/schema#");
                let text = serde_json::json!({ "$schema": uri, "format": format }).to_string();
                let schema = JsonSchema::compile(&text).unwrap();
                assert_eq!(schema.validate(format!("{valid:?}").as_bytes()), Ok(()), "{text}");
                assert!(schema.validate(b"\"nope\"").is_err(), "{text}");
            }
        }
    }

    #[test]
    fn keywords_without_effect_are_named() {
        let text = r##"{"$schema": "http://json-schema.org/draft-07/schema#", "title": "T", "x-own": 1,
            "requierd": ["a"], "properties": {"any": {"format": "guid"}, "id": {"format": "uuid"},
            "list": {"prefixItems": []}, "self": {"$ref": "#", "minProperties": 1}}}"##;
        let expected = ["format: guid", "minProperties beside $ref", "prefixItems", "requierd"];
        assert_eq!(ignored_keywords(text), expected);
        let text = r#"{"type": "array", "required": ["a"], "then": {}, "minItems": 1,
            "items": {"type": "integer", "minimum": 1, "contentEncoding": "base64"}}"#;
        let expected = ["contentEncoding", "required beside type: array", "then without if"];
        assert_eq!(ignored_keywords(text), expected);
    }

    #[test]
    fn byte_order_mark_is_not_validated() {
        let schema = JsonSchema::compile(r#"{"required": ["a"]}"#).unwrap();
        assert_eq!(schema.validate("\u{feff}{\"a\": 1}".as_bytes()), Ok(()));
        assert_eq!(schema.validate("\u{feff}{}".as_bytes()).unwrap_err().path, "/a");
    }

    #[test]
    fn hundreds_of_unicode_patterns_fit_the_cache() {
        let schema = JsonSchema::compile(r#"{"pattern": "^[\\p{L} ]+$"}"#).unwrap();
        assert!(200 * schema.memory_bytes < limits::SCHEMA_CACHE_BYTES_MIN);
    }

    #[test]
    fn refusal_of_large_pattern_names_the_limit() {
        let error = JsonSchema::compile(r#"{"pattern": "((a{999}){999}){999}"}"#).unwrap_err();
        assert!(error.to_string().contains("512 KiB"), "{error}");
    }
}
