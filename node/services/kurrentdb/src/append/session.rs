//! `AppendSession`: one atomic append to several streams.

use futures::TryFutureExt as _;
use prost_types::value::Kind;
use reckon_api::v1;
use reckon_base::limits;
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::sessions::streams_service_server::StreamsService;
use reckon_kurrentdb_api::sessions::{
    Record, RecordsRequest, SessionRequest, SessionResponse, StreamResult,
};
use reckon_requests::service_methods;
use serde_json::{Map, Value};
use tonic::{Code, Request, Response, Status, Streaming};

use super::details::{check_size, detailed, session_status, with_details};
use super::proposal::{check_limit, stored_type};
use super::single::Upload;
use super::{Appended, Expected, Proposal};
use crate::Store;
use crate::refusal::{invalid, missing};
use crate::source::stream_name;

const PATH: &str = "/kurrentdb.protocol.v2.streams.StreamsService/AppendSession";
/// The names of the formats, from the number 1.
const FORMATS: [&str; 4] = ["Json", "Protobuf", "Avro", "Bytes"];
/// Doubles are exact integers up to this size.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

impl StreamsService for Store {
    service_methods! {
        Store, |store, request|;
        append_session(Streaming<SessionRequest>) -> SessionResponse => store.answer_session(request);
        append_records(RecordsRequest) -> SessionResponse => store.answer_records(request).map_err(with_details);
    }
}

/// Lists the streams with new events, in the order of their first ones.
pub fn response(proposals: Vec<Proposal>, appended: Appended) -> Response<SessionResponse> {
    let mut written: Vec<_> = proposals.into_iter().zip(appended.revisions).collect();
    written.sort_by(|(one, _), (other, _)| one.ranks.cmp(&other.ranks));
    let streams = written.into_iter().filter_map(|(proposal, last)| {
        Some(StreamResult {
            stream: proposal.stream_id,
            revision: last?.cast_signed(),
            position: None,
        })
    });
    Response::new(SessionResponse {
        streams: streams.collect(),
        position: appended.position.cast_signed(),
    })
}

pub fn check_totals(proposals: &[Proposal]) -> Result<(), Status> {
    let sum = |size: fn(&Proposal) -> usize| proposals.iter().map(size).sum();
    check_limit("append_bytes_max", sum(|it| it.bytes), limits::APPEND_BYTES_MAX, "bytes")?;
    check_limit(
        "append_events_max",
        sum(|it| it.events.len()),
        limits::APPEND_EVENTS_MAX,
        "events",
    )?;
    check_limit("append_streams_max", proposals.len(), limits::APPEND_STREAMS_MAX, "streams")
}

impl Store {
    async fn answer_session(
        &self,
        request: Request<Streaming<SessionRequest>>,
    ) -> Result<Response<SessionResponse>, Status> {
        let mut upload = Upload::admit(self, PATH, request).await?;
        let proposals =
            self.receive_session(&mut upload).await.map_err(|it| session_status(it.into()))?;
        let appended = upload.append(self, &proposals).await.map_err(session_status)?;
        Ok(response(proposals, appended))
    }

    async fn receive_session(
        &self,
        upload: &mut Upload<SessionRequest>,
    ) -> Result<Vec<Proposal>, Status> {
        let (mut proposals, give_up) = (Vec::<Proposal>::new(), upload.give_up());
        while let Some(SessionRequest { stream, records, expected }) = upload.next(give_up).await? {
            let stream_id = stream_name(Some(&api::StreamName::of(stream)))?;
            if proposals.iter().any(|earlier| earlier.stream_id == stream_id) {
                let message =
                    format!("Stream '{stream_id}' is already part of this append session.");
                let detail = api::Text { text: stream_id };
                return Err(detailed(
                    Code::Aborted,
                    &message,
                    "StreamAlreadyInAppendSession",
                    &detail,
                ));
            }
            let mut proposal =
                Proposal::new(stream_id, expected.map_or(Ok(Expected::Any), Expected::of_number)?)?;
            upload.check(&proposal)?;
            if records.is_empty() {
                return Err(invalid(
                    "the stream",
                    &proposal.stream_id,
                    "has no records in this append session",
                ));
            }
            for record in records {
                let event = self.event_of(record)?;
                check_size(&proposal.stream_id, &event)?;
                proposal.add(event)?;
            }
            proposals.push(proposal);
            check_totals(&proposals)?;
        }
        if proposals.is_empty() {
            return Err(Status::failed_precondition("the append session has no stream"));
        }
        Ok(proposals)
    }

    /// The properties and the schema of a record become JSON metadata.
    pub(super) fn event_of(&self, record: Record) -> Result<v1::NewEvent, Status> {
        let schema = record.schema.ok_or_else(|| missing("the schema of a record"))?;
        let format = (1..).zip(FORMATS).find(|(number, _)| *number == schema.format);
        let unknown =
            || invalid("the format of a record", &schema.format.to_string(), "must be 1 to 4");
        let (_, format) = format.ok_or_else(unknown)?;
        let mut fields: Map<_, _> =
            record.properties.into_iter().map(|(key, it)| (key, json_of(it))).collect();
        fields.insert("$schema.name".to_owned(), schema.name.clone().into());
        fields.insert("$schema.format".to_owned(), format.into());
        fields.extend(schema.id.map(|id| ("$schema.id".to_owned(), id.into())));
        let new_id = || (self.admission.node().environment().new_id)().to_string();
        Ok(v1::NewEvent {
            event_id: Some(record.id.unwrap_or_else(new_id)),
            event_type: schema.name,
            data: record.data,
            data_content_type: stored_type(if format == FORMATS[0] {
                api::JSON
            } else {
                api::BINARY
            }),
            metadata: Value::Object(fields).to_string().into(),
            ..v1::NewEvent::default()
        })
    }
}

/// The decoder of messages limits the depth.
fn json_of(value: prost_types::Value) -> Value {
    match value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::NumberValue(it)) if it.fract() == 0.0 && it.abs() <= EXACT_MAX => {
            (it as i64).into()
        }
        Some(Kind::NumberValue(number)) => number.into(),
        Some(Kind::StringValue(text)) => text.into(),
        Some(Kind::BoolValue(flag)) => flag.into(),
        Some(Kind::ListValue(list)) => list.values.into_iter().map(json_of).collect(),
        Some(Kind::StructValue(it)) => {
            it.fields.into_iter().map(|(key, it)| (key, json_of(it))).collect()
        }
    }
}
