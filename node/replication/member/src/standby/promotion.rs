//! Executes a requested promotion: observes the standby for the [`PromotionJudge`], and closes the source.

use reckon_backup::{BackupError, Followed, Promotion, Repository, Stage, digest};
use reckon_base::limits;
use reckon_engine::engine::closed_generation;
use reckon_engine::storage::StandbyPromotion;
use tokio::time::{Instant, sleep, timeout};

use super::Founder;
use super::judge::{Action, Announcement, Observation, PromotionJudge};
use super::task::{Running, note_error, retry_delay};
use crate::node::Node;

const NONCE_BYTES: usize = 8;

/// The point with which the store is founded.
#[derive(Debug)]
pub(super) struct Decision {
    pub point: Followed,
    pub is_lossless: bool,
    /// Whether the location has the final stage of the promotion.
    pub is_announced: bool,
    pub activates: bool,
}

/// Waits for the request of a promotion, and for its decision. The volume has the point when this returns.
pub(super) async fn decide(running: &Running) -> Decision {
    let node = &running.node;
    let mut requests = node.shared.standby.requests.subscribe();
    loop {
        node.report(|report| report.loss_nonce = None);
        while request(node).is_none() {
            node.report(|report| report.promotion_error = None);
            let _ = requests.changed().await;
        }
        tokio::select! {
            biased;
            () = wait_until_given_up(node) => {}
            decision = pursue(running) => return decision,
        }
        if node.let_promotion_lapse().await.is_ok() {
            tracing::info!("the promotion is no longer requested");
        } else {
            sleep(limits::STANDBY_POLL_INTERVAL).await;
        }
    }
}

/// The request of a person must not close the source after the command has ended.
async fn wait_until_given_up(node: &Node) {
    let is_recent = |at: Instant| at.elapsed() < limits::PROMOTION_REQUEST_LIFETIME;
    while request(node).is_some_and(|it| it.is_lasting)
        || node.report(|it| it.called_at.is_some_and(is_recent))
    {
        sleep(limits::PROMOTING_STANDBY_POLL_INTERVAL).await;
    }
}

async fn pursue(running: &Running) -> Decision {
    let Running { node, follower, .. } = running;
    let interval = limits::PROMOTING_STANDBY_POLL_INTERVAL;
    let mut requests = node.shared.standby.requests.subscribe();
    let asked_at = Instant::now();
    // The survey of the follower may have begun a moment earlier.
    node.shared.standby.requests.send_replace(());
    let has_polled = || node.report(|it| it.checked_at >= Some(asked_at));
    let mut judge =
        PromotionJudge::new(node.options().promotion_quiet_time, limits::PROMOTION_CLOSING_TIME);
    let mut pause = interval;
    loop {
        let _ = timeout(pause, requests.changed()).await;
        let last_pause = std::mem::replace(&mut pause, interval);
        let Some((point, request)) = follower.intact_point().zip(request(node)) else { continue };
        let nonce = loss_nonce(&point);
        let (is_current, is_following) =
            node.report(|it| (it.surveyed_at >= Some(asked_at), it.following_error.is_none()));
        let seen = Observation {
            elapsed: asked_at.elapsed(),
            point_id: &point.id,
            loss_nonce: &nonce,
            approved_nonce: &request.approved_nonce,
            closed_generation: node
                .store()
                .checkpoint()
                .and_then(|it| closed_generation(&it.state).ok()?),
            fetched_bytes: is_following.then(|| node.shared.standby.progress.borrow().bytes_done),
            is_current,
            has_polled: has_polled(),
            has_announced: request.is_announced,
        };
        let mut action = judge.step(&seen);
        let mut is_announced = false;
        if let Action::Announce { is_first } = action {
            let result = close_source(running, &point, &seen, is_first).await;
            is_announced = result.is_ok();
            let error = result.as_ref().err().map(ToString::to_string);
            node.report(|it| {
                note_error(&mut it.promotion_error, error, "the source cannot be closed");
            });
            if let Err(error) = &result {
                pause = retry_delay(last_pause, error);
            }
            let announcement = match result {
                Ok(generation) => Announcement::Written { generation },
                Err(error) if may_go_on_after(&error, running, &point) => Announcement::Postponed,
                Err(_) => Announcement::Refused,
            };
            let seen =
                Observation { elapsed: asked_at.elapsed(), has_polled: has_polled(), ..seen };
            action = judge.conclude(&seen, announcement);
            if follower.intact_point().is_none_or(|now| now.id != point.id) {
                continue;
            }
        }
        let has_loss = matches!(action, Action::OfferLoss | Action::Found { is_lossless: false });
        node.report(|report| report.loss_nonce = has_loss.then_some(nonce));
        if let Action::Found { is_lossless } = action {
            return Decision { point, is_lossless, is_announced, activates: request.activates };
        }
    }
}

