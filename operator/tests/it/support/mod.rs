//! Simulated parts of a cluster for the reconcile tests.

pub mod api_server;
pub mod backups;
pub mod definitions;
pub mod nodes;
pub mod retention;
pub mod subscriptions;
