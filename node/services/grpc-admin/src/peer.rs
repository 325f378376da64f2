//! `reckon.v1.Peer`: the calls between members, on the peer port.
//!
//! Every call names its store, sender and receiver. A call that does not match this member is refused and changes
//! nothing. This protects the store if a node runs on an old volume, or if another node gets the address of a member.

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt as _, TryStreamExt as _};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use reckon_api::{Reason, v1};
use reckon_backup::Repository;
use reckon_engine::engine::Incarnation;
use reckon_engine::engine::keys::KeyCommand;
use reckon_engine::storage::{EntryMark, Identity};
use reckon_log::types::{TypeConfig, Vote};
use reckon_member::incarnation::{self, Declared};
use reckon_member::keys;
use reckon_member::node::Node;
use reckon_member::recovery::contradiction::Contradiction;
use reckon_member::recovery::{contradiction, stale_volume};
use reckon_net::security::{Connection, Peer};
use reckon_raft::intake::DiskLevel;
use reckon_raft::offers::Offer;
use reckon_raft::{Member, history, snapshot, wire};
use reckon_requests::answer::Pages;
use reckon_requests::consistency::read_index_status;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::wire::read_failed;
use reckon_retention::archive::ArchiveError;
use tonic::{Request, Response, Status, Streaming};

use crate::checkpoints;

/// The peer service of one node.
#[derive(Debug, Clone)]
pub struct PeerService {
    node: Node,
    archives: Option<Repository>,
}

impl PeerService {
    pub const fn new(node: Node, archives: Option<Repository>) -> Self {
        Self { node, archives }
    }

    fn member(&self) -> Result<Arc<Member>, Status> {
        self.check_open()?;
        self.node.require_member().or_status()
    }

    /// Until its node is open, the service would answer as a node without a store.
    fn check_open(&self) -> Result<(), Status> {
        if self.node.is_open() {
            return Ok(());
        }
        Err(Reason::NotReady.plain("this node is repairing damaged files before its start"))
    }

    /// Checks a call that a member also answers before its start. It knows no membership then.
    fn check_addressed<T>(
        &self,
        request: &Request<T>,
        envelope: Option<&v1::Envelope>,
    ) -> Result<(), Status> {
        if self.node.is_open() {
            return self.addressed_member(request, envelope).map(drop);
        }
        let store = self.node.store();
        match store.identity() {
            Some(own) if store.member_fence().is_none() => check_receiver(&own, envelope).map(drop),
            _ => self.check_open(),
        }
    }

    /// Reads the newest event like a stale read: through the engine, and from a file if the event is sealed.
    async fn read_newest_event(&self) -> Result<(), Status> {
        let member = self.member()?;
        self.node.recovered().map_err(|why| Reason::NotReady.plain(why))?;
        let reader = member.reader().without_decryption();
        let looking = move || match reader.next_position().checked_sub(1) {
            Some(newest) => reader.event_at(newest).map(drop),
            None => Ok(()),
        };
        member.offload().run(looking).await.map_err(read_failed)
    }

    async fn confirm_once(
        self,
        secured: Option<Connection>,
        request: v1::ConfirmRequest,
    ) -> Result<v1::ConfirmResponse, Status> {
        let member = self.member()?;
        check_envelope(&self.node, &member, secured.as_ref(), request.envelope.as_ref())?;
        member.raft().metrics().borrow_watched().running_state.as_ref().map_err(raft_stopped)?;
        let mut index = 0;
        if request.wants_index {
            let sender = request.envelope.unwrap_or_default().from_node_id;
            let is_intact = request.last_index >= member.store().high_water(sender);
            let vote = wire::vote_from_wire(request.vote).ok().filter(|_| is_intact);
            index = member.raft_reads().next_for(sender, vote).await.map_err(read_index_status)?;
        }
        let vouches = member.abstention().vouches();
        Ok(v1::ConfirmResponse {
            vote: member.log().vote().filter(|_| vouches).as_ref().map(wire::vote_to_wire),
            index,
        })
    }

    fn addressed_member<T>(
        &self,
        request: &Request<T>,
        envelope: Option<&v1::Envelope>,
    ) -> Result<Arc<Member>, Status> {
        let member = self.member()?;
        check_envelope(&self.node, &member, secured_connection(request), envelope)?;
        Ok(member)
    }
}

