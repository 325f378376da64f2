//! The interface by which a read of the engine uses a filter.

use std::fmt::Debug;

use memchr::memmem::Finder;

use super::layer::Posting;
use super::page::RecordedEvent;
use super::page_work::PageWork;
use super::query::QueryItem;

/// Whether a removed event had a type, a tag or an id; `None`: unknown.
pub type HasKey<'a> = dyn Fn(Posting<'_>) -> Option<bool> + 'a;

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

    /// Whether a removed event would be selected, by its stream, if that is known, and its keys. `None`: these do not
    /// decide it.
    fn selects_by_keys(&self, _stream_id: Option<&str>, _has_key: &HasKey<'_>) -> Option<bool> {
        None
    }

    /// Whether the event is selected. It is called for every candidate, because the indexes refer to records, not
    /// events, and may return too many. Adds the steps of parsing and of expressions to `work`, also if it fails.
    fn evaluate(&self, event: &RecordedEvent, work: &mut PageWork) -> Result<bool, SelectError>;

    /// Like [`Self::evaluate`], for a single event outside of a scan.
    fn selects(&self, event: &RecordedEvent) -> Result<bool, SelectError> {
        self.evaluate(event, &mut PageWork::default())
    }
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

/// Whether any of the values is true. `None` stands for an unknown value.
pub(crate) fn any_of(values: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let mut any = Some(false);
    for value in values {
        match value {
            Some(true) => return value,
            Some(false) => {}
            None => any = None,
        }
    }
    any
}

/// Whether all values are true. `None` stands for an unknown value.
pub(crate) fn all_of(values: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    any_of(values.into_iter().map(|value| Some(!value?))).map(|any_is_false| !any_is_false)
}
