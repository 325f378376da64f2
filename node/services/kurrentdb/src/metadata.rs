//! Checks the events of a metadata stream, and keeps their `$tb` in line with deletions.
//!
//! Clients expect the highest `$tb` in the metadata of a deleted stream. In Reckon a deletion is a command of its own,
//! and this value only reports it. So a report that arrives after a later append hides nothing.

use bytes::Bytes;
use reckon_api::v1;
use reckon_engine::engine::StreamState;
use reckon_kurrentdb_api as api;
use reckon_retention::stream_metadata::{
    self, DELETED, StreamLimits, TRUNCATE_BEFORE, metadata_stream,
};
use serde_json::{Map, Value};
use tonic::Status;

use crate::Store;
use crate::append::{Expected, Failure, Proposal};
use crate::refusal::invalid;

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

/// The data of a metadata event of a stream that exists. A report of an earlier deletion becomes its first version.
pub fn of_open_stream(data: Bytes, first_version: u64) -> Bytes {
    let outdated = stream_metadata::parse(&data).ok().filter(reports_deletion);
    outdated.map_or(data, |fields| with_truncation(fields, first_version))
}

impl Store {
    /// Refuses the report of a deletion for a stream that exists.
    pub(crate) async fn check_deleted(&self, stream_id: &str) -> Result<(), Status> {
        let name = stream_id.to_owned();
        if let StreamState::Live(_) =
            self.look_up_latest(move |reader| reader.stream(&name)).await?
        {
            let what = "would delete a stream that exists; use the call Delete, or read the metadata again";
            return Err(invalid(TRUNCATE_BEFORE, &DELETED.to_string(), what));
        }
        Ok(())
    }

    /// Adds the report of a deletion to the metadata of a stream, unless that has it.
    pub(crate) async fn report_deletion(
        &self,
        stream_id: &str,
        arrival: reckon_requests::decide::Arrival,
    ) -> Result<(), Failure> {
        let name = stream_id.to_owned();
        let current =
            self.look_up_latest(move |reader| stream_metadata::current(reader, &name)).await?;
        let fields = current.as_ref().and_then(|it| stream_metadata::parse(it.event().data).ok());
        if fields.as_ref().is_some_and(reports_deletion) {
            return Ok(());
        }
        let event = v1::NewEvent {
            event_id: Some((self.admission.node().environment().new_id)().to_string()),
            event_type: api::METADATA_TYPE.to_owned(),
            data: with_truncation(fields.unwrap_or_default(), DELETED),
            ..v1::NewEvent::default()
        };
        let expected = current.map_or(Expected::NoStream, |it| Expected::Revision(it.version));
        let mut proposal = Proposal::new(metadata_stream(stream_id), expected)?;
        proposal.add(event)?;
        self.append_atomically(&[proposal], arrival).await.map(drop)
    }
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
