//! The fourth step of a reconcile: writes the status and publishes events.
//!
//! The status is applied on its own and as a whole, for the resource version that was observed. So it can neither
//! change the specification nor revert a recorded fact. It is written only if it changed.
//!
//! Latches are facts that the status records for good, such as the cluster id and the epoch (the generation of the
//! store's history).

mod events;
mod origin;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reckon_crds::{
    BackupStatus, Consistency, EventStore, EventStoreStatus, MemberRole, MemberStatus, Progress,
    ReadReplicasStatus, Remediation, RemediationRecord, RestoredPoint, StorageStatus, condition,
};

use crate::reconcile::ActionError as _;
use crate::requests;
use crate::store::act;
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::plan::{
    Action, ClaimView, Member, Observed, Outcome, Plan, assess_files, event_time, reason,
    record_moves, standby_status, whole_seconds,
};
use crate::store::resources::{quantity, selector_text, wanted_size};
use crate::store::security;

pub(crate) use events::announce;
use events::announce_changes;
pub(crate) use events::{event, publish};

/// The maximum length of a condition's message. Messages of the API server can be long.
const MESSAGE_CHARS_MAX: usize = 1_024;

/// How much of the end of a message is kept when it is shortened. A remediation plan ends with the nonce for its
/// approval.
const MESSAGE_END_CHARS: usize = 256;

/// The shortest time between two updates of the store's position in the status.
const PROGRESS_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// The maximum number of completed remediation plans in the status.
const REMEDIATED_MAX: usize = 20;

/// Why a status could not be written.
pub type Error = requests::Error;

/// Writes the status that follows from the observation, the plan and the failure, if it changed.
pub(crate) async fn report(
    context: &Context,
    seen: &mut Observation,
    plan: &Plan,
    failure: Option<&act::Error>,
) -> Result<(), Error> {
    if !context.leadership.holds() {
        return Ok(());
    }
    let old = seen.store.status.clone().unwrap_or_default();
    let mut status = status(&seen.observed, &seen.store, plan, failure);
    if let Some(definitions) = &seen.definitions {
        let applied = Some((condition::DEFINITIONS_APPLIED, &definitions.finding));
        let running = definitions.links_running.as_ref().map(|it| (condition::LINKS_RUNNING, it));
        for (type_, found) in applied.into_iter().chain(running) {
            let flag = found.status.map_or("Unknown", |it| if it { "True" } else { "False" });
            let now = seen.observed.now;
            let shown =
                condition_since(&old.conditions, now, type_, flag, found.reason, &found.message);
            let observed_generation = status.observed_generation;
            status.conditions.push(Condition { observed_generation, ..shown });
        }
        status.links.clone_from(&definitions.links);
        status.awaits_encryption = definitions.awaits_encryption.then_some(true);
    }
    security::complete_status(&mut status, &old, seen.security.report.as_ref(), seen.observed.now);
    if seen.store.status.as_ref() == Some(&status) {
        return Ok(());
    }
    seen.store = write(context, &seen.store, &status).await?;
    announce_changes(context, &seen.store, &old, &status).await;
    Ok(())
}

/// Applies a status, if the store has not changed since it was observed.
pub(crate) async fn write(
    context: &Context,
    store: &EventStore,
    status: &EventStoreStatus,
) -> Result<EventStore, Error> {
    requests::apply_status(&context.client, store, status).await
}

