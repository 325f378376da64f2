//! Converts answers of Kubernetes and of the nodes to the planner's plain data.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::jiff::SignedDuration;
use kube::ResourceExt;
use reckon_api::v1;
use reckon_crds::EventStore;
use reckon_crds::pods::NODE_CONTAINER;

use super::{is_ready, retention};
use crate::store::plan::{
    AutoGrow, BackupWanted, Desired, DiskView, FenceView, FilesView, GrowthStep, LogId,
    ManagementMode, Member, Membership, NodeView, PodView, SetView, ordinal,
};
use crate::store::resources::{
    ClaimTemplate, FINALIZER, LABEL_ROLE, bytes, claims, had_store, pod, revision,
};
use crate::{ownership, start_problem};

/// The maximum length of the error with which a node has ended.
const LAST_ERROR_CHARS_MAX: usize = 240;

/// The parts of a volume that a new member gets too.
const DATA_PARTS: [&str; 4] = ["log", "records", "runs", "catalogue"];

/// The membership, if it belongs to this store and its leader is known.
pub(super) fn membership_of_store(
    cluster_id: &str,
    answer: v1::MembersResponse,
) -> Option<Membership> {
    let known = answer.cluster_id == cluster_id && answer.leader_id != 0;
    let membership = answer.membership.filter(|_| known)?;
    let (replicas, members): (Vec<_>, _) =
        membership.members.into_iter().partition(|it| it.read_replica);
    Some(Membership {
        seen: LogId { log_term: membership.log_term, log_index: membership.log_index },
        leader_id: answer.leader_id,
        joint: membership.joint,
        members: members.into_iter().map(member).collect(),
        read_replicas: replicas.into_iter().map(member).collect(),
    })
}

fn member(member: v1::Member) -> Member {
    Member {
        node_id: member.node_id,
        voter: member.voter,
        name: member.name,
        volume_id: member.volume_id,
        client_address: member.client_address,
        lag_bytes: member.lag_bytes,
        last_ack_age_ms: member.last_ack_age_ms,
    }
}

/// The log id of the latest membership of a node.
pub(super) fn membership_seen(status: &v1::StatusResponse) -> LogId {
    status.membership.as_ref().map_or_else(LogId::default, |membership| LogId {
        log_term: membership.log_term,
        log_index: membership.log_index,
    })
}

pub(super) fn node_view(status: &v1::StatusResponse) -> NodeView {
    let members = status.membership.as_ref().map(|membership| membership.members.as_slice());
    let voters = members.unwrap_or_default().iter().filter(|member| member.voter);
    NodeView {
        volume_id: status.volume_id.clone(),
        node_id: status.node_id,
        cluster_id: status.cluster_id.clone(),
        leader: status.role() == v1::Role::Leader,
        term: status.term,
        activated: status.activated,
        ready: status.ready || lacks_only_room(status),
        stall: status.stall.as_ref().map(|stall| stall.message.clone()),
        abstains: matches!(
            status.folder_state(),
            v1::FolderState::Copied | v1::FolderState::Damaged
        ),
        version: status.version.clone(),
        // Versions without feature levels do not report one. They count as level 1.
        feature_level: status.feature_level.max(1),
        feature_level_max: status.feature_level_max.max(1),
        client_address: status.client_address.clone(),
        peer_address: status.peer_address.clone(),
        epoch: status.epoch,
        fence: status.fence.as_ref().map(|fence| FenceView {
            nonce: fence.nonce.clone(),
            reason: fence.reason.clone(),
            last_committed: LogId {
                log_term: fence.last_group_term,
                log_index: fence.last_group_index,
            },
            stale_volume: fence.older_copy,
        }),
        leader_has_commits: None,
        recovery: status.recovery.as_ref().map(|recovery| recovery.nonce.clone()),
        last_log: LogId { log_term: status.last_log_term, log_index: status.last_log_index },
        next_position: status.next_position,
        last_us: status.last_us,
        whole_log: status.fence.is_some(),
        membership_seen: membership_seen(status),
        voters: voters.map(|member| member.node_id).collect(),
        superseded_by: None,
        format_version: status.format_version,
        disk: disk_view(status),
        data_bytes: DATA_PARTS.iter().filter_map(|part| status.bytes.get(*part)).sum(),
        files: files_view(status),
        halt: None,
        continuous_backup: status.continuous_backup.clone(),
        standby: status.standby.clone(),
        replaced: status.replaced,
        successor: Some(status.successor.clone()).filter(|it| !it.is_empty()),
        origin: status.origin.clone(),
    }
}

/// Whether a member is stalled because it is full. It counts as up, because the cure may be a restart of its pod.
fn lacks_only_room(status: &v1::StatusResponse) -> bool {
    status.stall.as_ref().is_some_and(|stall| stall.cause() == v1::StallCause::NoEntries)
        && status.append_room.as_ref().is_some_and(|room| !room.full.is_empty())
}

/// The same node, with the end of its whole log, also of entries that it has not applied.
pub(super) fn with_end_of_whole_log(view: NodeView, whole: v1::HoldingsResponse) -> NodeView {
    NodeView {
        last_log: LogId { log_term: whole.last_log_term, log_index: whole.last_log_index },
        next_position: whole.next_position,
        last_us: whole.last_us,
        whole_log: true,
        ..view
    }
}

fn files_view(status: &v1::StatusResponse) -> FilesView {
    let scrub = status.scrub.unwrap_or_default();
    FilesView {
        damaged: status.fenced_files.len(),
        damage_us: scrub.damage_us,
        scrubbed_us: scrub.completed_us,
        is_scrub_overdue: scrub.is_overdue,
    }
}

