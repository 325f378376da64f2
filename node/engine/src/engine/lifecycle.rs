//! Deletes, tombstones and truncates streams. Each of these removals changes the stream's head and writes a notice to
//! the stream `$streams`.

use super::Engine;
use super::error::ReadError;
use super::expectation::Expectation;
use super::head::{Head, StreamStatus};
use super::notice::{NOTICES_STREAM, StreamChange, notice_record};
use super::outcome::{Outcome, Removed};
use super::refusal::Refusal;
use crate::event::has_control;

impl Engine {
    /// Deletes a stream. Repeating it changes nothing and returns the first result.
    pub(super) fn delete(
        &mut self,
        stream_id: &str,
        expectation: Expectation,
    ) -> Result<Outcome, ReadError> {
        let head = self.head(stream_id)?;
        let unexpected = || Refusal::unexpected(stream_id, expectation, head.as_ref());
        let refusal = match &head {
            None if expectation.is_met(None) => not_found(stream_id),
            Some(Head { status: StreamStatus::Tombstoned, .. }) => tombstoned_refusal(stream_id),
            Some(head)
                if head.status == StreamStatus::Deleted && expectation_fits(expectation, head) =>
            {
                return Ok(Outcome::Deleted(removal_result(head)));
            }
            Some(head) if expectation.is_met(Some(head)) => {
                let removed = self.remove_all(stream_id, *head, StreamStatus::Deleted)?;
                return Ok(Outcome::Deleted(removed));
            }
            None | Some(_) => unexpected(),
        };
        Ok(Outcome::Refused(refusal))
    }

    /// Tombstones a stream, also one whose name was never used. Repeating it returns the first result.
    pub(super) fn tombstone(
        &mut self,
        stream_id: &str,
        expectation: Expectation,
    ) -> Result<Outcome, ReadError> {
        if has_control(stream_id) {
            return Ok(Outcome::Refused(Refusal::InvalidName { name: stream_id.to_owned() }));
        }
        let head = self.head(stream_id)?;
        if let Some(head) = &head
            && head.status == StreamStatus::Tombstoned
        {
            return Ok(if expectation_fits(expectation, head) {
                Outcome::Tombstoned(removal_result(head))
            } else {
                Outcome::Refused(tombstoned_refusal(stream_id))
            });
        }
        if !expectation.is_met(head.as_ref()) {
            let refusal = Refusal::unexpected(stream_id, expectation, head.as_ref());
            return Ok(Outcome::Refused(refusal));
        }
        let head = head.unwrap_or(Head::unused());
        let removed = self.remove_all(stream_id, head, StreamStatus::Tombstoned)?;
        Ok(Outcome::Tombstoned(removed))
    }

    /// Removes the versions below `before_version`. Changes nothing if the stream already begins there or later.
    pub(super) fn truncate(
        &mut self,
        stream_id: &str,
        before_version: u64,
        expectation: Expectation,
    ) -> Result<Outcome, ReadError> {
        let found = self.head(stream_id)?;
        let unexpected = || Refusal::unexpected(stream_id, expectation, found.as_ref());
        let refusal = match found {
            None if expectation.is_met(None) => not_found(stream_id),
            None => unexpected(),
            Some(Head { status: StreamStatus::Tombstoned, .. }) => tombstoned_refusal(stream_id),
            Some(head) if !expectation.is_met(Some(&head)) => unexpected(),
            Some(Head { status: StreamStatus::Deleted, .. }) => {
                Refusal::StreamDeleted { stream_id: stream_id.to_owned() }
            }
            Some(head) if before_version > head.next_version => Refusal::TruncateBeyondEnd {
                stream_id: stream_id.to_owned(),
                before_version,
                next_version: head.next_version,
            },
            Some(head) if before_version <= head.first_version => {
                return Ok(Outcome::Truncated(removal_result(&head)));
            }
            Some(mut head) => {
                let notices = self.head(NOTICES_STREAM)?;
                head.first_epoch_us = self.epoch_of_version(stream_id, &head, before_version)?;
                let gone = before_version - head.first_version;
                head.first_version = before_version;
                self.state.count_removed(stream_id, gone, false);
                self.hide(stream_id, &mut head, gone, true);
                let removed =
                    self.write_stream_notice(StreamChange::Truncated, stream_id, head, notices);
                return Ok(Outcome::Truncated(removed));
            }
        };
        Ok(Outcome::Refused(refusal))
    }