/// The new status. Recorded facts come from the last written status, not from the observation.
pub fn status(
    observed: &Observed,
    store: &EventStore,
    plan: &Plan,
    failure: Option<&act::Error>,
) -> EventStoreStatus {
    let latches = store.status.clone().unwrap_or_default();
    let generation = store.metadata.generation;
    let members = members(observed);
    let voters_ready =
        members.iter().filter(|member| member.ready && member.role != MemberRole::Learner).count();
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let replicas = &observed.read_replicas.pods;
    EventStoreStatus {
        observed_generation: generation,
        conditions: conditions(observed, &latches, plan, failure, generation),
        progress: progress(observed),
        epoch: latches.epoch,
        // A plan that is being carried out is shown until `CompleteRemediation` moves it to `remediated`.
        remediation: plan
            .remediation
            .clone()
            .filter(|shown| latches.remediated.iter().all(|record| record.nonce != shown.nonce)),
        remediated: latches.remediated,
        storage: Some(storage(observed, store)),
        backup: plan.backup.as_ref().map(|backups| BackupStatus {
            next_at: backups.next_at.map(whole_seconds),
            continuous: backups.continuous.clone(),
            ..latches.backup.unwrap_or_default()
        }),
        standby: standby_status(observed),
        restored: latches.restored.or_else(|| restored(observed)),
        retention: plan.retention.as_ref().map(|retention| retention.status.clone()),
        links: latches.links,
        awaits_encryption: latches.awaits_encryption,
        security: latches.security,
        cluster_id: latches.cluster_id,
        initialisation: latches.initialisation,
        operation: plan.operation.clone(),
        replicas: count(observed.pods.len()),
        ready_replicas: count(observed.pods.iter().filter(|pod| pod.ready).count()),
        members_ready: Some(format!("{voters_ready}/{}", observed.desired.replicas)),
        members,
        read_replicas: plan.read_replicas.as_ref().map(|_| ReadReplicasStatus {
            members: read_replica_members(observed),
            replicas: count(replicas.len()),
            ready_replicas: count(replicas.iter().filter(|pod| pod.ready && !pod.deleting).count()),
        }),
        leader: observed.leader().map(|pod| pod.name.clone()),
        consistency: observed.checked.as_ref().map(|checked| checked.result),
        selector: Some(selector_text(&observed.desired.name)),
        version: super::plan::oldest_version(observed),
        feature_level: feature_level(observed, plan, latches.feature_level),
    }
}

/// The feature level. While it is being raised, this is the recorded level.
pub(crate) fn feature_level(observed: &Observed, plan: &Plan, latch: Option<u32>) -> Option<u32> {
    let raise = |action: &Action| matches!(action, Action::RaiseFeatureLevel { .. });
    if plan.actions.iter().any(raise) { latch } else { observed.feature_level() }
}

/// The point at which the store began, as its first member reports it.
fn restored(observed: &Observed) -> Option<RestoredPoint> {
    let nodes = observed.pods.iter().filter_map(|pod| pod.node.as_ref());
    let mut own =
        nodes.filter(|node| observed.status.cluster_id.as_ref() == Some(&node.cluster_id));
    let origin = own.find_map(|node| node.origin.clone())?;
    Some(RestoredPoint {
        cluster_id: origin.from_cluster_id,
        backup_id: origin.backup_id,
        position: origin.position,
        last_event: event_time(origin.last_event_us),
        notices: origin.notices,
    })
}

/// The target size and the current size of the volumes.
fn storage(observed: &Observed, store: &EventStore) -> StorageStatus {
    let latch = store.status.as_ref().and_then(|status| status.storage.clone()).unwrap_or_default();
    let used = |claim: &&ClaimView| claim.ordinal < observed.desired.replicas;
    let sizes = observed.claims.iter().filter(used).map(|claim| claim.capacity_bytes);
    let mut status = StorageStatus {
        size: Some(wanted_size(store)),
        capacity: sizes.min().filter(|bytes| *bytes > 0).map(quantity),
        ..latch
    };
    record_moves(observed, &mut status);
    status
}

/// The store's latest known position. It changes with every event, so it is updated at most once per
/// [`PROGRESS_INTERVAL`].
fn progress(observed: &Observed) -> Option<Progress> {
    let before = observed.status.progress.clone();
    let has_leader = observed.membership.is_some();
    let leader = observed.leader().and_then(|pod| pod.node.as_ref()).filter(|_| has_leader);
    let Some(leader) = leader else { return before };
    if let Some(before) = &before {
        let is_recent = observed.now.duration_since(before.seen_at.0) < PROGRESS_INTERVAL;
        if is_recent || before.next_position == leader.next_position {
            return Some(before.clone());
        }
    }
    Some(Progress { next_position: leader.next_position, seen_at: whole_seconds(observed.now) })
}

/// Records an approved plan. It can give up members, whose volumes a move must then keep.
pub(crate) fn approve_remediation(status: &mut EventStoreStatus, plan: Remediation) {
    status.remediation = Some(plan);
    if let Some(storage) = &mut status.storage {
        storage.vacated_claim = None;
    }
}

/// Moves the completed remediation plan to the list of completed plans.
pub(crate) fn complete_remediation(status: &mut EventStoreStatus, epoch: u64, now: Timestamp) {
    let Some(plan) = status.remediation.take() else { return };
    status.remediated.push(RemediationRecord {
        nonce: plan.nonce,
        kind: plan.kind,
        summary: plan.summary.chars().take(MESSAGE_CHARS_MAX).collect(),
        epoch,
        completed_at: whole_seconds(now),
    });
    let too_many = status.remediated.len().saturating_sub(REMEDIATED_MAX);
    status.remediated.drain(..too_many);
    status.epoch = status.epoch.max(Some(epoch).filter(|epoch| *epoch > 0));
}

