//! A client of a store. It accepts several endpoints, sends its calls to the leader, and retries calls that are safe to
//! retry.
//!
//! Every call has one deadline and as many attempts as fit into it. An attempt has a short timeout, so that an
//! unavailable node does not use up the deadline; after a failure the next attempt uses the next endpoint. Reads are
//! safe to retry. Appends are safe because the client gives every event an id before the first attempt: if a server
//! already stored an append with these ids, it returns the first result. Membership changes are safe if they name the
//! membership that they are based on.
//!
//! This module must not depend on its caller: it does not print, set exit codes or read configuration from the
//! environment.

mod aggregates;
mod append;
mod appender;
mod archives;
mod attempts;
mod backoff;
mod backups;
mod breaker;
mod call;
mod causation;
mod changes;
mod channel;
mod consumer;
mod count;
mod credentials;
mod decide;
mod endpoints;
mod error;
mod event_data;
mod fallback;
mod follow;
mod health;
mod history;
mod incomplete;
mod keys;
mod leader;
mod links;
mod log_level;
mod membership;
mod memory;
mod multiplexer;
mod node;
mod notices;
mod options;
mod pages;
mod read;
mod registry;
mod reopen;
mod scavenge;
mod schemas;
mod security;
mod snapshots;
mod streams;
mod subscriptions;
mod telling;
mod token;
mod transfer;
mod unreported;
mod versions;
mod warnings;
mod watch;

pub use append::Expect;
pub use appender::Appender;
pub use backups::{Step, Steps};
pub use changes::{Changed, Changes};
pub use channel::NodeChannel;
pub use consumer::{
    Consumed, Consumer, ConsumerOptions, Consumption, IntoSettlement, Progress, Settlement,
};
pub use credentials::Credentials;
pub use decide::{BoxError, DecideError, Decision, Fold, FoldError, Folded};
pub use error::{Error, Outcome};
pub use follow::{Followed, Following};
pub use options::{Options, OptionsError, endpoint_uri};
pub use read::{ReadAllEvents, ReadEvents};
pub use scavenge::ScavengePage;
pub use token::{Token, TokenError};
pub use watch::{Watched, Watching};

use std::sync::Arc;

use attempts::UnansweredCalls;
use decide::Comparisons;
use endpoints::Endpoints;
use multiplexer::Multiplexer;
use notices::Notices;
use tonic::{Code, Response};

use crate::Reason;
use crate::connect::Tunnel;
use crate::connect::limits::ANSWER_BYTES_MAX;
use crate::v1;
use crate::v1::backups_client::BackupsClient;
use crate::v1::cluster_client::ClusterClient;
use crate::v1::health_client::HealthClient;
use crate::v1::scavenge_client::ScavengeClient;
use crate::v1::streams_client::StreamsClient;
use crate::v1::subscriptions_client::SubscriptionsClient;

/// A client of one store. Cheap to clone: clones share their connections and the address of the leader. The first call
/// opens a connection. Must be created and used inside a tokio runtime.
#[derive(Debug, Clone)]
pub struct Client {
    shared: Arc<Shared>,
    /// `None`: each request has its own call.
    multiplexer: Option<Arc<Multiplexer>>,
    /// Whether calls succeed although their answers lack events.
    accepts_incomplete: bool,
}

#[derive(Debug)]
struct Shared {
    options: Options,
    endpoints: Arc<Endpoints>,
    notices: Notices,
    comparisons: Comparisons,
    unanswered: UnansweredCalls,
}

impl Client {
    /// Creates a client. Does not connect yet, so only the first call detects that an endpoint does not answer.
    pub fn new(options: Options) -> Result<Self, OptionsError> {
        Self::with_credentials(options, Credentials::default())
    }

    /// Like [`Client::new`], with TLS or a token.
    pub fn with_credentials(
        options: Options,
        credentials: Credentials,
    ) -> Result<Self, OptionsError> {
        Self::with_optional_tunnel(options, None, credentials)
    }

    /// Like [`Client::new`], but opens all connections through a tunnel: to the endpoints, and to the leader's address
    /// that a node returns.
    pub fn through(options: Options, tunnel: Arc<dyn Tunnel>) -> Result<Self, OptionsError> {
        Self::through_with_credentials(options, tunnel, Credentials::default())
    }

