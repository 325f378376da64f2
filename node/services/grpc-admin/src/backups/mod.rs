//! `reckon.v1.Backups`: creates, lists, checks and deletes backups of a store, and restores stores from them.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

mod attempt;
mod chain_check;
mod continuous;
mod lag;
pub(crate) mod location;
mod messages;
mod repetition;
mod restores;
mod revocations;
mod tidying;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::{StreamExt as _, stream};
use location::register_location;
use messages::{describe_backup, describe_chain, job_error_status, name_of};
use parking_lot::Mutex;
use reckon_api::{Reason, v1};
use reckon_backup as backup;
use reckon_backup::{
    BackupError, Created, Job, Keep, KeySource, Lineage, Point, Progress, Removed, Repository,
    Source, Thoroughness, manifest,
};
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_engine::engine::{Command, Outcome};
use reckon_engine::storage::Pin;
use reckon_member::keys::spawn_task;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::decide::Arrival;
use reckon_requests::forward::{Forwarder, Route};
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{consistency, outcome_or_status, serve};
use reckon_retention::archive::Archiver;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Status};

/// The backup service of one node.
#[derive(Debug, Clone)]
pub struct BackupsService {
    node: Node,
    forwarder: Forwarder,
    metrics: Metrics,
    archiver: Archiver,
    jobs: Arc<Semaphore>,
    /// The request with which this process has last fetched a backup, without `activate`.
    fetched_for: Arc<Mutex<Option<v1::RestoreRequest>>>,
    /// The newest point of the continuous backup has failed its verification, so this leader makes a backup.
    is_chain_damaged: Arc<AtomicBool>,
}

serve!(Backups for BackupsService, control);

impl BackupsService {
    /// Also starts the continuous backup, if the node has one, on the current runtime, and the tasks of a standby.
    pub fn new(node: Node, forwarder: Forwarder, metrics: Metrics, archiver: Archiver) -> Self {
        let jobs = Arc::new(Semaphore::new(limits::BACKUP_JOBS_MAX));
        let service = Self {
            node,
            forwarder,
            metrics,
            archiver,
            jobs,
            fetched_for: Arc::default(),
            is_chain_damaged: Arc::default(),
        };
        if let Some(url) = service.node.options().continuous_backup_url.clone() {
            let own = service.clone();
            spawn_task("continuous-backup", &service.node, &service.metrics, move |_, _| {
                continuous::run(own.clone(), url.clone())
            });
        }
        reckon_member::standby::start(&service.node, &service.metrics, revocations::first_group);
        service
    }

    fn member(&self) -> Result<Arc<Member>, Status> {
        self.node.require_member().or_status()
    }

    /// Returns the permit for a job, or refuses the request while another job is running. Jobs do not run concurrently,
    /// because they would only share the disk and the network.
    fn start_job(&self) -> Result<OwnedSemaphorePermit, Status> {
        Arc::clone(&self.jobs).try_acquire_owned().map_err(|_taken| {
            Reason::BackupBusy.plain("this node is already working on backups; retry later")
        })
    }

    /// Refuses a closed store. A client may have the endpoints of its successor too, and means that one.
    fn check_not_replaced(&self, accept_replaced: bool) -> Result<(), Status> {
        if self.node.is_replaced() && !accept_replaced {
            return Err(reckon_requests::admission::replaced_status(&self.node));
        }
        Ok(())
    }

    /// Returns the requested store id, or the id of this node's store if the request has none.
    fn cluster_id(&self, asked: String, accept_replaced: bool) -> Result<String, Status> {
        if !asked.is_empty() {
            return Ok(asked);
        }
        self.check_not_replaced(accept_replaced)?;
        let member = self.node.member();
        Ok(member.map_or_default(|member| member.identity().cluster_id.clone()))
    }

