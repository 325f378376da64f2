//! The gRPC services that move events into a store and out of it: imports, scavenges and archives.

mod archives;
mod scavenge;
mod transfer;

use std::time::Duration;

pub use archives::{archived_ranges, remaining_archives};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::routes::ClientRoutes;
use reckon_retention::archive::Archiver;

/// Creates the services, and starts their tasks on the current runtime. `retention_interval` is the time between two
/// passes of the retention rules.
pub fn add_services(
    routes: &mut ClientRoutes,
    pipeline: &Pipeline,
    archiver: &Archiver,
    retention_interval: Duration,
) {
    scavenge::ScavengeService::new(pipeline, archiver.clone(), retention_interval).add_to(routes);
    archives::ArchivesService::new(pipeline, archiver.clone(), retention_interval).add_to(routes);
    transfer::TransferService::new(pipeline).add_to(routes);
}
