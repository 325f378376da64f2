//! Moves a client to the leader that a node names. Outside the cluster, that address may lead nowhere or to another store.

use tokio::task::JoinHandle;
use tonic::{Code, Status};

use super::call::{breaks_connection, within};
use super::channel::NodeChannel;
use super::endpoints::Target;
use super::{Client, cluster, health};
use crate::Reason;
use crate::v1::{self, watch_health_response::Message};

impl Client {
    /// Handles an answer in which `server` names the leader. Returns whether the next call already goes to another
    /// endpoint than `server`.
    pub(super) fn try_named_leader(&self, server: &Target, leader: &str) -> bool {
        self.start_leader_check(server, leader);
        self.shared.endpoints.current().address != server.address
    }

    /// Checks the leader in the background, and uses it if it passes. `None`: no check is due.
    pub(super) fn start_leader_check(
        &self,
        server: &Target,
        leader: &str,
    ) -> Option<JoinHandle<()>> {
        let channel = self.shared.endpoints.begin_leader_check(leader)?;
        let client = self.clone();
        let server = server.channel.clone();
        let leader = leader.to_owned();
        Some(tokio::spawn(async move {
            let passes = client.check_leader(server, &leader, channel.clone()).await;
            client.shared.endpoints.finish_leader_check(&leader, passes.then_some(channel));
        }))
    }

    pub(super) fn is_configured(&self, address: &str) -> bool {
        self.options().endpoints.iter().any(|it| it == address)
    }

    async fn check_leader(&self, server: NodeChannel, leader: &str, channel: NodeChannel) -> bool {
        let timeout = self.options().attempt_timeout;
        let named = within(leader, timeout, self.ask_cluster_id(channel)).await;
        if self.is_configured(leader) {
            // A refusal also shows that the leader can be reached, unless it needs the TLS of a sidecar.
            return !named.is_err_and(|it| {
                breaks_connection(&it) || it.reason() == Some(Reason::TlsRequired)
            });
        }
        let Ok(named) = named else { return false };
        let own = within(leader, timeout, self.ask_cluster_id(server)).await;
        own.is_ok_and(|own| own.is_empty() || own == named)
    }

    /// Empty: the node is older than version 0.2.5, and names its store only in `Status`.
    async fn ask_cluster_id(&self, channel: NodeChannel) -> Result<String, Status> {
        // A client with credentials may lack the right for `Status`, and each refusal would be in the audit log.
        if !self.credentials().uses_tls()
            && let Ok(status) = cluster(channel.clone()).status(v1::StatusRequest {}).await
        {
            return Ok(status.into_inner().cluster_id);
        }
        let mut watch =
            match health(channel).watch_health(v1::WatchHealthRequest { client: true }).await {
                Err(status) if status.code() == Code::Unimplemented => return Ok(String::new()),
                watch => watch?.into_inner(),
            };
        match watch.message().await?.and_then(|it| it.message) {
            Some(Message::Current(view)) => Ok(view.cluster_id),
            _ => Err(Status::unavailable("the health watch lacks its first message")),
        }
    }
}
