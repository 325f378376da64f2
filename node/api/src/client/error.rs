//! The errors of a call, and whether a retry can succeed.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::{PEER_PORT_REFUSAL, Reason};

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The request is invalid. The client detected this without a server.
    #[error("{message}")]
    InvalidRequest {
        /// Describes the problem in a sentence.
        message: String,
    },
    /// A server refused the request.
    #[error("{message}")]
    Refused {
        /// The gRPC status code.
        code: Code,
        /// The reason of the refusal. `None`: the answer did not come from a Reckon node.
        reason: Option<Reason>,
        /// The server's message.
        message: String,
        /// The values that belong to the reason.
        metadata: HashMap<String, String>,
        /// The minimum delay before a retry that the server requested.
        retry_after: Option<Duration>,
    },
    /// The server could not be reached, or the connection broke before the answer was complete.
    #[error("{endpoint} is not reachable: {message}")]
    Unreachable {
        /// The endpoint, `host:port`.
        endpoint: String,
        /// The error of the transport.
        message: String,
    },
    /// The server did not answer within the timeout of one attempt.
    #[error("{endpoint} did not answer within {} ms", timeout.as_millis())]
    TimedOut {
        /// The endpoint, `host:port`.
        endpoint: String,
        /// The timeout of the attempt.
        timeout: Duration,
    },
    /// No attempt succeeded before the deadline.
    #[error("gave up after {} ms and {attempts} attempts: {last}", deadline.as_millis())]
    GaveUp {
        /// The time that the call was allowed to take.
        deadline: Duration,
        /// How many attempts were made.
        attempts: u32,
        /// The error that says the most about the cause. Of equal ones, that of the last attempt.
        last: Box<Error>,
    },
    /// The server's answer violates the protocol.
    #[error("the server broke the protocol: {message}")]
    Protocol {
        /// What was wrong with the answer.
        message: String,
    },
}

/// A coarse class of errors, for example for exit codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// A server refused the request permanently, or broke the protocol.
    Refused,
    /// The request is invalid.
    Usage,
    /// No server was able to answer the request.
    Unavailable,
}

impl Error {
    /// Whether the same request may succeed later. An append must then contain the same event ids.
    pub fn retryable(&self) -> bool {
        match self {
            Self::InvalidRequest { .. } | Self::Protocol { .. } => false,
            Self::Refused { reason: Some(reason), .. } => {
                reason.retryable() && self.value("lasting").is_none()
            }
            // This status comes from a proxy or from the transport, not from a Reckon node.
            Self::Refused { code, reason: None, .. } => *code == Code::Unavailable,
            Self::Unreachable { .. } | Self::TimedOut { .. } | Self::GaveUp { .. } => true,
        }
    }

    /// Returns the reason of the refusal. For [`Error::GaveUp`]: the reason of the error that it contains.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Self::Refused { reason, .. } => *reason,
            Self::GaveUp { last, .. } => last.reason(),
            _ => None,
        }
    }

    /// Returns a value that belongs to the reason, such as `actual` for `WRONG_EXPECTED_VERSION`.
    pub fn value(&self, name: &str) -> Option<&str> {
        match self {
            Self::Refused { metadata, .. } => metadata.get(name).map(String::as_str),
            Self::GaveUp { last, .. } => last.value(name),
            _ => None,
        }
    }

    /// Returns the class of this error.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::InvalidRequest { .. } => Outcome::Usage,
            error if error.retryable() => Outcome::Unavailable,
            _ => Outcome::Refused,
        }
    }

    /// Returns the minimum delay before the next attempt, if the server requested one.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Refused { retry_after, .. } => *retry_after,
            _ => None,
        }
    }

    /// Returns the address of the leader, if the server named it.
    pub(super) fn leader_hint(&self) -> Option<&str> {
        match self {
            Self::Refused { reason: Some(Reason::NotLeader), metadata, .. } => {
                metadata.get("leader").map(String::as_str).filter(|leader| !leader.is_empty())
            }
            _ => None,
        }
    }

    /// Creates the error for a streaming call that the server at `endpoint` ended.
    pub(super) fn ended(endpoint: &str) -> Self {
        Self::Unreachable {
            endpoint: endpoint.to_owned(),
            message: "the server ended the call".to_owned(),
        }
    }

    /// Converts the status of a failed attempt on `endpoint`.
    pub(super) fn of_status(endpoint: &str, status: &Status) -> Self {
        let reason = Reason::of(status);
        let of_transport = std::error::Error::source(status).is_some()
            || matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled);
        if let Some(http) = http_status(status).filter(|_| reason.is_none()) {
            let message = format!("a proxy or web server answers with HTTP status {http}");
            if matches!(http.as_u16(), 429 | 502..=504) || (of_transport && http != 413) {
                return Self::Unreachable { endpoint: endpoint.to_owned(), message };
            }
            return Self::Refused {
                code: status.code(),
                reason,
                message: format!("{endpoint}: {message}"),
                metadata: [("http_status".to_owned(), http.as_str().to_owned())].into(),
                retry_after: None,
            };
        }
        if reason.is_none() && of_transport {
            return Self::Unreachable {
                endpoint: endpoint.to_owned(),
                message: innermost_cause(status),
            };
        }
        let message = match status.message() {
            PEER_PORT_REFUSAL => {
                let message = format!("{endpoint}: {PEER_PORT_REFUSAL}");
                return Self::InvalidRequest { message };
            }
            "" => format!("{endpoint} refused the call: {}", status.code().description()),
            message => message.to_owned(),
        };
        Self::Refused {
            code: status.code(),
            reason,
            message,
            metadata: status.get_details_error_info().map_or_default(|info| info.metadata),
            retry_after: status.get_details_retry_info().and_then(|info| info.retry_delay),
        }
    }
}

/// The status of an answer that is not gRPC. tonic has it only in its messages, for answers with and without a body.
fn http_status(status: &Status) -> Option<http::StatusCode> {
    let marks = ["while receiving response with status: ", "mapped from HTTP status code "];
    let (_, rest) = marks.into_iter().find_map(|mark| status.message().split_once(mark))?;
    rest.get(..3)?.parse().ok()
}

/// Returns the innermost cause of a transport error, for example "connection refused" instead of "transport error".
fn innermost_cause(status: &Status) -> String {
    let mut cause: &dyn std::error::Error = match std::error::Error::source(status) {
        Some(source) => source,
        None => return status.message().to_owned(),
    };
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn error_page_of_proxy_shows_its_status() {
        for (code, page, retryable) in
            [(413_u16, "<html>", false), (413, "", false), (502, "<html>", true)]
        {
            let proxy = tower::service_fn(|_| {
                std::future::ready(http::Response::builder().status(code).body(page.to_owned()))
            });
            let mut client = crate::v1::transfer_client::TransferClient::new(proxy);
            let status = client.import(crate::v1::ImportRequest::default()).await.unwrap_err();
            let error = Error::of_status("a:1", &status);
            assert!(error.to_string().contains(&format!("HTTP status {code}")), "{error}");
            assert_eq!(error.retryable(), retryable, "{error}");
        }
    }
}
