//! Metrics of TLS, of the security files, of callers and of the audit log.

use prometheus::core::{AtomicU64, GenericGaugeVec};
use prometheus::{IntCounter, Registry};

use super::definition::Definition;
use super::{CounterFamily, Gauge64};

const EXPIRY: Definition = Definition::gauge(
    "reckon_tls_certificate_expiry_timestamp_seconds",
    &["certificate"],
    "Time at which a certificate expires, in seconds since 1970-01-01 UTC; certificate is member, public (for clients) \
     or authority (the one that expires last); absent if the node has no such certificate",
);
const LIFETIME: Definition = Definition::gauge(
    "reckon_tls_certificate_lifetime_seconds",
    &["certificate"],
    "Time from the start of a certificate's validity to its expiry",
);
const HANDSHAKE_FAILURES: Definition = Definition::counter(
    "reckon_tls_handshake_failures_total",
    &["port"],
    "Incoming connections whose TLS handshake failed, timed out or was missing; port is client or peer",
);
const RELOAD_FAILURES: Definition = Definition::counter(
    "reckon_security_reload_failures_total",
    &[],
    "Reads of the security folder that found invalid files; the node keeps the last valid files",
);
const PLAIN_CONNECTIONS: Definition = Definition::gauge(
    "reckon_security_plain_connections",
    &[],
    "Open connections to the client port without TLS; 0 on a node without a security folder",
);
const ANONYMOUS_CALLS: Definition = Definition::counter(
    "reckon_security_anonymous_calls_total",
    &[],
    "Accepted calls without credentials; 0 on a node without a security folder",
);
const KEY_FETCH_FAILURES: Definition = Definition::counter(
    "reckon_security_key_fetch_failures_total",
    &[],
    "Failed attempts to fetch the keys of an OIDC issuer",
);
const DROPPED_AUDIT_LINES: Definition = Definition::counter(
    "reckon_audit_lines_dropped_total",
    &[],
    "Lines that are missing in the audit log because of its rate limit or because its output was too slow",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 8] = [
    &EXPIRY,
    &LIFETIME,
    &HANDSHAKE_FAILURES,
    &RELOAD_FAILURES,
    &PLAIN_CONNECTIONS,
    &ANONYMOUS_CALLS,
    &KEY_FETCH_FAILURES,
    &DROPPED_AUDIT_LINES,
];

/// Metrics of security. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct SecurityMetrics {
    expiry: GenericGaugeVec<AtomicU64>,
    lifetime: GenericGaugeVec<AtomicU64>,
    handshake_failures: CounterFamily<1>,
    reload_failures: IntCounter,
    plain_connections: Gauge64,
    anonymous_calls: IntCounter,
    key_fetch_failures: IntCounter,
    dropped_audit_lines: IntCounter,
}

impl SecurityMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            expiry: EXPIRY.register(registry),
            lifetime: LIFETIME.register(registry),
            handshake_failures: HANDSHAKE_FAILURES.register(registry),
            reload_failures: RELOAD_FAILURES.register(registry),
            plain_connections: PLAIN_CONNECTIONS.register(registry),
            anonymous_calls: ANONYMOUS_CALLS.register(registry),
            key_fetch_failures: KEY_FETCH_FAILURES.register(registry),
            dropped_audit_lines: DROPPED_AUDIT_LINES.register(registry),
        }
    }

    /// Sets start and expiry of a certificate, in seconds since 1970 UTC. `None`: the node has no such certificate.
    pub fn set_validity(&self, certificate: &'static str, seconds: Option<(u64, u64)>) {
        if let Some((start, end)) = seconds {
            self.expiry.with_label_values(&[certificate]).set(end);
            self.lifetime.with_label_values(&[certificate]).set(end.saturating_sub(start));
        } else {
            drop(self.expiry.remove_label_values(&[certificate]));
            drop(self.lifetime.remove_label_values(&[certificate]));
        }
    }

    pub fn count_failed_handshake(&self, port: &'static str) {
        self.handshake_failures.with([port]).inc();
    }

    pub fn count_failed_reload(&self) {
        self.reload_failures.inc();
    }

    /// The gauge of open client connections without TLS.
    pub const fn plain_connections(&self) -> &Gauge64 {
        &self.plain_connections
    }

    pub fn count_anonymous_call(&self) {
        self.anonymous_calls.inc();
    }

    /// The number of accepted calls without credentials.
    pub fn anonymous_calls(&self) -> u64 {
        self.anonymous_calls.get()
    }

    pub fn count_failed_key_fetch(&self) {
        self.key_fetch_failures.inc();
    }

    pub fn count_dropped_audit_line(&self) {
        self.dropped_audit_lines.inc();
    }
}