    /// Runs a job on a repository on another thread. The job is cancelled when the caller ends the call or the node
    /// begins to stop.
    async fn run_job<T, F>(
        &self,
        url: String,
        told: watch::Sender<Progress>,
        work: impl FnOnce(Repository, Job) -> F + Send + 'static,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, BackupError>>,
        T: Send + 'static,
    {
        let turn = self.start_job()?;
        let stop = CancellationToken::new();
        let _stopped_when_left = stop.clone().drop_guard();
        let node = self.node.clone();
        let pace = self.node.options().member.fetch_bytes_per_second_max;
        let mut job = Job::new(stop, told, pace);
        if let Some(member) = self.node.member() {
            job = job.pausing_for(member.intake().memory().watch());
        }
        let offload = self.node.environment().offload.clone();
        let working = backup::run_on_own_thread(&offload, move || async move {
            let _turn = turn;
            work(node.open_location(&url)?, job).await
        });
        tokio::select! {
            done = working => done.map_err(|error| job_error_status(&error)),
            () = self.node.wait_for_drain() => Err(reckon_requests::admission::stopping_status()),
        }
    }

    /// Requests a seal from the leader, waits until the sealed files are on this node, and protects them from deletion.
    async fn seal_here(&self, member: &Member) -> Result<Pin, Status> {
        if member.store().digest_checks().has_salvaged() {
            return Err(Reason::NotReady.plain(
                "this node makes no backup after storage.salvage_older_indexes has allowed the read of a damaged index; \
                 export the events instead",
            ));
        }
        let deadline = Instant::now() + limits::BACKUP_SEAL_TIMEOUT;
        let arrival = Arrival::until(deadline);
        let route = Route::without_retries(&self.forwarder, member, arrival);
        let request = v1::CheckpointRequest { wait: false };
        let seal = if let Some(response) = route.forward(&request, Reason::NotReady).await? {
            response.seal
        } else {
            let command = Command::Seal.encode();
            match outcome_or_status(member.proposer().propose_regardless(command).await)? {
                Outcome::Sealed { seal, .. } => seal,
                other => {
                    let message = format!("a seal command had the unexpected outcome {other:?}");
                    return Err(Reason::Internal.plain(message));
                }
            }
        };
        let mut checkpoints = member.checkpoints();
        let durable = checkpoints.wait_for(|durable| *durable >= seal);
        match tokio::time::timeout_at(deadline, durable).await {
            Ok(Ok(_)) => Ok(member.store().pin()),
            Ok(Err(_closed)) => Err(reckon_requests::admission::stopping_status()),
            Err(_elapsed) => Err(Reason::NotReady.plain(
                "this node did not seal its state in time for the backup; use another node",
            )),
        }
    }

    /// The store of this node as the source of a backup that begins now.
    fn source(&self, member: &Member, lineage: Lineage, thoroughness: Thoroughness) -> Source {
        let keyring = self.node.environment().keyring.clone();
        Source {
            store: member.store().clone(),
            identity: member.identity().clone(),
            store_name: self.metrics.store_name().to_owned(),
            node_name: self.node.options().name.clone(),
            created_us: (self.node.environment().clock)(),
            thoroughness,
            keys: KeySource { reader: member.reader(), keyring, lineage },
        }
    }

    async fn create_backup(
        &self,
        request: v1::CreateBackupRequest,
        told: watch::Sender<Progress>,
    ) -> Result<Created, Status> {
        let member = self.member()?;
        self.node.replayed().map_err(|why| Reason::NotReady.plain(why))?;
        let begun = Instant::now();
        let created_us = (self.node.environment().clock)();
        let attempt = attempt::Attempt::begin(&self.node, created_us);
        let created = async {
            self.check_still_there(&member, &request.url).await?;
            // Before the seal, so that a refused request does not cause one. Before the registration, because a
            // location that cannot be written would make every erasure fail.
            let lineage = self.own_lineage(&member, &request.url, true).await?;
            let keys = member.reader().keys();
            // Before the seal too, so that a store that begins with this backup knows all its locations.
            if keys.has_keys() && !keys.locations().contains(&request.url) {
                register_location(&self.node, &member, &request.url).await?;
            }
            let pin = self.seal_here(&member).await?;
            if member.reader().keys().has_keys() {
                register_location(&self.node, &member, &request.url).await?;
            }
            let source = self.source(&member, lineage, thoroughness(request.verification()));
            let source = Source { created_us, ..source };
            self.run_job(request.url, told, move |repository, mut job| async move {
                let folder = repository.folder(&source.identity.cluster_id);
                let revocations = revocations::list(&source.keys.reader, created_us)?;
                backup::create(&folder, &source, pin, revocations, &mut job).await
            })
            .await
        }
        .await;
        attempt.finish(created.as_ref().err());
        match &created {
            Ok(created) => {
                tracing::info!(
                    id = created.id,
                    position = created.manifest.position,
                    bytes = created.manifest.bytes(),
                    uploaded_bytes = created.uploaded_bytes,
                    took = ?begun.elapsed(),
                    "a backup was created"
                );
                self.metrics.backups().record(created_us, created.uploaded_bytes, begun.elapsed());
            }
            Err(status) => {
                tracing::warn!(error = status.message(), "a backup failed");
                self.metrics.backups().count_failure(status);
            }
        }
        created
    }

    async fn verify_backup(
        &self,
        request: v1::VerifyBackupRequest,
        told: watch::Sender<Progress>,
    ) -> Result<v1::Backup, Status> {
        let thoroughness = thoroughness(request.verification());
        let cluster_id = self.cluster_id(request.cluster_id, request.accept_replaced)?;
        let point = id_or_latest(request.backup_id)?;
        let member = self.node.member().filter(|member| member.identity().cluster_id == cluster_id);
        if let Some(member) = &member {
            // An erasure that this member lacks would look like damage. A voter also verifies without a quorum.
            let caught_up =
                consistency::ensure(member, None, Instant::now() + limits::LEADER_WAIT).await;
            if self.node.is_read_replica() {
                caught_up?;
            }
        }
        let is_own_chain = point == Point::Latest
            && member.as_ref().is_some_and(|member| member.leads())
            && self.is_continuous_location(&request.url).await == Some(true);
        let (store, keyring) =
            (member.map(|it| it.reader()), self.node.environment().keyring.clone());
        self.run_job(request.url, told, move |repository, mut job| async move {
            let folder = repository.folder_of(&cluster_id).await?;
            let selection = backup::choose_intact(&folder, &point).await?;
            if point == Point::Latest {
                folder.check_end(&selection.manifest).await?;
            }
            let manifest = backup::verify(
                &folder,
                &selection,
                thoroughness,
                &keyring,
                store.as_ref(),
                &mut job,
            )
            .await?;
            Ok(v1::Backup { bytes: selection.bytes(), ..describe_backup(selection.id, &manifest) })
        })
        .await
        .inspect_err(|failure| {
            let is_damaged = is_own_chain && Reason::of(failure) == Some(Reason::BackupDamaged);
            self.is_chain_damaged.fetch_or(is_damaged, Ordering::Relaxed);
        })
    }
}

#[expect(clippy::unused_async, reason = "`serve!` awaits every handler")]
impl BackupsService {
    async fn create(
        &self,
        request: Request<v1::CreateBackupRequest>,
    ) -> Result<Pages<v1::CreateBackupResponse>, Status> {
        use v1::create_backup_response::Message;
        self.check_not_replaced(request.get_ref().accept_replaced)?;
        let (service, request) = (self.clone(), request.into_inner());
        let (tell, told) = watch::channel(Progress::default());
        let answer = |message| v1::CreateBackupResponse { message: Some(message) };
        Ok(stream_job(
            async move { service.create_backup(request, tell).await },
            told,
            move |progress| answer(Message::Progress(progress)),
            move |Created { id, manifest, uploaded_bytes, uploaded_files }| {
                let backup = Some(describe_backup(id, &manifest));
                answer(Message::Created(v1::CreatedBackup {
                    backup,
                    uploaded_bytes,
                    uploaded_files,
                }))
            },
        ))
    }

