//! A node as a member of a store: its identity, formation, recovery, master keys and shutdown. Also a node as
//! the standby of another store.
//!
//! This crate does not depend on delivery or on gRPC services.

pub mod fitness;
pub mod formation;
pub mod incarnation;
pub mod keys;
pub mod node;
pub mod read_replica;
pub mod recovery;
pub mod scrubber;
pub mod shutdown;
pub mod standby;
