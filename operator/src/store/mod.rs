//! The reconcile of an `EventStore`, one step in each module: [`observe`] reads Kubernetes and the nodes, [`plan`] decides
//! without side effects, [`act`] carries out the actions, and [`report`] writes the status.

pub mod act;
mod backups;
pub(crate) mod context;
pub mod controller;
mod definitions;
pub mod observe;
pub mod plan;
pub mod report;
pub mod resources;
pub(crate) mod security;
mod turns;
