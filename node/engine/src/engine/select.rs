//! The interface by which a read of the engine uses a filter.

use std::fmt::Debug;

use memchr::memmem::Finder;

use super::page::RecordedEvent;
use super::query::QueryItem;

/// Selects events. The filters of reads implement it.
pub trait Select: Debug + Send + Sync {
    /// Items such that every selected event matches at least one of them. The engine then reads only the records that
    /// the indexes contain for these items. `None`: the indexes cannot help, and every event is checked.
    fn candidates(&self) -> Option<&[QueryItem]>;

    /// The text with which the names of all selected streams begin. The engine then reads only their records.
    fn stream_prefix(&self) -> &str {
        Default::default()
    }

    /// Finds a type or tag that every selected event has. The engine then searches whole records for it.
    fn common_name(&self) -> Option<&Finder<'static>> {
        None
    }

    /// Whether the encoded event is certainly not selected. It is called first, for many events of a record, so it
    /// must be fast.
    fn rules_out(&self, _event: &[u8]) -> bool {
        false
    }

    /// Whether certainly no event of the stream is selected. Its events are then not decrypted, and need no key.
    fn rules_out_stream(&self, _stream_id: &str) -> bool {
        false
    }

    /// Whether the event is selected. It is called for every candidate, because the indexes refer to records, not
    /// events, and may return too many.
    fn selects(&self, event: &RecordedEvent) -> Result<bool, SelectError>;
}

/// Why a filter cannot decide on an event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectError {
    /// The evaluation needs too many steps. Both selecting and skipping the event could be wrong.
    #[error(
        "the expression needs more than {steps_max} steps on the event at position {position}; use fewer or smaller loops"
    )]
    TooCostly { position: u64, steps_max: u64 },
}
