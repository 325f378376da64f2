//! Identifies the caller from the headers of a call. So the node neither reads a message nor admits a connection for a
//! caller without a grant.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either};
use http::request::Parts;
use http::{Request, Response};
use reckon_net::security::Connection;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::server::NamedService;
use tower::Service;

use super::{Call, Guard};

/// A gRPC server that receives only calls of identified callers.
#[derive(Debug, Clone)]
pub struct Authenticated<S> {
    /// `None`: the node has no security folder.
    pub(super) guard: Option<Arc<Guard>>,
    pub(super) inner: S,
}

impl<S: NamedService> NamedService for Authenticated<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B> Service<Request<Body>> for Authenticated<S>
where
    S: Service<Request<Body>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    B: Default + 'static,
{
    type Response = Response<B>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<B>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(guard) = self.guard.clone() else { return Either::Left(self.inner.call(request)) };
        // The original is ready; its clone may not be.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let (mut head, body) = request.into_parts();
        let answer: BoxFuture<'static, Result<Response<B>, S::Error>> = Box::pin(async move {
            if let Err(status) = add_caller(&guard, &mut head).await {
                return Ok(status.into_http());
            }
            inner.call(Request::from_parts(head, body)).await
        });
        Either::Right(answer)
    }
}

async fn add_caller(guard: &Guard, head: &mut Parts) -> Result<(), Status> {
    let metadata = MetadataMap::from_headers(std::mem::take(&mut head.headers));
    let (method, connection) = (head.uri.path(), head.extensions.get::<Connection>());
    let caller =
        guard.identify(Call::new(method, &metadata, connection), &metadata, connection).await?;
    head.headers = metadata.into_headers();
    head.extensions.insert(caller);
    Ok(())
}
