//! Code that the tests of several packages share: real node processes, object stores, PostgreSQL, and the model of the engine.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

pub mod engine_model;
mod fault_proxy;
mod folders;
pub mod generated;
mod lived;
pub mod multiplexed_call;
mod node_process;
mod ports;
mod postgres_server;
mod programs;
mod raw_codec;
mod requests;
mod s3_server;
mod server_process;
mod skip;
mod store;

pub use fault_proxy::RequestFault;
pub use folders::{copy_folder, only_folder, sorted_entries};
pub use lived::{QUICK_RECLAIM, add_past};
pub use node_process::{DEADLINE, NodeProcess, eventually};
pub use ports::Ports;
pub use postgres_server::PostgresServer;
pub use programs::{command_line, reckon, reckon_fails, reckon_notices};
pub use raw_codec::RawCodec;
pub use requests::{
    append, count_subscriptions, create_subscriptions_beyond_one_message, envelope, read_all,
};
pub use s3_server::S3Server;
pub use server_process::{ServerProcess, install_server};
pub use skip::report_skip;
pub use store::{Store, one_node, three_nodes};
