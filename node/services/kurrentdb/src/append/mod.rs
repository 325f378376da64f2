//! Executes appends as KurrentDB does: a retry is recognised by its ids alone, and an append may have no events.
//!
//! Clients do not repeat an append whose answer was lost. Every event has an id, so the node repeats it for them.

mod batch;
mod failure;
mod proposal;
mod session;
mod single;

use std::time::Duration;

pub use failure::Failure;
pub use proposal::{Expected, Proposal};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, ReadError, StateReader, StreamState};
use reckon_kurrentdb_api as api;
use reckon_requests::decide::Arrival;
use reckon_requests::level;
use reckon_requests::stall;
use reckon_requests::wire::Dialect;
use tokio::time::Instant;
use tonic::Status;
use uuid::Uuid;

use crate::{Store, wire_position};

/// The result of an append.
#[derive(Debug)]
pub struct Appended {
    /// The last version of each stream. `None`: it has no events.
    revisions: Vec<Option<u64>>,
    /// The position of the last event on the wire. `None`: the append has no events.
    position: Option<u64>,
}

type Answer = Result<v1::AppendResponse, Status>;

impl Appended {
    /// The result for the only stream.
    fn to_message(&self) -> api::Appended {
        let (revision, position) = (self.revisions.first().copied().flatten(), self.position);
        api::Appended {
            revision,
            no_stream: revision.is_none().then_some(api::Empty {}),
            position: position.map(api::Position::at),
            no_position: position.is_none().then_some(api::Empty {}),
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
    v1::AppendRequest {
        appends: proposals.iter().map(Proposal::to_append).collect(),
        condition: None,
    }
}

impl Store {
    /// Appends to one or more streams. Only an append to one stream may be without events.
    pub(crate) async fn append_atomically(
        &self,
        proposals: &[Proposal],
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        let arrival = arrival_within(arrival, limits::KURRENTDB_APPEND_TIMEOUT_MAX);
        if !proposals.iter().all(Proposal::is_ordinary) {
            if let [empty] = proposals
                && empty.events.is_empty()
            {
                return Box::pin(self.check_expectation(empty)).await;
            }
            Box::pin(self.check_reserved(proposals, arrival)).await?;
        }
        let mut answers =
            [self.streams.append_one(request_of(proposals), arrival, Dialect::KurrentDb).await];
        if answers[0].is_err() {
            Box::pin(self.repeat(&[(proposals, arrival.deadline)], &mut answers, arrival)).await;
        }
        let [answer] = answers;
        self.finish_append(proposals, answer).await
    }

    /// Converts the last answer to an append.
    async fn finish_append(
        &self,
        proposals: &[Proposal],
        answer: Answer,
    ) -> Result<Appended, Failure> {
        let refused = match answer {
            Ok(answer) => {
                let revisions = answer.streams.iter().map(|it| Some(it.last_version)).collect();
                let appended =
                    Appended { revisions, position: Some(wire_position(answer.last_position)) };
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
        let (stream_id, expected) = (proposal.stream_id.clone(), proposal.expected);
        let name = stream_id.clone();
        let state = self.look_up_latest(move |reader| reader.stream(&name)).await?;
        Failure::check(&stream_id, expected, &state)?;
        Ok(Appended { revisions: vec![last_version(&state)], position: None })
    }

    /// Checks an append with metadata, or with a type that starts with `$`.
    async fn check_reserved(&self, proposals: &[Proposal], arrival: Arrival) -> Result<(), Status> {
        let member = self.admission.open_store()?;
        level::require_confirmed(&member, FeatureLevel::SEALED_KEYS, arrival.deadline).await?;
        for proposal in proposals.iter().filter(|it| it.reports_deletion) {
            self.check_deleted(proposal.own_stream()).await?;
        }
        Ok(())
    }
}

fn is_leaderless(status: &Status) -> bool {
    matches!(
        Reason::of(status),
        Some(Reason::OutcomeUnknown | Reason::NoQuorum | Reason::NotLeader)
    )
}

fn last_version(state: &StreamState) -> Option<u64> {
    state.summary().and_then(|summary| summary.last_version)
}

/// Whether the events follow the revisions that the append expects.
fn fits(proposals: &[Proposal], appended: &Appended) -> bool {
    proposals.iter().zip(&appended.revisions).all(|(proposal, last)| match proposal.expected {
        Expected::Revision(before) => *last == Some(before + proposal.events.len() as u64),
        Expected::Any | Expected::NoStream | Expected::Exists => true,
    })
}

/// The result of an append with stored ids. `None`: it is neither a retry nor in conflict with its streams.
fn explain(
    reader: &StateReader,
    proposals: &[Proposal],
) -> Result<Option<Result<Appended, Failure>>, ReadError> {
    let mut first = Appended { revisions: Vec::new(), position: None };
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
            first.position = first.position.max(Some(wire_position(found.position)));
        }
        is_retry &= stored == proposal.events.len();
        partly_stored = partly_stored.or((stored > 0).then_some(proposal));
        first.revisions.push(last);
    }
    if is_retry && fits(proposals, &first) {
        return Ok(Some(Ok(first)));
    }
    let Some(Proposal { stream_id, expected, .. }) = partly_stored else { return Ok(None) };
    let actual = last_version(&reader.stream(stream_id)?);
    // A client would read the stream and send the same append again, without an end.
    let is_current = actual.is_some_and(|actual| *expected == Expected::Revision(actual));
    let conflict = Failure::Conflict { stream_id: stream_id.clone(), expected: *expected, actual };
    Ok((!is_current).then_some(Err(conflict)))
}
