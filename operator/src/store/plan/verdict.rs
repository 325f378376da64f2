//! The state of a store, as the reasons and messages of its conditions.

/// The reasons of the conditions, and of the events that go with them.
pub mod reason {
    /// The store matches its specification.
    pub const READY: &str = "AllMembersReady";
    /// The objects are being created.
    pub const CREATING: &str = "Creating";
    /// The first member is being initialised.
    pub const INITIALISING: &str = "Initialising";
    /// The first member is being restored from a backup.
    pub const RESTORING: &str = "Restoring";
    /// The backup in `spec.restoreFrom` cannot be restored.
    pub const RESTORE_FAILED: &str = "RestoreFailed";
    /// The store uses earlier volumes instead of the backup in `spec.restoreFrom`.
    pub const RESTORE_SKIPPED: &str = "RestoreSkipped";
    /// The pods of a standby have the newest point of its source.
    pub const STANDBY: &str = "Standby";
    /// A pod of a standby does not advance, or cannot be promoted.
    pub const STANDBY_FAILS: &str = "StandbyFails";
    /// A pod of a standby has not had the newest point for a minute.
    pub const STANDBY_LAGS: &str = "StandbyLags";
    /// The source of a standby has not written to its location for minutes.
    pub const SOURCE_SILENT: &str = "SourceSilent";
    /// A standby waits for its source to close.
    pub const PROMOTING: &str = "Promoting";
    /// The source does not close, so a person must approve the loss of its last events.
    pub const LOSS_NOT_APPROVED: &str = "LossNotApproved";
    /// A standby has replaced the store, which is closed.
    pub const REPLACED: &str = "Replaced";
    /// The volumes of an earlier store of this name are being adopted.
    pub const ADOPTING: &str = "AdoptingVolumes";
    /// Pods have not started yet.
    pub const WAITING_FOR_PODS: &str = "WaitingForPods";
    /// Voters are being added.
    pub const SCALING_UP: &str = "ScalingUp";
    /// Voters are being removed.
    pub const SCALING_DOWN: &str = "ScalingDown";
    /// The next scaling step would lose the quorum, so it waits.
    pub const SCALE_REFUSED: &str = "ScaleRefused";
    /// A member that lost its volume is being replaced.
    pub const REPLACING_MEMBER: &str = "ReplacingMember";
    /// Pods are being replaced by pods of the newest template.
    pub const ROLLING_UPDATE: &str = "RollingUpdate";
    /// A pod of the newest template does not start, so no other pod is replaced.
    pub const ROLLOUT_PAUSED: &str = "RolloutPaused";
    /// A pod is kept, because its replacement would be refused or could do less.
    pub const REPLACEMENT_REFUSED: &str = "ReplacementRefused";
    /// The members move to volumes of another class or a smaller size.
    pub const MOVING_VOLUMES: &str = "MovingVolumes";
    /// The data does not fit into the specified size.
    pub const DATA_SET_ASIDE: &str = "DataSetAside";
    pub const VOLUME_TOO_SMALL: &str = "VolumeTooSmall";
    /// Some members are not ready.
    pub const MEMBERS_UNREADY: &str = "MembersUnready";
    /// There is no leader.
    pub const NO_QUORUM: &str = "NoQuorum";
    /// All volumes of the store are empty.
    pub const VOLUMES_LOST: &str = "VolumesLost";
    /// The claims of a new standby belong to an earlier store.
    pub const VOLUMES_NOT_EMPTY: &str = "VolumesNotEmpty";
    /// Volumes of different stores are mounted.
    pub const SEVERAL_STORES: &str = "SeveralClusterIDs";
    /// Members have different histories. The operator changes no member until a person has resolved this.
    pub const SPLIT_BRAIN: &str = "SplitBrain";
    /// Members whose history differs from the store's are fenced, or join as new members.
    pub const REMEDIATING: &str = "Remediating";
    /// The next step may lose events, so a person must approve the remediation plan.
    pub const APPROVAL_NEEDED: &str = "ApprovalNeeded";
    /// The version in `spec.image` must not follow the version that runs.
    pub const VERSION_REFUSED: &str = "VersionRefused";
    /// An object that does not belong to the store has a name that the store needs.
    pub const NAME_TAKEN: &str = "NameTaken";
    /// The namespace of the store is being deleted, so its objects cannot be created.
    pub const NAMESPACE_DELETING: &str = "NamespaceDeleting";
    /// The API server or a node refused an action.
    pub const RECONCILE_FAILED: &str = "ReconcileFailed";
    /// All specified read replicas serve reads. This reason and the next two belong to `ReadReplicasReady`.
    pub const REPLICAS_READY: &str = "AllReadReplicasReady";
    /// Some read replicas are absent, outdated or behind.
    pub const REPLICAS_UNREADY: &str = "ReadReplicasUnready";
    /// The store cannot have read replicas now.
    pub const REPLICAS_WAITING: &str = "WaitingForStore";
    /// The feature level is the newest that the members support. This reason and the next four belong to
    /// `FeatureLevelRaised`.
    pub const NEWEST_LEVEL: &str = "NewestFeatureLevel";
    /// The feature level is being raised.
    pub const RAISING_LEVEL: &str = "RaisingFeatureLevel";
    /// The specification keeps the feature level as it is.
    pub const LEVEL_HELD: &str = "FeatureLevelHeld";
    /// A member runs a version that does not support the next feature level.
    pub const MEMBER_OUTDATED: &str = "MemberOutdated";
    /// Other changes must complete before the feature level is raised.
    pub const LEVEL_DELAYED: &str = "FeatureLevelDelayed";
    /// All volumes have the specified size and enough free space. Only for `StorageReady`.
    pub const VOLUMES_AS_WANTED: &str = "VolumesAsWanted";
    /// A claim has no volume yet. Only for `StorageReady`.
    pub const VOLUMES_PENDING: &str = "VolumesPending";
    /// A claim has no volume, and its storage class does not exist.
    pub const CLASS_MISSING: &str = "StorageClassMissing";
    /// A claim has neither a volume nor a storage class.
    pub const NO_DEFAULT_CLASS: &str = "NoDefaultStorageClass";
    /// A claim has had no volume for minutes.
    pub const NOT_PROVISIONED: &str = "VolumeNotProvisioned";
    /// Volumes are growing.
    pub const VOLUMES_RESIZING: &str = "VolumesResizing";
    /// Volumes have grown; their file systems grow when their pods restart.
    pub const FILE_SYSTEM_RESIZE_PENDING: &str = "FileSystemResizePending";
    /// Volumes must grow, but their storage class does not allow it.
    pub const EXPANSION_FORBIDDEN: &str = "ExpansionForbidden";
    /// A volume cannot get the specified size.
    pub const RESIZE_FAILED: &str = "ResizeFailed";
    /// A volume is too full again soon after automatic growth. Only for `StorageReady`.
    pub const GROWTH_DELAYED: &str = "GrowthDelayed";
    /// A volume is too full, and automatic growth has reached its limit. Only for `StorageReady`.
    pub const GROWTH_LIMIT_REACHED: &str = "GrowthLimitReached";
    /// The newest backup is as recent as the schedule requires. This reason and the next ten belong to `BackedUp`.
    pub const BACKED_UP: &str = "RecentBackup";
    /// The backup for `spec.backup.request` is not complete.
    pub const BACKUP_REQUESTED: &str = "BackupRequested";
    /// There is no backup yet.
    pub const NO_BACKUP_YET: &str = "NoBackupYet";
    /// The Secret with the credentials of backups does not exist.
    pub const CREDENTIALS_MISSING: &str = "CredentialsMissing";
    /// The claim for backups does not exist.
    pub const BACKUP_VOLUME_MISSING: &str = "BackupVolumeMissing";
    /// The last backup attempt failed.
    pub const BACKUP_FAILED: &str = "BackupFailed";
    /// A backup is overdue: no node could make it.
    pub const BACKUP_OVERDUE: &str = "BackupOverdue";
    /// The continuous backup lacks changes that are older than twelve intervals.
    pub const CONTINUOUS_BACKUP_LAGS: &str = "ContinuousBackupLags";
    /// The continuous backup has no point yet.
    pub const CONTINUOUS_BACKUP_PENDING: &str = "ContinuousBackupPending";
    /// The backup schedule is invalid.
    pub const SCHEDULE_INVALID: &str = "ScheduleInvalid";
    /// The specification suspends backups.
    pub const BACKUPS_SUSPENDED: &str = "BackupsSuspended";
    /// The store applies the specified retention rules. This reason and the next four belong to `RetentionApplied`.
    pub const RETENTION_APPLIED: &str = "RetentionRulesApplied";
    /// The store does not have the specified retention rules yet.
    pub const RETENTION_CHANGING: &str = "RetentionRulesChanging";
    /// The retention rules wait for a feature level, archives, definitions or subscriptions.
    pub const RETENTION_DELAYED: &str = "RetentionRulesDelayed";
    /// The leader could not apply the retention rules.
    pub const RETENTION_FAILED: &str = "RetentionRulesFailed";
    /// A subscription without progress holds back events that the retention rules would remove.
    pub const RETENTION_HELD_BACK: &str = "EventsHeldBack";
    /// All pods have the archive URL. This reason and the next two belong to `ArchiveConfigured`.
    pub const ARCHIVE_CONFIGURED: &str = "ArchiveURLSet";
    /// The feature level is too low for archives, or a pod lacks their URL.
    pub const ARCHIVE_DELAYED: &str = "ArchiveDelayed";
    /// The Secret or the claim for archives does not exist.
    pub const ARCHIVE_OBJECT_MISSING: &str = "ArchiveObjectMissing";
    /// The store has the specified definitions. This reason and the next five belong to `DefinitionsApplied`.
    pub const DEFINITIONS_APPLIED: &str = "DefinitionsAsSpecified";
    /// Encryption rules, schemas or links are being changed.
    pub const DEFINITIONS_CHANGING: &str = "DefinitionsChanging";
    /// The feature level is too low for definitions.
    pub const DEFINITIONS_DELAYED: &str = "DefinitionsDelayed";
    /// The leader did not report its definitions.
    pub const DEFINITIONS_UNKNOWN: &str = "DefinitionsUnknown";
    /// A definition is invalid, or exists with other contents.
    pub const DEFINITIONS_REFUSED: &str = "DefinitionsRefused";
    /// The Secret with the master keys does not exist.
    pub const MASTER_KEY_MISSING: &str = "MasterKeyMissing";
    /// No specified link has failed. This reason and the next two belong to `LinksRunning`.
    pub const NO_LINK_FAILED: &str = "NoLinkFailed";
    /// A specified link makes no progress.
    pub const LINK_FAILED: &str = "LinkFailed";
    /// The leader did not report its links.
    pub const LINKS_UNKNOWN: &str = "LinksUnknown";
    /// No node has found damage recently. This reason and the next three belong to `FilesIntact`.
    pub const NO_DAMAGE_FOUND: &str = "NoDamageFound";
    /// A node has repaired damaged files within the last day.
    pub const FILES_REPAIRED: &str = "FilesRepaired";
    /// A node has damaged files that are not repaired yet.
    pub const FILES_DAMAGED: &str = "FilesDamaged";
    /// A node has not read all its files within its interval.
    pub const SCRUB_OVERDUE: &str = "ScrubOverdue";
    /// The store is hibernated: it has no pods.
    pub const HIBERNATED: &str = "Hibernated";
    /// The pods of a store that hibernates are stopping.
    pub const HIBERNATING: &str = "Hibernating";
    /// The store was deleted, but its specification protects it.
    pub const DELETION_PROTECTED: &str = "DeletionProtected";
    /// The specification pauses all changes.
    pub const PAUSED: &str = "Paused";
    /// The store is being deleted.
    pub const DELETING: &str = "Deleting";
    /// An operation has exceeded its deadline.
    pub const DEADLINE_EXCEEDED: &str = "DeadlineExceeded";
}

