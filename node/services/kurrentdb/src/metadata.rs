//! Checks the events of a metadata stream, and keeps their `$tb` in line with deletions.
//!
//! Clients expect the highest `$tb` in the metadata of a deleted stream. In Reckon a deletion is a command of its own,
//! and this value only reports it. So a report that arrives after a later append hides nothing.

use bytes::Bytes;
use reckon_api::v1;
use reckon_engine::engine::{FeatureLevel, StreamState};
use reckon_kurrentdb_api as api;
use reckon_requests::decide::Arrival;
use reckon_requests::wire;
use reckon_retention::stream_metadata::{
    self, DELETED, StreamLimits, TRUNCATE_BEFORE, metadata_stream,
};
use serde_json::{Map, Value};
use tonic::Status;
use uuid::Uuid;

use crate::Store;
use crate::append::{Expected, Failure, Proposal};
use crate::refusal::invalid;
use crate::state::State;

/// What an event of a metadata stream does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Effect {
    pub hides_events: bool,
    pub reports_deletion: bool,
}

/// Checks an event for a metadata stream.
pub fn check(event: &v1::NewEvent) -> Result<Effect, Status> {
    if event.event_type != api::METADATA_TYPE {
        return Err(invalid(
            "the event type",
            &event.event_type,
            "must be $metadata in a metadata stream",
        ));
    }
    let refuse = |why: String| {
        Status::invalid_argument(format!("the metadata of the stream is not valid: {why}"))
    };
    let fields = stream_metadata::parse(&event.data).map_err(|error| refuse(error.to_string()))?;
    if fields.get("$acl").is_some_and(restricts) {
        let message =
            "$acl is not offered, because nothing would enforce it; restrict the stream by grants";
        return Err(Status::invalid_argument(message));
    }
    let limits = StreamLimits::of(&fields).map_err(|error| refuse(error.to_string()))?;
    Ok(Effect {
        hides_events: limits != StreamLimits::default(),
        reports_deletion: reports_deletion(&fields),
    })
}

/// Whether a part of `$acl` names a role other than the one of all users.
fn restricts(acl: &Value) -> bool {
    match acl {
        Value::Null => false,
        Value::Object(rights) => rights.values().any(restricts),
        Value::Array(roles) => roles.iter().all(restricts),
        role => role != "$all",
    }
}

fn reports_deletion(fields: &Map<String, Value>) -> bool {
    fields.get(TRUNCATE_BEFORE).and_then(Value::as_u64) == Some(DELETED)
}

fn with_truncation(mut fields: Map<String, Value>, first_version: u64) -> Bytes {
    fields.insert(TRUNCATE_BEFORE.to_owned(), first_version.into());
    Value::Object(fields).to_string().into()
}

/// The event that follows the report of a deletion when its stream has new events. `None`: this is no such report.
/// Reads show it at once, and the next change of the metadata stores it, so that no append needs to look for a report.
pub fn after_recreation(report: &v1::Event, first_version: u64) -> Option<v1::Event> {
    let fields = stream_metadata::parse(&report.data).ok().filter(reports_deletion)?;
    Some(v1::Event {
        event_id: Uuid::new_v5(&Uuid::NAMESPACE_OID, report.event_id.as_bytes()).to_string(),
        version: report.version + 1,
        data: with_truncation(fields, first_version),
        ..report.clone()
    })
}

impl Store {
    /// Checks new metadata against the state of its stream, and returns that state.
    pub(crate) async fn check_metadata(&self, proposal: &Proposal) -> Result<State, Failure> {
        let state = self.state_of(proposal.own_stream()).await?;
        match state {
            State::Tombstoned => return Err(Failure::Deleted(proposal.stream_id.clone())),
            State::Live(_) if proposal.reports_deletion => {
                let what = "would delete a stream that exists; use the call Delete, or read the metadata again";
                return Err(invalid(TRUNCATE_BEFORE, &DELETED.to_string(), what).into());
            }
            _ => {}
        }
        Ok(state)
    }