    /// The time of a readable version; 0 for the version after the last one.
    pub(super) fn epoch_of_version(
        &self,
        stream_id: &str,
        head: &Head,
        version: u64,
    ) -> Result<u64, ReadError> {
        if version == head.next_version {
            return Ok(0);
        }
        let missing = || ReadError::VersionMissing { stream_id: stream_id.to_owned(), version };
        let stored = self.stream_record(stream_id, version)?.ok_or_else(missing)?;
        Ok(stored.epoch_us)
    }

    fn remove_all(
        &mut self,
        stream_id: &str,
        mut head: Head,
        status: StreamStatus,
    ) -> Result<Removed, ReadError> {
        let notices = self.head(NOTICES_STREAM)?;
        let snapshots = self.snapshots_to_delete(stream_id)?;
        let existed = head.status == StreamStatus::Live && head.next_version > 0;
        let events = head.events();
        self.state.count_removed(stream_id, events, existed);
        head.status = status;
        head.first_version = head.next_version;
        head.first_epoch_us = 0;
        self.hide(stream_id, &mut head, events, true);
        let change = match status {
            StreamStatus::Tombstoned => StreamChange::Tombstoned,
            StreamStatus::Deleted | StreamStatus::Live => StreamChange::Deleted,
        };
        let next_version = head.next_version;
        let removed = self.write_stream_notice(change, stream_id, head, notices);
        if let Some(snapshots) = snapshots {
            self.delete_snapshots_of_stream(stream_id, &snapshots, next_version);
        }
        Ok(removed)
    }

    /// Registers the events that a removal has just taken from a head. For the arguments, see [`Self::hold`].
    pub(super) fn hide(
        &mut self,
        stream_id: &str,
        head: &mut Head,
        events: u64,
        may_be_needed: bool,
    ) {
        if head.next_version > 0 {
            let notice = self.state.next_position;
            self.removals.add(stream_id);
            self.removals_end = notice + 1;
            self.active.add_removal(notice, stream_id, head.first_version - events);
        }
        self.hold(stream_id, head, events, may_be_needed);
    }

    /// Stores the stream's new head and writes the notice of the removal. Cannot fail. `notices` is the head of the
    /// stream of notices.
    fn write_stream_notice(
        &mut self,
        change: StreamChange,
        stream_id: &str,
        mut head: Head,
        notices: Option<Head>,
    ) -> Removed {
        let position = self.state.next_position;
        head.noticed_at = Some(position);
        let is_between_imports =
            super::subscriptions::is_journal(stream_id) && self.journals_between_imports();
        let is_dated = is_between_imports && self.level() >= super::FeatureLevel::DATED_NOTICES;
        let occurred_at_us = is_dated.then_some(self.state.epoch_us.cast_signed());
        let record = notice_record(change, stream_id, &head, position, occurred_at_us);
        self.active.set_head(stream_id, head);
        // The changed stream may be the stream of notices itself.
        let notices = self.active.head_here(NOTICES_STREAM).copied().or(notices);
        self.active.add_record_bytes(record.bytes().len());
        if is_between_imports {
            self.push_between_imports(record, notices);
        } else {
            self.push(record, notices);
        }
        removal_result(&head)
    }
}

/// Whether the expectation of a repeated removal fits the stream. Only an exact version can differ.
fn expectation_fits(expectation: Expectation, head: &Head) -> bool {
    match expectation {
        Expectation::Exact(version) => head.last_version() == Some(version),
        Expectation::Any | Expectation::NoStream | Expectation::StreamExists => true,
    }
}

/// The result of a removal that left the stream with this head.
fn removal_result(head: &Head) -> Removed {
    Removed {
        first_version: head.first_version,
        last_version: head.last_version(),
        position: head.noticed_at.unwrap_or(head.last_position),
    }
}

fn not_found(stream_id: &str) -> Refusal {
    Refusal::StreamNotFound { stream_id: stream_id.to_owned() }
}

fn tombstoned_refusal(stream_id: &str) -> Refusal {
    Refusal::StreamTombstoned { stream_id: stream_id.to_owned() }
}
