//! Raises the feature level: the leader does so once every member, including learners, supports the next level.
//!
//! A member that applies a command that it does not support ends, and again at each start. So the leader asks all
//! members for the newest level that they support before it proposes the next one, and adds no member that does not
//! support the current level. The two operations exclude each other.
//!
//! The feature level of a store determines which commands its log may contain.

use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{Command, Engine, FeatureLevel, Outcome};
use reckon_engine::storage::blocking;
use reckon_log::types::PeerNode;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::advance::Advance;
use super::network::Connections;
use super::proposer::{ProposeError, Proposer};
use super::reads::ReadIndexes;
use super::state_machine::{Applied, SharedEngine};
use super::{RaftCore, engine_summary};

/// When the level is raised.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The newest level that this member supports. Only simulations set it below [`FeatureLevel::NEWEST`], for a member
    /// of an older version.
    pub newest: FeatureLevel,
    /// Whether the leader raises the level automatically; otherwise an operator requests it.
    pub automatic: bool,
    /// The leader does not raise the level automatically with fewer voters than this: members of an older version may
    /// still join a store that is being formed.
    pub voters_min: usize,
}

/// Why the level was not raised.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LevelError {
    /// Only the leader raises the level.
    #[error("this node is not the leader")]
    NotLeader,
    /// A member runs a version that does not support the level.
    #[error(
        "member {node_id} ({name}) runs version {version}, which supports feature level {known}, but level {wanted} is needed: \
         upgrade it first"
    )]
    Outdated {
        node_id: u64,
        name: String,
        version: String,
        known: FeatureLevel,
        wanted: FeatureLevel,
    },
    /// A member did not report the level that it supports.
    #[error(
        "member {node_id} ({name}) does not answer, so its support of feature level {wanted} cannot be checked"
    )]
    Silent { node_id: u64, name: String, wanted: FeatureLevel },
    /// The command was not committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Reads and raises the feature level of the store. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Levels {
    pub options: Options,
    pub raft: RaftCore,
    pub engine: SharedEngine,
    pub proposer: Proposer,
    pub reads: ReadIndexes,
    pub applied: watch::Receiver<Applied>,
    pub connections: Connections,
    pub advance: Arc<Advance>,
    /// Held while the level is raised, and while a member is added.
    pub deciding: Arc<Mutex<()>>,
}

impl Levels {
    /// The current level, as far as this member has applied.
    pub fn current(&self) -> FeatureLevel {
        blocking::read(&self.engine).level()
    }

    /// Raises the level whenever this member is the leader and every member supports the next one. Ends at the newest
    /// level, or with the member.
    pub async fn run(self, mut roles: watch::Receiver<()>) {
        let mut last_logged = None;
        while engine_summary::read_briefly(&self.engine, Engine::level)
            .is_none_or(|level| level < self.options.newest)
        {
            if self.may_raise() {
                match self.raise().await {
                    Ok(_) => last_logged = None,
                    Err(error) if last_logged.as_ref() != Some(&error) => {
                        tracing::info!(%error, "the feature level is not raised");
                        last_logged = Some(error);
                    }
                    Err(_) => {}
                }
            }
            // A new store gets its level as soon as it has its leader and voters, because its first requests may need it.
            let changed = timeout(limits::LEVEL_LOOK_INTERVAL, roles.changed()).await;
            if matches!(changed, Ok(Err(_))) || self.applied.has_changed().is_err() {
                return;
            }
        }
    }

    /// Raises the level now, if the periodic task would. That task repeats and logs a failure.
    pub async fn raise_if_automatic(&self) {
        if self.may_raise() {
            let _ = self.raise().await;
        }
    }

    fn may_raise(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let voters = metrics.membership_config.voter_ids().count();
        self.options.automatic
            && metrics.state == ServerState::Leader
            && voters >= self.options.voters_min
    }

    /// Raises the level step by step up to the newest one that this member supports, and returns it. Continues if the
    /// caller gives up: until the command is committed, no member may join that does not support it.
    pub async fn raise(&self) -> Result<FeatureLevel, LevelError> {
        let levels = self.clone();
        let raising = tokio::spawn(async move { levels.raise_now().await });
        raising.await.map_err(|_ended| LevelError::from(ProposeError::Unknown))?
    }

    async fn raise_now(&self) -> Result<FeatureLevel, LevelError> {
        let _membership_lock = self.deciding.lock().await;
        let mut level = self.latest_level().await?;
        while level < self.options.newest {
            let next = level.next();
            self.check_members(next).await?;
            level = match self.proposer.propose_level(Command::RaiseLevel(next).encode()).await? {
                Outcome::Level(level) => level,
                other => {
                    tracing::error!(?other, "raising the feature level has an unexpected outcome");
                    return Err(ProposeError::Unknown.into());
                }
            };
            tracing::info!(feature_level = %level, "the feature level is raised");
        }
        Ok(level)
    }

    /// Refuses a node that does not support the current level. The caller holds [`Levels::deciding`] until the node is
    /// a member.
    pub async fn check_joining(&self, node_id: u64, node: &PeerNode) -> Result<(), LevelError> {
        match self.latest_level().await? {
            FeatureLevel::FIRST => Ok(()),
            level => self.check_member(node_id, node, level).await,
        }
    }

    /// Returns the level after everything is applied that was committed before this call.
    async fn latest_level(&self) -> Result<FeatureLevel, LevelError> {
        let index =
            self.reads.next_as_leader().await.map_err(|_not_confirmed| LevelError::NotLeader)?;
        let mut applied = self.applied.clone();
        let reached = applied.wait_for(|applied| applied.next_index > index).await;
        reached.map_err(|_stopping| LevelError::NotLeader)?;
        Ok(self.current())
    }

    /// Checks that every other member supports a level, including members of an uncommitted membership.
    async fn check_members(&self, wanted: FeatureLevel) -> Result<(), LevelError> {
        let (own, members) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.id, Arc::clone(&metrics.membership_config))
        };
        let others = members.nodes().filter(|(node_id, _)| **node_id != own);
        let checks = others.map(|(node_id, node)| self.check_member(*node_id, node, wanted));
        futures::future::try_join_all(checks).await.map(drop)
    }

    async fn check_member(
        &self,
        node_id: u64,
        node: &PeerNode,
        wanted: FeatureLevel,
    ) -> Result<(), LevelError> {
        let name = node.name.clone();
        let limit = self.advance.call_timeout();
        let status = self.connections.status(&node.peer_address, limit).await.ok();
        let Some(status) = status.filter(|status| is_from(node, status)) else {
            return Err(LevelError::Silent { node_id, name, wanted });
        };
        let known = FeatureLevel::from_number(status.feature_level_max);
        if known >= wanted {
            return Ok(());
        }
        Err(LevelError::Outdated { node_id, name, version: status.version, known, wanted })
    }
}

/// Whether a member gave this answer, and not another node at its address: that node's program says nothing about the
/// member's.
fn is_from(member: &PeerNode, status: &v1::StatusResponse) -> bool {
    status.volume_id == member.volume_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_of_another_volume_is_ignored() {
        let member = PeerNode { volume_id: "a".to_owned(), ..PeerNode::default() };
        let answer = |volume_id: &str| {
            let volume_id = volume_id.to_owned();
            v1::StatusResponse { volume_id, feature_level_max: 9, ..v1::StatusResponse::default() }
        };
        assert!(is_from(&member, &answer("a")));
        assert!(!is_from(&member, &answer("b")));
    }
}
