//! The refusals of `AppendSession` and `AppendRecords`. Unlike those of the other calls, they have details.

use prost::Message;
use reckon_api::v1;
use reckon_base::limits;
use reckon_kurrentdb_api::{self as api, sessions};
use tonic::{Code, Status};
use tonic_types::pb::ErrorInfo;

use super::Failure;
use super::proposal::event_bytes;
use crate::refusal::{rich, shortened, size_limit, translate, value};

pub fn check_size(stream_id: &str, event: &v1::NewEvent) -> Result<(), Status> {
    let (bytes, maximum) = (event_bytes(event), limits::EVENT_BYTES_MAX);
    if bytes <= maximum {
        return Ok(());
    }
    let id = shortened(event.event_id.as_deref().unwrap_or_default()).to_owned();
    let message = format!("the record {id} has {bytes} bytes, the maximum is {maximum}");
    let [bytes, bytes_max] = [bytes, maximum].map(|size| i32::try_from(size).unwrap_or(i32::MAX));
    let detail = sessions::RecordSize { stream: stream_id.to_owned(), id, bytes, bytes_max };
    Err(detailed(Code::InvalidArgument, &message, "AppendRecordSizeExceeded", &detail))
}

pub fn session_status(failure: Failure) -> Status {
    match failure {
        Failure::Conflict { stream_id: stream, expected, actual } => {
            let (expected, actual) = (expected.number(), actual.map_or(-1, u64::cast_signed));
            let message = format!(
                "Append failed due to a revision conflict on stream '{stream}'. Expected revision: {expected}. \
                 Actual revision: {actual}."
            );
            let detail = sessions::SessionConflict { stream, expected, actual };
            detailed(Code::FailedPrecondition, &message, "StreamRevisionConflict", &detail)
        }
        Failure::Deleted(text) => {
            let message = format!("Stream '{text}' is deleted.");
            detailed(Code::FailedPrecondition, &message, "StreamTombstoned", &api::Text { text })
        }
        Failure::Refused(status) => {
            let Some(bytes_max) = size_limit(&status).map(u32::cast_signed) else { return status };
            let bytes = value(&status, "value").parse().unwrap_or(i32::MAX);
            let detail = sessions::SessionSize { bytes, bytes_max };
            detailed(Code::Aborted, status.message(), "AppendTransactionSizeExceeded", &detail)
        }
    }
}

/// The client for .NET chooses its exception by the first detail, and the others by the last one.
pub fn detailed(code: Code, message: &str, name: &str, detail: &impl Message) -> Status {
    let mut details = error_info(code, message, name);
    let name = format!("kurrentdb.protocol.v2.streams.errors.{name}ErrorDetails");
    details.extend(rich(code, "", &name, detail).encode_to_vec());
    Status::with_details(code, message, details.into())
}

/// Adds details to a refusal of `AppendRecords` without any, because the client for .NET needs them.
pub fn with_details(status: Status) -> Status {
    let status = translate(status);
    let code = status.code();
    if !status.details().is_empty()
        || matches!(code, Code::PermissionDenied | Code::Unauthenticated)
    {
        return status;
    }
    Status::with_details(
        code,
        status.message(),
        error_info(code, status.message(), &format!("{code:?}")).into(),
    )
}

/// An encoded status whose reason is a name such as `StreamTombstoned`, in capitals and with underscores.
fn error_info(code: Code, message: &str, name: &str) -> Vec<u8> {
    let mut reason = String::new();
    for letter in name.chars() {
        reason.extend((letter.is_uppercase() && !reason.is_empty()).then_some('_'));
        reason.push(letter.to_ascii_uppercase());
    }
    let info = ErrorInfo { reason, domain: "streams".to_owned(), ..ErrorInfo::default() };
    rich(code, message, "google.rpc.ErrorInfo", &info).encode_to_vec()
}
