//! The task that obtains one read index for all waiting reads: from a quorum on the leader, and otherwise from the leader.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_api::{Reason, v1};
use reckon_base::{limits, pace};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use super::lines::{self, Line};
use super::source::{Claim, IndexSource};
use super::{ReadIndex, ReadIndexError, Waiting};
use crate::network::Connections;
use crate::wire;

/// The lines that have served the last round, by node id.
type Lines = BTreeMap<u64, Line>;

/// Runs one round after the other.
#[derive(Debug)]
pub struct Rounds {
    source: Arc<IndexSource>,
    connections: Connections,
}

impl Rounds {
    pub const fn new(source: Arc<IndexSource>, connections: Connections) -> Self {
        Self { source, connections }
    }

    /// Ends when the queue has no sender. A read that arrives during a round waits for the next one: only votes that
    /// are read after its arrival count.
    pub async fn run(self, mut waiting: mpsc::Receiver<Waiting>) {
        let (mut readers, mut lines) = (Vec::new(), Lines::new());
        loop {
            tokio::select! {
                biased;
                first = waiting.recv() => match first {
                    Some(first) => readers.push(first),
                    None => return,
                },
                () = sleep(limits::CONFIRM_IDLE_MAX), if !lines.is_empty() => {
                    lines.clear();
                    continue;
                }
            }
            // Reads that have arrived together join this round.
            pace::after_ready_tasks().await;
            readers.extend(std::iter::from_fn(|| waiting.try_recv().ok()));
            let answer = self.run_round(&mut lines).await;
            for reader in readers.drain(..) {
                // The reader may have given up.
                let _ = reader.send(answer.clone());
            }
        }
    }

    /// Begins again whenever the leader or the membership changes.
    async fn run_round(&self, lines: &mut Lines) -> Result<ReadIndex, ReadIndexError> {
        let mut role_changes = self.source.role_changes.subscribe();
        let roles = self.source.raft.server_metrics();
        loop {
            let (leader, membership) = {
                let now = roles.borrow_watched();
                (now.current_leader, Arc::clone(&now.membership_config))
            };
            let leader = leader.ok_or(ReadIndexError::NoLeader)?;
            let is_own = leader == self.source.identity.node_id;
            let obtaining = async {
                if is_own {
                    let confirming = timeout(self.source.quorum_timeout, self.confirm(lines));
                    return confirming.await.unwrap_or(Err(ReadIndexError::NoQuorum));
                }
                let node = membership.get_node(&leader).ok_or(ReadIndexError::NoLeader)?;
                self.request(leader, &node.peer_address, lines).await
            };
            tokio::select! {
                biased;
                index = obtaining => return Ok(ReadIndex { index: index?, is_own }),
                changed = role_changes.changed() => changed.map_err(|_closed| ReadIndexError::Stopped)?,
            }
        }
    }

    /// Asks the voters of the last round, and the others only if these are slow or no quorum.
    async fn confirm(&self, lines: &mut Lines) -> Result<u64, ReadIndexError> {
        let claim = self.wait_for_claim().await?;
        let own = self.source.identity.node_id;
        let mut open = std::mem::take(lines);
        let recent: Vec<u64> = open.keys().copied().chain([own]).collect();
        let voters = claim.membership.voter_ids().filter(|voter| *voter != own);
        let (first, mut others): (Vec<_>, Vec<_>) =
            voters.partition(|voter| recent.contains(voter) || !claim.is_quorum(&recent));
        let mut ask = |voter| self.wait_for_vote(&claim, voter, open.remove(&voter));
        let mut asked: FuturesUnordered<_> = first.into_iter().map(&mut ask).collect();
        let mut slow = pin!(sleep(limits::CONFIRM_OTHERS_DELAY));
        let mut confirmed = vec![own];
        while !claim.is_quorum(&confirmed) {
            tokio::select! {
                biased;
                Some(answered) = asked.next() => {
                    let (voter, line) = answered.ok_or(ReadIndexError::NoQuorum)?;
                    confirmed.push(voter);
                    lines.extend(line.map(|line| (voter, line)));
                }
                () = &mut slow, if !others.is_empty() => asked.extend(others.drain(..).map(&mut ask)),
                else => return Err(ReadIndexError::NoQuorum),
            }
        }
        Ok(claim.index)
    }

