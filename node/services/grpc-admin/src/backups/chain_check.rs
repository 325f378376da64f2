//! While this node leads, it reads a share of the newest point of the continuous backup each hour. Damage causes a backup.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use reckon_backup::{BackupError, Point, choose, verify_share};
use reckon_base::limits;
use reckon_member::incarnation::{self, Declared};
use reckon_raft::Member;
use reckon_requests::refusals::OrStatus as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tonic::Status;

use super::BackupsService;

/// Never returns. It has a job slot of its own, so that it delays no increment and refuses no request.
pub(super) async fn run(service: &BackupsService, member: &Member, url: &str) -> Infallible {
    let apart = BackupsService { jobs: Arc::new(Semaphore::new(1)), ..service.clone() };
    loop {
        match find_damage(&apart, member, url).await {
            Ok(None) => {}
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

async fn find_damage(
    service: &BackupsService,
    member: &Member,
    url: &str,
) -> Result<Option<BackupError>, Status> {
    let own = incarnation::settle(&service.node, member, Declared::Nothing).await.or_status()?;
    let now_us = (service.node.environment().clock)();
    let cluster_id = member.identity().cluster_id.clone();
    let checking = service.run_job(
        url.to_owned(),
        watch::Sender::default(),
        move |repository, mut job| async move {
            let folder = repository.folder(&cluster_id);
            // A copy of the store must write nothing there.
            folder.generation_for(own).await?;
            let selection = choose(&folder, &Point::Latest).await?;
            match verify_share(&folder, &selection, now_us, &mut job).await {
                Err(damage @ BackupError::Damaged { .. }) => Ok(Some(damage)),
                verified => verified.map(|()| None),
            }
        },
    );
    checking.await
}
