//! Merges the sources of the configuration: defaults, file, environment and flags.
//!
//! Every source is merged into a tree of JSON values that has the shape of the defaults. So each error names
//! the path of the value and its source. All errors are reported at once.

use std::fmt::{self, Write as _};
use std::io;

use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::environment::{PREFIX, is_foreign, variable_of};
use super::{Config, checks};

/// A known name is suggested for an unknown one if they differ by at most a third of the name's length in
/// single edits, or by at most this number.
const SUGGESTION_EDITS_MIN: usize = 2;

/// Why the configuration could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is missing, or the process has no permission to read it.
    #[error("the configuration file {file} cannot be read: {source}")]
    Unreadable {
        /// The file.
        file: String,
        /// The error of the system.
        source: io::Error,
    },
    /// The file is not valid YAML.
    #[error("the configuration file {file} is not valid YAML: {message}")]
    Syntax {
        /// The file.
        file: String,
        /// The error of the YAML parser, with its place in the file.
        message: String,
    },
    /// A `--set` without an equals sign.
    #[error("--set {text}: expected PATH=VALUE")]
    MalformedSet {
        /// The argument of the flag.
        text: String,
    },
    /// Invalid keys and values, all of them.
    #[error("the configuration is invalid:{}", list(.0))]
    Invalid(Vec<Problem>),
    /// The values cannot be written as YAML.
    #[error("the configuration cannot be written as YAML: {0}")]
    Dump(String),
}

fn list(problems: &[Problem]) -> String {
    let mut lines = String::new();
    for problem in problems {
        let _ = write!(lines, "\n  - {problem}");
    }
    lines
}

/// One error in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The path of the field, such as `raft.heartbeat_ms`, or the unknown name.
    pub field: String,
    /// The source of the value: a file, a variable or a flag. Empty if the error concerns several fields.
    pub origin: String,
    /// What is wrong, with the value and the limit.
    pub message: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { field, origin, message } = self;
        if origin.is_empty() || origin == field {
            write!(f, "{field}: {message}")
        } else {
            write!(f, "{field} ({origin}): {message}")
        }
    }
}

/// One value that a variable or a flag sets.
#[derive(Debug, Clone)]
pub(super) struct Override {
    /// The variable or flag.
    pub origin: String,
    /// The path of the leaf.
    pub path: String,
    /// The value as text.
    pub value: String,
}

/// The sources. Later fields override earlier ones.
#[derive(Debug, Clone, Default)]
pub(super) struct Layers {
    /// Name and text of the configuration file.
    pub file: Option<(String, String)>,
    /// Names and values of all environment variables of the process.
    pub environment: Vec<(String, String)>,
    /// The values that the flags set.
    pub flags: Vec<Override>,
}

impl Layers {
    /// Merges the sources into the defaults and checks the result.
    pub(super) fn merge(self) -> Result<Config, ConfigError> {
        let mut merge = Merge::new();
        if let Some((file, text)) = self.file {
            let yaml_1_2 = serde_saphyr::options! { strict_booleans: true };
            match serde_saphyr::from_str_with_options::<Option<Value>>(&text, yaml_1_2) {
                Ok(Some(value)) => merge.merge_section(value, "", &format!("in {file}")),
                Ok(None) => {}
                Err(error) => {
                    return Err(ConfigError::Syntax { file, message: error.to_string() });
                }
            }
        }
        merge.merge_environment(self.environment);
        for flag in &self.flags {
            merge.set(flag);
        }
        if !merge.problems.is_empty() {
            return Err(ConfigError::Invalid(merge.problems));
        }
        let mut config =
            Config::deserialize(&merge.tree).expect("`set_value` has deserialized every leaf");
        let problems = checks::check(&config, &merge.tree, &merge.origins);
        checks::fit_defaults(&mut config, &merge.origins);
        if problems.is_empty() { Ok(config) } else { Err(ConfigError::Invalid(problems)) }
    }
}

/// The settings whose default must not come from an unset variable in a template: the store would have no continuous
/// backup, other data or no security, or could not return to its previous version.
const NEVER_NULL: [&str; 4] =
    ["backup.continuous_url", "node.data_dir", "security.dir", "updates.hold_feature_level"];

struct Merge {
    defaults: Value,
    tree: Value,
    /// The paths of all leaves.
    leaves: Vec<String>,
    origins: Vec<(String, String)>,
    problems: Vec<Problem>,
}

impl Merge {
    fn new() -> Self {
        let defaults = default_tree();
        let leaves = leaves(&defaults);
        let (origins, problems) = (Vec::new(), Vec::new());
        Self { tree: defaults.clone(), defaults, leaves, origins, problems }
    }

