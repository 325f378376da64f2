//! The task of a standby: it follows until a promotion is decided, and then founds the store.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckon_backup::{BackupError, Follower, Job, Manifest, Repository, run_on_own_thread};
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, StateSummary};
use reckon_engine::storage::{Checkpoint, Origin, Standby};
use reckon_raft::member::StandbyUpkeep;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{InheritRevocations, Report, following, promotion};
use crate::node::{Founding, Node, Restored};

/// The parts of a standby, on the thread of its job.
#[derive(Debug)]
pub(super) struct Running {
    pub node: Node,
    pub repository: Repository,
    pub follower: Follower,
    inherit: InheritRevocations,
}

/// Never returns.
pub(super) async fn run(node: Node, inherit: InheritRevocations) {
    let local = &node.shared.standby;
    let mut requests = local.requests.subscribe();
    loop {
        let working = local.working.lock().await;
        requests.mark_unchanged();
        let Some(standby) = node.standby().filter(|_| !local.leaving.lock().is_cancelled()) else {
            drop(working);
            promotion::announce_late(&node).await;
            let _ = requests.changed().await;
            continue;
        };
        node.report(|it| _ = it.started_at.get_or_insert_with(Instant::now));
        let ended = follow_and_found(&node, standby, inherit).await;
        drop(working);
        if let Err(error) = ended {
            tracing::warn!(error, "the standby has failed, and starts again");
            node.report(|it| it.promotion_error = Some(error));
            sleep(limits::STANDBY_POLL_INTERVAL).await;
        }
    }
}

/// Also returns when the node joins the successor, or gets another URL or cluster id.
async fn follow_and_found(
    node: &Node,
    standby: Standby,
    inherit: InheritRevocations,
) -> Result<(), String> {
    let options = &node.options().member;
    let upkeep = StandbyUpkeep::start(node.store().clone(), options, node.shared.restart.clone());
    node.report(|it| it.intake = Some(Arc::clone(&upkeep.intake)));
    let stop = node.shared.standby.leaving.lock().child_token();
    let _stopped_when_left = stop.clone().drop_guard();
    let own = node.clone();
    let cluster_id = standby.cluster_id.clone();
    let restored = run_on_own_thread(&node.environment().offload, move || async move {
        let repository = own.open_location(&standby.url)?;
        let follower = Follower {
            folder: repository.folder(&standby.from_cluster_id),
            store: own.store().clone(),
            rewriting: Arc::clone(&upkeep.rewriting),
            installed: upkeep.checkpoints.clone(),
        };
        let running = Running { node: own, repository, follower, inherit };
        let decided = tokio::select! {
            biased;
            () = stop.cancelled() => None,
            () = running.wait_for_other_target(&standby) => None,
            decision = promotion::decide(&running) => Some(decision),
            never = following::run(&running) => match never {},
        };
        upkeep.stop().await;
        let Some(decision) = decided else { return Ok(None) };
        let completing = running.complete(&decision, &standby.url);
        let restored = stop.run_until_cancelled(completing).await.transpose()?;
        Ok(restored.map(|restored| (restored, decision)))
    });
    let Some((restored, decision)) = restored.await.map_err(|it| it.to_string())? else {
        return Ok(());
    };
    let promotion::Decision { is_lossless, is_announced, .. } = decision;
    let position = restored.origin.position;
    let founding = async {
        node.change_promotion(move |it| {
            it.is_lossless = is_lossless;
            it.is_announced = is_announced;
        })
        .await?;
        node.found_restored(&cluster_id, &node.volume_id(), restored).await
    };
    founding.await.map_err(|error| error.to_string())?;
    tracing::info!(cluster_id, position, is_lossless, "the standby is promoted");
    Ok(())
}

impl Running {
    /// A standby serves no clients, so its rate has no limit. The task ends a job by dropping it.
    pub fn job(&self) -> Job {
        Job::new(CancellationToken::new(), self.node.shared.standby.progress.clone(), u64::MAX)
    }

    async fn wait_for_other_target(&self, known: &Standby) {
        let mut requests = self.node.shared.standby.requests.subscribe();
        while self
            .node
            .standby()
            .is_some_and(|it| it.url == known.url && it.cluster_id == known.cluster_id)
        {
            let _ = requests.changed().await;
        }
    }

    async fn complete(
        &self,
        decision: &promotion::Decision,
        url: &str,
    ) -> Result<Restored, BackupError> {
        let promotion::Decision { ref point, is_lossless, activates, .. } = *decision;
        let keyring = &self.node.environment().keyring;
        let checkpoint = self.follower.complete(point, keyring, &self.job()).await?;
        let manifest = &point.manifest;
        let mut notices = Vec::from_iter(self.notice_of_tokens(&checkpoint, is_lossless));
        let first_group = if is_lossless {
            Bytes::new()
        } else {
            self.later_revocations(manifest, &mut notices).await
        };
        let origin = Origin {
            cluster_id: manifest.cluster_id.clone(),
            backup_id: point.id.clone(),
            position: manifest.position,
            last_event_us: manifest.last_event_us,
            notices,
            first_group,
        };
        Ok(Restored {
            checkpoint,
            epoch: manifest.epoch,
            origin,
            activated: activates,
            kind: Founding::Promotion { is_lossless, url: url.to_owned() },
        })
    }

    /// The location may have revocations that the point lacks. Without it the promotion continues, and its notice says
    /// to repeat them.
    async fn later_revocations(&self, point: &Manifest, notices: &mut Vec<String>) -> Bytes {
        let reading = self.follower.folder.read_own_revocations(point);
        let Ok(Ok(lists)) = timeout(limits::PROMOTION_REVOCATIONS_TIMEOUT, reading).await else {
            return Bytes::new();
        };
        (self.inherit)(&self.node, &lists, notices).unwrap_or_default()
    }

    fn notice_of_tokens(&self, checkpoint: &Checkpoint, is_lossless: bool) -> Option<String> {
        self.node.security().current()?;
        let consequence = if !is_lossless {
            "create new ones, and repeat the last revocations"
        } else if StateSummary::of(&checkpoint.state).ok()?.level < FeatureLevel::SUCCESSION {
            "create new ones; only a source with feature level 9 passes them on"
        } else {
            return None;
        };
        Some(format!("capability tokens from before the promotion are refused: {consequence}"))
    }
}

impl Node {
    pub(super) fn report<T>(&self, change: impl FnOnce(&mut Report) -> T) -> T {
        change(&mut self.shared.standby.report.lock())
    }
}

/// The pause after a failure that follows a pause of this length.
pub(super) fn retry_delay(last: Duration, error: &BackupError) -> Duration {
    let longest = match error {
        BackupError::Repository { .. } | BackupError::AwaitsBackup => {
            limits::STANDBY_REQUEST_RETRY_DELAY_MAX
        }
        _ => limits::STANDBY_DOWNLOAD_RETRY_DELAY_MAX,
    };
    (last * 2).clamp(limits::STANDBY_POLL_INTERVAL, longest)
}

/// Replaces an error in the report, and logs the first of a series.
pub(super) fn note_error(known: &mut Option<String>, error: Option<String>, what: &str) {
    if known.is_none()
        && let Some(error) = &error
    {
        tracing::warn!(error, "{what}");
    }
    *known = error;
}
