//! The change that a value in an event makes to a field of the state.

use super::decimal::Decimal;
use super::error::{FieldProblem, Problem};
use super::object::{self, Field};

/// The name of the tag that adds a number.
pub(super) const SUM: &str = "$sum";
/// The name of the tag that replaces a value.
pub(super) const OVERWRITE: &str = "$overwrite";

/// A change of a field. Values are JSON texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change<'a> {
    /// From `{"$sum": value}`.
    Add(&'a str),
    /// From `{"$overwrite": value}`.
    Overwrite(&'a str),
    /// From any other value.
    Replace(&'a str),
}

impl<'a> Change<'a> {
    /// Converts a value. Only an object whose single field is a tag is tagged.
    pub fn of(value: &'a str) -> Self {
        // Other objects can be large, so they are not parsed. The name of a tag can also be written with escapes.
        let inner = value.strip_prefix('{').map(str::trim_start);
        let may_be_tagged =
            inner.is_some_and(|inner| inner.starts_with("\"$") || inner.starts_with("\"\\"));
        if !may_be_tagged {
            return Self::Replace(value);
        }
        match object::fields(value.as_bytes()).as_deref() {
            Ok([Field { name, value }]) if name == SUM => Self::Add(value),
            Ok([Field { name, value }]) if name == OVERWRITE => Self::Overwrite(value),
            _ => Self::Replace(value),
        }
    }

    /// The value without its tag.
    pub const fn value(self) -> &'a str {
        match self {
            Self::Add(value) | Self::Overwrite(value) | Self::Replace(value) => value,
        }
    }
}

/// Converts the value of a field to a number.
pub(super) fn number(name: &str, value: &str) -> Result<Decimal, Problem> {
    if !value.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
        return Err(FieldProblem::NotANumber(object::kind(value)).in_field(name));
    }
    Decimal::parse(value).map_err(|inexact| FieldProblem::InexactNumber(inexact).in_field(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_objects_with_single_tag_are_tagged() {
        for (value, expected) in [
            ("{\"$sum\": 5}", Change::Add("5")),
            ("{ \"\\u0024sum\" : \"a\" }", Change::Add("\"a\"")),
            ("{\"$overwrite\":{\"$sum\": 5}}", Change::Overwrite("{\"$sum\": 5}")),
            ("{\"$sum\": 5, \"b\": 1}", Change::Replace("{\"$sum\": 5, \"b\": 1}")),
            ("{\"$other\": 5}", Change::Replace("{\"$other\": 5}")),
            ("{}", Change::Replace("{}")),
            ("[{\"$sum\": 5}]", Change::Replace("[{\"$sum\": 5}]")),
            ("5", Change::Replace("5")),
        ] {
            assert_eq!(Change::of(value), expected, "{value}");
        }
    }
}
