//! Detects why a node must end, and shuts it down with little interruption for clients.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::time::Duration;

use futures::FutureExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_base::limits;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

use crate::fitness::Fitness;
use crate::node::Node;
use reckon_raft::{Member, checkpointer};

/// The signals that end a node. They are installed first: the first process of a container has no default action, so a
/// signal during a long replay would otherwise be lost.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Installs the handlers for SIGTERM and SIGINT.
    pub fn install() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Returns when one of the signals arrives.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Waits for a signal. Returns an error if the node fails: the process must not continue without Raft.
pub async fn wait(node: &Node, signals: &mut Signals) -> anyhow::Result<()> {
    tokio::select! {
        () = signals.received() => Ok(()),
        fatal = must_stop(node) => Err(fatal),
    }
}

/// Waits until the node cannot continue, and returns the reason.
pub async fn must_stop(node: &Node) -> anyhow::Error {
    tokio::select! {
        why = member_ended(node) => why,
        why = store_failed(node) => why,
        why = node.must_restart() => anyhow::anyhow!("{why}: the process has to restart"),
    }
}

/// Waits until the store refuses all writes after an error. Polls it, since the next write may be much later.
async fn store_failed(node: &Node) -> anyhow::Error {
    loop {
        if let Some(poison) = node.store().poison() {
            return poison.into();
        }
        tokio::time::sleep(limits::DISK_SAMPLE_INTERVAL).await;
    }
}

/// Waits until the member has failed or ended, and returns the reason.
async fn member_ended(node: &Node) -> anyhow::Error {
    let mut member = node.watch_member();
    let running = match member.wait_for(Option::is_some).await {
        Ok(running) => running.clone(),
        Err(_closed) => None,
    };
    let Some(running) = running else { return std::future::pending().await };
    let mut metrics = running.raft().metrics();
    let mut failed = running.failed();
    loop {
        // Polled periodically: the metrics change with every entry, and each change would notify this task.
        if let Some(Err(_closed)) = metrics.changed().now_or_never() {
            return anyhow::anyhow!("raft has ended: the process has to restart");
        }
        if let Err(fatal) = &metrics.borrow_and_update().running_state {
            return anyhow::anyhow!("raft has failed: {fatal}");
        }
        tokio::select! {
            () = tokio::time::sleep(limits::RAFT_LOOK_INTERVAL) => {}
            Ok(why) = failed.wait_for(Option::is_some) => {
                let why = why.clone().unwrap_or_default();
                return anyhow::anyhow!(why);
            }
        }
    }
}

/// Seals, transfers the leadership, stops accepting new work, waits for requests in progress, and closes the files.
/// `clients` ends when the last request is answered.
pub async fn drain(node: &Node, until: Instant, clients: impl Future<Output = ()>) {
    tracing::info!("the node is shutting down");
    // A fenced member neither seals nor transfers the leadership.
    let fenced = node.check_not_fenced().is_err();
    if let Some(member) = node.member()
        && !fenced
    {
        let has_continuous_backup = node.options().continuous_backup_url.is_some();
        if has_continuous_backup && !node.is_read_replica() {
            // Requests in progress keep half of the time.
            let limit = limits::LAST_SEAL_TIMEOUT.min((until - Instant::now()) / 2);
            let _ = tokio::time::timeout(limit, wait_for_upload_of_leader(&member)).await;
        }
        if tokio::time::timeout(limits::LAST_SEAL_TIMEOUT, seal(&member, has_continuous_backup))
            .await
            .is_err()
        {
            tracing::warn!(
                "the store was not sealed in time: the next start replays more of the log"
            );
        }
        wait_for_last_increment(node).await;
        transfer_leadership(node, &member).await;
    }
    node.drain();
    if tokio::time::timeout_at(until, clients).await.is_err() {
        tracing::warn!("some requests were still in progress at the end of shutdown.drain_ms");
    }
    if let Some(member) = node.member()
        && tokio::time::timeout(CLOSE_TIMEOUT, member.shutdown()).await.is_err()
    {
        tracing::warn!("the log was not closed in time: the next start replays it");
    }
}

/// The timeout for closing the log, which takes one last sync.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The leader needs a quorum for the seal that its continuous backup uploads, and the other voters may be stopping too.
/// A stopping leader seals at once, any other within its interval.
async fn wait_for_upload_of_leader(member: &Member) -> Option<()> {
    member.other_leader()?;
    let index = member.reads().next().await.ok()?;
    member.applied().wait_for(|it| it.next_index > index).await.ok()?;
    let seal = member.engine_summary().covering_seal;
    loop {
        let (_, leader) = member.other_leader()?;
        let request = reckon_api::v1::ProbeRequest::default();
        let answer =
            member.connections().probe(&leader.peer_address, request, limits::PEER_CALL_TIMEOUT);
        if answer.await.ok()?.uploaded_seal? >= seal {
            return Some(());
        }
        tokio::time::sleep(limits::INCREMENT_LOOK_INTERVAL).await;
    }
}

/// Seals the store on all members if this member is the leader, so that the next start replays little. A continuous
/// backup also needs the changes that add no event.
async fn seal(member: &Member, has_continuous_backup: bool) {
    let store = member.store();
    let (seal, end) = store.checkpoint().map_or((0, 0), |it| (it.seal, it.end_position));
    let has_changed = member.reader().next_position() != end
        || (has_continuous_backup && member.engine_summary().covering_seal > seal);
    if !member.leads() || !has_changed || store.poison().is_some() {
        return;
    }
    let mut checkpoints = member.checkpoints();
    match checkpointer::seal(member.proposer()).await {
        Ok(seal) => {
            if checkpoints.wait_for(|durable| *durable >= seal).await.is_ok() {
                tracing::info!(seal, "sealed the store before the shutdown");
            }
        }
        Err(error) => tracing::warn!(%error, "the store was not sealed before the shutdown"),
    }
}

/// After its restart, this member would know no earlier seal than its last one, and would have to make a backup.
async fn wait_for_last_increment(node: &Node) {
    let seal = node.store().checkpoint().map_or(0, |checkpoint| checkpoint.seal);
    let mut status = node.continuous_backup().subscribe();
    let settled = status.wait_for(|status| {
        status.as_ref().is_none_or(|it| it.seal >= seal || it.makes_backup || !it.error.is_empty())
    });
    if tokio::time::timeout(limits::LAST_INCREMENT_TIMEOUT, settled).await.is_err() {
        tracing::warn!(seal, "the continuous backup lacks the last seal before the shutdown");
    }
}

async fn transfer_leadership(node: &Node, member: &Member) {
    if !member.leads() || member.metrics().membership_config.voter_ids().count() < 2 {
        return;
    }
    // Without a fit voter, any voter is better than the wait for an election.
    let to = Fitness { node, leader: member }.choose_leader(0).await.unwrap_or(0);
    match member.transfer_leader(to, limits::TRANSFER_TIMEOUT).await {
        Ok((leader, term)) => tracing::info!(leader, term, "transferred the leadership"),
        Err(error) => {
            tracing::warn!(%error, "the leadership was not transferred: an election follows");
        }
    }
}
