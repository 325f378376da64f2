//! Which actions of a plan go on after a failure. A refused request holds up only the duty that it belongs to.

use super::{Action, Observed};

/// A part of the operator's work for a store, whose actions depend on their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// Applies the labels and annotations of the claims.
    ClaimMetadata,
    Certificates,
    /// Applies the `StatefulSet` and the objects around it.
    Objects,
    RoleLabels,
    /// Forms, changes, repairs and deletes the store, and replaces its pods.
    Members,
    VolumeGrowth,
    Backups,
    Retention,
}

/// The duties that have failed in one reconcile.
#[derive(Debug, Default)]
pub struct Failures(Vec<Duty>);

impl Failures {
    pub fn add(&mut self, duty: Duty) {
        self.0.push(duty);
    }

    pub fn has(&self, duty: Duty) -> bool {
        self.0.contains(&duty)
    }

    /// Whether an action may still be carried out.
    pub fn allow(&self, action: &Action, observed: &Observed) -> bool {
        match action {
            // A deleted `StatefulSet` may be refused when it is created again, and a level cannot be lowered.
            Action::ReplaceSet { .. } | Action::RaiseFeatureLevel { .. } => self.0.is_empty(),
            // Its successor would get an outdated template, or not be created.
            Action::RestartPod { pod, .. }
                if self.has(Duty::Objects) && observed.pod(pod).is_some_and(|it| it.ready) =>
            {
                false
            }
            _ => !self.has(action.duty()),
        }
    }
}

impl Action {
    pub const fn duty(&self) -> Duty {
        match self {
            Self::Label { .. } => Duty::RoleLabels,
            Self::RecordGrowth { .. } | Self::GrowClaim { .. } => Duty::VolumeGrowth,
            Self::LookUpBackups { .. }
            | Self::BackUp { .. }
            | Self::RecordBackup { .. }
            | Self::ForgetJob => Duty::Backups,
            Self::SetRetention { .. } => Duty::Retention,
            _ => Duty::Members,
        }
    }
}
