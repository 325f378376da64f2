//! Computations over the data of events: validation and upcasts by schemas, aggregations, and graphs of causes.
//!
//! This crate does not depend on Raft or on gRPC services.

pub mod aggregate;
pub mod causation;
pub mod schemas;
