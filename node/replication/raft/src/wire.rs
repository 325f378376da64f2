//! Converts between openraft's messages and those of the peer service. Pure; opens no connection.

use openraft::raft::{
    AppendEntriesRequest, AppendError, ConflictHint, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::CommittedLeaderIdOf;
use reckon_api::v1;
use reckon_base::memory::Pressure;
use reckon_engine::storage::Identity;
use reckon_log::entry::{self, EntryError};
use reckon_log::types::{Entry, LogId, TypeConfig, Vote};

/// A follower's answer to one request of the replication stream.
pub type StreamAppendResult = Result<Option<LogId>, AppendError<TypeConfig>>;

/// Why the message of a peer is invalid.
#[derive(Debug, thiserror::Error)]
pub enum InvalidMessage {
    #[error("a peer message lacks the field {0}")]
    Missing(&'static str),
    #[error("a replicated entry is damaged: {0}")]
    Entry(#[from] EntryError),
}

/// Sender, receiver and store of a call.
pub fn envelope(own: &Identity, to_node_id: u64) -> v1::Envelope {
    v1::Envelope {
        cluster_id: own.cluster_id.clone(),
        epoch: own.epoch,
        from_node_id: own.node_id,
        to_node_id,
        held_index: 0,
    }
}

pub fn log_id_to_wire(log_id: &LogId) -> v1::LogId {
    v1::LogId { term: **log_id.committed_leader_id(), index: log_id.index() }
}

pub fn log_id_from_wire(log_id: v1::LogId) -> LogId {
    LogId::new(CommittedLeaderIdOf::<TypeConfig>::from(log_id.term), log_id.index)
}

pub fn vote_to_wire(vote: &Vote) -> v1::Vote {
    v1::Vote {
        term: vote.leader_id.term,
        node_id: vote.leader_id.voted_for,
        committed: vote.committed,
    }
}

pub fn vote_from_wire(vote: Option<v1::Vote>) -> Result<Vote, InvalidMessage> {
    let vote = vote.ok_or(InvalidMessage::Missing("vote"))?;
    Ok(if vote.committed {
        Vote::new_committed(vote.term, vote.node_id)
    } else {
        Vote::new(vote.term, vote.node_id)
    })
}

pub fn append_to_wire(
    envelope: v1::Envelope,
    request: &AppendEntriesRequest<TypeConfig>,
) -> v1::ReplicateRequest {
    v1::ReplicateRequest {
        envelope: Some(envelope),
        vote: Some(vote_to_wire(&request.vote)),
        prev_log_id: request.prev_log_id.as_ref().map(log_id_to_wire),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_wire),
        entries: request.entries.iter().map(entry::encode).collect(),
        history: Vec::new(),
    }
}

pub fn append_from_wire(
    request: v1::ReplicateRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, InvalidMessage> {
    let entries =
        request.entries.into_iter().map(entry::decode).collect::<Result<Vec<Entry>, _>>()?;
    Ok(AppendEntriesRequest {
        vote: vote_from_wire(request.vote)?,
        prev_log_id: request.prev_log_id.map(log_id_from_wire),
        leader_commit: request.leader_commit.map(log_id_from_wire),
        entries,
    })
}

pub fn stream_result_to_wire(result: &StreamAppendResult) -> v1::ReplicateResponse {
    use v1::replicate_response::Outcome;
    let outcome = match result {
        Ok(matched) => Outcome::PartialSuccess(optional(matched.as_ref())),
        Err(AppendError::Conflict { log_id, .. }) => Outcome::Conflict(optional(Some(log_id))),
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_wire(vote)),
    };
    let last_log_id = match result {
        Err(AppendError::Conflict { hint: Some(hint), .. }) => {
            hint.log_ids.last().map(log_id_to_wire)
        }
        _ => None,
    };
    v1::ReplicateResponse {
        outcome: Some(outcome),
        last_log_id,
        ..v1::ReplicateResponse::default()
    }
}

pub fn stream_result_from_wire(
    response: v1::ReplicateResponse,
) -> Result<StreamAppendResult, InvalidMessage> {
    use v1::replicate_response::Outcome;
    Ok(match response.outcome.ok_or(InvalidMessage::Missing("outcome"))? {
        Outcome::Success(_) => return Err(InvalidMessage::Missing("partial_success")),
        Outcome::PartialSuccess(matched) => Ok(matched.log_id.map(log_id_from_wire)),
        Outcome::Conflict(at) => {
            let at = at.log_id.ok_or(InvalidMessage::Missing("conflict.log_id"))?;
            let hint =
                response.last_log_id.map(|last| ConflictHint::new(vec![log_id_from_wire(last)]));
            Err(AppendError::Conflict { log_id: log_id_from_wire(at), hint })
        }
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
    })
}

pub const fn pressure_to_wire(pressure: Pressure) -> v1::MemoryPressure {
    match pressure {
        Pressure::Normal => v1::MemoryPressure::Normal,
        Pressure::Elevated => v1::MemoryPressure::Elevated,
        Pressure::Critical => v1::MemoryPressure::Critical,
        Pressure::Exhausted => v1::MemoryPressure::Exhausted,
    }
}

pub const fn pressure_from_wire(pressure: v1::MemoryPressure) -> Pressure {
    match pressure {
        v1::MemoryPressure::Normal => Pressure::Normal,
        v1::MemoryPressure::Elevated => Pressure::Elevated,
        v1::MemoryPressure::Critical => Pressure::Critical,
        v1::MemoryPressure::Exhausted => Pressure::Exhausted,
    }
}

pub fn vote_request_to_wire(
    envelope: v1::Envelope,
    request: &VoteRequest<TypeConfig>,
    pre_vote: bool,
) -> v1::VoteRequest {
    v1::VoteRequest {
        envelope: Some(envelope),
        vote: Some(vote_to_wire(&request.vote)),
        last_log_id: request.last_log_id.as_ref().map(log_id_to_wire),
        pre_vote,
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// `own` is the vote of the receiver. The message does not name the leader that has transferred its leadership: it is the
/// only leader of the term before that of the candidate.
pub fn vote_request_from_wire(
    request: &v1::VoteRequest,
    own: Option<Vote>,
) -> Result<VoteRequest<TypeConfig>, InvalidMessage> {
    let vote = vote_from_wire(request.vote)?;
    let predecessor = own.filter(|own| own.leader_id.term + 1 == vote.leader_id.term);
    Ok(VoteRequest {
        vote,
        last_log_id: request.last_log_id.map(log_id_from_wire),
        leadership_transfer_from: predecessor.filter(|_| request.leadership_transfer),
    })
}

pub fn vote_response_to_wire(response: &VoteResponse<TypeConfig>) -> v1::VoteResponse {
    v1::VoteResponse {
        vote: Some(vote_to_wire(&response.vote)),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.as_ref().map(log_id_to_wire),
    }
}

pub fn vote_response_from_wire(
    response: v1::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, InvalidMessage> {
    Ok(VoteResponse {
        vote: vote_from_wire(response.vote)?,
        vote_granted: response.granted,
        last_log_id: response.last_log_id.map(log_id_from_wire),
    })
}

pub fn transfer_to_wire(
    envelope: v1::Envelope,
    request: &TransferLeaderRequest<TypeConfig>,
) -> v1::TransferRequest {
    v1::TransferRequest {
        envelope: Some(envelope),
        from_leader: Some(vote_to_wire(request.from_leader())),
        to_node_id: *request.to_node_id(),
        last_log_id: request.last_log_id().map(log_id_to_wire),
    }
}

pub fn transfer_from_wire(
    request: &v1::TransferRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, InvalidMessage> {
    Ok(TransferLeaderRequest::new(
        vote_from_wire(request.from_leader)?,
        request.to_node_id,
        request.last_log_id.map(log_id_from_wire),
    ))
}

fn optional(log_id: Option<&LogId>) -> v1::OptionalLogId {
    v1::OptionalLogId { log_id: log_id.map(log_id_to_wire) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_overrides_only_the_lease_of_its_leader() {
        let leader = Some(Vote::new_committed(4, 1));
        for (term, leadership_transfer, from) in
            [(5, true, leader), (5, false, None), (6, true, None)]
        {
            let vote = Some(vote_to_wire(&Vote::new(term, 2)));
            let request = v1::VoteRequest { vote, leadership_transfer, ..Default::default() };
            assert_eq!(
                vote_request_from_wire(&request, leader).unwrap().leadership_transfer_from,
                from
            );
        }
    }
}
