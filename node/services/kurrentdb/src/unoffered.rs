//! Refuses the calls of whole services by name.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::task::{Context, Poll};

use http::{Request, Response};
use reckon_kurrentdb_api as api;
use reckon_requests::routes::ClientRoutes;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

const DISABLED: &str = "the KurrentDB protocol is off; set protocols.kurrentdb on the nodes, or spec.protocols.kurrentdb \
                        in the EventStore";

/// The services, each with the reason of its refusals. Those that can be offered come first.
const SERVICES: [(&str, &str); 9] = [
    (api::streams::streams_server::SERVICE_NAME, DISABLED),
    (api::groups::persistent_subscriptions_server::SERVICE_NAME, DISABLED),
    (api::sessions::streams_service_server::SERVICE_NAME, DISABLED),
    (api::gossip::gossip_server::SERVICE_NAME, DISABLED),
    (api::features::server_features_server::SERVICE_NAME, DISABLED),
    (api::projections::projections_server::SERVICE_NAME, DISABLED),
    (
        "event_store.client.users.Users",
        "Reckon has no user management; a grant to a user creates its password",
    ),
    (
        "event_store.client.operations.Operations",
        "Reckon does not offer the operations of KurrentDB; use the command line, such as `reckon scavenge`",
    ),
    (
        "event_store.client.monitoring.Monitoring",
        "Reckon does not offer the statistics of KurrentDB; use its Prometheus metrics",
    ),
];

/// Refuses all calls of the service with this index.
#[derive(Debug, Clone)]
struct Unoffered<const INDEX: usize>;

impl<const INDEX: usize> NamedService for Unoffered<INDEX> {
    const NAME: &'static str = SERVICES[INDEX].0;
}

impl<const INDEX: usize> Service<Request<Body>> for Unoffered<INDEX> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Request<Body>) -> Self::Future {
        ready(Ok(Status::unimplemented(SERVICES[INDEX].1).into_http()))
    }
}

/// Adds the services of a node on which the protocol is off.
pub fn add_disabled(routes: &mut ClientRoutes) {
    routes.add_unchecked(Unoffered::<0>);
    routes.add_unchecked(Unoffered::<1>);
    routes.add_unchecked(Unoffered::<2>);
    routes.add_unchecked(Unoffered::<3>);
    routes.add_unchecked(Unoffered::<4>);
    routes.add_unchecked(Unoffered::<5>);
}

/// Adds the services that no node offers.
pub fn add_missing(routes: &mut ClientRoutes) {
    routes.add_unchecked(Unoffered::<6>);
    routes.add_unchecked(Unoffered::<7>);
    routes.add_unchecked(Unoffered::<8>);
}
