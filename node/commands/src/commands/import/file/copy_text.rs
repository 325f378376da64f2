//! The text form of PostgreSQL's `COPY`, which doubles each backslash and escapes line breaks and tabs.
//!
//! See <https://www.postgresql.org/docs/current/sql-copy.html>, "Text Format".

use std::borrow::Cow;

use super::fault::Fault;
use super::payload::is_valid_json;

/// A null in a table.
pub const NULL: &str = r"\N";

/// What the backslashes of a valid record say about its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backslashes {
    Absent,
    /// `COPY` cannot have written them.
    Plain,
    /// The record is also valid in the text form of `COPY`, with other content.
    Ambiguous,
}

impl Backslashes {
    pub fn of_json(text: &str) -> Self {
        Self::of(text, is_copied_json)
    }

    pub fn of_cell(text: &str) -> Self {
        Self::of(text, |text| text == NULL || unescape(text).is_ok())
    }

    fn of(text: &str, may_be_copied: impl Fn(&str) -> bool) -> Self {
        if !text.contains('\\') {
            Self::Absent
        } else if may_be_copied(text) {
            Self::Ambiguous
        } else {
            Self::Plain
        }
    }
}

/// Whether the text is JSON in the text form of `COPY`.
pub fn is_copied_json(text: &str) -> bool {
    text.contains('\\') && unescape(text).is_ok_and(|json| is_valid_json(json.as_bytes()))
}

/// Removes the escapes that `COPY … TO` writes. Refuses all others.
pub fn unescape(text: &str) -> Result<Cow<'_, str>, Fault> {
    if !text.contains('\\') {
        return Ok(text.into());
    }
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        plain.push_str(before);
        plain.push(match after.as_bytes().first() {
            Some(b'\\') => '\\',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'v') => '\u{b}',
            _ => {
                return Err(Fault::Invalid(format!(
                    "the text form of COPY has no escape `\\{}`; check --format",
                    after.chars().take(1).flat_map(char::escape_debug).collect::<String>()
                )));
            }
        });
        rest = &after[1..];
    }
    plain.push_str(rest);
    Ok(plain.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_doubled_backslashes_are_ambiguous() {
        for (json, expect) in [
            (r#""a""#, Backslashes::Absent),
            (r#""one\\ntwo""#, Backslashes::Ambiguous),
            (r#""\\\\x7b""#, Backslashes::Ambiguous),
            (r#""one\ntwo \\n""#, Backslashes::Plain),
            (r#""\u00e9""#, Backslashes::Plain),
            (r#""\\x7b""#, Backslashes::Plain),
            (r#""C:\\Users""#, Backslashes::Plain),
        ] {
            assert_eq!(Backslashes::of_json(json), expect, "{json}");
        }
    }
}
