//! The limits and intervals of the proxy.

use std::time::Duration;

use reckon_api::connect::KeepAlive;
pub use reckon_api::connect::limits::{CALLS_MAX, EARLY_CANCELS_MAX};

/// Time to connect to a node, and again for the TLS handshake, and for the answer to a health check.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a call waits while no node accepts connections. Shorter than the attempt of a client, so that the client
/// receives the cause.
pub const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// The pause after a failed attempt to connect to a store, or to accept a connection.
pub const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How long a search for the leader waits for one address before it also tries the next. It waits as long for the
/// remaining addresses once it has found a follower.
pub const SEARCH_DELAY: Duration = Duration::from_millis(150);
/// How often a connection in use checks that its node leads.
pub const REVIEW_INTERVAL: Duration = Duration::from_millis(500);
/// The same for a connection without new calls.
pub const REVIEW_INTERVAL_IDLE: Duration = Duration::from_secs(2);
/// The time between two searches doubles up to this value while no address leads to a better node.
pub const SEARCH_INTERVAL_MAX: Duration = Duration::from_secs(16);
/// Ends the calls on a node that hangs or is disconnected.
pub const NODE_KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_secs(1), timeout: Duration::from_secs(2) };
/// The same for clients.
pub const CLIENT_KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_secs(20), timeout: Duration::from_secs(20) };

/// Open connections of clients.
pub const CONNECTIONS_MAX: usize = 10_000;
/// Time from accepting a connection to its first bytes of HTTP/2.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of the headers of a call or an answer. A node allows as much.
pub const HEADERS_BYTES_MAX: u32 = 48 * 1024;
/// The bytes of one call that may wait in the proxy, in each direction.
pub const CALL_WINDOW_BYTES: u32 = 1024 * 1024;
/// The open calls to one store whose answers have that window. They can be fast also from a distant node.
pub const WIDE_CALLS_MAX: usize = 16;
/// The window of further answers. With it, 1,000 calls that their clients do not read fit into the 128 MiB of a sidecar.
pub const NARROW_WINDOW_BYTES: u32 = 32 * 1024;
/// The bytes of one answer that wait for a blocked connection to its client, besides its window.
pub const SEND_BUFFER_BYTES: usize = 32 * 1024;
/// The requests of one connection that may wait in the proxy, in bytes.
pub const REQUESTS_WINDOW_BYTES: u32 = 4 * CALL_WINDOW_BYTES;
/// The same for answers. So calls that the client does not read delay no other call.
pub const ANSWERS_WINDOW_BYTES: u32 = reckon_api::connect::limits::WINDOW_BYTES_MAX;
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
