//! Converts the errors of other modules to gRPC statuses. No module outside `service` creates a status.

use reckon_api::Reason;
use tonic::Status;

use super::consistency::no_leader;
use super::not_decided;
use super::wire::{
    outcome_mismatch, read_failed, refusal_status, subscription_not_found, subscriptions_changed,
};
use crate::archive::ArchiveError;
use crate::delivery::emitter::{EmitterError, Interrupted};
use crate::delivery::emitters::NoEmitter;
use crate::delivery::health::HealthError;
use crate::formation::{ActivateError, JoinError};
use crate::keys::KeyError;
use crate::node::NodeError;
use crate::raft::network::InvalidAddress;
use crate::raft::wire::InvalidMessage;
use crate::recovery::FencingError;
use crate::scavenge::ScavengeError;
use crate::scavenge::needs::NeedsError;

impl From<InvalidAddress> for Status {
    fn from(error: InvalidAddress) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

impl From<InvalidMessage> for Status {
    fn from(error: InvalidMessage) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

impl From<NoEmitter> for Status {
    fn from(error: NoEmitter) -> Self {
        match error {
            NoEmitter::LeaderChanged => Reason::NotLeader.plain(error.to_string()),
            NoEmitter::NotFound(name) => subscription_not_found(&name),
            NoEmitter::Failed(error) => emitter_failed(&error),
        }
    }
}

impl From<Interrupted> for Status {
    fn from(error: Interrupted) -> Self {
        match error {
            Interrupted::LeaderChanged => Reason::NotLeader.plain(error.to_string()),
            Interrupted::Deleted(name) => subscription_not_found(&name),
            Interrupted::BufferFull => Reason::SubscriptionBufferFull.plain(error.to_string()),
            Interrupted::Failed(error) => emitter_failed(&error),
        }
    }
}

fn emitter_failed(error: &EmitterError) -> Status {
    match error {
        EmitterError::Read(error) => read_failed(error),
        EmitterError::Definition(error) => Reason::Internal.plain(error.to_string()),
    }
}

impl From<HealthError> for Status {
    fn from(error: HealthError) -> Self {
        match error {
            HealthError::Read(error) => read_failed(error),
            HealthError::Definition(error) => Reason::Internal.plain(error.to_string()),
        }
    }
}

impl From<ScavengeError> for Status {
    fn from(error: ScavengeError) -> Self {
        match error {
            ScavengeError::Read(error) | ScavengeError::Needs(NeedsError::Read(error)) => {
                read_failed(error)
            }
            ScavengeError::Archive(error) => error.into(),
            ScavengeError::Propose(error) => not_decided(&error),
            ScavengeError::SubscriptionsChanged => subscriptions_changed(),
            ScavengeError::Needs(NeedsError::Definition { .. })
            | ScavengeError::RulesChanged
            | ScavengeError::Outcome => Reason::Internal.plain(error.to_string()),
        }
    }
}

impl From<NodeError> for Status {
    fn from(error: NodeError) -> Self {
        let message = error.to_string();
        match error {
            NodeError::NotInitialised => Reason::NotInitialised.plain(message),
            NodeError::AlreadyInitialised { node_id, cluster_id } => Reason::AlreadyInitialised
                .status(message, [("node_id", node_id.to_string()), ("cluster_id", cluster_id)]),
            NodeError::WrongVolume { asked, own } => Reason::WrongVolume.status(
                message,
                [("field", "volume_id".to_owned()), ("value", asked), ("own", own)],
            ),
            NodeError::EmptyClusterId => {
                Reason::InvalidArgument.status(message, [("field", "cluster_id")])
            }
            NodeError::Fenced { nonce, .. } => Reason::Fenced.status(message, [("nonce", nonce)]),
            NodeError::Raft(_) | NodeError::Failed { .. } => Reason::Internal.plain(message),
        }
    }
}

impl From<FencingError> for Status {
    fn from(error: FencingError) -> Self {
        let message = error.to_string();
        match error {
            FencingError::Node(error) => error.into(),
            FencingError::NotFenced => Reason::NotFenced.plain(message),
            FencingError::WrongNonce { asked, own } => Reason::NotFenced
                .status(message, [("field", "nonce".to_owned()), ("value", asked), ("own", own)]),
            FencingError::WrongEnd { own, .. } => Reason::MembershipChanged.status(
                message,
                [("field", "last_log_index".to_owned()), ("own", own.index.to_string())],
            ),
            FencingError::SetAsideNotFound(name) => Reason::SetAsideNotFound
                .status(message, [("field", "name".to_owned()), ("value", name)]),
        }
    }
}

impl From<ActivateError> for Status {
    fn from(error: ActivateError) -> Self {
        match error {
            ActivateError::NoLeader => no_leader(),
            ActivateError::Propose(error) => not_decided(&error),
            ActivateError::Outcome(_) => Reason::Internal.plain(error.to_string()),
        }
    }
}

impl From<JoinError> for Status {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::NoMembers => {
                Reason::InvalidArgument.status(error.to_string(), [("field", "members")])
            }
            JoinError::Address(error) => error.into(),
            JoinError::NoAnswer(_) => Reason::NoQuorum.plain(error.to_string()),
            // The client gets the refusal of the member unchanged.
            JoinError::Refused(status) => status,
            JoinError::Node(error) => error.into(),
        }
    }
}

impl From<KeyError> for Status {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Propose(error) => not_decided(&error),
            KeyError::Refused(refusal) => refusal_status(&refusal),
            KeyError::Unavailable(_) | KeyError::NoCommonMaster(_) => {
                Reason::KeyUnavailable.plain(error.to_string())
            }
            KeyError::Outcome => outcome_mismatch(),
        }
    }
}

impl From<ArchiveError> for Status {
    fn from(error: ArchiveError) -> Self {
        let message = error.to_string();
        match error {
            ArchiveError::NotConfigured => Reason::ArchiveNotConfigured.plain(message),
            ArchiveError::Damaged { object, .. } => {
                Reason::ArchiveDamaged.status(message, [("object", object)])
            }
            ArchiveError::ObjectStore(_)
            | ArchiveError::Timeout
            | ArchiveError::Unverified { .. }
            | ArchiveError::Compress(_)
            | ArchiveError::Superseded => Reason::ArchiveFailed.plain(message),
            ArchiveError::Read(error) => read_failed(error),
            ArchiveError::Propose(error) => not_decided(&error),
            ArchiveError::Outcome => outcome_mismatch(),
        }
    }
}
