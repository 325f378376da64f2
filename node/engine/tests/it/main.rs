//! Tests the engine through its public interface.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod engine_model;
mod filtered_reads;
