//! The calls of the service `Schemas`. All of them are safe to send twice.

use super::call::{calls, rpc};
use super::channel::NodeChannel;
use super::error::Error;
use super::{Client, MESSAGE_BYTES_MAX};
use crate::v1;
use crate::v1::schemas_client::SchemasClient;

calls! { service;
    /// Adds a version of an event type. The same definition again changes nothing.
    call_long register_schema = register(RegisterSchemaRequest) -> RegisterSchemaResponse;
    /// Removes all versions of an event type.
    call unregister_schema = unregister(UnregisterSchemaRequest) -> UnregisterSchemaResponse;
    /// Returns the current version of an event type.
    call schema_version = get_version(GetSchemaVersionRequest) -> GetSchemaVersionResponse;
    /// Validates an event without appending it.
    call_long validate_event = validate(ValidateEventRequest) -> ValidateEventResponse;
    /// Converts an event to the current version of its type, without appending it.
    call_long upcast_event = upcast(UpcastEventRequest) -> UpcastEventResponse;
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
        let answer = self.call(request, rpc!(service.set_enforcement));
        Ok(answer.await?.changed)
    }

    /// Returns one version of an event type, by default the current one.
    pub async fn schema(
        &self,
        event_type: &str,
        version: Option<u32>,
    ) -> Result<v1::Schema, Error> {
        let request = v1::GetSchemaRequest { event_type: event_type.to_owned(), version };
        let answer = self.call(request, rpc!(service.get));
        Ok(answer.await?.schema.unwrap_or_default())
    }

    /// Lists all event types that have a schema, ordered by name.
    pub async fn schemas(&self) -> Result<Vec<v1::SchemaInfo>, Error> {
        let answer = self.call(v1::ListSchemasRequest {}, rpc!(service.list));
        Ok(answer.await?.schemas)
    }
}

fn service(channel: NodeChannel) -> SchemasClient<NodeChannel> {
    SchemasClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}
