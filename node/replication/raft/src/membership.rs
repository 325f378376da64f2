//! Membership changes: one voter at a time, each a compare-and-set on the membership that the caller has read.
//!
//! Changes run on the leader; other members forward them. `append_membership` changes one voter in one log entry
//! (Ongaro's dissertation, §4.1), so a leader that fails in between leaves no joint configuration behind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::metrics::RaftMetrics;
use openraft::raft::Precondition;
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::InstantOf;
use openraft::{EntryPayload, Instant as _, ServerState};
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_log::types::{LogId, Membership, PeerNode, StoredMembership, TypeConfig};

use super::feature_level::LevelError;
use super::member::Member;
use super::proposer::ProposeError;
use super::wire;

/// Why a membership change was refused. The membership is unchanged, except for `Unknown`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error("this node is not the leader")]
    NotLeader,
    #[error("the membership has changed since it was read: read it again and decide again")]
    Changed,
    #[error(
        "another membership change is in progress, or the leader was elected just now: retry in a moment"
    )]
    Busy,
    #[error("node {0} is not a member")]
    UnknownMember(u64),
    #[error("learner {node_id} lags by {lag_bytes} bytes, the maximum is {maximum}")]
    Lags { node_id: u64, lag_bytes: u64, maximum: u64 },
    #[error(transparent)]
    Level(#[from] LevelError),
    #[error("{0}")]
    Unsafe(String),
    /// A joining node does not answer yet.
    #[error("{0}")]
    Silent(String),
    #[error("{0}")]
    TransferFailed(String),
    #[error("the answer was lost: read the membership to see whether the change took effect")]
    Unknown,
}

/// Whether a member is the sole voter.
pub fn is_sole_voter(metrics: &RaftMetrics<TypeConfig>) -> bool {
    metrics.membership_config.voter_ids().eq([metrics.id])
}

impl Member {
    /// The committed membership, with the progress of each member if this node is the leader.
    pub fn membership(&self) -> v1::Membership {
        self.membership_in(&self.metrics())
    }

    /// The membership of these metrics. A member that needs purged entries also lags by all sealed files. Uncommitted
    /// entries are no lag: a slow store under load always has many.
    pub fn membership_in(&self, metrics: &RaftMetrics<TypeConfig>) -> v1::Membership {
        let purged = metrics.purged.as_ref().map(LogId::index);
        let committed = metrics.local_committed.as_ref().map(LogId::index);
        describe(metrics, |matched| {
            let files = self.store().checkpoint().filter(|_| matched < purged);
            let missing = self.log().bytes_behind(matched);
            missing.saturating_sub(self.log().bytes_behind(committed))
                + files.map_or(0, |it| it.file_bytes())
        })
    }

    /// Adds a node that has joined as a learner. A read replica may return at another address.
    pub async fn add_learner(
        &self,
        node_id: u64,
        node: PeerNode,
        seen: Option<LogId>,
    ) -> Result<v1::Membership, MembershipError> {
        let current = self.check_current(seen)?;
        let (configs, mut nodes) = configs_and_nodes(&current);
        if nodes.get(&node_id) == Some(&node) {
            return Ok(self.membership());
        }
        if node.read_replica {
            nodes.retain(|_, known| !known.read_replica || known.peer_address != node.peer_address);
            self.check_read_replica(node_id, &nodes)?;
        }
        let former = current.get_node(&node_id);
        if let Some(former) = former {
            self.check_move(node_id, former, &node)?;
        }
        if let Some(other) = nodes
            .iter()
            .filter(|(known_id, _)| **known_id != node_id)
            .map(|(_, known)| known)
            .find(|known| known.volume_id == node.volume_id)
        {
            return Err(MembershipError::Unsafe(format!(
                "volume {} already belongs to member {}",
                node.volume_id, other.name
            )));
        }
        let _level_lock = self.levels().deciding.lock().await;
        self.levels().check_joining(node_id, &node).await?;
        if former.is_some() {
            // Raft keeps the connections to a member until it is removed. The next request adds it.
            self.remove(node_id, *current.log_id()).await?;
            return Err(MembershipError::Busy);
        }
        nodes.insert(node_id, node);
        self.append_membership(configs, nodes, &current).await
    }

