//! Simulated services for the encryption rules, schemas and links of the nodes in [`super::nodes`].

use std::sync::{Arc, Mutex, MutexGuard};

use reckon_api::testing::partial::keys_server::Keys;
use reckon_api::testing::partial::links_server::Links;
use reckon_api::testing::partial::schemas_server::Schemas;
use reckon_api::v1::*;
use tonic::{Request, Response, Status};

/// The definitions of a store, shared by its nodes.
#[derive(Clone, Default)]
pub struct FakeDefinitions {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    rules: Vec<EncryptionRule>,
    master_keys: Vec<MasterKeyStatus>,
    schemas: Vec<SchemaInfo>,
    registered: Vec<RegisterSchemaRequest>,
    links: Vec<Link>,
}

impl FakeDefinitions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics with the lock")
    }

    pub fn describe(&self) -> String {
        format!("{:?}", self.lock())
    }

    /// Reports a master key in use that these pods lack.
    pub fn set_master_key_missing(&self, pods: &[&str]) {
        let missing_on = pods.iter().map(|pod| (*pod).to_owned()).collect();
        self.lock().master_keys = vec![MasterKeyStatus {
            id: "first".to_owned(),
            keys: 1,
            missing_on,
            ..Default::default()
        }];
    }
}

#[tonic::async_trait]
impl Keys for FakeDefinitions {
    async fn encrypt(
        &self,
        request: Request<EncryptRequest>,
    ) -> Result<Response<EncryptResponse>, Status> {
        self.lock().rules.extend(request.into_inner().rule);
        Ok(Response::new(EncryptResponse::default()))
    }

    async fn list_rules(
        &self,
        _: Request<ListEncryptionRulesRequest>,
    ) -> Result<Response<ListEncryptionRulesResponse>, Status> {
        Ok(Response::new(ListEncryptionRulesResponse {
            rules: self.lock().rules.clone(),
            ..Default::default()
        }))
    }

    async fn status(
        &self,
        _: Request<KeyStatusRequest>,
    ) -> Result<Response<KeyStatusResponse>, Status> {
        Ok(Response::new(KeyStatusResponse {
            master_keys: self.lock().master_keys.clone(),
            ..Default::default()
        }))
    }
}

#[tonic::async_trait]
impl Schemas for FakeDefinitions {
    async fn register(
        &self,
        request: Request<RegisterSchemaRequest>,
    ) -> Result<Response<RegisterSchemaResponse>, Status> {
        let request = request.into_inner();
        let mut state = self.lock();
        match state.schemas.iter_mut().find(|it| it.event_type == request.event_type) {
            Some(schema) => schema.versions.push(request.version),
            None => state.schemas.push(SchemaInfo {
                event_type: request.event_type.clone(),
                versions: vec![request.version],
                enforcement: Enforcement::None.into(),
                registered_at_us: 1,
            }),
        }
        state.registered.push(request);
        Ok(Response::new(RegisterSchemaResponse::default()))
    }

    async fn set_enforcement(
        &self,
        request: Request<SetEnforcementRequest>,
    ) -> Result<Response<SetEnforcementResponse>, Status> {
        let request = request.into_inner();
        for schema in
            self.lock().schemas.iter_mut().filter(|it| it.event_type == request.event_type)
        {
            schema.enforcement = request.enforcement;
        }
        Ok(Response::new(SetEnforcementResponse::default()))
    }

    async fn list(
        &self,
        _: Request<ListSchemasRequest>,
    ) -> Result<Response<ListSchemasResponse>, Status> {
        Ok(Response::new(ListSchemasResponse { schemas: self.lock().schemas.clone() }))
    }
}

#[tonic::async_trait]
impl Links for FakeDefinitions {
    async fn create(
        &self,
        request: Request<CreateLinkRequest>,
    ) -> Result<Response<CreateLinkResponse>, Status> {
        let CreateLinkRequest { definition, start, .. } = request.into_inner();
        let status = if start { LinkStatus::Running } else { LinkStatus::Stopped };
        self.lock().links.push(Link { definition, status: status.into(), ..Link::default() });
        Ok(Response::new(CreateLinkResponse::default()))
    }

    async fn list(
        &self,
        _: Request<ListLinksRequest>,
    ) -> Result<Response<ListLinksResponse>, Status> {
        Ok(Response::new(ListLinksResponse { links: self.lock().links.clone() }))
    }

    async fn delete(
        &self,
        request: Request<DeleteLinkRequest>,
    ) -> Result<Response<DeleteLinkResponse>, Status> {
        let name = request.into_inner().name;
        self.lock().links.retain(|link| link.definition.as_ref().is_some_and(|it| it.name != name));
        Ok(Response::new(DeleteLinkResponse::default()))
    }
}
