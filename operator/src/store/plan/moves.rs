//! Moves the members to volumes of another class or a smaller size, one after the other.
//!
//! First a spare voter joins on a new volume. That proves the volume before a member is given up, and keeps the number of
//! copies. Then each member is removed, its claim is deleted, and its pod joins again. The spare voter leaves last.
//!
//! Only a change of the specification begins a move: claims may differ from it because a person has changed them.

pub(super) mod leaving;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use reckon_crds::StorageStatus;

use super::membership::Store;
use super::verdict::{Finding, Outcome, Verdict, reason};
use super::{
    Action, ClaimClass, ClaimView, Halt, ManagementMode, Member, Observed, Obstacle, Plan, SetView,
    remediation,
};
use crate::store::resources::{Names, bytes, quantity};

/// The data may fill this share of a smaller volume, in percent. Merges and the reserve of a node need the rest.
const FILLED_PERCENT_MAX: u128 = 70;

/// The reasons of the steps that a move consists of.
const STEP_REASONS: [&str; 5] = [
    reason::READY,
    reason::SCALING_UP,
    reason::SCALING_DOWN,
    reason::WAITING_FOR_PODS,
    reason::REPLACING_MEMBER,
];

/// The size after automatic growth, if it applies instead of the specified one. A lowered size overrides it.
pub fn grown_size(status: Option<&StorageStatus>, specified_bytes: u128) -> Option<&Quantity> {
    let grown = status?.grown_to.as_ref()?;
    (bytes(grown) > Some(specified_bytes) && !is_lowered(status, specified_bytes)).then_some(grown)
}

/// Automatic growth has precedence over a lowered size that the data does not fit into.
pub fn give_up_lowered_size(status: &mut StorageStatus, specified: Quantity) {
    if bytes(&specified).is_some_and(|it| is_lowered(Some(status), it)) {
        status.accepted_size = Some(specified);
    }
}

/// The facts about moves for the status. A specification is accepted when no claim has to move for it.
pub fn record(observed: &Observed, status: &mut StorageStatus) {
    let desired = &observed.desired;
    let has_old_class =
        observed.set.as_ref().is_some_and(|set| set.claim_class != desired.storage_class);
    let is_unfinished =
        has_old_class || find_unmoved(observed).is_some() || find_shortage(observed).is_some();
    record_spare(observed, status, is_unfinished);
    leaving::record(observed, status);
    // A retained claim of the old class moves when a member is to use it again.
    let mut claims = observed.claims.iter().chain(&observed.read_replicas.claims);
    let retains_old_class =
        desired.storage_class.is_some() && claims.any(|it| it.class != desired.storage_class);
    status.accepted_class = Some(if is_unfinished || retains_old_class {
        accepted_class(observed).to_owned()
    } else {
        desired.storage_class.clone().unwrap_or_default()
    });
    if is_unfinished {
        return;
    }
    if shrinks(observed) {
        status.grown_to = None;
    }
    let used = observed.claims.iter().filter(|claim| claim.ordinal < desired.replicas);
    match used.map(|claim| claim.requested_bytes).min() {
        Some(smallest) if smallest < desired.storage_bytes => {
            status.accepted_size.get_or_insert_with(|| quantity(smallest));
        }
        None if status.accepted_size.is_none() => {}
        _ => status.accepted_size = Some(desired.storage_size.clone()),
    }
}

/// Records the claim of the spare voter, from the beginning of a move until that claim is deleted.
fn record_spare(observed: &Observed, status: &mut StorageStatus, is_unfinished: bool) {
    let desired = &observed.desired;
    // A recovery can give up the spare voter, whose volume then has events that the store lacks.
    let spare = observed.claims.iter().find(|it| status.spare_claim.as_ref() == Some(&it.name));
    let recovered = spare.filter(|_| remediation::plan_in_progress(observed).is_some());
    let recorded = observed.claims.iter().find(|claim| is_kept_by_recovery(status, claim));
    status.recovery_claim_uid = recovered.or(recorded).map(|claim| claim.uid.clone());
    if has_voter_to_move(observed) && desired.mode == ManagementMode::Full {
        let name = format!("{}{}", Names::claim_prefix(&desired.name), desired.replicas);
        if status.spare_claim.as_ref() != Some(&name) {
            status.retained_claim_uid = observed.claim(desired.replicas).map(|it| it.uid.clone());
            status.spare_claim = Some(name);
        }
        return;
    }
    let mut unused = observed.claims.iter().filter(|it| it.ordinal >= desired.replicas);
    if !is_unfinished && !unused.any(|claim| is_spare(status, claim)) {
        (status.spare_claim, status.retained_claim_uid) = (None, None);
    }
}

