//! The planner: computes the next actions from the specification and the observation.
//!
//! It is pure: it does not depend on a Kubernetes client, a clock or randomness, and time is part of the observation.
//! It has no state of its own: each decision follows from the observation, which includes the facts that the status
//! records for good. So after a crash between two actions the operator continues from the next observation.
//!
//! Terms: to latch a fact is to record it in the status for good. A fenced member is excluded from Raft. An epoch is a
//! generation of the store's history. The nonce of a remediation plan identifies it in its approval.

mod answers;
mod archive;
mod backup;
mod continuous_backup;
mod deletion;
mod duty;
mod files;
mod formation;
mod hibernation;
mod level;
mod membership;
mod moves;
mod observed;
mod provisioning;
mod read_replicas;
mod remediation;
mod replacement;
mod restart;
mod retention;
mod roles;
#[cfg(test)]
mod simulation;
mod standby;
#[cfg(test)]
mod tests;
mod verdict;
mod version;
mod volumes;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use reckon_api::v1;
use reckon_crds::{BackupStatus, InitialisationIntent, Keep, Operation, Remediation, RestoreFrom};

pub use answers::Answers;
pub use archive::ArchiveView;
pub use backup::Backups;
pub use duty::{Duty, Failures};
pub use files::{FilesView, assess as assess_files};
pub use moves::leaving::volumes as leaving_volumes;
pub use moves::{give_up_lowered_size, grown_size, record as record_moves};
pub use observed::{
    AutoGrow, BackupWanted, Checked, ClaimView, Desired, DiskView, Ended, Failure, FenceView,
    GrowthStep, Halt, Job, JobKind, LogId, ManagementMode, Member, Membership, NodeView, Observed,
    Obstacle, PodView, Resize, RetentionView, SetView, event_time, ordinal, quorum, whole_seconds,
};
pub use provisioning::{ClaimClass, PendingClaim};
pub use read_replicas::{ReplicaShape, ReplicasPlan, ReplicasView};
pub use remediation::may_have_lost_quorum;
pub use retention::Retention;
pub use roles::Role;
pub use standby::status as standby_status;
pub use verdict::{Finding, Outcome, Verdict, reason};
pub use version::{
    FEATURE_LEVEL_OF_CLOSED_NODES, FEATURE_LEVEL_OF_DATA, FEATURE_LEVEL_OF_INCREMENTS,
    FEATURE_LEVEL_OF_KURRENTDB, FEATURE_LEVEL_OF_LINK_UPDATES, FEATURE_LEVEL_OF_RESTORE_VARIABLES,
    follows_operator, has_nodes_below, image_has_level, image_lacks_level, is_same_image,
    oldest_version,
};
pub use volumes::recent_growths;

/// The next actions, and the state to report.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// The numbers with which the objects are applied; `None`: the objects are not applied.
    pub shape: Option<Shape>,
    /// The actions, in this order. After a failure the rest of its [`Duty`] is skipped, and the next observation gives a
    /// new plan.
    pub actions: Vec<Action>,
    /// The operation in progress, for the status.
    pub operation: Option<Operation>,
    /// The remediation plan, for the status.
    pub remediation: Option<Remediation>,
    /// The state of the store.
    pub verdict: Verdict,
    /// The state of the volumes.
    pub storage: Finding,
    /// Whether the feature level is the newest that all members support, or why it is not.
    pub level: Finding,
    /// The state of the backups; `None` if the specification asks for none.
    pub backup: Option<Backups>,
    /// The state of the retention rules; `None` if the store has none from its specification.
    pub retention: Option<Retention>,
    /// Whether the store can write archives; `None` if the specification has no location for them.
    pub archive: Option<Finding>,
    /// `None` if the store neither has read replicas nor should have any.
    pub read_replicas: Option<ReplicasPlan>,
}

impl Plan {
    /// A plan that changes nothing and reports this verdict.
    fn idle(verdict: Verdict) -> Self {
        Self {
            shape: None,
            actions: Vec::new(),
            operation: None,
            remediation: None,
            verdict,
            storage: volumes::unchecked(),
            level: level::unchecked(),
            backup: None,
            retention: None,
            archive: None,
            read_replicas: None,
        }
    }
}

/// The numbers in the objects that depend on the state of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// Number of pods of the `StatefulSet`.
    pub replicas: i32,
    /// Number of voters that must stay available during an eviction.
    pub available_min: i32,
}

