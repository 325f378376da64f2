//! `reckon.v1.Snapshots`: snapshots of streams that clients save. The leader changes them; every node returns them.
//! This file maps the calls to their implementations in the other files.

mod changes;
mod reads;

use reckon_api::v1;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use v1::snapshots_client::SnapshotsClient;

use super::admission::Admission;
use crate::limits;
use crate::metrics::SnapshotOperation;

/// The snapshots service of one node.
#[derive(Debug, Clone)]
pub struct SnapshotsService {
    admission: Admission,
}

impl SnapshotsService {
    pub const fn new(admission: Admission) -> Self {
        Self { admission }
    }
}

/// Creates a client of this service on the leader.
fn client(channel: Channel) -> SnapshotsClient<Channel> {
    SnapshotsClient::new(channel)
        .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
}

#[tonic::async_trait]
impl v1::snapshots_server::Snapshots for SnapshotsService {
    async fn save(
        &self,
        request: Request<v1::SaveSnapshotRequest>,
    ) -> Result<Response<v1::SaveSnapshotResponse>, Status> {
        let arrival = self.admission.arrival(&request);
        let observed = self.admission.metrics.snapshots().observe(SnapshotOperation::Save);
        let answer = self.save_snapshot(request.into_inner(), arrival).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer).map(Response::new)
    }

    async fn load(
        &self,
        request: Request<v1::LoadSnapshotRequest>,
    ) -> Result<Response<v1::LoadSnapshotResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics.snapshots().observe(SnapshotOperation::Load);
        let answer = self.load_snapshot(request.into_inner(), deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer).map(Response::new)
    }

    async fn list(
        &self,
        request: Request<v1::ListSnapshotsRequest>,
    ) -> Result<Response<v1::ListSnapshotsResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics.snapshots().observe(SnapshotOperation::List);
        let answer = self.list_snapshots(request.into_inner(), deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer).map(Response::new)
    }

    async fn exists(
        &self,
        request: Request<v1::ExistsSnapshotRequest>,
    ) -> Result<Response<v1::ExistsSnapshotResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let observed = self.admission.metrics.snapshots().observe(SnapshotOperation::Exists);
        let answer = self.snapshot_exists(request.into_inner(), deadline).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer).map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteSnapshotsRequest>,
    ) -> Result<Response<v1::DeleteSnapshotsResponse>, Status> {
        let arrival = self.admission.arrival(&request);
        let observed = self.admission.metrics.snapshots().observe(SnapshotOperation::Delete);
        let answer = self.delete_snapshots(request.into_inner(), arrival).await;
        observed.finish(&answer);
        self.admission.count_refusal(answer).map(Response::new)
    }
}
