//! Why a definition or an event is not valid.

use reckon_base::limits::{SCHEMA_COMPILED_BYTES_MAX, VIOLATION_BYTES_MAX};
use reckon_engine::filter::FilterError;

/// The field of a request that contains the JSON Schema.
pub(super) const JSON_SCHEMA: &str = "definition.json_schema";

/// Why a definition cannot be registered.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error("{field} is not valid at {value:?}: {what}")]
    Invalid { field: &'static str, value: String, what: String },
    #[error("{field} exceeds {limit}: it needs at least {value}, the maximum is {maximum}")]
    Limit { field: &'static str, limit: &'static str, value: usize, maximum: usize },
    #[error(transparent)]
    Expression(#[from] FilterError),
    #[error("no thread can be started to compile the schema: {0}")]
    Thread(#[from] std::io::Error),
}

/// Why an event is not valid. It can contain names of fields from the data, so it must not be logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The JSON Pointer of the field. Empty: the data or the event as a whole.
    pub path: String,
    pub message: String,
}

impl DefinitionError {
    /// An error in the part `value` of a JSON Schema.
    pub(super) fn in_schema(value: &str, what: &str) -> Self {
        Self::Invalid { field: JSON_SCHEMA, value: shorten(value), what: shorten(what) }
    }
}

impl Violation {
    pub(super) fn new(path: &str, message: &str) -> Self {
        Self { path: shorten(path), message: shorten(message) }
    }
}

pub(super) fn check_limit(
    field: &'static str,
    limit: &'static str,
    value: usize,
    maximum: usize,
) -> Result<(), DefinitionError> {
    if value > maximum {
        return Err(DefinitionError::Limit { field, limit, value, maximum });
    }
    Ok(())
}

pub(super) fn check_memory(field: &'static str, bytes: usize) -> Result<(), DefinitionError> {
    check_limit(field, "schema_compiled_bytes_max", bytes, SCHEMA_COMPILED_BYTES_MAX)
}

fn shorten(text: &str) -> String {
    if text.len() <= VIOLATION_BYTES_MAX {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(VIOLATION_BYTES_MAX)])
}