/// One action. It is safe to repeat, and its receiver refuses it if the state it was planned for has changed.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Adds the operator's finalizer, so that the store is not deleted without the operator.
    AddFinalizer,
    /// Records in the status which volume will be initialised.
    RecordIntent(InitialisationIntent),
    /// Initialises the first member.
    Initialise { pod: String, cluster_id: String, volume_id: String },
    /// Starts to restore a backup as the first member.
    Restore { pod: String, cluster_id: String, volume_id: String, from: Box<RestoreFrom> },
    /// Starts to make an empty node a standby.
    Follow { pod: String, cluster_id: String, volume_id: String, from: Box<RestoreFrom> },
    /// Tells a node of a standby to close the source, and to become the first member.
    PromoteStandby { pod: String, volume_id: String, approve_loss: String },
    /// Records the cluster id in the status for good: the store exists.
    Latch { cluster_id: String },
    /// Opens the store to clients.
    Activate { pod: String, cluster_id: String },
    /// Records in the status which operation starts.
    LockOperation(Operation),
    /// Joins a node without identity to the store.
    Join { pod: String, cluster_id: String, volume_id: String, members: Vec<String> },
    /// Adds a joined node as a learner.
    AddLearner { pod: String, node_id: u64, volume_id: String, seen: LogId },
    /// Promotes a learner to voter.
    Promote { name: String, node_id: u64, seen: LogId },
    /// Removes a member.
    Remove { name: String, node_id: u64, seen: LogId },
    /// Transfers leadership to this member.
    TransferLeader { name: String, to_node_id: u64 },
    /// Raises the feature level. Versions that do not support the new level cannot run the store afterwards.
    RaiseFeatureLevel { to: u32 },
    /// Replaces the retention rules of the store.
    SetRetention { rules: v1::Retention },
    /// Records the epoch of the store in the status for good.
    LatchEpoch { epoch: u64 },
    /// Records in the status that a person approved a remediation plan.
    Approve(Remediation),
    /// Fences a member.
    Fence { pod: String, volume_id: String, nonce: String, reason: String, stale_volume: bool },
    /// Continues the store with this fenced member as the sole voter.
    Recover { pod: String, volume_id: String, nonce: String, last_log: LogId },
    /// Moves the data of a fenced member to the folder `aside` on its volume; the node then starts without identity.
    SetAside { pod: String, volume_id: String, nonce: String },
    /// Records the completed remediation plan in the status for good.
    CompleteRemediation { epoch: u64 },
    /// Starts to list the existing backups.
    LookUpBackups { pod: String, url: String },
    /// Records in the status that a backup runs, and starts it.
    BackUp { pod: String, url: String, keep: Option<Keep>, window: Option<std::time::Duration> },
    /// Records the result of a backup job in the status.
    RecordBackup { status: BackupStatus, outcome: BackupOutcome },
    /// Stops a job whose result is not needed.
    ForgetJob,
    /// Sets the role label of a pod.
    Label { pod: String, uid: String, role: Role },
    /// Deletes a pod; the `StatefulSet` creates a new one, unless the store is being deleted.
    RestartPod { pod: String, uid: String },
    /// Records the new volume size of automatic growth in the status. The volume of `pod` is too full.
    RecordGrowth { pod: String, size: Quantity },
    /// Requests a larger size for a volume claim.
    GrowClaim { claim: String, uid: String, size: Quantity },
    /// Records in the status that a move removes the member of this claim.
    RecordVacated { claim: String },
    /// Deletes a volume claim that no pod uses.
    DeleteClaim { claim: String, uid: String },
    /// Deletes the `StatefulSet` but keeps its pods, which the next one adopts: a claim template cannot be changed in
    /// place.
    ReplaceSet { name: String, uid: String },
    /// Deletes the `StatefulSet` and its pods.
    DeleteSet,
    /// Deletes all other objects of the store.
    DeleteOwned,
    /// Removes the operator's finalizer, so that Kubernetes deletes the store.
    RemoveFinalizer,
}

/// The result of a backup job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupOutcome {
    /// The existing backups were listed.
    Found,
    Made,
    Failed,
}

impl BackupOutcome {
    /// The name of the outcome in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Found => "found",
            Self::Made => "made",
            Self::Failed => "failed",
        }
    }
}

