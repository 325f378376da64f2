//! `reckon.v1.Cluster`: the formation of a store, its membership and its state.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored. The nonce of a fence identifies the fence in later requests.

use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt as _;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{AllRead, Command, Outcome};
use reckon_engine::storage::{Fence, LogPosition, SetAside};
use reckon_health::memory::MemoryMonitor;
use reckon_member::fitness::Fitness;
use reckon_member::formation;
use reckon_member::node::Node;
use reckon_member::recovery::holdings;
use reckon_raft::feature_level::LevelError;
use reckon_raft::membership::MembershipError;
use reckon_raft::proposer::ProposeError;
use reckon_raft::{Member, PeerNode, wire};
use reckon_requests::decide::Arrival;
use reckon_requests::forward::{
    Forwarder, MEMBERSHIP_TIMEOUT, Route, deadline_exceeded, membership_log_id,
};
use reckon_requests::refusals::{IntoStatus, OrStatus as _};
use reckon_requests::wire::{event, read_failed};
use reckon_requests::{deadline, not_decided, outcome_or_status, serve};
use reckon_telemetry::log_level;
use tokio::time::Instant;
use tonic::{Request, Status};

/// The cluster service of one node.
#[derive(Debug, Clone)]
pub struct ClusterService {
    node: Node,
    forwarder: Forwarder,
    memory: MemoryMonitor,
}

serve!(Cluster for ClusterService, control);

/// Executes a request if this node is the leader, otherwise forwards it to the leader.
macro_rules! decide {
    ($self:ident, $request:ident, |$member:ident, $message:ident| $here:expr) => {{
        let $member = $self.member()?;
        let arrival = Arrival::of($request.metadata(), MEMBERSHIP_TIMEOUT);
        let route = Route::without_retries(&$self.forwarder, &$member, arrival);
        let answer = route.forward($request.get_ref(), Reason::OutcomeUnknown).await?;
        if let Some(response) = answer {
            Ok(response)
        } else {
            let $message = $request.into_inner();
            with_deadline(arrival.deadline, $here).await
        }
    }};
}

impl ClusterService {
    pub const fn new(node: Node, forwarder: Forwarder, memory: MemoryMonitor) -> Self {
        Self { node, forwarder, memory }
    }

    const fn fitness<'a>(&'a self, leader: &'a Member) -> Fitness<'a> {
        Fitness { node: &self.node, leader }
    }

    fn member(&self) -> Result<Arc<Member>, Status> {
        self.node.require_member().or_status()
    }
}

#[expect(clippy::unused_async, reason = "`serve!` awaits every handler")]
impl ClusterService {
    async fn initialise(
        &self,
        request: Request<v1::InitialiseRequest>,
    ) -> Result<v1::InitialiseResponse, Status> {
        let deadline = deadline::of(request.metadata(), MEMBERSHIP_TIMEOUT);
        let request = request.into_inner();
        let mut node = self.node.peer_node();
        if !request.peer_address.is_empty() {
            node.peer_address = request.peer_address;
        }
        if !request.client_address.is_empty() {
            node.client_address = request.client_address;
        }
        let founding = async {
            let member = self
                .node
                .initialise(&request.cluster_id, &request.volume_id, node)
                .await
                .or_status()?;
            if request.activate {
                formation::begin_serving(&self.node, &member).await.or_status()?;
            }
            let identity = member.identity();
            Ok(v1::InitialiseResponse {
                node_id: identity.node_id,
                cluster_id: identity.cluster_id.clone(),
            })
        };
        with_deadline(deadline, founding).await
    }

    async fn activate(
        &self,
        request: Request<v1::ActivateRequest>,
    ) -> Result<v1::ActivateResponse, Status> {
        let member = self.member()?;
        check_cluster(&member, &request.get_ref().cluster_id)?;
        decide!(self, request, |member, _message| async {
            formation::begin_serving(&self.node, &member).await.or_status()?;
            Ok(v1::ActivateResponse {})
        })
    }

