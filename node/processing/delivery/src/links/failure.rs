//! Why a started link makes no progress.

use std::fmt;

use reckon_base::limits;
use reckon_engine::engine::RecordedEvent;
use reckon_engine::engine::links::{LinkAdvance, LinkRun, LinkState, LinkTally};

/// Why a started link makes no progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkFailure {
    Event(FailedEvent),
    /// The cause is not one event: for example, the disk is full or a file is damaged.
    Other(String),
}

/// A source event that a link cannot process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedEvent {
    pub position: u64,
    epoch_us: u64,
    /// Names the position and the cause, without event data.
    error: String,
}

impl FailedEvent {
    pub(super) fn new(event: &RecordedEvent, cause: &str) -> Self {
        let error = error_prefix(event.position) + cause;
        Self {
            position: event.position,
            epoch_us: event.epoch_us,
            error: error.chars().take(limits::LINK_ERROR_CHARS_MAX).collect(),
        }
    }

    /// Whether the last failed event that a link has skipped has this position.
    pub fn is_last_skipped(link: &LinkState, position: u64) -> bool {
        link.tally.last_error.starts_with(&error_prefix(position))
    }

    /// The advance that skips only this event. Apply ignores it unless the checkpoint is at the event.
    pub fn skip(&self, name: String, run: LinkRun) -> LinkAdvance {
        let mut tally = LinkTally::default();
        self.count_skipped(&mut tally);
        let from = self.position;
        LinkAdvance { name, run, from, next: from + 1, tally, records: Vec::new() }
    }

    pub(super) fn count_skipped(&self, tally: &mut LinkTally) {
        tally.processed += 1;
        tally.failed += 1;
        tally.last_position = self.position;
        tally.last_epoch_us = self.epoch_us;
        tally.last_error.clone_from(&self.error);
    }
}

impl fmt::Display for FailedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.error)
    }
}

impl fmt::Display for LinkFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event(event) => event.fmt(f),
            Self::Other(cause) => f.write_str(cause),
        }
    }
}

fn error_prefix(position: u64) -> String {
    format!("event at position {position}: ")
}
