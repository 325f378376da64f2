//! Readers that also return some removed events, for their delivery.

use super::StateReader;
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::holds::Claim;
use crate::event::StoredRecord;

/// The removed events that a reader returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sight {
    None,
    Held(Claim),
    /// Those at or after a position, as far as they are not reclaimed.
    StoredFrom(u64),
}

impl Sight {
    /// The version and the position from which on the removed events of a stream are returned; `None`: none is.
    fn bounds(self, head: &Head) -> Option<(u64, u64)> {
        match self {
            Self::None => None,
            Self::Held(claim) => Some((claim.first_version(head)?, 0)),
            Self::StoredFrom(position) => (position <= head.last_position
                && position < head.noticed_at?)
                .then_some((0, position)),
        }
    }

    /// No lower version of the stream is returned.
    pub fn lowest_version(self, head: &Head) -> u64 {
        self.bounds(head).map_or(head.first_version, |(version, _)| version)
    }

    /// The version from which on the events of a record are returned.
    pub fn first_version_in(self, head: &Head, stored: &StoredRecord) -> u64 {
        self.bounds(head).map_or(head.first_version, |(version, position)| {
            let by_position = stored.first_version + position.saturating_sub(stored.first_position);
            version.max(by_position).min(head.first_version)
        })
    }
}

impl StateReader {
    /// A reader for a subscription or link: its pages also have the held events of the claim.
    #[must_use]
    pub fn with_claim(&self, claim: Claim) -> Self {
        Self { sight: Sight::Held(claim), ..self.clone() }
    }

    /// A reader whose pages also have the removed events at or after a position. It lacks the reclaimed ones.
    #[must_use]
    pub fn with_removed_from(&self, position: u64) -> Self {
        Self { sight: Sight::StoredFrom(position), ..self.clone() }
    }

    /// The head of a stream, with the first version that this reader returns. If that is a removed one, its time is
    /// unknown, and given as 0.
    pub(in crate::engine) fn head(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        let Some(head) = self.stored_head(stream_id)? else { return Ok(None) };
        let first_version = match self.sight.bounds(&head) {
            None => return Ok(Some(head)),
            Some((version, 0)) => version,
            Some((_, position)) => {
                self.lowest_version_from(stream_id, position)?.min(head.first_version)
            }
        };
        let first_epoch_us =
            if first_version < head.first_version { 0 } else { head.first_epoch_us };
        Ok(Some(Head { first_version, first_epoch_us, ..head }))
    }
}
