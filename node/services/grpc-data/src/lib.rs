//! The gRPC services for events and for what is derived from them, one module per service. They check requests, call the
//! other crates, and convert the answers.

mod aggregates;
mod causation;
mod changes;
mod gaps;
mod links;
mod read_ahead;
mod schemas;
mod snapshots;
mod stall_guard;
mod streams;
mod subscriptions;

use std::time::Duration;

use reckon_backup::Repository;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::routes::ClientRoutes;
use reckon_retention::archive::Archiver;
pub use streams::StreamsService;
pub use streams::event_form::{EventForm, ReadBatch};
pub use subscriptions::SubscriptionsService;

/// What other services use of these. Their handlers check no rights.
#[derive(Debug)]
pub struct Shared {
    pub archiver: Archiver,
    pub streams: StreamsService,
    pub subscriptions: SubscriptionsService,
}

/// The settings of these services.
#[derive(Debug, Clone)]
pub struct Options {
    /// The interval at which the leader checks the health of all subscriptions.
    pub subscription_health_interval: Duration,
    /// The time between two passes of the retention rules.
    pub retention_interval: Duration,
    /// The object store for archived events; `None`: the node has no archive URL.
    pub archives: Option<Repository>,
}

/// Creates the services, and starts their tasks on the current runtime.
pub fn add_services(routes: &mut ClientRoutes, pipeline: &Pipeline, options: Options) -> Shared {
    let Options { subscription_health_interval, retention_interval, archives } = options;
    let (node, metrics) = (pipeline.admission.node(), pipeline.admission.metrics());
    let archiver = Archiver::new(node.environment().clone(), archives, metrics.archives().clone());
    reckon_grpc_transfer::add_services(routes, pipeline, &archiver, retention_interval);
    causation::CausationService::new(pipeline).add_to(routes);
    schemas::SchemasService::new(pipeline).add_to(routes);
    snapshots::SnapshotsService::new(pipeline).add_to(routes);
    let subscriptions = SubscriptionsService::new(pipeline, subscription_health_interval);
    let streams = StreamsService::new(pipeline, archiver.clone(), subscriptions.interests());
    streams.clone().add_to(routes);
    let links = links::LinksService::new(pipeline, subscriptions.interests());
    links.clone().add_to(routes);
    aggregates::AggregatesService::new(pipeline, links).add_to(routes);
    changes::ChangesService::new(pipeline, subscriptions.clone()).add_to(routes);
    subscriptions.clone().add_to(routes);
    Shared { archiver, streams, subscriptions }
}
