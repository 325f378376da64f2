//! `reckon.v1.Snapshots`: snapshots of streams that clients save. The leader changes them; every node returns them.
//! This file maps the calls to their implementations in the other files.

mod changes;
mod event_keys;
mod last_state;
mod reads;

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::SnapshotOperation;
use reckon_requests::admission::Admission;
use reckon_requests::decide::Executor;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::serve;
use tokio::sync::Mutex;
use tonic::{Request, Status};

/// The snapshots service of one node.
#[derive(Debug, Clone)]
pub struct SnapshotsService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    executor: Arc<Executor>,
    /// Two deletions of one stream must not each rely on the snapshot that the other deletes.
    deletions: Arc<[Mutex<()>; limits::SNAPSHOT_DELETION_LOCKS]>,
}

serve!(Snapshots for SnapshotsService, data);

impl SnapshotsService {
    pub fn new(pipeline: &Pipeline) -> Self {
        Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            executor: pipeline.executor.clone(),
            deletions: Arc::default(),
        }
    }
}

impl SnapshotsService {
    async fn save(
        &self,
        request: Request<v1::SaveSnapshotRequest>,
    ) -> Result<v1::SaveSnapshotResponse, Status> {
        let arrival = self.admission.admit_change(&request)?;
        let observed = self.admission.metrics().snapshots().observe(SnapshotOperation::Save);
        let answer = self.save_snapshot(request.into_inner(), arrival).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer)
    }

    async fn load(
        &self,
        request: Request<v1::LoadSnapshotRequest>,
    ) -> Result<v1::LoadSnapshotResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics().snapshots().observe(SnapshotOperation::Load);
        let holder = self.admission.holder(&request);
        let answer = self.load_snapshot(request.into_inner(), &holder, deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer)
    }

    async fn list(
        &self,
        request: Request<v1::ListSnapshotsRequest>,
    ) -> Result<v1::ListSnapshotsResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics().snapshots().observe(SnapshotOperation::List);
        let answer = self.list_snapshots(request.into_inner(), deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer)
    }

    async fn exists(
        &self,
        request: Request<v1::ExistsSnapshotRequest>,
    ) -> Result<v1::ExistsSnapshotResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics().snapshots().observe(SnapshotOperation::Exists);
        let answer = self.snapshot_exists(request.into_inner(), deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteSnapshotsRequest>,
    ) -> Result<v1::DeleteSnapshotsResponse, Status> {
        let arrival = self.admission.admit_change(&request)?;
        let observed = self.admission.metrics().snapshots().observe(SnapshotOperation::Delete);
        let answer = self.delete_snapshots(request.into_inner(), arrival).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer)
    }
}
