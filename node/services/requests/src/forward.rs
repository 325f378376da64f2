//! Forwards requests that only the leader can execute, and returns the leader's answer or refusal unchanged.
//!
//! The caller's token is not forwarded: this node has checked the caller's rights, and the leader trusts members.

use std::sync::Arc;
use std::time::Duration;

use reckon_api::calls::unary::{EncodedCall, UnaryRequest};
use reckon_api::erased::{Erased, ErasedAnswer, ErasedCall, erase_call};
use reckon_api::trace::TRACE_HEADER;
use reckon_api::{Reason, v1};
use reckon_base::environment::Dial;
use reckon_base::limits;
use reckon_raft::Member;
use reckon_raft::network::Connections;
use tokio::time::Instant;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::consistency::no_leader_for;
use crate::deadline;
use crate::decide::Arrival;
use crate::refusals::OrStatus as _;

/// The metadata key of a forwarded request. Such a request is not forwarded again.
const FORWARDED: &str = "reckon-forwarded-by";

/// Finds the leader and forwards requests to it. Shares its connections between all requests.
#[derive(Debug, Clone)]
pub struct Forwarder {
    connections: Connections,
}

/// The way of one request to the leader. Every call that only the leader can execute uses it.
#[derive(Debug)]
pub struct Route<'a> {
    forwarder: &'a Forwarder,
    member: &'a Member,
    arrival: Arrival,
    /// No retry begins after this time.
    give_up: Instant,
}

/// The node that must execute a request.
#[derive(Debug)]
enum Decider {
    /// This node.
    Here,
    /// The leader, over this connection.
    Leader(Leader),
}

/// A connection to the client port of the leader.
#[derive(Debug)]
pub struct Leader {
    pub channel: Channel,
    address: String,
}

impl<'a> Route<'a> {
    /// Creates a route that retries for at most `LEADER_WAIT` while the leader is unreachable.
    pub fn new(forwarder: &'a Forwarder, member: &'a Member, arrival: Arrival) -> Self {
        Self { forwarder, member, arrival, give_up: deadline::of_leader_wait(arrival.deadline) }
    }

    /// Creates a route that waits for an election, but refuses the request if the leader is unreachable.
    pub fn without_retries(forwarder: &'a Forwarder, member: &'a Member, arrival: Arrival) -> Self {
        Self { forwarder, member, arrival, give_up: Instant::now() }
    }

    /// Forwards a request and returns the leader's answer. `None`: this node is the leader and must execute it.
    /// If the connection breaks, the status has the reason `lost`: the leader may have executed the request.
    pub async fn forward<M: UnaryRequest>(
        &self,
        message: &M,
        lost: Reason,
    ) -> Result<Option<M::Answer>, Status> {
        let call = |leader, request| send(message.encode_call(), leader, request);
        Ok(self.forward_erased(lost, &call).await?.map(Erased::restore))
    }

    /// Like [`Self::forward`], but `call` sends the request.
    pub async fn forward_by<M, T, F>(
        &self,
        message: &M,
        lost: Reason,
        call: &(impl Fn(Channel, Request<M>) -> F + Sync),
    ) -> Result<Option<T>, Status>
    where
        M: Clone + Send + Sync,
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        Ok(self.forward_erased(lost, &erase_call(message, call)).await?.map(Erased::restore))
    }

    pub(crate) async fn forward_erased(
        &self,
        lost: Reason,
        call: &ErasedCall<'_, Channel>,
    ) -> Result<Option<Erased>, Status> {
        self.forward_with(|leader| self.forwarder.try_send(leader, self.arrival, lost, call)).await
    }

    /// Like [`Self::forward`], but `attempt` sends the request. Streaming calls need this.
    pub async fn forward_with<T, F>(
        &self,
        attempt: impl Fn(Leader) -> F,
    ) -> Result<Option<T>, Status>
    where
        F: Future<Output = Result<Result<T, Status>, Unsent>>,
    {
        let Arrival { forwarded, deadline, .. } = self.arrival;
        loop {
            if self.member.leads() {
                return Ok(None);
            }
            // The rest is boxed, so that the futures of the leader's calls stay small.
            let finding = Box::pin(self.forwarder.find_decider(self.member, forwarded, deadline));
            let leader = match finding.await? {
                Decider::Here => return Ok(None),
                Decider::Leader(leader) => leader,
            };
            let refused = match Box::pin(attempt(leader)).await {
                Ok(answered) => return answered.map(Some),
                Err(Unsent(status)) => status,
            };
            Box::pin(deadline::pause_or_give_up(self.give_up, refused)).await?;
        }
    }

    /// Waits before a retry if this node refused the request because it lost the leadership: the request was certainly
    /// not executed. Returns the refusal if it has another reason, or if no time is left.
    pub async fn pause_if_leader_changed(&self, refused: Status) -> Result<(), Status> {
        if Reason::of(&refused) != Some(Reason::NotLeader) {
            return Err(refused);
        }
        deadline::pause_or_give_up(self.give_up, refused).await
    }
}

impl Forwarder {
    /// Creates a forwarder without connections.
    pub fn new(dial: Arc<dyn Dial>) -> Self {
        Self { connections: Connections::new(dial).with_window(limits::FORWARD_WINDOW_BYTES) }
    }

