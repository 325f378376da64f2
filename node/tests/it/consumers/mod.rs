//! Tests subscriptions and their consumers against real nodes.

mod definitions;
mod failover;
mod parking;
mod peek;
mod versions;
mod working;