impl Action {
    /// The name of the action in metrics and logs.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::AddFinalizer => "AddFinalizer",
            Self::RecordIntent(_) => "RecordIntent",
            Self::Initialise { .. } => "Initialise",
            Self::Restore { .. } => "Restore",
            Self::Follow { .. } => "Follow",
            Self::PromoteStandby { .. } => "PromoteStandby",
            Self::Latch { .. } => "Latch",
            Self::Activate { .. } => "Activate",
            Self::LockOperation(_) => "LockOperation",
            Self::Join { .. } => "Join",
            Self::AddLearner { .. } => "AddLearner",
            Self::Promote { .. } => "Promote",
            Self::Remove { .. } => "Remove",
            Self::TransferLeader { .. } => "TransferLeader",
            Self::RaiseFeatureLevel { .. } => "RaiseFeatureLevel",
            Self::SetRetention { .. } => "SetRetention",
            Self::LatchEpoch { .. } => "LatchEpoch",
            Self::Approve(_) => "Approve",
            Self::Fence { .. } => "Fence",
            Self::Recover { .. } => "Recover",
            Self::SetAside { .. } => "SetAside",
            Self::CompleteRemediation { .. } => "CompleteRemediation",
            Self::LookUpBackups { .. } => "LookUpBackups",
            Self::BackUp { .. } => "BackUp",
            Self::RecordBackup { .. } => "RecordBackup",
            Self::ForgetJob => "ForgetJob",
            Self::Label { .. } => "Label",
            Self::RestartPod { .. } => "RestartPod",
            Self::RecordGrowth { .. } => "RecordGrowth",
            Self::GrowClaim { .. } => "GrowClaim",
            Self::RecordVacated { .. } => "RecordVacated",
            Self::DeleteClaim { .. } => "DeleteClaim",
            Self::ReplaceSet { .. } => "ReplaceSet",
            Self::DeleteSet => "DeleteSet",
            Self::DeleteOwned => "DeleteOwned",
            Self::RemoveFinalizer => "RemoveFinalizer",
        }
    }
}

/// Plans the next actions for a store.
pub fn plan(observed: &Observed) -> Plan {
    if observed.desired.deleting {
        if !observed.desired.protected {
            return deletion::plan(observed);
        }
        // Kubernetes cannot undo a deletion. But a protected store exists as long as it has its finalizer.
        let mut plan = plan_existing(observed);
        plan_background_work(observed, &mut plan);
        plan.verdict = Verdict { quorum: plan.verdict.quorum, ..deletion::protected_verdict() };
        return plan;
    }
    let mut plan = plan_existing(observed);
    plan_background_work(observed, &mut plan);
    plan
}

/// Adds the actions that other actions do not depend on. A node can refuse retention rules each time, so they are last.
fn plan_background_work(observed: &Observed, plan: &mut Plan) {
    backup::plan(observed, plan);
    plan.archive = archive::assess(observed);
    plan.read_replicas = read_replicas::plan(observed, plan.shape.is_some());
    retention::plan(observed, plan);
}

/// Plans for a store that is not to be deleted.
fn plan_existing(observed: &Observed) -> Plan {
    if observed.desired.mode == ManagementMode::Paused {
        return Plan {
            operation: observed.status.operation.clone(),
            remediation: observed.status.remediation.clone(),
            ..Plan::idle(Verdict::paused())
        };
    }
    if !observed.desired.finalizer {
        let verdict = Verdict::working(reason::CREATING, "The store is being created.");
        return Plan { actions: vec![Action::AddFinalizer], ..Plan::idle(verdict) };
    }
    let mut plan = match (observed.desired.mode, observed.status.cluster_id.as_deref()) {
        (ManagementMode::Hibernation, _) => hibernation::plan(observed),
        (_, None) => formation::plan(observed),
        (_, Some(cluster_id)) => membership::plan(observed, cluster_id),
    };
    standby::report_replaced(observed, &mut plan.verdict);
    // The leader Service selects pods by these labels, so they precede actions that may take long.
    plan.actions.splice(0..0, roles::plan(observed));
    volumes::plan(observed, &mut plan);
    moves::plan(observed, &mut plan);
    version::block_refused(observed, &mut plan);
    provisioning::report(observed, &mut plan);
    restart::report_start_problems(observed, &mut plan.verdict);
    restart::report_last_errors(observed, &mut plan.verdict);
    if observed.set.as_ref().is_some_and(|set| set.deleting) {
        // If it were applied during its deletion, it might vanish or come back unchanged. Its pods keep running
        // meanwhile.
        plan.shape = None;
    }
    level::plan(observed, &mut plan);
    plan
}
