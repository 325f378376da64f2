//! Limits of TLS, tokens, revocations and the audit log.

use std::time::Duration;

use super::{PEER_CONNECT_TIMEOUT, PEER_CONNECTIONS_MAX};

// ---- TLS and the security folder ----

/// Largest size of all files in the security folder. A Secret of Kubernetes holds a quarter of it.
pub const SECURITY_FOLDER_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Time for which changed security files must stay the same before they are loaded. They may be partly written.
pub const SECURITY_FILES_UNCHANGED_MIN: Duration = Duration::from_millis(100);
/// Time that a caller has for its first byte and its TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest time between two log lines about failed handshakes on one port. A metric counts all of them.
pub const TLS_FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a connection with a refused certificate stays open, so that its calls get the reason.
pub const REFUSED_CONNECTION_LIFETIME: Duration = Duration::from_secs(2);
/// Read buffer of a connection: one TLS record. Without it, rustls makes a system call for every 4 KiB.
pub const TLS_READ_BUFFER_BYTES: usize = 16 * 1024;
/// Timeout to connect to a peer and to finish the TLS handshake.
pub const PEER_TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Connections of members that the peer port never closes for newer ones. The rest is for handshakes.
pub const PEER_CONNECTIONS_ADMITTED_MAX: usize = PEER_CONNECTIONS_MAX - 16;
/// Longest time that calls on a retired transport delay the report of new security files. Longer calls, such as
/// forwarded consumers and file transfers, resume after a lost connection.
pub const TRANSPORT_RETIREMENT_MAX: Duration = Duration::from_secs(15);

const _: () = assert!(PEER_TLS_CONNECT_TIMEOUT.as_millis() > PEER_CONNECT_TIMEOUT.as_millis());

// ---- Tokens and revocations ----

/// Largest size of the headers of a call. It exceeds the longest token, so that a longer one gets a refusal with a reason.
pub const CALL_HEADERS_BYTES_MAX: u32 = 48 * 1024;
/// The memory of the cache of valid tokens.
pub const TOKEN_CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// The memory of the cache of refused tokens.
pub const REFUSED_TOKEN_CACHE_BYTES: u64 = 1024 * 1024;
/// How long the refusal of a token is repeated without a new check.
pub const TOKEN_REFUSAL_LIFETIME: Duration = Duration::from_secs(1);
/// The most tokens whose signatures are checked at the same time.
pub const TOKEN_CHECKS_MAX: usize = 2;
/// The most calls that wait for such a check, or for the keys of one OIDC issuer.
pub const TOKEN_CHECKS_WAITING_MAX: usize = 4096;
/// An open call compares the expiry of its token with the wall clock at least this often.
pub const LEASE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The keys of an OIDC issuer are fetched again after this time.
pub const OIDC_KEYS_INTERVAL: Duration = Duration::from_mins(5);
/// The shortest time between two fetches of the keys of an OIDC issuer.
pub const OIDC_FETCH_PAUSE: Duration = Duration::from_secs(5);
/// The timeout of one request to an OIDC issuer.
pub const OIDC_FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest answer of an OIDC issuer.
pub const OIDC_ANSWER_BYTES_MAX: usize = 256 * 1024;
/// The shortest time between two reads of new revocations, unless a call with a token needs them.
pub const REVOCATIONS_READ_PAUSE: Duration = Duration::from_millis(100);
/// How long a member that has started waits for a leader before it counts as without quorum.
pub const REVOCATIONS_LEADER_WAIT: Duration = Duration::from_secs(2);
/// How long a call with a token waits for the revocations after a start.
pub const REVOCATIONS_WAIT: Duration = Duration::from_secs(3);
/// The most revocations that are in force.
pub const REVOCATIONS_MAX: usize = 10_000;
/// The most revocations in one answer.
pub const REVOCATIONS_PAGE_MAX: usize = 1000;
/// The longest reason or issuer in a revocation.
pub const REVOCATION_TEXT_BYTES_MAX: usize = 512;

// ---- The audit log, and consumers with expired tokens ----

/// Most lines of the audit log that wait to be written. Further lines are dropped and counted.
pub const AUDIT_LINES_WAITING_MAX: usize = 4096;
/// Most refusals that the audit log records in a second. Further ones are only counted.
pub const AUDIT_REFUSALS_PER_SECOND_MAX: u32 = 100;
/// Longest text of a request in the audit log and in the refusal of a right, in bytes.
pub const AUDIT_TEXT_BYTES_MAX: usize = 1024;
/// How long a consumer may still settle deliveries after its token has expired.
pub const EXPIRED_CONSUMER_GRACE: Duration = Duration::from_mins(1);
/// This time ends early if the consumer sends no message for so long.
pub const EXPIRED_CONSUMER_IDLE: Duration = Duration::from_secs(10);
/// Most unsettled deliveries of a consumer that are remembered for that. The oldest ones are forgotten.
pub const CONSUMER_TRACKED_DELIVERIES_MAX: usize = 100_000;
