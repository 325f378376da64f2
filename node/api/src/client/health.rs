//! The health of a store's members and their consistency, as one node observes them. Any node can answer, unless the
//! caller names an endpoint.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use tonic::{Response, Status, Streaming};

use super::call::{calls, timed, within};
use super::channel::NodeChannel;
use super::error::Error;
use super::reopen::{Reopen, Reopened};
use super::{Client, health};
use crate::v1;

calls! {
    /// Returns the health of the other members, from a node's periodic probes.
    call health(HealthRequest) -> HealthResponse;
    /// Makes a node probe all other members, or one of them, now. One attempt may use the whole deadline.
    call_long probe_now(ProbeNowRequest) -> ProbeNowResponse;
    /// Makes a node check the consistency of all members now. One attempt may use the whole deadline.
    call_long check_now(CheckNowRequest) -> CheckNowResponse;
    /// Returns a node's last consistency report.
    call_long consistency(ConsistencyRequest) -> ConsistencyResponse;
    /// Returns the status of all members, and the recent activity.
    call_long overview(OverviewRequest) -> OverviewResponse;
}

impl Client {
    /// Changes the settings for the probes, checks and memory levels of the node at `endpoint` until its next restart,
    /// and returns all settings. An empty request only returns them. `endpoint` does not have to be an endpoint of this
    /// client. Not retried.
    pub async fn configure_health(
        &self,
        endpoint: &str,
        request: v1::ConfigureHealthRequest,
    ) -> Result<v1::HealthSettings, Error> {
        let channel = self.channel(endpoint)?;
        let timeout = self.options().attempt_timeout;
        let mut node = health(channel);
        let answer = node.configure_health(timed(request, timeout));
        let answer = within(endpoint, timeout, answer).await?.into_inner();
        answer.settings.ok_or_else(|| Error::Protocol {
            message: "the answer to ConfigureHealth has no settings".to_owned(),
        })
    }

    /// Returns the current health of the members, then a notice for each change of it and of the node's memory level.
    /// If the node becomes unavailable, the watch continues on another node: it sends the current health again, and its
    /// notices have their own numbers.
    pub fn watch_health(
        &self,
    ) -> BoxStream<'static, Result<v1::watch_health_response::Message, Error>> {
        Reopened::new(self.clone(), v1::WatchHealthRequest { client: false }).boxed()
    }

    /// Returns a node's last consistency report, then a new report each time that the result changes.
    pub fn watch_status(&self) -> BoxStream<'static, Result<v1::ConsistencyReport, Error>> {
        Reopened::new(self.clone(), v1::WatchStatusRequest {}).boxed()
    }
}

impl Reopen for v1::WatchHealthRequest {
    type Message = v1::WatchHealthResponse;
    type Item = v1::watch_health_response::Message;

    async fn send(channel: NodeChannel, request: Self) -> Result<Streaming<Self::Message>, Status> {
        health(channel).watch_health(request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Self::Item> {
        message.message
    }
}

impl Reopen for v1::WatchStatusRequest {
    type Message = v1::WatchStatusResponse;
    type Item = v1::ConsistencyReport;

    async fn send(channel: NodeChannel, request: Self) -> Result<Streaming<Self::Message>, Status> {
        health(channel).watch_status(request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Self::Item> {
        message.report
    }
}