/// Whether a move has added a claim for its spare voter.
pub(super) fn is_spare(status: &StorageStatus, claim: &ClaimView) -> bool {
    status.spare_claim.as_ref() == Some(&claim.name)
        && status.retained_claim_uid.as_ref() != Some(&claim.uid)
        && !is_kept_by_recovery(status, claim)
}

/// Whether a claim belonged to the spare voter during a recovery.
pub(super) fn is_kept_by_recovery(status: &StorageStatus, claim: &ClaimView) -> bool {
    status.recovery_claim_uid.as_ref() == Some(&claim.uid)
}

/// Replaces an outdated claim template, and reports a move. [`Store`] changes the members.
pub(super) fn plan(observed: &Observed, plan: &mut Plan) {
    if let Some(mut message) = find_shortage(observed) {
        if plan.storage.status == Some(false) {
            message = format!("{message} {}", plan.storage.message);
        }
        report_halt(plan, reason::VOLUME_TOO_SMALL, message);
        return;
    }
    let is_formed = observed.status.cluster_id.is_some();
    let is_stable = plan.remediation.is_none() && (!is_formed || observed.membership.is_some());
    // A refused claim keeps the later pods from being created too, so only another template brings the quorum back.
    let is_refused = observed.set.as_ref().is_some_and(|set| set.pod_refusal.is_some());
    let may_act = observed.desired.mode == ManagementMode::Full
        && plan.shape.is_some()
        && (is_stable || is_refused);
    let is_outdated = observed.set.as_ref().is_some_and(|set| is_template_outdated(observed, set));
    if is_outdated || !is_recorded(observed) {
        // The template may be the only record of the class, so growth must not replace it.
        plan.actions.retain(|action| !matches!(action, Action::ReplaceSet { .. }));
    }
    if let Some(set) = observed.set.as_ref().filter(|set| may_act && !set.deleting) {
        if is_outdated {
            let name = observed.desired.name.clone();
            // Only a `StatefulSet` brings a deleted pod back.
            let restarts = plan.actions.iter().any(|it| matches!(it, Action::RestartPod { .. }));
            if is_recorded(observed) && !restarts {
                plan.actions.push(Action::ReplaceSet { name, uid: set.uid.clone() });
            }
            plan.verdict = plan.verdict.clone().of_changed_objects();
        } else if !is_formed {
            let is_own = |claim: &ClaimView| claim.made_for.as_ref() == Some(&observed.desired.uid);
            let empty = observed
                .claims
                .iter()
                .filter(|it| it.pending.is_some() && is_own(it) && must_move(observed, it));
            plan.actions.extend(empty.flat_map(|claim| release(claim, &observed.pods)));
        }
    }
    let Some(claim) = find_unmoved(observed) else { return };
    let when = if may_act && is_formed { "" } else { " when the store runs" };
    let message = match leaving::find_halt(observed) {
        Some(Halt { reason, obstacle: Obstacle::Lasting(cause) }) => {
            return report_halt(plan, reason, format!("{cause}."));
        }
        Some(Halt { obstacle: Obstacle::Passing(cause), .. }) => format!("{cause}."),
        None => format!(
            "The members move to the volumes in spec.storage{when}; claim {} is still the old one.",
            claim.name
        ),
    };
    if needs_spare(observed) && may_act && STEP_REASONS.contains(&plan.verdict.reason) {
        let step =
            if plan.verdict.outcome == Outcome::Settled { "" } else { &plan.verdict.message };
        let moving = format!("The members move to new volumes, beside one spare voter. {step}");
        let moving = Verdict::working(reason::MOVING_VOLUMES, moving.trim_end());
        plan.verdict = Verdict { quorum: plan.verdict.quorum, ..moving };
    }
    plan.storage = Finding { status: Some(false), reason: reason::MOVING_VOLUMES, message };
}

/// Reports that a move waits for a person.
fn report_halt(plan: &mut Plan, reason: &'static str, message: String) {
    if STEP_REASONS.contains(&plan.verdict.reason) {
        plan.verdict =
            Verdict { quorum: plan.verdict.quorum, ..Verdict::stalled(reason, &message) };
    }
    plan.storage = Finding { status: Some(false), reason, message };
}

