//! A simulated `Scavenge` service of the nodes in [`super::nodes`], with the calls that the operator uses.

use std::sync::{Arc, Mutex, MutexGuard};

use reckon_api::testing::partial::scavenge_server::Scavenge;
use reckon_api::v1::*;
use tonic::{Request, Response, Status};

/// The retention rules of a store, shared by its nodes.
#[derive(Clone, Default)]
pub struct FakeRetention {
    state: Arc<Mutex<GetRetentionResponse>>,
}

impl FakeRetention {
    fn lock(&self) -> MutexGuard<'_, GetRetentionResponse> {
        self.state.lock().expect("no test panics with the lock")
    }

    pub fn rules(&self) -> Vec<RetentionRule> {
        self.retention().rules
    }

    pub fn retention(&self) -> Retention {
        self.lock().retention.clone().unwrap_or_default()
    }

    /// Sets the report of the last pass.
    pub fn report(&self, status: RetentionStatus) {
        self.lock().status = Some(status);
    }
}

#[tonic::async_trait]
impl Scavenge for FakeRetention {
    async fn get_retention_rule(
        &self,
        _: Request<reckon_api::v1::GetRetentionRuleRequest>,
    ) -> Result<Response<reckon_api::v1::GetRetentionRuleResponse>, Status> {
        Err(Status::unimplemented("the operator does not call it"))
    }

    async fn set_retention(
        &self,
        request: Request<SetRetentionRequest>,
    ) -> Result<Response<SetRetentionResponse>, Status> {
        self.lock().retention = request.into_inner().retention;
        Ok(Response::new(SetRetentionResponse { changed: true, ..Default::default() }))
    }

    async fn get_retention(
        &self,
        _: Request<GetRetentionRequest>,
    ) -> Result<Response<GetRetentionResponse>, Status> {
        Ok(Response::new(self.lock().clone()))
    }
}
