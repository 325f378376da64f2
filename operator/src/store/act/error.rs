//! Why an action for a store failed, and whether a person must act.

use reckon_api::Reason;
use reckon_security::authority::AuthorityError;

use crate::ownership;
use crate::reconcile::ActionError;
use crate::store::plan::reason;
use crate::store::{observe, resources};

/// Why an action failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or did not answer.
    #[error("{action}: {source}")]
    Kubernetes { action: &'static str, source: observe::Error },
    /// The namespace of the store is being deleted.
    #[error(
        "{action}: the namespace of this store is being deleted, so the API server accepts no new \
         objects in it"
    )]
    NamespaceDeleted { action: &'static str },
    /// The node refused or did not answer.
    #[error("{action}: {} ({})", source.message(), Reason::of(source).map_or("no reason", Reason::as_str))]
    Node { action: &'static str, source: Box<tonic::Status> },
    /// The pod of the node does not exist or is not running.
    #[error("{action}: the pod does not exist or is not running, so its node cannot be called")]
    NoNode { action: &'static str },
    /// This replica does not hold the lease.
    #[error("this replica of the operator does not hold the lease")]
    NotLeading,
    /// The objects cannot be built from the specification.
    #[error(transparent)]
    Objects(#[from] resources::Error),
    /// A certificate cannot be created.
    #[error(transparent)]
    Certificate(#[from] AuthorityError),
    /// An object with a name that the store needs belongs to another owner.
    #[error(transparent)]
    Foreign(#[from] ownership::Foreign),
}

impl Error {
    /// The reason in the store's conditions.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Foreign(_) => reason::NAME_TAKEN,
            Self::NamespaceDeleted { .. } => reason::NAMESPACE_DELETING,
            _ => reason::RECONCILE_FAILED,
        }
    }
}

impl ActionError for Error {
    fn retryable(&self) -> bool {
        match self {
            Self::Kubernetes {
                source: observe::Error::Kubernetes(kube::Error::Api(status)),
                ..
            } => !status.is_forbidden() && !status.is_invalid(),
            // Kubernetes deletes the store together with its namespace.
            Self::Kubernetes { .. }
            | Self::NamespaceDeleted { .. }
            | Self::NoNode { .. }
            | Self::NotLeading => true,
            // Most refusals depend on the state of the node, which may change.
            Self::Node { source, .. } => {
                let reason = Reason::of(source);
                !matches!(reason, Some(Reason::Fenced | Reason::Damaged | Reason::FeatureLevel))
            }
            Self::Objects(_) | Self::Certificate(_) | Self::Foreign(_) => false,
        }
    }

    fn conflict(&self) -> bool {
        match self {
            Self::Kubernetes {
                source: observe::Error::Kubernetes(kube::Error::Api(status)),
                ..
            } => status.is_conflict() || status.is_not_found(),
            Self::Node { source, .. } => Reason::of(source) == Some(Reason::MembershipChanged),
            Self::NoNode { .. } | Self::NotLeading => true,
            Self::Kubernetes { .. }
            | Self::NamespaceDeleted { .. }
            | Self::Objects(_)
            | Self::Certificate(_)
            | Self::Foreign(_) => false,
        }
    }
}

/// Adds the name of the failed action to an error of the API server.
pub(in crate::store) fn with_action_name<T>(
    action: &'static str,
    outcome: Result<T, observe::Error>,
) -> Result<T, Error> {
    outcome.map_err(|source| {
        if source.of_deleted_namespace() {
            Error::NamespaceDeleted { action }
        } else {
            Error::Kubernetes { action, source }
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deleted_namespace_has_its_own_reason() {
        let refusal = |cause: &str| {
            let status = serde_json::from_value(json!({
                "status": "Failure", "code": 403, "reason": "Forbidden",
                "message": "services \"orders\" is forbidden: unable to create new content",
                "details": { "causes": [{ "reason": cause, "field": "metadata.namespace" }] },
            }));
            let source = kube::Error::Api(status.expect("a status"));
            with_action_name::<()>("Apply", Err(source.into())).expect_err("a refusal")
        };
        let deleted = refusal("NamespaceTerminating");
        assert_eq!(deleted.reason(), reason::NAMESPACE_DELETING);
        assert!(deleted.retryable(), "no person needs to act");
        assert!(deleted.to_string().contains("is being deleted"), "{deleted}");
        assert_eq!(refusal("Another").reason(), reason::RECONCILE_FAILED);
        assert!(refusal("Another").to_string().ends_with("unable to create new content"));
    }
}
