//! Passes each request on the client port to its service.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use http::{Request, Response};
use reckon_api::calls::server::HttpAnswer;
use tonic::body::Body;
use tonic::service::Routes;
use tower::{Service, ServiceExt as _};

use crate::any_server::AnyServer;

/// The services of the client port. It finds most of them by name, because the router of axum is slow for a small call.
#[derive(Debug, Clone)]
pub struct Dispatch(Arc<Table>);

#[derive(Debug)]
struct Table {
    by_name: HashMap<&'static str, AnyServer>,
    others: Routes,
}

impl Dispatch {
    pub(crate) fn new(servers: Vec<AnyServer>, others: Routes) -> Self {
        let by_name = servers.into_iter().map(|server| (server.name, server)).collect();
        Self(Arc::new(Table { by_name, others: others.prepare() }))
    }
}

impl Service<Request<Body>> for Dispatch {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = HttpAnswer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> HttpAnswer {
        let name = service_name(request.uri().path());
        match name.and_then(|name| self.0.by_name.get(name)) {
            Some(server) => server.answer(request),
            None => Box::pin(self.0.others.clone().oneshot(request)),
        }
    }
}

/// The service in a path of the form `/service/method`.
fn service_name(path: &str) -> Option<&str> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    (!method.is_empty()).then_some(service)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_without_method_names_no_service() {
        assert_eq!(service_name("/reckon.v1.Streams/Append"), Some("reckon.v1.Streams"));
        for path in ["/", "*", "/ping", "/reckon.v1.Streams", "/reckon.v1.Streams/"] {
            assert_eq!(service_name(path), None, "{path}");
        }
    }
}