    async fn join(&self, request: Request<v1::JoinRequest>) -> Result<v1::JoinResponse, Status> {
        let deadline = deadline::of(request.metadata(), MEMBERSHIP_TIMEOUT);
        let request = request.into_inner();
        if let Some(member) = self.node.member() {
            check_cluster(&member, &request.cluster_id)?;
            return Ok(v1::JoinResponse { node_id: member.identity().node_id });
        }
        let joining =
            formation::join(&self.node, &request.cluster_id, &request.volume_id, &request.members);
        let member = with_deadline(deadline, joining.map_err(IntoStatus::into_status)).await?;
        Ok(v1::JoinResponse { node_id: member.identity().node_id })
    }

    async fn allocate_node_id(
        &self,
        request: Request<v1::AllocateNodeIdRequest>,
    ) -> Result<v1::AllocateNodeIdResponse, Status> {
        let member = self.member()?;
        check_cluster(&member, &request.get_ref().cluster_id)?;
        decide!(self, request, |member, message| async {
            let command = Command::AllocateNodeId { volume_id: message.volume_id };
            match outcome_or_status(member.proposer().propose_regardless(command.encode()).await)? {
                Outcome::NodeIdAllocated(node_id) => {
                    Ok(v1::AllocateNodeIdResponse { node_id, epoch: member.identity().epoch })
                }
                other => Err(Reason::Internal.plain(format!(
                    "the allocation of a node id had the unexpected outcome {other:?}"
                ))),
            }
        })
    }

    async fn status(
        &self,
        _request: Request<v1::StatusRequest>,
    ) -> Result<v1::StatusResponse, Status> {
        Ok(self.node.status().await)
    }

    async fn report_majority(
        &self,
        request: Request<v1::ReportMajorityRequest>,
    ) -> Result<v1::ReportMajorityResponse, Status> {
        self.node.require_member().or_status()?.advance().record_majority(request.get_ref().serves);
        Ok(v1::ReportMajorityResponse {})
    }

    async fn memory_stats(
        &self,
        _request: Request<v1::MemoryStatsRequest>,
    ) -> Result<v1::MemoryStatsResponse, Status> {
        Ok(v1::MemoryStatsResponse { stats: Some(self.memory.stats()) })
    }

    async fn check_memory(
        &self,
        _request: Request<v1::CheckMemoryRequest>,
    ) -> Result<v1::CheckMemoryResponse, Status> {
        Ok(v1::CheckMemoryResponse { stats: Some(self.memory.check().await) })
    }

    async fn set_log_level(
        &self,
        request: Request<v1::SetLogLevelRequest>,
    ) -> Result<v1::SetLogLevelResponse, Status> {
        let v1::SetLogLevelRequest { level, duration_ms } = request.into_inner();
        let invalid = |why: String| Reason::InvalidArgument.status(why, [("field", "level")]);
        let (bytes, maximum) = (level.len(), limits::LOG_LEVEL_BYTES_MAX);
        if bytes > maximum {
            return Err(invalid(format!("level has {bytes} bytes, must have at most {maximum}")));
        }
        let duration = (duration_ms > 0).then(|| Duration::from_millis(duration_ms));
        let level = Some(level).filter(|level| !level.is_empty());
        Ok(v1::SetLogLevelResponse { level: log_level::request(level, duration).map_err(invalid)? })
    }

    async fn discover(
        &self,
        _request: Request<v1::DiscoverRequest>,
    ) -> Result<v1::DiscoverResponse, Status> {
        let discovery = &self.node.options().discovery;
        let found = discovery.query_peers().await;
        let found = found.map_err(|error| Reason::NotReady.plain(error.to_string()))?;
        Ok(v1::DiscoverResponse {
            mode: discovery.mode().to_owned(),
            peer_addresses: found.into_iter().collect(),
        })
    }

    async fn members(
        &self,
        request: Request<v1::MembersRequest>,
    ) -> Result<v1::MembersResponse, Status> {
        decide!(self, request, |member, _message| async {
            // The leader must first confirm its leadership, because a former leader could return an old membership.
            let confirmed = member.reads().next_as_leader().await;
            confirmed.map_err(reckon_requests::consistency::read_index_status)?;
            let metrics = member.metrics();
            Ok(v1::MembersResponse {
                membership: Some(member.membership()),
                leader_id: metrics.current_leader.unwrap_or_default(),
                term: metrics.current_term,
                cluster_id: member.identity().cluster_id.clone(),
            })
        })
    }

