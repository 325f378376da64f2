//! `reckon.v1.Schemas`: the schemas of event types. The leader changes them; every node answers the other calls, with
//! linearizable reads.

mod changes;
mod examples;

use std::sync::Arc;

use reckon_api::v1;
use reckon_data::schemas::Registry;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::schemas::Schemas;
use reckon_raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::prepare::Preparer;
use reckon_requests::wire::schema as wire;
use reckon_requests::{leader_handlers, level, serve};
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Status};

/// The schema service of one node.
#[derive(Debug, Clone)]
pub struct SchemasService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    preparer: Arc<Preparer>,
}

serve!(Schemas for SchemasService, data);

leader_handlers! {
    SchemasService, since FeatureLevel::DATA, |this, leading, request|;
    register(RegisterSchemaRequest) -> RegisterSchemaResponse => this.register_here(leading, request).await;
    unregister(UnregisterSchemaRequest) -> UnregisterSchemaResponse => this.unregister_here(leading, request).await;
    set_enforcement(SetEnforcementRequest) -> SetEnforcementResponse
        => this.set_enforcement_here(leading, request).await;
}

impl SchemasService {
    pub fn new(pipeline: &Pipeline) -> Self {
        Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            preparer: pipeline.preparer.clone(),
        }
    }

    /// Returns the schemas after all changes that were acknowledged before.
    async fn read_schemas(&self, deadline: Instant) -> Result<Schemas, Status> {
        let (_slot, member) = self.admission.admit_read(None, deadline).await?;
        schemas_of(&member)
    }

    /// Answers a call that compiles or evaluates schemas.
    async fn evaluate<M: Send + 'static, T: Send + 'static>(
        &self,
        request: Request<M>,
        answer: fn(&Registry, &Schemas, &M) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let deadline = self.admission.deadline(&request);
        let message = request.into_inner();
        let (_slot, member) = self.admission.admit_read(None, deadline).await?;
        let schemas = schemas_of(&member)?;
        let running = self
            .preparer
            .registry()
            .run(member.offload(), move |registry| answer(registry, &schemas, &message));
        timeout_at(deadline, running).await.map_err(|_elapsed| deadline_exceeded())?
    }
}

/// Returns the applied schemas. Refuses all calls until the store has their feature level.
fn schemas_of(member: &Member) -> Result<Schemas, Status> {
    level::require(member, FeatureLevel::DATA)?;
    Ok(member.reader().schemas())
}

impl SchemasService {
    async fn get(
        &self,
        request: Request<v1::GetSchemaRequest>,
    ) -> Result<v1::GetSchemaResponse, Status> {
        let schemas = self.read_schemas(self.admission.deadline(&request)).await?;
        let v1::GetSchemaRequest { event_type, version } = request.into_inner();
        let schema = Some(wire::find_version(&schemas, event_type, version)?);
        Ok(v1::GetSchemaResponse { schema })
    }

    async fn list(
        &self,
        request: Request<v1::ListSchemasRequest>,
    ) -> Result<v1::ListSchemasResponse, Status> {
        let schemas = self.read_schemas(self.admission.deadline(&request)).await?;
        Ok(wire::list(&schemas))
    }

    async fn get_version(
        &self,
        request: Request<v1::GetSchemaVersionRequest>,
    ) -> Result<v1::GetSchemaVersionResponse, Status> {
        let schemas = self.read_schemas(self.admission.deadline(&request)).await?;
        let v1::Schema { version, registered_at_us, .. } =
            wire::find_version(&schemas, request.into_inner().event_type, None)?;
        Ok(v1::GetSchemaVersionResponse { version, registered_at_us })
    }

    async fn validate(
        &self,
        request: Request<v1::ValidateEventRequest>,
    ) -> Result<v1::ValidateEventResponse, Status> {
        self.admission.count_refusal(self.evaluate(request, examples::validate).await)
    }

    async fn upcast(
        &self,
        request: Request<v1::UpcastEventRequest>,
    ) -> Result<v1::UpcastEventResponse, Status> {
        self.admission.count_refusal(self.evaluate(request, examples::upcast).await)
    }
}
