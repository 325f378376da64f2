//! Collects what the messages of a read report beside its events, until the caller takes it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::snapshot_record::ReadRevisions;
use crate::v1;

/// The reports that the caller has not taken yet. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Unreported(Arc<Mutex<Reports>>);

#[derive(Debug, Default)]
pub(super) struct Reports {
    pub filter_failures: Option<v1::FilterFailures>,
    pub left_out: Option<v1::LeftOut>,
    pub overtaken: bool,
    pub doubt: bool,
    pub upcast_revisions: ReadRevisions,
    /// A continued read has met other upcasts.
    pub has_mixed_upcasts: bool,
}

impl Unreported {
    pub fn add_failures(&self, failures: Option<v1::FilterFailures>) {
        let mut reports = self.lock();
        reports.filter_failures = v1::FilterFailures::sum(reports.filter_failures, failures);
    }

    pub fn add_batch(&self, batch: &v1::EventBatch) {
        self.add_failures(batch.filter_failures);
        let mut reports = self.lock();
        reports.overtaken |= batch.overtaken;
        reports.doubt |= batch.doubt;
        for current in &batch.upcast_revisions {
            let earlier =
                reports.upcast_revisions.insert(current.event_type.clone(), current.clone());
            reports.has_mixed_upcasts |= earlier.is_some_and(|it| it.revision != current.revision);
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, Reports> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl v1::FilterFailures {
    /// The number of events that have the fields of the expression, but with values that it cannot use.
    pub const fn unusable_values(&self) -> u64 {
        self.events - self.missing_fields
    }

    /// Adds the failures of two parts of a scan.
    pub fn sum(earlier: Option<Self>, later: Option<Self>) -> Option<Self> {
        earlier.into_iter().chain(later).reduce(|earlier, later| Self {
            events: earlier.events + later.events,
            missing_fields: earlier.missing_fields + later.missing_fields,
            ..earlier
        })
    }
}