/// Whether the store needs one more voter than specified.
pub(super) fn needs_spare(observed: &Observed) -> bool {
    let mut used = observed.claims.iter().filter(|it| it.ordinal < observed.desired.replicas);
    observed.status.cluster_id.is_some()
        && used.any(|it| it.pending.is_none() && must_move(observed, it))
}

/// Whether a claim must be replaced.
pub(super) fn must_move(observed: &Observed, claim: &ClaimView) -> bool {
    differs(observed, claim) && find_shortage(observed).is_none()
}

/// Whether new claims would differ from the specification. A template that is only too small waits for the growth.
pub(super) fn is_template_outdated(observed: &Observed, set: &SetView) -> bool {
    let desired = &observed.desired;
    let has_other_size = is_requested(observed) && set.claim_bytes != observed.volume_bytes();
    let differs = has_other_size
        || set.claim_class != desired.storage_class
        || set.claim_metadata != desired.claim_metadata;
    differs && find_shortage(observed).is_none()
}

/// Deletes a claim, and the pod that delays its deletion.
pub(super) fn release(claim: &ClaimView, pods: &[super::PodView]) -> Vec<Action> {
    let deletion = (!claim.deleting)
        .then(|| Action::DeleteClaim { claim: claim.name.clone(), uid: claim.uid.clone() });
    let pod = pods.iter().find(|pod| pod.ordinal == claim.ordinal && !pod.deleting);
    let restart = pod.map(|pod| Action::RestartPod { pod: pod.name.clone(), uid: pod.uid.clone() });
    deletion.into_iter().chain(restart).collect()
}

/// Whether the volumes are about to become smaller.
pub(super) fn is_shrinking(observed: &Observed) -> bool {
    shrinks(observed) && find_shortage(observed).is_none()
}

fn shrinks(observed: &Observed) -> bool {
    is_lowered(observed.status.storage.as_ref(), observed.desired.storage_bytes)
}

impl<'a> Store<'a> {
    /// The next member to remove for its volume: one that is not ready, or else the leader last. All others must serve.
    pub(super) fn member_to_move(&self) -> Option<&'a Member> {
        let members = &self.membership.members;
        let serves =
            |member: &Member| self.is_up(member) && self.pod(member).is_some_and(|pod| pod.ready);
        let unmoved = members.iter().filter(|member| !self.stays(member));
        let next = unmoved
            .min_by_key(|it| (serves(it), it.node_id == self.membership.leader_id, it.node_id))?;
        let has_spare = members.len() > usize::try_from(self.observed.desired.replicas).ok()?;
        let others_serve =
            members.iter().all(|member| member == next || (member.voter && serves(member)));
        // Only its node knows of data that is set aside. Its new pod would have the newest template.
        let is_kept = self.pod(next).is_none_or(|pod| pod.ready && pod.obstacle.is_some())
            || self.observed.set.as_ref().is_some_and(|set| set.pod_refusal.is_some())
            || leaving::find_halt(self.observed).is_some();
        let is_prepared = has_spare && self.has_new_template() && is_recorded(self.observed);
        (is_prepared && others_serve && !is_kept).then_some(next)
    }

    /// Whether a member keeps its volume. The spare voter does so even if the class changes again.
    pub(super) fn stays(&self, member: &Member) -> bool {
        self.ordinal(member) >= Some(self.observed.desired.replicas) || !self.has_old_volume(member)
    }

    fn has_old_volume(&self, member: &Member) -> bool {
        let claim = self.ordinal(member).and_then(|ordinal| self.observed.claim(ordinal));
        claim.is_some_and(|claim| must_move(self.observed, claim))
    }

    /// Whether the pod of this ordinal has no member, and a volume that is old or being deleted. It must not join.
    pub(super) fn awaits_new_volume(&self, ordinal: i32) -> bool {
        let runs = self.observed.pods.iter().any(|it| it.ordinal == ordinal && it.node.is_some());
        let is_old =
            |it: &ClaimView| (it.deleting && runs) || leaving::is_given_up(self.observed, it);
        self.observed.claim(ordinal).is_some_and(is_old)
            && self.membership.members.iter().all(|member| self.ordinal(member) != Some(ordinal))
    }

    /// Deletes the old claims without a member, while the other volumes are known to work.
    pub(super) fn release_old_volumes(&self) -> Vec<Action> {
        if !self.has_new_template() {
            return Vec::new();
        }
        let claims = self
            .observed
            .claims
            .iter()
            .filter(|it| it.ordinal < self.target && self.awaits_new_volume(it.ordinal));
        let safe = claims.filter(|claim| {
            claim.pending.is_some()
                || claim.deleting
                || (self.all_up() && leaving::is_dispensable(self.observed, claim))
        });
        safe.flat_map(|claim| release(claim, &self.observed.pods)).collect()
    }

    pub(super) fn has_new_template(&self) -> bool {
        let set = self.observed.set.as_ref();
        set.is_some_and(|set| !set.deleting && !is_template_outdated(self.observed, set))
    }
}

