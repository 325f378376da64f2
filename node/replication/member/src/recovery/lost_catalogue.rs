//! Gives up a volume whose catalogue is lost, so that the operator replaces its member. A leader has all committed
//! entries of its store, so the node waits for one.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::join_all;
use reckon_api::v1;
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_engine::storage::Store;
use reckon_net::discovery::Discovery;
use reckon_raft::network::Connections;
use tokio::time::{Instant, sleep, timeout};

/// A node that cannot open its volume.
#[derive(Debug)]
pub struct LostCatalogue {
    pub folder: PathBuf,
    pub peer_address: String,
    pub discovery: Arc<dyn Discovery>,
    pub environment: Environment,
}

impl LostCatalogue {
    /// Makes the next start set aside all data, and returns the name of its folder. `None`: the store may need the data.
    pub async fn set_aside(self) -> Option<String> {
        let connections = Connections::new(Arc::clone(&self.environment.dial));
        let give_up = Instant::now() + limits::LOST_CATALOGUE_WAIT;
        while !serves_without(&self.peer_address, &self.poll(&connections).await) {
            if Instant::now() >= give_up {
                return None;
            }
            sleep(limits::ABSTENTION_POLL_INTERVAL).await;
        }
        let name = format!("damaged-volume-{}", (self.environment.clock)());
        let request = move || Store::set_aside_folder(&self.folder, &name).map(|()| name);
        let requested = self.environment.offload.run(request).await;
        requested.inspect_err(|error| tracing::error!(%error, "the data cannot be set aside")).ok()
    }

    async fn poll(&self, connections: &Connections) -> Vec<v1::StatusResponse> {
        let limit = limits::ABSTENTION_POLL_TIMEOUT;
        let Ok(Ok(peers)) = timeout(limit, self.discovery.query_peers()).await else {
            return Vec::new();
        };
        let polls = peers.iter().map(|peer| connections.status(peer, limit));
        join_all(polls).await.into_iter().flatten().collect()
    }
}

/// Whether a leader has a member at this address, and a quorum of other voters that follow it.
fn serves_without(address: &str, statuses: &[v1::StatusResponse]) -> bool {
    let advancing = || statuses.iter().filter(|it| it.ready && it.stall.is_none());
    advancing().filter(|it| it.role() == v1::Role::Leader).any(|leader| {
        let members = || leader.membership.iter().flat_map(|it| &it.members);
        let voters = || members().filter(|it| it.voter);
        let follows = |voter: &&v1::Member| {
            advancing().any(|it| it.volume_id == voter.volume_id && it.term == leader.term)
        };
        members().any(|it| it.peer_address == address)
            && voters().filter(follows).count() > voters().count() / 2
    })
}
