//! The answer of a node on its way to the client. Only its status is read.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{HeaderMap, Response};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, Incoming};
use reckon_api::Reason;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

/// Whose token a call has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenOwner {
    /// Also if a call to a gateway has none.
    Caller,
    /// Also if neither the call nor the sidecar has one.
    Sidecar,
}

/// Passes on an answer. If the connection to the node breaks, the answer ends with a retryable status. The reason
/// `NO_QUORUM` sets `lacks_quorum`.
pub fn convert(
    mut response: Response<Incoming>,
    owner: TokenOwner,
    lacks_quorum: Arc<AtomicBool>,
) -> Response<Body> {
    adapt_status(response.headers_mut(), owner, &lacks_quorum);
    response.map(|frames| Body::new(Answer { frames: Some(frames), owner, lacks_quorum }))
}

/// The status of a call that the node may have received.
pub fn broken(error: &hyper::Error) -> Status {
    Reason::OutcomeUnknown
        .plain(format!("the connection from the proxy to the store broke: {error}"))
}

/// Removes the details from the refusals of this proxy. Clients of KurrentDB do not retry a status with unknown details.
pub fn without_reasons(mut response: Response<Body>) -> Response<Body> {
    fn strip(headers: &mut HeaderMap) {
        if Status::from_header_map(headers).is_some_and(|status| Reason::of(&status).is_some()) {
            headers.remove(Status::GRPC_STATUS_DETAILS);
        }
    }
    strip(response.headers_mut());
    let strip_trailers = |mut frame: Frame<Bytes>| {
        frame.trailers_mut().map(strip);
        frame
    };
    response.map(|body| Body::new(body.map_frame(strip_trailers)))
}

struct Answer {
    /// `None`: the connection broke, and the status is sent.
    frames: Option<Incoming>,
    owner: TokenOwner,
    lacks_quorum: Arc<AtomicBool>,
}

impl hyper::body::Body for Answer {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(frames) = &mut self.frames else { return Poll::Ready(None) };
        let next = ready!(Pin::new(frames).poll_frame(context)).map(|frame| match frame {
            Ok(mut frame) => {
                if let Some(trailers) = frame.trailers_mut() {
                    adapt_status(trailers, self.owner, &self.lacks_quorum);
                }
                Ok(frame)
            }
            Err(error) => {
                self.frames = None;
                let mut trailers = HeaderMap::new();
                broken(&error).add_header(&mut trailers).map(|()| Frame::trailers(trailers))
            }
        });
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.frames.as_ref().is_none_or(hyper::body::Body::is_end_stream)
    }
}

/// Replaces the refusals that the client of a proxy would misread.
fn adapt_status(headers: &mut HeaderMap, owner: TokenOwner, lacks_quorum: &AtomicBool) {
    let Some(details) = headers.get(Status::GRPC_STATUS_DETAILS) else { return };
    let details = MetadataMap::from_headers(
        [(Status::GRPC_STATUS_DETAILS, details.clone())].into_iter().collect(),
    );
    if details.get_bin(Status::GRPC_STATUS_DETAILS.as_str()).is_none_or(|it| it.to_bytes().is_err())
    {
        // tonic would panic when it reads them.
        headers.remove(Status::GRPC_STATUS_DETAILS);
        return;
    }
    let Some(status) = Status::from_header_map(headers) else { return };
    let proxy = [("proxy", if owner == TokenOwner::Sidecar { "sidecar" } else { "gateway" })];
    let adapted = match Reason::of(&status) {
        // The client would connect to the leader that the refusal names.
        Some(Reason::NotLeader) => Reason::NotLeader.plain("the leader has changed; retry"),
        // A node ends an open call when its token expires. The next call gets the renewed token.
        Some(Reason::Expired) if owner == TokenOwner::Sidecar => Reason::OutcomeUnknown.plain(
            format!("the store refused the token of the sidecar; retry: {}", status.message()),
        ),
        // The client would change its own connection, which ends at the proxy.
        Some(reason @ Reason::TlsRequired) => reason
            .status("the store requires TLS, but the proxy connects to it in plain text", proxy),
        Some(reason @ Reason::CredentialsRequired) if owner == TokenOwner::Sidecar => {
            reason.status("the store requires credentials, but the sidecar has none", proxy)
        }
        Some(reason @ Reason::CredentialsRequired) => reason.status(status.message(), proxy),
        Some(Reason::NoQuorum) => return lacks_quorum.store(true, Ordering::Relaxed),
        _ => return,
    };
    // It fails only for a message that is no valid header. The status of the node then stays.
    let _ = adapted.add_header(headers);
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt as _;

    use super::*;

    #[test]
    fn malformed_details_are_removed() {
        let mut headers = Status::internal("").into_http::<()>().into_parts().0.headers;
        headers.insert(Status::GRPC_STATUS_DETAILS, "?".parse().unwrap());
        adapt_status(&mut headers, TokenOwner::Caller, &AtomicBool::default());
        assert_eq!(Status::from_header_map(&headers).unwrap().code(), tonic::Code::Internal);
    }

    #[test]
    fn refusal_for_kurrentdb_has_no_details() {
        let response = without_reasons(Reason::StoreUnreachable.plain("why").into_http());
        let status = Status::from_header_map(response.headers()).unwrap();
        assert_eq!((status.code(), status.details()), (tonic::Code::Unavailable, &[][..]));
    }

    #[test]
    fn only_misleading_refusals_are_replaced() {
        for (sent, owner, expected, names_leader) in [
            (Reason::NotLeader, TokenOwner::Caller, Reason::NotLeader, false),
            (Reason::Expired, TokenOwner::Sidecar, Reason::OutcomeUnknown, false),
            (Reason::Expired, TokenOwner::Caller, Reason::Expired, true),
            (Reason::TlsRequired, TokenOwner::Sidecar, Reason::TlsRequired, false),
            (Reason::CredentialsRequired, TokenOwner::Sidecar, Reason::CredentialsRequired, false),
            (Reason::Revoked, TokenOwner::Sidecar, Reason::Revoked, true),
        ] {
            let mut headers = HeaderMap::new();
            sent.status("at a:1", [("leader", "a:1")]).add_header(&mut headers).unwrap();
            adapt_status(&mut headers, owner, &AtomicBool::default());
            let status = Status::from_header_map(&headers).unwrap();
            assert_eq!((Reason::of(&status), status.code()), (Some(expected), expected.code()));
            let values = status.get_details_error_info().unwrap().metadata;
            assert_eq!(values.contains_key("leader"), names_leader, "{sent:?}");
        }
    }
}
