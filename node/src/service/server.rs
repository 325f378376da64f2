//! The two gRPC servers of a node: for peers and for clients. The caller provides the connections.

use std::io;
use std::time::Duration;

use futures::Stream;
use reckon_api::v1;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic_health::pb::health_server as grpc_health;

use super::aggregates::AggregatesService;
use super::archives::ArchivesService;
use super::backups::BackupsService;
use super::causation::CausationService;
use super::cluster::ClusterService;
use super::guard::Guard;
use super::health::HealthService;
use super::keys::KeysService;
use super::links::LinksService;
use super::peer::PeerService;
use super::pipeline::{self, Pipeline};
use super::routes::{ClientRoutes, SERVICES};
use super::scavenge::ScavengeService;
use super::schemas::SchemasService;
use super::security::SecurityService;
use super::snapshots::SnapshotsService;
use super::streams::StreamsService;
use super::subscriptions::SubscriptionsService;
use super::transfer::TransferService;
use crate::archive::Archiver;
use crate::backup::Repository;
use crate::health::Health;
use crate::health::settings::Settings;
use crate::limits;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::security::callers::Callers;
use crate::security::revocations::Revocations;

/// The settings of the services on the client port.
#[derive(Debug, Clone)]
pub struct Options {
    pub requests: pipeline::Options,
    /// The interval at which the leader checks the health of all subscriptions.
    pub subscription_health_interval: Duration,
    /// The time between two passes of the retention rules.
    pub retention_interval: Duration,
    /// The object store for archived events; `None`: the node has no archive URL.
    pub archives: Option<Repository>,
    /// The settings for the health checks of the other members.
    pub health: Settings,
}

/// Serves peers until `stop` is cancelled and all requests are answered.
pub async fn peers<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    node: Node,
    stop: CancellationToken,
) -> anyhow::Result<()>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let service = v1::peer_server::PeerServer::new(PeerService::new(node))
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
    Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(limits::PEER_KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(limits::PEER_KEEP_ALIVE_TIMEOUT))
        .initial_stream_window_size(limits::PEER_WINDOW_BYTES)
        .initial_connection_window_size(limits::PEER_WINDOW_BYTES)
        .add_service(service)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await?;
    Ok(())
}

/// Creates the reflection service for the services on the client port. They must be listed, because the descriptors
/// also contain the service for peers.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    let standard = [
        "grpc.health.v1.Health",
        "grpc.reflection.v1.ServerReflection",
        "grpc.reflection.v1alpha.ServerReflection",
    ];
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET)
        .include_reflection_service(false);
    let names = standard.iter().chain(SERVICES).copied();
    names.fold(reflection, tonic_reflection::server::Builder::with_service_name)
}

/// Serves clients until `stop` is cancelled and all requests are answered.
pub async fn clients<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    node: Node,
    metrics: Metrics,
    options: Options,
    health: grpc_health::HealthServer<impl grpc_health::Health>,
    stop: CancellationToken,
) -> anyhow::Result<()>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(limits::CLIENT_KEEP_ALIVE_INTERVAL))
        .max_concurrent_streams(Some(limits::CONNECTION_STREAMS_MAX))
        .add_routes(routes(&node, &metrics, options))
        .add_service(health)
        .add_service(reflection().build_v1()?)
        // Postman and grpcui use this version.
        .add_service(reflection().build_v1alpha()?)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await?;
    Ok(())
}

/// Creates the services of Reckon, and starts their tasks on the current runtime.
fn routes(node: &Node, metrics: &Metrics, options: Options) -> Routes {
    let monitors = Health::start(node, metrics, options.health);
    let revocations = Revocations::new(node.clone());
    let callers = Callers::start(node, &revocations, metrics);
    let guard = Guard::new(node.options().name.clone(), callers.clone(), metrics.clone());
    let pipeline = &Pipeline::new(node, metrics, &options.requests);
    let mut routes = ClientRoutes::new(guard, metrics.clone());

    let forwarder = pipeline.router.forwarder();
    ClusterService::new(node.clone(), forwarder.clone(), monitors.memory.clone())
        .add_to(&mut routes);
    BackupsService::new(node.clone(), forwarder.clone(), metrics.clone()).add_to(&mut routes);
    HealthService::new(monitors, node.clone()).add_to(&mut routes);
    SecurityService::new(pipeline, callers, revocations).add_to(&mut routes);
    KeysService::new(pipeline).add_to(&mut routes);

    let archiver =
        Archiver::new(node.environment().clone(), options.archives, metrics.archives().clone());
    ScavengeService::new(pipeline, archiver.clone(), options.retention_interval)
        .add_to(&mut routes);
    ArchivesService::new(pipeline, archiver, options.retention_interval).add_to(&mut routes);
    AggregatesService::new(pipeline).add_to(&mut routes);
    CausationService::new(pipeline).add_to(&mut routes);
    SchemasService::new(pipeline).add_to(&mut routes);
    SnapshotsService::new(pipeline).add_to(&mut routes);
    TransferService::new(pipeline).add_to(&mut routes);
    StreamsService::new(pipeline).add_to(&mut routes);
    let subscriptions = SubscriptionsService::new(pipeline, options.subscription_health_interval);
    LinksService::new(pipeline, subscriptions.interests()).add_to(&mut routes);
    subscriptions.add_to(&mut routes);
    routes.finish()
}
