//! Names the leader in a follower's answer to `Append`, so that a client that can reach the leader moves there.

use std::task::{Context, Poll};

use futures::TryFutureExt as _;
use futures::future::{BoxFuture, Either};
use http::{HeaderMap, HeaderValue, Request, Response};
use reckon_api::proxy::PROXY_HEADER;
use reckon_member::node::Node;
use tonic::body::Body;
use tower::Service;

const LEADER_HEADER: &str = "reckon-leader";
const APPEND: &str = "/reckon.v1.Streams/Append";

/// Whether the answers to a call must not name the leader. The client would move there, also with its reads.
pub fn hides_leader(node: &Node, headers: &HeaderMap) -> bool {
    headers.contains_key(PROXY_HEADER) || node.is_read_replica()
}

/// A gRPC server that adds the header to successful appends.
#[derive(Debug, Clone)]
pub(crate) struct LeaderHint<S> {
    pub server: S,
    pub node: Node,
}

impl<S> LeaderHint<S> {
    fn address_for(&self, request: &Request<Body>) -> Option<HeaderValue> {
        if request.uri().path() != APPEND || hides_leader(&self.node, request.headers()) {
            return None;
        }
        self.node.member()?.other_leader()?.1.client_address.try_into().ok()
    }
}

impl<S> Service<Request<Body>> for LeaderHint<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send + 'static>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.server.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(address) = self.address_for(&request) else {
            return Either::Left(self.server.call(request));
        };
        Either::Right(Box::pin(self.server.call(request).map_ok(|mut answer| {
            // Only a refusal has its status in the headers.
            if !answer.headers().contains_key("grpc-status") {
                answer.headers_mut().insert(LEADER_HEADER, address);
            }
            answer
        })))
    }
}
