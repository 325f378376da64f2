//! Chunks of appends that arrived together on one stream. The appends are checked individually, proposed together, and
//! answered in their order.
//!
//! A chunk saves work per append: task notifications, timers and the search for the leader. A follower forwards it in
//! one call.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use reckon_api::attempt::Attempt;
use reckon_api::trace::TraceParent;
use reckon_api::v1::append_batch_response::Outcome as Answered;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::Outcome;
use reckon_raft::Member;
use reckon_requests::decide::{Arrival, is_not_leader};
use reckon_requests::guard::Permit;
use reckon_requests::prepare::Results;
use reckon_requests::turn::{Turn, Turns};
use reckon_requests::wire::Dialect;
use reckon_requests::{admission, condition, deadline, wire};
use tokio::time::Instant;
use tonic::Status;

use super::StreamsService;
use super::append::Observed;
use super::relay::{batch_request, result_of};

/// Appends with one deadline.
pub(super) struct Chunk {
    arrival: Arrival,
    appends: Vec<Arrived>,
    /// The encoded commands of the valid appends.
    commands: Vec<Bytes>,
    command_bytes: usize,
}

/// One append: its request, or the reason why it is refused.
struct Arrived {
    observed: Observed,
    request: Result<v1::AppendRequest, Status>,
    trace: Option<TraceParent>,
    attempt: Option<Attempt>,
    dialect: Dialect,
}

/// An append that is checked but not in a chunk yet.
pub(super) struct Checked {
    arrived: Arrived,
    command: Option<Bytes>,
}

impl Checked {
    fn command_bytes(&self) -> usize {
        self.command.as_ref().map_or(0, Bytes::len)
    }
}

impl Chunk {
    pub fn new(arrival: Arrival) -> Self {
        Self { arrival, appends: Vec::new(), commands: Vec::new(), command_bytes: 0 }
    }

    /// Whether the append fits into this chunk.
    pub fn fits(&self, next: &Checked) -> bool {
        self.appends.is_empty()
            || (self.appends.len() < limits::APPEND_CHUNK_MAX
                && self.command_bytes + next.command_bytes() <= limits::APPEND_CHUNK_BYTES_MAX)
    }

    pub fn add(&mut self, Checked { arrived, command }: Checked) {
        self.appends.push(arrived);
        if let Some(command) = command {
            self.command_bytes += command.len();
            self.commands.push(command);
        }
    }

    fn deadline(&self) -> Instant {
        self.arrival.deadline
    }
}

/// The result of the commands of a chunk.
enum Decided {
    /// The outcomes of the first commands. The others are refused because of the limit of concurrent appends.
    Here(Results<Outcome>),
    /// All commands are refused for the same reason.
    Refused(Status),
    /// No command was executed, because this member is not the leader.
    Elsewhere(Arc<Member>),
    /// No command was executed. A condition needs a long check, so each append must be executed separately.
    Separately,
}

impl StreamsService {
    /// Executes appends that have arrived together, and returns their results. If [`Self::forwards_in_order`], the
    /// appends to a stream that have no condition take effect in their order.
    pub async fn append_many(
        &self,
        requests: Vec<v1::AppendRequest>,
        arrival: Arrival,
        dialect: Dialect,
    ) -> Results<v1::AppendResponse> {
        let requests =
            requests.into_iter().map(|it| batch_request(it, arrival.trace, None)).collect();
        let answers = self.answer_in_order(self.chunks(requests, None, arrival, dialect)).await;
        answers.into_iter().map(result_of).collect()
    }

    pub(super) fn chunks(
        &self,
        requests: Vec<v1::AppendBatchRequest>,
        permit: Option<&Permit>,
        arrival: Arrival,
        dialect: Dialect,
    ) -> Vec<Chunk> {
        let mut chunks: Vec<Chunk> = Vec::new();
        for request in requests {
            let checked = self.check_append(request, permit, dialect);
            if !chunks.last().is_some_and(|chunk| chunk.fits(&checked)) {
                chunks.push(Chunk::new(arrival));
            }
            chunks.last_mut().expect("there is a chunk with space").add(checked);
        }
        chunks
    }