    async fn add_learner(
        &self,
        request: Request<v1::AddLearnerRequest>,
    ) -> Result<v1::MembershipResponse, Status> {
        decide!(self, request, |member, message| async {
            require("node_id", message.node_id != 0)?;
            require("peer_address", !message.peer_address.is_empty())?;
            require("volume_id", !message.volume_id.is_empty())?;
            check_epoch(&member, message.epoch)?;
            let node = PeerNode {
                name: message.name,
                peer_address: message.peer_address,
                client_address: message.client_address,
                volume_id: message.volume_id,
                read_replica: message.read_replica,
            };
            let seen = membership_log_id(message.seen).map(wire::log_id_from_wire);
            let checked =
                self.fitness(&member).check_addition(message.node_id, &node, seen.is_some());
            Box::pin(checked).await.map_err(membership_refused)?;
            membership_response(member.add_learner(message.node_id, node, seen).await)
        })
    }

    async fn promote(
        &self,
        request: Request<v1::PromoteRequest>,
    ) -> Result<v1::MembershipResponse, Status> {
        decide!(self, request, |member, message| async {
            let seen = membership_log_id(message.seen).map(wire::log_id_from_wire);
            let checked = self.fitness(&member).check_promotion(message.node_id);
            Box::pin(checked).await.map_err(membership_refused)?;
            membership_response(member.promote(message.node_id, seen).await)
        })
    }

