//! Converts the requests, answers and refusals of the service `Schemas`.

use prost::Message as _;
use reckon_api::{Reason, v1};
use reckon_data::schemas::{DefinitionError, Rejected, Violation};
use reckon_engine::engine::schemas::{Enforcement, SchemaRefusal, SchemaType, Schemas};
use tonic::Status;

pub use super::append::example_record;
use super::append::{EVENT_TYPE, check_not_system};
use super::filter::filter_status;
use super::refusal::{check_name, invalid_field, shortened};

/// Checks the name of an event type that can have a schema.
pub fn check_event_type(event_type: &str) -> Result<(), Status> {
    let field = || "event_type".to_owned();
    check_name(field, event_type, EVENT_TYPE)?;
    check_not_system(field, event_type)
}

/// Converts an enforcement that must be set.
pub fn enforcement(number: i32) -> Result<Enforcement, Status> {
    match v1::Enforcement::try_from(number) {
        Ok(v1::Enforcement::None) => Ok(Enforcement::None),
        Ok(v1::Enforcement::Warn) => Ok(Enforcement::Warn),
        Ok(v1::Enforcement::Reject) => Ok(Enforcement::Reject),
        Ok(v1::Enforcement::Unspecified) | Err(_) => {
            let what = "is not valid: 1 is none, 2 is warn, 3 is reject";
            Err(invalid_field("enforcement", &number.to_string(), what))
        }
    }
}

pub fn enforcement_number(enforcement: Enforcement) -> i32 {
    i32::from(match enforcement {
        Enforcement::None => v1::Enforcement::None,
        Enforcement::Warn => v1::Enforcement::Warn,
        Enforcement::Reject => v1::Enforcement::Reject,
    })
}

/// Returns the versions of an event type. Refuses the request if it has none.
pub fn require_type<'a>(schemas: &'a Schemas, event_type: &str) -> Result<&'a SchemaType, Status> {
    check_event_type(event_type)?;
    schemas.get(event_type).ok_or_else(|| {
        schema_refusal(&SchemaRefusal::NotFound { event_type: event_type.to_owned() })
    })
}

/// Returns one version of an event type, by default the current one.
pub fn find_version(
    schemas: &Schemas,
    event_type: String,
    version: Option<u32>,
) -> Result<v1::Schema, Status> {
    let schema = require_type(schemas, &event_type)?;
    let current = schema.current();
    let version = version.unwrap_or(current);
    let Some(found) = schema.versions.get(&version) else {
        let name = shortened(&event_type);
        return Err(Reason::SchemaNotFound.status(
            format!(
                "version {version} of {name:?} is not registered; the current one is {current}"
            ),
            [("event_type", event_type), ("version", version.to_string())],
        ));
    };
    let definition = v1::SchemaDefinition::decode(found.definition.clone())
        .map_err(|error| Reason::Internal.plain(format!("the schema cannot be read: {error}")))?;
    Ok(v1::Schema {
        event_type,
        version,
        definition: Some(definition),
        registered_at_us: found.registered_at_us,
        enforcement: enforcement_number(schema.enforcement),
    })
}

pub fn list(schemas: &Schemas) -> v1::ListSchemasResponse {
    let infos = schemas.types().map(|(event_type, schema)| v1::SchemaInfo {
        event_type: event_type.to_owned(),
        versions: schema.versions.keys().copied().collect(),
        enforcement: enforcement_number(schema.enforcement),
        registered_at_us: schema
            .versions
            .last_key_value()
            .map_or(0, |(_, current)| current.registered_at_us),
    });
    v1::ListSchemasResponse { schemas: infos.collect() }
}

/// Converts a refusal of the engine.
pub fn schema_refusal(refusal: &SchemaRefusal) -> Status {
    match refusal {
        SchemaRefusal::NotFound { event_type } => Reason::SchemaNotFound
            .status(format!("{refusal}; register one first"), [("event_type", event_type.clone())]),
        SchemaRefusal::Exists { event_type, version } => Reason::SchemaExists.status(
            format!("{refusal}; register the change as a higher version"),
            [("event_type", event_type.clone()), ("version", version.to_string())],
        ),
        SchemaRefusal::InvalidVersion { event_type, version, current } => {
            Reason::InvalidSchemaVersion.status(
                refusal.to_string(),
                [
                    ("event_type", event_type.clone()),
                    ("version", version.to_string()),
                    ("current", current.to_string()),
                ],
            )
        }
        SchemaRefusal::Limit { limit, value, maximum } => limit_status(
            format!("{refusal}; unregister unused schemas"),
            "definition",
            limit,
            *value,
            *maximum,
        ),
    }
}

/// The refusal of a definition that cannot be registered.
pub fn definition_refusal(error: DefinitionError) -> Status {
    let message = error.to_string();
    match error {
        DefinitionError::Invalid { field, value, .. } => {
            Reason::InvalidArgument.status(message, [("field", field.to_owned()), ("value", value)])
        }
        DefinitionError::Limit { field, limit, value, maximum } => {
            limit_status(message, field, limit, value, maximum)
        }
        DefinitionError::Expression(error) => filter_status(error),
        DefinitionError::Thread(_) => Reason::TooManyRequests.plain(message),
    }
}

/// The refusal of an event that violates its schema. `field` is the event's path in the request.
pub fn violation_status(field: &str, rejected: &Rejected) -> Status {
    let Rejected { event_type, schema_version, violation: Violation { path, message }, .. } =
        rejected;
    let name = shortened(event_type);
    let at = if path.is_empty() { String::new() } else { format!(" at {path:?}") };
    Reason::SchemaViolation.status(
        format!("{field} is not a valid {name:?} of version {schema_version}{at}: {message}"),
        [
            ("field", field.to_owned()),
            ("path", path.clone()),
            ("event_type", event_type.clone()),
            ("version", schema_version.to_string()),
        ],
    )
}

fn limit_status(message: String, field: &str, limit: &str, value: usize, maximum: usize) -> Status {
    Reason::LimitExceeded.status(
        message,
        [
            ("field", field.to_owned()),
            ("limit", limit.to_owned()),
            ("value", value.to_string()),
            ("maximum", maximum.to_string()),
        ],
    )
}
