//! A gRPC server of any type. The layers around it are compiled once, and not for each service.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use http::{Request, Response};
use reckon_api::calls::server::HttpAnswer;
use tonic::body::Body;
use tower::{Service, ServiceExt as _};

use crate::routes::GrpcServer;

#[derive(Clone)]
pub(crate) struct AnyServer {
    /// The full name of its service.
    pub name: &'static str,
    answer: Arc<dyn Fn(Request<Body>) -> HttpAnswer + Send + Sync>,
}

impl AnyServer {
    pub fn new<S>(name: &'static str, server: S) -> Self
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send>,
        S: Clone + Send + Sync + 'static,
    {
        Self { name, answer: Arc::new(move |request| Box::pin(server.clone().oneshot(request))) }
    }

    /// A generated server is always ready, and boxes its future itself.
    pub fn generated<S: GrpcServer<Future = HttpAnswer>>(server: S) -> Self {
        Self { name: S::NAME, answer: Arc::new(move |request| server.clone().call(request)) }
    }

    pub fn answer(&self, request: Request<Body>) -> HttpAnswer {
        (self.answer)(request)
    }
}

impl fmt::Debug for AnyServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl Service<Request<Body>> for AnyServer {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = HttpAnswer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> HttpAnswer {
        self.answer(request)
    }
}