    /// Like [`Client::through`], with TLS inside the tunnel or a token.
    pub fn through_with_credentials(
        options: Options,
        tunnel: Arc<dyn Tunnel>,
        credentials: Credentials,
    ) -> Result<Self, OptionsError> {
        Self::with_optional_tunnel(options, Some(tunnel), credentials)
    }

    fn with_optional_tunnel(
        options: Options,
        tunnel: Option<Arc<dyn Tunnel>>,
        credentials: Credentials,
    ) -> Result<Self, OptionsError> {
        let endpoints = Arc::new(Endpoints::new(&options, tunnel, credentials)?);
        let multiplexer = Some(Arc::new(Multiplexer::new(options.deadline)));
        let shared = Shared {
            options,
            endpoints,
            notices: Notices::default(),
            comparisons: Comparisons::default(),
            unanswered: UnansweredCalls::default(),
        };
        Ok(Self { shared: Arc::new(shared), multiplexer, accepts_incomplete: false })
    }

    /// Returns a client that makes one call for each request. Otherwise, the short reads and appends of a busy client
    /// share a multiplexed call.
    #[must_use]
    pub fn without_multiplexing(self) -> Self {
        Self { multiplexer: None, ..self }
    }

    /// The options of this client.
    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The credentials of this client.
    pub fn credentials(&self) -> &Credentials {
        self.shared.endpoints.credentials()
    }

    /// Returns the committed membership from the leader.
    pub async fn members(&self) -> Result<v1::MembersResponse, Error> {
        self.call(v1::MembersRequest {}).await
    }

    /// Transfers the leadership to a voter; with 0, to the voter with the most complete log. Returns when the new
    /// leader is elected. Sent only once, to a node that answers, because a second attempt could transfer the
    /// leadership again.
    pub async fn transfer_leader(
        &self,
        to_node_id: u64,
    ) -> Result<v1::TransferLeaderResponse, Error> {
        // The transfer does not need the right `cluster/read`. A refusal also shows that the node answers.
        if let Err(error) = self.members().await
            && error.reason() != Some(Reason::InsufficientPermissions)
        {
            return Err(error);
        }
        let target = self.shared.endpoints.current();
        let timeout = self.shared.options.deadline;
        let mut admin = cluster(target.channel);
        let request = call::timed(v1::TransferLeaderRequest { to_node_id }, timeout);
        let answer = admin.transfer_leader(request);
        call::within(&target.address, timeout, answer).await.map(Response::into_inner)
    }

    /// Raises the feature level of the store to the newest level that all members support; this may be the current
    /// level. Afterwards, nodes that do not support this level cannot be members. One attempt may use the whole
    /// deadline.
    pub async fn raise_feature_level(&self) -> Result<v1::RaiseFeatureLevelResponse, Error> {
        let raised = self.call_long(v1::RaiseFeatureLevelRequest {});
        raised.await.map_err(|error| match error {
            // A leader whose version has no feature levels does not implement the call, and returns no reason.
            Error::Refused { code: Code::Unimplemented, metadata, retry_after, .. } => {
                Error::Refused {
                    code: Reason::FeatureLevel.code(),
                    reason: Some(Reason::FeatureLevel),
                    message: "the leader's version supports only the first feature level"
                        .to_owned(),
                    metadata,
                    retry_after,
                }
            }
            error => error,
        })
    }

    /// Writes a checkpoint on every member now. With `wait`, returns when the files of the leader are on stable
    /// storage. Safe to retry. One attempt may use the whole deadline.
    pub async fn checkpoint(&self, wait: bool) -> Result<v1::CheckpointResponse, Error> {
        self.call_long(v1::CheckpointRequest { wait }).await
    }
}

fn backups(channel: NodeChannel) -> BackupsClient<NodeChannel> {
    BackupsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn cluster(channel: NodeChannel) -> ClusterClient<NodeChannel> {
    ClusterClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn health(channel: NodeChannel) -> HealthClient<NodeChannel> {
    HealthClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn scavenge(channel: NodeChannel) -> ScavengeClient<NodeChannel> {
    ScavengeClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn streams(channel: NodeChannel) -> StreamsClient<NodeChannel> {
    StreamsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

fn subscriptions(channel: NodeChannel) -> SubscriptionsClient<NodeChannel> {
    SubscriptionsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

#[cfg(test)]
mod tests;
