//! Errors of creating, verifying, removing and restoring backups.
//!
//! The feature level of a store determines which commands its log may contain.

use std::error::Error;
use std::io;

use reckon_engine::encryption::KeyUnavailable;
use reckon_engine::engine::{FeatureLevel, ReadError};
use reckon_engine::storage::{CorruptCheckpoint, StoreError};

use crate::promotion::Promotion;

/// Why a backup job failed. The state of the store is unchanged, and the existing backups are intact.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The URL of the repository is invalid.
    #[error("invalid backup URL: {0}")]
    Url(String),
    /// The object store returned an error, or could not be reached.
    #[error("{what}: {why}")]
    Repository {
        /// The operation that failed.
        what: String,
        /// The error of the object store, without secrets.
        why: String,
    },
    /// The backup does not exist, or no backup matches the requested point.
    #[error("{0}")]
    NotFound(String),
    /// The selected point may lack requested events or revocations.
    #[error(
        "id:{id} is not restored: {}; select another point, or set accept_incomplete",
        notices.join("; ")
    )]
    Incomplete {
        /// The point.
        id: String,
        /// How it differs from the requested state.
        notices: Vec<String>,
    },
    /// The repository has backups of several stores, and the request does not name one.
    #[error("the repository has backups of several stores ({}): name the cluster id of one of them", .0.join(", "))]
    Ambiguous(Vec<String>),
    /// A restored store must not have the id of an earlier store. Members of that store may still run, and the backups
    /// of both would be in one folder.
    #[error(
        "a store with the id {0} has backups at this location: a restored store needs another id"
    )]
    SameStore(String),
    /// The data in the repository differs from the data that was written.
    #[error("{object} is damaged: {what}")]
    Damaged {
        /// The object.
        object: String,
        /// The kind of damage.
        what: String,
    },
    /// The folder for the backups of this store belongs to another store.
    #[error("{folder} belongs to the store {owner}, not to {own}")]
    Foreign {
        /// The folder in the repository.
        folder: String,
        /// The store whose backups are in the folder.
        owner: String,
        /// The store that the job is for.
        own: String,
    },
    /// The folder belongs to the original of this store, or to another store with its cluster id.
    #[error(
        "{folder} {what}; use another location, or `reckon backup take-over` if this store has replaced that one"
    )]
    OtherHistory {
        /// The folder in the repository.
        folder: String,
        /// What is wrong with it.
        what: String,
    },
    /// No increment leads from the point of a standby to the state of its source.
    #[error("the source has changes that the location lacks until its next backup is complete")]
    AwaitsBackup,
    /// The location has the promotion of another standby, or of another node of this one.
    #[error("{}", describe_promotion(.promotion, *.is_same_standby, .file))]
    Promoted {
        /// That promotion.
        promotion: Box<Promotion>,
        /// Whether both nodes would found a store with the same id.
        is_same_standby: bool,
        /// The path of the promotion.
        file: String,
    },
    /// A promotion has replaced the store, and its backups were deleted afterwards.
    #[error(
        "the store {successor} has replaced the store {store}, whose backups at this location are deleted"
    )]
    Tidied {
        /// The cluster id of the replaced store.
        store: String,
        /// That of the new one.
        successor: String,
    },
    /// A take-over would make erased data readable again, also in new backups.
    #[error(
        "this store can still read keys that are erased at the location ({count} in all): {names:?}; \
         erase each with `reckon erase --key`, then repeat the take-over, which completes these erasures"
    )]
    LostErasures {
        /// The number of the keys.
        count: usize,
        /// The first of their names.
        names: Vec<String>,
    },
    /// The keys of this node's store cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// Another job holds the lock on these backups, or held it shortly before.
    #[error("another {0} is running for these backups")]
    Busy(String),
    /// Another node has taken over the lock, because this process did not renew it in time.
    #[error("another node has taken over the lock on the backups, and the job was not finished")]
    LockLost,
    /// A sealed file of this node is damaged. It will be fetched from another member.
    #[error(
        "{file} is damaged on this node and was not backed up; it will be fetched from another member, if the store has one"
    )]
    OwnFile {
        /// The file.
        file: String,
    },
    /// The store has no checkpoint.
    #[error("the store has no data to back up yet")]
    Empty,
    /// The backup has a feature level that this version does not support.
    #[error(
        "{object} needs feature level {needed}, and this version supports at most {known}: \
         restore it with a newer version"
    )]
    Level {
        /// The object.
        object: String,
        /// The feature level of the backup.
        needed: FeatureLevel,
        /// The highest feature level that this version supports.
        known: FeatureLevel,
    },
    /// The backup has a format version that this version does not support.
    #[error(
        "{object} has format version {found}, must be {known}: restore it with a newer version"
    )]
    Version {
        /// The object.
        object: String,
        /// The format version of the object.
        found: u32,
        /// The supported format version.
        known: u32,
    },
    /// This node lacks a master key of the backup.
    #[error(
        "the backup has encrypted streams, but {0}; if it is lost, a restore with accept_incomplete gives the plain streams"
    )]
    MasterKey(KeyUnavailable),
    /// The volume has too little free space.
    #[error("the backup needs {needed} bytes, and the volume has {available} free bytes")]
    NoSpace {
        /// Bytes of the missing files, and the reserve.
        needed: u64,
        /// Free bytes of the volume.
        available: u64,
    },
    /// An operation of this node's store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The caller has cancelled the job, or the node is stopping.
    #[error("the job was cancelled")]
    Cancelled,
    /// The thread or the runtime of the job could not be created.
    #[error("the job cannot be started: {0}")]
    Start(io::Error),
}

