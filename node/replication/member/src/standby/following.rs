//! Polls for new points, and checks early what a promotion will need.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use reckon_backup::{BackupError, Job};
use reckon_base::limits;
use reckon_engine::encryption::MasterKeyId;
use reckon_engine::engine::keys::Keys;
use tokio::time::{Instant, timeout};

use super::Founder;
use super::promotion::own_promotion;
use super::task::{Running, note_error, retry_delay};

/// The times of the last successful checks.
#[derive(Debug, Default)]
struct Checked {
    /// With the master keys of the source at that time.
    keys: Option<(BTreeSet<MasterKeyId>, Instant)>,
    write: Option<Instant>,
}

pub(super) async fn run(running: &Running) -> Infallible {
    let Running { node, follower, .. } = running;
    let mut requests = node.shared.standby.requests.subscribe();
    let mut job = running.job();
    let mut checked = Checked::default();
    let mut polls = 0_u64;
    let mut pause = Duration::ZERO;
    let mut installed = follower.installed.subscribe();
    let mut active_at = Instant::now();
    let mut is_idle = false;
    loop {
        let began = Instant::now();
        let is_survey = polls.is_multiple_of(if is_idle {
            limits::IDLE_STANDBY_POLLS_PER_SURVEY
        } else {
            limits::STANDBY_POLLS_PER_SURVEY
        });
        let polling = async {
            let is_current = !is_survey && follower.add_next(&mut job).await?;
            // A sign of life can announce a backup that only a survey finds.
            if is_current
                && is_idle
                && let Ok(sign_of_life_us) = follower.check_source().await
            {
                node.report(|report| report.sign_of_life_us = sign_of_life_us);
            } else if !is_current || is_idle {
                follower.catch_up(&mut job).await?;
                let sign_of_life_us = follower.check_source().await?;
                node.report(|report| report.sign_of_life_us = sign_of_life_us);
            }
            Ok(())
        };
        let error = polling.await.err();
        node.report(|report| {
            if error.is_none() {
                report.current_at = Some(began);
                report.surveyed_at = is_survey.then_some(began).or(report.surveyed_at);
            }
            note_error(
                &mut report.following_error,
                error.as_ref().map(describe),
                "the standby does not advance",
            );
        });
        if is_survey || is_idle {
            let error = check(running, &mut checked, &job).await.err();
            // A promotion may go on without the location. And it is no fault that another node is the founder.
            let obstacle =
                error.as_ref().filter(|it| !matches!(it, BackupError::Repository { .. }));
            let obstacle = obstacle.map(ToString::to_string);
            let error = error
                .filter(|it| !matches!(it, BackupError::Promoted { is_same_standby: true, .. }));
            node.report(|it| {
                (it.checked_at, it.obstacle) = (Some(began), obstacle);
                let error = error.map(|it| it.to_string());
                note_error(&mut it.check_error, error, "the standby cannot be promoted");
            });
        }
        let promotion = node.standby().and_then(|it| it.promotion);
        if installed.borrow_and_update().has_changed() || promotion.is_some() {
            active_at = Instant::now();
        }
        is_idle = active_at.elapsed() >= limits::STANDBY_IDLE_AFTER;
        let is_announced = promotion.is_some_and(|it| it.is_announced);
        let awaits_closure = is_announced
            && node.report(|it| it.loss_nonce.is_none() && it.promotion_error.is_none());
        pause = match &error {
            Some(error) => retry_delay(pause, error),
            None if is_idle => limits::IDLE_STANDBY_POLL_INTERVAL,
            None if awaits_closure => limits::PROMOTING_STANDBY_POLL_INTERVAL,
            None => limits::STANDBY_POLL_INTERVAL,
        };
        let is_requested = timeout(pause, requests.changed()).await.is_ok();
        polls = if is_requested || error.is_some() { 0 } else { polls + 1 };
    }
}

/// Fails if another node was promoted, if the master keys do not open the key table, or if the node may not write.
async fn check(running: &Running, last: &mut Checked, job: &Job) -> Result<(), BackupError> {
    let Running { node, follower, .. } = running;
    let folder = &follower.folder;
    let generation = folder.generation().await?;
    if let Some((generation, own)) = generation.zip(own_promotion(node)) {
        let found = folder.promotion(generation).await?;
        let founder = match &found {
            None => Founder::None,
            Some(it) if it.is_of_same_node(&own) => Founder::Own,
            Some(_) => Founder::Rival,
        };
        // The node has logged a failure, and the next survey repeats this.
        let _ = node.note_founder(founder).await;
        if let Some(other) = found.filter(|_| founder == Founder::Rival) {
            return Err(folder.promoted(generation, other, &own));
        }
    }
    let keys = node.store().checkpoint().and_then(|it| Keys::of_state(&it.state).ok());
    let masters: BTreeSet<_> = keys.iter().flat_map(|it| it.masters().keys().copied()).collect();
    // A key file that the node loses is a change too.
    let keyring = &node.environment().keyring;
    let has_all = masters.iter().all(|id| keyring.master_keys().get(*id).is_some());
    let is_recent = |at: Instant| at.elapsed() < limits::STANDBY_KEY_CHECK_INTERVAL;
    if !has_all || !last.keys.as_ref().is_some_and(|it| it.0 == masters && is_recent(it.1)) {
        follower.check_keys(keyring, job).await?;
        last.keys = Some((masters, Instant::now()));
    }
    // The write would create a deleted folder again.
    if generation.is_some() && !last.write.is_some_and(is_recent) {
        folder.check_may_announce().await?;
        last.write = Some(Instant::now());
    }
    Ok(())
}

fn describe(error: &BackupError) -> String {
    match error {
        BackupError::Damaged { .. } => {
            format!("{error}; the standby continues with the next backup of the source")
        }
        _ => error.to_string(),
    }
}
