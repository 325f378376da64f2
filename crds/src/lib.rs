//! The Kubernetes API types of Reckon (`reckon.dev/v1alpha1`), their validation rules, and the
//! `CustomResourceDefinition`s generated from them.
//!
//! The operator and the command line use these types. This crate depends on neither of them, nor on the node.

mod access;
mod archive;
mod backup;
mod definitions;
mod duration;
mod event_store;
mod monitoring;
pub mod pods;
mod read_replicas;
mod remediation;
mod retention;
mod schema;
mod security;
mod standby;
mod status;
mod storage;
mod subscription;

pub use access::{
    IDENTITY_FOLDER, IdentityToken, ImagePullSecret, ServiceAccountMetadata, TrustedCertificates,
};
pub use archive::{ARCHIVES_FOLDER, ArchiveSpec};
pub use backup::{
    BACKUPS_FOLDER, BackupFailure, BackupMade, BackupRunning, BackupSpec, BackupStatus,
    ContinuousBackup, ContinuousBackupStatus, Keep, RESTORE_FOLDER, RestoreFrom, RestoredPoint,
    credentials,
};
pub use definitions::{
    EncryptionRule, EncryptionSpec, Enforcement, LinkSpec, SchemaSpec, SchemaVersion, UpcastStep,
};
pub use duration::parse as parse_duration;
pub use event_store::{
    AntiAffinity, EventStore, EventStoreSpec, NAME_LENGTH_MAX, NetworkAccess, PodMetadata,
    Protocols, REPLICAS_DEFAULT, Resources, Scheduling, Services, Updates,
};
pub use monitoring::{MonitoringSpec, OtlpProtocol, OtlpSpec};
pub use read_replicas::{ReadReplicas, ReadReplicasStatus};
pub use remediation::{
    Holding, Progress, QUORUM_LOSS_GRACE_DEFAULT, Remediation, RemediationKind, RemediationRecord,
    RemediationSpec,
};
pub use retention::{HeldEvent, RetentionRule, RetentionSpec, RetentionStatus, RetentionWindow};
pub use security::{
    AccessMode, AccessSpec, Grant, Grantee, IssuerRef, MemberTls, OidcGrantee, OidcProvider,
    PlainText, SecurityStatus, TlsSpec, UnspecifiedSecurity,
};
pub use standby::{StandbySpec, StandbyStatus};
pub use status::{
    Consistency, EventStoreStatus, InitialisationIntent, MemberRole, MemberStatus, Operation,
    OperationKind, StorageStatus, condition,
};
pub use storage::{
    AutoGrow, GROWTH_STEP_DEFAULT, ReclaimPolicy, Storage, THRESHOLD_PERCENT_DEFAULT,
};
pub use subscription::{
    ConfigMapKeyRef, DeletionPolicy, EventPattern, EventPayload, HeaderFrom, Partition,
    PayloadCondition, PayloadOperator, Postgres, RetryBackoff, SUBSCRIPTION_NAME_LENGTH_MAX,
    SecretKeyRef, Selector, ServiceRef, Sink, SinkMode, StartFrom, StoreRef, Strategy,
    Subscription, SubscriptionCheckpoint, SubscriptionMode, SubscriptionSpec, SubscriptionStatus,
    Tags, UrlScheme,
};

/// The API group of every Reckon resource.
pub const GROUP: &str = "reckon.dev";

/// The API version of every resource in this crate.
pub const VERSION: &str = "v1alpha1";
