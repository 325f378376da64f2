//! Tests TLS, rights and tokens on stores of real processes.

#![allow(clippy::unwrap_used, reason = "a failure is a failed test")]

mod consumer;
#[path = "../processes/mod.rs"]
mod processes;
mod rights;
mod store;
mod tls;
mod tokens;
