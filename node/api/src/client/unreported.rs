//! Collects what the messages of a read report beside its events, until the caller takes it.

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
}

impl Unreported {
    pub fn add_failures(&self, failures: Option<v1::FilterFailures>) {
        let Some(more) = failures else { return };
        let mut reports = self.lock();
        let none = v1::FilterFailures { events: 0, missing_fields: 0, ..more };
        let all = reports.filter_failures.get_or_insert(none);
        all.events += more.events;
        all.missing_fields += more.missing_fields;
    }

    pub fn lock(&self) -> MutexGuard<'_, Reports> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
