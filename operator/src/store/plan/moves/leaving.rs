//! The volumes that a move deletes, and what keeps it from doing so.
//!
//! A volume may have events that the store lacks: in data that is set aside, or because its member was given up in a
//! recovery. So a move deletes only the volume of a member that it has removed itself.

use reckon_crds::StorageStatus;

use super::{is_spare, must_move, needs_spare};
use crate::store::plan::{Action, ClaimView, Halt, Observed, PodView};

/// The volumes that the move has still to delete, with their pods. That of the spare voter is one of them.
pub fn volumes(observed: &Observed) -> Vec<(&PodView, &ClaimView)> {
    let (voters, replicas) = (observed.desired.replicas, &observed.read_replicas);
    let of_voters =
        observed.pods.iter().filter_map(|pod| Some((pod, observed.claim(pod.ordinal)?)));
    let of_voters = of_voters.filter(|(_, claim)| {
        (claim.ordinal < voters && must_move(observed, claim) && !is_vacated(observed, claim))
            || (claim.ordinal == voters && needs_spare(observed))
    });
    let of_replicas = replicas.pods.iter().filter_map(|pod| {
        let claim = replicas.claims.iter().find(|it| it.ordinal == pod.ordinal)?;
        (Some(pod.ordinal) < replicas.count && must_move(observed, claim)).then_some((pod, claim))
    });
    of_voters.chain(of_replicas).collect()
}

/// Why no further volume may be deleted.
pub(in crate::store::plan) fn find_halt(observed: &Observed) -> Option<&Halt> {
    volumes(observed).into_iter().find_map(|(pod, _)| pod.node.as_ref()?.halt.as_ref())
}

/// Whether the move removes the member of this claim, or has done so.
pub(super) fn is_vacated(observed: &Observed, claim: &ClaimView) -> bool {
    let storage = observed.status.storage.as_ref();
    storage.is_some_and(|it| it.vacated_claim.as_ref() == Some(&claim.name))
}

/// Whether an old claim is replaced before a member joins on it. Any other one gets a member first, which then moves.
pub(in crate::store::plan) fn is_given_up(observed: &Observed, claim: &ClaimView) -> bool {
    let is_empty = claim.pending.is_some() || claim.deleting;
    let is_spare = claim.ordinal >= observed.desired.replicas;
    must_move(observed, claim) && (is_empty || is_spare || is_vacated(observed, claim))
}

/// Whether a claim that is given up has nothing that the store lacks. That of the spare voter may be a retained one: then
/// its node must have answered.
pub(super) fn is_dispensable(observed: &Observed, claim: &ClaimView) -> bool {
    let pod = observed.pods.iter().find(|pod| pod.ordinal == claim.ordinal);
    let is_new = observed.status.storage.as_ref().is_some_and(|it| is_spare(it, claim));
    is_vacated(observed, claim)
        || pod.is_some_and(|pod| match &pod.node {
            Some(node) => node.halt.is_none(),
            None => claim.lost || (is_new && pod.start_problem.is_some()),
        })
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
