//! Backup and restore jobs. They take minutes, so they run beside the reconciles, one per store.
//!
//! Running jobs are known to this process only. Their purpose is recorded in the status before they start. If the
//! process exits, its jobs end too, because a node aborts a job when the caller disconnects. This module does not
//! decide which jobs run.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use reckon_api::v1::backups_client::BackupsClient;
use reckon_api::{Reason, v1};
use reckon_crds::{BackupMade, Keep, RestoreFrom};
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use crate::nodes::with_timeout;
use crate::store::plan::{Ended, Failure, Job, JobKind, whole_seconds};

/// The timeout for listing the backups of a store.
const LIST_TIMEOUT: Duration = Duration::from_mins(5);

/// The timeout for a prune. Some object stores need one request for each of a day's 17,280 increments.
const PRUNE_TIMEOUT: Duration = Duration::from_hours(1);

/// A job fails if the node reports no progress for this time.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// A job for a node.
#[derive(Debug, Clone, PartialEq)]
pub enum Work {
    /// Find the newest backup.
    LookUp { url: String },
    /// Make a backup, then delete expired backups, and the increments before the window.
    BackUp { url: String, keep: Option<Keep>, window: Option<Duration> },
    /// Restore a backup as the first member of a store.
    Restore { from: Box<RestoreFrom>, cluster_id: String, volume_id: String },
    /// Check the backups of a source, and become its standby.
    Follow(v1::FollowBackupsRequest),
}

/// The jobs of all stores, by the UID of the store. Dropping this value stops them.
#[derive(Debug, Default)]
pub struct Jobs {
    jobs: Mutex<HashMap<String, RunningJob>>,
}

#[derive(Debug)]
struct RunningJob {
    job: Arc<Mutex<Job>>,
    /// Stops the job when it is dropped.
    #[expect(dead_code, reason = "it only needs to be dropped")]
    task: AbortOnDropHandle<()>,
}

impl Jobs {
    /// The state of a store's job, if it has one.
    pub fn of(&self, uid: &str) -> Option<Job> {
        self.lock().get(uid).map(|running| lock_job(&running.job).clone())
    }

    /// Stops the job of a store, and discards its result.
    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// Stops all jobs, because this replica lost the lease.
    pub fn stop(&self) {
        self.lock().clear();
    }

