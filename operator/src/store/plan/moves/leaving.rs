//! The volumes that a move deletes, and what keeps it from doing so.
//!
//! A volume may have events that the store lacks: in data that is set aside, or because its member was given up in a
//! recovery. So a move deletes only the volume of a member that it has removed itself.

use reckon_crds::StorageStatus;

use super::{must_move, needs_spare};
use crate::store::plan::{Action, ClaimView, Observed, Obstacle, PodView};

/// The pods whose volumes the move has still to delete, also that of the spare voter.
pub fn pods(observed: &Observed) -> Vec<&PodView> {
    let (voters, replicas) = (observed.desired.replicas, &observed.read_replicas);
    let of_voters = observed.pods.iter().filter(|pod| {
        let is_old = |it: &ClaimView| must_move(observed, it) && !is_vacated(observed, it);
        (pod.ordinal < voters && observed.claim(pod.ordinal).is_some_and(is_old))
            || (pod.ordinal == voters && needs_spare(observed))
    });
    let of_replicas = replicas.pods.iter().filter(|pod| {
        let claim = replicas.claims.iter().find(|it| it.ordinal == pod.ordinal);
        Some(pod.ordinal) < replicas.count && claim.is_some_and(|it| must_move(observed, it))
    });
    of_voters.chain(of_replicas).collect()
}

/// Why no further volume may be deleted.
pub(in crate::store::plan) fn find_aside(observed: &Observed) -> Option<&Obstacle> {
    pods(observed).into_iter().find_map(|pod| pod.node.as_ref()?.aside.as_ref())
}

/// Whether the move removes the member of this claim, or has done so.
pub(super) fn is_vacated(observed: &Observed, claim: &ClaimView) -> bool {
    let storage = observed.status.storage.as_ref();
    storage.is_some_and(|it| it.vacated_claim.as_ref() == Some(&claim.name))
}

/// Whether an old claim without a member has nothing that the store lacks.
pub(super) fn is_dispensable(observed: &Observed, claim: &ClaimView) -> bool {
    claim.pending.is_some()
        || claim.deleting
        || claim.ordinal >= observed.desired.replicas
        || is_vacated(observed, claim)
}

/// The action that must precede the removal of the member with this ordinal.
pub(in crate::store::plan) fn vacate(observed: &Observed, ordinal: i32) -> Option<Action> {
    let claim = observed.claim(ordinal).filter(|claim| !is_vacated(observed, claim))?;
    Some(Action::RecordVacated { claim: claim.name.clone() })
}

/// Ends the record of a vacated claim when a member runs on the right volume there.
pub(super) fn record(observed: &Observed, status: &mut StorageStatus) {
    let Some(membership) = &observed.membership else { return };
    let is_done = |claim: &ClaimView| {
        let mut pods = membership.members.iter().filter_map(|it| observed.pod_of(it.node_id));
        !must_move(observed, claim) && pods.any(|pod| pod.ordinal == claim.ordinal)
    };
    status.vacated_claim.take_if(|name| {
        let mut claims = observed.claims.iter();
        status.spare_claim.is_none() || claims.any(|claim| claim.name == *name && is_done(claim))
    });
}
