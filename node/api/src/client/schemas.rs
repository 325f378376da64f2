//! The calls of the service `Schemas`. All of them are safe to send twice.

use super::Client;
use super::call::calls;
use super::error::Error;
use crate::v1;

calls! {
    /// Adds a version of an event type. The same definition again changes nothing.
    call_long register_schema(RegisterSchemaRequest) -> RegisterSchemaResponse;
    /// Removes all versions of an event type.
    call unregister_schema(UnregisterSchemaRequest) -> UnregisterSchemaResponse;
    /// Returns the current version of an event type.
    call schema_version(GetSchemaVersionRequest) -> GetSchemaVersionResponse;
    /// Validates an event without appending it.
    call_long validate_event(ValidateEventRequest) -> ValidateEventResponse;
    /// Converts an event to the current version of its type, without appending it.
    call_long upcast_event(UpcastEventRequest) -> UpcastEventResponse;
}

impl Client {
    /// Sets how appends of an event type are validated. Returns whether that was a change.
    pub async fn set_enforcement(
        &self,
        event_type: &str,
        enforcement: v1::Enforcement,
    ) -> Result<bool, Error> {
        let request = v1::SetEnforcementRequest {
            event_type: event_type.to_owned(),
            enforcement: enforcement.into(),
        };
        let answer = self.call(request);
        Ok(answer.await?.changed)
    }

    /// Returns one version of an event type, by default the current one.
    pub async fn schema(
        &self,
        event_type: &str,
        version: Option<u32>,
    ) -> Result<v1::Schema, Error> {
        let request = v1::GetSchemaRequest { event_type: event_type.to_owned(), version };
        let answer = self.call(request);
        Ok(answer.await?.schema.unwrap_or_default())
    }

    /// Lists all event types that have a schema, ordered by name.
    pub async fn schemas(&self) -> Result<Vec<v1::SchemaInfo>, Error> {
        let answer = self.call(v1::ListSchemasRequest {});
        Ok(answer.await?.schemas)
    }
}
