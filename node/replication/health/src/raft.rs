//! Observes Raft on this node, and updates the metrics and the HTTP probes from what it finds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::ServerState;
use reckon_base::limits;
use reckon_base::metrics::{Metrics, RaftRole, RaftView};
use reckon_member::node::Node;
use reckon_raft::Member;

use crate::http::Probes;

/// Answers the probes of the HTTP port from the last observation, so that a probe never waits for Raft.
#[derive(Debug, Clone)]
pub struct NodeProbes {
    node: Node,
    core_answers: Arc<AtomicBool>,
}

impl NodeProbes {
    /// Reports Raft as live until the first observation.
    pub fn new(node: Node) -> Self {
        Self { node, core_answers: Arc::new(AtomicBool::new(true)) }
    }
}

impl Probes for NodeProbes {
    fn live(&self) -> Result<(), String> {
        if self.core_answers.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err("raft's core does not answer".to_owned())
    }

    fn ready(&self) -> Result<(), String> {
        self.node.takes_calls()
    }
}

/// Observes Raft every [`limits::RAFT_OBSERVATION_INTERVAL`]. Returns only when a shutdown has stopped Raft.
pub async fn observe(node: Node, probes: NodeProbes, metrics: Metrics) {
    let mut joined = false;
    loop {
        let standby = node.standby_status().unwrap_or_default();
        metrics.backups().set_standby(&standby, (node.environment().clock)());
        metrics.storage().set_scrub(&node.scrub_status(), node.store().damaged_files().len());
        if let Some((total, available)) = node.standby_disk().filter(|_| !joined) {
            metrics.set_disk_space(total, available);
        }
        if let Some(member) = node.member() {
            if !joined {
                let identity = member.identity();
                metrics.set_identity(&identity.cluster_id, identity.node_id);
                joined = true;
            }
            update_metrics(&member, &metrics);
            if node.is_read_replica() {
                metrics.set_replica_lag(node.replica_lag());
            }
            let answers = node.live().await;
            if let Err(why) = &answers {
                if node.draining() {
                    return;
                }
                tracing::error!(why, "Raft does not respond");
            }
            probes.core_answers.store(answers.is_ok(), Ordering::Relaxed);
        }
        tokio::time::sleep(limits::RAFT_OBSERVATION_INTERVAL).await;
    }
}

fn update_metrics(member: &Member, metrics: &Metrics) {
    let raft = member.metrics();
    metrics.set_raft(&RaftView {
        term: raft.current_term,
        role: match raft.state {
            ServerState::Leader if member.leads() => RaftRole::Leader,
            ServerState::Leader | ServerState::Candidate => RaftRole::Candidate,
            ServerState::Follower => RaftRole::Follower,
            ServerState::Learner | ServerState::Shutdown => RaftRole::Learner,
        },
        leader: raft.current_leader,
        commit_index: raft.local_committed.as_ref().map_or_default(openraft::LogId::index),
        applied_index: raft.last_applied.as_ref().map_or_default(openraft::LogId::index),
        voters: raft.membership_config.voter_ids().count(),
        learners: raft.membership_config.membership().non_write_voter_ids().count(),
    });
    metrics.set_stalled(member.advance().stall().is_some() || member.abstention().is_active());
    metrics.set_log_bytes(member.log().bytes_on_disk());
    let sealed_bytes = member.store().checkpoint().map_or(0, |it| it.file_bytes());
    metrics.storage().set_bytes(sealed_bytes, member.store().cache_bytes());
    let intake = member.intake();
    if let (Some(total), Some(available)) = (intake.disk_total(), intake.disk_available()) {
        metrics.set_disk_space(total, available);
    }
    metrics.set_overlay_bytes(member.engine_summary().overlay_bytes);
}
