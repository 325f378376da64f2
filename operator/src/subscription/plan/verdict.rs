//! The state of a subscription, as the reasons and messages of its conditions.

/// The reasons of the conditions, and of the events that go with them.
pub mod reason {
    /// The store has the subscription as specified.
    pub const REGISTERED: &str = "Registered";
    /// The subscription is being registered.
    pub const REGISTERING: &str = "Registering";
    /// The subscription is being updated.
    pub const UPDATING: &str = "Updating";
    /// The store has a different subscription of this name.
    pub const CONFLICT: &str = "Conflict";
    /// The store has lost the subscription, and a new one from the end would skip events.
    pub const CHECKPOINT_LOST: &str = "CheckpointLost";
    /// An older resource specifies the same subscription.
    pub const NAME_TAKEN: &str = "NameTaken";
    /// The specification is invalid.
    pub const INVALID: &str = "Invalid";
    /// The store does not exist.
    pub const STORE_NOT_FOUND: &str = "StoreNotFound";
    /// The store is being deleted.
    pub const STORE_DELETING: &str = "StoreDeleting";
    /// No node of the store answered.
    pub const STORE_UNREADY: &str = "StoreUnready";
    /// The pods of the sink are available.
    pub const SINK_READY: &str = "SinkReady";
    /// The pods of the sink are starting.
    pub const SINK_STARTING: &str = "SinkStarting";
    /// The specification asks for no pods.
    pub const SINK_SCALED_TO_ZERO: &str = "ScaledToZero";
    /// The pods of the sink do not start.
    pub const SINK_STUCK: &str = "SinkStuck";
    /// The sink answered `410 Gone`. No pod runs until the specification changes.
    pub const SINK_GONE: &str = "SinkGone";
    /// Problems that a sink reports, and that can end without a person.
    pub const SINK_OUTAGES: [&str; 2] = ["DatabaseUnavailable", "StoreUnavailable"];
    /// The old tables of a sink serve while it fills those of a changed setup.
    pub const REBUILDING: &str = "Rebuilding";
    /// The other problems that a sink reports.
    pub const SINK_STOPS: [&str; 13] = [
        "InvalidSetting",
        "DatabaseRefused",
        "MissingRight",
        "SetupFailed",
        "RebuildFailed",
        "TriggerFailed",
        "ErasureIncomplete",
        "TablesMixed",
        "HistoryChanged",
        "SelectorChanged",
        "EventsMissing",
        "UpcastFailed",
        "StoreRefused",
    ];
    /// A deployment with the name of the sink belongs to another owner.
    pub const SINK_NAME_TAKEN: &str = "SinkNameTaken";
    /// A secret that the sink needs does not exist.
    pub const SECRET_NOT_FOUND: &str = "SecretNotFound";
    /// The sink starts after the subscription is registered.
    pub const NOT_REGISTERED: &str = "NotRegistered";
    /// The store refused the definition.
    pub const REFUSED: &str = "Refused";
    /// Another action failed.
    pub const RECONCILE_FAILED: &str = "ReconcileFailed";
    /// The resource is being deleted.
    pub const DELETING: &str = "Deleting";
}

/// The state of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The state of the registration in the store.
    pub registered: Standing,
    /// The state of the sink; `None` without a sink.
    pub sink: Option<Standing>,
}

/// The state of one part of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    pub outcome: Outcome,
    /// One of [`reason`].
    pub reason: &'static str,
    /// The message for users.
    pub message: String,
}

/// Whether a part matches the specification, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// It matches.
    Settled,
    /// The state is unknown: no node of the store answered.
    Unknown,
    /// The operator works on it, or waits.
    Working,
    /// A person must act.
    Stalled,
}

impl Standing {
    pub(super) fn new(outcome: Outcome, reason: &'static str, message: impl Into<String>) -> Self {
        Self { outcome, reason, message: message.into() }
    }

    pub(super) fn settled(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Settled, reason, message)
    }

    pub(super) fn working(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Working, reason, message)
    }

    pub(super) fn stalled(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Stalled, reason, message)
    }
}

impl Verdict {
    /// The part that decides the state of the subscription. This is the registration, because the sink depends on it.
    /// It is the sink if that needs a person, or if the registration is settled and the sink is not.
    pub fn summary(&self) -> &Standing {
        match &self.sink {
            Some(sink)
                if sink.outcome > self.registered.outcome
                    && (sink.outcome == Outcome::Stalled
                        || self.registered.outcome == Outcome::Settled) =>
            {
                sink
            }
            _ => &self.registered,
        }
    }

    /// The verdict after the deployment was changed: a settled sink described the state before the change.
    #[must_use]
    pub fn of_changed_deployment(mut self) -> Self {
        if self.sink.as_ref().is_some_and(|sink| sink.outcome == Outcome::Settled) {
            let message = "The deployment of the sink was changed.";
            self.sink = Some(Standing::working(reason::SINK_STARTING, message));
        }
        self
    }
}
