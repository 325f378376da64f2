//! The filters of `$all`: prefixes or a regular expression, for the name of the stream or for the event type.

use std::sync::Arc;

use quick_cache::sync::Cache;
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_kurrentdb_api as api;
use regex::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tonic::Status;

use crate::refusal::{invalid, missing};

/// A filter as a client has sent it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// `false`: it tests the event type.
    pub of_streams: bool,
    /// Used if there is no regular expression.
    pub prefixes: Vec<String>,
    pub regex: String,
}

/// A compiled filter.
#[derive(Debug, Clone)]
pub struct Matcher {
    filter: Filter,
    conditions: Conditions,
}

/// Regular expressions, each with whether it must match.
type Conditions = Arc<[(Regex, bool)]>;

/// Recently compiled expressions. The Python client sends one with every read of `$all`.
#[derive(Debug)]
pub struct Regexes(Cache<String, Conditions>);

impl Filter {
    pub fn of(given: &api::Filter) -> Result<Self, Status> {
        let (of_streams, api::Expression { regex, prefixes }) = match given.subject.clone() {
            Some(api::filter::Subject::Stream(expression)) => (true, expression),
            Some(api::filter::Subject::EventType(expression)) => (false, expression),
            None => return Err(missing("the expression of the filter")),
        };
        let lengths = prefixes.iter().map(String::len);
        for (what, size, maximum) in [
            ("bytes in its regular expression", regex.len(), limits::KURRENTDB_REGEX_BYTES_MAX),
            ("prefixes", prefixes.len(), limits::KURRENTDB_PREFIXES_MAX),
            ("bytes in a prefix", lengths.max().unwrap_or(0), limits::STREAM_ID_BYTES_MAX),
        ] {
            if size > maximum {
                let message = format!("the filter has {size} {what}, the maximum is {maximum}");
                return Err(Status::invalid_argument(message));
            }
        }
        // As in KurrentDB, an expression takes precedence, and an empty one matches everything.
        let prefixes = if regex.is_empty() { prefixes } else { Vec::new() };
        Ok(Self { of_streams, prefixes, regex })
    }

    /// The prefixes of all selected streams. Empty: any stream can be selected.
    pub fn stream_prefixes(&self) -> &[String] {
        if self.of_streams { &self.prefixes } else { &[] }
    }

    /// The filter in CEL.
    pub fn expression(&self) -> String {
        let name = if self.of_streams { "event.stream_id" } else { "event.event_type" };
        if !self.prefixes.is_empty() {
            let tests = self.prefixes.iter().map(|it| format!("{name}.startsWith({})", json!(it)));
            return tests.collect::<Vec<_>>().join(" || ");
        }
        let tests = without_look_ahead(&self.regex).into_iter().map(|(regex, must_match)| {
            format!("{}{name}.matches({})", if must_match { "" } else { "!" }, json!(regex))
        });
        tests.collect::<Vec<_>>().join(" && ")
    }
}

impl Default for Regexes {
    fn default() -> Self {
        Self(Cache::new(limits::KURRENTDB_REGEXES_CACHED))
    }
}

impl Regexes {
    pub async fn compile(&self, filter: Filter, offload: &Offload) -> Result<Matcher, Status> {
        let regex = filter.regex.clone();
        let compiling = async { offload.run(move || compile(&regex)).await };
        let conditions = self.0.get_or_insert_async(&filter.regex, compiling).await?;
        Ok(Matcher { filter, conditions })
    }
}

impl Matcher {
    pub fn matches(&self, stream_id: &str, event_type: &str) -> bool {
        self.matches_name(if self.filter.of_streams { stream_id } else { event_type })
    }

    /// Whether the filter can select an event of a metadata stream, or a tombstone.
    pub fn may_match_system_events(&self) -> bool {
        if !self.filter.of_streams {
            return self.matches_name(api::METADATA_TYPE) || self.matches_name(api::TOMBSTONE_TYPE);
        }
        let prefixes = &self.filter.prefixes;
        prefixes.is_empty() || prefixes.iter().any(|it| it.is_empty() || it.starts_with('$'))
    }

    fn matches_name(&self, name: &str) -> bool {
        match self.filter.prefixes.as_slice() {
            [] => self.conditions.iter().all(|(regex, must)| regex.is_match(name) == *must),
            prefixes => prefixes.iter().any(|prefix| name.starts_with(prefix)),
        }
    }
}

fn compile(pattern: &str) -> Result<Conditions, Status> {
    let compiled = without_look_ahead(pattern).into_iter().map(|(regex, must_match)| {
        let built =
            RegexBuilder::new(&regex).size_limit(limits::KURRENTDB_REGEX_PROGRAM_BYTES_MAX).build();
        built.map(|regex| (regex, must_match)).map_err(|error| {
            let error = error.to_string();
            let why = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            invalid("the regular expression", pattern, &format!("is not supported: {why}"))
        })
    });
    compiled.collect()
}

/// Splits `^(?!A)B` into `A`, which must not match at the start, and `B`, which must. Other look-arounds stay, so that
/// the compiler refuses them.
fn without_look_ahead(pattern: &str) -> Vec<(String, bool)> {
    let split = || {
        let (excluded, rest) =
            pattern.strip_prefix("^(?!").and_then(|it| split_outside(it, ')'))?;
        // In `^(?!A)B|C`, the look-ahead does not apply to `C`.
        split_outside(rest, '|').is_none().then_some((excluded, rest))
    };
    match split() {
        Some((excluded, "")) => vec![(format!("^(?:{excluded})"), false)],
        Some((excluded, rest)) => {
            vec![(format!("^(?:{excluded})"), false), (format!("^(?:{rest})"), true)]
        }
        None => vec![(pattern.to_owned(), true)],
    }
}

/// Splits a regular expression at the first `separator` outside of groups, classes and escapes.
fn split_outside(pattern: &str, separator: char) -> Option<(&str, &str)> {
    let (mut depth, mut is_in_class) = (0_u32, false);
    let mut characters = pattern.char_indices();
    while let Some((index, character)) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '[' | ']' => is_in_class = character == '[',
            _ if is_in_class => {}
            _ if character == separator && depth == 0 => {
                return Some((&pattern[..index], &pattern[index + 1..]));
            }
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leading_look_ahead_excludes_names() {
        let names = ["$metadata", "PersistentConfig1", "Result", "Results", "a)", "Order"];
        for (regex, expected) in [
            (r"^(?!(\$.+$|PersistentConfig\d+$|Result$))", "Results a) Order"),
            (r"^(?!\$|a[)])R.*s$", "Results"),
            (r"^(?!a\)|[PR$])", "Order"),
            (r"^[^\$].*t$", "Result"),
            ("", "$metadata PersistentConfig1 Result Results a) Order"),
        ] {
            let filter =
                Filter { of_streams: false, prefixes: Vec::new(), regex: regex.to_owned() };
            let matcher = Matcher { filter, conditions: compile(regex).unwrap() };
            let matching: Vec<_> =
                names.into_iter().filter(|it| matcher.matches_name(it)).collect();
            assert_eq!(matching.join(" "), expected, "{regex}");
        }
    }

    #[test]
    fn other_look_arounds_are_refused() {
        for regex in ["^(?!a)b|c", "a(?!b)", "(?<=a)b", r"(a)\1", "^(?!a"] {
            assert!(compile(regex).unwrap_err().message().contains("is not supported"), "{regex}");
        }
    }
}