impl BackupError {
    /// Whether the same request may succeed later.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Repository { .. }
            | Self::Busy(_)
            | Self::AwaitsBackup
            | Self::LockLost
            | Self::OwnFile { .. }
            | Self::Read(_)
            | Self::Empty
            | Self::MasterKey(_)
            | Self::NoSpace { .. }
            | Self::Cancelled
            | Self::Start(_) => true,
            Self::Store(error) => error.retryable(),
            Self::Url(_)
            | Self::Tidied { .. }
            | Self::NotFound(_)
            | Self::Incomplete { .. }
            | Self::Ambiguous(_)
            | Self::SameStore(_)
            | Self::Damaged { .. }
            | Self::Foreign { .. }
            | Self::OtherHistory { .. }
            | Self::Promoted { .. }
            | Self::LostErasures { .. }
            | Self::Level { .. }
            | Self::Version { .. } => false,
        }
    }

    /// Whether the object store has refused the request, for lack of a right or because the object is in cold storage.
    /// Its library has no kind of error for most of these.
    pub(super) fn is_refusal(&self) -> bool {
        self.lacks_right() || self.has_cause("409 Conflict")
    }

    /// Whether the request fails until a person corrects the URL or the rights.
    pub fn is_misconfiguration(&self) -> bool {
        self.lacks_right() || self.has_cause("NoSuchBucket")
    }

    pub(crate) fn lacks_right(&self) -> bool {
        self.has_cause("403 Forbidden") || self.has_cause("Permission denied")
    }

    fn has_cause(&self, text: &str) -> bool {
        matches!(self, Self::Repository { why, .. } if why.contains(text))
    }

    pub(super) fn damaged(object: &str, what: impl Into<String>) -> Self {
        Self::Damaged { object: object.to_owned(), what: what.into() }
    }

    pub(super) fn not_removed(path: &object_store::path::Path) -> Self {
        let why = "it still exists after its deletion".to_owned();
        Self::Repository { what: format!("{path} cannot be removed"), why }
    }

    pub(super) fn checkpoint(object: &str) -> impl FnOnce(CorruptCheckpoint) -> Self {
        move |error| Self::damaged(object, error.to_string())
    }

    /// Wraps an error of the object store. It removes URL queries from the message, since they can contain
    /// signatures.
    pub(super) fn repository(what: impl Into<String>) -> impl FnOnce(object_store::Error) -> Self {
        move |error| Self::Repository {
            what: what.into(),
            why: without_queries(&full_message(&error)),
        }
    }
}

fn describe_promotion(promotion: &Promotion, is_same_standby: bool, file: &str) -> String {
    let Promotion { cluster_id, node_name, .. } = promotion;
    if is_same_standby {
        format!(
            "the node {node_name} of this standby was promoted: add this node to its store. If that node is lost and \
             has served no client, delete {file}"
        )
    } else {
        format!(
            "another standby was promoted, and the store {cluster_id} replaces the source: follow that store with an \
             empty volume"
        )
    }
}

/// The message of an error and its causes. Causes that the message already contains are not repeated.
pub(super) fn full_message(error: &dyn Error) -> String {
    let mut said = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let deeper = error.to_string();
        if !said.contains(&deeper) {
            said.push_str(": ");
            said.push_str(&deeper);
        }
        cause = error.source();
    }
    said
}

/// Removes the query of each URL in the text. Signed requests have their signature there.
fn without_queries(text: &str) -> String {
    let words = text.split_inclusive(|c: char| c.is_whitespace() || matches!(c, '"' | ')' | '>'));
    let mut cut = String::with_capacity(text.len());
    for word in words {
        match word.split_once('?') {
            Some((before, after)) if word.contains("://") => {
                cut.push_str(before);
                let end = |c: char| c.is_whitespace() || matches!(c, '"' | ')' | '>');
                cut.extend(after.chars().last().filter(|last| end(*last)));
            }
            _ => cut.push_str(word),
        }
    }
    cut
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An error whose message does not contain its cause.
    #[derive(Debug, thiserror::Error)]
    #[error("unclear")]
    struct Unclear(#[source] object_store::Error);

    #[test]
    fn error_message_contains_each_cause_once() {
        let cause = io::Error::other("no certificates");
        let built = object_store::Error::Generic { store: "HTTP client", source: cause.into() };
        assert_eq!(full_message(&built), "Generic HTTP client error: no certificates");
        let unclear = Unclear(built);
        assert_eq!(full_message(&unclear), "unclear: Generic HTTP client error: no certificates");
    }

    #[test]
    fn error_message_has_no_request_signature() {
        let said =
            "error sending request for url (https://a.example/c/x?sv=1&sig=SECRET) at (why?)";
        let shown = without_queries(said);
        assert_eq!(shown, "error sending request for url (https://a.example/c/x) at (why?)");
    }
}
