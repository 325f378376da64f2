//! What users must know about the beginning of a store with `spec.restoreFrom`.

use reckon_crds::EventStoreStatus;

use crate::store::plan::Observed;

pub(super) const RESTORE_SKIPPED: &str = "Nothing was restored from spec.restoreFrom: the store uses the volumes of an \
    earlier EventStore of this name. For a restore, choose another name.";

/// The addition to the message of `Ready`.
pub(super) fn remark(observed: &Observed, latches: &EventStoreStatus) -> Option<&'static str> {
    observed.desired.restore_from.as_ref()?;
    // A store that this resource has restored has its UID as cluster id.
    if *latches.cluster_id.as_ref()? != observed.desired.uid {
        return Some(RESTORE_SKIPPED);
    }
    let has_notices = !latches.restored.as_ref()?.notices.is_empty();
    has_notices.then_some("Read status.restored.notices about its restore.")
}