    /// A chunk is one log entry, but a change of the leader can lose one entry and keep a later one. So chunks that
    /// share a stream are executed one after the other, and not after an append that may be repeated.
    pub(super) async fn answer_in_order(&self, chunks: Vec<Chunk>) -> Vec<v1::AppendBatchResponse> {
        let mut turns = Turns::default();
        if !share_a_stream(&chunks) {
            let each = chunks.into_iter().map(|chunk| self.answer_chunk(chunk, turns.enqueue()));
            return join_all(each).await.into_iter().flatten().collect();
        }
        let mut answered: Vec<v1::AppendBatchResponse> = Vec::new();
        for chunk in chunks {
            answered.extend(match answered.iter().find_map(retryable_refusal) {
                Some(refused) => answers(chunk, |_request| Err(refused.clone())),
                None => self.answer_chunk(chunk, turns.enqueue()).await,
            });
        }
        answered
    }

    /// Checks and encodes an append.
    pub(super) fn check_append(
        &self,
        v1::AppendBatchRequest { append, traceparent, attempt, .. }: v1::AppendBatchRequest,
        permit: Option<&Permit>,
        dialect: Dialect,
    ) -> Checked {
        let appends = append.as_ref().map_or(&[][..], |append| &append.appends);
        let given = wire::batch_trace(&traceparent);
        let mut trace = given.as_ref().ok().copied().flatten();
        let observed = self.observe_append(appends, &mut trace);
        let checked = given.and_then(|_| append.ok_or_else(wire::no_append)).and_then(|request| {
            if let Some(permit) = permit {
                permit.check(&request)?;
            }
            let attempt = wire::attempt("attempt", &attempt)?;
            self.admission.check_attempt(attempt)?;
            let command = self.executor.append_command(&request, trace, dialect)?;
            Ok((request, command, attempt))
        });
        let (request, command, attempt) = match checked {
            Ok((request, command, attempt)) => (Ok(request), Some(command), attempt),
            Err(refused) => (Err(refused), None, None),
        };
        Checked { arrived: Arrived { observed, request, trace, attempt, dialect }, command }
    }

    /// Executes a chunk and returns the answers in the order of its appends.
    pub(super) async fn answer_chunk(
        &self,
        mut chunk: Chunk,
        mut turn: Turn,
    ) -> Vec<v1::AppendBatchResponse> {
        let commands = std::mem::take(&mut chunk.commands);
        let mut answers = loop {
            let decided = self.decide_chunk(&commands, &mut turn, chunk.deadline()).await;
            // A chunk without a proposal must not let later chunks overtake earlier ones.
            turn.pass().await;
            let full = || Err(self.admission.appends().full());
            match decided {
                Decided::Here(outcomes) => {
                    let mut outcomes = outcomes.into_iter();
                    return answers(chunk, |request| {
                        outcomes.next().map_or_else(full, |it| append_result(request, it))
                    });
                }
                Decided::Refused(status) => return answers(chunk, |_request| Err(status.clone())),
                Decided::Elsewhere(member) if self.forwards_in_order() => {
                    if let Some(results) = Box::pin(self.forward_chunk(&member, &chunk)).await {
                        let mut results = results.into_iter();
                        break answers(chunk, |_request| results.next().unwrap_or_else(full));
                    }
                }
                Decided::Elsewhere(_) | Decided::Separately => {
                    break self.answer_separately(chunk).await;
                }
            }
        };
        let leader = self.admission.node().member().and_then(|member| member.other_leader());
        if let Some((_, leader)) = leader {
            for answer in &mut answers {
                answer.leader.clone_from(&leader.client_address);
            }
        }
        answers
    }

    /// Returns the results of the valid appends that have a slot. `None`: this node must try again as the leader.
    async fn forward_chunk(
        &self,
        member: &Member,
        chunk: &Chunk,
    ) -> Option<Results<v1::AppendResponse>> {
        let valid = chunk.appends.iter().filter_map(|it| Some((it.request.as_ref().ok()?, it)));
        let (_slots, entered) = self.admission.appends().enter_some(valid.clone().count());
        if entered == 0 {
            return Some(Vec::new());
        }
        let requests = valid
            .take(entered)
            .map(|(request, it)| batch_request(request.clone(), it.trace, it.attempt));
        let requests = requests.collect();
        if let results @ Some(_) = self.forward_together(member, requests, chunk.arrival).await {
            return results;
        }
        // A leader refuses commands while it hands over.
        let refused = Reason::NotLeader.plain("this node is not the leader");
        let refused = deadline::pause_or_give_up(chunk.deadline(), refused).await.err()?;
        Some(vec![Err(refused); entered])
    }

