//! What users must know about the beginning of a store with `spec.restoreFrom`.

use reckon_crds::EventStoreStatus;

use crate::store::plan::{Observed, Outcome, Verdict, reason};

/// The verdict for the conditions. A store that has skipped its restore serves, but is not as specified.
pub(super) fn judge(observed: &Observed, latches: &EventStoreStatus, verdict: &Verdict) -> Verdict {
    let mut judged = verdict.clone();
    if verdict.outcome != Outcome::Settled || observed.desired.restore_from.is_none() {
        return judged;
    }
    // A store that this resource has restored has its UID as cluster id.
    if latches.cluster_id.as_ref().is_some_and(|id| *id != observed.desired.uid) {
        judged.outcome = Outcome::Stalled;
        judged.reason = reason::RESTORE_SKIPPED;
        "Nothing was restored from spec.restoreFrom: the store uses the volumes of an earlier EventStore of this name. \
         For a restore, choose another name. To keep these events, remove spec.restoreFrom."
            .clone_into(&mut judged.message);
    } else if latches.restored.as_ref().is_some_and(|it| !it.notices.is_empty()) {
        judged.message.push_str(" Read status.restored.notices about its restore.");
    }
    judged
}
