//! Compares two forms of an event by the values that an aggregate reads.

use reckon_engine::event::{EventView, plain_json};
use serde_json::Value;

/// Whether both have the same value in a top-level field, or in all fields. White space and the order of keys do not
/// count.
pub fn have_same_values(field: Option<&str>, one: &EventView<'_>, other: &EventView<'_>) -> bool {
    if one.data == other.data {
        return true;
    }
    match (parse(one).zip(parse(other)), field) {
        (Some((one, other)), Some(field)) => one.get(field) == other.get(field),
        (Some((one, other)), None) => one == other,
        (None, _) => false,
    }
}

/// An event without data has no fields.
fn parse(event: &EventView<'_>) -> Option<Value> {
    let json = plain_json(event.data);
    serde_json::from_slice(if json.is_empty() { b"{}" } else { &json }).ok()
}
