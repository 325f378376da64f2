//! Events: what `kubectl describe` shows about actions and changes.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource;
use kube::runtime::events::{Event, EventType};
use reckon_crds::{BackupStatus, EventStore, EventStoreStatus, InitialisationIntent, condition};
use tracing::warn;

use crate::ownership;
use crate::store::context::Context;
use crate::store::observe::bounded;
use crate::store::plan::{Action, BackupOutcome, reason};
use crate::store::security;

/// The maximum length of an event's note, in bytes. The API server refuses longer notes.
const NOTE_BYTES_MAX: usize = 1_024;

/// Publishes the event for an action, if users need to know of it.
pub(crate) async fn announce(context: &Context, store: &EventStore, action: &Action) {
    let (reason, note) = match action {
        Action::Initialise { pod, cluster_id, .. } => {
            ("Initialised", format!("Pod {pod} is the first member of store {cluster_id}."))
        }
        Action::Restore { pod, from, .. } => {
            ("RestoreBegun", format!("Pod {pod} is restoring a backup from {}.", from.url))
        }
        Action::PromoteStandby { pod, approve_loss, .. } => describe_promotion(pod, approve_loss),
        Action::RecordBackup { status, outcome } => match (outcome, status) {
            (BackupOutcome::Made, BackupStatus { last_success: Some(made), .. }) => {
                let (id, position) = (&made.id, made.position);
                (
                    "BackupMade",
                    format!("Backup {id} contains all events before position {position}."),
                )
            }
            (BackupOutcome::Failed, BackupStatus { last_failure: Some(failure), .. }) => {
                let note = format!("The backup failed: {}", failure.message);
                let event = event(EventType::Warning, "BackupFailed", action.name(), note);
                return publish(context, store, event).await;
            }
            _ => return,
        },
        Action::Latch { .. } => return announce_restore(context, store, action).await,
        Action::Activate { .. } => {
            ("Activated", "The store is active and accepts clients.".to_owned())
        }
        Action::AddLearner { pod, node_id, .. } => {
            ("MemberAdded", format!("Pod {pod} joined as learner with member id {node_id}."))
        }
        Action::Promote { name, node_id, .. } => {
            ("MemberPromoted", format!("Member {node_id} ({name}) was promoted to voter."))
        }
        Action::Remove { name, node_id, .. } => {
            ("MemberRemoved", format!("Member {node_id} ({name}) was removed."))
        }
        Action::TransferLeader { name, to_node_id } => (
            "LeaderTransferred",
            format!("Leadership was transferred to member {to_node_id} ({name})."),
        ),
        Action::RaiseFeatureLevel { to } => (
            "FeatureLevelRaised",
            format!("The feature level was raised to {to}: older versions cannot run the store."),
        ),
        Action::SetRetention { .. } => {
            ("RetentionChanged", "The retention rules of the store were changed.".to_owned())
        }
        Action::Fence { pod, reason, .. } => {
            ("MemberFenced", format!("The member of pod {pod} was fenced: {reason}."))
        }
        Action::Recover { pod, .. } => (
            "NewEpoch",
            format!("The store continues with pod {pod} as the sole voter, in a new epoch."),
        ),
        Action::SetAside { pod, .. } => (
            "VolumeSetAside",
            format!("The data of pod {pod} is set aside, and the pod joins as a new member."),
        ),
        Action::Approve(plan) => (
            "RemediationApproved",
            format!(
                "The remediation plan {} is approved and is being carried out: {}",
                plan.nonce, plan.summary
            ),
        ),
        Action::CompleteRemediation { epoch } => (
            "RemediationCompleted",
            format!("The approved remediation plan is complete. The store is in epoch {epoch}."),
        ),
        Action::RestartPod { pod, .. } if !ownership::is_deleted(store) => {
            ("PodRestarted", format!("Pod {pod} is being replaced."))
        }
        Action::RecordGrowth { pod, size } => (
            "VolumesGrow",
            format!("The volume of pod {pod} is too full: all volumes grow to {}.", size.0),
        ),
        Action::GrowClaim { claim, size, .. } => {
            ("VolumeGrown", format!("Claim {claim} requests {}.", size.0))
        }
        Action::ReplaceSet { name, .. } => (
            "StatefulSetReplaced",
            format!(
                "StatefulSet {name} is being replaced to change its claim template. Its pods keep running."
            ),
        ),
        Action::DeleteClaim { claim, .. } => {
            ("VolumeDeleted", format!("Claim {claim} was deleted."))
        }
        _ => return,
    };
    let event = event(EventType::Normal, reason, action.name(), note);
    publish(context, store, Event { secondary: related(action), ..event }).await;
}

