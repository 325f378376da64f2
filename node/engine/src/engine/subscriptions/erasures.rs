//! The erasures that the reader of a subscription owes. An erasure has no position, so the progress cannot show it.

use std::sync::Arc;

use super::Subscriptions;
use crate::engine::keys::Keys;

/// A reader has applied the erasures up to a revision of the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedErasures {
    pub revision: u64,
    /// No later erasure is older than this time, in microseconds since 1970 UTC.
    pub epoch_us: u64,
}

/// Whether the copy of a reader lacks an erasure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReaderErasures {
    /// The store had this number of erased keys. A restore can erase further ones without a command.
    Confirmed { erased_keys: u64 },
    /// In microseconds since 1970 UTC.
    Owed { since_us: u64 },
}

impl ReaderErasures {
    /// The state after a report of the reader.
    pub fn after(before: Option<Self>, applied: AppliedErasures, keys: &Keys, now_us: u64) -> Self {
        if applied.revision >= keys.erasure_revision() {
            return Self::Confirmed { erased_keys: keys.erased() };
        }
        let since_us = before.and_then(|it| it.owed_since_us(keys)).unwrap_or(now_us);
        Self::Owed { since_us: since_us.max(applied.epoch_us).min(now_us) }
    }

    /// `None`: the reader owes no erasure. 0: it owes one from before a restore.
    pub fn owed_since_us(self, keys: &Keys) -> Option<u64> {
        match self {
            Self::Confirmed { erased_keys } => (erased_keys < keys.erased()).then_some(0),
            Self::Owed { since_us } => Some(since_us),
        }
    }
}

impl Subscriptions {
    /// Records that all readers owe an erasure.
    pub(in crate::engine) fn note_erasure(&mut self, now_us: u64) {
        for state in self.by_name.values_mut() {
            if matches!(state.reader, Some(ReaderErasures::Confirmed { .. })) {
                Arc::make_mut(state).reader = Some(ReaderErasures::Owed { since_us: now_us });
            }
        }
    }
}
