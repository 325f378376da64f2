//! Checks that the charts match the workspace, the API types and the metrics.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::resources::check;

fn charts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts")
}

fn read(path: &Path) -> Value {
    let text =
        std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn charts_have_the_workspace_version() {
    for chart in ["reckon", "reckon-crds"] {
        let description = read(&charts().join(chart).join("Chart.yaml"));
        assert_eq!(description["name"], chart);
        assert_eq!(description["version"], env!("CARGO_PKG_VERSION"), "version of {chart}");
        assert_eq!(description["appVersion"], env!("CARGO_PKG_VERSION"), "appVersion of {chart}");
    }
}

#[test]
fn charts_accept_the_oldest_tested_kubernetes() {
    let module = std::fs::read_to_string(charts().join("../e2e/oldest/go.mod")).unwrap();
    let (_, version) = module.split_once("k8s.io/kubernetes v1.").unwrap();
    let (minor, _) = version.split_once('.').unwrap();
    for chart in ["reckon", "reckon-crds"] {
        let description = read(&charts().join(chart).join("Chart.yaml"));
        let required = description["kubeVersion"].as_str().expect("a version");
        let required = required.trim_start_matches(">=1.").trim_end_matches(".0-0");
        let [required, tested] =
            [required, minor].map(|minor| minor.parse::<u32>().expect("a minor"));
        assert!(required <= tested, "{chart} requires 1.{required}");
    }
}

#[test]
fn default_images_have_the_chart_version() {
    let values = read(&charts().join("reckon/values.yaml"));
    for (image, repository) in [("image", "reckon.dev/operator"), ("nodeImage", "reckon.dev/node")]
    {
        assert_eq!(values[image]["repository"], repository);
        assert_eq!(values[image]["tag"], "", "an empty tag means the chart's appVersion");
    }
}

#[test]
fn every_value_is_in_the_schema() {
    let values = read(&charts().join("reckon/values.yaml"));
    let schema = read(&charts().join("reckon/values.schema.json"));
    assert_eq!(schema["additionalProperties"], false, "a misspelt value is an error");
    for name in values.as_object().unwrap().keys() {
        assert!(schema["properties"].get(name).is_some(), "`{name}` is not in the schema");
    }
}

/// Helm passes the value that a parent chart names as the `condition` of a dependency on to the dependency.
#[test]
fn charts_accept_the_condition_of_a_dependency() {
    for chart in ["reckon", "reckon-crds"] {
        let schema = read(&charts().join(chart).join("values.schema.json"));
        assert_eq!(schema["properties"]["enabled"]["type"], "boolean", "{chart}");
    }
}

#[test]
fn chart_examples_are_valid_resources() {
    let mut kinds = Vec::new();
    for entry in std::fs::read_dir(charts().join("reckon/examples")).unwrap() {
        let path = entry.unwrap().path();
        kinds.push(check(&path.display().to_string(), read(&path)));
    }
    let count = |kind: &str| kinds.iter().filter(|other| *other == kind).count();
    assert!(count("EventStore") >= 2, "one for a single node, one for a replicated store");
    assert!(count("Subscription") >= 2, "one with a sink, one for consumers that connect");
}

#[test]
fn operator_role_has_no_wildcards() {
    let templates = charts().join("reckon/templates");
    for entry in std::fs::read_dir(&templates).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        for line in text.lines() {
            let line = line.trim();
            let grants =
                ["verbs:", "resources:", "apiGroups:"].iter().any(|key| line.contains(key));
            assert!(!(grants && line.contains('*')), "{}: {line}", path.display());
        }
    }
}

/// The names of metrics in a text, without the suffixes of histograms.
fn metrics_in(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let names = words.filter(|word| word.starts_with("reckon_"));
    let suffixes = ["_bucket", "_count", "_sum"];
    let plain = |name: &str| {
        let stripped = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix));
        stripped.unwrap_or(name).to_owned()
    };
    names.map(plain).collect()
}

#[test]
fn alerts_and_dashboard_use_existing_metrics() {
    let of_nodes = std::fs::read_to_string(charts().join("../node/docs/metrics.md")).unwrap();
    let of_operator = charts().join("../operator/src/metrics.rs");
    let of_operator = std::fs::read_to_string(of_operator).unwrap();
    for file in ["alerts.yaml", "dashboard.json"] {
        let text = std::fs::read_to_string(charts().join("reckon/files").join(file)).unwrap();
        let names = metrics_in(&text);
        assert!(names.len() > 10, "{file} uses only {} metrics", names.len());
        for name in names {
            let known = match name.strip_prefix("reckon_operator_") {
                Some(name) => of_operator.contains(&format!("\"{name}\"")),
                None => of_nodes.contains(&format!("| `{name}` |")),
            };
            assert!(known, "{file} uses {name}, which does not exist");
        }
    }
}

#[test]
fn every_alert_has_a_runbook() {
    let alerts = read(&charts().join("reckon/files/alerts.yaml"));
    let rules = alerts["groups"][0]["rules"].as_array().unwrap();
    let page = std::fs::read_to_string(charts().join("../operator/docs/conditions.md")).unwrap();
    for rule in rules {
        let name = rule["alert"].as_str().unwrap();
        for annotation in ["summary", "runbook"] {
            let text = rule["annotations"][annotation].as_str().unwrap_or_default();
            assert!(text.len() > 20, "{name} has no {annotation}");
        }
        let severity = rule["labels"]["severity"].as_str().unwrap_or_default();
        assert!(["critical", "warning", "info"].contains(&severity), "{name}: {severity}");
        assert!(page.contains(&format!("| `{name}` |")), "conditions.md does not describe {name}");
    }
}

#[test]
fn every_condition_reason_is_documented() {
    let verdicts = charts().join("../operator/src/store/plan/verdict.rs");
    let verdicts = std::fs::read_to_string(verdicts).unwrap();
    let page = std::fs::read_to_string(charts().join("../operator/docs/conditions.md")).unwrap();
    let reasons = verdicts.lines().filter_map(|line| {
        let (_, reason) = line.trim().strip_prefix("pub const ")?.split_once(": &str = \"")?;
        reason.strip_suffix("\";")
    });
    let reasons: Vec<&str> = reasons.collect();
    assert!(reasons.len() > 15, "{reasons:?}");
    for reason in reasons {
        assert!(page.contains(&format!("\n| `{reason}` |")), "conditions.md lacks {reason}");
    }
}
