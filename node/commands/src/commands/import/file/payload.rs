//! Makes the data and the metadata of an event from the values of a record.

use std::collections::HashMap;

use reckon_import::Finding;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::fault::{Fault, quoted};
use super::record::{Cell, Dialect, Value};
use crate::event_json::is_json;

/// Data or metadata.
#[derive(Debug, Default)]
pub struct Payload {
    pub bytes: Vec<u8>,
    /// Empty: JSON.
    pub content_type: String,
    pub findings: Vec<Finding>,
}

impl Payload {
    pub fn new(content_type: String) -> Self {
        Self { content_type, ..Self::default() }
    }

    /// Takes the bytes from a value. `decodes` is the option `--decode`.
    pub fn read(&mut self, value: Value<'_>, dialect: Dialect, decodes: bool) -> Result<(), Fault> {
        let source = value.source();
        let is_declared_other = !self.content_type.is_empty() && !is_json(&self.content_type);
        self.bytes = source.into();
        if dialect == Dialect::Table {
            if let Some(bytes) = decode_bytea(source) {
                self.set_decoded(bytes);
                return Ok(());
            }
            if is_declared_other {
                return Ok(());
            }
            refuse_damaged_json(source)?;
            self.declare_unless_json("text/plain");
        }
        match source.starts_with('"').then(|| serde_json::from_str::<String>(source)) {
            Some(Ok(content)) if is_declared_other && dialect == Dialect::CloudEvent => {
                self.bytes = content.into();
            }
            Some(Ok(content)) => self.inspect_string(content, decodes),
            _ => {}
        }
        Ok(())
    }

    /// Reports or decodes a JSON string that contains JSON or a `bytea`.
    fn inspect_string(&mut self, content: String, decodes: bool) {
        let has_json =
            content.trim_start().starts_with(['{', '[']) && is_valid_json(content.as_bytes());
        let (bytes, finding) = match decode_bytea(&content) {
            Some(bytes) => (bytes, Finding::HexInString),
            None if has_json => (content.into(), Finding::JsonInString),
            None => return,
        };
        if decodes {
            self.set_decoded(bytes);
        } else {
            self.findings.push(finding);
        }
    }

    /// Sets a content type, if the file has none and the bytes are no JSON.
    pub fn declare_unless_json(&mut self, content_type: &str) {
        if self.content_type.is_empty() && !self.bytes.is_empty() && !is_valid_json(&self.bytes) {
            content_type.clone_into(&mut self.content_type);
            self.findings.push(Finding::DataNotJson);
        }
    }

    /// Adds cells to the JSON object. Its text is extended, so that its numbers stay exact.
    pub fn extend<'a>(&mut self, cells: impl Iterator<Item = &'a Cell<'a>>) -> Result<(), Fault> {
        let text = match self.bytes.trim_ascii() {
            b"" | b"null" => b"{}",
            text => text,
        };
        let keys: HashMap<String, &RawValue> = serde_json::from_slice(text).map_err(|_other| {
            Fault::Invalid(
                "the metadata is no JSON object, so it cannot take other columns".to_owned(),
            )
        })?;
        let mut object = text[..text.len() - 1].to_vec();
        for (index, Cell { name, value }) in cells.enumerate() {
            if keys.contains_key(name.as_ref()) {
                return Err(Fault::Invalid(format!(
                    "{} is a column, and also a key of the metadata",
                    quoted(name)
                )));
            }
            if index + keys.len() > 0 {
                object.push(b',');
            }
            serde_json::to_writer(&mut object, name).expect("a text can be written as JSON");
            object.push(b':');
            object.extend(value.json().as_bytes());
        }
        object.push(b'}');
        self.bytes = object;
        Ok(())
    }

    fn set_decoded(&mut self, bytes: Vec<u8>) {
        self.bytes = bytes;
        self.findings.push(Finding::DecodedData);
        self.declare_unless_json("application/octet-stream");
    }
}

pub fn is_valid_json(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

/// Refuses a cell that begins as a JSON object and is none. A spreadsheet may have cut it off.
fn refuse_damaged_json(text: &str) -> Result<(), Fault> {
    if !["{\"", "[{"].iter().any(|start| text.starts_with(start)) {
        return Ok(());
    }
    serde_json::from_str(text).map(|IgnoredAny| ()).map_err(|error| {
        Fault::Invalid(format!(
            "is damaged JSON: {error} of the value; other text that begins so needs a content type"
        ))
    })
}

/// Decodes the form `\x7b7d`, in which PostgreSQL prints a `bytea`.
fn decode_bytea(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair[0])? * 16 + digit(*pair.get(1)?)?).ok();
    text.strip_prefix(r"\x")?.as_bytes().chunks(2).map(byte).collect()
}