    async fn list(
        &self,
        request: Request<v1::ListBackupsRequest>,
    ) -> Result<v1::ListBackupsResponse, Status> {
        let v1::ListBackupsRequest { url, cluster_id, accept_replaced } = request.into_inner();
        let cluster_id = self.cluster_id(cluster_id, accept_replaced)?;
        let listing = self.run_job(url, watch::Sender::default(), |repository, job| async move {
            let folder = repository.folder_of(&cluster_id).await?;
            folder.check_owner().await?;
            let mut listed = v1::ListBackupsResponse {
                cluster_id: folder.cluster_id().to_owned(),
                successor: folder.successor().await.unwrap_or_default(),
                ..v1::ListBackupsResponse::default()
            };
            let mut failure = None;
            let ids = folder.ids().await?;
            for (id, chain) in ids.iter().zip(folder.chains_after(&ids).await?) {
                job.check()?;
                match folder.manifest(id).await {
                    Ok(manifest) => {
                        let backup = describe_backup(id.clone(), &manifest);
                        let increments = describe_chain(&backup, &chain);
                        listed.backups.push(v1::Backup { increments, ..backup });
                    }
                    Err(error) => {
                        listed.unreadable.insert(id.clone(), error.to_string());
                        failure = failure.or(error.retryable().then_some(error));
                    }
                }
            }
            // If no manifest can be read, the location has failed and not a backup.
            failure.filter(|_| listed.backups.is_empty()).map_or(Ok(listed), Err)
        });
        listing.await
    }

