//! Adds the client's token to each call, the current trace context, and the name of its store for a gateway.

use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Either};
use http::HeaderValue;
use http::header::AUTHORIZATION;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::channel::ResponseFuture;
use tonic::transport::{Channel, Error};
use tower::Service;

use super::token::Token;
use crate::proxy::STORE_HEADER;
use crate::trace::{TRACE_HEADER, TraceParent};

/// A channel to one node, for the generated clients. It sends the client's token, if there is one, with each call.
#[derive(Debug, Clone)]
pub struct NodeChannel {
    pub(super) channel: Channel,
    pub(super) token: Option<Token>,
    pub(super) gateway_store: Option<HeaderValue>,
}

type Answer = Result<http::Response<Body>, Error>;

impl Service<http::Request<Body>> for NodeChannel {
    type Response = http::Response<Body>;
    type Error = Error;
    type Future = Either<ResponseFuture, BoxFuture<'static, Answer>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if let Some(store) = &self.gateway_store {
            request.headers_mut().insert(STORE_HEADER, store.clone());
        }
        if let Some(context) = TraceParent::current() {
            request.headers_mut().entry(TRACE_HEADER).or_insert_with(|| context.to_header());
        }
        if let Some(token) = &self.token {
            let Some(header) = token.current_header() else {
                // Only the channel that was polled is ready, so the clone stays here.
                let clone = self.channel.clone();
                let ready = std::mem::replace(&mut self.channel, clone);
                return Either::Right(renew_and_call(token.clone(), ready, request).boxed());
            };
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        Either::Left(self.channel.call(request))
    }
}

async fn renew_and_call(
    token: Token,
    mut channel: Channel,
    mut request: http::Request<Body>,
) -> Answer {
    match token.header().await {
        Ok(header) => {
            request.headers_mut().insert(AUTHORIZATION, header);
            channel.call(request).await
        }
        Err(error) => {
            Ok(Status::unavailable(format!("the client has no token: {error}")).into_http())
        }
    }
}
