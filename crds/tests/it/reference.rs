//! Generates `operator/docs/resources.md` from the resource definitions.

use std::fs;

use reckon_crds::{EventStore, Subscription};
use serde_json::Value;

use crate::definition::version;

const INTRODUCTION: &str = "\
# Resources

<!-- Generated from crds/src: change the types, then run `UPDATE=1 cargo test -p reckon-crds`. -->

All fields of [`EventStore`](#eventstore) and [`Subscription`](#subscription), in `reckon.dev/v1alpha1`. You write `spec`,
and the operator writes `status`. `[]` marks the items of a list. A required field must be set if its parent is set.

[Run in production](production.md#change-a-running-store) has examples, [configuration](../../node/docs/configuration.md)
the settings for `spec.config`, and [conditions](conditions.md) the entries of `status.conditions`.
";

const KUBERNETES_API: &str = "https://kubernetes.io/docs/reference/generated/kubernetes-api/v1.36/";

/// The ends of the paths that have a type of Kubernetes, each with that type and its group.
const KUBERNETES_TYPES: [(&str, &str, &str); 6] = [
    ("status.conditions", "Condition", "meta"),
    ("networkPolicy.clients", "NetworkPolicyPeer", "networking-k8s-io"),
    ("networkPolicy.metrics", "NetworkPolicyPeer", "networking-k8s-io"),
    ("scheduling.affinity", "Affinity", "core"),
    ("scheduling.tolerations", "Toleration", "core"),
    ("scheduling.topologySpreadConstraints", "TopologySpreadConstraint", "core"),
];

/// The fields whose own fields only the reference of Kubernetes lists.
const UNLISTED_TYPES: [&str; 4] = ["affinity", "labelSelector", "namespaceSelector", "podSelector"];

/// The keywords of lower and upper limits, and their unit.
const RANGES: [(&str, &str, &str); 4] = [
    ("minimum", "maximum", ""),
    ("minLength", "maxLength", "length "),
    ("minItems", "maxItems", "items: "),
    ("minProperties", "maxProperties", "entries: "),
];

#[test]
fn reference_page_has_all_fields() {
    let mut lines = vec![INTRODUCTION.to_owned()];
    for (kind, version) in
        [("EventStore", version::<EventStore>()), ("Subscription", version::<Subscription>())]
    {
        let root = &version["schema"]["openAPIV3Schema"];
        lines.push(format!("## {kind}\n"));
        lines.extend(list_of_rules(root));
        for part in ["spec", "status"] {
            let schema = &root["properties"][part];
            lines.push(format!("### {kind} {part}\n"));
            lines.extend(list_of_rules(schema));
            lines.push(
                "| field | type | default | meaning | limits |\n|---|---|---|---|---|".into(),
            );
            add_rows(part, schema, &mut lines);
            lines.push(String::new());
        }
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../operator/docs/resources.md");
    let page = lines.join("\n");
    if std::env::var_os("UPDATE").is_some_and(|update| update == "1") {
        fs::write(path, &page).unwrap();
    }
    let is_current = fs::read_to_string(path).is_ok_and(|found| found == page);
    assert!(is_current, "{path} is stale: run this test again with UPDATE=1");
}

/// Adds a row for each field below `schema`.
fn add_rows(parent: &str, schema: &Value, rows: &mut Vec<String>) {
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if let Some(element) = schema.get(keyword) {
            add_rows(&format!("{parent}{suffix}"), element, rows);
        }
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{parent}.{name}");
        let default = match &field["default"] {
            Value::Null if list(&schema["required"]).any(|it| it == name) => "required".to_owned(),
            Value::Null => String::new(),
            value => code(value),
        };
        let cells =
            [format!("`{path}`"), type_name(field), default, meaning(&path, field), limits(field)];
        let cells = cells.map(|cell| cell.replace('\n', " ").replace('|', "\\|"));
        rows.push(format!("| {} |", cells.join(" | ")));
        if !UNLISTED_TYPES.contains(&name.as_str()) {
            add_rows(&path, field, rows);
        }
    }
}

fn meaning(path: &str, field: &Value) -> String {
    let link =
        KUBERNETES_TYPES.iter().find(|(part, ..)| path.contains(part)).map(|(_, name, group)| {
            format!("See [{name}]({KUBERNETES_API}#{}-v1-{group}).", name.to_lowercase())
        });
    let sentences: Vec<&str> =
        field["description"].as_str().into_iter().chain(link.as_deref()).collect();
    assert!(!sentences.is_empty(), "{path} has no description");
    sentences.join(" ")
}

fn type_name(field: &Value) -> String {
    match (field["type"].as_str(), field["format"].as_str()) {
        (Some("array"), _) => format!("list of {}", type_name(&field["items"])),
        (Some("object"), _) if field["additionalProperties"].is_object() => {
            format!("map of {}", type_name(&field["additionalProperties"]))
        }
        (Some("string"), Some(name)) | (Some(name), _) => name.to_owned(),
        (None, _) if field["pattern"].is_string() => "quantity".to_owned(),
        (None, _) => "any".to_owned(),
    }
}

fn limits(field: &Value) -> String {
    let values: Vec<String> = list(&field["enum"]).filter(|it| !it.is_null()).map(code).collect();
    let mut parts = vec![values.join(", ")];
    for (lower, upper, unit) in RANGES {
        parts.push(match (field[lower].as_f64(), field[upper].as_f64()) {
            (Some(lower), Some(upper)) => format!("{unit}{lower} to {upper}"),
            (Some(lower), None) => format!("{unit}at least {lower}"),
            (None, Some(upper)) => format!("{unit}at most {upper}"),
            (None, None) => continue,
        });
    }
    parts.extend(field.get("pattern").map(|pattern| format!("matches {}", code(pattern))));
    parts.extend(rules(field));
    let of_elements = field.get("items").or_else(|| field.get("additionalProperties")).map(limits);
    parts.extend(of_elements.filter(|it| !it.is_empty()).map(|it| format!("each: {it}")));
    parts.retain(|part| !part.is_empty());
    parts.join("; ")
}

/// The messages of the rules that the API server checks.
fn rules(field: &Value) -> impl Iterator<Item = String> {
    // Markdown would take `<name>` for HTML, and hide it.
    let escape = |message: &str| message.replace('<', "&lt;");
    list(&field["x-kubernetes-validations"])
        .map(move |rule| rule["message"].as_str().map_or_else(|| code(&rule["rule"]), escape))
}

fn list_of_rules(schema: &Value) -> Option<String> {
    let rules: Vec<String> = rules(schema).collect();
    (!rules.is_empty()).then(|| format!("The API server checks:\n\n- {}\n", rules.join("\n- ")))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn code(value: &Value) -> String {
    match value.as_str() {
        Some(text) if text.contains('`') => format!("`` {text} ``"),
        Some(text) if !text.is_empty() => format!("`{text}`"),
        _ => format!("`{value}`"),
    }
}
