//! Chunks of appends that arrived together on one stream. The appends are checked individually, proposed together, and
//! answered in their order.
//!
//! A chunk saves work per append: task notifications, timers and the search for the leader. On a node that is not the
//! leader, each append is forwarded separately.

use bytes::Bytes;
use futures::future::join_all;
use reckon_api::trace::TraceParent;
use reckon_api::v1;
use reckon_api::v1::append_batch_response::Outcome as Answered;
use reckon_base::limits;
use reckon_engine::engine::Outcome;
use reckon_requests::decide::{Arrival, is_not_leader};
use reckon_requests::guard::Permit;
use reckon_requests::prepare::Results;
use reckon_requests::turn::{Turn, Turns};
use reckon_requests::wire::Dialect;
use reckon_requests::{admission, condition, wire};
use tokio::time::Instant;
use tonic::Status;

use super::StreamsService;
use super::append::Observed;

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
    /// No command was executed. Each append must be executed separately, because another node is the leader or a
    /// condition needs a long check.
    Elsewhere,
}

impl StreamsService {
    /// Executes independent appends that have arrived together, and returns their results in their order.
    pub async fn append_many(
        &self,
        requests: impl IntoIterator<Item = v1::AppendRequest>,
        arrival: Arrival,
        dialect: Dialect,
    ) -> Vec<Result<v1::AppendResponse, Status>> {
        let mut chunks: Vec<Chunk> = Vec::new();
        for request in requests {
            let request = v1::AppendBatchRequest { append: Some(request), ..Default::default() };
            let checked = self.check_append(request, None, dialect);
            if !chunks.last().is_some_and(|chunk| chunk.fits(&checked)) {
                chunks.push(Chunk::new(arrival));
            }
            chunks.last_mut().expect("there is a chunk with space").add(checked);
        }
        let mut turns = Turns::default();
        let answering = chunks.into_iter().map(|chunk| self.answer_chunk(chunk, turns.enqueue()));
        let answers = join_all(answering).await.into_iter().flatten();
        let results = answers.map(|answer| match answer.outcome {
            Some(Answered::Appended(appended)) => Ok(appended),
            Some(Answered::Failed(failure)) => Err(failure.into()),
            None => Err(wire::outcome_mismatch()),
        });
        results.collect()
    }

    /// Checks and encodes an append.
    pub(super) fn check_append(
        &self,
        v1::AppendBatchRequest { append, traceparent, .. }: v1::AppendBatchRequest,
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
            let command = self.executor.append_command(&request, trace, dialect)?;
            Ok((request, command))
        });
        let (request, command) = match checked {
            Ok((request, command)) => (Ok(request), Some(command)),
            Err(refused) => (Err(refused), None),
        };
        Checked { arrived: Arrived { observed, request, trace, dialect }, command }
    }

    /// Executes a chunk and returns the answers in the order of its appends.
    pub(super) async fn answer_chunk(
        &self,
        mut chunk: Chunk,
        mut turn: Turn,
    ) -> Vec<v1::AppendBatchResponse> {
        let commands = std::mem::take(&mut chunk.commands);
        let decided = self.decide_chunk(commands, &mut turn, chunk.deadline()).await;
        // A chunk without a proposal must not let later chunks overtake earlier ones.
        turn.pass().await;
        match decided {
            Decided::Elsewhere => self.answer_elsewhere(chunk).await,
            Decided::Here(outcomes) => {
                let mut outcomes = outcomes.into_iter();
                answers(chunk, |request| match outcomes.next() {
                    Some(outcome) => append_result(request, outcome),
                    None => Err(self.admission.appends().full()),
                })
            }
            Decided::Refused(status) => answers(chunk, |_request| Err(status.clone())),
        }
    }

    /// Executes each append separately. If another node is the leader, the answers contain its address.
    async fn answer_elsewhere(&self, chunk: Chunk) -> Vec<v1::AppendBatchResponse> {
        let arrival = chunk.arrival;
        let each = chunk.appends.into_iter().map(
            |Arrived { observed, request, trace, dialect }| async move {
                let answer = match request {
                    Ok(request) => {
                        self.decide_append(request, Arrival { trace, ..arrival }, dialect).await
                    }
                    Err(refused) => Err(refused),
                };
                batch_response(observed, answer)
            },
        );
        let mut answers = join_all(each).await;
        let leader = self.admission.node().member().and_then(|member| member.other_leader());
        if let Some((_, leader)) = leader {
            for answer in &mut answers {
                answer.leader.clone_from(&leader.client_address);
            }
        }
        answers
    }

    async fn decide_chunk(
        &self,
        mut commands: Vec<Bytes>,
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
            return Decided::Elsewhere;
        }
        if let Err(refused) = admission::check_activated(&member) {
            return Decided::Refused(refused);
        }
        if !commands.iter().all(|command| condition::is_cheap(&member, command)) {
            return Decided::Elsewhere;
        }
        let (_slots, entered) = self.admission.appends().enter_some(commands.len());
        commands.truncate(entered);
        if commands.is_empty() {
            return Decided::Here(Vec::new());
        }
        match self.preparer.prepare_and_propose(&member, &commands, Some(turn), deadline).await {
            Ok(results) => Decided::Here(results),
            // The commands were certainly not executed, so they can be sent to the new leader.
            Err(refused) if is_not_leader(&refused) => Decided::Elsewhere,
            Err(refused) => Decided::Refused(refused),
        }
    }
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
