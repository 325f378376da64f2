//! The state machine of Reckon and the files below it: commands in, outcomes out.
//!
//! This crate does not depend on Raft, gRPC services or delivery. Its engine and filters use no clock, no randomness, no
//! network and no `async`.

/// The target of log messages: filters for the node's messages, such as `reckon_node=warn`, include them.
const LOG_TARGET: &str = "reckon_node::storage";

pub mod compaction;
pub mod encryption;
pub mod engine;
pub mod event;
pub mod filter;
pub mod limits;
pub mod open_files;
pub mod storage;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
