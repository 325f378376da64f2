//! Executes appends as KurrentDB does: a retry is recognised by its ids alone, and an append may have no events.
//!
//! Clients do not repeat an append whose answer was lost. Every event has an id, so the node repeats it for them.

mod batch;
mod details;
mod failure;
mod proposal;
mod records;
mod session;
mod single;

use std::time::Duration;

pub use failure::Failure;
pub use proposal::{Expected, Proposal};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, ReadError, StateReader};
use reckon_kurrentdb_api as api;
use reckon_requests::decide::Arrival;
use reckon_requests::level;
use reckon_requests::stall;
use reckon_requests::wire::Dialect;
use tokio::time::Instant;
use tonic::Status;
use uuid::Uuid;

use crate::state::State;
use crate::{Store, wire_position};

/// The result of an append.
#[derive(Debug)]
pub struct Appended {
    /// The last version of each stream. `None`: it has no events.
    revisions: Vec<Option<u64>>,
    /// The position of the last event on the wire; without events, that of the store's last one.
    pub position: u64,
}

type Answer = Result<v1::AppendResponse, Status>;

impl Appended {
    /// The result for the only stream.
    fn to_message(&self) -> api::Appended {
        let revision = self.revisions.first().copied().flatten();
        api::Appended {
            revision,
            no_stream: revision.is_none().then_some(api::Empty {}),
            position: Some(api::Position::at(self.position)),
            no_position: None,
        }
    }
}

/// The arrival of a client's append. Its deadline is limited.
fn arrival_within(arrival: Arrival, timeout: Duration) -> Arrival {
    Arrival {
        forwarded: false,
        deadline: arrival.deadline.min(Instant::now() + timeout),
        ..arrival
    }
}

fn request_of(proposals: &[Proposal]) -> v1::AppendRequest {
    let appends = if records::needs_checks(proposals) {
        records::to_checked_appends(proposals)
    } else {
        proposals.iter().map(Proposal::to_append).collect()
    };
    v1::AppendRequest { appends, condition: None, history: None }
}

impl Store {
    /// Appends to one or more streams. Only a single stream, or a checked one, may be without events.
    pub(crate) async fn append_atomically(
        &self,
        proposals: &[Proposal],
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        let arrival = arrival_within(arrival, limits::KURRENTDB_APPEND_TIMEOUT_MAX);
        if proposals.iter().all(Proposal::is_ordinary) {
            self.append_checked(proposals, arrival).await
        } else {
            Box::pin(self.append_unusual(proposals, arrival)).await
        }
    }

    /// Like [`Self::append_atomically`], without the checks and consequences of metadata.
    pub(crate) async fn append_checked(
        &self,
        proposals: &[Proposal],
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        let answer = self.propose(proposals, arrival).await;
        self.finish_append(proposals, answer, arrival).await
    }

    async fn propose(&self, proposals: &[Proposal], arrival: Arrival) -> Answer {
        let mut answers =
            [self.streams.append_one(request_of(proposals), arrival, Dialect::KurrentDb).await];
        if answers[0].is_err() {
            Box::pin(self.repeat(&[(proposals, arrival.deadline)], &mut answers, arrival)).await;
        }
        let [answer] = answers;
        answer
    }

    /// Converts the answer to an append. The engine does not know all states of streams, so its conflict may be none.
    async fn finish_append(
        &self,
        proposals: &[Proposal],
        answer: Answer,
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        let needs_state = |it: &Proposal| it.expected == Expected::Exists || it.ranks.is_some();
        if is_conflict(&answer) && proposals.iter().any(needs_state) {
            return Box::pin(self.append_resolved(proposals.to_vec(), arrival)).await;
        }
        self.convert_answer(proposals, answer).await
    }

