//! Checks a JSON Schema before it is compiled, and finds how much work it can do for one value.

use std::collections::{BTreeMap, BTreeSet};

use jsonschema::Draft;
use reckon_base::limits::{
    SCHEMA_BRANCHES_MAX, SCHEMA_NESTING_MAX, SCHEMA_PATTERN_TEXT_BYTES_MAX, SCHEMA_PATTERNS_MAX,
};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, RepetitionKind, RepetitionRange};
use serde_json::Value;

use super::error::{DefinitionError, JSON_SCHEMA, check_limit};
use super::vocabulary::find_ignored;

/// The validator stores the path of each keyword for its error messages. The estimate of memory counts each path so often.
const PATH_COPIES: usize = 3;
/// Memory of a copied name in addition to its text.
const NAME_BYTES: usize = 64;
/// Keywords whose compiled form can copy the names and constants of all their branches.
const MERGING: [&str; 5] = ["allOf", "anyOf", "oneOf", "unevaluatedProperties", "unevaluatedItems"];

/// The measures of a JSON Schema.
#[derive(Debug, Default)]
pub(super) struct Shape<'a> {
    /// The most subschemas that apply to one value.
    pub branches: usize,
    /// Each regular expression, with the number of its characters and classes after repetitions are written out.
    pub patterns: BTreeMap<&'a str, usize>,
    /// The regular expressions that apply to names of fields.
    pub name_patterns: BTreeSet<&'a str>,
    /// Estimated memory for copies of paths and names. It can grow with the square of the schema's size.
    pub copied_bytes: usize,
    /// The number of Unicode classes in each regular expression, after repetitions are written out.
    pub unicode_classes: BTreeMap<&'a str, usize>,
    /// The keywords and formats that have no effect.
    pub ignored: BTreeSet<String>,
}

impl<'a> Shape<'a> {
    pub fn of(root: &'a Value) -> Result<Self, DefinitionError> {
        check_nesting(nesting(root))?;
        let is_draft_4 =
            |value: &Value| value["$schema"].as_str().is_some_and(|uri| uri.contains("draft-04"));
        let uses_draft_4 = is_draft_4(root) || any_below(root, &is_draft_4);
        let has_id =
            |value: &Value| value["$id"].is_string() || (uses_draft_4 && value["id"].is_string());
        let mut walk = Walk {
            root,
            has_inner_id: any_below(root, &has_id),
            waiting: vec![root],
            visited: BTreeMap::new(),
            shape: Self { copied_bytes: PATH_COPIES * path_bytes(root, 0), ..Self::default() },
        };
        while let Some(schema) = walk.waiting.pop() {
            walk.visit(schema, 1)?;
        }
        Ok(walk.shape)
    }
}

/// A subschema together with all others that it applies to the same value.
#[derive(Clone, Copy)]
struct Expansion {
    branches: usize,
    depth: usize,
    name_bytes: usize,
}

struct Walk<'a> {
    root: &'a Value,
    /// An `$id` below the root changes the meaning of references.
    has_inner_id: bool,
    /// Subschemas for fields and items, and definitions.
    waiting: Vec<&'a Value>,
    /// By the address of the subschema. `None`: its visit has not ended.
    visited: BTreeMap<*const Value, Option<Expansion>>,
    shape: Shape<'a>,
}

impl<'a> Walk<'a> {
    fn visit(&mut self, schema: &'a Value, level: usize) -> Result<Expansion, DefinitionError> {
        let address = std::ptr::from_ref(schema);
        if let Some(&known) = self.visited.get(&address) {
            let what = "references form a cycle that enters no field and no item";
            return known.ok_or_else(|| DefinitionError::in_schema("$ref", what));
        }
        check_nesting(level)?;
        self.visited.insert(address, None);
        let mut whole = Expansion { branches: 1, depth: 1, name_bytes: name_bytes(schema) };
        for branch in self.read_keywords(schema)? {
            let part = self.visit(branch, level + 1)?;
            whole.branches += part.branches;
            whole.name_bytes += part.name_bytes;
            whole.depth = whole.depth.max(part.depth + 1);
        }
        // Each of these keywords evaluates the branches once more.
        let again = ["unevaluatedProperties", "unevaluatedItems"];
        whole.branches *= 1 + again.into_iter().filter(|name| schema.get(*name).is_some()).count();
        check_nesting(whole.depth)?;
        check_limit(JSON_SCHEMA, "schema_branches_max", whole.branches, SCHEMA_BRANCHES_MAX)?;
        if MERGING.into_iter().any(|keyword| schema.get(keyword).is_some()) {
            self.shape.copied_bytes += whole.name_bytes;
        }
        self.shape.branches = self.shape.branches.max(whole.branches);
        self.visited.insert(address, Some(whole));
        Ok(whole)
    }

