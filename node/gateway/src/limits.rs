//! The limits and intervals of the proxy.

use std::time::Duration;

/// Time to connect to a node, and again for the TLS handshake, and for the answer to a health check.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a call waits while no node accepts connections. Shorter than the attempt of a client, so that the client
/// receives the cause.
pub const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// The pause after a failed attempt to connect to a store, or to accept a connection.
pub const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How often a connection in use checks that its node leads.
pub const REVIEW_INTERVAL: Duration = Duration::from_millis(500);
/// That interval doubles up to this value while no address leads to the leader.
pub const REVIEW_INTERVAL_MAX: Duration = Duration::from_secs(16);
/// A connection to a node is pinged after this time without data, and closed after the same time again.
pub const NODE_PING_INTERVAL: Duration = Duration::from_secs(2);
/// The same for all connections of clients.
pub const CLIENT_PING_INTERVAL: Duration = Duration::from_secs(20);

/// Open connections of clients.
pub const CONNECTIONS_MAX: usize = 10_000;
/// Time from accepting a connection to its first bytes of HTTP/2.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Concurrent calls on one connection of a client. A node allows as many.
pub const CALLS_MAX: u32 = 1024;
/// The size of the headers of a call or an answer. A node allows as much.
pub const HEADERS_BYTES_MAX: u32 = 48 * 1024;
/// The bytes of one call that may wait in the proxy, in each direction.
pub const CALL_WINDOW_BYTES: u32 = 1024 * 1024;
/// The requests of one connection that may wait in the proxy, in bytes.
pub const REQUESTS_WINDOW_BYTES: u32 = 4 * CALL_WINDOW_BYTES;
/// The same for answers. Calls that the client does not read cannot fill it, so they delay no other call.
pub const ANSWERS_WINDOW_BYTES: u32 = (CALLS_MAX + 1) * CALL_WINDOW_BYTES;
/// How long open calls may continue after a signal to stop.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the certificate and the list of stores are read again.
pub const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// The length of a store's name: two DNS labels.
pub const NAME_BYTES_MAX: usize = 127;
/// Time for a store to answer the registry.
pub const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(4);
/// After this time without an answer to its leader, a voter does not count for the readiness of a store.
pub const MEMBER_SILENCE_MS: u64 = 3_000;
/// Stores that the registry asks at once for one call.
pub const DESCRIBING_MAX: usize = 32;
/// How often a watch of the registry asks the stores.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// After this time a watch repeats its list, and asks the stores again that have refused the caller. They audit each
/// refusal.
pub const WATCH_REPEAT_INTERVAL: Duration = Duration::from_secs(50);
