//! The continuous backup: while this node leads, it uploads an increment for each seal. No request waits for it.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::stream::{self, Peekable};
use futures::{FutureExt as _, Stream, StreamExt as _};
use reckon_api::{Reason, v1};
use reckon_backup::{BackupError, Job, SignOfLife, Thoroughness, Uploader};
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, Incarnation};
use reckon_engine::storage::{Checkpoint, Sealed};
use reckon_member::incarnation::{self, Declared};
use reckon_raft::Member;
use reckon_requests::level;
use reckon_requests::refusals::OrStatus as _;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::lag::Lag;
use super::location::register_location;
use super::{BackupsService, chain_check, revocations};

/// A checkpoint with its files, which stay on the volume while it exists.
type Queued = (Arc<Checkpoint>, Arc<Sealed>);

/// The continuous backup of one leader.
#[derive(Debug, Clone)]
struct Continuous {
    /// Has the job slot of the node, for backups.
    service: BackupsService,
    /// Has a job slot of its own, so that increments and other jobs do not wait for each other.
    apart: BackupsService,
    member: Arc<Member>,
    url: String,
}

/// Why a series of increments has ended.
#[derive(Debug)]
enum End {
    /// The location must be examined again.
    Outdated,
    /// It has no point that this member can continue, for this reason.
    NeedsBackup(String),
    /// Its newest point has another digest than that seal of this store.
    OtherHistory,
}

/// Never returns.
pub(super) async fn run(service: BackupsService, url: String) {
    let apart = BackupsService { jobs: Arc::new(Semaphore::new(1)), ..service.clone() };
    let mut lag = Lag::new(service.node.clone(), service.metrics.clone());
    loop {
        let member = lag.measure_until_leading().await;
        let backup =
            Continuous { service: service.clone(), apart: apart.clone(), member, url: url.clone() };
        service.node.continuous_backup().send_replace(Some(v1::ContinuousBackupStatus::default()));
        tokio::select! {
            biased;
            () = lag.measure_while_leading(&backup.member) => {}
            never = backup.upload_with_retries() => match never {},
            never = chain_check::run(&service, &backup.member, &url) => match never {},
        }
    }
}

impl Continuous {
    fn report<T>(&self, change: impl FnOnce(&mut v1::ContinuousBackupStatus) -> T) -> Option<T> {
        let mut result = None;
        self.service
            .node
            .continuous_backup()
            .send_modify(|status| result = status.as_mut().map(change));
        result
    }

    async fn upload_with_retries(&self) -> Infallible {
        let mut delay = limits::INCREMENT_RETRY_DELAY_MIN;
        let mut backed_up_at = None;
        loop {
            let ended = Box::pin(self.upload(&mut backed_up_at)).await;
            let made_backup = self.report(|status| std::mem::take(&mut status.makes_backup));
            let Err(failure) = ended else {
                sleep(limits::INCREMENT_LOOK_INTERVAL).await;
                continue;
            };
            let reason = Reason::of(&failure);
            if matches!(reason, Some(Reason::BackupForeign | Reason::BackupNotFound)) {
                self.report(forget_points);
            }
            let error = failure.message();
            let earlier =
                self.report(|status| std::mem::replace(&mut status.error, error.to_owned()));
            let is_first = earlier.is_some_and(|earlier| earlier.is_empty());
            // A new store reaches its feature level within seconds. A backup reports its own failure.
            if reason != Some(Reason::FeatureLevel)
                && made_backup != Some(true)
                && !self.service.node.draining()
            {
                self.service.metrics.backups().count_failure(&failure);
                if is_first {
                    tracing::warn!(error, "the continuous backup has failed and is retried");
                }
            }
            delay = if is_first {
                limits::INCREMENT_RETRY_DELAY_MIN
            } else {
                limits::INCREMENT_RETRY_DELAY_MAX.min(delay * 2)
            };
            sleep(delay).await;
        }
    }

    /// Uploads increments until the location must be examined again, or makes the backup that it needs.
    /// `backed_up_at`: when it made the last one.
    async fn upload(&self, backed_up_at: &mut Option<Instant>) -> Result<(), Status> {
        let Self { apart, member, url, .. } = self;
        // A prune by an earlier version would delete the keys of increments.
        level::require(member, FeatureLevel::INCREMENTS)?;
        apart.check_still_there(member, url).await?;
        let lineage = apart.own_lineage(member, url, true).await?;
        let own = incarnation::settle(&apart.node, member, Declared::Nothing).await.or_status()?;
        let source = apart.source(member, lineage, Thoroughness::Sizes);
        let (sender, queued) = mpsc::channel(limits::INCREMENTS_QUEUED_MAX);
        let backup = self.clone();
        let uploading = apart.run_job(
            url.clone(),
            watch::Sender::default(),
            move |repository, job| async move {
                // With a limit on its rate, a busy store would lag ever more.
                let mut job = job.unpaced();
                let folder = repository.folder(&source.identity.cluster_id);
                let end = match Uploader::open(folder.clone(), source, &mut job).await? {
                    Ok(uploader) => backup.add_increments(uploader, own, queued, &mut job).await?,
                    Err(why) => End::NeedsBackup(why),
                };
                if matches!(end, End::NeedsBackup(_)) {
                    // A standby must not close this store before that backup is complete.
                    let time_us = (backup.service.node.environment().clock)();
                    folder.write_sign_of_life(SignOfLife { time_us, makes_backup: true }).await?;
                }
                Ok(end)
            },
        );
        let end = tokio::select! {
            end = uploading => end?,
            Err(failure) = self.queue_checkpoints(sender) => return Err(failure),
        };
        match end {
            End::Outdated => Ok(()),
            End::NeedsBackup(why) => {
                let had_point = self.report(forget_points) == Some(true);
                if !had_point
                    && backed_up_at.is_some_and(|at| at.elapsed() < limits::INCREMENT_BACKUP_PAUSE)
                {
                    let message = format!("the new backup cannot be continued: {why}");
                    return Err(Reason::BackupFailed.plain(message));
                }
                tracing::info!(why, "the continuous backup begins with a backup");
                self.report(|status| status.makes_backup = true);
                let request = v1::CreateBackupRequest { url: url.clone(), ..Default::default() };
                self.service.create_backup(request, watch::Sender::default()).await?;
                self.service.is_chain_damaged.store(false, Ordering::Relaxed);
                *backed_up_at = Some(Instant::now());
                Ok(())
            }
            // The next attempt is refused as that of a copy, until a take-over.
            End::OtherHistory => {
                tracing::warn!("the continuous backup has another history than this store");
                incarnation::settle(&apart.node, member, Declared::Copy).await.or_status().map(drop)
            }
        }
    }

