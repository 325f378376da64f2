//! Adds up the failures of a filter that the messages of a read report.

use std::sync::{Arc, Mutex, PoisonError};

use crate::v1;

/// The failures that the caller has not taken yet. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Unreported(Arc<Mutex<Option<v1::FilterFailures>>>);

impl Unreported {
    pub fn add(&self, failures: Option<v1::FilterFailures>) {
        let Some(more) = failures else { return };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let all = all.get_or_insert(v1::FilterFailures { events: 0, missing_fields: 0, ..more });
        all.events += more.events;
        all.missing_fields += more.missing_fields;
    }

    pub fn take(&self) -> Option<v1::FilterFailures> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
