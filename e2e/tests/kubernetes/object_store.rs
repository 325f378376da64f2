//! An S3 server on the machine's address in the cluster network, where pods of a local cluster can reach it.

use anyhow::Result;
use reckon_e2e::cluster::Cluster;
use reckon_testkit::S3Server;

/// Starts an [`S3Server`] for pods.
#[derive(Debug)]
pub struct ObjectStore;

impl ObjectStore {
    pub async fn start(cluster: &Cluster) -> Result<S3Server> {
        Ok(S3Server::start_at(cluster.machine_address().into()).await)
    }

    /// The URL for the backups of a store.
    #[must_use]
    pub fn url() -> String {
        S3Server::url()
    }
}