    /// Makes a learner a voter, unless it lags, or fewer than a quorum of the voters with it answer.
    pub async fn promote(
        &self,
        node_id: u64,
        seen: Option<LogId>,
    ) -> Result<v1::Membership, MembershipError> {
        let current = self.check_current(seen)?;
        let (mut configs, nodes) = configs_and_nodes(&current);
        if nodes.get(&node_id).ok_or(MembershipError::UnknownMember(node_id))?.read_replica {
            return Err(MembershipError::Unsafe(format!(
                "member {node_id} is a read replica, which never becomes a voter"
            )));
        }
        let voters = single_config(&mut configs)?;
        if !voters.insert(node_id) {
            return Ok(self.membership());
        }
        let progress = self.progress_of(node_id);
        let lag_bytes = progress.lag_bytes.unwrap_or(u64::MAX);
        if lag_bytes > limits::PROMOTION_LAG_BYTES_MAX {
            return Err(MembershipError::Lags {
                node_id,
                lag_bytes,
                maximum: limits::PROMOTION_LAG_BYTES_MAX,
            });
        }
        self.check_quorum(voters, "future").await?;
        self.append_membership(configs, nodes, &current).await
    }

    /// Removes a learner, or a voter that is not the leader. Refuses if fewer than a quorum of the remaining voters
    /// answer.
    pub async fn remove(
        &self,
        node_id: u64,
        seen: Option<LogId>,
    ) -> Result<v1::Membership, MembershipError> {
        let current = self.check_current(seen)?;
        let (mut configs, mut nodes) = configs_and_nodes(&current);
        if nodes.remove(&node_id).is_none() {
            return Err(MembershipError::UnknownMember(node_id));
        }
        let voters = single_config(&mut configs)?;
        if voters.remove(&node_id) {
            if node_id == self.identity().node_id {
                return Err(MembershipError::Unsafe(
                    "the leader cannot remove itself: transfer the leadership first".to_owned(),
                ));
            }
            self.check_quorum(voters, "remaining").await?;
        }
        self.append_membership(configs, nodes, &current).await
    }

    /// Transfers the leadership to an up-to-date voter that answered recently, and returns when there is a new leader.
    /// `to` 0 selects the most up-to-date voter. `timeout` is for the election.
    pub async fn transfer_leader(
        &self,
        to: u64,
        timeout: Duration,
    ) -> Result<(u64, u64), MembershipError> {
        let metrics = self.metrics();
        if metrics.state != ServerState::Leader {
            return Err(MembershipError::NotLeader);
        }
        let own = self.identity().node_id;
        if to == own {
            return Ok((own, metrics.current_term));
        }
        let paused = self.proposer().pause().await;
        let chosen = self.next_leader(to, &[])?;
        if self.advance().stall().is_none() {
            self.wait_for_whole_log(chosen).await?;
        }
        self.raft()
            .trigger()
            .transfer_leader(chosen)
            .await
            .map_err(|_fatal| MembershipError::Unknown)?;
        drop(paused);
        let is_decided = |now: &RaftMetrics<TypeConfig>| {
            now.current_term > metrics.current_term && now.current_leader.is_some()
        };
        let failure =
            match self.raft().wait(Some(timeout)).metrics(is_decided, "a new leader").await {
                Ok(now) if now.current_leader == Some(own) => "has lost the election".to_owned(),
                Ok(now) => return Ok((now.current_leader.unwrap_or_default(), now.current_term)),
                Err(_) => format!("did not become leader within {} s", timeout.as_secs()),
            };
        Err(MembershipError::TransferFailed(format!("node {chosen} {failure}")))
    }

