//! The options of a client, and the reasons for their defaults.

use std::time::Duration;

/// The options of a [`Client`](super::Client). Create them with [`Options::new`], then change individual fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The client addresses of nodes, each `host:port`. At least one. A name can stand for several nodes, such as a
    /// Kubernetes Service.
    pub endpoints: Vec<String>,
    /// The maximum duration of a call with all its attempts. For a read or count: the maximum time without a
    /// message. The value [`Self::DEADLINE_DEFAULT`] does not end an aggregation, a prune, a deletion of a backup or the
    /// plan of a restore.
    pub deadline: Duration,
    /// The timeout of one attempt. The server receives it too. A request gets 1 s more for each 100 kB, and the timeout
    /// of a call doubles each time that it passes.
    pub attempt_timeout: Duration,
    /// The timeout for resolving a name and connecting.
    pub connect_timeout: Duration,
    /// The client pings a connection after this time without data, and closes it if no byte arrives within twice
    /// this time after that.
    pub keepalive_interval: Duration,
    /// The backoff after the first round of failed attempts. It doubles with each round.
    pub backoff_first: Duration,
    /// The maximum backoff between two rounds.
    pub backoff_max: Duration,
    /// How long the client avoids a failed endpoint while another one is available. The time doubles with each failure.
    pub rest_first: Duration,
    /// The maximum time for which the client avoids an endpoint.
    pub rest_max: Duration,
    /// Whether the client watches the members' health, to avoid failed members before a call to them fails. The watch
    /// starts with the first call and needs one idle call on an existing connection. It is not useful for a process
    /// that ends after a few calls. With the watch, the client also moves to another member if all `endpoints` fail.
    pub follow_health: bool,
}

impl Options {
    /// Several times longer than the slowest failover, and short enough for a person who waits.
    pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(10);
    /// During an election a server delays an append by up to a second. This leaves another second for the append
    /// itself.
    pub const ATTEMPT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(2);
    /// A node in the same cluster answers within milliseconds, including the resolution of its name.
    pub const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
    /// A broken connection is detected in about the time of an election.
    pub const KEEPALIVE_INTERVAL_DEFAULT: Duration = Duration::from_millis(500);
    /// Much shorter than an election, so that the first backoff costs little.
    pub const BACKOFF_FIRST_DEFAULT: Duration = Duration::from_millis(50);
    /// Short enough to find a new leader within a second.
    pub const BACKOFF_MAX_DEFAULT: Duration = Duration::from_secs(1);
    /// The duration of an election or of a process restart. With a shorter time the next call would fail for the same
    /// cause.
    pub const REST_FIRST_DEFAULT: Duration = Duration::from_secs(1);
    /// One attempt every 30 seconds costs little, even if the client can never reach the endpoint.
    pub const REST_MAX_DEFAULT: Duration = Duration::from_secs(30);

    /// Creates the default options for these endpoints.
    pub fn new<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> Self {
        Self {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            deadline: Self::DEADLINE_DEFAULT,
            attempt_timeout: Self::ATTEMPT_TIMEOUT_DEFAULT,
            connect_timeout: Self::CONNECT_TIMEOUT_DEFAULT,
            keepalive_interval: Self::KEEPALIVE_INTERVAL_DEFAULT,
            backoff_first: Self::BACKOFF_FIRST_DEFAULT,
            backoff_max: Self::BACKOFF_MAX_DEFAULT,
            rest_first: Self::REST_FIRST_DEFAULT,
            rest_max: Self::REST_MAX_DEFAULT,
            follow_health: true,
        }
    }
}

/// Converts an endpoint of the form `host:port` to a URI with the scheme `http`.
pub fn endpoint_uri(address: &str) -> Result<http::Uri, OptionsError> {
    let invalid = || OptionsError::InvalidEndpoint { endpoint: address.to_owned() };
    let uri: http::Uri = format!("http://{address}").parse().map_err(|_| invalid())?;
    let names_both = uri.host().is_some_and(|host| !host.is_empty()) && uri.port_u16().is_some();
    let names_more = uri.path() != "/"
        || uri.query().is_some()
        || address.contains('@')
        || address.ends_with('/');
    if !names_both || names_more { Err(invalid()) } else { Ok(uri) }
}

/// Why a client could not be created. A retry never succeeds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    /// The list of endpoints is empty.
    #[error("the list of endpoints is empty: name at least one as host:port")]
    NoEndpoint,
    /// An endpoint is not of the form `host:port`.
    #[error("the endpoint `{endpoint}` is not of the form host:port")]
    InvalidEndpoint {
        /// The invalid text.
        endpoint: String,
    },
}

impl OptionsError {
    /// Whether a retry with the same options can succeed: never.
    pub const fn retryable(&self) -> bool {
        false
    }
}
