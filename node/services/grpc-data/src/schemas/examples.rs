//! `Validate` and `Upcast`: apply the schemas to an event in the request. Both block.

use bytes::Bytes;
use reckon_api::v1;
use reckon_data::schemas::upcast::{Converted, UpcastError, convert};
use reckon_data::schemas::{Registry, Violation, unstored_event};
use reckon_engine::engine::schemas::Schemas;
use reckon_requests::wire::schema::{example_record, require_type};
use tonic::Status;

pub(super) fn validate(
    registry: &Registry,
    schemas: &Schemas,
    request: &v1::ValidateEventRequest,
) -> Result<v1::ValidateEventResponse, Status> {
    let record = example_record(&request.stream_id, request.event.as_ref())?;
    let event = record.events().next().expect("a record has an event");
    let schema = require_type(schemas, event.event_type)?;
    let violation = registry.validate(schema, record.stream_id(), &event).err();
    Ok(v1::ValidateEventResponse {
        violation: violation
            .map(|Violation { path, message }| v1::SchemaViolation { path, message }),
        schema_version: event.schema_version,
    })
}

pub(super) fn upcast(
    registry: &Registry,
    schemas: &Schemas,
    request: &v1::UpcastEventRequest,
) -> Result<v1::UpcastEventResponse, Status> {
    let record = example_record(&request.stream_id, request.event.as_ref())?;
    let event = record.events().next().expect("a record has an event");
    let given = unstored_event(record.stream_id(), &event);
    let upcasts = registry.upcasts(schemas, event.event_type);
    let mut failure = String::new();
    let mut result = Converted { event: given, error: None };
    match upcasts.map(|upcasts| convert(&result.event, &upcasts)) {
        None => {}
        Some(Ok(converted)) => result = converted,
        Some(Err(unconverted)) => {
            failure = match unconverted.error {
                UpcastError::Step { from_version, error } => {
                    format!("the step from version {from_version} {error}")
                }
                other => other.to_string(),
            };
        }
    }
    let Converted { event: converted, error: incomplete } = result;
    let view = converted.event();
    Ok(v1::UpcastEventResponse {
        data: Bytes::copy_from_slice(view.data),
        metadata: Bytes::copy_from_slice(view.metadata),
        schema_version: view.schema_version,
        failure,
        incomplete: incomplete.map_or_default(|error| error.to_string()),
    })
}