fn disk_view(status: &v1::StatusResponse) -> Option<DiskView> {
    let bytes = |part: &str| status.bytes.get(part).copied();
    let (total_bytes, available_bytes) = (bytes("disk_total")?, bytes("disk_available")?);
    (total_bytes > 0).then_some(DiskView { total_bytes, available_bytes })
}

/// A node writes the error with which it ends.
fn termination_message(pod: &Pod) -> Option<String> {
    let node = pod
        .status
        .as_ref()?
        .container_statuses
        .iter()
        .flatten()
        .find(|it| it.name == NODE_CONTAINER)?;
    let ended = node.state.iter().chain(&node.last_state).find_map(|it| it.terminated.as_ref())?;
    let message = ended.message.as_ref().filter(|_| ended.reason.as_deref() == Some("Error"))?;
    Some(message.chars().take(LAST_ERROR_CHARS_MAX).collect())
}

pub(super) fn pod_view(
    store: &EventStore,
    set_name: &str,
    set: Option<&StatefulSet>,
    pod: &Pod,
    node: Option<NodeView>,
) -> Option<PodView> {
    let ready = is_ready(pod);
    let name = pod.name_any();
    Some(PodView {
        uid: pod.uid()?,
        ordinal: ordinal(set_name, &name)?,
        ready,
        deleting: pod.metadata.deletion_timestamp.is_some(),
        created_at: pod.metadata.creation_timestamp.as_ref().map(|time| time.0),
        image: pod::node_image(pod.spec.as_ref()),
        orphan: pod.owner_references().is_empty(),
        machine: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        revision: revision::of_pod(pod, set, store),
        role_label: pod.labels().get(LABEL_ROLE).cloned(),
        start_problem: start_problem::describe(pod, NODE_CONTAINER),
        last_error: termination_message(pod),
        obstacle: None,
        node,
        name,
    })
}

pub(super) fn set_view(set: &StatefulSet) -> SetView {
    let claims = ClaimTemplate::of_set(set);
    SetView {
        replicas: set.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1),
        update_revision: revision::newest(set),
        deleting: set.metadata.deletion_timestamp.is_some(),
        uid: set.uid().unwrap_or_default(),
        claim_bytes: claims.as_ref().and_then(|claim| bytes(&claim.size)).unwrap_or(0),
        claim_class: claims.as_ref().and_then(|claim| claim.class.clone()),
        claim_metadata: claims.map_or_default(|claim| claim.metadata),
        image: set.spec.as_ref().and_then(|spec| pod::node_image(spec.template.spec.as_ref())),
        pod_refusal: None,
    }
}

/// The objects in `spec.backup` that pods cannot use, by name.
#[derive(Debug)]
pub(super) struct MissingForBackups {
    pub secret: Option<String>,
    pub claim: Option<String>,
}

pub(super) fn desired(store: &EventStore, node_image: &str, missing: MissingForBackups) -> Desired {
    let storage = &store.spec.storage;
    Desired {
        name: store.name_any(),
        uid: store.uid().unwrap_or_default(),
        had_store: had_store(&store.metadata),
        replicas: store.spec.replicas,
        mode: match (store.spec.paused, store.spec.hibernate) {
            (true, _) => ManagementMode::Paused,
            (false, true) => ManagementMode::Hibernation,
            (false, false) => ManagementMode::Full,
        },
        protected: store.spec.deletion_protection,
        deleting: store.metadata.deletion_timestamp.is_some(),
        deleted_alone: ownership::is_deleted_alone(&store.metadata),
        finalizer: store.finalizers().iter().any(|finalizer| finalizer == FINALIZER),
        approved_nonce: store.spec.remediation.approve.clone(),
        quorum_loss_grace: signed(store.spec.remediation.quorum_loss_grace),
        reclaim_policy: storage.reclaim_policy,
        storage_bytes: bytes(&storage.size).unwrap_or(0),
        storage_size: storage.size.clone(),
        storage_class: storage.storage_class_name.clone(),
        claim_metadata: claims::wanted_metadata(store),
        auto_grow: storage.auto_grow.as_ref().and_then(auto_grow),
        image: store.spec.image.clone().unwrap_or_else(|| node_image.to_owned()),
        image_of_operator: store.spec.image.is_none(),
        hold_feature_level: store.spec.updates.hold_feature_level,
        replace_after: store.spec.remediation.replace_after.map(signed),
        backup: store.spec.backup.as_ref().map(|backup| BackupWanted {
            url: backup.url.clone(),
            schedule: backup.schedule.clone(),
            keep: backup.keep.clone(),
            window: backup.continuous.as_ref().map(|continuous| continuous.window.into()),
            suspend: backup.suspend,
            request: backup.request.clone(),
            missing_secret: missing.secret,
            missing_claim: missing.claim,
        }),
        restore_from: store.spec.restore_from.clone(),
        standby: store.spec.standby.clone(),
        retention: store.spec.retention.as_ref().map(retention::rules),
    }
}

/// A duration from the specification. The schema limits it.
fn signed(duration: kube::core::Duration) -> SignedDuration {
    SignedDuration::try_from(std::time::Duration::from(duration)).unwrap_or(SignedDuration::MAX)
}

/// The settings of automatic volume growth; `None` if they cannot be parsed.
fn auto_grow(asked: &reckon_crds::AutoGrow) -> Option<AutoGrow> {
    let step = match asked.step.strip_suffix('%') {
        Some(percent) => GrowthStep::Percent(percent.parse().ok()?),
        None => GrowthStep::Bytes(bytes(&Quantity(asked.step.clone()))?),
    };
    Some(AutoGrow {
        threshold_percent: asked.threshold_percent,
        step,
        size_bytes_max: bytes(&asked.max_size)?,
    })
}
