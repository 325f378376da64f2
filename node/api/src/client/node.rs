//! Calls to one specific node. It does not have to be an endpoint of the client. These calls are not retried on other
//! nodes, because they concern only this node.

use std::time::Duration;

use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::backoff::Backoff;
use super::call::{is_not_up, timed, within};
use super::channel::NodeChannel;
use super::error::Error;
use super::{ANSWER_BYTES_MAX, Client, cluster};
use crate::v1::{self, cluster_client::ClusterClient};

impl Client {
    /// Returns the state of the node and its view of the store.
    pub async fn status(&self, endpoint: &str) -> Result<v1::StatusResponse, Error> {
        let timeout = self.options().attempt_timeout;
        let request = v1::StatusRequest {};
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.status(it).await })
            .await
    }

    /// Returns the status of every endpoint of the client, in the order of
    /// [`Options::endpoints`](super::Options::endpoints).
    pub async fn statuses(&self) -> Vec<(String, Result<v1::StatusResponse, Error>)> {
        let asked = self
            .options()
            .endpoints
            .iter()
            .map(|endpoint| async move { (endpoint.clone(), self.status(endpoint).await) });
        futures::future::join_all(asked).await
    }

    /// If one of these [statuses](Self::statuses) has a stall, sends later calls to a member without one: a member that
    /// is cut off reports the others as failed. Returns whether there is such a member.
    pub fn leave_stalled(&self, statuses: &[(String, Result<v1::StatusResponse, Error>)]) -> bool {
        let mut nodes =
            statuses.iter().filter_map(|(endpoint, it)| Some((endpoint, it.as_ref().ok()?)));
        let advancing = nodes.clone().filter(|(_, it)| it.ready && it.stall.is_none());
        let best = advancing.max_by_key(|(_, it)| (it.term, it.role() == v1::Role::Leader));
        nodes.any(|(_, it)| it.stall.is_some())
            && best.is_some_and(|(endpoint, _)| {
                self.shared.endpoints.clear_reported_failures();
                self.shared.endpoints.use_leader_hint(endpoint)
            })
    }

    /// Runs `ask` for each of the endpoints, and returns their results in this order. While all of them are still
    /// starting, repeats this until the deadline.
    pub async fn ask_when_up<'a, T, A>(
        &self,
        endpoints: &'a [String],
        ask: impl Fn(&'a str) -> A,
    ) -> Vec<(String, Result<T, Error>)>
    where
        A: Future<Output = Result<T, Error>>,
    {
        let options = self.options();
        let deadline = Instant::now() + options.deadline;
        let mut backoff = Backoff::new(options.backoff_first, options.backoff_max);
        let is_starting =
            |error: &Error| is_not_up(error) || matches!(error, Error::TimedOut { .. });
        loop {
            let answers = futures::future::join_all(endpoints.iter().map(|it| ask(it))).await;
            let next = Instant::now() + backoff.next_delay();
            if next >= deadline || !answers.iter().all(|it| it.as_ref().is_err_and(is_starting)) {
                return endpoints.iter().cloned().zip(answers).collect();
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// Like [`Client::ask_when_up`], for the first endpoint of the client.
    pub async fn ask_first_when_up<'a, T, A>(
        &'a self,
        ask: impl Fn(&'a str) -> A,
    ) -> Result<T, Error>
    where
        A: Future<Output = Result<T, Error>>,
    {
        let mut answers = self.ask_when_up(&self.options().endpoints[..1], ask).await;
        answers.pop().expect("a client has at least one endpoint").1
    }

    /// Runs the node's discovery and returns the peers that it finds.
    pub async fn discover(&self, endpoint: &str) -> Result<v1::DiscoverResponse, Error> {
        let timeout = self.options().attempt_timeout;
        let request = v1::DiscoverRequest {};
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.discover(it).await })
            .await
    }

    /// Fences the member until it is recovered or its data is set aside. Its process then exits and must be started
    /// again.
    pub async fn fence(
        &self,
        endpoint: &str,
        request: v1::FenceRequest,
    ) -> Result<v1::FenceResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.fence(it).await })
            .await
    }

    /// Continues the store in a new epoch with this fenced member as the sole voter. Writes that only other members
    /// have are lost.
    pub async fn recover(
        &self,
        endpoint: &str,
        request: v1::RecoverRequest,
    ) -> Result<v1::RecoverResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.recover(it).await })
            .await
    }

    /// Moves all data of this fenced member to a separate folder on its volume. Its process then exits and must be
    /// started again.
    pub async fn set_aside(
        &self,
        endpoint: &str,
        request: v1::SetAsideRequest,
    ) -> Result<v1::SetAsideResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(endpoint, timeout, request, |mut node, it| async move { node.set_aside(it).await })
            .await
    }

    /// Returns a page of the events of the fenced member at the endpoint.
    pub async fn read_fenced(
        &self,
        endpoint: &str,
        request: v1::ReadFencedRequest,
    ) -> Result<v1::ReadFencedResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(
            endpoint,
            timeout,
            request,
            |mut node, it| async move { node.read_fenced(it).await },
        )
        .await
    }

    /// Lists the set-aside folders on the volume of the node.
    pub async fn list_set_aside(&self, endpoint: &str) -> Result<v1::ListSetAsideResponse, Error> {
        let timeout = self.options().attempt_timeout;
        let request = v1::ListSetAsideRequest {};
        self.ask(
            endpoint,
            timeout,
            request,
            |mut node, it| async move { node.list_set_aside(it).await },
        )
        .await
    }

    /// Deletes a set-aside folder on the volume of the node permanently.
    pub async fn delete_set_aside(
        &self,
        endpoint: &str,
        request: v1::DeleteSetAsideRequest,
    ) -> Result<v1::DeleteSetAsideResponse, Error> {
        let timeout = self.options().deadline;
        self.ask(endpoint, timeout, request, |mut node, it| async move {
            node.delete_set_aside(it).await
        })
        .await
    }

    /// Returns the generated client of the service `Cluster` for one endpoint. It does not retry calls or set a
    /// deadline, and it sends no token: for that use [`Client::channel`].
    pub fn admin(&self, endpoint: &str) -> Result<ClusterClient<Channel>, Error> {
        let channel = self.channel(endpoint)?.channel;
        Ok(ClusterClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX))
    }

    /// Returns a channel to one endpoint with the credentials of this client, for any generated client.
    pub fn channel(&self, endpoint: &str) -> Result<NodeChannel, Error> {
        let channel = self.shared.endpoints.channel(endpoint);
        channel.map_err(|error| Error::InvalidRequest { message: error.to_string() })
    }

    pub(super) async fn ask<M, T, A>(
        &self,
        endpoint: &str,
        timeout: Duration,
        message: M,
        ask: impl FnOnce(ClusterClient<NodeChannel>, Request<M>) -> A,
    ) -> Result<T, Error>
    where
        A: Future<Output = Result<Response<T>, Status>>,
    {
        let answer = ask(cluster(self.channel(endpoint)?), timed(message, timeout));
        within(endpoint, timeout, answer).await.map(Response::into_inner)
    }
}
