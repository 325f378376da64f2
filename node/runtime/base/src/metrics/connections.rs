//! Metrics of open files and of client connections. Each connection uses a file descriptor.

use prometheus::Registry;

use super::Gauge64;
use super::definition::Definition;

const OPEN_FILES_MAX: Definition = Definition::gauge(
    "reckon_open_files_max",
    &[],
    "Maximum number of files and connections that the process may have open at once",
);
const CLIENT_CONNECTIONS: Definition = Definition::gauge(
    "reckon_client_connections",
    &[],
    "Open client connections on which a request has arrived",
);
const CLIENT_CONNECTIONS_MAX: Definition = Definition::gauge(
    "reckon_client_connections_max",
    &[],
    "Maximum number of client connections; the node refuses requests on further connections with TOO_MANY_REQUESTS",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 3] =
    [&OPEN_FILES_MAX, &CLIENT_CONNECTIONS, &CLIENT_CONNECTIONS_MAX];

/// Metrics of connections and open files. Cheap to clone; clones share the same metrics.
#[derive(Debug, Clone)]
pub struct ConnectionMetrics {
    open_files_max: Gauge64,
    clients: Gauge64,
    clients_max: Gauge64,
}

impl ConnectionMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            open_files_max: OPEN_FILES_MAX.register(registry),
            clients: CLIENT_CONNECTIONS.register(registry),
            clients_max: CLIENT_CONNECTIONS_MAX.register(registry),
        }
    }

    /// Sets the limits that are in force.
    pub fn set_limits(&self, open_files_max: u64, clients_max: usize) {
        self.open_files_max.set(open_files_max);
        self.clients_max.set(clients_max as u64);
    }

    /// The gauge of open client connections.
    pub const fn clients(&self) -> &Gauge64 {
        &self.clients
    }
}
