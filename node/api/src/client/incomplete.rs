//! Fails a call whose answer lacks events, unless the client accepts that.

use std::collections::HashMap;

use super::Client;
use super::error::Error;
use crate::Reason;
use crate::v1::{self, read_from};

/// Why an answer is incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lack {
    Removed(v1::RemovedEvents),
    /// Events were removed before the call has reached them.
    Overtaken,
    FilterFailed(v1::FilterFailures),
    /// A follower starts after the end of the store or of its stream.
    FutureStart,
}

impl Client {
    /// Returns a client whose reads, followers, counts and searches for causes continue without
    /// missing events, and only report them. Otherwise these calls fail with [`Reason::EventsMissing`].
    ///
    /// Folds, aggregates, append conditions and readers of changes have their own option.
    #[must_use]
    pub fn accept_incomplete(self) -> Self {
        Self { accepts_incomplete: true, ..self }
    }

    pub(super) fn check_complete(&self, lack: Option<Lack>) -> Result<(), Error> {
        lack.filter(|_| !self.accepts_incomplete).map_or(Ok(()), |lack| Err(lack.into()))
    }
}

impl Lack {
    /// The lack of a call with this start. A deleted and reused stream is a new stream, unless the call starts at a
    /// version of the deleted one.
    pub fn of_start(
        removed: Option<v1::RemovedEvents>,
        from: Option<v1::ReadFrom>,
    ) -> Option<Self> {
        let removed = removed?;
        let start = from.and_then(|from| from.kind);
        let starts_earlier =
            matches!(start, Some(read_from::Kind::At(version)) if version < removed.first_version);
        (!removed.deleted || starts_earlier).then_some(Self::Removed(removed))
    }

    pub fn of_batch(batch: &v1::EventBatch) -> Option<Self> {
        batch.overtaken.then_some(Self::Overtaken).or(batch.filter_failures.map(Self::FilterFailed))
    }

    /// The lack of an answer with these fields.
    pub fn of_answer(
        removed: Option<v1::RemovedEvents>,
        filter_failures: Option<v1::FilterFailures>,
    ) -> Option<Self> {
        removed.map(Self::Removed).or(filter_failures.map(Self::FilterFailed))
    }
}

impl From<Lack> for Error {
    fn from(lack: Lack) -> Self {
        let mut metadata = HashMap::new();
        let cause = match lack {
            Lack::Removed(v1::RemovedEvents { position: Some(position), .. }) => {
                metadata.insert("position".to_owned(), position.to_string());
                format!("selected events are removed, such as the one at position {position}")
            }
            Lack::Removed(v1::RemovedEvents { first_version, .. }) => {
                metadata.insert("first_version".to_owned(), first_version.to_string());
                format!("the events of the stream below version {first_version} are removed")
            }
            Lack::Overtaken => "events were removed before the call has reached them".to_owned(),
            Lack::FilterFailed(failures) => {
                format!("the filter cannot be evaluated for {} of the events", failures.events)
            }
            Lack::FutureStart => {
                "the start is after the end, so the next events would be skipped".to_owned()
            }
        };
        Self::Refused {
            code: Reason::EventsMissing.code(),
            reason: Some(Reason::EventsMissing),
            message: format!("{cause}; use `Client::accept_incomplete` to continue without them"),
            metadata,
            retry_after: None,
        }
    }
}
