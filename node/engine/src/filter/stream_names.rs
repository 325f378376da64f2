//! Filters by stream name: those of listings, and the terms of an event filter that need only the name.

use regex::Regex;

use super::error::{FilterError, Limit};
use super::pattern::Pattern;
use super::regular_expression;
use crate::limits;

pub(super) const STREAM_ID: Limit =
    Limit { name: "stream_id_bytes_max", maximum: limits::STREAM_ID_BYTES_MAX };
const PATTERN: Limit =
    Limit { name: "stream_pattern_bytes_max", maximum: limits::STREAM_PATTERN_BYTES_MAX };
const REGEX: Limit = Limit { name: "regex_bytes_max", maximum: limits::REGEX_BYTES_MAX };

/// Selects the stream names that fulfil all criteria. The default has no criteria and selects every name.
#[derive(Debug, Clone, Default)]
pub struct StreamNameFilter {
    prefix: String,
    /// The text with which all selected names begin, from the prefix and the pattern together.
    literal_prefix: String,
    suffix: String,
    pattern: Option<Pattern>,
    regex: Option<Regex>,
}

impl StreamNameFilter {
    /// Compiles the criteria of a listing. An empty criterion selects every name. Errors name the fields `prefix`,
    /// `pattern`, `suffix` and `regex`.
    pub fn new(
        prefix: &str,
        pattern: &str,
        suffix: &str,
        regex: &str,
    ) -> Result<Self, FilterError> {
        check_affix("prefix", prefix)?;
        check_affix("suffix", suffix)?;
        let pattern =
            if pattern.is_empty() { None } else { Some(compile_pattern("pattern", pattern)?) };
        let regex = if regex.is_empty() { None } else { Some(compile_regex("regex", regex)?) };
        let by_pattern = pattern.as_ref().map_or_default(Pattern::literal_prefix);
        // Both must hold. If one continues the other, the longer one excludes more names. If they contradict each
        // other, `matches` selects no name.
        let literal_prefix =
            if by_pattern.len() > prefix.len() { by_pattern } else { prefix.to_owned() };
        Ok(Self {
            prefix: prefix.to_owned(),
            literal_prefix,
            suffix: suffix.to_owned(),
            pattern,
            regex,
        })
    }

    /// Whether the name fulfils all criteria.
    pub fn matches(&self, name: &str) -> bool {
        name.starts_with(&self.prefix)
            && name.ends_with(&self.suffix)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(name))
            && self.regex.as_ref().is_none_or(|regex| regex.is_match(name))
    }

    /// Whether the pattern of this filter matches every name that the pattern of the other one matches.
    pub fn pattern_covers(&self, other: &Self) -> bool {
        self.pattern.as_ref().zip(other.pattern.as_ref()).is_some_and(|(own, it)| own.covers(it))
    }

    /// The text with which all selected names begin. A listing needs to read only these names.
    pub fn literal_prefix(&self) -> &str {
        &self.literal_prefix
    }
}

/// Checks the length of a prefix or suffix. Nothing else needs a check: a prefix that no valid name can have selects
/// nothing.
pub(super) fn check_affix(field: &str, affix: &str) -> Result<(), FilterError> {
    STREAM_ID.check(field, affix.len(), "bytes")
}

pub(super) fn compile_pattern(field: &str, pattern: &str) -> Result<Pattern, FilterError> {
    PATTERN.check(field, pattern.len(), "bytes")?;
    Pattern::new(pattern)
        .map_err(|lone| FilterError::invalid_pattern(field, lone.offset, lone.to_string()))
}

pub(super) fn compile_regex(field: &str, pattern: &str) -> Result<Regex, FilterError> {
    REGEX.check(field, pattern.len(), "bytes")?;
    regular_expression::compile(pattern)
        .map(|compiled| compiled.regex)
        .map_err(|invalid| FilterError::invalid_pattern(field, invalid.offset, invalid.reason))
}

#[cfg(test)]
mod tests {
    use super::super::FilterErrorKind;
    use super::*;

    #[test]
    fn name_must_fulfil_all_criteria() {
        let filter = StreamNameFilter::new("orders-", "*-eu-*", "-v2", "[0-9]").unwrap();
        assert!(filter.matches("orders-7-eu-x-v2"));
        for name in ["orders-7-us-x-v2", "orders-a-eu-x-v", "a-orders-7-eu-x-v2", "orders-7-eu-x"] {
            assert!(!filter.matches(name), "{name}");
        }
        let nothing_asked = StreamNameFilter::new("", "", "", "").unwrap();
        assert!(nothing_asked.matches("") && nothing_asked.matches("a"));
        assert!(StreamNameFilter::default().matches("a"));
    }

    #[test]
    fn literal_prefix_combines_prefix_and_pattern() {
        for (prefix, pattern, literal) in [
            ("", "", ""),
            ("a", "", "a"),
            ("", "orders-*", "orders-"),
            ("or", "orders-*", "orders-"),
            ("orders-1", "orders-*", "orders-1"),
            ("", "*-eu", ""),
        ] {
            let filter = StreamNameFilter::new(prefix, pattern, "", "").unwrap();
            assert_eq!(filter.literal_prefix(), literal, "{prefix:?} {pattern:?}");
        }
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let long = "a".repeat(2_000);
        let limit =
            |limit, value, maximum| FilterErrorKind::LimitExceeded { limit, value, maximum };
        let offset = |offset| FilterErrorKind::InvalidPattern { offset };
        let table = [
            (["", r"a\", "", ""], "pattern", offset(1)),
            (["", "", "", "a("], "regex", offset(1)),
            ([&long, "", "", ""], "prefix", limit("stream_id_bytes_max", 2_000, 512)),
            (["", &long, "", ""], "pattern", limit("stream_pattern_bytes_max", 2_000, 1_024)),
            (["", "", &long, ""], "suffix", limit("stream_id_bytes_max", 2_000, 512)),
            (["", "", "", &long], "regex", limit("regex_bytes_max", 2_000, 1_024)),
        ];
        for ([prefix, pattern, suffix, regex], field, kind) in table {
            let error = StreamNameFilter::new(prefix, pattern, suffix, regex).unwrap_err();
            assert_eq!((error.field.as_str(), &error.kind), (field, &kind), "{error}");
            assert!(error.to_string().starts_with(field));
        }
    }
}