    async fn verify(
        &self,
        request: Request<v1::VerifyBackupRequest>,
    ) -> Result<Pages<v1::VerifyBackupResponse>, Status> {
        use v1::verify_backup_response::Message;
        let (service, request) = (self.clone(), request.into_inner());
        let (tell, told) = watch::channel(Progress::default());
        let answer = |message| v1::VerifyBackupResponse { message: Some(message) };
        Ok(stream_job(
            async move { service.verify_backup(request, tell).await },
            told,
            move |progress| answer(Message::Progress(progress)),
            move |verified| answer(Message::Verified(verified)),
        ))
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteBackupRequest>,
    ) -> Result<v1::DeleteBackupResponse, Status> {
        let v1::DeleteBackupRequest { url, backup_id } = request.into_inner();
        check_id(&backup_id)?;
        let member = self.member()?;
        self.own_lineage(&member, &url, false).await?;
        let (cluster_id, volume_id) = (member.identity().cluster_id.clone(), self.node.volume_id());
        let removing = self.run_job(url, watch::Sender::default(), |repository, job| async move {
            let folder = repository.folder(&cluster_id);
            backup::delete(&folder, &volume_id, &backup_id, &job).await
        });
        let Removed { files, bytes, .. } = removing.await?;
        Ok(v1::DeleteBackupResponse { removed_files: files, removed_bytes: bytes })
    }

    async fn prune(
        &self,
        request: Request<v1::PruneBackupsRequest>,
    ) -> Result<v1::PruneBackupsResponse, Status> {
        let v1::PruneBackupsRequest {
            url,
            keep_last,
            keep_within_ms,
            dry_run,
            window_ms,
            accept_replaced,
        } = request.into_inner();
        self.check_not_replaced(accept_replaced)?;
        if keep_last == 0 && keep_within_ms == 0 && window_ms == 0 {
            return Err(invalid(
                "keep_last",
                "and keep_within_ms and window_ms are 0; set at least one of them",
            ));
        }
        let [within_us, window_us] = [keep_within_ms, window_ms].map(|ms| ms.saturating_mul(1_000));
        let keep = Keep { last: keep_last, within_us, window_us };
        let member = self.member()?;
        self.own_lineage(&member, &url, false).await?;
        let (cluster_id, volume_id) = (member.identity().cluster_id.clone(), self.node.volume_id());
        let now_us = (self.node.environment().clock)();
        let pruning =
            self.run_job(url, watch::Sender::default(), move |repository, mut job| async move {
                let folder = repository.folder(&cluster_id);
                backup::prune(&folder, &volume_id, keep, now_us, dry_run, &mut job).await
            });
        let Removed { ids, kept, files, bytes } = pruning.await?;
        Ok(v1::PruneBackupsResponse {
            removed: ids,
            kept,
            removed_files: files,
            removed_bytes: bytes,
        })
    }

