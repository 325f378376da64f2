//! The operator of Reckon: it keeps the `EventStore`s and `Subscription`s of a Kubernetes cluster as specified.
//!
//! [`store`] and [`subscription`] have the same four modules, one for each step of a reconcile: `observe`, `plan`, `act`
//! and `report`. The operator depends on the API types and the nodes' protocol, but not on the
//! internals of a node.

mod applier;
pub mod config;
mod definitions;
mod failpoint;
pub mod gateway;
pub mod http;
pub mod lease;
pub mod metrics;
pub mod nodes;
mod ownership;
pub mod reconcile;
pub mod requests;
pub mod run;
mod start_problem;
pub mod store;
pub mod subscription;
pub mod uninstall;
pub mod unreadable;
mod validity;