    /// Compares the expectations with the states of their streams, and appends unless these have changed since.
    async fn append_resolved(
        &self,
        mut proposals: Vec<Proposal>,
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        while Instant::now() < arrival.deadline {
            let names: Vec<_> = proposals.iter().map(|it| it.stream_id.clone()).collect();
            let read = move |reader: &StateReader| {
                names.iter().map(|it| State::read(reader, it)).collect()
            };
            let states: Vec<State> = self.look_up_latest(read).await?;
            records::check_states(&proposals, &states)?;
            for (proposal, state) in proposals.iter_mut().zip(states) {
                proposal.resolved = if proposal.is_only_checked() {
                    state.resolve(proposal.expected)
                } else {
                    Some(Failure::check(&proposal.stream_id, proposal.expected, state)?)
                };
            }
            let answer = self.propose(&proposals, arrival).await;
            if !is_conflict(&answer) {
                return self.convert_answer(&proposals, answer).await;
            }
        }
        Err(reckon_requests::forward::deadline_exceeded().into())
    }

    async fn convert_answer(
        &self,
        proposals: &[Proposal],
        answer: Answer,
    ) -> Result<Appended, Failure> {
        let refused = match answer {
            Ok(answer) => {
                let last_of = |name: &str| answer.streams.iter().rfind(|it| it.stream_id == name);
                let revisions =
                    proposals.iter().map(|it| Some(last_of(&it.stream_id)?.last_version)).collect();
                let appended =
                    Appended { revisions, position: wire_position(answer.last_position) };
                // Reckon answers a retry without a look at its expectation.
                if fits(proposals, &appended) {
                    return Ok(appended);
                }
                Reason::EventIdReused.plain(
                    "the events are already stored at other revisions; new events need new ids",
                )
            }
            Err(refused) => refused,
        };
        if Reason::of(&refused) == Some(Reason::EventIdReused) {
            return Box::pin(self.explain_known_ids(proposals, refused)).await;
        }
        let expected =
            |name: &str| proposals.iter().find(|it| it.stream_id == name).map(|it| it.expected);
        Err(Failure::of(refused, |name| expected(name).unwrap_or(Expected::Any)))
    }

    /// Repeats appends, together and in order, until a leader answers or their deadlines have come. After a lost
    /// answer, only that leader's answer is certain.
    async fn repeat(
        &self,
        appends: &[(&[Proposal], Instant)],
        answers: &mut [Answer],
        arrival: Arrival,
    ) {
        let reason = |answer: &Answer| answer.as_ref().err().and_then(Reason::of);
        let is_open = |answer: &Answer| answer.as_ref().is_err_and(is_leaderless);
        let mut open: Vec<_> = appends.iter().zip(answers).collect();
        open.retain(|(_, told)| is_open(told));
        while !open.is_empty() && stall::check_worth_waiting(self.admission.node()).is_ok() {
            let next_attempt = Instant::now() + limits::KURRENTDB_RETRY_PAUSE;
            open.retain(|((_, deadline), _)| next_attempt < *deadline);
            if open.is_empty() {
                return;
            }
            tokio::time::sleep_until(next_attempt).await;
            let requests = open.iter().map(|((proposals, _), _)| request_of(proposals)).collect();
            let repeated = self.streams.append_many(requests, arrival, Dialect::KurrentDb).await;
            for ((append, told), answer) in std::mem::take(&mut open).into_iter().zip(repeated) {
                let goes_on = is_open(&answer);
                let is_certain = !reason(&answer).is_some_and(Reason::retryable);
                if is_certain || reason(told) != Some(Reason::OutcomeUnknown) {
                    *told = answer;
                }
                if goes_on {
                    open.push((append, told));
                }
            }
        }
    }

    /// Decides about an append with ids that are stored. A retry may have other contents, such as a new trace id.
    async fn explain_known_ids(
        &self,
        proposals: &[Proposal],
        refused: Status,
    ) -> Result<Appended, Failure> {
        let (_slot, member) = self.admission.admit_read(None, self.step_deadline()).await?;
        let proposals = proposals.to_vec();
        let explain = move |reader: &StateReader| explain(&reader.without_decryption(), &proposals);
        let explained =
            reckon_requests::admission::read_state(&member, self.step_deadline(), explain).await?;
        explained.unwrap_or_else(|| {
            let advice = "in Reckon, an id is unique over all streams, and within an append";
            Err(Reason::EventIdReused.plain(format!("{}; {advice}", refused.message())).into())
        })
    }

