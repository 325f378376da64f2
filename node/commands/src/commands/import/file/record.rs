//! A record of a file, before its columns have a meaning.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::fault::{Fault, quoted};

/// An object of JSON, or a row of a table.
#[derive(Debug)]
pub struct Record<'a> {
    pub dialect: Dialect,
    pub cells: Vec<Cell<'a>>,
}

/// Decides which columns have a field by default, and what happens to the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Json,
    CloudEvent,
    Table,
}

#[derive(Debug)]
pub struct Cell<'a> {
    pub name: Cow<'a, str>,
    pub value: Value<'a>,
}

#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    Null,
    /// Of a table.
    Text {
        text: &'a str,
        is_quoted: bool,
    },
    Json(&'a RawValue),
}

impl<'a> Record<'a> {
    pub fn parse_json(text: &'a str) -> Result<Self, serde_json::Error> {
        let mut record: Self = serde_json::from_str(text)?;
        if record.find("specversion").is_some() {
            record.dialect = Dialect::CloudEvent;
        }
        Ok(record)
    }

    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.cells.iter().map(|cell| cell.name.as_ref())
    }

    /// The value of the column with exactly this name, unless it is null.
    pub fn find(&self, name: &str) -> Option<Value<'a>> {
        let value = self.cells.iter().find(|cell| cell.name == name)?.value;
        (!value.is_null()).then_some(value)
    }
}

impl<'a> Value<'a> {
    pub const fn is_null(self) -> bool {
        matches!(self, Self::Null)
    }

    /// The value as the file has it.
    pub fn source(self) -> &'a str {
        match self {
            Self::Null => "",
            Self::Text { text, .. } => text,
            Self::Json(json) => json.get(),
        }
    }

    /// The content of a string, or the spelling of a number or a truth value.
    pub fn text(self) -> Result<Cow<'a, str>, Fault> {
        let source = self.source();
        match (self, source.as_bytes()) {
            (Self::Json(_), [b'{' | b'[', ..]) => Err(self.invalid("a text or a number")),
            (Self::Json(_), [b'"', ..]) if source.contains('\\') => serde_json::from_str(source)
                .map(Cow::Owned)
                .map_err(|error| Fault::Invalid(format!("is no valid text: {error}"))),
            (Self::Json(_), [b'"', ..]) => Ok(source[1..source.len() - 1].into()),
            _ => Ok(source.into()),
        }
    }

    /// The value as JSON. The text of a table is a string.
    pub fn json(self) -> Cow<'a, str> {
        match self {
            Self::Null => "null".into(),
            Self::Text { text, .. } => serde_json::Value::from(text).to_string().into(),
            Self::Json(json) => json.get().into(),
        }
    }

    pub fn invalid(self, expected: &str) -> Fault {
        Fault::Invalid(format!("is {}, but must be {expected}", quoted(self.source())))
    }
}

/// A key that is copied only if it has an escape.
#[derive(serde::Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

struct ObjectVisitor;

impl<'a> Visitor<'a> for ObjectVisitor {
    type Value = Record<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut object: M) -> Result<Record<'a>, M::Error> {
        let mut cells = Vec::new();
        while let Some((Key(name), json)) = object.next_entry::<_, Option<&RawValue>>()? {
            cells.push(Cell { name, value: json.map_or(Value::Null, Value::Json) });
        }
        Ok(Record { dialect: Dialect::Json, cells })
    }
}

impl<'a> Deserialize<'a> for Record<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor)
    }
}
