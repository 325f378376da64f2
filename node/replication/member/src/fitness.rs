//! The leader checks a node before it becomes a learner, a voter or the leader: its addresses, its role and its master
//! keys. Before a change of the voters, it checks that a quorum of them can work.
//! [`reckon_raft::membership`] checks the quorum, the lag and the feature level.

use std::collections::BTreeMap;
use std::time::Duration;

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_raft::membership::MembershipError;
use reckon_raft::network::client;
use reckon_raft::{Member, PeerNode, wire};
use tonic::Status;

use crate::node::Node;

/// The checks of a leader.
#[derive(Debug, Clone, Copy)]
pub struct Fitness<'a> {
    pub node: &'a Node,
    pub leader: &'a Member,
}

/// Why a node could not lead. Each message follows the name of the node.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "does not answer the leader at its peer address {0} ({1}): check that it runs, and its advertise.peer"
    )]
    PeerSilent(String, String),
    #[error(
        "does not answer the leader at its client address {0} ({1}): check its advertise.client"
    )]
    ClientSilent(String, String),
    #[error("has the {0} address {1}, where another node answers: check its advertise.{0}")]
    OtherNode(&'static str, String),
    #[error("is a read replica, which never becomes a voter")]
    ReadReplica,
    #[error("cannot advance: {0}")]
    Stalled(String),
    #[error("has no free disk space or memory for appends: see `reckon status`")]
    Full,
    #[error(
        "reaches no quorum, because the voters {0:?} do not answer it: check the network to their peer ports"
    )]
    CutOff(Vec<u64>),
    #[error("does not report its master keys ({0})")]
    KeysUnknown(String),
    #[error("lacks the master key {0}: copy it to its encryption.master_keys_dir first")]
    KeyMissing(String),
}