/// Returns the generation of the promotion.
async fn close_source(
    running: &Running,
    point: &Followed,
    seen: &Observation<'_>,
    checks_keys: bool,
) -> Result<u64, BackupError> {
    let Running { node, repository, follower, .. } = running;
    if !seen.is_approved() {
        within_timeout(follower.check_source()).await?;
    }
    if checks_keys {
        follower.check_keys(&node.environment().keyring, &running.job()).await?;
    }
    announce(node, repository, Some(point), |generation| seen.is_final_in(generation)).await
}

/// Whether a loss may be approved although the source was not closed. The location may be lost together with the
/// source. But only it has the keys, and only it decides between two nodes.
fn may_go_on_after(error: &BackupError, running: &Running, point: &Followed) -> bool {
    let has_rival = running.node.store().standby().is_none_or(|it| it.has_rival);
    match error {
        BackupError::Repository { .. } => !point.manifest.needs_keys && !has_rival,
        other => matches!(other, BackupError::AwaitsBackup),
    }
}

/// Closes the source of a store that was founded while the location did not answer.
pub(super) async fn announce_late(node: &Node) {
    let mut logged = None;
    while let Some(standby) = node.store().standby()
        && standby.promotion.is_some_and(|it| !it.is_announced)
        && node.store().identity().is_some()
    {
        let own = node.clone();
        let opening = node.environment().offload.run(move || own.open_location(&standby.url));
        let point = Followed::of(node.store());
        let announcing = async { announce(node, &opening.await?, point.as_ref(), |_| true).await };
        let Err(error) = announcing.await else {
            return tracing::info!("the location has the promotion, so the source closes");
        };
        note_error(
            &mut logged,
            Some(error.to_string()),
            "the source of this store is not closed yet",
        );
        sleep(limits::PROMOTION_POLL_INTERVAL_MAX).await;
    }
}

/// What this node writes to the location.
pub(super) fn own_promotion(node: &Node) -> Option<Promotion> {
    let cluster_id = node.store().standby()?.cluster_id;
    Some(Promotion {
        cluster_id,
        volume_id: node.volume_id(),
        node_name: node.options().name.clone(),
        stage: Stage::Planned,
        position: None,
    })
}

fn request(node: &Node) -> Option<StandbyPromotion> {
    node.store().standby()?.promotion
}

/// Writes the file that closes the source, and returns its generation. `is_final_in`: see
/// [`Observation::is_final_in`].
async fn announce(
    node: &Node,
    repository: &Repository,
    point: Option<&Followed>,
    is_final_in: impl FnOnce(u64) -> bool,
) -> Result<u64, BackupError> {
    let (standby, mut own) =
        node.store().standby().zip(own_promotion(node)).ok_or(BackupError::Cancelled)?;
    let folder = repository.folder(&standby.from_cluster_id);
    let writing = async {
        if node.member().is_none() {
            repository.check_unused(&own.cluster_id).await?;
        }
        let generation = match folder.generation().await? {
            None if standby.has_rival => {
                let what = "another node was promoted, and the folder of the source is deleted";
                return Err(BackupError::NotFound(what.to_owned()));
            }
            found => found.or(point.map(|it| it.manifest.generation)).unwrap_or(0),
        };
        if is_final_in(generation) {
            own.stage = Stage::Final;
            own.position = point
                .filter(|it| it.manifest.generation == generation)
                .map(|it| it.manifest.position);
        }
        let replaces_own = standby.promotion.is_some_and(|it| it.is_only_founder);
        folder.announce(generation, &own, replaces_own).await.map(|()| generation)
    };
    let written = within_timeout(writing).await;
    let recording = async {
        match &written {
            Ok(_) => node.note_founder(Founder::Own).await,
            Err(BackupError::Promoted { .. }) => node.note_founder(Founder::Rival).await,
            Err(_) => Ok(()),
        }
    };
    recording.await.or(Err(BackupError::Cancelled)).and(written)
}

async fn within_timeout<T>(
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, BackupError> {
    timeout(limits::PROMOTION_WRITE_TIMEOUT, work).await.unwrap_or_else(|_elapsed| {
        Err(BackupError::Repository {
            what: "the promotion cannot be written".to_owned(),
            why: "the location does not answer".to_owned(),
        })
    })
}

/// Names the loss of all that follows a point. All nodes with that point have the same nonce.
fn loss_nonce(point: &Followed) -> String {
    let manifest = &point.manifest;
    let facts = format!("{} {} {}", manifest.cluster_id, manifest.position, manifest.digest);
    digest::hex(&digest::of(facts.as_bytes())[..NONCE_BYTES])
}
