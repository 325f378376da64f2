//! Reads the fields of a JSON object. Values are not parsed: each one is the text in the object.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde_json::error::Category;
use serde_json::value::RawValue;

use super::error::Problem;

/// A field of a JSON object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field<'a> {
    pub name: Cow<'a, str>,
    /// Valid JSON without surrounding white space.
    pub value: &'a str,
}

/// The number of fields for which space is allocated at once. Most events have fewer.
const FIELDS_USUAL: usize = 16;

/// Returns the fields of a JSON object in their order. If a name occurs several times, only its last field is returned.
pub(super) fn fields(json: &[u8]) -> Result<Vec<Field<'_>>, Problem> {
    // The whole text is checked at once, because that is faster than to check each value.
    let text =
        std::str::from_utf8(json).map_err(|error| Problem::InvalidJson(error.to_string()))?;
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let read = deserializer.deserialize_map(Fields);
    let mut fields =
        read.and_then(|fields| deserializer.end().map(|()| fields)).map_err(|error| {
            match error.classify() {
                // The message could contain a part of the data.
                Category::Data => Problem::NotAnObject,
                _ => Problem::InvalidJson(error.to_string()),
            }
        })?;
    keep_last_of_each_name(&mut fields);
    Ok(fields)
}

fn keep_last_of_each_name(fields: &mut Vec<Field<'_>>) {
    let is_unique = |at: usize| fields[..at].iter().all(|earlier| earlier.name != fields[at].name);
    // For few fields, comparisons are faster than a set.
    if fields.len() <= FIELDS_USUAL && (0..fields.len()).all(is_unique) {
        return;
    }
    let mut later_names = HashSet::with_capacity(fields.len());
    let from_end = fields.iter().rev().map(|field| later_names.insert(&*field.name));
    let is_last: Vec<bool> = from_end.collect();
    drop(later_names);
    let mut is_last = is_last.into_iter().rev();
    fields.retain(|_field| is_last.next().unwrap_or(true));
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Vec<Field<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::with_capacity(FIELDS_USUAL);
        while let Some(name) = entries.next_key_seed(Name)? {
            let value: &'de RawValue = entries.next_value()?;
            fields.push(Field { name, value: value.get() });
        }
        Ok(fields)
    }
}

/// Reads a name. It is copied only if it contains escapes.
struct Name;

impl<'de> DeserializeSeed<'de> for Name {
    type Value = Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for Name {
    type Value = Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok(Cow::Owned(name.to_owned()))
    }

    fn visit_borrowed_str<E: Error>(self, name: &'de str) -> Result<Self::Value, E> {
        Ok(Cow::Borrowed(name))
    }
}

/// The type of a JSON value, for messages.
pub(super) fn kind(value: &str) -> &'static str {
    match value.as_bytes().first() {
        Some(b'"') => "a string",
        Some(b'{') => "an object",
        Some(b'[') => "a list",
        Some(b't' | b'f') => "a bool",
        Some(b'n') => "null",
        _ => "a number",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Vec<(String, &str)> {
        let fields = fields(json.as_bytes()).unwrap_or_else(|error| panic!("{json}: {error}"));
        fields.into_iter().map(|field| (field.name.into_owned(), field.value)).collect()
    }

    #[test]
    fn values_keep_their_text() {
        let json = " { \"a\" : 1.50 , \"b\":{\"c\": [1e400, \"\\ud800\"] }, \"\\u0064\\n\":null}\n";
        let expected = [("a", "1.50"), ("b", "{\"c\": [1e400, \"\\ud800\"] }"), ("d\n", "null")];
        assert_eq!(read(json), expected.map(|(name, value)| (name.to_owned(), value)));
        assert!(read("{}").is_empty());
    }

    #[test]
    fn last_of_repeated_fields_counts() {
        assert_eq!(
            read(r#"{"a": 1, "b": 2, "a": 3}"#),
            [("b".to_owned(), "2"), ("a".to_owned(), "3")]
        );
        let many: Vec<String> =
            (0..100).map(|number| format!("\"f{}\": {number}", number % 60)).collect();
        let json = format!("{{{}}}", many.join(","));
        let found = read(&json);
        assert_eq!(found.len(), 60);
        assert_eq!(found[0], ("f40".to_owned(), "40"));
        assert_eq!(found[59], ("f39".to_owned(), "99"));
    }

    #[test]
    fn other_data_is_refused_without_its_contents() {
        for json in ["[1]", "\"secret\"", "7", "null"] {
            assert_eq!(fields(json.as_bytes()), Err(Problem::NotAnObject), "{json}");
        }
        for json in ["", "secret", "{\"a\": secret}", "{\"a\": 1} {", "{\"a\": 1", "{\"a\": 01}"] {
            let Err(Problem::InvalidJson(why)) = fields(json.as_bytes()) else {
                panic!("{json} is accepted")
            };
            assert!(!why.contains("secret"), "{why}");
        }
        assert!(matches!(fields(b"{\"\xff\": 1}"), Err(Problem::InvalidJson(_))));
    }
}