    /// Takes each new checkpoint before a merge replaces the files of its seal by larger ones.
    async fn queue_checkpoints(&self, sender: mpsc::Sender<Queued>) -> Result<(), Status> {
        let (node, member) = (&self.service.node, &self.member);
        let mut checkpoints = member.checkpoints();
        checkpoints.mark_changed();
        while let Ok(place) = sender.reserve().await
            && checkpoints.changed().await.is_ok()
        {
            let (Some(checkpoint), sealed) = member.store().checkpoint_and_sealed() else {
                continue;
            };
            let keys = node.keys().current(member);
            if keys.has_keys() && !keys.locations().contains(&self.url) {
                register_location(node, member, &self.url).await?;
            }
            place.send((checkpoint, sealed));
        }
        Ok(())
    }

    /// Runs on the thread of the job.
    async fn add_increments(
        &self,
        mut uploader: Uploader,
        own: Option<Incarnation>,
        mut queued: mpsc::Receiver<Queued>,
        job: &mut Job,
    ) -> Result<End, BackupError> {
        let (began, clock) = (Instant::now(), &self.service.node.environment().clock);
        // `None` until this member has compared the newest point with its own history.
        let mut written_at: Option<Instant> = None;
        let mut revoked = uploader.folder().revocations_version(uploader.lineage()).await?;
        let mut queued = pin!(stream::poll_fn(|context| queued.poll_recv(context)).peekable());
        while began.elapsed() < limits::INCREMENT_CHAIN_CHECK_INTERVAL {
            let next = timeout(limits::INCREMENT_OWNER_CHECK_INTERVAL, queued.next()).await;
            job.check()?;
            if !uploader.is_current(own).await? {
                break;
            }
            if self.service.is_chain_damaged.load(Ordering::Relaxed) {
                return Ok(End::NeedsBackup("a verification has found damage".to_owned()));
            }
            let (checkpoint, sealed) = match next {
                Ok(Some(files)) => {
                    take_backlog(queued.as_mut(), uploader.tail().position).unwrap_or(files)
                }
                Ok(None) => return Err(BackupError::Cancelled),
                Err(_idle) => {
                    if written_at.is_some_and(|at| at.elapsed() >= limits::SIGN_OF_LIFE_INTERVAL) {
                        let now_us = clock();
                        let covering_seal = self.member.engine_summary().covering_seal;
                        uploader.report_idle(now_us, covering_seal).await?;
                        written_at = Some(Instant::now());
                    }
                    continue;
                }
            };
            let tail = uploader.tail();
            // The last leader may have written a seal earlier than this member.
            if checkpoint.seal < tail.seal {
                continue;
            }
            let Some(mut digests) = self.member.seals().digests(tail.seal, &checkpoint) else {
                return Ok(End::NeedsBackup(format!(
                    "this member does not remember seal {}",
                    tail.seal
                )));
            };
            if digests[0] != tail.digest {
                return Ok(End::OtherHistory);
            }
            digests.pop();
            if written_at.is_none() {
                uploader.repair_keys().await?;
            }
            revoked = revocations::save(&self.member.reader(), &uploader, revoked, clock()).await?;
            if !digests.is_empty() {
                let bytes = uploader.add((&checkpoint, &sealed), &digests, clock(), job).await?;
                self.service.metrics.backups().count_increment(bytes);
            }
            written_at = Some(Instant::now());
            let tail = uploader.tail();
            self.report(|status| {
                (status.seal, status.position) = (tail.seal, tail.position);
                (status.oldest_us, status.newest_us) = (uploader.oldest_us(), tail.last_event_us);
                if !std::mem::take(&mut status.error).is_empty() {
                    tracing::info!(position = tail.position, "the continuous backup is current");
                }
            });
        }
        Ok(End::Outdated)
    }
}

/// Takes the waiting checkpoints, and returns the last one: with an increment for each, a slow location would lag ever
/// more. Stops before a checkpoint whose merged files reach back before `position`, because these may be large.
fn take_backlog(
    mut queued: Pin<&mut Peekable<impl Stream<Item = Queued>>>,
    position: u64,
) -> Option<Queued> {
    let is_unmerged = |(checkpoint, _): &Queued| {
        checkpoint
            .runs
            .iter()
            .all(|run| run.positions.end <= position || run.positions.start >= position)
    };
    std::iter::from_fn(|| queued.as_mut().next_if(is_unmerged).now_or_never()?).last()
}

/// Lets the lag grow, also in an idle store. Returns whether there was a point.
fn forget_points(status: &mut v1::ContinuousBackupStatus) -> bool {
    (status.position, status.oldest_us, status.newest_us) = (0, 0, 0);
    std::mem::take(&mut status.seal) > 0
}
