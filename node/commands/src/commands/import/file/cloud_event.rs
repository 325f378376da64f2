//! The rules of CloudEvents 1.0 that the names of fields do not express.
//!
//! See <https://github.com/cloudevents/spec/blob/v1.0.2/cloudevents/formats/json-format.md>.

use std::borrow::Cow;

use reckon_import::Row;

use super::fault::{Fault, quoted};
use super::record::Record;

/// The extension in which Reckon's sink counts deliveries. It is not stored, so that a repeated delivery equals the first.
pub const ATTEMPT: &str = "reckonattempt";

/// Sets the id of an event, which is unique only within its source.
pub fn set_id(row: &mut Row, record: &Record<'_>, id: &str) -> Result<(), Fault> {
    if uuid::Uuid::try_parse(id).is_ok() {
        row.set_id(id);
    } else {
        // A source is a URI, which has no space.
        row.set_qualified_id(&format!("{} {id}", attribute(record, "source")?), id);
    }
    Ok(())
}

/// Refuses another version of the specification: it has other attributes for the data.
pub fn check_version(record: &Record<'_>) -> Result<(), Fault> {
    let version = attribute(record, "specversion")?;
    if version == "1.0" {
        return Ok(());
    }
    Err(Fault::Invalid(format!(
        "the CloudEvent has the `specversion` {}, but must have 1.0",
        quoted(&version)
    )))
}

fn attribute<'a>(record: &Record<'a>, name: &str) -> Result<Cow<'a, str>, Fault> {
    let value = record.find(name);
    let value = value.ok_or_else(|| Fault::Invalid(format!("a CloudEvent needs `{name}`")))?;
    value.text().map_err(|fault| fault.in_column(name))
}