/// The state of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub outcome: Outcome,
    /// One of [`reason`].
    pub reason: &'static str,
    /// The message for users.
    pub message: String,
    /// Whether a leader with a quorum exists; `None` before the store exists, or if no member was asked.
    pub quorum: Option<bool>,
}

/// Whether a store matches its specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It matches.
    Settled,
    /// The operator works on it, or waits.
    Working,
    /// A person must act.
    Stalled,
    /// The specification pauses all changes.
    Paused,
}

/// The state of one aspect of a store, for a separate condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The status of the condition; `None`: unknown.
    pub status: Option<bool>,
    /// One of [`reason`].
    pub reason: &'static str,
    /// The message for users.
    pub message: String,
}

impl Verdict {
    pub(super) fn settled(message: impl Into<String>) -> Self {
        Self::as_wanted(reason::READY, message)
    }

    pub(super) fn as_wanted(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Settled, reason, message)
    }

    pub(super) fn working(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Working, reason, message)
    }

    pub(super) fn stalled(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Stalled, reason, message)
    }

    pub(super) fn paused() -> Self {
        Self::new(
            Outcome::Paused,
            reason::PAUSED,
            "spec.paused is set: the operator changes nothing but the signing keys of tokens.",
        )
    }

    pub(super) fn with_quorum(mut self, quorum: bool) -> Self {
        self.quorum = Some(quorum);
        self
    }

    /// The verdict after the objects were changed: a settled verdict described the state before the change.
    #[must_use]
    pub fn of_changed_objects(self) -> Self {
        match self.outcome {
            Outcome::Settled => Self {
                quorum: self.quorum,
                ..Self::working(reason::ROLLING_UPDATE, "The objects were changed.")
            },
            _ => self,
        }
    }

    fn new(outcome: Outcome, reason: &'static str, message: impl Into<String>) -> Self {
        Self { outcome, reason, message: message.into(), quorum: None }
    }
}