    async fn tidy(
        &self,
        request: Request<v1::TidyBackupsRequest>,
    ) -> Result<v1::TidyBackupsResponse, Status> {
        self.tidy_location(request.into_inner()).await
    }

    async fn take_over(
        &self,
        request: Request<v1::TakeOverRequest>,
    ) -> Result<v1::TakeOverResponse, Status> {
        self.take_location(request.into_inner().url).await.map(|()| v1::TakeOverResponse {})
    }

    async fn restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Result<Pages<v1::RestoreResponse>, Status> {
        use v1::restore_response::Message;
        let (service, request) = (self.clone(), request.into_inner());
        let (tell, told) = watch::channel(Progress::default());
        let answer = |message| v1::RestoreResponse { message: Some(message) };
        Ok(stream_job(
            async move { service.restore_backup(request, tell).await },
            told,
            move |progress| answer(Message::Progress(progress)),
            move |restored| answer(Message::Restored(restored)),
        ))
    }

    async fn plan_restore(
        &self,
        request: Request<v1::PlanRestoreRequest>,
    ) -> Result<v1::PlanRestoreResponse, Status> {
        self.preview_restore(request.into_inner().restore.unwrap_or_default()).await
    }

    async fn follow_backups(
        &self,
        request: Request<v1::FollowBackupsRequest>,
    ) -> Result<v1::FollowBackupsResponse, Status> {
        self.begin_standby(request.into_inner()).await?;
        Ok(v1::FollowBackupsResponse { standby: self.node.standby_status() })
    }

    async fn promote_standby(
        &self,
        request: Request<v1::PromoteStandbyRequest>,
    ) -> Result<v1::PromoteStandbyResponse, Status> {
        let state = self.continue_promotion(request.into_inner()).await?;
        Ok(v1::PromoteStandbyResponse { state: Some(state) })
    }
}

/// Runs a job and streams its progress, then its result. The job is cancelled when the caller ends the call.
fn stream_job<T, M>(
    work: impl Future<Output = Result<T, Status>> + Send + 'static,
    told: watch::Receiver<Progress>,
    progress: impl Fn(v1::BackupProgress) -> M + Send + 'static,
    done: impl Fn(T) -> M + Send + 'static,
) -> Pages<M>
where
    T: Send + 'static,
    M: Send + 'static,
{
    let working = AbortOnDropHandle::new(tokio::spawn(work));
    stream::unfold(Some((working, told, progress, done)), |state| async move {
        let (mut working, mut told, progress, done) = state?;
        tokio::select! {
            Ok(()) = told.changed() => {
                let Progress { phase, bytes_total, bytes_done } = *told.borrow_and_update();
                let phase = name_of(phase).to_owned();
                let message = progress(v1::BackupProgress { phase, bytes_total, bytes_done });
                Some((Ok(message), Some((working, told, progress, done))))
            }
            ended = &mut working => Some((
                match ended {
                    Ok(ended) => ended.map(done),
                    Err(panicked) => Err(Reason::Internal.plain(panicked.to_string())),
                },
                None,
            )),
        }
    })
    .boxed()
}

const fn thoroughness(verification: v1::Verification) -> Thoroughness {
    match verification {
        v1::Verification::Sizes => Thoroughness::Sizes,
        v1::Verification::Contents | v1::Verification::Unspecified => Thoroughness::Contents,
    }
}

fn id_or_latest(id: String) -> Result<Point, Status> {
    if id.is_empty() {
        return Ok(Point::Latest);
    }
    check_id(&id).map(|()| Point::Id(id))
}

fn check_id(id: &str) -> Result<(), Status> {
    if manifest::is_id(id) { Ok(()) } else { Err(invalid("backup_id", "is not a valid backup id")) }
}

fn invalid(field: &str, what: &str) -> Status {
    Reason::InvalidArgument.status(format!("{field} {what}"), [("field", field)])
}