    /// Merges a section of the file, found at `path`, into the tree. An empty section changes nothing.
    fn merge_section(&mut self, value: Value, path: &str, origin: &str) {
        let Some(known) = at(&self.defaults, path) else { return };
        let Value::Object(known) = known else {
            let word = value.as_str().filter(|_| known.is_boolean());
            let value = word.and_then(reckon_api::text::switch).map_or(value, Value::Bool);
            if !value.is_null() {
                self.set_value(path, value, origin);
            } else if NEVER_NULL.contains(&path) {
                self.add_problem(
                    path,
                    origin,
                    "has no value; set one, or remove the key".to_owned(),
                );
            }
            return;
        };
        let names: Vec<String> = known.keys().cloned().collect();
        let section = match value {
            Value::Null => return,
            Value::Object(section) => section,
            other => {
                let place = if path.is_empty() { "the file" } else { path };
                let message =
                    format!("expected a section with the keys {}, found {other}", names.join(", "));
                return self.add_problem(place, origin, message);
            }
        };
        for (name, value) in section {
            let inner = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            if names.contains(&name) {
                self.merge_section(value, &inner, origin);
            } else {
                let candidates = names.iter().map(String::as_str);
                let elsewhere =
                    || self.leaves.iter().find(|leaf| leaf.rsplit('.').next() == Some(&name));
                let hint = match nearest(&name, candidates) {
                    Some(near) => did_you_mean(near),
                    None => elsewhere().map_or_default(|leaf| did_you_mean(leaf)),
                };
                self.add_problem(&inner, origin, format!("unknown key{hint}"));
            }
        }
    }

    fn merge_environment(&mut self, mut environment: Vec<(String, String)>) {
        environment.sort();
        let variables: Vec<(String, String)> =
            self.leaves.iter().map(|path| (variable_of(path), path.clone())).collect();
        for (name, value) in environment {
            if !name.starts_with(PREFIX) {
                continue;
            }
            if let Some((_, path)) = variables.iter().find(|(variable, _)| *variable == name) {
                self.set(&Override { origin: name, path: path.clone(), value });
            } else if !is_foreign(&name, &value) {
                let known = variables.iter().map(|(variable, _)| variable.as_str());
                let hint = nearest(&name, known).map_or_default(did_you_mean);
                self.add_problem(&name, &name, format!("unknown variable{hint}"));
            }
        }
    }

    /// Sets one leaf from its text.
    fn set(&mut self, Override { origin, path, value }: &Override) {
        match at(&self.defaults, path) {
            Some(Value::Object(_)) => {
                self.add_problem(
                    path,
                    origin,
                    "is a section, not a value: set one of its values".to_owned(),
                );
            }
            Some(default) => {
                let value = from_text(value, default);
                self.set_value(path, value, origin);
            }
            None => {
                let hint = nearest(path, self.leaves.iter().map(String::as_str))
                    .map_or_default(did_you_mean);
                self.add_problem(path, origin, format!("unknown key{hint}"));
            }
        }
    }

    /// Sets one leaf if its field accepts the value.
    fn set_value(&mut self, path: &str, value: Value, origin: &str) {
        let mut alone = self.defaults.clone();
        *at_mut(&mut alone, path).expect("the path was found in the defaults") = value.clone();
        if let Err(error) = Config::deserialize(&alone) {
            return self.add_problem(path, origin, format!("invalid value {value}: {error}"));
        }
        *at_mut(&mut self.tree, path).expect("the tree has the shape of the defaults") = value;
        self.origins.retain(|(known, _)| known != path);
        self.origins.push((path.to_owned(), origin.to_owned()));
    }

    fn add_problem(&mut self, field: &str, origin: &str, message: String) {
        self.problems.push(Problem { field: field.to_owned(), origin: origin.to_owned(), message });
    }
}

/// The defaults as a tree. Every configuration has the same shape.
pub(super) fn default_tree() -> Value {
    serde_json::to_value(Config::default()).expect("a configuration is plain data")
}

/// The paths of all leaves, in the order of the tree.
pub(super) fn leaves(tree: &Value) -> Vec<String> {
    fn walk(section: &Map<String, Value>, path: &str, found: &mut Vec<String>) {
        for (name, value) in section {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            match value {
                Value::Object(section) => walk(section, &path, found),
                _ => found.push(path),
            }
        }
    }
    let mut found = Vec::new();
    walk(tree.as_object().expect("the tree is a section"), "", &mut found);
    found
}

/// The value at a path. The empty path is the whole tree.
pub(super) fn at<'a>(tree: &'a Value, path: &str) -> Option<&'a Value> {
    if path.is_empty() {
        return Some(tree);
    }
    path.split('.').try_fold(tree, |value, name| value.as_object()?.get(name))
}

fn at_mut<'a>(tree: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    path.split('.').try_fold(tree, |value, name| value.as_object_mut()?.get_mut(name))
}

/// Converts text to the JSON type of the default value. Text that cannot be converted stays a string;
/// deserializing the field then refuses it with a message of its own.
fn from_text(text: &str, default: &Value) -> Value {
    let as_text = || Value::String(text.to_owned());
    match default {
        Value::String(_) => as_text(),
        Value::Null => {
            if text.is_empty() {
                Value::Null
            } else {
                as_text()
            }
        }
        Value::Array(_) if text.trim_start().starts_with('[') => {
            serde_json::from_str(text).unwrap_or_else(|_| as_text())
        }
        Value::Array(_) => text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
            .map(|part| Value::String(part.to_owned()))
            .collect(),
        _ => serde_json::from_str(text.trim()).unwrap_or_else(|_| as_text()),
    }
}

/// The known name that is nearest to `name`, if it is near enough to be suggested.
fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    known
        .map(|candidate| (strsim::damerau_levenshtein(name, candidate), candidate))
        .filter(|(edits, _)| *edits <= SUGGESTION_EDITS_MIN.max(name.chars().count() / 3))
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, candidate)| candidate)
}

fn did_you_mean(name: &str) -> String {
    format!("; did you mean `{name}`?")
}