impl Fitness<'_> {
    /// Refuses a learner that could not become a voter. A read replica never leads, so it is not checked. Master keys
    /// are required only if the addition `is_planned`, as a step towards a promotion.
    pub async fn check_addition(
        self,
        id: u64,
        peer: &PeerNode,
        is_planned: bool,
    ) -> Result<(), MembershipError> {
        if peer.read_replica || id == self.leader.identity().node_id {
            return Ok(());
        }
        match self.check(id, peer).await.map(drop) {
            Err(Obstacle::KeyMissing(_) | Obstacle::KeysUnknown(_)) if !is_planned => Ok(()),
            // The name of a new pod may not resolve yet. The promotion repeats the checks.
            Err(Obstacle::PeerSilent(..))
                if self.leader.levels().current() == FeatureLevel::FIRST =>
            {
                Ok(())
            }
            Err(it @ Obstacle::PeerSilent(..)) => {
                Err(MembershipError::Silent(it.describe(id, peer)))
            }
            checked => checked.map_err(|it| MembershipError::Unsafe(it.describe(id, peer))),
        }
    }

    /// Refuses a voter that could not lead, or could not call this leader.
    pub async fn check_promotion(self, id: u64) -> Result<(), MembershipError> {
        let membership = self.leader.metrics().membership_config;
        let is_learner = membership.voter_ids().all(|voter| voter != id);
        let Some(peer) = membership.get_node(&id).filter(|_| is_learner) else { return Ok(()) };
        // The listed addresses may be other names of this node.
        if let Some(own) = former_entry(self.node, self.leader) {
            let checked = self.check_addresses(&own).await;
            let own_id = self.leader.identity().node_id;
            checked.map_err(|it| MembershipError::Unsafe(it.describe(own_id, &own)))?;
        }
        let (checked, own, mut voters) = futures::join!(
            self.check(id, peer),
            self.probe(peer, v1::ProbeRequest { store: false, voters: true }),
            probe_voters(self.leader)
        );
        checked.map_err(|it| MembershipError::Unsafe(it.describe(id, peer)))?;
        let silent = own.map_or_default(|it| it.silent_voters);
        // A learner that has just caught up may still count as stalled.
        voters.insert(id, Some(v1::ProbeResponse::default()));
        let is_cut_off = silent.iter().any(|it| voters.get(it).is_none_or(Option::is_some));
        if is_cut_off && silent.len() > voters.len() / 2 {
            return Err(MembershipError::Silent(Obstacle::CutOff(silent).describe(id, peer)));
        }
        self.check_workers(&voters)
    }

    /// Refuses to remove a voter if the others would need a stalled or full one for their quorum.
    pub async fn check_removal(self, id: u64) -> Result<(), MembershipError> {
        let mut voters = probe_voters(self.leader).await;
        voters.remove(&id).map_or(Ok(()), |_| self.check_workers(&voters))
    }

    /// `others`: the future voters besides the leader. If the only failures are silent ones, Raft's heartbeats decide.
    fn check_workers(
        self,
        others: &BTreeMap<u64, Option<v1::ProbeResponse>>,
    ) -> Result<(), MembershipError> {
        let obstacles = others.iter().filter_map(|(id, answer)| {
            let stall = answer.as_ref()?.stall.clone().map(|it| Obstacle::Stalled(it.message));
            let obstacle = self.is_full(*id).then_some(Obstacle::Full).or(stall)?;
            Some(format!("node {id} {obstacle}"))
        });
        let obstacles: Vec<_> = obstacles.collect();
        let silent = others.values().filter(|it| it.is_none()).count();
        if obstacles.is_empty() || obstacles.len() + silent <= others.len() / 2 {
            return Ok(());
        }
        Err(MembershipError::Unsafe(format!(
            "no quorum of the resulting voters could work: {}",
            obstacles.join("; ")
        )))
    }

    /// Whether a follower could stop the appends that the store accepts now.
    fn is_full(self, id: u64) -> bool {
        self.leader.intake().full_followers().contains(&id)
            && self.leader.proposer().refusal().is_none()
    }

    /// Returns the voter `to` if it can lead; with 0, the most up-to-date other voter that can.
    pub async fn choose_leader(self, to: u64) -> Result<u64, MembershipError> {
        if to == self.leader.identity().node_id {
            return Ok(to);
        }
        let membership = self.leader.metrics().membership_config;
        let (mut unfit, mut refusal) = (Vec::new(), None);
        loop {
            let id = self.leader.next_leader(to, &unfit).map_err(|it| refusal.unwrap_or(it))?;
            let peer = membership.get_node(&id).ok_or(MembershipError::Changed)?;
            let obstacle = match self.check(id, peer).await {
                Ok(Some(stall)) => Obstacle::Stalled(stall.message),
                Ok(None) if self.is_full(id) => Obstacle::Full,
                Ok(None) => return Ok(id),
                Err(obstacle) => obstacle,
            };
            refusal = Some(MembershipError::TransferFailed(obstacle.describe(id, peer)));
            unfit.push(id);
        }
    }

    /// Returns the stall of the node. The calls run at the same time, because the refusal must arrive within the attempt
    /// of a client.
    async fn check(self, id: u64, peer: &PeerNode) -> Result<Option<v1::Stall>, Obstacle> {
        let (addresses, keys) =
            futures::join!(self.check_addresses(peer), self.check_keys(id, peer));
        addresses.and_then(|stall| keys.map(|()| stall))
    }

    async fn check_addresses(self, peer: &PeerNode) -> Result<Option<v1::Stall>, Obstacle> {
        let (for_peers, for_clients) =
            futures::join!(self.check_peer_port(peer), self.check_client_port(peer));
        for_peers.and_then(|stall| for_clients.map(|()| stall))
    }

    async fn check_peer_port(self, peer: &PeerNode) -> Result<Option<v1::Stall>, Obstacle> {
        let address = peer.peer_address.clone();
        match self.probe(peer, v1::ProbeRequest::default()).await {
            Ok(it) if it.volume_id != peer.volume_id => Err(Obstacle::OtherNode("peer", address)),
            Ok(it) if it.read_replica => Err(Obstacle::ReadReplica),
            Ok(it) => Ok(it.stall),
            Err(status) => Err(Obstacle::PeerSilent(address, status.message().to_owned())),
        }
    }

    /// Members forward requests to the client port of their leader.
    async fn check_client_port(self, peer: &PeerNode) -> Result<(), Obstacle> {
        let address = peer.client_address.clone();
        // `AddLearner` does not require this address.
        if address.is_empty() {
            return Ok(());
        }
        match self.leader.connections().client_status(&address, self.call_timeout()).await {
            Ok(it) if it.volume_id != peer.volume_id => Err(Obstacle::OtherNode("client", address)),
            Err(status) if Reason::of(&status).is_none() => {
                Err(Obstacle::ClientSilent(address, status.message().to_owned()))
            }
            // A refusal, as at the limit of connections, also comes from a client port.
            _ => Ok(()),
        }
    }

    /// Requires only the keys that the leader has: a store that has lost one can still change its members.
    async fn check_keys(self, id: u64, peer: &PeerNode) -> Result<(), Obstacle> {
        let keys = self.node.keys().current(self.leader);
        let own = self.node.environment().keyring.master_keys().ids();
        let needed = keys.masters().keys().filter(|it| own.contains(it));
        let needed: Vec<_> = needed.map(ToString::to_string).collect();
        if needed.is_empty() {
            return Ok(());
        }
        let envelope = Some(wire::envelope(self.leader.identity(), id));
        let request = v1::ReportKeysRequest { envelope, examine_again: false };
        let report = self.leader.connections().ask(&peer.peer_address, self.call_timeout(), |it| {
            Box::pin(async { client(it).report_keys(request).await })
        });
        let report = report.await.map_err(|it| Obstacle::KeysUnknown(it.message().to_owned()))?;
        let missing = needed.into_iter().find(|it| !report.master_keys.contains_key(it));
        missing.map_or(Ok(()), |key| Err(Obstacle::KeyMissing(key)))
    }

    async fn probe(
        self,
        peer: &PeerNode,
        request: v1::ProbeRequest,
    ) -> Result<v1::ProbeResponse, Status> {
        self.leader.connections().probe(&peer.peer_address, request, self.call_timeout()).await
    }

    fn call_timeout(self) -> Duration {
        self.leader.advance().call_timeout()
    }
}

