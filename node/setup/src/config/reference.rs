//! Generates the reference of the settings and their JSON Schema from the types.

use std::fmt::Write as _;

use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::Config;
use super::environment::variable_of;
use super::layers::{at, default_tree, leaves};

impl Config {
    /// The JSON Schema of the configuration file, draft 2020-12.
    pub fn json_schema() -> String {
        let mut schema = schema_tree();
        allow_empty_sections(&mut schema);
        serde_json::to_string_pretty(&schema).expect("a schema is plain data")
    }

    /// The reference of all settings, as Markdown.
    pub fn reference() -> String {
        let (schema, defaults) = (schema_tree(), default_tree());
        let mut text = String::from(PREAMBLE);
        let mut section = "";
        // The order of the tree depends on build options of `serde_json`; a generated file must not.
        let mut paths = leaves(&defaults);
        paths.sort_unstable();
        for path in &paths {
            let name = path.split('.').next().unwrap_or_default();
            if name != section {
                section = name;
                let about = property(&schema, name).map_or_default(description);
                let _ = write!(
                    text,
                    "\n## {name}\n\n{about}\n\n\
                     | setting | variable | default | limits | meaning |\n|---|---|---|---|---|\n"
                );
            }
            let leaf = property(&schema, path).unwrap_or(&Value::Null);
            let default = at(&defaults, path).map_or_default(format_default);
            let _ = writeln!(
                text,
                "| `{path}` | `{}` | {default} | {} | {} |",
                variable_of(path),
                limits(leaf),
                description(leaf).replace('|', "\\|")
            );
        }
        text
    }
}

const PREAMBLE: &str = "# Configuration of the store node\n\n\
    Generated from the types in `node/setup/src/config/mod.rs`; do not edit.\n\n\
    Settings come from four sources. Each overrides the ones before it:\n\n\
    1. the defaults below\n\
    2. the YAML file that `--config` names\n\
    3. environment variables\n\
    4. flags: `--set raft.heartbeat_ms=100`, or the short flags that `reckon-node run --help` lists\n\n\
    Unknown keys and variables are errors. A section that is absent, null or empty keeps its defaults.\n\
    A null is an error for `backup.continuous_url`, `node.data_dir`, `security.dir` and `updates.hold_feature_level`.\n\
    `--dump-config` prints the merged settings before any cap by the memory limit, `--print-config-schema` their JSON Schema.\n\n\
    The memory limit of a node is the limit of its container, or else the memory of the machine.\n";

/// The JSON Schema with all sections inlined, without references.
pub(super) fn schema_tree() -> Value {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().into_root_schema_for::<Config>().to_value()
}

/// The part of the schema that describes the section or leaf at `path`.
pub(super) fn property<'a>(schema: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(schema, |part, name| part.get("properties")?.get(name))
}

/// Allows null for every section: it means the defaults. The derived schema does not allow it.
fn allow_empty_sections(schema: &mut Value) {
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };
    for part in properties.values_mut() {
        if part.get("properties").is_some() {
            allow_empty_sections(part);
            part["type"] = json!(["object", "null"]);
        }
    }
}

fn description(schema: &Value) -> String {
    let text = schema.get("description").and_then(Value::as_str).unwrap_or_default();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn format_default(default: &Value) -> String {
    match default {
        Value::Null => "none".to_owned(),
        Value::String(text) if text.is_empty() => "empty".to_owned(),
        Value::String(text) => format!("`{text}`"),
        other => format!("`{other}`"),
    }
}

fn limits(schema: &Value) -> String {
    let limit = |key| schema.get(key).and_then(Value::as_u64);
    let range = |min: Option<u64>, max: Option<u64>, unit: &str| match (min, max) {
        (None, None) => None,
        (min, Some(max)) => Some(format!("{}–{max}{unit}", min.unwrap_or(0))),
        (Some(1), None) => Some("not empty".to_owned()),
        (Some(min), None) => Some(format!("at least {min}{unit}")),
    };
    if schema.get("type").and_then(Value::as_str) == Some("integer") {
        return range(limit("minimum"), limit("maximum"), "").unwrap_or_default();
    }
    range(limit("minLength"), limit("maxLength"), " characters").unwrap_or_default()
}
