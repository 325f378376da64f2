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
use super::backups::BackupsService;
use super::causation::CausationService;
use super::cluster::ClusterService;
use super::connection_limit::ConnectionLimit;
use super::forward::Forwarder;
use super::guard::Guard;
use super::health::HealthService;
use super::peer::PeerService;
use super::scavenge::ScavengeService;
use super::security::SecurityService;
use super::snapshots::SnapshotsService;
use super::streams::StreamsService;
use super::subscriptions::SubscriptionsService;
use crate::health::Health;
use crate::limits;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::security::callers::Callers;
use crate::security::revocations::Revocations;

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
    let names = [
        "grpc.health.v1.Health",
        "grpc.reflection.v1.ServerReflection",
        "grpc.reflection.v1alpha.ServerReflection",
        "reckon.v1.Aggregates",
        "reckon.v1.Backups",
        "reckon.v1.Causation",
        "reckon.v1.Cluster",
        "reckon.v1.Health",
        "reckon.v1.Scavenge",
        "reckon.v1.Security",
        "reckon.v1.Snapshots",
        "reckon.v1.Streams",
        "reckon.v1.Subscriptions",
    ];
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET)
        .include_reflection_service(false);
    names.into_iter().fold(reflection, tonic_reflection::server::Builder::with_service_name)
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
    let security = SecurityService::new(admission.clone(), callers, revocations);
    let snapshots = SnapshotsService::new(admission.clone());
    let streams = StreamsService::new(admission.clone());
    let subscriptions = SubscriptionsService::new(admission, options.subscription_health_interval);
    Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(limits::CLIENT_KEEP_ALIVE_INTERVAL))
        .max_concurrent_streams(Some(limits::CONNECTION_STREAMS_MAX))
        .add_service(health)
        .add_service(reflection().build_v1()?)
        // Postman and grpcui use this version.
        .add_service(reflection().build_v1alpha()?)
        .add_service(
            guard.authenticate(v1::cluster_server::ClusterServer::new(guard.protect(cluster))),
        )
        .add_service(
            guard.authenticate(v1::backups_server::BackupsServer::new(guard.protect(backups))),
        )
        .add_service(
            guard.authenticate(v1::health_server::HealthServer::new(guard.protect(looking))),
        )
        .add_service(
            guard.authenticate(v1::security_server::SecurityServer::new(guard.protect(security))),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::aggregates_server::AggregatesServer::new(guard.protect(aggregates))
                    .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::causation_server::CausationServer::new(guard.protect(causation))
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::scavenge_server::ScavengeServer::new(guard.protect(scavenge))
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::snapshots_server::SnapshotsServer::new(guard.protect(snapshots))
                    .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::streams_server::StreamsServer::new(guard.protect(streams))
                    .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .add_service(
            guard.authenticate(ConnectionLimit::new(
                v1::subscriptions_server::SubscriptionsServer::new(guard.protect(subscriptions))
                    .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX),
                &metrics,
            )),
        )
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await?;
    Ok(())
}
