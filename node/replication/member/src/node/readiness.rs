//! The readiness and the liveness of a node.

use std::sync::atomic::Ordering;

use reckon_base::limits;
use reckon_raft::Member;

use super::Node;

impl Node {
    /// Waits for the state from before the restart. Until then reads could return an older one.
    pub(crate) async fn wait_until_recovered(&self, member: &Member) {
        match member.recovered().await {
            Ok(()) => self.shared.recovered.store(true, Ordering::SeqCst),
            // Raft has stopped. If it has failed, the node ends with that error.
            Err(error) => tracing::debug!(%error, "the state was not recovered"),
        }
    }

    /// Returns false if a member that has just started does not serve clients in time.
    pub async fn recovers_soon(&self, member: &Member) -> bool {
        tokio::time::timeout(limits::LEADER_WAIT, self.wait_until_recovered(member)).await.is_ok()
    }

    /// Whether the state from before the restart is applied again; otherwise the reason why not. From then on the node
    /// serves clients, including stale reads while it catches up with the store.
    pub fn recovered(&self) -> Result<(), String> {
        self.replayed()?;
        if self.was_paused() || self.shared.may_be_replaced.load(Ordering::SeqCst) {
            return Err(self.successor().map_or_else(
                || "the node is checking whether a standby has replaced its store".to_owned(),
                |successor| {
                    format!("the store {successor} replaces this one, which is about to close")
                },
            ));
        }
        Ok(())
    }

    /// Like [`Self::recovered`], but the store may be replaced. Such a store still uploads its state.
    pub fn replayed(&self) -> Result<(), String> {
        if self.shared.recovered.load(Ordering::SeqCst) {
            return Ok(());
        }
        if let Some(abstaining) = self.member().and_then(|it| it.abstention().current()) {
            return Err(format!("the node cannot serve: {abstaining}"));
        }
        Err("the node has restarted, and is replaying its log or waiting for a leader to confirm it".to_owned())
    }

    /// Whether the node has joined, has caught up with the store since it started, and is not stopping; otherwise the
    /// reason why not.
    pub fn started(&self) -> Result<(), String> {
        if self.draining() {
            return Err("the node is stopping".to_owned());
        }
        if let Some(fence) = self.fence_in_force() {
            return Err(format!("the member is fenced: {}", fence.reason));
        }
        let Some(member) = self.member() else {
            if self.standby().is_some() {
                return Err("the node is a standby".to_owned());
            }
            return Err(
                "the node has no identity: it must be initialised or join a store".to_owned()
            );
        };
        self.check_lag()?;
        self.recovered()?;
        if !self.shared.caught_up.load(Ordering::SeqCst) {
            return Err("the node is catching up with its store".to_owned());
        }
        if member.installer().busy() {
            return Err("the node is installing a checkpoint".to_owned());
        }
        let metrics = member.metrics();
        let known = metrics.membership_config.get_node(&metrics.id).is_some();
        if !known {
            return Err(
                "the node has an id, but the leader has not added it to the membership".to_owned()
            );
        }
        metrics.running_state.map_err(|fatal| fatal.to_string())
    }

    /// Whether the node has started, and is not stalled while other members serve; otherwise the reason why not. Without
    /// a majority it stays ready for stale reads.
    pub fn ready(&self) -> Result<(), String> {
        match self.member().and_then(|member| member.advance().exclusion()) {
            Some(stall) => Err(format!("the node cannot advance: {stall}")),
            None => self.started(),
        }
    }

    /// Whether clients should use this node; otherwise the reason why not. Only the operator opens its stores after
    /// their nodes are ready.
    pub fn takes_calls(&self) -> Result<(), String> {
        self.ready()?;
        if self.options().expect > 0 && !self.member().is_some_and(|member| member.activated()) {
            return Err("the store is being formed, and is not open to clients yet".to_owned());
        }
        Ok(())
    }

    /// Whether Raft's core answers. The port alone may answer although Raft has stopped.
    pub async fn live(&self) -> Result<(), String> {
        let Some(member) = self.member() else { return Ok(()) };
        let answer = member.raft().with_raft_state(|_| ());
        match tokio::time::timeout(limits::RAFT_CORE_ANSWER_TIMEOUT, answer).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(fatal)) => Err(format!("raft has stopped: {fatal}")),
            Err(_elapsed) => Err("raft's core does not answer".to_owned()),
        }
    }
}