    /// Starts a job for a store, unless one is still running.
    pub fn begin(&self, uid: &str, pod: &str, channel: Channel, work: Work) {
        let mut jobs = self.lock();
        let before = jobs.get(uid).map(|running| lock_job(&running.job).clone());
        if before.as_ref().is_some_and(|job| job.ended.is_none()) {
            return;
        }
        let (kind, url, volume_id) = match &work {
            Work::LookUp { url } => (JobKind::LookUp, url, None),
            Work::BackUp { url, .. } => (JobKind::BackUp, url, None),
            Work::Restore { from, volume_id, .. } => {
                (JobKind::Restore, &from.url, Some(volume_id.clone()))
            }
            Work::Follow(request) => {
                (JobKind::Restore, &request.url, Some(request.volume_id.clone()))
            }
        };
        let attempts = before.filter(|job| job.kind == kind).map_or(0, |job| job.attempts);
        let job = Arc::new(Mutex::new(Job {
            kind,
            url: url.clone(),
            pod: pod.to_owned(),
            volume_id,
            started_at: Timestamp::now(),
            progress: String::new(),
            attempts: attempts + 1,
            ended: None,
        }));
        let shared = Arc::clone(&job);
        let task = tokio::spawn(async move {
            let set_progress = |progress: String| lock_job(&shared).progress = progress;
            let outcome =
                run_job(channel, work, set_progress).await.map_err(|status| failure(&status));
            lock_job(&shared).ended = Some(Ended { at: Timestamp::now(), outcome });
        });
        let task = AbortOnDropHandle::new(task);
        jobs.insert(uid.to_owned(), RunningJob { job, task });
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, RunningJob>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn lock_job(job: &Mutex<Job>) -> MutexGuard<'_, Job> {
    job.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a job. Returns the newest backup, except for a restore. The channel leads to a pod of the store that is meant, so
/// all requests accept a replaced store.
async fn run_job(
    channel: Channel,
    work: Work,
    set_progress: impl Fn(String),
) -> Result<Option<BackupMade>, Status> {
    let mut client = BackupsClient::new(channel);
    match work {
        Work::LookUp { url } => find_newest(client, url).await,
        Work::BackUp { url, keep, window } => {
            let mut made = create(client.clone(), &url, &set_progress).await?;
            if keep.is_some() || window.is_some() {
                set_progress("pruning".to_owned());
                // The backup is complete. A pruning failure is reported, and the next backup prunes again.
                let pruned = prune(client, url, keep, window).await;
                made.pruning_failure = pruned.err().map(|status| failure(&status).message);
            }
            Ok(Some(made))
        }
        Work::Restore { from, cluster_id, volume_id } => {
            restore(client, *from, cluster_id, volume_id, &set_progress).await.map(|()| None)
        }
        Work::Follow(request) => {
            with_timeout(LIST_TIMEOUT, |it| client.follow_backups(it), request).await.map(|_| None)
        }
    }
}

async fn find_newest(
    mut client: BackupsClient<Channel>,
    url: String,
) -> Result<Option<BackupMade>, Status> {
    let request =
        v1::ListBackupsRequest { url, accept_replaced: true, ..v1::ListBackupsRequest::default() };
    let listed = match with_timeout(LIST_TIMEOUT, |it| client.list(it), request).await {
        Err(status) if Reason::of(&status) == Some(Reason::BackupNotFound) => return Ok(None),
        listed => listed?,
    };
    Ok(listed.backups.into_iter().max_by_key(|backup| backup.created_us).map(backup_made))
}

async fn create(
    mut client: BackupsClient<Channel>,
    url: &str,
    set_progress: &impl Fn(String),
) -> Result<BackupMade, Status> {
    use v1::create_backup_response::Message;
    let verification = v1::Verification::Contents.into();
    let request =
        v1::CreateBackupRequest { url: url.to_owned(), verification, accept_replaced: true };
    let mut steps = client.create(Request::new(request)).await?.into_inner();
    while let Some(step) = next_message(&mut steps).await? {
        match step.message {
            Some(Message::Progress(progress)) => set_progress(format_progress(&progress)),
            Some(Message::Created(v1::CreatedBackup { backup: Some(backup), .. })) => {
                return Ok(backup_made(backup));
            }
            _ => {}
        }
    }
    Err(incomplete_answer())
}

async fn prune(
    mut client: BackupsClient<Channel>,
    url: String,
    keep: Option<Keep>,
    window: Option<Duration>,
) -> Result<v1::PruneBackupsResponse, Status> {
    let millis = |time: Option<Duration>| u64::try_from(time?.as_millis()).ok();
    let last = |keep: &Keep| keep.last.and_then(|last| u64::try_from(last).ok()).unwrap_or(0);
    let request = v1::PruneBackupsRequest {
        url,
        keep_last: keep.as_ref().map_or(u64::MAX, last),
        keep_within_ms: millis(keep.and_then(|keep| keep.within).map(Duration::from)).unwrap_or(0),
        window_ms: millis(window).unwrap_or(0),
        dry_run: false,
        accept_replaced: true,
    };
    with_timeout(PRUNE_TIMEOUT, |it| client.prune(it), request).await
}

async fn restore(
    mut client: BackupsClient<Channel>,
    from: RestoreFrom,
    cluster_id: String,
    volume_id: String,
    set_progress: &impl Fn(String),
) -> Result<(), Status> {
    use v1::restore_request::Point;
    use v1::restore_response::Message;
    let of_time = |time: Timestamp| u64::try_from(time.as_microsecond()).unwrap_or(0);
    // Notices print an id as the command line takes it.
    let of_id = |id: String| Point::BackupId(id.strip_prefix("id:").unwrap_or(&id).to_owned());
    let point = from
        .position
        .map(Point::Position)
        .or(from.time.map(|time| Point::TimeUs(of_time(time.0))))
        .or(from.backup_id.map(of_id));
    let request = v1::RestoreRequest {
        url: from.url,
        from_cluster_id: from.cluster_id.unwrap_or_default(),
        point,
        cluster_id,
        volume_id,
        // The operator activates every store only after the cluster id is latched.
        activate: false,
        accept_incomplete: from.accept_incomplete.unwrap_or(false),
    };
    let mut steps = client.restore(Request::new(request)).await?.into_inner();
    while let Some(step) = next_message(&mut steps).await? {
        match step.message {
            Some(Message::Progress(progress)) => set_progress(format_progress(&progress)),
            Some(Message::Restored(_)) => return Ok(()),
            None => {}
        }
    }
    Err(incomplete_answer())
}

/// The next message of a job. Fails if the node sends nothing for [`IDLE_TIMEOUT`].
async fn next_message<M>(steps: &mut Streaming<M>) -> Result<Option<M>, Status> {
    match tokio::time::timeout(IDLE_TIMEOUT, steps.message()).await {
        Ok(message) => message,
        Err(_) => Err(Status::deadline_exceeded(format!(
            "the node has reported no progress for {} minutes",
            IDLE_TIMEOUT.as_secs() / 60
        ))),
    }
}

fn incomplete_answer() -> Status {
    Status::unavailable("the node closed the connection before the job was complete")
}

/// The progress of a job, for users.
fn format_progress(progress: &v1::BackupProgress) -> String {
    let v1::BackupProgress { phase, bytes_total, bytes_done } = progress;
    match bytes_total {
        0 => phase.clone(),
        total => {
            let percent = u128::from(*bytes_done) * 100 / u128::from(*total);
            format!("{phase}, {percent} % of {} MiB", total.div_ceil(1 << 20))
        }
    }
}

fn backup_made(backup: v1::Backup) -> BackupMade {
    let created = i64::try_from(backup.created_us).ok();
    let time = created.and_then(|micros| Timestamp::from_microsecond(micros).ok());
    BackupMade {
        id: backup.id,
        time: whole_seconds(time.unwrap_or(Timestamp::UNIX_EPOCH)),
        position: backup.position,
        size_bytes: backup.bytes,
        pruning_failure: None,
    }
}

/// The failure that is kept of an error answer.
fn failure(status: &Status) -> Failure {
    let reason = Reason::of(status);
    Failure {
        message: match reason {
            Some(reason) => format!("{} ({})", status.message(), reason.as_str()),
            None => status.message().to_owned(),
        },
        retryable: match reason {
            // A busy or unavailable node answers with other reason codes, which are retryable.
            Some(
                Reason::BackupNotFound
                | Reason::BackupDamaged
                | Reason::BackupIncomplete
                | Reason::FeatureLevel
                | Reason::InvalidArgument,
            ) => false,
            Some(_) => true,
            None => status.code() != Code::Unimplemented,
        },
    }
}