    async fn remove(
        &self,
        request: Request<v1::RemoveRequest>,
    ) -> Result<v1::MembershipResponse, Status> {
        decide!(self, request, |member, message| async {
            let seen = membership_log_id(message.seen).map(wire::log_id_from_wire);
            let checked = self.fitness(&member).check_removal(message.node_id);
            Box::pin(checked).await.map_err(membership_refused)?;
            membership_response(member.remove(message.node_id, seen).await)
        })
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<v1::TransferLeaderResponse, Status> {
        decide!(self, request, |member, message| async {
            let chosen = self.fitness(&member).choose_leader(message.to_node_id);
            let chosen = Box::pin(chosen).await.map_err(membership_refused)?;
            let (leader_id, term) = member
                .transfer_leader(chosen, limits::REQUESTED_TRANSFER_TIMEOUT)
                .await
                .map_err(membership_refused)?;
            Ok(v1::TransferLeaderResponse { leader_id, term })
        })
    }

    async fn fence(&self, request: Request<v1::FenceRequest>) -> Result<v1::FenceResponse, Status> {
        let v1::FenceRequest { volume_id, nonce, reason, older_copy } = request.into_inner();
        check_nonce(&nonce)?;
        require("reason", !reason.is_empty())?;
        let at_us = (self.node.environment().clock)();
        self.node
            .fence(&volume_id, Fence { nonce, reason, at_us, older_copy })
            .await
            .or_status()?;
        Ok(v1::FenceResponse {})
    }

    async fn recover(
        &self,
        request: Request<v1::RecoverRequest>,
    ) -> Result<v1::RecoverResponse, Status> {
        let v1::RecoverRequest { volume_id, nonce, last_log_term, last_log_index } =
            request.into_inner();
        check_nonce(&nonce)?;
        let seen = LogPosition { term: last_log_term, index: last_log_index };
        let member = self.node.recover(&volume_id, &nonce, seen).await.or_status()?;
        Ok(v1::RecoverResponse { epoch: member.identity().epoch })
    }

    async fn read_fenced(
        &self,
        request: Request<v1::ReadFencedRequest>,
    ) -> Result<v1::ReadFencedResponse, Status> {
        let v1::ReadFencedRequest { volume_id, from_position } = request.into_inner();
        let reader = self.node.fenced_reader(&volume_id).await.or_status()?;
        let read = move || reader.read_all(&AllRead { from: from_position, ..AllRead::default() });
        let page = self.node.environment().offload.run(read).await.map_err(read_failed)?;
        Ok(v1::ReadFencedResponse {
            events: page.events.iter().map(event).collect(),
            next_position: page.next,
        })
    }

    async fn set_aside(
        &self,
        request: Request<v1::SetAsideRequest>,
    ) -> Result<v1::SetAsideResponse, Status> {
        let v1::SetAsideRequest { volume_id, nonce } = request.into_inner();
        check_nonce(&nonce)?;
        let folder = self.node.set_aside(&volume_id, &nonce).await.or_status()?;
        Ok(v1::SetAsideResponse { folder })
    }

    async fn list_set_aside(
        &self,
        _request: Request<v1::ListSetAsideRequest>,
    ) -> Result<v1::ListSetAsideResponse, Status> {
        let folders = self.node.list_set_aside().await.or_status()?.into_iter();
        let folders = folders.map(|SetAside { name, bytes }| v1::SetAsideFolder { name, bytes });
        let volume_id = self.node.volume_id();
        Ok(v1::ListSetAsideResponse { volume_id, folders: folders.collect() })
    }

    async fn delete_set_aside(
        &self,
        request: Request<v1::DeleteSetAsideRequest>,
    ) -> Result<v1::DeleteSetAsideResponse, Status> {
        let v1::DeleteSetAsideRequest { volume_id, name } = request.into_inner();
        let bytes = self.node.delete_set_aside(&volume_id, &name).await.or_status()?;
        Ok(v1::DeleteSetAsideResponse { bytes })
    }

    async fn holds(&self, request: Request<v1::HoldsRequest>) -> Result<v1::HoldsResponse, Status> {
        let v1::HoldsRequest { cluster_id, log_term, log_index, digest } = request.into_inner();
        let member = self.member()?;
        check_cluster(&member, &cluster_id)?;
        let asked = LogPosition { term: log_term, index: log_index };
        let holds = holdings::log_holds_entry(member.log(), asked, &digest).await;
        let holds = holds
            .map_err(|error| Reason::Internal.plain(format!("the log cannot be read: {error}")))?;
        Ok(v1::HoldsResponse { holds })
    }

    async fn holdings(
        &self,
        _request: Request<v1::HoldingsRequest>,
    ) -> Result<v1::HoldingsResponse, Status> {
        let holdings = self.node.holdings().await.or_status()?;
        Ok(v1::HoldingsResponse {
            last_log_term: holdings.end.term,
            last_log_index: holdings.end.index,
            next_position: holdings.next_position,
            last_us: holdings.last_us,
        })
    }

    async fn raise_feature_level(
        &self,
        request: Request<v1::RaiseFeatureLevelRequest>,
    ) -> Result<v1::RaiseFeatureLevelResponse, Status> {
        decide!(self, request, |member, _message| async {
            let level = member.levels().raise().await.map_err(level_refused)?;
            Ok(v1::RaiseFeatureLevelResponse { feature_level: level.number() })
        })
    }

    async fn checkpoint(
        &self,
        request: Request<v1::CheckpointRequest>,
    ) -> Result<v1::CheckpointResponse, Status> {
        decide!(self, request, |member, message| async {
            let command = Command::Seal.encode();
            let outcome = outcome_or_status(member.proposer().propose_regardless(command).await)?;
            let Outcome::Sealed { seal, position } = outcome else {
                let message = format!("a seal command had the unexpected outcome {outcome:?}");
                return Err(Reason::Internal.plain(message));
            };
            if message.wait {
                let mut sealed = member.checkpoints();
                let stopping = |_closed| Reason::NotReady.plain("the node is stopping");
                sealed.wait_for(|durable| *durable >= seal).await.map_err(stopping)?;
            }
            Ok(v1::CheckpointResponse { seal, sealed_position: position })
        })
    }
}

async fn with_deadline<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    tokio::time::timeout_at(deadline, work).await.unwrap_or_else(|_| Err(deadline_exceeded()))
}