fn describe_promotion(pod: &str, approved: &str) -> (&'static str, String) {
    if approved.is_empty() {
        ("PromotionBegun", format!("Pod {pod} closes the source, and becomes the first member."))
    } else {
        ("LossApproved", format!("Pod {pod} may give up the events with the nonce {approved}."))
    }
}

async fn announce_restore(context: &Context, store: &EventStore, latch: &Action) {
    if let Some(note) = describe_restore(store) {
        publish(context, store, event(EventType::Normal, "Restored", latch.name(), note)).await;
    }
}

/// The note about the backup from which the store was created, if any.
fn describe_restore(store: &EventStore) -> Option<String> {
    let intent = store.status.as_ref()?.initialisation.as_ref()?;
    let InitialisationIntent { pod, restore_from, .. } = intent;
    let url = &restore_from.as_ref()?.url;
    Some(format!("Pod {pod} has restored the store from a backup in {url}."))
}

/// The pod, volume claim or backup that an action is about. It makes events distinct: for six minutes the recorder
/// merges events that differ only in their note.
fn related(action: &Action) -> Option<ObjectReference> {
    let (kind, name) = match action {
        Action::Initialise { pod, .. }
        | Action::Restore { pod, .. }
        | Action::AddLearner { pod, .. }
        | Action::Fence { pod, .. }
        | Action::Recover { pod, .. }
        | Action::SetAside { pod, .. }
        | Action::RestartPod { pod, .. }
        | Action::RecordGrowth { pod, .. } => ("Pod", pod),
        // A member is named after its pod.
        Action::Promote { name, .. }
        | Action::Remove { name, .. }
        | Action::TransferLeader { name, .. } => ("Pod", name),
        Action::GrowClaim { claim, .. } | Action::DeleteClaim { claim, .. } => {
            ("PersistentVolumeClaim", claim)
        }
        Action::RecordBackup { status, .. } => ("Backup", &status.last_success.as_ref()?.id),
        _ => return None,
    };
    Some(reference(kind, name))
}

fn reference(kind: &str, name: &str) -> ObjectReference {
    ObjectReference {
        kind: Some(kind.to_owned()),
        name: Some(name.to_owned()),
        ..ObjectReference::default()
    }
}

