//! Requests the read index from the leader, which is this member or another one.

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_log::types::TypeConfig;
use tonic::Status;

use super::network::{Connections, InvalidAddress};
use super::reads::ReadIndexError;
use super::{Member, wire};

/// Why a request for the read index failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// This member was the leader, and could not confirm it.
    #[error(transparent)]
    Own(#[from] ReadIndexError),
    #[error("no leader is known")]
    NoLeader,
    #[error(transparent)]
    Address(#[from] InvalidAddress),
    /// The refusal of the leader, with its reason.
    #[error(transparent)]
    Refused(Status),
    #[error("the leader cannot be reached from this node")]
    Unreachable,
}

/// Requests the read index once.
pub async fn request(member: &Member, connections: &Connections) -> Result<u64, RequestError> {
    let known = index_of_sole_member(&member.raft().metrics().borrow_watched());
    if let Some(index) = known {
        return Ok(index);
    }
    if member.leads() {
        return Ok(member.reads().next().await?);
    }
    let (leader, node) = member.other_leader().ok_or(RequestError::NoLeader)?;
    let envelope = wire::envelope(member.identity(), leader);
    let mut client = connections.control(&node.peer_address)?;
    let call = client.read_index(v1::ReadIndexRequest { envelope: Some(envelope) });
    match tokio::time::timeout(limits::PEER_CALL_TIMEOUT, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner().index),
        Ok(Err(status)) if Reason::of(&status).is_some() => Err(RequestError::Refused(status)),
        Ok(Err(_)) | Err(_) => {
            connections.drop_control(&node.peer_address);
            Err(RequestError::Unreachable)
        }
    }
}

/// A leader without other members cannot be replaced, and answers each command after it has applied it. Once it has
/// applied this membership and an entry of its term, no member has answered from a newer state than its own. A
/// restart always begins a new term, because `enable_leader_restore` is off.
fn index_of_sole_member(metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
    let (membership, applied) = (&metrics.membership_config, metrics.last_applied?);
    let is_current = metrics.state == ServerState::Leader
        && membership.nodes().map(|(id, _)| *id).eq([metrics.id])
        && *membership.log_id() <= Some(applied)
        && applied.committed_leader_id().term == metrics.current_term;
    is_current.then(|| applied.index())
}

/// Waits until this member has caught up with the store after its start. It requests the read index once, and retries
/// until a leader answers. Then it waits until it has applied this index. Later commands do not prolong the wait.
pub async fn wait_until_caught_up(member: &Member, connections: &Connections) {
    let index = loop {
        match request(member, connections).await {
            Ok(index) => break index,
            Err(_none_yet) => tokio::time::sleep(limits::PEER_RETRY_DELAY).await,
        }
    };
    // This fails only when the node stops.
    let _ = member.applied().wait_for(|applied| applied.next_index > index).await;
}
