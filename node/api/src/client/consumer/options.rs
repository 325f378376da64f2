//! The options of a consumer, and the reasons for their defaults.

use std::time::Duration;

/// The options of a [`Consumer`](super::Consumer). Create the default, then change individual fields. If a number must
/// be at least 1, 0 means 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerOptions {
    /// A name to display. It does not have to be unique.
    pub name: String,
    /// The maximum number of concurrent handlers. Each runs for another key.
    pub concurrency: usize,
    /// The maximum number of events that are requested, waiting in the consumer, or in a handler. While handlers are
    /// slow the consumer requests fewer, so that no event waits until its ack timeout.
    pub window: usize,
    /// How many events of one key may be pending at this consumer at the same time.
    pub key_window: u32,
    /// How long the consumer waits for running handlers when it ends. Then it drops them, and their events are
    /// redelivered.
    pub drain_timeout: Duration,
    /// Ends the consumer after this number of settled events, including retries.
    pub limit: Option<u64>,
    /// Ends the consumer when all stored events have been delivered, and those delivered to this consumer are settled.
    /// Events that wait for a later retry do not count.
    pub until_caught_up: bool,
}

impl ConsumerOptions {
    /// Handlers usually wait for other systems. Sixteen concurrent handlers use most of that time without overloading
    /// those systems.
    pub const CONCURRENCY_DEFAULT: usize = 16;
    /// Equals the default `max_in_flight` of a subscription. At 100,000 events per second, 1,000 events last for 10 ms,
    /// which is several times longer than requesting more.
    pub const WINDOW_DEFAULT: usize = 1000;
    /// Large enough that the connection, not the window, limits the rate of one key.
    pub const KEY_WINDOW_DEFAULT: u32 = 64;
    /// Shorter than the 30 seconds that Kubernetes allows a pod for its shutdown.
    pub const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(25);
    /// The default of [`Consumer::extend_for`](super::Consumer::extend_for).
    pub const EXTEND_FOR_DEFAULT: Duration = Duration::from_mins(10);
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            name: String::new(),
            concurrency: Self::CONCURRENCY_DEFAULT,
            window: Self::WINDOW_DEFAULT,
            key_window: Self::KEY_WINDOW_DEFAULT,
            drain_timeout: Self::DRAIN_TIMEOUT_DEFAULT,
            limit: None,
            until_caught_up: false,
        }
    }
}
