//! `reckon.v1.Archives`. Every node reads the index and the object store itself. The leader deletes and restores.

mod changes;
mod reads;
mod selection;

use std::sync::Arc;
use std::time::Duration;

use reckon_api::{Reason, v1};
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use v1::archives_client::ArchivesClient;

use super::admission::Admission;
use super::answer::Pages;
use super::in_flight::InFlight;
use super::{level, not_decided, wire};
use crate::archive::{ArchiveError, Archiver};
use crate::engine::FeatureLevel;
use crate::limits;
use crate::raft::Member;
use crate::supervise::supervise;
pub(super) use reads::archived_ranges;

/// The archive service of one node.
#[derive(Debug, Clone)]
pub struct ArchivesService {
    admission: Admission,
    archiver: Archiver,
    /// Separate from the slots of other reads, so that a slow object store does not delay those.
    downloads: InFlight,
    /// Begins the next sweep.
    deleted: Arc<Notify>,
}

impl ArchivesService {
    /// Creates the service. With an archive URL, it starts the task that sweeps at this interval on the current runtime.
    pub fn new(admission: Admission, archiver: Archiver, sweep_interval: Duration) -> Self {
        let downloads = InFlight::new("archive_reads_max", limits::ARCHIVE_READS_MAX);
        let service = Self { admission, archiver, downloads, deleted: Arc::default() };
        if service.archiver.check_configured().is_ok() {
            let (metrics, sweeper) = (service.admission.metrics.clone(), service.clone());
            tokio::spawn(supervise("archives", metrics, move || {
                sweeper.clone().sweep(sweep_interval)
            }));
        }
        service
    }

    fn respond<T>(&self, answer: Result<T, Status>) -> Result<Response<T>, Status> {
        self.admission.count_refusal(answer).map(Response::new)
    }
}

impl Admission {
    /// Waits until this node has applied all acknowledged commands, and refuses if the store has no archives at its
    /// feature level. Must precede forwarding: an older leader would drop the field `archive`.
    pub(super) async fn admit_archive_call(
        &self,
        deadline: Instant,
    ) -> Result<Arc<Member>, Status> {
        let (_slot, member) = self.admit_read(None, deadline).await?;
        level::require(&member, FeatureLevel::DATA)?;
        Ok(member)
    }
}

impl From<ArchiveError> for Status {
    fn from(error: ArchiveError) -> Self {
        let message = error.to_string();
        match error {
            ArchiveError::NotConfigured => Reason::ArchiveNotConfigured.plain(message),
            ArchiveError::Damaged { object, .. } => {
                Reason::ArchiveDamaged.status(message, [("object", object)])
            }
            ArchiveError::ObjectStore(_)
            | ArchiveError::Timeout
            | ArchiveError::Unverified { .. }
            | ArchiveError::Compress(_)
            | ArchiveError::Superseded => Reason::ArchiveFailed.plain(message),
            ArchiveError::Read(error) => wire::read_failed(error),
            ArchiveError::Propose(error) => not_decided(&error),
            ArchiveError::Outcome => wire::outcome_mismatch(),
        }
    }
}

/// When a page begins no further work, so that its last step ends before the deadline.
fn page_end(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 4
}

#[tonic::async_trait]
impl v1::archives_server::Archives for ArchivesService {
    type ReadStream = Pages<v1::ReadArchiveResponse>;

    async fn check_support(
        &self,
        request: Request<v1::CheckArchiveSupportRequest>,
    ) -> Result<Response<v1::CheckArchiveSupportResponse>, Status> {
        self.admission.admit_archive_call(self.admission.deadline(&request)).await?;
        self.archiver.check_configured()?;
        Ok(Response::new(v1::CheckArchiveSupportResponse {}))
    }

    async fn list(
        &self,
        request: Request<v1::ListArchivesRequest>,
    ) -> Result<Response<v1::ListArchivesResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        self.respond(self.list_page(request.into_inner(), deadline).await)
    }

    async fn exists(
        &self,
        request: Request<v1::ExistsArchiveRequest>,
    ) -> Result<Response<v1::ExistsArchiveResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        self.respond(self.archive_exists(request.into_inner(), deadline).await)
    }

    async fn read(
        &self,
        request: Request<v1::ReadArchiveRequest>,
    ) -> Result<Response<Self::ReadStream>, Status> {
        let deadline = self.admission.deadline(&request);
        self.respond(self.begin_read(request.into_inner(), deadline).await)
    }

    async fn verify(
        &self,
        request: Request<v1::VerifyArchivesRequest>,
    ) -> Result<Response<v1::VerifyArchivesResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        self.respond(self.verify_page(request.into_inner(), deadline).await)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteArchivesRequest>,
    ) -> Result<Response<v1::DeleteArchivesResponse>, Status> {
        self.admission.admit_archive_call(self.admission.deadline(&request)).await?;
        let answer = self.admission.on_leader(
            request,
            |leading, request| Box::pin(self.delete_page(leading, request)),
            |leader, request| async move { ArchivesClient::new(leader).delete(request).await },
        );
        self.admission.count_refusal(answer.await)
    }

    async fn restore(
        &self,
        request: Request<v1::RestoreArchiveRequest>,
    ) -> Result<Response<v1::RestoreArchiveResponse>, Status> {
        self.admission.admit_archive_call(self.admission.deadline(&request)).await?;
        let answer = self.admission.on_leader(
            request,
            |leading, request| Box::pin(self.restore_page(leading, request)),
            |leader, request| async move { ArchivesClient::new(leader).restore(request).await },
        );
        self.admission.count_refusal(answer.await)
    }
}