    async fn answer_separately(&self, chunk: Chunk) -> Vec<v1::AppendBatchResponse> {
        let arrival = chunk.arrival;
        let each = chunk.appends.into_iter().map(
            |Arrived { observed, request, trace, attempt, dialect }| async move {
                let arrival = Arrival { trace, attempt, ..arrival };
                let answer = match request {
                    Ok(request) => self.decide_append(request, arrival, dialect).await,
                    Err(refused) => Err(refused),
                };
                batch_response(observed, answer)
            },
        );
        join_all(each).await
    }

    async fn decide_chunk(
        &self,
        commands: &[Bytes],
        turn: &mut Turn,
        deadline: Instant,
    ) -> Decided {
        if commands.is_empty() {
            return Decided::Here(Vec::new());
        }
        let member = match self.admission.open_store() {
            Ok(member) => member,
            Err(refused) => return Decided::Refused(refused),
        };
        if !member.leads() {
            return Decided::Elsewhere(member);
        }
        if let Err(refused) = admission::check_activated(&member) {
            return Decided::Refused(refused);
        }
        if !commands.iter().all(|command| condition::is_cheap(&member, command)) {
            return Decided::Separately;
        }
        let (_slots, entered) = self.admission.appends().enter_some(commands.len());
        let commands = &commands[..entered];
        if commands.is_empty() {
            return Decided::Here(Vec::new());
        }
        match self.preparer.prepare_and_propose(&member, commands, Some(turn), deadline).await {
            Ok(results) => Decided::Here(results),
            // The commands were certainly not executed, so they can be sent to the new leader.
            Err(refused) if is_not_leader(&refused) => Decided::Elsewhere(member),
            Err(refused) => Decided::Refused(refused),
        }
    }
}

fn share_a_stream(chunks: &[Chunk]) -> bool {
    let mut chunk_of = HashMap::new();
    chunks.len() > 1
        && chunks.iter().enumerate().any(|(number, chunk)| {
            let requests = chunk.appends.iter().flat_map(|append| &append.request);
            let mut streams = requests.flat_map(|request| &request.appends);
            streams.any(|it| *chunk_of.entry(&it.stream_id).or_insert(number) != number)
        })
}

fn retryable_refusal(answer: &v1::AppendBatchResponse) -> Option<Status> {
    let Some(Answered::Failed(failure)) = &answer.outcome else { return None };
    Some(failure.clone().into()).filter(|status| Reason::of(status).is_some_and(Reason::retryable))
}

/// Creates the answers to a chunk. `decide` is called for each append that is not refused yet.
fn answers(
    chunk: Chunk,
    mut decide: impl FnMut(v1::AppendRequest) -> Result<v1::AppendResponse, Status>,
) -> Vec<v1::AppendBatchResponse> {
    let each = chunk.appends.into_iter().map(|Arrived { observed, request, .. }| {
        let answer = request.and_then(&mut decide);
        batch_response(observed, answer)
    });
    each.collect()
}

fn append_result(
    request: v1::AppendRequest,
    outcome: Result<Outcome, Status>,
) -> Result<v1::AppendResponse, Status> {
    match outcome? {
        Outcome::Appended(appended) => Ok(wire::append_response(request, &appended)),
        _ => Err(wire::outcome_mismatch()),
    }
}

fn batch_response(
    observed: Observed,
    answer: Result<v1::AppendResponse, Status>,
) -> v1::AppendBatchResponse {
    observed.finish(&answer);
    let outcome = match answer {
        Ok(appended) => Answered::Appended(appended),
        Err(refused) => Answered::Failed(v1::Failure::from(&refused)),
    };
    v1::AppendBatchResponse { outcome: Some(outcome), leader: String::new() }
}