/// The members. Without a leader these are the last known ones.
pub(crate) fn members(observed: &Observed) -> Vec<MemberStatus> {
    let Some(membership) = &observed.membership else {
        let mut members = observed.status.members.clone();
        for member in &mut members {
            // Without a leader the absence is unknown. It is measured again from the next leader on.
            member.away_since = None;
            member.ready =
                observed.pod_of(member.node_id).is_some_and(|pod| pod.ready && !pod.deleting);
            if member.role == MemberRole::Leader {
                member.role = MemberRole::Follower;
            }
        }
        return members;
    };
    let known = |node_id: u64| observed.status.members.iter().find(|one| one.node_id == node_id);
    let away_since = |member: &Member| {
        let since = known(member.node_id).and_then(|known| known.away_since.clone());
        let away = !observed.is_up(membership, member);
        away.then(|| since.unwrap_or_else(|| whole_seconds(observed.now)))
    };
    let mut members: Vec<MemberStatus> = membership
        .members
        .iter()
        .map(|member| {
            let pod = observed.pod_of(member.node_id);
            let node = pod.and_then(|pod| pod.node.as_ref());
            MemberStatus {
                node_id: member.node_id,
                name: member.name.clone(),
                role: match () {
                    () if member.node_id == membership.leader_id => MemberRole::Leader,
                    () if member.voter => MemberRole::Follower,
                    () => MemberRole::Learner,
                },
                ready: pod.is_some_and(|pod| pod.ready) && observed.is_up(membership, member),
                volume_id: Some(member.volume_id.clone()).filter(|id| !id.is_empty()),
                kubernetes_node: pod.and_then(|pod| pod.machine.clone()),
                version: node.map(|node| node.version.clone()).filter(|text| !text.is_empty()),
                away_since: away_since(member),
                scrubbed_at: node.and_then(|node| event_time(node.files.scrubbed_us)),
            }
        })
        .collect();
    members.sort_by_key(|member| member.node_id);
    members
}

fn read_replica_members(observed: &Observed) -> Vec<MemberStatus> {
    let Some(membership) = &observed.membership else {
        return observed.status.read_replicas.clone().unwrap_or_default().members;
    };
    let describe = |member: &Member| {
        let pod = observed.read_replicas.pods.iter().find(|pod| pod.name == member.name);
        MemberStatus {
            node_id: member.node_id,
            name: member.name.clone(),
            role: MemberRole::Learner,
            ready: pod.is_some_and(|pod| pod.ready && !pod.deleting),
            volume_id: Some(member.volume_id.clone()),
            kubernetes_node: pod.and_then(|pod| pod.machine.clone()),
            version: pod.and_then(|pod| Some(pod.node.as_ref()?.version.clone())),
            away_since: None,
            scrubbed_at: pod.and_then(|pod| event_time(pod.node.as_ref()?.files.scrubbed_us)),
        }
    };
    membership.read_replicas.iter().map(describe).collect()
}

