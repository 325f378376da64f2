//! Founds, joins and forms stores.
//!
//! In Kubernetes the operator decides, and this module carries out its requests. Without an operator the setting
//! `expect: N` makes the nodes form the store themselves. They do so only when all N nodes answer, are empty and name
//! the same set of peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::{Command, Outcome};
use reckon_engine::storage::{FORMAT_VERSION, Identity};
use reckon_net::discovery::Discovery;
use tonic::transport::Channel;
use tonic::{Request, Status};
use v1::cluster_client::ClusterClient;

use crate::node::{FIRST_NODE_ID, Node, NodeError};
use reckon_raft::Member;
use reckon_raft::network::{Connections, InvalidAddress};
use reckon_raft::proposer::ProposeError;

/// Why a store was not opened to clients.
#[derive(Debug, thiserror::Error)]
pub enum ActivateError {
    #[error("no leader is known")]
    NoLeader,
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("activation has the unexpected outcome {0:?}")]
    Outcome(Outcome),
}

/// Why a node did not join a store. Of several members, the last answer counts.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("members must not be empty")]
    NoMembers,
    #[error(transparent)]
    Address(#[from] InvalidAddress),
    #[error("the joining node gets no answer from the member with the client address {0}")]
    NoAnswer(String),
    #[error("{}", .0.message())]
    Refused(Status),
    #[error(transparent)]
    Node(#[from] NodeError),
}

/// Opens a store to clients, and returns when this node serves them. Idempotent.
pub async fn begin_serving(node: &Node, member: &Member) -> Result<(), ActivateError> {
    if !member.wait_for_leader(limits::LEADER_WAIT).await || !node.recovers_soon(member).await {
        return Err(ActivateError::NoLeader);
    }
    activate(member).await
}

/// Opens a store to clients. Idempotent.
pub async fn activate(member: &Member) -> Result<(), ActivateError> {
    if !member.wait_for_leader(limits::LEADER_WAIT).await {
        return Err(ActivateError::NoLeader);
    }
    if member.activated() {
        return Ok(());
    }
    match member.proposer().propose_regardless(Command::Activate.encode()).await? {
        Outcome::Activated => Ok(()),
        other => Err(ActivateError::Outcome(other)),
    }
}

/// Requests a node id from the members of a store, saves it on the volume, and starts Raft. The leader must then add
/// the node as a learner. A volume that asks again receives the same id.
pub async fn join(
    node: &Node,
    cluster_id: &str,
    volume_id: &str,
    members: &[String],
) -> Result<Arc<Member>, JoinError> {
    // Before the store allocates an id for it.
    node.check_may_join(cluster_id)?;
    let mut refused = JoinError::NoMembers;
    let connections = Connections::new(Arc::clone(&node.environment().dial));
    for address in members {
        let mut client = ClusterClient::new(connections.open(address)?);
        let mut request = Request::new(v1::AllocateNodeIdRequest {
            cluster_id: cluster_id.to_owned(),
            volume_id: volume_id.to_owned(),
        });
        request.set_timeout(limits::JOINING_CALL_TIMEOUT);
        let call = client.allocate_node_id(request);
        match tokio::time::timeout(limits::JOINING_CALL_TIMEOUT, call).await {
            Ok(Ok(answer)) => {
                let answer = answer.into_inner();
                let identity = Identity {
                    node_id: answer.node_id,
                    cluster_id: cluster_id.to_owned(),
                    epoch: answer.epoch,
                    format_version: FORMAT_VERSION,
                };
                return Ok(node.start_with_identity(identity, volume_id).await?);
            }
            Ok(Err(status)) if std::error::Error::source(&status).is_some() => {
                refused = JoinError::NoAnswer(format!("{address} ({})", status.message()));
            }
            Ok(Err(status)) => refused = JoinError::Refused(status),
            Err(_elapsed) => refused = JoinError::NoAnswer(address.clone()),
        }
    }
    Err(refused)
}

/// Forms or joins a store without an operator. Returns when this node is a voter of a store with at least `expect`
/// voters that is open to clients. Retries without limit, since the other nodes may start at any time.
pub fn form(
    node: Node,
    discovery: Arc<dyn Discovery>,
    expect: u32,
    cluster_id: Option<String>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let connections = Connections::new(Arc::clone(&node.environment().dial));
        let mut last_reported = String::new();
        loop {
            let step =
                step(&node, discovery.as_ref(), &connections, expect, cluster_id.as_deref()).await;
            match step {
                Ok(RoundEnd::Formed) => return,
                Ok(RoundEnd::Again) => {}
                Err(why) => {
                    // Logged once per reason, not once per round.
                    if why != last_reported {
                        tracing::info!(%why, "the store is not formed yet");
                        last_reported = why;
                    }
                }
            }
            tokio::time::sleep(ROUND_DELAY).await;
        }
    })
}

