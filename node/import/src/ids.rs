//! The ids of imported events. Each run derives the same ids, so a repeated import stores nothing twice.

use reckon_api::{event_id, foreign_event_id, v1};
use serde_json::value::RawValue;

use crate::findings::Finding;
use crate::row::Row;

/// The key in the metadata, and the start of the tag, with the id that an event had in its source.
const ORIGINAL_KEY: &str = "imported_id";
const ORIGINAL_TAG: &str = "imported_id:";

impl Row {
    /// Sets the id that the source has. One that is no UUID becomes its UUIDv5, as in causes, and stays visible. Set the
    /// metadata before.
    pub fn set_id(&mut self, id: &str) {
        self.event.event_id = event_id(id).to_string();
        if uuid::Uuid::try_parse(id).is_err() {
            self.keep_original_id(id);
        }
    }

    /// Sets the UUIDv5 of `name` as the id, and keeps `original` visible. Set the metadata before.
    pub fn set_qualified_id(&mut self, name: &str, original: &str) {
        self.event.event_id = foreign_event_id(name).to_string();
        self.keep_original_id(original);
    }

    /// Sets an id for an event that has none. `key` distinguishes the event from the others of its stream.
    pub fn derive_id(&mut self, key: impl std::fmt::Display) {
        let name = format!("{key}@{}", self.event.stream_id);
        self.event.event_id = foreign_event_id(&name).to_string();
        self.findings.push(Finding::MissingId);
    }

    fn keep_original_id(&mut self, id: &str) {
        match with_original_id(&self.event.metadata, id) {
            Some(metadata) => self.event.metadata = metadata.into(),
            None => self.event.tags.push(format!("{ORIGINAL_TAG}{id}")),
        }
        self.findings.push(Finding::ForeignId);
    }

    /// The id that the event gets if an earlier event has its own.
    pub(crate) fn replaced_id(&self) -> String {
        let v1::Event { event_id, stream_id, version, .. } = &self.event;
        match self.version() {
            Some(_) => replaced_id(event_id, stream_id, *version),
            None => foreign_event_id(&format!("{}@{stream_id}/{event_id}", self.place)).to_string(),
        }
    }

    pub(crate) fn replace_id(&mut self) {
        let replaced = self.replaced_id();
        let original = std::mem::replace(&mut self.event.event_id, replaced);
        self.event.tags.push(format!("{ORIGINAL_TAG}{}", event_id(&original)));
    }
}

/// The id of the event at a version of a stream, if an earlier event has its own id.
pub fn replaced_id(id: &str, stream_id: &str, version: u64) -> String {
    foreign_event_id(&format!("{version}@{stream_id}/{id}")).to_string()
}

/// The id that a stored event had before it was replaced, or else its own id.
pub fn id_before_replacement(event: &v1::Event) -> &str {
    event.tags.iter().find_map(|tag| replacement_of(tag)).unwrap_or(&event.event_id)
}

/// The replaced id that a tag contains.
pub(crate) fn replacement_of(tag: &str) -> Option<&str> {
    tag.strip_prefix(ORIGINAL_TAG).filter(|id| uuid::Uuid::try_parse(id).is_ok())
}

/// Extends the text of the metadata, so that its numbers stay exact. `None`: it is no object, or has the key.
fn with_original_id(metadata: &[u8], id: &str) -> Option<Vec<u8>> {
    let text = match metadata.trim_ascii() {
        b"" => b"{}",
        text => text,
    };
    let fields: std::collections::HashMap<String, &RawValue> = serde_json::from_slice(text).ok()?;
    if fields.contains_key(ORIGINAL_KEY) {
        return None;
    }
    let comma = if fields.is_empty() { "" } else { "," };
    let field = format!("{comma}\"{ORIGINAL_KEY}\":{}}}", serde_json::Value::from(id));
    Some([text.strip_suffix(b"}")?, field.as_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(id: &str, metadata: &'static str, expect_metadata: &str, expect_tags: &[&str]) {
        let mut row = Row::numbered(1, "a", 0, 1);
        row.event.metadata = metadata.into();
        row.set_id(id);
        assert_eq!(row.event.event_id, event_id(id).to_string());
        assert_eq!(row.event.metadata, expect_metadata);
        assert_eq!(row.event.tags, expect_tags);
    }

    #[test]
    fn original_id_stays_visible() {
        check("67E55044-10B1-426F-9247-BB680E5FE0C8", "", "", &[]);
        check("e\"7", "", r#"{"imported_id":"e\"7"}"#, &[]);
        check("7", r#"{"a": 1.10} "#, r#"{"a": 1.10,"imported_id":"7"}"#, &[]);
        check("7", "[1]", "[1]", &["imported_id:7"]);
        check("7", r#"{"imported_id":1}"#, r#"{"imported_id":1}"#, &["imported_id:7"]);
    }

    #[test]
    fn replaced_id_can_be_traced_back() {
        let mut row = Row::numbered(1, "a", 0, 1);
        let original = row.event.event_id.clone();
        row.replace_id();
        assert_ne!(row.event.event_id, original);
        assert_eq!(id_before_replacement(&row.event), original);
    }
}
