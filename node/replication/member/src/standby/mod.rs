//! A standby: a node without an identity that follows the backups of another store, its source, until a promotion makes
//! it the founder or a member of the successor. `docs/standby.md` describes it for users.
//!
//! The source and the standby communicate only through the location of the backups.

mod closure;
mod following;
mod judge;
mod promotion;
mod task;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_api::v1;
use reckon_backup::{BackupError, Followed, Phase, Progress};
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_engine::storage::{Standby, StandbyPromotion};
use reckon_raft::Intake;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::keys::spawn_task;
use crate::node::{Node, NodeError};

/// The state of a standby that is not on its volume.
#[derive(Debug, Default)]
pub(crate) struct LocalStandby {
    /// Notifies of each request that changes the record on the volume.
    requests: watch::Sender<()>,
    /// Cancelled while the node joins the successor.
    leaving: Mutex<CancellationToken>,
    /// Held while the files of the standby may change.
    working: Arc<tokio::sync::Mutex<()>>,
    report: Mutex<Report>,
    progress: watch::Sender<Progress>,
    /// On a source: the id of the store in the promotion that its last poll has found.
    successor: Mutex<Option<String>>,
}

/// A standby that does not follow until this is dropped.
#[derive(Debug)]
pub(crate) struct Stopped {
    node: Node,
    working: Option<OwnedMutexGuard<()>>,
}

impl Drop for Stopped {
    fn drop(&mut self) {
        let local = &self.node.shared.standby;
        *local.leaving.lock() = CancellationToken::new();
        local.requests.send_replace(());
    }
}

/// The node whose promotion the location has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Founder {
    None,
    Own,
    Rival,
}

/// What the task of a standby has found.
#[derive(Debug, Default)]
struct Report {
    /// The beginning of the last poll that has reached the newest point.
    current_at: Option<Instant>,
    /// The same for the polls that also find backups.
    surveyed_at: Option<Instant>,
    /// When the task has begun.
    started_at: Option<Instant>,
    /// The last call for a promotion.
    called_at: Option<Instant>,
    sign_of_life_us: u64,
    loss_nonce: Option<String>,
    /// The last errors of the promotion, of the following, and of the checks.
    promotion_error: Option<String>,
    following_error: Option<String>,
    check_error: Option<String>,
    /// When the last check has begun, and why it has ruled out a promotion of this node.
    checked_at: Option<Instant>,
    obstacle: Option<String>,
    intake: Option<Arc<Intake>>,
}

/// Makes the first group of a new store from saved lists of revocations. Adds a notice if that lacks some of them.
pub type InheritRevocations =
    fn(&Node, &[(Bytes, u64)], &mut Vec<String>) -> Result<Bytes, BackupError>;

/// Starts the task of a standby, and the one that closes a source.
pub fn start(node: &Node, metrics: &Metrics, inherit: InheritRevocations) {
    let _on_upkeep = node.upkeep_runtime().enter();
    spawn_task("standby", node, metrics, move |node, _| task::run(node, inherit));
    if let Some(url) = node.options().continuous_backup_url.clone() {
        spawn_task("closure", node, metrics, move |node, _| closure::run(node, url.clone()));
    }
}

impl Node {
    /// The record of this node while it is a standby.
    pub fn standby(&self) -> Option<Standby> {
        // The catalogue of a member is locked during each seal.
        if self.shared.member.borrow().is_some() {
            return None;
        }
        self.store().standby().filter(|_| self.store().identity().is_none())
    }

