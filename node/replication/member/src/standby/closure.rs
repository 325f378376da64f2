//! The source's part of a promotion: its leader finds the promotion at the location, and closes the store. The
//! continuous backup then uploads the closed state.
//!
//! There is no lease. But after its start and after a pause, each node looks once before it serves, so a source that
//! returns accepts no append.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::atomic::Ordering;

use reckon_backup::{BackupError, Folder, Promotion};
use reckon_base::limits;
use reckon_engine::engine::{Command, FeatureLevel};
use reckon_engine::storage::blocking;
use reckon_raft::proposer::ProposeError;
use reckon_raft::{Member, checkpointer};
use tokio::time::{Instant, sleep, timeout};

use super::task::note_error;
use crate::node::Node;

impl Node {
    /// Whether the store of this node is closed, because a standby has replaced it.
    pub fn is_replaced(&self) -> bool {
        self.shared.member.borrow().as_ref().is_some_and(|member| member.is_replaced())
    }

    /// Whether the process has stood still for so long that a standby may have been promoted meanwhile.
    pub(crate) fn was_paused(&self) -> bool {
        self.shared
            .awake_at
            .lock()
            .is_some_and(|at| at.elapsed() > limits::PROMOTION_LOOK_INTERVAL_MAX)
    }

    pub async fn wait_until_replaced(&self) {
        if let Some(mut replaced) = self.member().map(|member| member.watch_replaced())
            && replaced.wait_for(|is_replaced| *is_replaced).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

/// Never returns.
pub(super) async fn run(node: Node, url: String) {
    loop {
        // The answer to a look from before a pause would be outdated.
        tokio::select! {
            biased;
            () = wait_for_pause(&node) => node.shared.may_be_replaced.store(true, Ordering::SeqCst),
            never = look_regularly(&node, &url) => match never {},
        }
    }
}

async fn wait_for_pause(node: &Node) {
    loop {
        *node.shared.awake_at.lock() = Some(Instant::now());
        sleep(limits::INCREMENT_LOOK_INTERVAL).await;
        if node.was_paused() {
            return;
        }
    }
}

async fn look_regularly(node: &Node, url: &str) -> Infallible {
    let may_be_replaced = &node.shared.may_be_replaced;
    let serve = || may_be_replaced.store(false, Ordering::SeqCst);
    let interval = node.options().member.checkpointer.backup_interval.unwrap_or_default();
    let interval = interval.min(limits::PROMOTION_LOOK_INTERVAL_MAX);
    let (mut folder, mut look_at, mut was_found, mut logged) = (None, Instant::now(), false, None);
    loop {
        match node.member().filter(|member| !member.is_replaced()) {
            None => serve(),
            Some(member) if !member.leads() && !may_be_replaced.load(Ordering::SeqCst) => {}
            Some(_) if Instant::now() < look_at => {}
            Some(member) => {
                let mut finding = pin!(find(node, &member, url, &mut folder));
                let found = if let Ok(found) =
                    timeout(limits::PROMOTION_FIRST_LOOK_TIMEOUT, &mut finding).await
                {
                    found
                } else {
                    may_be_replaced.fetch_and(was_found, Ordering::SeqCst);
                    finding.await
                };
                was_found = found.as_ref().map_or(was_found, Option::is_some);
                may_be_replaced.fetch_and(was_found, Ordering::SeqCst);
                let error = match found {
                    Ok(Some(found)) if member.leads() => {
                        close(&member, found).await.err().map(|it| it.to_string())
                    }
                    found => found.err().map(|it| it.to_string()),
                };
                note_error(
                    &mut logged,
                    error,
                    "the store would not notice the promotion of a standby",
                );
                look_at = Instant::now()
                    + if was_found { limits::INCREMENT_RETRY_DELAYS[0] } else { interval };
            }
        }
        sleep(limits::INCREMENT_LOOK_INTERVAL).await;
    }
}

/// The promotion that applies to this store, with its generation. A copy of the store has none.
async fn find(
    node: &Node,
    member: &Member,
    url: &str,
    opened: &mut Option<Folder>,
) -> Result<Option<(u64, Promotion)>, BackupError> {
    let (level, own) = {
        let engine = blocking::read(member.engine());
        (engine.level(), engine.incarnation())
    };
    if level < FeatureLevel::INCREMENTS || node.keys().new_place.lock().is_some() {
        return Ok(None);
    }
    let folder = if let Some(folder) = opened {
        folder
    } else {
        let (node, url) = (node.clone(), url.to_owned());
        let repository = member.offload().run(move || node.open_location(&url)).await?;
        opened.insert(repository.folder(&member.identity().cluster_id))
    };
    let generation = match folder.generation_for(own).await {
        Ok(Some(generation)) => generation,
        Ok(None) | Err(BackupError::OtherHistory { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    Ok(folder.promotion(generation).await?.map(|promotion| (generation, promotion)))
}

async fn close(
    member: &Member,
    (generation, promotion): (u64, Promotion),
) -> Result<(), ProposeError> {
    member.proposer().propose_regardless(Command::Close { generation }.encode()).await?;
    tracing::warn!(
        successor = promotion.cluster_id,
        "a standby replaces this store, which is closed"
    );
    checkpointer::seal(member.proposer()).await.map(drop)
}
