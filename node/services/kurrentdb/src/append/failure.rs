//! Why an append or a deletion has failed. Each call reports these cases in a form of its own.

use reckon_api::Reason;
use tonic::{Code, Status};

use super::Expected;
use crate::refusal::{exception, stream_deleted, value};
use crate::state::State;

#[derive(Debug, Clone)]
pub enum Failure {
    /// The stream is not at the expected revision. `actual` is `None` if it has no events.
    Conflict { stream_id: String, expected: Expected, actual: Option<u64> },
    /// The stream has a tombstone, or is deleted although it was expected to exist.
    Deleted(String),
    /// Any other refusal, not yet translated.
    Refused(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Refused(status)
    }
}

impl Failure {
    /// Converts a refusal of Reckon. `expected` returns the expectation for a stream.
    pub fn of(status: Status, expected: impl Fn(&str) -> Expected) -> Self {
        let stream_id = value(&status, "stream");
        match Reason::of(&status) {
            Some(Reason::StreamTombstoned) => Self::Deleted(stream_id),
            Some(Reason::WrongExpectedVersion) => {
                match (expected(&stream_id), value(&status, "actual").parse().ok()) {
                    (Expected::Exists, Some(_)) => Self::Deleted(stream_id),
                    (expected, actual) => Self::Conflict { stream_id, expected, actual },
                }
            }
            _ => Self::Refused(status),
        }
    }

    /// Compares the state of a stream that is to change with an expectation. Returns the one for the engine.
    pub fn check(stream_id: &str, expected: Expected, state: State) -> Result<Expected, Self> {
        let resolved = state.resolve(expected).filter(|_| state != State::Tombstoned);
        resolved.ok_or_else(|| match state.reported_for(expected) {
            Expected::Deleted | Expected::Tombstoned => Self::Deleted(stream_id.to_owned()),
            actual => Self::Conflict {
                stream_id: stream_id.to_owned(),
                expected,
                actual: actual.revision(),
            },
        })
    }

    /// The failure as the status of a call. The Python client parses the message of a conflict.
    pub fn into_status(self) -> Status {
        match self {
            Self::Conflict { stream_id, expected, actual } => {
                let expected = expected.number().to_string();
                let actual = actual.map_or(-1, u64::cast_signed).to_string();
                let message = format!(
                    "The call failed due to WrongExpectedVersion. Stream: {stream_id}, Expected version: {expected}, \
                     Actual version: {actual}"
                );
                let values = [
                    ("stream-name", &*stream_id),
                    ("expected-version", &expected),
                    ("actual-version", &actual),
                ];
                exception(Code::FailedPrecondition, message, "wrong-expected-version", &values)
            }
            Self::Deleted(stream_id) => stream_deleted(&stream_id),
            Self::Refused(status) => status,
        }
    }
}