fn has_voter_to_move(observed: &Observed) -> bool {
    observed
        .claims
        .iter()
        .any(|it| it.ordinal < observed.desired.replicas && must_move(observed, it))
}

/// Whether the status has what a restart of the operator or a revert needs to know about the old volumes.
fn is_recorded(observed: &Observed) -> bool {
    observed.status.storage.as_ref().is_some_and(|it| {
        it.accepted_class.as_deref() == Some(accepted_class(observed))
            && (it.spare_claim.is_some() || !has_voter_to_move(observed))
    })
}

fn is_lowered(status: Option<&StorageStatus>, specified_bytes: u128) -> bool {
    status.and_then(|it| bytes(it.accepted_size.as_ref()?)) > Some(specified_bytes)
}

/// The specified class if it is unchanged, the earlier one if it was removed, and otherwise empty.
fn accepted_class(observed: &Observed) -> &str {
    let specified = observed.desired.storage_class.as_deref().unwrap_or_default();
    let recorded = observed.status.storage.as_ref().and_then(|it| it.accepted_class.as_deref());
    let of_template =
        observed.set.as_ref().map(|set| set.claim_class.as_deref().unwrap_or_default());
    match recorded.into_iter().chain(of_template).find(|class| *class != specified) {
        None => specified,
        Some(before) if specified.is_empty() => before,
        // Claims can have either class, so a revert must differ from the record too.
        Some(_) => "",
    }
}

fn is_requested(observed: &Observed) -> bool {
    let has_begun = observed.status.storage.as_ref().is_some_and(|it| it.spare_claim.is_some());
    let class = observed.desired.storage_class.as_deref();
    has_begun || shrinks(observed) || class.is_some_and(|it| it != accepted_class(observed))
}

fn differs(observed: &Observed, claim: &ClaimView) -> bool {
    let class = &observed.desired.storage_class;
    let wanted_bytes = observed.volume_bytes();
    let has_other_class = class.is_some() && claim.class != *class;
    // Without a specified class, any volume will do. But a claim of a missing class may never get one.
    let awaits_removed_class = class.is_none()
        && claim.pending.as_ref().is_some_and(
            |it| matches!(&it.class, ClaimClass::Missing(name) if name == accepted_class(observed)),
        );
    let is_too_large = claim.requested_bytes > wanted_bytes && shrinks(observed);
    let cannot_grow = claim.requested_bytes < wanted_bytes && claim.expandable == Some(false);
    awaits_removed_class
        || ((has_other_class || is_too_large || cannot_grow) && is_requested(observed))
}

/// A claim of a voter or a read replica that has still to move.
fn find_unmoved(observed: &Observed) -> Option<&ClaimView> {
    let replicas = &observed.read_replicas;
    let of_voters = observed.claims.iter().filter(|it| it.ordinal < observed.desired.replicas);
    let of_replicas = replicas.claims.iter().filter(|it| Some(it.ordinal) < replicas.count);
    of_voters.chain(of_replicas).find(|claim| differs(observed, claim))
}

/// Explains that the data does not fit into the smaller volumes of a move.
fn find_shortage(observed: &Observed) -> Option<String> {
    let wanted_bytes = observed.volume_bytes();
    observed.claims.iter().find(|it| it.requested_bytes > wanted_bytes && differs(observed, it))?;
    let data_bytes =
        observed.pods.iter().filter_map(|pod| Some(pod.node.as_ref()?.data_bytes)).max()?;
    let needed_bytes = (u128::from(data_bytes) * 100).div_ceil(FILLED_PERCENT_MAX);
    (needed_bytes > wanted_bytes).then(|| {
        format!(
            "spec.storage.size is {}, but the data needs at least {}, so no member moves.",
            observed.desired.storage_size.0,
            quantity(needed_bytes.next_multiple_of(1 << 20)).0
        )
    })
}
