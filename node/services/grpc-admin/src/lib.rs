//! The gRPC services that manage a store, and the service for peers, one module per service. They check requests, call
//! the other crates, and convert the answers.

mod backups;
mod checkpoints;
mod cluster;
mod health;
mod keys;
mod peer;
mod security;

use reckon_api::PEER_PORT_REFUSAL;
use reckon_api::v1::peer_server::PeerServer;
use reckon_backup::Repository;
use reckon_base::limits;
use reckon_health::Health;
use reckon_member::node::Node;
use reckon_requests::callers::Callers;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::revocations::Revocations;
use reckon_requests::routes::ClientRoutes;
use reckon_retention::archive::Archiver;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;

/// Creates the services of the client port, and starts their tasks on the current runtime.
pub fn add_services(
    routes: &mut ClientRoutes,
    pipeline: &Pipeline,
    monitors: Health,
    callers: Callers,
    revocations: Revocations,
    archiver: Archiver,
) {
    let (node, metrics) = (pipeline.admission.node(), pipeline.admission.metrics());
    let (forwarder, memory) = (pipeline.router.forwarder(), monitors.memory.clone());
    cluster::ClusterService::new(node.clone(), forwarder.clone(), memory).add_to(routes);
    backups::BackupsService::new(
        node.clone(),
        forwarder.clone(),
        metrics.clone(),
        archiver.clone(),
    )
    .add_to(routes);
    health::HealthService::new(monitors, node.clone(), forwarder.clone()).add_to(routes);
    security::SecurityService::new(pipeline, callers, revocations).add_to(routes);
    keys::KeysService::new(pipeline, archiver).add_to(routes);
}

/// Creates the service of the peer port.
pub fn peer_routes(node: Node, archives: Option<Repository>) -> Routes {
    let server = PeerServer::new(peer::PeerService::new(node, archives))
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
    let mut routes = Routes::new(server);
    let refuse = || async { Status::unimplemented(PEER_PORT_REFUSAL).into_http::<Body>() };
    let paths = routes.axum_router_mut();
    *paths = std::mem::take(paths).fallback(refuse);
    routes
}
