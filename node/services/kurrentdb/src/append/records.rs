//! `AppendRecords`: one atomic append whose records alternate between streams, and whose checks can name other streams.

use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::sessions::{
    RecordsRequest, SessionConflict, SessionResponse, Violation, Violations,
};
use reckon_requests::guard::Somewhere;
use reckon_security::right::Action;
use tonic::{Code, Request, Response, Status};

use super::details::{check_size, detailed, session_status};
use super::session::{check_totals, response};
use super::{Expected, Failure, Proposal};
use crate::Store;
use crate::refusal::{invalid, missing};
use crate::source::stream_name;
use crate::state::State;

const PATH: &str = "/kurrentdb.protocol.v2.streams.StreamsService/AppendRecords";

impl Store {
    pub(super) async fn answer_records(
        &self,
        request: Request<RecordsRequest>,
    ) -> Result<Response<SessionResponse>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        let mut request =
            Request::from_parts(metadata, extensions, Somewhere(Action::StreamAppend));
        let permit = self.guard.admit(PATH, &mut request).await?;
        let proposals = self.collect_records(message).map_err(|it| session_status(it.into()))?;
        if let Some(permit) = &permit {
            proposals.iter().try_for_each(|proposal| permit.check(&proposal.needs()))?;
        }
        let arrival = super::arrival_within(
            self.admission.arrival(&request),
            limits::KURRENTDB_APPEND_TIMEOUT_MAX,
        );
        if needs_checks(&proposals) {
            self.require_level(FeatureLevel::CHECKS, arrival).await?;
        }
        match self.append_permitted(permit.as_ref(), &proposals, arrival).await {
            Ok(appended) => Ok(response(proposals, appended)),
            // Only some of the records are stored already.
            Err(Failure::Conflict { stream_id, actual, .. }) => {
                let actual = actual.map_or(Expected::NoStream, Expected::Revision);
                let named = (0..).zip(&proposals).filter(|(_, it)| it.stream_id == stream_id);
                Err(refusal(named.map(|(index, it)| violation(index, it, actual)).collect()))
            }
            Err(failure) => Err(session_status(failure)),
        }
    }

    /// One proposal for each check, and then one for each further stream.
    fn collect_records(&self, request: RecordsRequest) -> Result<Vec<Proposal>, Status> {
        if request.records.is_empty() {
            return Err(missing("the first record"));
        }
        let mut proposals = Vec::new();
        for check in request.checks {
            let check = check.of_stream.ok_or_else(|| missing("the stream of a check"))?;
            let proposal = find_or_add(&mut proposals, &check.stream)?;
            if proposal.expected != Expected::Any {
                return Err(invalid("the stream", &check.stream, "has two checks"));
            }
            proposal.expected = expected_state(check.expected)?;
        }
        for (rank, record) in request.records.into_iter().enumerate() {
            let proposal = find_or_add(&mut proposals, &record.stream)?;
            let event = self.event_of(record)?;
            check_size(&proposal.stream_id, &event)?;
            proposal.add(event)?;
            proposal.ranks.get_or_insert_default().push(rank);
            check_totals(&proposals)?;
        }
        Ok(proposals)
    }
}

/// Whether the engine needs checks for an append: a stream has no events, or the order of events is not that of streams.
pub fn needs_checks(proposals: &[Proposal]) -> bool {
    proposals.iter().any(Proposal::is_only_checked)
        || !proposals.iter().flat_map(|it| it.ranks.iter().flatten()).is_sorted()
}

/// The events in the order of the request, and then the check of each stream.
pub fn to_checked_appends(proposals: &[Proposal]) -> Vec<v1::StreamAppend> {
    let mut ranked = Vec::new();
    for Proposal { stream_id, ranks, events, .. } in proposals {
        ranked.extend(
            ranks.iter().flatten().zip(events).map(|(rank, event)| (rank, stream_id, event)),
        );
    }
    ranked.sort_unstable_by_key(|(rank, ..)| *rank);
    let records = ranked.chunk_by(|one, next| one.1 == next.1).map(|run| v1::StreamAppend {
        stream_id: run[0].1.clone(),
        expectation: None,
        events: run.iter().map(|(.., event)| (*event).clone()).collect(),
    });
    let changeable = proposals.iter().filter(|it| it.resolved != Some(Expected::Tombstoned));
    records.chain(changeable.map(Proposal::to_check)).collect()
}

/// Refuses an append of this call with all checks that the states violate.
pub fn check_states(proposals: &[Proposal], states: &[State]) -> Result<(), Status> {
    let mut violations = Vec::new();
    for ((index, proposal), state) in (0..).zip(proposals).zip(states) {
        let is_closed = *state == State::Tombstoned && !proposal.is_only_checked();
        if proposal.ranks.is_some() && (is_closed || state.resolve(proposal.expected).is_none()) {
            violations.push(violation(index, proposal, state.reported_for(proposal.expected)));
        }
    }
    if violations.is_empty() { Ok(()) } else { Err(refusal(violations)) }
}

fn find_or_add<'a>(
    proposals: &'a mut Vec<Proposal>,
    name: &str,
) -> Result<&'a mut Proposal, Status> {
    let index = proposals.iter().position(|it| it.stream_id == name).unwrap_or(proposals.len());
    if index == proposals.len() {
        let mut proposal =
            Proposal::new(stream_name(Some(&api::StreamName::of(name)))?, Expected::Any)?;
        proposal.ranks = Some(Vec::new());
        proposals.push(proposal);
        check_totals(proposals)?;
    }
    Ok(&mut proposals[index])
}

fn expected_state(number: i64) -> Result<Expected, Status> {
    let named = [Expected::NoStream, Expected::Exists, Expected::Deleted, Expected::Tombstoned];
    let mut known = named.into_iter().chain(number.try_into().map(Expected::Revision));
    known.find(|it| it.number() == number).ok_or_else(|| {
        invalid(
            "the expected state",
            &number.to_string(),
            "must be −1, −4, −5, −6, or a revision from 0",
        )
    })
}

fn violation(check_index: i32, proposal: &Proposal, actual: Expected) -> Violation {
    let (stream, expected) = (proposal.stream_id.clone(), proposal.expected.number());
    Violation {
        check_index,
        conflict: Some(SessionConflict { stream, expected, actual: actual.number() }),
    }
}

fn refusal(violations: Vec<Violation>) -> Status {
    let (all, mut detail) = (violations.len(), Violations { violations });
    while detail.encoded_len() > limits::KURRENTDB_VIOLATIONS_BYTES_MAX {
        detail.violations.pop();
    }
    let listed = detail.violations.len();
    let message =
        format!("Append failed due to consistency violations. The details list {listed} of {all}.");
    detailed(Code::FailedPrecondition, &message, "AppendConsistencyViolation", &detail)
}
