//! While this node leads, it reads a share of the newest point of the continuous backup each hour. Damage causes a backup.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use reckon_backup::{BackupError, Point, Share, choose, verify_share};
use reckon_base::limits;
use reckon_raft::Member;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;

use super::BackupsService;

/// Never returns. It has a job slot of its own, so that it delays no increment and refuses no request.
pub(super) async fn run(service: &BackupsService, member: &Member, url: &str) -> Infallible {
    let apart = BackupsService { jobs: Arc::new(Semaphore::new(1)), ..service.clone() };
    let clock = &service.node.environment().clock;
    // The last check of the previous leader is at most this old.
    let interval_us = limits::INCREMENT_CHAIN_CHECK_INTERVAL.as_secs() * 1_000_000;
    let mut previous_us = clock().saturating_sub(interval_us);
    loop {
        let share = Share { previous_us, now_us: clock() };
        let cluster_id = member.identity().cluster_id.clone();
        let checking = apart.run_job(
            url.to_owned(),
            watch::Sender::default(),
            move |repository, mut job| async move {
                let folder = repository.folder(&cluster_id);
                let selection = choose(&folder, &Point::Latest).await?;
                match verify_share(&folder, &selection, share, &mut job).await {
                    Err(damage @ BackupError::Damaged { .. }) => Ok(Some(damage)),
                    verified => verified.map(|()| None),
                }
            },
        );
        match checking.await {
            Ok(None) => previous_us = share.now_us,
            // The next check repeats this share, because this one has ended at the first damage.
            Ok(Some(damage)) => {
                tracing::warn!(%damage, "the continuous backup is damaged, and begins again");
                service.is_chain_damaged.store(true, Ordering::Relaxed);
            }
            // The uploads report a location that fails or lacks a point.
            Err(error) => {
                tracing::debug!(%error, "the check of the continuous backup is postponed");
            }
        }
        sleep(limits::INCREMENT_CHAIN_CHECK_INTERVAL).await;
    }
}
