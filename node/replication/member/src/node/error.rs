//! Errors of requests to a node.

use std::fmt::Display;

use reckon_engine::storage::{Identity, Standby};

/// Why a node refuses a request, or cannot execute it.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The node has no identity.
    #[error("this node belongs to no store: initialise it, or make it join one")]
    NotInitialised,
    /// The request needs an empty volume, or is for another member.
    #[error(
        "this node is already member {node_id} of the store {cluster_id}; only a node with an empty volume can join \
         another store"
    )]
    AlreadyInitialised { node_id: u64, cluster_id: String },
    #[error(
        "this node is a standby of the store {from_cluster_id}, and serves no clients until it is promoted"
    )]
    Standby { from_cluster_id: String },
    /// The request would discard the files or the promotion of a standby.
    #[error(
        "this node is a standby of the store {from_cluster_id}, and can only found or join the store {cluster_id} by a \
         promotion; use a node with an empty volume"
    )]
    NotEmpty { from_cluster_id: String, cluster_id: String },
    #[error("this node is no standby")]
    NoStandby,
    #[error("this node cannot be promoted, and nothing has changed: {0}")]
    NotPromotable(String),
    #[error("the request is for volume {asked}, but this node runs on volume {own}")]
    WrongVolume { asked: String, own: String },
    #[error("cluster_id must not be empty")]
    EmptyClusterId,
    #[error("this member is fenced, and excluded from its store: {reason}")]
    Fenced { nonce: String, reason: String },
    #[error("raft cannot be initialised: {0}")]
    Raft(String),
    /// The disk returned an error, or the member could not start.
    #[error("this node cannot {what}: {why}")]
    Failed { what: &'static str, why: String },
}

impl NodeError {
    /// The refusal of a node that belongs to a store already.
    pub fn already_initialised(own: &Identity) -> Self {
        Self::AlreadyInitialised { node_id: own.node_id, cluster_id: own.cluster_id.clone() }
    }

    pub(crate) fn not_empty(Standby { from_cluster_id, cluster_id, .. }: Standby) -> Self {
        Self::NotEmpty { from_cluster_id, cluster_id }
    }

    /// Logs an error, and returns it with the action that failed.
    pub(crate) fn failed<E: Display>(what: &'static str) -> impl FnOnce(E) -> Self {
        move |error| {
            tracing::error!(%error, what, "a request to this node failed");
            Self::Failed { what, why: error.to_string() }
        }
    }
}
