//! The keywords and formats of JSON Schema that validation checks, and those that it ignores.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use jsonschema::{Draft, Validator};
use serde_json::{Map, Value, json};

/// The formats that the library checks in every draft.
const FORMATS: [&str; 8] =
    ["date", "date-time", "email", "hostname", "ipv4", "ipv6", "time", "uri"];

/// The formats that the library ignores in the drafts before their introduction. Generators write them there too.
const LATER_FORMATS: [&str; 8] = [
    "duration",
    "iri",
    "iri-reference",
    "json-pointer",
    "relative-json-pointer",
    "uri-reference",
    "uri-template",
    "uuid",
];

/// The keywords that are not meant to check anything.
const ANNOTATIONS: [&str; 12] = [
    "$comment",
    "$defs",
    "$id",
    "$schema",
    "default",
    "definitions",
    "deprecated",
    "description",
    "examples",
    "readOnly",
    "title",
    "writeOnly",
];

/// The keywords that check only values of one type.
const KEYWORDS_OF_TYPES: [(&str, &[&str]); 4] = [
    ("array", &["contains", "items", "maxItems", "minItems", "prefixItems", "uniqueItems"]),
    ("number", &["exclusiveMaximum", "exclusiveMinimum", "maximum", "minimum", "multipleOf"]),
    (
        "object",
        &["additionalProperties", "maxProperties", "minProperties", "properties", "required"],
    ),
    ("string", &["maxLength", "minLength", "pattern"]),
];

/// A validator of the newest draft for each of [`LATER_FORMATS`].
static LATER_VALIDATORS: LazyLock<[Validator; 8]> = LazyLock::new(|| {
    LATER_FORMATS.map(|format| {
        let options = jsonschema::options().offline().should_validate_formats(true);
        options.build(&json!({ "format": format })).expect("the schema has one known keyword")
    })
});

/// The checks of formats that a draft may lack, by name.
pub(super) fn later_formats(
    draft: Draft,
) -> impl Iterator<Item = (&'static str, impl Fn(&str) -> bool + Send + Sync + 'static)> {
    let lacking = LATER_FORMATS.into_iter().enumerate().filter(move |_| draft <= Draft::Draft7);
    lacking.map(|(index, name)| {
        (name, move |text: &str| LATER_VALIDATORS[index].is_valid(&Value::from(text)))
    })
}

/// Adds the keywords and the format of one subschema that have no effect. Names with `x-` are extensions by convention.
pub(super) fn find_ignored(
    draft: Draft,
    schema: &Map<String, Value>,
    found: &mut BTreeSet<String>,
) {
    let only_reference = draft <= Draft::Draft7 && schema.contains_key("$ref");
    for (keyword, value) in schema {
        let keyword = keyword.as_str();
        if ANNOTATIONS.contains(&keyword) || keyword.starts_with("x-") {
            continue;
        }
        if !draft.is_known_keyword(keyword) {
            found.insert(format!("{keyword:.64}"));
        } else if only_reference && keyword != "$ref" {
            found.insert(format!("{keyword} beside $ref"));
        } else if let ("format", Some(name)) = (keyword, value.as_str())
            && !FORMATS.contains(&name)
            && !LATER_FORMATS.contains(&name)
        {
            found.insert(format!("format: {name:.64}"));
        } else if let Some(why) = without_effect(draft, keyword, schema) {
            found.insert(format!("{keyword}{why}"));
        }
    }
}

/// Why a known keyword checks nothing in a subschema, as the end of a phrase that begins with the keyword.
fn without_effect(draft: Draft, keyword: &str, schema: &Map<String, Value>) -> Option<String> {
    let why = match keyword {
        "then" | "else" if !schema.contains_key("if") => " without if",
        "additionalItems" if !schema.get("items").is_some_and(Value::is_array) => {
            " without a list in items"
        }
        "contentEncoding" | "contentMediaType" | "contentSchema" if draft > Draft::Draft7 => "",
        _ => {
            let own = schema.get("type")?.as_str()?;
            let (checked, _) = KEYWORDS_OF_TYPES.iter().find(|(_, all)| all.contains(&keyword))?;
            let fits = own == *checked || (own, *checked) == ("integer", "number");
            return (!fits).then(|| format!(" beside type: {own:.16}"));
        }
    };
    Some(why.to_owned())
}