    /// A voter refuses the leadership unless it stores the last entry within an election timeout. By then the leader
    /// has given up, so an ordinary election follows.
    async fn wait_for_whole_log(&self, voter: u64) -> Result<(), MembershipError> {
        let lags = |it: &RaftMetrics<TypeConfig>| {
            let matched = it.replication.as_ref().and_then(|all| all.get(&voter));
            matched.is_some_and(|matched| matched.as_ref().map(LogId::index) < it.last_log_index)
        };
        let silence_max = self.advance().call_timeout();
        let is_silent = |it: &RaftMetrics<TypeConfig>| {
            last_acknowledged_at(it, voter).is_none_or(|at| at.elapsed() > silence_max)
        };
        let wait = self.raft().wait(Some(limits::TRANSFER_CATCH_UP_WAIT));
        let waited =
            wait.metrics(|it| !lags(it) || is_silent(it), "the log of the next leader").await;
        if waited.is_ok_and(|it| lags(&it)) {
            return Err(MembershipError::TransferFailed(format!(
                "node {voter} has not answered within {} ms: the leader stays the same",
                silence_max.as_millis()
            )));
        }
        Ok(())
    }

    /// The voter that [`Self::transfer_leader`] would choose without the `excluded` ones.
    pub fn next_leader(&self, to: u64, excluded: &[u64]) -> Result<u64, MembershipError> {
        let mut members = self.membership().members;
        members.retain(|member| !excluded.contains(&member.node_id));
        choose_next_leader(&members, self.identity().node_id, to, self.answer_age_max())
    }

    /// Refuses to change the entry of a member, except for a read replica that has left its address.
    fn check_move(
        &self,
        node_id: u64,
        former: &PeerNode,
        node: &PeerNode,
    ) -> Result<(), MembershipError> {
        let age = self.progress_of(node_id).last_ack_age_ms.map(Duration::from_millis);
        let why =
            if !(former.read_replica && node.read_replica && former.volume_id == node.volume_id) {
                "its name, role, volume and addresses cannot change"
            } else if age.is_some_and(|age| age <= self.answer_age_max()) {
                "it still answers there"
            } else {
                return Ok(());
            };
        Err(MembershipError::Unsafe(format!(
            "member {node_id} ({}) has the peer address {} and the client address {}: {why}",
            former.name, former.peer_address, former.client_address
        )))
    }

    /// Checks that a node can become a read replica beside these members.
    fn check_read_replica(
        &self,
        node_id: u64,
        nodes: &BTreeMap<u64, PeerNode>,
    ) -> Result<(), MembershipError> {
        let (needed, current) = (FeatureLevel::SEALED_KEYS, self.levels().current());
        if current < needed {
            return Err(LevelError::from(ProposeError::Level { needed, current }).into());
        }
        if nodes.get(&node_id).is_some_and(|known| !known.read_replica) {
            return Err(MembershipError::Unsafe(format!(
                "member {node_id} cannot become a read replica: start the node with an empty data folder"
            )));
        }
        let others = nodes.iter().filter(|(id, known)| known.read_replica && **id != node_id);
        let maximum = limits::READ_REPLICAS_MAX;
        if others.count() >= maximum {
            return Err(MembershipError::Unsafe(format!(
                "the store has {maximum} read replicas, which is the maximum"
            )));
        }
        Ok(())
    }

    fn check_current(&self, seen: Option<LogId>) -> Result<StoredMembership, MembershipError> {
        let metrics = self.metrics();
        if metrics.state != ServerState::Leader {
            return Err(MembershipError::NotLeader);
        }
        let current = metrics.committed_membership_config.as_ref().clone();
        if seen.is_some() && *current.log_id() != seen {
            return Err(MembershipError::Changed);
        }
        Ok(current)
    }

