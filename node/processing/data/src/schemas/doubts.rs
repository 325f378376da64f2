//! Finds the parts of a valid definition that may not mean what their author expects.

use reckon_api::v1;
use reckon_engine::filter::{Rule, Transform};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{self, AssertionKind, Ast, ClassSetBinaryOp, ClassSetItem, Span, Visitor};
use serde_json::Value;

use super::json_schema::parse;
use super::shape::Shape;
use super::upcast::FIELDS_OF_COPY;

/// The further fields that a link, an import or the restore of an archive can change.
const CHANGEABLE_FIELDS: [&str; 6] = [
    "metadata",
    "metadata_content_type",
    "tags",
    "occurred_at_us",
    "causation_id",
    "correlation_id",
];

/// The fields that an event gets only after its validation.
const ASSIGNED_FIELDS: [&str; 3] = ["version", "position", "epoch_us"];

const DEFINITIONS: [&str; 2] = ["$defs", "definitions"];
const ANNOTATIONS: [&str; 5] = ["$schema", "$id", "$comment", "title", "description"];

/// Blocks. A sentence for each such step, rule and pattern.
pub fn describe_doubts(definition: &v1::SchemaDefinition) -> Vec<String> {
    let mut doubts: Vec<_> = definition.upcasts.iter().filter_map(doubt_step).collect();
    doubts.extend(definition.rules.iter().filter_map(|rule| doubt_rule(rule)));
    if let Ok(schema) = parse(&definition.json_schema)
        && let Ok(shape) = Shape::of(&schema)
    {
        doubts.extend(shape.patterns.keys().filter_map(|pattern| doubt_pattern(pattern)));
        doubts.extend(doubt_root(&schema));
    }
    doubts
}

fn doubt_step(step: &v1::UpcastStep) -> Option<String> {
    let transform = Transform::compile_upcast(&step.transform).ok()?;
    let field =
        FIELDS_OF_COPY.into_iter().chain(CHANGEABLE_FIELDS).find(|field| transform.reads(field))?;
    Some(format!(
        "the step from version {} reads event.{field}, which can differ in a copy of the event: in the stream of a \
         link, after the restore of an archive, or after an import",
        step.from_version
    ))
}

fn doubt_rule(text: &str) -> Option<String> {
    let rule = Rule::compile(text).ok()?;
    let field = ASSIGNED_FIELDS.into_iter().find(|field| rule.reads(field))?;
    Some(format!("a rule reads event.{field}, which is always 0 before the event is stored"))
}

/// Generators write a file with several models in this form.
fn doubt_root(schema: &Value) -> Option<String> {
    let keywords = schema.as_object()?;
    let is_inert = |name: &String| {
        DEFINITIONS.contains(&name.as_str()) || ANNOTATIONS.contains(&name.as_str())
    };
    let defines = DEFINITIONS.into_iter().find(|name| keywords.contains_key(*name))?;
    keywords.keys().all(is_inert).then(|| {
        format!(
            "the JSON Schema has only {defines}, so it accepts all JSON: add a $ref to one of them"
        )
    })
}

fn doubt_pattern(pattern: &str) -> Option<String> {
    let span = ast::visit(&Parser::new().parse(pattern).ok()?, Dialect).err()?;
    let part = &pattern[span.start.offset..span.end.offset];
    Some(format!(
        "`{part}` in the pattern `{pattern}` has the meaning of Rust's regex, which differs from that in JavaScript"
    ))
}

/// Stops at the first part that JavaScript reads in another way.
struct Dialect;

impl Visitor for Dialect {
    type Output = ();
    type Err = Span;

    fn finish(self) -> Result<(), Span> {
        Ok(())
    }

    fn visit_pre(&mut self, part: &Ast) -> Result<(), Span> {
        match part {
            Ast::Assertion(it)
                if !matches!(it.kind, AssertionKind::StartLine | AssertionKind::EndLine) =>
            {
                Err(it.span)
            }
            _ => Ok(()),
        }
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Span> {
        match item {
            ClassSetItem::Ascii(_) | ClassSetItem::Bracketed(_) => Err(*item.span()),
            _ => Ok(()),
        }
    }

    fn visit_class_set_binary_op_pre(&mut self, operation: &ClassSetBinaryOp) -> Result<(), Span> {
        Err(operation.span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_patterns_with_another_meaning_get_a_notice() {
        for (pattern, part) in [
            (r"^.+ \<.+\>$", Some(r"\<")),
            (r"\bID", Some(r"\b")),
            (r"a\z", Some(r"\z")),
            ("[[:alpha:]]", Some("[:alpha:]")),
            ("[a&&b]", Some("a&&b")),
            (r"^[\w.-]+@\d{2}\p{L}<$", None),
        ] {
            assert_eq!(doubt_pattern(pattern).as_deref().and_then(|it| it.split('`').nth(1)), part);
        }
    }

    #[test]
    fn unused_definitions_get_a_notice() {
        assert!(doubt_root(&serde_json::json!({"title": "T", "$defs": {}})).is_some());
        assert_eq!(doubt_root(&serde_json::json!({"$ref": "#/$defs/a", "$defs": {}})), None);
    }

    #[test]
    fn fields_that_differ_get_a_notice() {
        assert!(doubt_rule("event.version == 0").is_some_and(|it| it.contains("always 0")));
        assert_eq!(doubt_rule("event.data.version == 0"), None);
        let transform = r#"{"data": {"late": event.occurred_at_us != null}}"#.to_owned();
        assert!(doubt_step(&v1::UpcastStep { from_version: 1, transform }).is_some());
    }
}
