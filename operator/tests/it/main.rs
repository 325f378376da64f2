//! Runs the operator against a simulated API server and simulated nodes.

mod lease;
mod reconcile;
mod subscriptions;
mod support;
