//! The store node of Reckon: one member of a replicated event store.
//!
//! A request passes `service` → `raft::proposer` → `log` → `engine`, and the answer returns. The engine uses no clock,
//! no randomness and no network; `serve` connects it to them.

// Integration tests' support code refers to this crate by name, and unit tests use that code too.
#[cfg(test)]
extern crate self as reckon_node;

pub use reckon_engine::{compaction, encryption, engine, event, filter, open_files, storage};

include!(concat!(env!("OUT_DIR"), "/serve.rs"));

pub mod aggregate;
pub mod archive;
pub mod backup;
pub mod causation;
pub mod command;
pub mod config;
mod dedicated_thread;
pub mod delivery;
pub mod discovery;
pub mod environment;
pub mod formation;
#[cfg(test)]
mod generated;
pub mod health;
pub mod keys;
pub mod limits;
pub mod links;
pub mod log;
pub mod logging;
pub mod memory;
pub mod metrics;
pub mod node;
pub mod offload;
mod opaque;
pub mod pace;
#[cfg(feature = "planted-bugs")]
pub mod planted;
pub mod port;
pub mod raft;
pub mod recovery;
pub mod scavenge;
pub mod schemas;
pub mod security;
pub mod serve;
pub mod service;
pub mod shutdown;
pub mod supervise;
