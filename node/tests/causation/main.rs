//! Tests `reckon.v1.Causation` through gRPC against real processes: each call and its refusals, also on followers.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../processes/mod.rs"]
mod processes;

mod calls;
mod graph;
mod refusals;
mod spelling;