    async fn wait_for_claim(&self) -> Result<Claim, ReadIndexError> {
        let mut metrics = self.source.raft.metrics();
        loop {
            if let Some(claim) = self.source.claim() {
                return Ok(claim);
            }
            self.source.leadership().ok_or(ReadIndexError::NoLeader)?;
            metrics.changed().await.map_err(|_closed| ReadIndexError::Stopped)?;
        }
    }

    /// Asks a voter until it has the vote of the claim. `None`: it is no member.
    async fn wait_for_vote(
        &self,
        claim: &Claim,
        voter: u64,
        mut open: Option<Line>,
    ) -> Option<(u64, Option<Line>)> {
        let address = &claim.membership.get_node(&voter)?.peer_address;
        loop {
            let envelope = Some(self.source.envelope(voter));
            let request = v1::ConfirmRequest { envelope, ..Default::default() };
            match lines::ask(open.take(), &self.connections, address, request).await {
                Ok((line, answer)) if answer.vote == Some(wire::vote_to_wire(&claim.vote)) => {
                    return Some((voter, Some(line)));
                }
                Err(status)
                    if status.code() == Code::Unimplemented
                        && self.accepts_heartbeat(claim, voter, address).await =>
                {
                    return Some((voter, None));
                }
                _ => sleep(limits::PEER_RETRY_DELAY).await,
            }
        }
    }

    /// For a voter of a release up to 0.2.3, which lacks `Confirm`. The heartbeats of openraft would not do: it can take
    /// an earlier answer for that of a later heartbeat.
    async fn accepts_heartbeat(&self, claim: &Claim, voter: u64, address: &str) -> bool {
        let Ok(mut client) = self.connections.control(address) else { return false };
        if self.source.advance.is_muted(claim.vote.leader_id.term) {
            return false;
        }
        let (envelope, vote) = (self.source.envelope(voter), wire::vote_to_wire(&claim.vote));
        let request = v1::ReplicateRequest {
            envelope: Some(envelope),
            vote: Some(vote),
            ..Default::default()
        };
        let Ok(answer) = Box::pin(client.heartbeat(request)).await else { return false };
        matches!(wire::stream_result_from_wire(answer.into_inner()), Ok(Ok(_)))
    }

    /// Requests the index from the leader.
    async fn request(
        &self,
        leader: u64,
        address: &str,
        lines: &mut Lines,
    ) -> Result<u64, ReadIndexError> {
        let envelope = || Some(wire::envelope(&self.source.identity, leader));
        let vouches = self.source.abstention.vouches();
        let vote = self.source.log.vote().filter(|_| vouches).as_ref().map(wire::vote_to_wire);
        let last_index = self.source.log.last_log_id().map_or(0, |last| last.index);
        let request =
            v1::ConfirmRequest { envelope: envelope(), wants_index: true, vote, last_index };
        let open = std::mem::take(lines).remove(&leader);
        let asking = async {
            match lines::ask(open, &self.connections, address, request).await {
                Ok((line, answer)) => {
                    lines.insert(leader, line);
                    Ok(answer.index)
                }
                Err(status) if status.code() == Code::Unimplemented => {
                    let mut client =
                        self.connections.control(address).map_err(|_invalid| status)?;
                    let call = client.read_index(v1::ReadIndexRequest { envelope: envelope() });
                    Ok(Box::pin(call).await?.into_inner().index)
                }
                Err(status) => Err::<_, Status>(status),
            }
        };
        match timeout(limits::READ_INDEX_TIMEOUT, asking).await {
            Ok(Ok(index)) => Ok(index),
            Ok(Err(status)) if Reason::of(&status).is_some() => {
                Err(ReadIndexError::Refused(status))
            }
            // The connection may still be opening.
            Err(_elapsed) => Err(ReadIndexError::Unreachable),
            Ok(Err(_)) => {
                self.connections.drop_control(address);
                Err(ReadIndexError::Unreachable)
            }
        }
    }
}
