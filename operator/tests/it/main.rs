//! Runs the operator against a simulated API server and simulated nodes.

mod fields;
mod lease;
mod reconcile;
mod subscriptions;
mod support;
