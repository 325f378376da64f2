//! `Register`, `Unregister` and `SetEnforcement` on the leader.

use prost::Message as _;
use reckon_api::v1;
use reckon_data::schemas::{
    Registry, check_new_definition, check_older_steps, describe_doubts, ignored_keywords,
    normalise_definition,
};
use reckon_engine::engine::schemas::{SchemaCommand, SchemaOutcome, Schemas};
use reckon_engine::engine::{Command, Outcome};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::Leading;
use reckon_requests::outcome_or_status;
use reckon_requests::wire::{outcome_mismatch, schema as wire};
use tokio::time::timeout_at;
use tonic::Status;

use super::{SchemasService, schemas_of};

impl SchemasService {
    pub(super) async fn register_here(
        &self,
        leading: Leading,
        request: v1::RegisterSchemaRequest,
    ) -> Result<v1::RegisterSchemaResponse, Status> {
        let schemas = schemas_of(&leading.member)?;
        let (event_type, version) = (request.event_type.clone(), request.version);
        let checking = self.preparer.registry().run(leading.member.offload(), move |registry| {
            let (command, definition) = check_registration(registry, schemas, request)?;
            let notices = describe_doubts(&definition);
            Ok::<_, Status>((
                command,
                ignored_keywords(&definition.json_schema),
                notices,
                definition,
            ))
        });
        let (command, ignored, notices, definition) = timeout_at(leading.deadline, checking)
            .await
            .map_err(|_elapsed| deadline_exceeded())??;
        let SchemaOutcome::Registered { created, registered_at_us, enforcement } =
            self.change(&leading, command).await?
        else {
            return Err(outcome_mismatch());
        };
        let schema = v1::Schema {
            event_type,
            version,
            definition: Some(definition),
            registered_at_us,
            enforcement: wire::enforcement_number(enforcement),
        };
        Ok(v1::RegisterSchemaResponse { schema: Some(schema), created, ignored, notices })
    }

    pub(super) async fn unregister_here(
        &self,
        leading: Leading,
        request: v1::UnregisterSchemaRequest,
    ) -> Result<v1::UnregisterSchemaResponse, Status> {
        wire::check_event_type(&request.event_type)?;
        let command = SchemaCommand::Unregister { event_type: request.event_type };
        match self.change(&leading, command).await? {
            SchemaOutcome::Unregistered { versions } => {
                Ok(v1::UnregisterSchemaResponse { versions })
            }
            _ => Err(outcome_mismatch()),
        }
    }

    pub(super) async fn set_enforcement_here(
        &self,
        leading: Leading,
        request: v1::SetEnforcementRequest,
    ) -> Result<v1::SetEnforcementResponse, Status> {
        wire::check_event_type(&request.event_type)?;
        let enforcement = wire::enforcement(request.enforcement)?;
        let command = SchemaCommand::SetEnforcement { event_type: request.event_type, enforcement };
        match self.change(&leading, command).await? {
            SchemaOutcome::EnforcementSet { changed } => Ok(v1::SetEnforcementResponse { changed }),
            _ => Err(outcome_mismatch()),
        }
    }

    /// Executes a command. A command that changes nothing is not proposed: applications register at every start.
    async fn change(
        &self,
        leading: &Leading,
        command: SchemaCommand,
    ) -> Result<SchemaOutcome, Status> {
        let before = schemas_of(&leading.member)?;
        let mut after = before.clone();
        let expected = after.apply(command.clone(), 0);
        if after == before {
            return expected.map_err(|refusal| wire::schema_refusal(&refusal));
        }
        // Accepted while appends are refused: all schemas together are small.
        let proposing =
            leading.member.proposer().propose_removal(Command::Schema(command).encode());
        let decided = timeout_at(leading.deadline, proposing).await;
        self.preparer.refresh_schemas(&leading.member);
        match outcome_or_status(decided.map_err(|_elapsed| deadline_exceeded())?)? {
            Outcome::Schema(outcome) => Ok(outcome),
            _ => Err(outcome_mismatch()),
        }
    }
}

/// Blocks. Tries a registration on a copy of the schemas. Returns its command and the definition as it is stored.
fn check_registration(
    registry: &Registry,
    mut schemas: Schemas,
    request: v1::RegisterSchemaRequest,
) -> Result<(SchemaCommand, v1::SchemaDefinition), Status> {
    let v1::RegisterSchemaRequest { event_type, version, definition, enforcement } = request;
    wire::check_event_type(&event_type)?;
    let definition = normalise_definition(version, definition.unwrap_or_default())
        .map_err(wire::definition_refusal)?;
    let command = SchemaCommand::Register {
        event_type: event_type.clone(),
        version,
        definition: definition.encode_to_vec().into(),
        enforcement: (enforcement != 0).then(|| wire::enforcement(enforcement)).transpose()?,
    };
    let before = schemas.get(&event_type).cloned().unwrap_or_default();
    let outcome =
        schemas.apply(command.clone(), 0).map_err(|refusal| wire::schema_refusal(&refusal))?;
    if matches!(outcome, SchemaOutcome::Registered { created: true, .. }) {
        registry
            .compile(wire::require_type(&schemas, &event_type)?)
            .and_then(|()| check_new_definition(&definition))
            .and_then(|()| check_older_steps(&before, &definition))
            .map_err(wire::definition_refusal)?;
    }
    Ok((command, definition))
}
