//! Aggregates events: folds their data into one state, adds up a field, or counts types and fields.
//!
//! Each aggregate takes one event after the other and has a limited size. This module does not depend on the store, the
//! network or the clock: `reckon-grpc-data` reads the events.
//!
//! Only the top level of an event's data is parsed. Values stay as the text that the event contains, and numbers are
//! added exactly.

#![deny(clippy::disallowed_methods)]

mod change;
mod comparison;
mod decimal;
mod error;
mod fold;
mod object;
mod statistics;
mod stream_set;
mod sum;
#[cfg(test)]
mod tests;

pub use comparison::have_same_values;
pub use decimal::{Decimal, Inexact};
pub use error::{FieldProblem, Problem};
pub use fold::Fold;
use object::Field;
use reckon_engine::event::{DEFAULT_CONTENT_TYPE, EventView, is_json, plain_json};
pub use statistics::{Counts, Statistics};
pub use stream_set::StreamSet;
pub use sum::Sum;

/// The bytes that a field counts in addition to its name and value: about the memory of its entry.
const FIELD_BYTES: usize = 100;

/// The result of aggregating some events.
pub trait Aggregate: Clone + Send + 'static {
    /// Adds an event. After an error the aggregate is incomplete and must not be used.
    fn add_event(&mut self, event: &EventView<'_>) -> Result<(), Problem>;

    /// About the memory that it uses.
    fn bytes(&self) -> usize;

    /// The only field of the data that it reads. `None`: it reads all fields.
    fn only_field(&self) -> Option<&str> {
        None
    }
}

/// Passes the fields of an event's data to `visit`. An event without data has no fields.
fn with_fields(
    event: &EventView<'_>,
    visit: impl FnOnce(Vec<Field<'_>>) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let content_type = event.data_content_type;
    if content_type != DEFAULT_CONTENT_TYPE && !is_json(content_type) {
        return Err(Problem::ContentType(content_type.to_owned()));
    }
    let json = plain_json(event.data);
    visit(if json.is_empty() { Vec::new() } else { object::fields(&json)? })
}
