//! The store node of Reckon: one member of a replicated event store.
//!
//! This crate connects the other crates in `node/`. It re-exports their modules, so that a
//! test can build a node with another clock, network or disk.

mod console;
mod runtimes;
pub mod serve;
pub mod server;

pub use reckon_backup as backup;
#[cfg(feature = "planted-bugs")]
pub use reckon_base::planted;
pub use reckon_base::{environment, limits, memory, metrics, offload, pace, supervise};
pub use reckon_data::{aggregate, causation, schemas};
pub use reckon_delivery::{self as delivery, links};
pub use reckon_engine::{compaction, encryption, engine, event, filter, open_files, storage};
pub use reckon_health as health;
pub use reckon_log as log;
pub use reckon_member::{formation, keys, node, recovery, shutdown};
pub use reckon_net::{discovery, port};
pub use reckon_raft as raft;
pub use reckon_retention::{archive, scavenge};
pub use reckon_setup::{command, config, exposure, logging, monitoring, repair};

/// The security folder and TLS, the identity of callers, revocations and the audit log.
pub mod security {
    pub use reckon_net::security::*;
    pub use reckon_requests::{audit, callers, revocations};
}

/// The gRPC servers, and the way of a request through them.
pub mod service {
    pub use reckon_requests::*;

    pub use crate::server;
}