/// The connection of a request, if it has a member's certificate.
fn secured_connection<T>(request: &Request<T>) -> Option<&Connection> {
    request.extensions().get::<Connection>().filter(|it| matches!(it.peer(), Peer::Member))
}

/// Refuses a call for another member or store. Fences this member if the caller has seen that its log was longer,
/// because then its volume is stale, unless it abstains.
fn check_envelope(
    node: &Node,
    member: &Member,
    secured: Option<&Connection>,
    envelope: Option<&v1::Envelope>,
) -> Result<(), Status> {
    let envelope = check_receiver(member.identity(), envelope)?;
    if let Some(connection) = secured {
        check_sender(node, member, connection, envelope.from_node_id)?;
    }
    member.abstention().record_call();
    if !member.abstention().is_active()
        && let Some(found) =
            stale_volume::detect_stale_receiver(envelope, member.store(), member.log())
    {
        node.fence_for_stale_volume(found);
        return Err(Reason::Fenced.plain(found.to_string()));
    }
    Ok(())
}

/// Refuses a call that is not for the member with this identity.
fn check_receiver<'a>(
    own: &Identity,
    envelope: Option<&'a v1::Envelope>,
) -> Result<&'a v1::Envelope, Status> {
    let envelope =
        envelope.ok_or_else(|| Reason::UnknownMember.plain("the peer call has no envelope"))?;
    let mismatch = |field: &str, got: String, own: String, reason: Reason| {
        let message = format!("a peer call has {field} {got}, but this member has {own}");
        Err(reason.status(message, [("field", field.to_owned()), ("value", got), ("own", own)]))
    };
    if envelope.cluster_id != own.cluster_id {
        let (got, own) = (envelope.cluster_id.clone(), own.cluster_id.clone());
        return mismatch("cluster_id", got, own, Reason::WrongStore);
    }
    if envelope.epoch != own.epoch {
        let (got, own) = (envelope.epoch, own.epoch);
        let message = format!("a peer call has epoch {got}, but the store is in epoch {own}");
        let known = [("field", "epoch".to_owned()), ("epoch", own.to_string())];
        return Err(Reason::Fenced.status(message, known));
    }
    if envelope.to_node_id != own.node_id {
        let (got, own) = (envelope.to_node_id.to_string(), own.node_id.to_string());
        return mismatch("to_node_id", got, own, Reason::UnknownMember);
    }
    if envelope.from_node_id == own.node_id || envelope.from_node_id == 0 {
        let (got, own) = (envelope.from_node_id.to_string(), own.node_id.to_string());
        return mismatch("from_node_id", got, own, Reason::UnknownMember);
    }
    Ok(envelope)
}

/// Refuses a sender whose certificate is not valid for its host in the membership. Accepts an unknown sender, because
/// the membership of a new or lagging member lacks the leader.
fn check_sender(
    node: &Node,
    member: &Member,
    connection: &Connection,
    sender: u64,
) -> Result<(), Status> {
    let metrics = member.raft().metrics();
    let own = metrics.borrow_watched();
    let Some(known) = own.membership_config.get_node(&sender) else { return Ok(()) };
    let address = &known.peer_address;
    if connection.matches_address(address, node.security()) {
        return Ok(());
    }
    let message = format!(
        "a peer call has from_node_id {sender}, but its certificate is not valid for the host of {address}"
    );
    let values = [("field", "from_node_id".to_owned()), ("value", sender.to_string())];
    Err(Reason::UnknownMember.status(message, values))
}

/// Refuses a leader that this member must not follow, and otherwise records the contact. `sent` are entries of its log.
///
/// Fences this member if the leader could not have been elected with its membership, or contradicts entries that it has
/// applied. Then there are two histories, one of them must be given up, and Raft cannot make this decision.
fn check_leader(
    node: &Node,
    member: &Member,
    leader: &Vote,
    sent: impl Iterator<Item = EntryMark>,
) -> Result<(), Status> {
    let abstains = member.abstention().is_active();
    member
        .abstention()
        .check_leader(leader, member.log().vote_term())
        .map_err(abstention_status)?;
    let term = leader.leader_id.term;
    let metrics = member.raft().metrics();
    let applied = {
        let own = metrics.borrow_watched();
        if !abstains
            && let Some(found) = stale_volume::detect_leader_without_sole_voter(leader, &own)
        {
            node.fence_for_stale_volume(found);
            return Err(Reason::Fenced.plain(found.to_string()));
        }
        if term >= own.current_term {
            member.advance().record_leader_message();
        }
        own.last_applied.as_ref().map(snapshot::log_position)
    };
    let differs = |mark| member.store().contradicts_history(mark);
    let found =
        contradiction::find_contradiction(term, sent, applied, member.log().vote_term(), differs);
    let found = found.or_else(|| contradiction::find_second_leader(leader, member.log().vote()));
    found.map_or(Ok(()), |contradiction| Err(refuse_history(node, contradiction)))
}

