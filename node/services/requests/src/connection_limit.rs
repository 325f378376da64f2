//! Refuses calls of the services for clients' data on connections above the limit. Forwarded calls of other members are
//! always accepted, and so are all calls of the other services, so that the store can be managed.

use std::task::{Context, Poll};

use futures::future::{self, Either, Ready};
use http::{Request, Response};
use reckon_api::{CLIENT_CONNECTIONS, Reason};
use reckon_base::metrics::Metrics;
use reckon_net::port::AdmissionLimitReached;
use reckon_net::security::{Connection, Peer};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::server::NamedService;
use tower::Service;

use crate::forward;

/// A gRPC server whose calls admit their connection.
#[derive(Debug, Clone)]
pub struct ConnectionLimit<S> {
    inner: S,
    metrics: Metrics,
}

impl<S> ConnectionLimit<S> {
    pub fn new(inner: S, metrics: &Metrics) -> Self {
        Self { inner, metrics: metrics.clone() }
    }
}

impl<S: NamedService> NamedService for ConnectionLimit<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for ConnectionLimit<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let metadata = MetadataMap::from_headers(std::mem::take(request.headers_mut()));
        if let Some(connection) = request.extensions().get::<Connection>()
            && !(matches!(connection.peer(), Peer::Member | Peer::Plain)
                && forward::was_forwarded(&metadata))
            && let Err(AdmissionLimitReached { admitted_max }) = connection.admission().admit()
        {
            let refusal = too_many_connections(admitted_max);
            self.metrics.count_refusal(&refusal);
            return Either::Right(future::ok(refusal.into_http()));
        }
        *request.headers_mut() = metadata.into_headers();
        Either::Left(self.inner.call(request))
    }
}

fn too_many_connections(admitted_max: usize) -> Status {
    let message = format!(
        "{admitted_max} client connections are open to this node, which is the maximum that its limit of open files permits"
    );
    let values = [("limit", CLIENT_CONNECTIONS.to_owned()), ("maximum", admitted_max.to_string())];
    Reason::TooManyRequests.status(message, values)
}
