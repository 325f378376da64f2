//! Applies scavenges. The work depends on the number of cuts, not on the number of removed events.

use std::collections::BTreeMap;

use super::command::{CutOutcome, Scavenge, StreamCut};
use super::notice::scavenge_record;
use crate::engine::Engine;
use crate::engine::error::ReadError;
use crate::engine::head::{Head, StreamStatus};
use crate::engine::notice::NOTICES_STREAM;
use crate::engine::outcome::Outcome;
use crate::engine::refusal::Refusal;

impl Engine {
    pub(in crate::engine) fn scavenge(
        &mut self,
        scavenge: &Scavenge,
    ) -> Result<Outcome, ReadError> {
        let changes = self.state.subscriptions.changes();
        if scavenge.subscription_changes.is_some_and(|seen| seen != changes) {
            return Ok(Outcome::Refused(Refusal::SubscriptionsChanged));
        }
        let notices = self.head(NOTICES_STREAM)?;
        let mut outcomes = Vec::with_capacity(scavenge.cuts.len());
        // Nothing changes before all files are read.
        let mut truncated: BTreeMap<&str, Truncated> = BTreeMap::new();
        for cut in &scavenge.cuts {
            let stream_id = cut.stream_id.as_str();
            let decided = if truncated.contains_key(stream_id) {
                Err(CutOutcome::Changed)
            } else {
                self.truncated_by(cut)?
            };
            outcomes.push(match decided {
                Ok(stream) => {
                    truncated.insert(stream_id, stream);
                    CutOutcome::Removed
                }
                Err(outcome) => outcome,
            });
        }
        if !truncated.is_empty() {
            self.truncate_all(truncated, notices);
        }
        Ok(Outcome::Scavenged(outcomes))
    }

    /// The stream after a cut, or why nothing is removed.
    fn truncated_by(&self, cut: &StreamCut) -> Result<Result<Truncated, CutOutcome>, ReadError> {
        let StreamCut { stream_id, before_version, .. } = cut;
        let Some(mut head) = self.head(stream_id)? else { return Ok(Err(CutOutcome::Changed)) };
        let is_unchanged =
            head.status == StreamStatus::Live && head.first_version == cut.first_version;
        let removes = head.first_version < *before_version && *before_version <= head.next_version;
        if !is_unchanged || !removes {
            return Ok(Err(CutOutcome::Changed));
        }
        if cut.needs_snapshot && !self.snapshots_of(stream_id)?.reaches(before_version - 1) {
            return Ok(Err(CutOutcome::NoSnapshot));
        }
        head.first_epoch_us = match cut.first_epoch_us {
            Some(epoch_us) if *before_version < head.next_version => epoch_us,
            // The event was appended after the leader chose the cut, so it is probably still in memory.
            _ => self.epoch_of_version(stream_id, &head, *before_version)?,
        };
        let events = before_version - head.first_version;
        head.first_version = *before_version;
        Ok(Ok(Truncated { head, events, holds: cut.holds }))
    }

    /// Stores the new heads of at least one stream, and writes one notice for all of them. Cannot fail. `notices` is
    /// the head of the stream of notices.
    fn truncate_all(&mut self, truncated: BTreeMap<&str, Truncated>, notices: Option<Head>) {
        let position = self.state.next_position;
        let heads = truncated.iter().map(|(stream_id, truncated)| (*stream_id, &truncated.head));
        let record = scavenge_record(heads, position);
        for (stream_id, Truncated { mut head, events, holds }) in truncated {
            self.state.count_removed(stream_id, events, false);
            self.hide(stream_id, &mut head, events, holds);
            head.noticed_at = Some(position);
            self.active.set_head(stream_id, head);
        }
        // The stream of notices may itself be truncated.
        let notices = self.active.head_here(NOTICES_STREAM).copied().or(notices);
        self.active.add_record_bytes(record.bytes().len());
        self.push(record, notices);
    }
}

/// A stream after a cut.
#[derive(Debug)]
struct Truncated {
    head: Head,
    /// Number of removed events.
    events: u64,
    holds: bool,
}
