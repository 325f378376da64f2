//! The registered schemas of event types.
//!
//! Apply validates no event and does not interpret definitions. The leader validates an append and stamps it with the
//! revision of the schemas that it used. Apply compares only this number.

mod command;
mod state;
#[cfg(test)]
mod tests;

pub use command::{Enforcement, SchemaCommand, SchemaOutcome, SchemaRefusal};
pub use state::{SchemaType, SchemaVersion, Schemas, sha256};

use super::{Defined, DefinitionChange, Engine, Outcome, ReadError, StateReader};

/// The number of event types with a schema. Apply enforces it, so it must never change.
pub const SCHEMA_TYPES_MAX: usize = 2_000;
/// The number of versions of one event type. Apply enforces it, so it must never change.
pub const SCHEMA_VERSIONS_MAX: usize = 100;
/// The size of all versions together. Apply enforces it, so it must never change.
pub const SCHEMAS_BYTES_MAX: usize = 4 << 20;

impl Engine {
    pub(in crate::engine) fn apply_schema(
        &mut self,
        command: SchemaCommand,
    ) -> Result<Outcome, ReadError> {
        let event_type = command.event_type().to_owned();
        let before = self.state.schemas.get(&event_type).cloned();
        let outcome = match self.state.schemas.apply(command, self.state.epoch_us) {
            Ok(outcome) => outcome,
            Err(refusal) => return Ok(Outcome::Refused(refusal.into())),
        };
        let after = self.state.schemas.get(&event_type).cloned();
        if let Some((change, SchemaType { enforcement, mut versions })) = find_change(before, after)
            && let Some((version, SchemaVersion { definition, registered_at_us, .. })) =
                versions.pop_last()
        {
            let defined = Defined::Schema { event_type, version, enforcement, registered_at_us };
            self.write_definition_notice(change, &defined, &definition)?;
        }
        Ok(Outcome::Schema(outcome))
    }
}

impl StateReader {
    /// The schemas at this moment. Later commands do not change the returned value.
    pub fn schemas(&self) -> Schemas {
        self.engine.read().schemas().clone()
    }
}

/// The change of an event type, and the state that its notice shows. A new version counts as a creation.
fn find_change(
    before: Option<SchemaType>,
    after: Option<SchemaType>,
) -> Option<(DefinitionChange, SchemaType)> {
    match (before, after) {
        (before, None) => before.map(|before| (DefinitionChange::Deleted, before)),
        (Some(before), Some(after)) if before.current() == after.current() => {
            (before.enforcement != after.enforcement).then_some((DefinitionChange::Updated, after))
        }
        (_, Some(after)) => Some((DefinitionChange::Created, after)),
    }
}