/// Publishes events for changes between two statuses.
pub(super) async fn announce_changes(
    context: &Context,
    store: &EventStore,
    old: &EventStoreStatus,
    new: &EventStoreStatus,
) {
    if let Some(leader) = &new.leader
        && old.leader.as_ref() != Some(leader)
    {
        let note = format!("Pod {leader} is the leader.");
        let event = event(EventType::Normal, "LeaderElected", "Observe", note);
        let secondary = Some(reference("Pod", leader));
        publish(context, store, Event { secondary, ..event }).await;
    }
    if let (None, Some(restored)) = (&old.restored, &new.restored)
        && !restored.notices.is_empty()
    {
        let event =
            event(EventType::Warning, "RestoreNotice", "Observe", restored.notices.join("; "));
        publish(context, store, event).await;
    }
    let find = |status: &EventStoreStatus, name: &str| {
        status.conditions.iter().find(|one| one.type_ == name).cloned()
    };
    for type_ in [
        condition::FILES_INTACT,
        condition::STORAGE_READY,
        condition::RETENTION_APPLIED,
        condition::LINKS_RUNNING,
        condition::ARCHIVE_CONFIGURED,
        condition::SECURED,
    ] {
        announce_reason(context, store, find(old, type_), find(new, type_)).await;
    }
    let (before, now) = (find(old, condition::READY), find(new, condition::READY));
    let Some(now) = now else { return };
    let changed = before.is_none_or(|before| before.reason != now.reason);
    let stalled = find(new, condition::STALLED).is_some_and(|one| one.status == "True");
    let refused = now.reason == reason::SCALE_REFUSED || now.reason == reason::NO_QUORUM;
    if changed && (stalled || refused) {
        let event = event(EventType::Warning, &now.reason, "Plan", now.message);
        publish(context, store, event).await;
    } else if changed && now.status == "True" {
        let reason = if now.reason == reason::READY { "Ready" } else { now.reason.as_str() };
        let event = event(EventType::Normal, reason, "Observe", now.message);
        publish(context, store, event).await;
    }
}

/// Publishes an event if the reason of a condition changed.
async fn announce_reason(
    context: &Context,
    store: &EventStore,
    before: Option<Condition>,
    now: Option<Condition>,
) {
    let (Some(before), Some(now)) = (before, now) else { return };
    if before.reason == now.reason || now.status == "Unknown" || before.status == "Unknown" {
        return;
    }
    let warnings = [
        reason::FILES_DAMAGED,
        reason::FILES_REPAIRED,
        reason::CLASS_MISSING,
        reason::NO_DEFAULT_CLASS,
        reason::NOT_PROVISIONED,
        reason::EXPANSION_FORBIDDEN,
        reason::RESIZE_FAILED,
        reason::VOLUME_TOO_SMALL,
        reason::DATA_SET_ASIDE,
        reason::GROWTH_DELAYED,
        reason::GROWTH_LIMIT_REACHED,
        reason::RETENTION_FAILED,
        reason::RETENTION_HELD_BACK,
        reason::LINK_FAILED,
        reason::ARCHIVE_OBJECT_MISSING,
        security::INVALID_SETTINGS,
        security::LOAD_FAILED,
        security::RENEWAL_PAUSED,
        reason::NAME_TAKEN,
        reason::RESTORE_SKIPPED,
    ];
    let type_ = if warnings.contains(&now.reason.as_str()) {
        EventType::Warning
    } else {
        EventType::Normal
    };
    publish(context, store, event(type_, &now.reason, "Observe", now.message)).await;
}

/// An event. Its note is truncated to the API server's limit.
pub(crate) fn event(type_: EventType, reason: &str, action: &str, mut note: String) -> Event {
    note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX));
    Event {
        type_,
        reason: reason.to_owned(),
        note: Some(note),
        action: action.to_owned(),
        secondary: None,
    }
}

/// Publishes an event about an object. A failure is only logged.
pub(crate) async fn publish<K: Resource<DynamicType = ()>>(
    context: &Context,
    about: &K,
    event: Event,
) {
    let reference = about.object_ref(&());
    let publishing = context.recorder.publish(&event, &reference);
    if let Err(error) = bounded(publishing).await {
        warn!(%error, reason = event.reason, "an event could not be published");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_truncated_to_the_byte_limit() {
        let note = |text: String| event(EventType::Normal, "A", "B", text).note.unwrap();
        assert_eq!(note("é".repeat(1_000)).len(), NOTE_BYTES_MAX);
        assert_eq!(note(format!("a{}", "é".repeat(1_000))).len(), NOTE_BYTES_MAX - 1);
        assert_eq!(note("short".to_owned()), "short");
    }

    #[test]
    fn events_of_two_pods_are_distinct() {
        let restart = |pod: &str| Action::RestartPod { pod: pod.to_owned(), uid: String::new() };
        assert_ne!(related(&restart("orders-0")), related(&restart("orders-1")));
    }
}
