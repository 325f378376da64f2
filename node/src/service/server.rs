//! The two gRPC servers of a node: for peers and for clients. The caller provides the connections.

use std::io;

use futures::Stream;
use reckon_api::v1;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic_health::pb::health_server as grpc_health;

use super::admission::{self, Admission};
use super::aggregates::AggregatesService;
use super::archives::ArchivesService;
use super::backups::BackupsService;
use super::causation::CausationService;
use super::cluster::ClusterService;
use super::connection_limit::ConnectionLimit;
use super::forward::Forwarder;
use super::guard::Guard;
use super::health::HealthService;
use super::keys::KeysService;
use super::links::LinksService;
use super::peer::PeerService;
use super::scavenge::ScavengeService;
use super::schemas::SchemasService;
use super::security::SecurityService;
use super::snapshots::SnapshotsService;
use super::streams::StreamsService;
use super::subscriptions::SubscriptionsService;
use super::transfer::TransferService;
use crate::health::Health;
use crate::limits;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::security::callers::Callers;
use crate::security::revocations::Revocations;

/// The services of Reckon on the client port.
pub const SERVICES: &[&str] = &[
    "reckon.v1.Aggregates",
    "reckon.v1.Archives",
    "reckon.v1.Backups",
    "reckon.v1.Causation",
    "reckon.v1.Cluster",
    "reckon.v1.Health",
    "reckon.v1.Keys",
    "reckon.v1.Links",
    "reckon.v1.Scavenge",
    "reckon.v1.Schemas",
    "reckon.v1.Security",
    "reckon.v1.Snapshots",
    "reckon.v1.Streams",
    "reckon.v1.Subscriptions",
    "reckon.v1.Transfer",
];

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
    options: admission::Options,
    health: grpc_health::HealthServer<impl grpc_health::Health>,
    stop: CancellationToken,
) -> anyhow::Result<()>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let forwarder = Forwarder::new(node.environment().dial.clone());
    let monitors = Health::start(&node, &metrics, options.health);
    let cluster = ClusterService::new(node.clone(), forwarder.clone(), monitors.memory.clone());
    let backups = BackupsService::new(node.clone(), forwarder.clone(), metrics.clone());
    let looking = HealthService::new(monitors, node.clone());
    let revocations = Revocations::new(node.clone());
    let callers = Callers::start(&node, &revocations, &metrics);
    let guard = Guard::new(node.options().name.clone(), callers.clone(), metrics.clone());
    let admission = Admission::new(node, forwarder, metrics.clone(), &options);
    let aggregates = AggregatesService::new(admission.clone());
    let causation = CausationService::new(admission.clone());
    let scavenge = ScavengeService::new(admission.clone(), options.retention_interval);
    let archives =
        ArchivesService::new(admission.clone(), scavenge.archiver(), options.retention_interval);
    let schemas = SchemasService::new(admission.clone());
    let security = SecurityService::new(admission.clone(), callers, revocations);
    let keys = KeysService::new(admission.clone());
    let snapshots = SnapshotsService::new(admission.clone());
    let transfer = TransferService::new(admission.clone());
    let streams = StreamsService::new(admission.clone());
    let subscriptions =
        SubscriptionsService::new(admission.clone(), options.subscription_health_interval);
    let links = LinksService::new(admission, subscriptions.interests());
    // A service with small messages, which also answers above the limit of connections.
    macro_rules! control {
        ($server:ty, $service:expr) => {
            guard.authenticate(<$server>::new(guard.protect($service)))
        };
    }
    // A service whose messages may contain events.
    macro_rules! data {
        ($server:ty, $service:expr) => {{
            let server = <$server>::new(guard.protect($service))
                .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
                .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX);
            guard.authenticate(ConnectionLimit::new(server, &metrics))
        }};
    }
    Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(limits::CLIENT_KEEP_ALIVE_INTERVAL))
        .max_concurrent_streams(Some(limits::CONNECTION_STREAMS_MAX))
        .add_service(health)
        .add_service(reflection().build_v1()?)
        // Postman and grpcui use this version.
        .add_service(reflection().build_v1alpha()?)
        .add_service(control!(v1::backups_server::BackupsServer<_>, backups))
        .add_service(control!(v1::cluster_server::ClusterServer<_>, cluster))
        .add_service(control!(v1::health_server::HealthServer<_>, looking))
        .add_service(control!(v1::keys_server::KeysServer<_>, keys))
        .add_service(control!(v1::links_server::LinksServer<_>, links))
        .add_service(control!(v1::security_server::SecurityServer<_>, security))
        .add_service(data!(v1::aggregates_server::AggregatesServer<_>, aggregates))
        .add_service(data!(v1::archives_server::ArchivesServer<_>, archives))
        .add_service(data!(v1::causation_server::CausationServer<_>, causation))
        .add_service(data!(v1::scavenge_server::ScavengeServer<_>, scavenge))
        .add_service(data!(v1::schemas_server::SchemasServer<_>, schemas))
        .add_service(data!(v1::snapshots_server::SnapshotsServer<_>, snapshots))
        .add_service(data!(v1::streams_server::StreamsServer<_>, streams))
        .add_service(data!(v1::subscriptions_server::SubscriptionsServer<_>, subscriptions))
        .add_service(data!(v1::transfer_server::TransferServer<_>, transfer))
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await?;
    Ok(())
}
