//! The planner's input: a subscription as specified and as registered in its store, as plain data.
//!
//! This module does not depend on a client. The code that fills these types guarantees two things: everything was read
//! live, and the store's answer came from a node of the specified store.

use k8s_openapi::jiff::Timestamp;
use reckon_api::v1;
use reckon_crds::{DeletionPolicy, SubscriptionStatus};

use crate::subscription::definition;

/// The specification and the observed state of a subscription, at one moment.
#[derive(Debug, Clone, PartialEq)]
pub struct Observed {
    /// The time of the observation.
    pub now: Timestamp,
    /// The specification.
    pub desired: Desired,
    /// The status before this reconcile.
    pub status: SubscriptionStatus,
    /// The store, and the subscription in it.
    pub store: StoreView,
    /// An older resource that specifies the same subscription.
    pub rival: Option<String>,
    /// During a deletion: the other resources that specify the same subscription.
    pub successors: Successors,
    /// The deployment of the sink, if there is one.
    pub sink: Option<SinkView>,
}

/// The resources that may take over the subscription of a deleted one, as after a change of its name.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Successors {
    pub definitions: Vec<v1::SubscriptionDefinition>,
    /// Describes one that may still come: the deletion is recent, or the other resource is unreadable.
    pub awaited: Option<String>,
}

/// The specification of a subscription.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts of the resource")]
pub struct Desired {
    /// The name of the `EventStore`.
    pub store: String,
    /// The name of the subscription in the store.
    pub name: String,
    /// The definition, or why it is invalid.
    pub definition: Result<v1::SubscriptionDefinition, definition::Error>,
    /// The subscription may be registered although it lacks events.
    pub accepts_incomplete: bool,
    /// What the sink needs; `None` without a sink.
    pub sink: Option<SinkNeeds>,
    /// The resource is being deleted.
    pub deleting: bool,
    /// The sink and the registered subscription are kept when the resource is deleted (`--cascade=orphan`).
    pub deleted_alone: bool,
    /// The resource has the operator's finalizer.
    pub finalizer: bool,
    /// Whether the subscription is deleted from the store together with the resource.
    pub policy: DeletionPolicy,
}

/// What a sink needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkNeeds {
    /// The number of pods: as specified, or 0 if the status records that the endpoint is gone.
    pub replicas: u32,
    /// Missing Secrets, `ConfigMap`s and keys of them, as text for messages.
    pub missing: Vec<String>,
    /// The endpoint answered `410 Gone`, and the specification has not changed since.
    pub gone: bool,
    /// The pods report to the store whether they work.
    pub reports: bool,
}

/// A store, and the subscription in it.
#[derive(Debug, Clone, PartialEq)]
pub enum StoreView {
    /// There is no `EventStore` of this name.
    Missing,
    /// It is being deleted.
    Deleting,
    /// The store exists, but none of its nodes answered; with the reason as a sentence.
    Unreachable(String),
    /// The store does not have the subscription.
    Without,
    /// The store has a subscription of this name.
    With(Box<Registration>),
}

/// A subscription as registered in its store.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Registration {
    /// The definition and its state.
    pub subscription: v1::Subscription,
    /// Its health, if the store reported it.
    pub health: Option<v1::SubscriptionHealth>,
}

/// The deployment of a sink.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkView {
    /// The deployment belongs to this resource, and not to another owner with the same name.
    pub ours: bool,
    /// It is being deleted.
    pub deleting: bool,
    /// The specified number of pods.
    pub replicas: u32,
    /// The number of available pods of the newest template.
    pub available: u32,
    /// Kubernetes has processed the newest template, and no pod of an older one is left.
    pub rolled_out: bool,
    /// Why the deployment makes no progress: the error of a pod that exited, or the message of the deployment
    /// controller.
    pub stuck: Option<String>,
}