    /// Stores the event of [`after_recreation`], if the stream has one.
    pub(crate) async fn report_recreation(&self, stream_id: &str, arrival: Arrival) {
        let reported = self.rewrite_metadata(stream_id, arrival, |current, state| {
            let StreamState::Live(summary) = state else { return None };
            after_recreation(current?, summary.first_version)
                .map(|next| (Some(next.event_id), next.data))
        });
        warn_of(reported.await);
    }

    /// Adds `$tb` to the new metadata of a deleted stream, which then exists again.
    pub(crate) async fn report_reopening(
        &self,
        stream_id: &str,
        first_version: u64,
        arrival: Arrival,
    ) {
        let reported = self.rewrite_metadata(stream_id, arrival, |current, _| {
            let fields =
                stream_metadata::parse(&current?.data).ok().filter(|it| !reports_deletion(it))?;
            Some((None, with_truncation(fields, first_version)))
        });
        warn_of(reported.await);
    }

    /// Replaces metadata below the position `deleted_at` by the report of a deletion, so that old limits hide no new
    /// events. Returns the position of the report on the wire.
    pub(crate) async fn report_deletion(
        &self,
        stream_id: &str,
        deleted_at: u64,
        arrival: Arrival,
    ) -> Result<Option<u64>, Failure> {
        let reported = self.rewrite_metadata(stream_id, arrival, |current, _| {
            let is_outdated = current.is_none_or(|it| it.position < deleted_at);
            is_outdated.then(|| (None, with_truncation(Map::new(), DELETED)))
        });
        reported.await
    }

    /// Appends the id and data that `next` returns for the current metadata, unless that changes meanwhile.
    async fn rewrite_metadata(
        &self,
        stream_id: &str,
        arrival: Arrival,
        next: impl FnOnce(Option<&v1::Event>, StreamState) -> Option<(Option<String>, Bytes)>,
    ) -> Result<Option<u64>, Failure> {
        let name = stream_id.to_owned();
        let read = self.look_up_latest(move |reader| {
            Ok((
                stream_metadata::current(reader, &name)?.as_ref().map(wire::event),
                reader.stream(&name)?,
            ))
        });
        let (current, state) = read.await?;
        let Some((id, data)) = next(current.as_ref(), state) else { return Ok(None) };
        let arrival = Arrival { forwarded: false, deadline: self.step_deadline(), ..arrival };
        self.require_level(FeatureLevel::SEALED_KEYS, arrival).await?;
        let event_id =
            id.or_else(|| Some((self.admission.node().environment().new_id)().to_string()));
        let expected = current.map_or(Expected::NoStream, |it| Expected::Revision(it.version));
        let mut proposal = Proposal::new(metadata_stream(stream_id), expected)?;
        let event_type = api::METADATA_TYPE.to_owned();
        proposal.add(v1::NewEvent { event_id, event_type, data, ..v1::NewEvent::default() })?;
        Ok(Some(self.append_checked(&[proposal], arrival).await?.position))
    }
}

/// A report only repeats the state of a stream, so its failure fails no call. A conflict means newer metadata.
pub fn warn_of(reported: Result<Option<u64>, Failure>) -> Option<u64> {
    if let Err(Failure::Refused(error)) = &reported {
        tracing::warn!(
            error = error.message(),
            "the metadata of a stream does not report its state"
        );
    }
    reported.ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_acl_without_restriction_is_accepted() {
        for (data, is_accepted) in [
            (r#"{"$acl": {}}"#, true),
            (r#"{"$acl": {"$r": "$all", "$w": ["ops", "$all"], "$d": null}}"#, true),
            (r#"{"$acl": {"$r": "$all", "$w": "$admins"}}"#, false),
            (r#"{"$acl": {"$r": []}}"#, false),
            (r#"{"$acl": "$userStreamAcl"}"#, false),
            ("[]", false),
        ] {
            let event_type = api::METADATA_TYPE.to_owned();
            let event = v1::NewEvent { event_type, data: data.into(), ..v1::NewEvent::default() };
            assert_eq!(check(&event).is_ok(), is_accepted, "{data}");
        }
    }
}
