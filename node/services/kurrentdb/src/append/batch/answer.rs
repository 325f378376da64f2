//! The answer to one append of a `BatchAppend` call.

use prost::Message;
use reckon_kurrentdb_api::{self as api, batch_response, target};
use tonic::{Code, Status};

use crate::append::{Appended, Expected, Failure};
use crate::refusal::{rich, size_limit, translate};

pub fn of(
    correlation_id: api::Id,
    target: api::Target,
    result: Result<Appended, Failure>,
) -> api::BatchResponse {
    let expected = target.expected.map(|expected| match expected {
        target::Expected::Revision(revision) => batch_response::Expected::Revision(revision),
        target::Expected::NoStream(empty) => batch_response::Expected::NoStream(empty),
        target::Expected::Any(empty) => batch_response::Expected::Any(empty),
        target::Expected::Exists(empty) => batch_response::Expected::Exists(empty),
    });
    let result = match result {
        Ok(appended) => batch_response::Result::Appended(appended.to_message()),
        Err(failure) => batch_response::Result::Error(error(failure)),
    };
    api::BatchResponse {
        correlation_id: Some(correlation_id),
        result: Some(result),
        stream: target.stream,
        expected,
    }
}

fn error(failure: Failure) -> api::RichStatus {
    let status = translate(failure.clone().into_status());
    match failure {
        Failure::Conflict { expected, actual, .. } => {
            let conflict = api::BatchConflict {
                actual,
                actual_no_stream: actual.is_none().then_some(api::Empty {}),
                expected: expected.revision(),
                expected_any: expected.flag(Expected::Any),
                expected_exists: expected.flag(Expected::Exists),
                expected_no_stream: expected.flag(Expected::NoStream),
            };
            detailed(Code::AlreadyExists, &status, "WrongExpectedVersion", &conflict)
        }
        Failure::Deleted(stream_id) => {
            let stream = api::OfStream { stream: Some(api::StreamName::of(stream_id)) };
            detailed(Code::NotFound, &status, "StreamDeleted", &stream)
        }
        Failure::Refused(refused) => match (size_limit(&refused), status.code()) {
            (Some(bytes_max), code) => {
                detailed(code, &status, "MaximumAppendSizeExceeded", &api::SizeLimit { bytes_max })
            }
            (None, code @ Code::DeadlineExceeded) => {
                detailed(code, &status, "Timeout", &api::Empty {})
            }
            (None, code @ Code::PermissionDenied) => {
                detailed(code, &status, "AccessDenied", &api::Empty {})
            }
            (None, Code::InvalidArgument | Code::FailedPrecondition) => {
                let text = api::Text { text: status.message().to_owned() };
                detailed(Code::InvalidArgument, &status, "BadRequest", &text)
            }
            (None, _) => detailed(Code::Unknown, &status, "Unknown", &api::Empty {}),
        },
    }
}

fn detailed(code: Code, status: &Status, name: &str, detail: &impl Message) -> api::RichStatus {
    rich(code, status.message(), &format!("event_store.client.{name}"), detail)
}
