//! `reckon.v1.Archives`. Every node reads the index and the object store itself. The leader deletes and restores.

mod changes;
mod reads;
mod restored;
mod selection;

use std::sync::Arc;
use std::time::Duration;

pub use reads::{archived_ranges, remaining_archives};
use reckon_api::v1;
use reckon_base::budget::{Part, Share};
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::answer::Pages;
use reckon_requests::budgeted;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{level, serve};
use reckon_retention::archive::Archiver;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::transfer::Importer;

/// The archive service of one node.
#[derive(Debug, Clone)]
pub struct ArchivesService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    importer: Importer,
    archiver: Archiver,
    /// Begins the next sweep.
    deleted: Arc<Notify>,
}

serve!(Archives for ArchivesService, data);

impl ArchivesService {
    /// Creates the service. With an archive URL, it starts the task that sweeps at this interval on the current runtime.
    pub fn new(pipeline: &Pipeline, archiver: Archiver, sweep_interval: Duration) -> Self {
        let service = Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            importer: Importer::new(pipeline),
            archiver,
            deleted: Arc::default(),
        };
        if service.archiver.check_configured().is_ok() {
            let (metrics, sweeper) = (service.admission.metrics().clone(), service.clone());
            task::spawn(supervise("archives", metrics, move || {
                sweeper.clone().sweep(sweep_interval)
            }));
        }
        service
    }

    /// The share of a read, verification or restore, which has one archive in memory at a time.
    fn enter_download(&self) -> Result<Share, Status> {
        let bytes = limits::ARCHIVE_BATCH_BYTES;
        budgeted::admit(self.admission.budget(), Part::States, bytes, "reads of archives")
    }
}

/// Waits until this node has applied all acknowledged commands, and refuses if the store has no archives at its feature
/// level. Must precede forwarding: an older leader would drop the field `archive`.
pub(super) async fn admit_call(
    admission: &Admission,
    deadline: Instant,
) -> Result<Arc<Member>, Status> {
    let (_slot, member) = admission.admit_read(None, deadline).await?;
    level::require(&member, FeatureLevel::DATA)?;
    Ok(member)
}

/// When a page begins no further work, so that its last step ends before the deadline.
fn page_end(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 4
}

impl ArchivesService {
    async fn check_support(
        &self,
        request: Request<v1::CheckArchiveSupportRequest>,
    ) -> Result<v1::CheckArchiveSupportResponse, Status> {
        admit_call(&self.admission, self.admission.deadline(&request)).await?;
        self.archiver.check_configured().or_status()?;
        Ok(v1::CheckArchiveSupportResponse {})
    }

    async fn list(
        &self,
        request: Request<v1::ListArchivesRequest>,
    ) -> Result<v1::ListArchivesResponse, Status> {
        let deadline = self.admission.deadline(&request);
        self.admission.count_refusal(self.list_page(request.into_inner(), deadline).await)
    }

    async fn exists(
        &self,
        request: Request<v1::ExistsArchiveRequest>,
    ) -> Result<v1::ExistsArchiveResponse, Status> {
        let deadline = self.admission.deadline(&request);
        self.admission.count_refusal(self.archive_exists(request.into_inner(), deadline).await)
    }

    async fn read(
        &self,
        request: Request<v1::ReadArchiveRequest>,
    ) -> Result<Pages<v1::ReadArchiveResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        self.admission.count_refusal(self.begin_read(request.into_inner(), deadline).await)
    }

    async fn verify(
        &self,
        request: Request<v1::VerifyArchivesRequest>,
    ) -> Result<v1::VerifyArchivesResponse, Status> {
        let deadline = self.admission.deadline(&request);
        self.admission.count_refusal(self.verify_page(request.into_inner(), deadline).await)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteArchivesRequest>,
    ) -> Result<v1::DeleteArchivesResponse, Status> {
        admit_call(&self.admission, self.admission.deadline(&request)).await?;
        let answer =
            self.router.on_leader(request, |leading, request| self.delete_page(leading, request));
        self.admission.count_refusal(answer.await)
    }

    async fn restore(
        &self,
        request: Request<v1::RestoreArchiveRequest>,
    ) -> Result<v1::RestoreArchiveResponse, Status> {
        admit_call(&self.admission, self.admission.deadline(&request)).await?;
        let answer =
            self.router.on_leader(request, |leading, request| self.restore_page(leading, request));
        self.admission.count_refusal(answer.await)
    }
}