    async fn append_membership(
        &self,
        configs: Vec<BTreeSet<u64>>,
        nodes: BTreeMap<u64, PeerNode>,
        current: &StoredMembership,
    ) -> Result<v1::Membership, MembershipError> {
        let membership = Membership::new(configs, nodes)
            .map_err(|error| MembershipError::Unsafe(error.to_string()))?;
        // The new membership was made from `current`: if another change came first, this one would undo it.
        let unchanged =
            Precondition::LastMembershipLogId { last_membership_log_id: *current.log_id() };
        match self.raft().append_membership(membership, EntryPayload::Blank, [unchanged]).await {
            Ok(_) => Ok(self.membership()),
            Err(RaftError::APIError(ClientWriteError::PreconditionFailed(_))) => {
                Err(MembershipError::Changed)
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Err(MembershipError::NotLeader)
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_),
            ))) => Err(MembershipError::Busy),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                Err(MembershipError::Unsafe(error.to_string()))
            }
            Err(_) => Err(MembershipError::Unknown),
        }
    }

    /// Refuses voters of which fewer than a quorum answer a new heartbeat: an earlier answer may be the last one of a
    /// stopped node. `which` describes them in the refusal.
    async fn check_quorum(
        &self,
        voters: &BTreeSet<u64>,
        which: &str,
    ) -> Result<(), MembershipError> {
        let asked_at = TypeConfig::now();
        let count_answers = |metrics: &RaftMetrics<TypeConfig>| {
            let answers = |id: u64| last_acknowledged_at(metrics, id) >= Some(asked_at);
            voters.iter().filter(|id| **id == metrics.id || answers(**id)).count()
        };
        let (all, quorum) = (voters.len(), voters.len() / 2 + 1);
        self.raft().trigger().heartbeat().await.map_err(|_fatal| MembershipError::NotLeader)?;
        let wait = self.raft().wait(Some(self.advance().call_timeout()));
        let is_decided = |it: &RaftMetrics<TypeConfig>| {
            count_answers(it) >= quorum || it.state != ServerState::Leader
        };
        let metrics = wait.metrics(is_decided, "answers of a quorum").await;
        let metrics = metrics.unwrap_or_else(|_timeout| self.metrics());
        let answering = count_answers(&metrics);
        if metrics.state != ServerState::Leader {
            return Err(MembershipError::NotLeader);
        }
        if answering >= quorum {
            return Ok(());
        }
        Err(MembershipError::Unsafe(format!(
            "only {answering} of the {all} {which} voters answer, {quorum} are needed"
        )))
    }

    fn progress_of(&self, node_id: u64) -> v1::Member {
        self.membership()
            .members
            .into_iter()
            .find(|member| member.node_id == node_id)
            .unwrap_or_default()
    }
}

/// When the leader sent the last request that a member has acknowledged.
fn last_acknowledged_at(
    metrics: &RaftMetrics<TypeConfig>,
    node_id: u64,
) -> Option<InstantOf<TypeConfig>> {
    metrics.heartbeat.as_ref()?.get(&node_id)?.as_deref().copied()
}

/// Chooses the voter that receives the leadership: `to`, or the most up-to-date one if `to` is 0.
fn choose_next_leader(
    members: &[v1::Member],
    own: u64,
    to: u64,
    answer_age_max: Duration,
) -> Result<u64, MembershipError> {
    let refused = |why: String| {
        Err(MembershipError::TransferFailed(format!("{why}: the leader stays the same")))
    };
    let obstacle = |member: &v1::Member| transfer_obstacle(member, answer_age_max);
    if to == 0 {
        let others = members.iter().filter(|member| member.node_id != own);
        let fit = others.filter(|member| obstacle(member).is_none());
        return match fit.min_by_key(|member| (member.lag_bytes, Reverse(member.matched_index))) {
            Some(chosen) => Ok(chosen.node_id),
            None => refused("no other voter is up to date and answers".to_owned()),
        };
    }
    let Some(requested) = members.iter().find(|member| member.node_id == to) else {
        return refused(format!("node {to} is not a member"));
    };
    match obstacle(requested) {
        None => Ok(to),
        Some(obstacle) => refused(format!("node {to} {obstacle}")),
    }
}

/// Returns why a member cannot receive the leadership, for a message that begins with the member. `None`: it can.
fn transfer_obstacle(member: &v1::Member, answer_age_max: Duration) -> Option<String> {
    if !member.voter {
        return Some("is a learner, only a voter can lead".to_owned());
    }
    let age = member.last_ack_age_ms.map(Duration::from_millis);
    if age.is_none_or(|age| age > answer_age_max) {
        return Some(format!("has not answered within {} ms", answer_age_max.as_millis()));
    }
    let lag_bytes = member.lag_bytes.unwrap_or(u64::MAX);
    let maximum = limits::TRANSFER_LAG_BYTES_MAX;
    (lag_bytes > maximum).then(|| format!("lags by {lag_bytes} bytes, the maximum is {maximum}"))
}

