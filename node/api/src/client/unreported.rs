//! Collects what the messages of a read report beside its events, until the caller takes it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
    /// By event type.
    pub upcast_revisions: BTreeMap<String, String>,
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
        for v1::UpcastRevision { event_type, revision } in &batch.upcast_revisions {
            let earlier = reports.upcast_revisions.insert(event_type.clone(), revision.clone());
            reports.has_mixed_upcasts |= earlier.is_some_and(|earlier| earlier != *revision);
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, Reports> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl v1::FilterFailures {
    /// Adds the failures of two parts of a scan.
    pub fn sum(earlier: Option<Self>, later: Option<Self>) -> Option<Self> {
        earlier.into_iter().chain(later).reduce(|earlier, later| Self {
            events: earlier.events + later.events,
            missing_fields: earlier.missing_fields + later.missing_fields,
            ..earlier
        })
    }
}
