//! Reads names, numbers, truth values and tags. The messages continue after the name of the column.

use reckon_api::text::switch;

use super::fault::{Fault, quoted};
use super::record::Value;

/// Reads the name of a stream, a type or an id. Padding would make it another name, so it must be in quotes.
pub fn parse_name(value: Value<'_>) -> Result<String, Fault> {
    if let Value::Text { text, is_quoted: false } = value
        && text.trim() != text
    {
        return Err(Fault::Refused {
            message: format!("is {}, with spaces at its start or end", quoted(text)),
            hint: "remove the spaces, or put the value in quotes if they belong to it",
        });
    }
    Ok(value.text()?.into_owned())
}

/// Reads a whole number, which may end in a point and zeros. A spreadsheet rounds a number that it writes with an
/// exponent, so that form is refused.
pub fn parse_whole<N: std::str::FromStr>(value: Value<'_>) -> Result<N, Fault> {
    let text = value.text()?;
    let (whole, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
    let number = whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit == b'0'));
    number.ok_or_else(|| value.invalid("a whole number in the range of its field"))
}

pub fn parse_flag(value: Value<'_>) -> Result<bool, Fault> {
    match value.text()?.trim() {
        "t" | "1" => Ok(true),
        "f" | "0" => Ok(false),
        word => switch(word).ok_or_else(|| value.invalid("true or false")),
    }
}

/// Reads a JSON array, an array as PostgreSQL prints it, or one tag. Null elements are left out.
pub fn parse_tags(value: Value<'_>) -> Result<Vec<String>, Fault> {
    let text =
        if value.source().starts_with('[') { value.source().into() } else { value.text()? };
    let tags = match text.trim() {
        array if array.starts_with('[') => serde_json::from_str(array).ok(),
        array if array.starts_with('{') => parse_array(array),
        list if list.contains([',', ';', '|']) => None,
        tag => Some(vec![Some(tag.to_owned())]),
    };
    let tags = tags.ok_or_else(|| value.invalid(r#"one tag, ["a","b"] or {a,b}"#))?;
    Ok(tags.into_iter().flatten().collect())
}

/// Reads an array with one dimension. See <https://www.postgresql.org/docs/current/arrays.html#ARRAYS-IO>.
fn parse_array(text: &str) -> Option<Vec<Option<String>>> {
    let mut rest = text.strip_prefix('{')?.strip_suffix('}')?.trim();
    let mut elements = Vec::new();
    while !rest.is_empty() {
        let (element, after) = if let Some(inner) = rest.strip_prefix('"') {
            let (element, after) = split_quoted(inner)?;
            (Some(element), after.trim_start())
        } else {
            let (word, after) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
            if word.contains(['{', '}', '"', '\\']) {
                return None;
            }
            (Some(word.trim().to_owned()).filter(|it| !it.eq_ignore_ascii_case("null")), after)
        };
        elements.push(element);
        rest = if after.is_empty() { after } else { after.strip_prefix(',')?.trim_start() };
    }
    Some(elements)
}

/// Returns the text up to the closing quote without its escapes, and the text after that quote.
fn split_quoted(text: &str) -> Option<(String, &str)> {
    let mut element = String::new();
    let mut letters = text.chars();
    loop {
        match letters.next()? {
            '"' => return Some((element, letters.as_str())),
            '\\' => element.push(letters.next()?),
            letter => element.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn cell(text: &str) -> Value<'_> {
        Value::Text { text, is_quoted: false }
    }

    #[test]
    fn whole_number_may_end_in_zeros() {
        for (text, expect) in [
            ("3", Some(3)),
            (" 1704067200000001.000000 ", Some(1_704_067_200_000_001)),
            ("3.5", None),
            ("1.70407E+15", None),
            ("1,000", None),
        ] {
            assert_eq!(parse_whole::<i64>(cell(text)).ok(), expect, "{text}");
        }
    }

    #[test]
    fn tags_have_three_forms() {
        for (text, expect) in [
            ("a:1", Some(&["a:1"][..])),
            (r#"["a", null, "b,c"]"#, Some(&["a", "b,c"])),
            ("{}", Some(&[])),
            (r#"{a,NULL,"NULL","b, \"c\" \\", d}"#, Some(&["a", "NULL", r#"b, "c" \"#, "d"])),
            ("a,b", None),
            ("{{a},{b}}", None),
            (r#"{"a":1}"#, None),
            (r#"{"a}"#, None),
            ("[1]", None),
        ] {
            let tags = parse_tags(cell(text)).ok();
            let tags: Option<Vec<_>> =
                tags.as_ref().map(|it| it.iter().map(String::as_str).collect());
            assert_eq!(tags.as_deref(), expect, "{text}");
        }
    }
}
