//! The two gRPC servers of a node: for peers and for clients. The caller provides the connections.

use std::io;

use futures::channel::mpsc;
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use reckon_api::connect::Coalesced;
use reckon_api::connect::limits::EARLY_CANCELS_MAX;
use reckon_api::v1;
use reckon_backup::Repository;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
pub use reckon_grpc_data::Options as DataOptions;
use reckon_health::Health;
use reckon_health::settings::Settings;
use reckon_member::node::Node;
use reckon_multiplexer::MultiplexerService;
use reckon_requests::callers::Callers;
use reckon_requests::guard::Guard;
use reckon_requests::pipeline::{self, Pipeline};
use reckon_requests::revocations::Revocations;
use reckon_requests::routes::{ClientRoutes, SERVICES};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic_health::pb::health_server as grpc_health;
use tower::util::MapRequestLayer;

/// The settings of the services on the client port.
#[derive(Debug, Clone)]
pub struct Options {
    pub requests: pipeline::Options,
    pub data: DataOptions,
    /// The settings for the health checks of the other members.
    pub health: Settings,
    /// `None`: the KurrentDB protocol is off.
    pub kurrentdb: Option<reckon_kurrentdb::Options>,
}

/// Serves peers until `stop` is cancelled and all requests are answered. Start it before the node opens.
pub async fn peers<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    node: Node,
    archives: Option<Repository>,
    stop: CancellationToken,
) -> anyhow::Result<()>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    if stop.run_until_cancelled(node.wait_for_peer_service()).await.is_none() {
        return Ok(());
    }
    let incoming = incoming.map_ok(|stream| limits::PEER_KEEP_ALIVE.server(stream));
    Server::builder()
        .tcp_nodelay(true)
        .http2_max_pending_accept_reset_streams(Some(EARLY_CANCELS_MAX))
        .initial_stream_window_size(limits::PEER_WINDOW_BYTES)
        .initial_connection_window_size(limits::PEER_WINDOW_BYTES)
        .add_routes(reckon_grpc_admin::peer_routes(node, archives))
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
    let incoming =
        incoming.map_ok(|stream| limits::CLIENT_KEEP_ALIVE.server(Coalesced::new(stream)));
    let server = Server::builder()
        .tcp_nodelay(true)
        .http2_max_pending_accept_reset_streams(Some(EARLY_CANCELS_MAX))
        .initial_connection_window_size(limits::CLIENT_WINDOW_BYTES)
        .max_concurrent_streams(Some(limits::CONNECTION_STREAMS_MAX))
        .http2_max_header_list_size(limits::CALL_HEADERS_BYTES_MAX)
        .accept_http1(options.kurrentdb.is_some())
        .layer(MapRequestLayer::new(reckon_kurrentdb::confine_http1));
    let mut standard = Routes::new(health)
        .add_service(reflection().build_v1()?)
        // Postman and grpcui use this version.
        .add_service(reflection().build_v1alpha()?);
    if options.kurrentdb.is_some() {
        reckon_kurrentdb::add_probes(&mut standard, &node);
    }
    let services = routes(&node, &metrics, options).finish(standard);
    // tonic sends GOAWAY only when a server ends. So each renewal ends one server and starts the next.
    let (mut incoming, mut servers) = (Box::pin(incoming), JoinSet::new());
    let mut is_open = true;
    while is_open {
        let (sender, accepted) = mpsc::unbounded();
        let never = std::future::pending();
        servers.spawn(server.clone().serve_with_incoming_shutdown(
            services.clone(),
            accepted,
            never,
        ));
        is_open = tokio::select! {
            biased;
            () = stop.cancelled() => false,
            () = wait_for_renewal(&node) => true,
            _ = incoming.by_ref().map(Ok).forward(sender) => false,
        };
        while let Some(ended) = servers.try_join_next() {
            ended??;
        }
    }
    drop(incoming);
    Ok(servers.join_all().await.into_iter().collect::<Result<(), _>>()?)
}

/// Returns when clients should connect again, because other members serve and this one cannot. A Service keeps an open
/// connection with a pod that is not ready, and a stock gRPC client repeats its calls on that connection.
async fn wait_for_renewal(node: &Node) {
    loop {
        tokio::time::sleep(limits::CONNECTION_RENEWAL_INTERVAL).await;
        if node.member().is_some_and(|member| member.advance().exclusion().is_some()) {
            return;
        }
    }
}

/// Creates the services of Reckon, and starts their tasks on the current runtime.
fn routes(node: &Node, metrics: &Metrics, options: Options) -> ClientRoutes {
    let monitors = Health::start(node, metrics, options.health);
    reckon_member::scrubber::start(node, metrics);
    let revocations = Revocations::new(node.clone());
    let callers = Callers::start(node, &revocations, metrics);
    let guard = Guard::new(node.options().name.clone(), callers.clone(), metrics.clone());
    let pipeline = &Pipeline::new(node, metrics, &options.requests);
    let mut routes = ClientRoutes::new(guard, node.clone(), metrics.clone());
    let data = reckon_grpc_data::add_services(&mut routes, pipeline, options.data);
    MultiplexerService::new(pipeline, data.streams.clone()).add_to(&mut routes);
    reckon_kurrentdb::add_services(&mut routes, pipeline, &data, options.kurrentdb);
    reckon_grpc_admin::add_services(
        &mut routes,
        pipeline,
        monitors,
        callers,
        revocations,
        data.archiver,
    );
    routes
}