impl Obstacle {
    fn describe(&self, id: u64, peer: &PeerNode) -> String {
        format!("node {id} ({}) {self}", peer.name)
    }
}

/// Probes the other voters at the same time. `None`: no answer.
pub async fn probe_voters(member: &Member) -> BTreeMap<u64, Option<v1::ProbeResponse>> {
    let (membership, connections) = (&member.metrics().membership_config, member.connections());
    let probe = |id| async move {
        let address = &membership.get_node(&id)?.peer_address;
        connections
            .probe(address, v1::ProbeRequest::default(), limits::VOTER_PROBE_TIMEOUT)
            .await
            .ok()
    };
    let others: Vec<_> =
        membership.voter_ids().filter(|id| *id != member.identity().node_id).collect();
    let answers = futures::future::join_all(others.iter().copied().map(probe)).await;
    others.into_iter().zip(answers).collect()
}

/// Logs the addresses that the store has for this node, if the node advertises others.
pub fn warn_if_moved(node: &Node) {
    let Some(member) = node.member() else { return };
    let Some(listed) = former_entry(node, &member) else { return };
    let remedy = if listed.read_replica {
        "a read replica joins again if its peer address has changed, or after `reckon members remove`"
    } else if member.is_sole_voter() {
        "before other nodes join, record the new ones with `reckon fence` and `reckon recover`"
    } else {
        "start it at these, or with an empty data folder for `reckon members replace NAME --with ADDRESS`"
    };
    tracing::warn!(
        peer = listed.peer_address,
        client = listed.client_address,
        "the store has other addresses for this member than it advertises: {remedy}"
    );
}

/// The entry of this node in the membership, if the node advertises other addresses now.
pub(crate) fn former_entry(node: &Node, member: &Member) -> Option<PeerNode> {
    let (metrics, own) = (member.metrics(), node.options());
    let listed = metrics.membership_config.get_node(&metrics.id)?;
    let is_same =
        listed.peer_address == own.peer_address && listed.client_address == own.client_address;
    (!is_same).then(|| listed.clone())
}
