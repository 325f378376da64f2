//! The test harness of Reckon: starts a real Kubernetes cluster, runs workloads against stores in it, and checks the
//! results. `cargo demo` uses it too.
//!
//! Without the feature `kubernetes` it only starts stores on loopback, and builds images and releases.

#[cfg(feature = "kubernetes")]
pub mod application;
pub mod cache;
#[cfg(feature = "kubernetes")]
pub mod cluster;
pub mod command;
pub mod demo;
mod go_module;
pub mod images;
#[cfg(feature = "kubernetes")]
pub mod kubernetes;
pub mod logging;
#[cfg(feature = "kubernetes")]
pub mod login;
pub mod loopback;
pub mod manual;
mod master_key;
pub mod monitoring;
#[cfg(feature = "kubernetes")]
pub mod neighbour;
pub mod oci;
pub mod processes;
pub mod processors;
pub mod progress;
pub mod release;
pub mod report;
pub mod schedule;
pub mod wait;
pub mod workload;