fn membership_response(
    outcome: Result<v1::Membership, MembershipError>,
) -> Result<v1::MembershipResponse, Status> {
    outcome
        .map(|membership| v1::MembershipResponse { membership: Some(membership) })
        .map_err(membership_refused)
}

#[allow(clippy::needless_pass_by_value, reason = "handed to map_err")]
fn membership_refused(error: MembershipError) -> Status {
    let message = error.to_string();
    match error {
        MembershipError::NotLeader => not_decided(&ProposeError::NotLeader),
        MembershipError::Busy | MembershipError::Silent(_) => Reason::NotReady.plain(message),
        MembershipError::Changed => Reason::MembershipChanged.plain(message),
        MembershipError::UnknownMember(node_id) => {
            Reason::UnknownMember.status(message, [("node_id", node_id.to_string())])
        }
        MembershipError::Lags { node_id, lag_bytes, maximum } => Reason::MemberLags.status(
            message,
            [
                ("node_id", node_id.to_string()),
                ("lag_bytes", lag_bytes.to_string()),
                ("maximum", maximum.to_string()),
            ],
        ),
        MembershipError::Level(error) => level_refused(error),
        MembershipError::Unsafe(_) => Reason::UnsafeMembershipChange.plain(message),
        MembershipError::TransferFailed(_) => Reason::TransferFailed.plain(message),
        MembershipError::Unknown => Reason::OutcomeUnknown.plain(message),
    }
}

fn level_refused(error: LevelError) -> Status {
    let message = error.to_string();
    match error {
        LevelError::NotLeader => not_decided(&ProposeError::NotLeader),
        LevelError::Outdated { node_id, known, wanted, .. } => Reason::FeatureLevel.status(
            message,
            [
                ("node_id", node_id.to_string()),
                ("needed", wanted.to_string()),
                ("known", known.to_string()),
            ],
        ),
        LevelError::Silent { .. } => Reason::NotReady.plain(message),
        LevelError::Propose(error) => not_decided(&error),
    }
}

/// Refuses a node whose id was allocated in another epoch. Such an id is not valid in the current epoch.
fn check_epoch(member: &Member, asked: u64) -> Result<(), Status> {
    let own = member.identity().epoch;
    if asked == 0 || asked == own {
        return Ok(());
    }
    Err(Reason::Fenced.status(
        format!("the node's id was allocated in epoch {asked}, but the store is in epoch {own}"),
        [("field", "epoch".to_owned()), ("epoch", own.to_string())],
    ))
}

/// Checks the syntax of a nonce. It is restricted because the nonce becomes part of a folder name.
fn check_nonce(nonce: &str) -> Result<(), Status> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let lengths = 1..=limits::NONCE_BYTES_MAX;
    if lengths.contains(&nonce.len()) && nonce.bytes().all(known) {
        return Ok(());
    }
    Err(Reason::InvalidArgument.status(
        format!(
            "nonce is `{nonce}`, must be 1 to {} letters, digits and dashes",
            limits::NONCE_BYTES_MAX
        ),
        [("field", "nonce".to_owned()), ("maximum", limits::NONCE_BYTES_MAX.to_string())],
    ))
}

fn require(field: &str, holds: bool) -> Result<(), Status> {
    if holds {
        return Ok(());
    }
    Err(Reason::InvalidArgument.status(format!("{field} must not be empty"), [("field", field)]))
}

fn check_cluster(member: &Member, asked: &str) -> Result<(), Status> {
    let own = &member.identity().cluster_id;
    if asked == own {
        return Ok(());
    }
    Err(Reason::WrongStore.status(
        format!("the request is for store {asked}, but this node belongs to store {own}"),
        [("field", "cluster_id"), ("value", asked), ("own", own.as_str())],
    ))
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt as _;

    use super::*;

    #[test]
    fn refusal_names_no_leader_without_its_address() {
        for refused in
            [membership_refused(MembershipError::NotLeader), level_refused(LevelError::NotLeader)]
        {
            assert_eq!(Reason::of(&refused), Some(Reason::NotLeader));
            let info = refused.get_details_error_info().unwrap();
            assert!(!info.metadata.contains_key("leader"), "{info:?}");
        }
    }
}