    /// Returns the subschemas that apply to the same value, and queues all others.
    fn read_keywords(&mut self, schema: &'a Value) -> Result<Vec<&'a Value>, DefinitionError> {
        if let Some(keywords) = schema.as_object() {
            find_ignored(Draft::default().detect(self.root), keywords, &mut self.shape.ignored);
        }
        let mut branches = Vec::new();
        for (keyword, value) in schema.as_object().into_iter().flatten() {
            match (keyword.as_str(), value) {
                ("$ref", Value::String(reference)) => branches.push(self.resolve(reference)?),
                ("$dynamicRef" | "$recursiveRef", _) => {
                    return Err(DefinitionError::in_schema(keyword, "only $ref is supported"));
                }
                ("not" | "if" | "then" | "else", _) => branches.push(value),
                ("allOf" | "anyOf" | "oneOf" | "dependentSchemas" | "dependencies", _) => {
                    branches.extend(children(value));
                }
                ("pattern", Value::String(pattern)) => self.add_pattern(pattern)?,
                ("patternProperties", Value::Object(fields)) => {
                    for (pattern, field) in fields {
                        self.add_pattern(pattern)?;
                        self.shape.name_patterns.insert(pattern.as_str());
                        self.waiting.push(field);
                    }
                }
                ("properties" | "prefixItems" | "$defs" | "definitions", _)
                | ("items", Value::Array(_)) => self.waiting.extend(children(value)),
                (
                    "items"
                    | "additionalItems"
                    | "unevaluatedItems"
                    | "contains"
                    | "additionalProperties"
                    | "unevaluatedProperties"
                    | "propertyNames"
                    | "contentSchema",
                    _,
                ) => self.waiting.push(value),
                _ => {}
            }
        }
        Ok(branches)
    }

    fn resolve(&self, reference: &str) -> Result<&'a Value, DefinitionError> {
        let invalid = |what: &str| DefinitionError::in_schema(reference, what);
        if self.has_inner_id {
            return Err(invalid("a schema with references may have $id only at its root"));
        }
        let pointer = reference.strip_prefix('#').and_then(percent_decoded);
        pointer.and_then(|pointer| self.root.pointer(&pointer)).ok_or_else(|| {
            invalid("a reference must point to a part of this schema, such as #/$defs/item")
        })
    }

    fn add_pattern(&mut self, pattern: &'a str) -> Result<(), DefinitionError> {
        let parse = |text: &str| {
            let parsed = Parser::new().parse(text);
            parsed.map_err(|error| DefinitionError::in_schema(pattern, &error.kind().to_string()))
        };
        parse(pattern)?;
        // The validator runs a translation, in which a class can end earlier: classes do not nest there.
        let translated = jsonschema_regex::to_rust_regex(pattern).unwrap_or(pattern.into());
        let parsed = parse(&translated)?;
        let is_unicode = |part: &Ast| {
            let text = &translated[part.span().start.offset..part.span().end.offset];
            text.contains("\\p") || text.contains("\\P")
        };
        self.shape.patterns.insert(pattern, width(&parsed, &|_| true) as usize);
        self.shape.unicode_classes.insert(pattern, width(&parsed, &is_unicode) as usize);
        let bytes = self.shape.patterns.keys().copied().map(str::len).sum();
        check_limit(
            JSON_SCHEMA,
            "schema_pattern_text_bytes_max",
            bytes,
            SCHEMA_PATTERN_TEXT_BYTES_MAX,
        )?;
        check_limit(
            JSON_SCHEMA,
            "schema_patterns_max",
            self.shape.patterns.len(),
            SCHEMA_PATTERNS_MAX,
        )
    }
}

fn check_nesting(levels: usize) -> Result<(), DefinitionError> {
    check_limit(JSON_SCHEMA, "schema_nesting_max", levels, SCHEMA_NESTING_MAX)
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let fields = value.as_object().into_iter().flat_map(serde_json::Map::values);
    fields.chain(value.as_array().into_iter().flatten())
}

fn nesting(value: &Value) -> usize {
    children(value).map(|child| 1 + nesting(child)).max().unwrap_or_default()
}

/// The total length of the paths of a value and of all values in it. A path includes the ids above it.
fn path_bytes(value: &Value, prefix: usize) -> usize {
    let ids = ["$id", "id"].into_iter().filter_map(|keyword| value[keyword].as_str());
    let own = prefix + ids.map(str::len).sum::<usize>();
    let below: usize = match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| path_bytes(field, own + 1 + name.len())).sum()
        }
        _ => children(value).map(|item| path_bytes(item, own + "/0".len())).sum(),
    };
    own + below
}

/// The memory for one copy of the names and constants of a subschema.
fn name_bytes(schema: &Value) -> usize {
    let fields = schema["properties"].as_object().into_iter().flat_map(serde_json::Map::keys);
    let listed = children(&schema["required"]).chain(children(&schema["enum"]));
    let lengths =
        fields.map(String::len).chain(listed.map(|item| item.as_str().map_or(0, str::len)));
    NAME_BYTES + lengths.map(|length| NAME_BYTES + length).sum::<usize>()
}

fn any_below(value: &Value, test: &dyn Fn(&Value) -> bool) -> bool {
    children(value).any(|child| test(child) || any_below(child, test))
}

fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// At how many points of a regular expression a match can be at once. Only parts that `counts` accepts are counted.
fn width(pattern: &Ast, counts: &dyn Fn(&Ast) -> bool) -> u32 {
    let sum =
        |parts: &[Ast]| parts.iter().map(|part| width(part, counts)).fold(0, u32::saturating_add);
    match pattern {
        Ast::Concat(concat) => sum(&concat.asts),
        Ast::Alternation(alternation) => sum(&alternation.asts),
        Ast::Group(group) => width(&group.ast, counts),
        Ast::Repetition(repetition) => {
            let copies = match repetition.op.kind {
                RepetitionKind::Range(
                    RepetitionRange::Exactly(most)
                    | RepetitionRange::AtLeast(most)
                    | RepetitionRange::Bounded(_, most),
                ) => most.max(1),
                _ => 1,
            };
            width(&repetition.ast, counts).saturating_mul(copies)
        }
        part => u32::from(counts(part)),
    }
}
