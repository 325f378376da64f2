//! Decides whether a store can write archives.

use super::verdict::{Finding, reason};
use super::{FEATURE_LEVEL_OF_DATA, Observed};

/// The state of the objects that archives need.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveView {
    /// The kind and name of an object in `spec.archive` that pods cannot use.
    pub missing: Option<String>,
    /// A pod that does not have the specified URL.
    pub outdated_pod: Option<String>,
}

/// The finding about archives; `None` without `spec.archive`.
pub fn assess(observed: &Observed) -> Option<Finding> {
    let view = observed.archive.as_ref()?;
    let (reason, message) = if let Some(object) = &view.missing {
        let message = format!("The {object} in spec.archive does not exist or is being deleted.");
        (reason::ARCHIVE_OBJECT_MISSING, message)
    } else if observed.is_standby() {
        let message = "Archives begin after the promotion.".to_owned();
        return Some(Finding { status: None, reason: reason::STANDBY, message });
    } else if observed.feature_level() < Some(FEATURE_LEVEL_OF_DATA) {
        (reason::ARCHIVE_DELAYED, format!("Archives need feature level {FEATURE_LEVEL_OF_DATA}."))
    } else if let Some(pod) = &view.outdated_pod {
        (reason::ARCHIVE_DELAYED, format!("Pod {pod} does not have the archive URL yet."))
    } else {
        (reason::ARCHIVE_CONFIGURED, "All pods have the archive URL.".to_owned())
    };
    Some(Finding { status: Some(reason == reason::ARCHIVE_CONFIGURED), reason, message })
}
