//! Converts the errors of other crates to gRPC statuses.

use reckon_api::Reason;
use reckon_delivery::emitter::{EmitterError, Interrupted};
use reckon_delivery::emitters::NoEmitter;
use reckon_delivery::health::HealthError;
use reckon_member::formation::{ActivateError, JoinError};
use reckon_member::keys::KeyError;
use reckon_member::node::NodeError;
use reckon_member::recovery::FencingError;
use reckon_raft::network::InvalidAddress;
use reckon_raft::wire::InvalidMessage;
use reckon_retention::archive::ArchiveError;
use reckon_retention::scavenge::ScavengeError;
use reckon_retention::scavenge::needs::NeedsError;
use tonic::Status;

use crate::consistency::no_leader;
use crate::not_decided;
use crate::wire::{
    outcome_mismatch, read_failed, refusal_status, subscription_not_found, subscriptions_changed,
};

/// An error of another crate that a client can receive. `From` is not possible, because neither type is of this crate.
pub trait IntoStatus {
    fn into_status(self) -> Status;
}

/// Converts the error of a result with [`IntoStatus`].
pub trait OrStatus<T> {
    fn or_status(self) -> Result<T, Status>;
}

impl<T, E: IntoStatus> OrStatus<T> for Result<T, E> {
    fn or_status(self) -> Result<T, Status> {
        self.map_err(IntoStatus::into_status)
    }
}

impl IntoStatus for InvalidAddress {
    fn into_status(self) -> Status {
        Status::invalid_argument(self.to_string())
    }
}

impl IntoStatus for InvalidMessage {
    fn into_status(self) -> Status {
        Status::invalid_argument(self.to_string())
    }
}

impl IntoStatus for NoEmitter {
    fn into_status(self) -> Status {
        match self {
            Self::LeaderChanged => Reason::NotLeader.plain(self.to_string()),
            Self::NotFound(name) => subscription_not_found(&name),
            Self::Failed(error) => emitter_failed(&error),
        }
    }
}

impl IntoStatus for Interrupted {
    fn into_status(self) -> Status {
        match self {
            Self::LeaderChanged | Self::GroupUpdated => Reason::NotLeader.plain(self.to_string()),
            Self::Deleted(name) => subscription_not_found(&name),
            Self::BufferFull => Reason::SubscriptionBufferFull.plain(self.to_string()),
            Self::Failed(error) => emitter_failed(&error),
        }
    }
}

fn emitter_failed(error: &EmitterError) -> Status {
    match error {
        EmitterError::Read(error) => read_failed(error),
        EmitterError::Definition(error) => Reason::Internal.plain(error.to_string()),
    }
}

impl IntoStatus for HealthError {
    fn into_status(self) -> Status {
        match self {
            Self::Read(error) => read_failed(error),
            Self::Definition(error) => Reason::Internal.plain(error.to_string()),
        }
    }
}

impl IntoStatus for ScavengeError {
    fn into_status(self) -> Status {
        match self {
            Self::Read(error) | Self::Needs(NeedsError::Read(error)) => read_failed(error),
            Self::Archive(error) => error.into_status(),
            Self::Propose(error) => not_decided(&error),
            Self::SubscriptionsChanged => subscriptions_changed(),
            Self::Needs(NeedsError::Definition { .. }) | Self::RulesChanged | Self::Outcome => {
                Reason::Internal.plain(self.to_string())
            }
        }
    }
}

impl IntoStatus for NodeError {
    fn into_status(self) -> Status {
        let message = self.to_string();
        match self {
            Self::NotInitialised => Reason::NotInitialised.plain(message),
            Self::NoStandby | Self::NotPromotable(_) => Reason::InvalidArgument.plain(message),
            Self::AlreadyInitialised { node_id, cluster_id } => Reason::AlreadyInitialised
                .status(message, [("node_id", node_id.to_string()), ("cluster_id", cluster_id)]),
            Self::Standby { .. } => Reason::NotActivated.plain(message),
            Self::NotEmpty { .. } => Reason::AlreadyInitialised.plain(message),
            Self::WrongVolume { asked, own } => Reason::WrongVolume.status(
                message,
                [("field", "volume_id".to_owned()), ("value", asked), ("own", own)],
            ),
            Self::EmptyClusterId => {
                Reason::InvalidArgument.status(message, [("field", "cluster_id")])
            }
            Self::Fenced { nonce, .. } => Reason::Fenced.status(message, [("nonce", nonce)]),
            Self::Raft(_) | Self::Failed { .. } => Reason::Internal.plain(message),
        }
    }
}

impl IntoStatus for FencingError {
    fn into_status(self) -> Status {
        let message = self.to_string();
        match self {
            Self::Node(error) => error.into_status(),
            Self::NotFenced => Reason::NotFenced.plain(message),
            Self::WrongNonce { asked, own } => Reason::NotFenced
                .status(message, [("field", "nonce".to_owned()), ("value", asked), ("own", own)]),
            Self::WrongEnd { own, .. } => Reason::MembershipChanged.status(
                message,
                [("field", "last_log_index".to_owned()), ("own", own.index.to_string())],
            ),
            Self::SetAsideNotFound(name) => Reason::SetAsideNotFound
                .status(message, [("field", "name".to_owned()), ("value", name)]),
        }
    }
}

impl IntoStatus for ActivateError {
    fn into_status(self) -> Status {
        match self {
            Self::NoLeader => no_leader(),
            Self::Propose(error) => not_decided(&error),
            Self::Outcome(_) => Reason::Internal.plain(self.to_string()),
        }
    }
}

impl IntoStatus for JoinError {
    fn into_status(self) -> Status {
        match self {
            Self::NoMembers => {
                Reason::InvalidArgument.status(self.to_string(), [("field", "members")])
            }
            Self::Address(error) => error.into_status(),
            Self::NoAnswer(_) => Reason::NoQuorum.plain(self.to_string()),
            // The client gets the refusal of the member unchanged.
            Self::Refused(status) => status,
            Self::Node(error) => error.into_status(),
        }
    }
}

impl IntoStatus for KeyError {
    fn into_status(self) -> Status {
        match self {
            Self::Propose(error) => not_decided(&error),
            Self::Refused(refusal) => refusal_status(&refusal),
            Self::Read(error) => read_failed(error),
            Self::Unavailable(_) | Self::NoCommonMaster(_) => {
                Reason::KeyUnavailable.plain(self.to_string())
            }
            Self::Outcome => outcome_mismatch(),
        }
    }
}

impl IntoStatus for ArchiveError {
    fn into_status(self) -> Status {
        let message = self.to_string();
        match self {
            Self::NotConfigured | Self::NotShared { .. } => {
                Reason::ArchiveNotConfigured.plain(message)
            }
            Self::Damaged { object, .. } => {
                Reason::ArchiveDamaged.status(message, [("object", object)])
            }
            Self::Copy | Self::Replaced => Reason::BackupForeign.plain(message),
            Self::Timeout => Reason::ArchiveFailed.status(message, [("cause", "timeout")]),
            Self::ObjectStore(_)
            | Self::NoLocation
            | Self::Unverified { .. }
            | Self::Compress(_)
            | Self::Superseded => Reason::ArchiveFailed.plain(message),
            Self::Read(error) => read_failed(error),
            Self::Propose(error) => not_decided(&error),
            Self::Outcome => outcome_mismatch(),
        }
    }
}