fn refuse_history(node: &Node, contradiction: Contradiction) -> Status {
    node.fence_for_contradiction(contradiction);
    Reason::Fenced.plain(contradiction.to_string())
}

/// Checks and decodes a request of the leader.
async fn accept_append(
    node: &Node,
    member: &Member,
    secured: Option<&Connection>,
    mut message: v1::ReplicateRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    check_envelope(node, member, secured, message.envelope.as_ref())?;
    check_room(member, &message)?;
    let committed = std::mem::take(&mut message.history);
    let append = wire::append_from_wire(message).or_status()?;
    let sent = || history::from_wire(&committed).chain(contradiction::marks_of(&append));
    check_leader(node, member, &append.vote, sent())?;
    let term = append.vote.leader_id.term;
    let log = member.log();
    for mark in history::repeated_in(log, sent()) {
        let index = mark.position.index;
        let is_unchecked = index >= member.applied().borrow().next_index && term >= log.vote_term();
        if is_unchecked && Box::pin(history::differs_in(log, mark)).await {
            return Err(refuse_history(node, Contradiction::Entry { term, index }));
        }
    }
    Ok(append)
}

fn abstention_status(abstaining: impl std::fmt::Display) -> Status {
    Reason::NotReady.plain(format!("this member refuses: {abstaining}"))
}

/// Refuses log entries while there is too little free memory or disk space. A request without entries is always
/// accepted.
fn check_room(member: &Member, message: &v1::ReplicateRequest) -> Result<(), Status> {
    if message.entries.is_empty() {
        return Ok(());
    }
    let bytes = message.entries.iter().map(|entry| entry.len() as u64).sum();
    member.intake().accept_entries(bytes).map_err(|full| Reason::DiskFull.plain(full.to_string()))
}

#[tonic::async_trait]
impl v1::peer_server::Peer for PeerService {
    type ReplicateStream =
        Pin<Box<dyn Stream<Item = Result<v1::ReplicateResponse, Status>> + Send>>;

    async fn replicate(
        &self,
        request: Request<Streaming<v1::ReplicateRequest>>,
    ) -> Result<Response<Self::ReplicateStream>, Status> {
        let member = self.member()?;
        // An invalid request ends the input. Its status is sent after the answers to the earlier requests.
        let ended = Arc::new(Mutex::new(None::<Status>));
        let (node, secured) = (self.node.clone(), secured_connection(&request).cloned());
        let input = futures::stream::unfold(
            (request.into_inner(), Arc::clone(&member), Arc::clone(&ended)),
            move |(mut requests, member, ended)| {
                let (node, secured) = (node.clone(), secured.clone());
                async move {
                    let taken = match requests.message().await {
                        Ok(None) => return None,
                        Ok(Some(message)) => {
                            accept_append(&node, &member, secured.as_ref(), message).await
                        }
                        Err(status) => Err(status),
                    };
                    match taken {
                        Ok(append) => {
                            member.prefetcher().offer_entries(&append.entries);
                            Some((append, (requests, member, ended)))
                        }
                        Err(status) => {
                            *ended.lock() = Some(status);
                            None
                        }
                    }
                }
            },
        );
        let answers = member.raft().stream_append(input).map(|answer| match answer {
            Ok(result) => Ok(wire::stream_result_to_wire(&result)),
            Err(fatal) => Err(Reason::NotReady.plain(format!("Raft has stopped: {fatal}"))),
        });
        let why = futures::stream::once(async move { ended.lock().take() })
            .filter_map(|status| async move { status.map(Err) });
        Ok(Response::new(Box::pin(answers.chain(why))))
    }