fn configs_and_nodes(
    membership: &StoredMembership,
) -> (Vec<BTreeSet<u64>>, BTreeMap<u64, PeerNode>) {
    let nodes = membership.nodes().map(|(id, node)| (*id, node.clone())).collect();
    (membership.get_joint_config().clone(), nodes)
}

fn single_config(configs: &mut [BTreeSet<u64>]) -> Result<&mut BTreeSet<u64>, MembershipError> {
    match configs {
        [voters] => Ok(voters),
        _ => Err(MembershipError::Unsafe(
            "a joint membership change is in progress and must finish first".to_owned(),
        )),
    }
}

/// Converts the membership to its protocol form.
fn describe(
    metrics: &RaftMetrics<TypeConfig>,
    bytes_behind: impl Fn(Option<u64>) -> u64,
) -> v1::Membership {
    let stored = &metrics.committed_membership_config;
    let voters: BTreeSet<u64> = stored.voter_ids().collect();
    let leads = metrics.state == ServerState::Leader;
    let members = stored
        .nodes()
        .map(|(id, node)| {
            let own = *id == metrics.id;
            let matched = match &metrics.replication {
                _ if own => metrics.last_log_index,
                Some(replication) => {
                    replication.get(id).and_then(|matched| matched.as_ref().map(LogId::index))
                }
                None => None,
            };
            let ack_age = match &metrics.heartbeat {
                _ if own => Some(Duration::ZERO),
                Some(acks) => {
                    acks.get(id).and_then(|at| at.as_ref().map(|instant| instant.elapsed()))
                }
                None => None,
            };
            v1::Member {
                node_id: *id,
                voter: voters.contains(id),
                leader: metrics.current_leader == Some(*id),
                peer_address: node.peer_address.clone(),
                client_address: node.client_address.clone(),
                name: node.name.clone(),
                volume_id: node.volume_id.clone(),
                read_replica: node.read_replica,
                matched_index: leads.then_some(matched).flatten(),
                lag_bytes: leads.then(|| if own { 0 } else { bytes_behind(matched) }),
                last_ack_age_ms: leads
                    .then(|| ack_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
                    .flatten(),
            }
        })
        .collect();
    let at = stored.log_id().as_ref().map_or_default(wire::log_id_to_wire);
    v1::Membership {
        log_term: at.term,
        log_index: at.index,
        members,
        joint: stored.get_joint_config().len() > 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(node_id: u64) -> v1::Member {
        v1::Member {
            node_id,
            voter: true,
            lag_bytes: Some(0),
            last_ack_age_ms: Some(0),
            ..v1::Member::default()
        }
    }

    #[test]
    fn unfit_requested_leader_is_refused_with_reason() {
        let lag_bytes = Some(limits::TRANSFER_LAG_BYTES_MAX + 1);
        let members = [
            voter(1),
            voter(2),
            v1::Member { voter: false, ..voter(3) },
            v1::Member { last_ack_age_ms: Some(501), ..voter(4) },
            v1::Member { lag_bytes, ..voter(5) },
        ];
        let choose = |to| choose_next_leader(&members, 1, to, Duration::from_millis(500));
        assert_eq!(choose(0), Ok(2));
        assert_eq!(choose(2), Ok(2));
        for (to, expected) in [
            (3, "node 3 is a learner"),
            (4, "node 4 has not answered within 500 ms"),
            (5, "node 5 lags by 524289 bytes"),
            (6, "node 6 is not a member"),
        ] {
            let refused = choose(to).unwrap_err().to_string();
            assert!(refused.starts_with(expected), "{refused}");
        }
        let alone = choose_next_leader(&members[..1], 1, 0, Duration::from_millis(500));
        assert!(alone.unwrap_err().to_string().starts_with("no other voter"));
    }
}