    /// Makes an empty node a standby. A standby accepts another URL, and until its promotion another cluster id.
    pub async fn follow(&self, volume_id: &str, wanted: Standby) -> Result<(), NodeError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_may_follow(volume_id, &wanted)?;
        self.change_standby(|record| match record {
            Some(known) => {
                if let Some(promotion) =
                    known.promotion.as_mut().filter(|_| known.url != wanted.url)
                {
                    promotion.is_announced = false;
                }
                (known.url, known.cluster_id) = (wanted.url, wanted.cluster_id);
            }
            None => *record = Some(wanted),
        })
        .await
    }

    /// The refusals of [`Self::follow`]. An empty id of the source matches each.
    pub fn check_may_follow(&self, volume_id: &str, wanted: &Standby) -> Result<(), NodeError> {
        self.check_volume(volume_id)?;
        if wanted.cluster_id.is_empty() {
            return Err(NodeError::EmptyClusterId);
        }
        if let Some(own) = self.store().identity() {
            return Err(NodeError::already_initialised(&own));
        }
        let differs = |known: &Standby| {
            !["", &known.from_cluster_id].contains(&wanted.from_cluster_id.as_str())
                || (known.promotion.is_some() && known.cluster_id != wanted.cluster_id)
        };
        self.standby().filter(differs).map_or(Ok(()), |known| Err(NodeError::not_empty(known)))
    }

    /// Records the request for a promotion. An approval stays until another one replaces it.
    pub async fn promote(&self, request: v1::PromoteStandbyRequest) -> Result<(), NodeError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(&request.volume_id)?;
        let is_new = self.store().standby().ok_or(NodeError::NoStandby)?.promotion.is_none();
        // A request that lasts shows its obstacle in the status.
        if is_new
            && !request.is_only_founder
            && let Some(why) = self.find_obstacle().await
        {
            return Err(NodeError::NotPromotable(why));
        }
        let renew = || self.report(|it| it.called_at = Some(Instant::now()));
        renew();
        let recording = self.change_promotion(move |promotion| {
            promotion.is_lasting |= request.is_only_founder;
            promotion.activates |= request.activate;
            promotion.is_only_founder |= request.is_only_founder;
            if !request.approve_loss.is_empty() {
                promotion.approved_nonce = request.approve_loss;
            }
        });
        recording.await.map(|()| renew())
    }

    /// The result of a new check, or of the last one if the location is slow.
    async fn find_obstacle(&self) -> Option<String> {
        let asked_at = Instant::now();
        self.shared.standby.requests.send_replace(());
        while self.report(|it| it.checked_at < Some(asked_at))
            && asked_at.elapsed() < limits::PROMOTION_CHECK_WAIT
        {
            sleep(limits::INCREMENT_LOOK_INTERVAL).await;
        }
        self.report(|it| it.obstacle.clone())
    }

    pub fn standby_status(&self) -> Option<v1::StandbyStatus> {
        let Standby { url, from_cluster_id, cluster_id, promotion, .. } = self.standby()?;
        let point = Followed::of(self.store());
        let progress = *self.shared.standby.progress.borrow();
        let fetching = Some(progress).filter(|it| it.phase == Phase::Fetching).unwrap_or_default();
        let manifest = point.as_ref().map(|it| &it.manifest);
        let report = self.shared.standby.report.lock();
        let errors = [&report.promotion_error, &report.following_error, &report.check_error];
        let source_seen_us = manifest.map_or(0, |it| it.created_us).max(report.sign_of_life_us);
        // Until its first poll, a restarted node knows only the age of its point.
        let age = manifest.map(|it| {
            Duration::from_micros((self.environment().clock)().saturating_sub(it.created_us))
        });
        let lag = report
            .current_at
            .map(|at| at.elapsed())
            .or(age)
            .or(report.started_at.map(|at| at.elapsed()))
            .unwrap_or_default();
        // A poll that hangs has no error yet.
        let hangs = report.loss_nonce.is_some() && lag > self.options().promotion_quiet_time / 2;
        let hanging =
            hangs.then(|| "the location does not answer, and may have later events".to_owned());
        Some(v1::StandbyStatus {
            url,
            from_cluster_id,
            cluster_id,
            position: manifest.map_or(0, |it| it.position),
            last_event_us: manifest.map_or(0, |it| it.last_event_us),
            lag_ms: lag.as_millis() as u64,
            source_seen_us,
            point_id: point.map_or_default(|it| it.id),
            error: errors.into_iter().flatten().next().cloned().or(hanging).unwrap_or_default(),
            bytes_total: fetching.bytes_total,
            bytes_done: fetching.bytes_done,
            promotion: promotion.map(|promotion| v1::PromotionStatus {
                is_announced: promotion.is_announced,
                loss_nonce: report.loss_nonce.clone().unwrap_or_default(),
                approved_nonce: promotion.approved_nonce,
            }),
        })
    }

    /// The size of the disk of a standby and its free space, in bytes.
    pub fn standby_disk(&self) -> Option<(u64, u64)> {
        let intake = self.shared.standby.report.lock().intake.clone()?;
        intake.disk_total().zip(intake.disk_available())
    }

    /// Refuses a request that needs an empty volume.
    pub fn check_no_standby(&self) -> Result<(), NodeError> {
        self.standby().map_or(Ok(()), |standby| Err(NodeError::not_empty(standby)))
    }

    /// A standby joins only its successor.
    pub(crate) fn check_may_join(&self, cluster_id: &str) -> Result<(), NodeError> {
        let other = self.standby().filter(|standby| standby.cluster_id != cluster_id);
        other.map_or(Ok(()), |standby| Err(NodeError::not_empty(standby)))
    }

    /// Stops a standby that is about to join a store. `None`: the node is no standby.
    pub(crate) async fn stop_standby_for(
        &self,
        cluster_id: &str,
    ) -> Result<Option<Stopped>, NodeError> {
        self.check_may_join(cluster_id)?;
        if self.standby().is_none() {
            return Ok(None);
        }
        let mut stopped = Stopped { node: self.clone(), working: None };
        self.shared.standby.leaving.lock().cancel();
        stopped.working = Some(Arc::clone(&self.shared.standby.working).lock_owned().await);
        Ok(Some(stopped))
    }

    /// Empties a standby, and keeps its files for the snapshot installation.
    pub(crate) async fn leave_standby(&self, stopped: Option<Stopped>) -> Result<(), NodeError> {
        let Some(stopped) = stopped.filter(|_| self.standby().is_some()) else {
            return self.check_no_standby();
        };
        let leaving = self.environment().offload.run(move || {
            let stopped = stopped;
            stopped.node.store().leave_standby()
        });
        leaving.await.map_err(NodeError::failed("end its standby"))
    }

    /// Records which node the location names as promoted. The standby must also know that when the location is gone.
    async fn note_founder(&self, founder: Founder) -> Result<(), NodeError> {
        self.change_standby(move |record| {
            let Some(standby) = record else { return };
            standby.has_rival = founder == Founder::Rival;
            if founder == Founder::Own {
                // The source closes, so its clients need the successor.
                standby.promotion = standby.promotion.take().or(standby.lapsed_promotion.take());
                if let Some(promotion) = &mut standby.promotion {
                    (promotion.is_announced, promotion.is_lasting) = (true, true);
                }
            }
        })
        .await
    }

    async fn let_promotion_lapse(&self) -> Result<(), NodeError> {
        self.change_standby(|record| {
            if let Some(standby) = record {
                standby.lapsed_promotion = standby.promotion.take_if(|it| !it.is_lasting);
            }
        })
        .await
    }

    async fn change_promotion(
        &self,
        change: impl FnOnce(&mut StandbyPromotion) + Send + 'static,
    ) -> Result<(), NodeError> {
        self.change_standby(|record| {
            if let Some(standby) = record {
                change(standby.promotion.get_or_insert_default());
            }
        })
        .await
    }

    async fn change_standby(
        &self,
        change: impl FnOnce(&mut Option<Standby>) + Send + 'static,
    ) -> Result<(), NodeError> {
        let node = self.clone();
        // Also notifies if the caller gives up.
        let changing = self.environment().offload.run(move || {
            let asked = |it: Standby| (it.url, it.cluster_id, it.promotion);
            let before = node.store().standby().map(asked);
            let changed = node.store().change_standby(change);
            if node.store().standby().map(asked) != before {
                node.shared.standby.requests.send_replace(());
            }
            changed
        });
        changing.await.map_err(NodeError::failed("record its standby"))
    }
}