const ROUND_DELAY: Duration = Duration::from_millis(200);

enum RoundEnd {
    Again,
    Formed,
}

async fn step(
    node: &Node,
    discovery: &dyn Discovery,
    connections: &Connections,
    expect: u32,
    cluster_id: Option<&str>,
) -> Result<RoundEnd, String> {
    node.check_not_fenced().map_err(|error| error.to_string())?;
    if let Some(member) = node.member() {
        return advance_member(node, &member, expect, discovery, connections).await;
    }
    let mut peers = discover(discovery).await?;
    let mut answers = Vec::new();
    for (peer, answer) in probe_all(connections, &peers).await {
        if answer.read_replica {
            peers.remove(&peer);
        } else {
            answers.push(answer);
        }
    }

    if let Some(formed) = answers.iter().find(|answer| !answer.cluster_id.is_empty()) {
        let clusters: BTreeSet<_> = answers
            .iter()
            .map(|answer| answer.cluster_id.as_str())
            .filter(|id| !id.is_empty())
            .collect();
        if clusters.len() > 1 {
            return Err(format!(
                "the peers belong to different stores: {clusters:?}; this node joins none of them"
            ));
        }
        let members: Vec<String> = answers
            .iter()
            .filter(|answer| !answer.cluster_id.is_empty())
            .map(|answer| answer.client_address.clone())
            .collect();
        join(node, &formed.cluster_id, &node.volume_id(), &members)
            .await
            .map_err(|error| format!("cannot join the store: {error}"))?;
        return Ok(RoundEnd::Again);
    }

    // A standby names no peers, so that the others found no empty store with it.
    node.check_no_standby().map_err(|error| error.to_string())?;
    node.set_expects(peers.iter().cloned().collect());
    let volumes: BTreeSet<&str> = answers.iter().map(|answer| answer.volume_id.as_str()).collect();
    if peers.len() != expect as usize || volumes.len() != expect as usize {
        return Err(format!(
            "expect is {expect}, but discovery finds {} nodes, and {} empty nodes answer",
            peers.len(),
            volumes.len()
        ));
    }
    let expected: Vec<String> = peers.into_iter().collect();
    if answers.iter().any(|answer| answer.expects != expected || answer.expect != expect) {
        return Err("the nodes do not find the same set of peers yet".to_owned());
    }
    // All N nodes answer, are empty and name the same peers: the node with the lowest volume id founds the store.
    let own = node.volume_id();
    if volumes.first() != Some(&own.as_str()) {
        return Err("all nodes agree: another node founds the store".to_owned());
    }
    let cluster_id =
        cluster_id.map_or_else(|| (node.environment().new_id)().to_string(), str::to_owned);
    node.initialise(&cluster_id, &own, node.peer_node())
        .await
        .map_err(|error| format!("cannot found the store: {error}"))?;
    tracing::info!(cluster_id, "founded the store");
    Ok(RoundEnd::Again)
}