/// The conditions. A failed action overrides the plan's verdict in `Ready`, `Reconciling` and `Stalled`.
fn conditions(
    observed: &Observed,
    latches: &EventStoreStatus,
    plan: &Plan,
    failure: Option<&act::Error>,
    generation: Option<i64>,
) -> Vec<Condition> {
    let verdict = origin::judge(observed, latches, &plan.verdict);
    let (why, message) = match failure {
        Some(failure) => (failure.reason(), failure.to_string()),
        None => (verdict.reason, verdict.message.clone()),
    };
    let message = message.as_str();
    let outcome = match (failure, verdict.outcome) {
        (Some(failure), _) if !failure.retryable() => Outcome::Stalled,
        (Some(_), Outcome::Settled) => Outcome::Working,
        (_, outcome) => outcome,
    };
    let text = |flag: bool| if flag { "True" } else { "False" };
    // A paused store stays ready as long as it has a leader.
    let ready = match outcome {
        Outcome::Settled => "True",
        Outcome::Paused => latches
            .conditions
            .iter()
            .find(|one| one.type_ == condition::READY)
            .map_or("Unknown", |one| match one.status.as_str() {
                "True" => text(observed.leader().is_some()),
                _ => "False",
            }),
        Outcome::Working | Outcome::Stalled => "False",
    };
    let (initialised, initialised_why, initialised_message) = match &latches.cluster_id {
        Some(id) => ("True", "Initialised", format!("The store exists. Its cluster id is {id}.")),
        None => ("False", "NotInitialised", "The store does not exist yet.".to_owned()),
    };
    let has_sole_voter = observed.membership.as_ref().is_some_and(|it| it.voters().count() == 1);
    let (quorum, quorum_why, quorum_message) = match verdict.quorum {
        Some(true) if has_sole_voter && observed.desired.replicas > 1 => (
            "True",
            "LeaderElected",
            "The store has one voter, so it acknowledges events that only one volume has.",
        ),
        Some(true) => ("True", "LeaderElected", "The store has a leader and a quorum."),
        Some(false) => {
            ("False", reason::NO_QUORUM, "The store has no leader, so it refuses appends.")
        }
        None => ("Unknown", "NotAsked", "The members were not asked."),
    };
    let (consistent, consistent_why, consistent_message) = match &observed.checked {
        None => ("Unknown", "NotChecked", "No leader is available to check the consistency."),
        Some(checked) => {
            let (status, why) = match checked.result {
                Consistency::Healthy => ("True", "MembersAgree"),
                Consistency::Degraded => ("True", "Degraded"),
                Consistency::NoQuorum => ("Unknown", reason::NO_QUORUM),
                Consistency::SplitBrain => ("False", reason::SPLIT_BRAIN),
            };
            (status, why, checked.message.as_str())
        }
    };
    let list = [
        (condition::READY, ready, why, message),
        (condition::RECONCILING, text(outcome == Outcome::Working), why, message),
        (condition::STALLED, text(outcome == Outcome::Stalled), why, message),
        (condition::INITIALISED, initialised, initialised_why, initialised_message.as_str()),
        (condition::QUORUM, quorum, quorum_why, quorum_message),
        (condition::CONSISTENT, consistent, consistent_why, consistent_message),
    ];
    let files = assess_files(observed);
    let findings = [
        (condition::FILES_INTACT, &files),
        (condition::STORAGE_READY, &plan.storage),
        (condition::FEATURE_LEVEL_RAISED, &plan.level),
    ];
    let backups = plan.backup.as_ref().map(|backups| (condition::BACKED_UP, &backups.finding));
    let retention = plan.retention.as_ref().map(|it| (condition::RETENTION_APPLIED, &it.finding));
    let archive = plan.archive.as_ref().map(|it| (condition::ARCHIVE_CONFIGURED, it));
    let replicas =
        plan.read_replicas.as_ref().map(|it| (condition::READ_REPLICAS_READY, &it.finding));
    let optional = [backups, retention, archive, replicas].into_iter().flatten();
    let findings = findings.into_iter().chain(optional).map(|(type_, finding)| {
        let status = finding.status.map_or("Unknown", text);
        (type_, status, finding.reason, finding.message.as_str())
    });
    let before = &latches.conditions;
    list.into_iter()
        .chain(findings)
        .map(|(type_, status, reason, message)| Condition {
            observed_generation: generation,
            ..condition_since(before, observed.now, type_, status, reason, message)
        })
        .collect()
}

/// A condition whose transition time is kept while its status stays the same.
pub(crate) fn condition_since(
    before: &[Condition],
    now: Timestamp,
    type_: &str,
    status: &str,
    reason: &str,
    message: &str,
) -> Condition {
    let before = before.iter().find(|one| one.type_ == type_ && one.status == status);
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: shorten(message),
        last_transition_time: before
            .map_or_else(|| whole_seconds(now), |before| before.last_transition_time.clone()),
        observed_generation: None,
    }
}

/// Removes the middle of a message that is longer than [`MESSAGE_CHARS_MAX`].
fn shorten(message: &str) -> String {
    const GAP: &str = " ... ";
    let length = message.chars().count();
    if length <= MESSAGE_CHARS_MAX {
        return message.to_owned();
    }
    let beginning = MESSAGE_CHARS_MAX - MESSAGE_END_CHARS - GAP.chars().count();
    let beginning = message.chars().take(beginning);
    let end = message.chars().skip(length - MESSAGE_END_CHARS);
    beginning.chain(GAP.chars()).chain(end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_message_keeps_the_approval_nonce() {
        let plan = "ä".repeat(2 * MESSAGE_CHARS_MAX);
        let ending = "To approve, set spec.remediation.approve to 0123456789abcdef.";
        let long = condition_since(
            &[],
            Timestamp::UNIX_EPOCH,
            condition::READY,
            "False",
            reason::APPROVAL_NEEDED,
            &format!("{plan} {ending}"),
        );
        assert_eq!(long.message.chars().count(), MESSAGE_CHARS_MAX);
        assert!(long.message.starts_with("ää") && long.message.ends_with(ending));
        assert_eq!(shorten(ending), ending);
    }
}
