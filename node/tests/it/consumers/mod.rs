//! Tests subscriptions and their consumers against real nodes.

mod definitions;
mod failover;
mod holding;
mod parking;
mod peek;
mod sinks;
mod versions;
mod working;