/// Takes the next step of a member: to be added as a learner, to be promoted to a voter, and, if it is the leader, to
/// open the store once it has `expect` voters.
async fn advance_member(
    node: &Node,
    member: &Member,
    expect: u32,
    discovery: &dyn Discovery,
    connections: &Connections,
) -> Result<RoundEnd, String> {
    let own = member.identity().node_id;
    let membership = member.membership();
    let token =
        v1::MembershipToken { log_term: membership.log_term, log_index: membership.log_index };
    let voters = membership.members.iter().filter(|known| known.voter).count();
    match membership.members.iter().find(|known| known.node_id == own) {
        Some(known) if known.voter => {
            if voters < expect as usize {
                return Err(format!("{voters} of {expect} voters have joined"));
            }
            if !member.leads() {
                // The leader opens the store; this node waits until it is open.
                let open = member.activated();
                return if open { Ok(RoundEnd::Formed) } else { Ok(RoundEnd::Again) };
            }
            // The first calls may need the feature level.
            if !member.activated() {
                member.levels().raise_if_automatic().await;
            }
            begin_serving(node, member).await.map_err(|error| error.to_string())?;
            Ok(RoundEnd::Formed)
        }
        Some(_learner) if voters < expect as usize => {
            let request = v1::PromoteRequest { node_id: own, seen: Some(token) };
            let others = other_members(member, discovery, connections).await?;
            send_to_first(
                connections,
                others,
                |mut client| async move { client.promote(request).await },
            )
            .await
            .map(|()| RoundEnd::Again)
        }
        Some(_learner) => Err(format!(
            "the store has {expect} voters already: this node stays a learner until a voter is removed"
        )),
        None => {
            if own == FIRST_NODE_ID && member.metrics().last_log_index.is_none() {
                // The founder crashed between writing its identity and its first entry: it continues there.
                let cluster_id = &member.identity().cluster_id;
                node.initialise(cluster_id, &node.volume_id(), node.peer_node())
                    .await
                    .map_err(|error| format!("cannot found the store: {error}"))?;
                return Ok(RoundEnd::Again);
            }
            let others = other_members(member, discovery, connections).await?;
            request_addition(node, member, connections, others).await.map(|()| RoundEnd::Again)
        }
    }
}

/// Asks the members at these client addresses to add this node as a learner.
pub(crate) async fn request_addition(
    node: &Node,
    member: &Member,
    connections: &Connections,
    addresses: Vec<String>,
) -> Result<(), String> {
    let peer = node.peer_node();
    // This node may not have received a membership yet; the leader checks the request.
    let request = v1::AddLearnerRequest {
        node_id: member.identity().node_id,
        seen: None,
        peer_address: peer.peer_address,
        client_address: peer.client_address,
        name: peer.name,
        volume_id: peer.volume_id,
        epoch: member.identity().epoch,
        read_replica: peer.read_replica,
    };
    send_to_first(connections, addresses, |mut client| {
        let mut request = Request::new(request.clone());
        request.set_timeout(limits::JOINING_CALL_TIMEOUT);
        async move { client.add_learner(request).await }
    })
    .await
}

/// Sends a request to one member after the other until one accepts it. Members forward it to the leader; nodes that
/// have not joined yet have no leader and refuse.
async fn send_to_first<T, F>(
    connections: &Connections,
    addresses: Vec<String>,
    ask: impl Fn(ClusterClient<Channel>) -> F,
) -> Result<(), String>
where
    F: Future<Output = Result<tonic::Response<T>, Status>>,
{
    let mut refused = "no other member of the store answers".to_owned();
    for address in addresses {
        let channel = connections.open(&address).map_err(|error| error.to_string())?;
        match ask(ClusterClient::new(channel)).await {
            Ok(_) => return Ok(()),
            Err(status) => status.message().clone_into(&mut refused),
        }
    }
    Err(refused)
}

/// Returns the client address of the leader if it is known, and otherwise those of all other members, which forward
/// requests.
async fn other_members(
    member: &Member,
    discovery: &dyn Discovery,
    connections: &Connections,
) -> Result<Vec<String>, String> {
    if let Some((_, leader)) = member.other_leader() {
        return Ok(vec![leader.client_address]);
    }
    let peers = discover(discovery).await?;
    let own = member.identity();
    Ok(probe_all(connections, &peers)
        .await
        .into_values()
        .filter(|peer| peer.cluster_id == own.cluster_id && peer.node_id != own.node_id)
        .map(|peer| peer.client_address)
        .collect())
}

pub(crate) async fn discover(discovery: &dyn Discovery) -> Result<BTreeSet<String>, String> {
    let peers = discovery.peers().await.map_err(|error| error.to_string())?;
    Ok(peers.iter().map(ToString::to_string).collect())
}

/// The answers, by the addresses of the peers.
async fn probe_all(
    connections: &Connections,
    peers: &BTreeSet<String>,
) -> BTreeMap<String, v1::ProbeResponse> {
    let probes = peers.iter().map(async |peer| {
        let answer =
            connections.probe(peer, v1::ProbeRequest::default(), limits::PEER_CALL_TIMEOUT);
        Some((peer.clone(), answer.await.ok()?))
    });
    futures::future::join_all(probes).await.into_iter().flatten().collect()
}
