//! Metrics of discovery by multicast: messages that were sent, accepted and ignored.

use prometheus::{IntCounter, Registry};

use super::definition::Definition;
use super::{CounterFamily, Gauge64};

const PEERS: Definition = Definition::gauge(
    "reckon_discovery_peers",
    &[],
    "Other nodes of the store whose multicast messages arrived recently; 0 in every other discovery mode",
);
const SENT: Definition = Definition::counter(
    "reckon_discovery_sent_total",
    &["outcome"],
    "Multicast messages with which this node announced its address; outcome is sent or failed",
);
const HEARD: Definition = Definition::counter(
    "reckon_discovery_heard_total",
    &[],
    "Multicast messages of other nodes of the store that this node accepted",
);
const IGNORED: Definition = Definition::counter(
    "reckon_discovery_ignored_total",
    &["reason"],
    "Multicast messages that this node ignored, by reason: malformed, wrong_mac (signed with another secret), \
     other_store, stale (an old message, or clocks that differ), replayed or full (this node already tracks too many \
     peers or messages)",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 4] = [&PEERS, &SENT, &HEARD, &IGNORED];

/// Why a datagram is ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ignored {
    /// It is not a message of Reckon, or its format version is not supported.
    Malformed,
    /// Its sender does not have the secret of the store.
    WrongMac,
    /// It belongs to another store with the same secret.
    OtherStore,
    /// Its time is too far in the past or in the future.
    Stale,
    /// It was received before.
    Replayed,
    /// The limit for peers or nonces is reached.
    Full,
}

impl Ignored {
    /// All reasons.
    pub const ALL: [Self; 6] = [
        Self::Malformed,
        Self::WrongMac,
        Self::OtherStore,
        Self::Stale,
        Self::Replayed,
        Self::Full,
    ];

    /// The reason as the label of a metric.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::WrongMac => "wrong_mac",
            Self::OtherStore => "other_store",
            Self::Stale => "stale",
            Self::Replayed => "replayed",
            Self::Full => "full",
        }
    }
}

/// Metrics of discovery. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct DiscoveryMetrics {
    peers: Gauge64,
    sent: CounterFamily<1>,
    heard: IntCounter,
    ignored: CounterFamily<1>,
}

impl DiscoveryMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            peers: PEERS.register(registry),
            sent: SENT.register(registry),
            heard: HEARD.register(registry),
            ignored: IGNORED.register(registry),
        }
    }

    /// Sets the number of other nodes that are known.
    pub fn set_peers(&self, number: usize) {
        self.peers.set(number as u64);
    }

    /// Counts an announcement of this node's address, sent or failed.
    pub fn count_announcement(&self, succeeded: bool) {
        let outcome = if succeeded { "sent" } else { "failed" };
        self.sent.with([outcome]).inc();
    }

    /// Counts an accepted message of another node.
    pub fn count_received(&self) {
        self.heard.inc();
    }

    /// Counts an ignored message.
    pub fn count_ignored(&self, why: Ignored) {
        self.ignored.with([why.label()]).inc();
    }
}