    /// Answers an append without events.
    async fn check_expectation(&self, proposal: &Proposal) -> Result<Appended, Failure> {
        let state = self.state_of(&proposal.stream_id).await?;
        Failure::check(&proposal.stream_id, proposal.expected, state)?;
        let position = self.look_up(StateReader::try_next_position).await?;
        Ok(Appended { revisions: vec![state.last_revision()], position })
    }

    /// Executes an append with metadata, with a type that starts with `$`, or with a stream without events.
    async fn append_unusual(
        &self,
        proposals: &[Proposal],
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        for proposal in proposals {
            if proposal.is_metadata() {
                self.report_recreation(proposal.own_stream(), arrival).await;
            }
        }
        if let [empty] = proposals
            && empty.events.is_empty()
        {
            return self.check_expectation(empty).await;
        }
        self.require_level(FeatureLevel::SEALED_KEYS, arrival).await?;
        let mut reopened = Vec::new();
        for proposal in proposals {
            if proposal.is_metadata()
                && !proposal.is_only_checked()
                && let State::Deleted(Some(last)) = self.check_metadata(proposal).await?
                && !proposal.reports_deletion
            {
                reopened.push((proposal.own_stream(), last));
            }
        }
        let appended = self.append_checked(proposals, arrival).await?;
        for (stream_id, last) in reopened {
            self.report_reopening(stream_id, last + 1, arrival).await;
        }
        Ok(appended)
    }

    pub(crate) async fn require_level(
        &self,
        needed: FeatureLevel,
        arrival: Arrival,
    ) -> Result<(), Status> {
        level::require_confirmed(&*self.admission.open_store()?, needed, arrival.deadline).await
    }
}

fn is_conflict(answer: &Answer) -> bool {
    matches!(
        answer.as_ref().err().and_then(Reason::of),
        Some(Reason::WrongExpectedVersion | Reason::StreamTombstoned)
    )
}

fn is_leaderless(status: &Status) -> bool {
    matches!(
        Reason::of(status),
        Some(Reason::OutcomeUnknown | Reason::NoQuorum | Reason::NotLeader)
    )
}

/// Whether the events follow the revisions that the append expects.
fn fits(proposals: &[Proposal], appended: &Appended) -> bool {
    proposals.iter().zip(&appended.revisions).all(|(proposal, last)| match proposal.expected {
        Expected::Revision(before) if !proposal.is_only_checked() => {
            *last == Some(before + proposal.events.len() as u64)
        }
        _ => true,
    })
}

/// The result of an append with stored ids. `None`: it is neither a retry nor in conflict with its streams.
fn explain(
    reader: &StateReader,
    proposals: &[Proposal],
) -> Result<Option<Result<Appended, Failure>>, ReadError> {
    let mut first = Appended { revisions: Vec::new(), position: 0 };
    let (mut is_retry, mut partly_stored) = (true, None);
    for proposal in proposals {
        let (mut last, mut stored) = (None, 0);
        for event in &proposal.events {
            let id = event.event_id.as_deref().and_then(|id| Uuid::try_parse(id).ok());
            let Some(found) = reader.event(id.unwrap_or_default())? else { continue };
            if found.stream_id() != proposal.stream_id {
                return Ok(None);
            }
            is_retry &= last.is_none_or(|last| last + 1 == found.version);
            (last, stored) = (Some(found.version), stored + 1);
            first.position = first.position.max(wire_position(found.position));
        }
        is_retry &= stored == proposal.events.len();
        partly_stored = partly_stored.or((stored > 0).then_some(proposal));
        first.revisions.push(last);
    }
    if is_retry && fits(proposals, &first) {
        return Ok(Some(Ok(first)));
    }
    let Some(Proposal { stream_id, expected, .. }) = partly_stored else { return Ok(None) };
    let actual = State::read(reader, stream_id)?.last_revision();
    // A client would read the stream and send the same append again, without an end.
    let is_current = actual.is_some_and(|actual| *expected == Expected::Revision(actual));
    let conflict = Failure::Conflict { stream_id: stream_id.clone(), expected: *expected, actual };
    Ok((!is_current).then_some(Err(conflict)))
}
