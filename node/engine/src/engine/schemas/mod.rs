//! The registered schemas of event types.
//!
//! Apply validates no event and does not interpret definitions. The leader validates an append and stamps it with the
//! revision of the schemas that it used. Apply compares only this number.

mod command;
mod state;
#[cfg(test)]
mod tests;

pub use command::{Enforcement, SchemaCommand, SchemaOutcome, SchemaRefusal};
pub use state::{SchemaType, SchemaVersion, Schemas};

use super::{Engine, Outcome, ReadError, StateReader};

/// The number of event types with a schema. Apply enforces it, so it must never change.
pub const SCHEMA_TYPES_MAX: usize = 2_000;
/// The number of versions of one event type. Apply enforces it, so it must never change.
pub const SCHEMA_VERSIONS_MAX: usize = 100;
/// The size of all versions together. Apply enforces it, so it must never change.
pub const SCHEMAS_BYTES_MAX: usize = 4 << 20;

impl Engine {
    #[allow(clippy::unnecessary_wraps, reason = "has the same signature as the other commands")]
    pub(in crate::engine) fn apply_schema(
        &mut self,
        command: SchemaCommand,
    ) -> Result<Outcome, ReadError> {
        Ok(match self.state.schemas.apply(command, self.state.epoch_us) {
            Ok(outcome) => Outcome::Schema(outcome),
            Err(refusal) => Outcome::Refused(refusal.into()),
        })
    }
}

impl StateReader {
    /// The schemas at this moment. Later commands do not change the returned value.
    pub fn schemas(&self) -> Schemas {
        self.engine.read().schemas().clone()
    }
}