    /// Finds the leader. During an election it waits at most `LEADER_WAIT`, and not longer than the deadline.
    /// `forwarded`: another member has already forwarded the request.
    async fn find_decider(
        &self,
        member: &Member,
        forwarded: bool,
        deadline: Instant,
    ) -> Result<Decider, Status> {
        let give_up = deadline::of_leader_wait(deadline);
        loop {
            if member.leads() {
                return Ok(Decider::Here);
            }
            if let Some((_, node)) = member.other_leader() {
                if forwarded {
                    return Err(not_leader(&node.client_address));
                }
                return self.connect(node.client_address).map(Decider::Leader);
            }
            let left = give_up.saturating_duration_since(Instant::now());
            if left.is_zero()
                || member.advance().exclusion().is_some()
                || !member.wait_for_leader(left).await
            {
                return Err(no_leader_for(member));
            }
            // The leader's id can be known before the membership contains its address.
            tokio::time::sleep(LEADER_POLL).await;
        }
    }

    fn connect(&self, address: String) -> Result<Leader, Status> {
        let channel = self.connections.shared(&address).or_status()?;
        Ok(Leader { channel, address })
    }

    /// Checks the first answer to a forwarded streaming call. Returns [`Unsent`] if the leader has not received the
    /// call; it can then be sent to the next leader.
    pub fn check_first_answer<R>(
        &self,
        leader: &Leader,
        answer: Result<Response<R>, Status>,
    ) -> Result<Result<Response<R>, Status>, Unsent> {
        let status = match answer {
            Ok(response) => return Ok(Ok(response)),
            Err(status) => status,
        };
        if Reason::of(&status).is_some() || !is_transport(&status) {
            return Ok(Err(status));
        }
        self.connections.drop_control(&leader.address);
        if never_connected(&status) {
            return Err(Unsent(unreachable_leader(leader)));
        }
        Ok(Err(status))
    }

    /// Sends a request once. A refusal by the leader is returned unchanged. Returns [`Unsent`] if the leader has
    /// certainly not received the request; it can then be sent to the next leader.
    async fn try_send(
        &self,
        leader: Leader,
        Arrival { deadline, trace, attempt, .. }: Arrival,
        lost: Reason,
        call: &ErasedCall<'_, Channel>,
    ) -> Result<Result<Erased, Status>, Unsent> {
        let mut request = Request::new(());
        mark_forwarded(&mut request);
        if let Some(Ok(value)) = trace.map(|context| context.to_string().parse()) {
            request.metadata_mut().insert(TRACE_HEADER, value);
        }
        if let Some(attempt) = attempt {
            attempt.add_to(request.metadata_mut());
        }
        request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        let answering = call(leader.channel.clone(), request);
        let status = match tokio::time::timeout_at(deadline, answering).await {
            Err(_elapsed) => return Ok(Err(deadline_exceeded())),
            Ok(Ok(response)) => return Ok(Ok(response)),
            Ok(Err(status)) => status,
        };
        if Reason::of(&status).is_some() || !is_transport(&status) {
            // Copy only code, message and details: the headers of the leader's answer must not be in this node's
            // answer.
            let details = bytes::Bytes::copy_from_slice(status.details());
            return Ok(Err(Status::with_details(status.code(), status.message(), details)));
        }
        self.connections.drop_control(&leader.address);
        if never_connected(&status) {
            return Err(Unsent(unreachable_leader(&leader)));
        }
        let values = [("leader", leader.address.clone())];
        let message = format!(
            "the connection to the leader at {} broke: {}",
            leader.address,
            status.message()
        );
        Ok(Err(lost.status(message, values)))
    }
}

/// Not generic, so that only this crate compiles the call.
pub(crate) fn send(
    call: EncodedCall,
    leader: Channel,
    request: Request<()>,
) -> ErasedAnswer<'static> {
    call.send(leader, request)
}

fn unreachable_leader(leader: &Leader) -> Status {
    let message = format!("the leader at {} cannot be reached from this node", leader.address);
    Reason::NoQuorum.status(message, [("leader", leader.address.clone())])
}

/// Marks a forwarded request, so that the receiver does not forward it again.
pub fn mark_forwarded<T>(request: &mut Request<T>) {
    request.metadata_mut().insert(FORWARDED, MetadataValue::from_static("member"));
}

/// The leader could not be reached, so it has not received the request.
#[derive(Debug)]
pub struct Unsent(pub Status);

/// Whether the request failed because no connection could be opened.
fn never_connected(status: &Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Whether another member has forwarded this request.
pub fn was_forwarded(metadata: &MetadataMap) -> bool {
    metadata.contains_key(FORWARDED)
}

const LEADER_POLL: Duration = Duration::from_millis(20);

/// The refusal of a forwarded request by a node that is not the leader.
fn not_leader(leader: &str) -> Status {
    Reason::NotLeader.status(
        format!("this node is not the leader; the leader is at {leader}"),
        [("leader", leader)],
    )
}

/// The refusal of a request whose deadline has passed.
pub fn deadline_exceeded() -> Status {
    Reason::DeadlineExceeded
        .plain("the deadline passed; if the request is a change, it may have taken effect")
}

fn is_transport(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal)
}

/// Returns the membership on which the caller based a change, if the request contains it.
pub fn membership_log_id(token: Option<v1::MembershipToken>) -> Option<v1::LogId> {
    token.map(|token| v1::LogId { term: token.log_term, index: token.log_index })
}

/// The timeout of a membership change without a deadline.
pub const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(10);