    async fn vote(
        &self,
        request: Request<v1::VoteRequest>,
    ) -> Result<Response<v1::VoteResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let request = request.into_inner();
        let vote = wire::vote_request_from_wire(&request, member.log().vote()).or_status()?;
        let envelope = request.envelope.as_ref();
        let found =
            envelope.and_then(|it| stale_volume::detect_stale_candidate(it, &vote, member.store()));
        if let Some(found) = found {
            return Err(Reason::Fenced.plain(found.to_string()));
        }
        member.abstention().check_candidate(&vote, request.pre_vote).map_err(abstention_status)?;
        if member.is_sole_voter() && !member.abstention().is_active() {
            let why =
                "this member is the sole voter of its store, and does not vote for other members";
            return Err(Reason::MembershipChanged.plain(why));
        }
        let answer = if request.pre_vote {
            member.raft().pre_vote(vote).await
        } else {
            member.raft().vote(vote).await
        };
        let answer = answer.map_err(|error| raft_stopped(&error))?;
        Ok(Response::new(wire::vote_response_to_wire(&answer)))
    }

    async fn heartbeat(
        &self,
        request: Request<v1::ReplicateRequest>,
    ) -> Result<Response<v1::ReplicateResponse>, Status> {
        let member = self.member()?;
        let secured = secured_connection(&request).cloned();
        let append =
            accept_append(&self.node, &member, secured.as_ref(), request.into_inner()).await?;
        let offer = member.advance().offer_to_lead(append.vote.leader_id.term);
        let result =
            member.raft().append_entries(append).await.map_err(|error| raft_stopped(&error))?;
        // Raft answers without its disk. A leader must not count this member for a quorum that cannot commit.
        if let Some(stall) = member.advance().stall().filter(|it| it.cause == v1::StallCause::Disk)
        {
            return Err(Reason::NotReady.plain(format!("this member cannot advance: {stall}")));
        }
        let intake = member.intake();
        let (full, takes_entries) =
            (intake.follower_refusal().is_some(), Some(intake.accept_entries(0).is_ok()));
        let memory_pressure = wire::pressure_to_wire(intake.memory().pressure()).into();
        let answer = wire::stream_result_to_wire(&result);
        Ok(Response::new(v1::ReplicateResponse {
            full,
            takes_entries,
            memory_pressure,
            offer_to_lead: offer.map_or(0, |offer| offer.reached_voters),
            lacks_callers: offer.is_some_and(|offer| offer.lacks_callers),
            has_ample_space: !full && *intake.disk_level().borrow() == DiskLevel::Enough,
            ..answer
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferRequest>,
    ) -> Result<Response<v1::TransferResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let request = request.into_inner();
        let transfer = wire::transfer_from_wire(&request).or_status()?;
        if let Some(abstaining) = member.abstention().current() {
            return Err(abstention_status(abstaining));
        }
        let answer = member
            .raft()
            .handle_transfer_leader(transfer)
            .await
            .map_err(|error| raft_stopped(&error))?;
        let refused = answer.err().map_or_default(|error| error.to_string());
        Ok(Response::new(v1::TransferResponse { refused }))
    }

    type ConfirmStream = Pages<v1::ConfirmResponse>;

    async fn confirm(
        &self,
        request: Request<Streaming<v1::ConfirmRequest>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        let (service, secured) = (self.clone(), secured_connection(&request).cloned());
        let answer = move |request| service.clone().confirm_once(secured.clone(), request);
        Ok(Response::new(request.into_inner().and_then(answer).boxed()))
    }

    async fn read_index(
        &self,
        request: Request<v1::ReadIndexRequest>,
    ) -> Result<Response<v1::ReadIndexResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let sender = request.into_inner().envelope.unwrap_or_default().from_node_id;
        let index = member.raft_reads().next_for(sender, None).await.map_err(read_index_status)?;
        Ok(Response::new(v1::ReadIndexResponse { index }))
    }

    async fn report_keys(
        &self,
        request: Request<v1::ReportKeysRequest>,
    ) -> Result<Response<v1::ReportKeysResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let again = request.get_ref().examine_again;
        Ok(Response::new(keys::reports::report_and_update_locations(&self.node, &member, again)))
    }

    async fn add_key_location(
        &self,
        request: Request<v1::AddKeyLocationRequest>,
    ) -> Result<Response<v1::Empty>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        keys::propose(&self.node, &member, KeyCommand::AddLocation(request.into_inner().url))
            .await
            .or_status()?;
        Ok(Response::new(v1::Empty {}))
    }

    async fn find_archive_object(
        &self,
        request: Request<v1::FindArchiveObjectRequest>,
    ) -> Result<Response<v1::FindArchiveObjectResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let archives = self.archives.as_ref().ok_or(ArchiveError::NotConfigured).or_status()?;
        let folder = archives.folder(&member.identity().cluster_id);
        let path = folder.archive_path(member.identity().epoch, &request.get_ref().id);
        let found = folder.size(&path).await.is_some();
        Ok(Response::new(v1::FindArchiveObjectResponse { found }))
    }

    async fn get_incarnation(
        &self,
        request: Request<v1::GetIncarnationRequest>,
    ) -> Result<Response<v1::GetIncarnationResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        if !member.leads() {
            return Err(Reason::NotLeader.plain("this node is not the leader"));
        }
        let declared = match request.get_ref() {
            v1::GetIncarnationRequest { take_over: true, .. } => Declared::Successor,
            v1::GetIncarnationRequest { is_copy: true, .. } => Declared::Copy,
            _ => Declared::Nothing,
        };
        let settled = incarnation::settle(&self.node, &member, declared).await;
        let lags = || Reason::NotReady.plain("this node has not applied the feature level yet");
        let Incarnation { id, is_copy } = settled.or_status()?.ok_or_else(lags)?;
        Ok(Response::new(v1::GetIncarnationResponse { id, is_copy }))
    }

    async fn probe(
        &self,
        request: Request<v1::ProbeRequest>,
    ) -> Result<Response<v1::ProbeResponse>, Status> {
        self.check_open()?;
        if request.get_ref().store {
            self.read_newest_event().await?;
        }
        let mut answer = self.node.probe();
        if let Some(member) = self.node.member().filter(|_| request.get_ref().voters) {
            let voters = reckon_member::fitness::probe_voters(&member).await.into_iter();
            answer.silent_voters.extend(voters.filter(|(_, it)| it.is_none()).map(|(id, _)| id));
        }
        Ok(Response::new(answer))
    }

    async fn status(
        &self,
        _request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        self.check_open()?;
        Ok(Response::new(self.node.brief_status()))
    }

    type InstallSnapshotStream = checkpoints::InstallAnswers;

    async fn install_snapshot(
        &self,
        request: Request<v1::InstallSnapshotRequest>,
    ) -> Result<Response<Self::InstallSnapshotStream>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let request = request.into_inner();
        let leader = wire::vote_from_wire(request.vote).or_status()?;
        check_leader(&self.node, &member, &leader, history::from_wire(&request.history))?;
        // The transfer of files must not delay heartbeats.
        let _aside = self.node.upkeep_runtime().enter();
        checkpoints::install(member, request).map(Response::new)
    }

    type FetchFileStream = checkpoints::Chunks;

    async fn fetch_file(
        &self,
        request: Request<v1::FetchFileRequest>,
    ) -> Result<Response<Self::FetchFileStream>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let request = request.into_inner();
        checkpoints::fetch(&member, request).await.map(Response::new)
    }

    async fn read_blocks(
        &self,
        request: Request<v1::ReadBlocksRequest>,
    ) -> Result<Response<v1::ReadBlocksResponse>, Status> {
        self.check_addressed(&request, request.get_ref().envelope.as_ref())?;
        checkpoints::read_blocks(&self.node, request.into_inner()).await.map(Response::new)
    }

    async fn get_checkpoint(
        &self,
        request: Request<v1::GetCheckpointRequest>,
    ) -> Result<Response<v1::GetCheckpointResponse>, Status> {
        let member = self.addressed_member(&request, request.get_ref().envelope.as_ref())?;
        let Some(checkpoint) = member.store().checkpoint() else {
            return Ok(Response::new(v1::GetCheckpointResponse::default()));
        };
        let history = history::to_wire(member.store(), checkpoint.applied);
        let offer = member.offers().offer(&checkpoint).await;
        member.offers().keep_answered(&offer);
        let Offer { checkpoint, checkpoint_file, .. } = offer;
        Ok(Response::new(v1::GetCheckpointResponse { checkpoint, checkpoint_file, history }))
    }
}

fn raft_stopped(error: &impl std::fmt::Display) -> Status {
    Reason::NotReady.plain(format!("Raft has stopped: {error}"))
}
