//! The controller of `Subscription`: it registers subscriptions in their stores as specified, and runs the sinks that
//! deliver events.
//!
//! It has the same four steps as the controller of stores, in files of the same names. [`definition`] converts a
//! resource to the store's protocol and compares definitions. This module calls stores through their public service,
//! and does not depend on how the operator manages them.

pub mod act;
pub mod controller;
pub mod definition;
pub mod observe;
pub(crate) mod outline;
pub mod plan;
pub mod report;
mod secrets;
pub mod service;
pub mod sink;
mod sink_failure;
mod store_changes;
mod stores;
pub(crate) mod watched;
