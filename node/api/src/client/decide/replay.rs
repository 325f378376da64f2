//! One read of a stream, which is folded into a state.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;

use super::Folded;
use super::error::FoldError;
use super::fold::{Allowed, AnyState, ErasedFold};
use crate::client::{Client, Error, ReadEvents};
use crate::snapshot_record::{ReadRevisions, Revisions};
use crate::{Reason, v1};

/// A fold of one stream.
#[derive(Clone, Copy)]
pub(super) struct Replay<'a> {
    pub client: &'a Client,
    pub stream_id: &'a str,
    pub fold: &'a ErasedFold,
}

pub(super) struct Replayed {
    pub folded: Folded<Box<AnyState>>,
    /// The number of events that `evolve` has received.
    pub events: u64,
    /// The read has continued with other upcasts, so the fold must be repeated.
    pub has_mixed_upcasts: bool,
}

/// A read whose first batch has arrived, with the requested revisions.
pub(super) struct OpenRead {
    first: Option<v1::Event>,
    rest: ReadEvents,
}

impl OpenRead {
    /// Whether the stream was deleted with the version at which the read begins.
    pub fn begins_anew(&self) -> bool {
        self.rest.header().removed.is_some_and(|removed| removed.deleted)
    }

    pub fn revisions(&self) -> ReadRevisions {
        self.rest.reports().upcast_revisions.clone()
    }
}

impl Replay<'_> {
    /// Folds from the first event.
    pub async fn fold_all(self, allowed: Allowed) -> Result<Replayed, FoldError> {
        let revisions = Revisions::new();
        let read = self.open(0, &revisions).await?;
        let state = (self.fold.initial)();
        let folded = Folded { state, version: None, doubt: false, revisions: Some(revisions) };
        match read {
            Some(read) => self.advance(folded, read, allowed).await,
            None => Ok(Replayed { folded, events: 0, has_mixed_upcasts: false }),
        }
    }

    /// Folds from the first event. `None`: events are missing, whatever the fold allows.
    pub async fn fold_whole(self) -> Result<Option<Replayed>, FoldError> {
        match self.fold_all(Allowed::default()).await {
            Err(FoldError::Incomplete { .. }) => Ok(None),
            whole => whole.map(Some),
        }
    }

    /// `None`: the stream does not exist.
    pub async fn open(self, version: u64, saved: &Revisions) -> Result<Option<OpenRead>, Error> {
        let upcast = self.fold.upcast;
        let request = v1::ReadRequest {
            stream_id: self.stream_id.to_owned(),
            from: Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::At(version)) }),
            upcast,
            accept_unconverted: self.fold.accept_unconverted,
            revisions_of: if upcast { saved.keys().cloned().collect() } else { Vec::new() },
            ..Default::default()
        };
        // The fold knows which removed events its snapshot includes.
        let client = self.client.clone().accept_incomplete();
        let Some(mut rest) = if_found(client.read(request).await)? else { return Ok(None) };
        Ok(Some(OpenRead { first: rest.try_next().await?, rest }))
    }

    /// Applies the events of a read that the state does not include yet.
    pub async fn advance(
        self,
        mut folded: Folded<Box<AnyState>>,
        mut read: OpenRead,
        allowed: Allowed,
    ) -> Result<Replayed, FoldError> {
        let header = *read.rest.header();
        let mut next = folded.version.map_or(0, |version| version + 1);
        if header.removed.is_none_or(|removed| removed.deleted) {
            next = next.max(header.first_version.try_into().unwrap_or(0));
        }
        let mut is_whole = true;
        let mut types = BTreeSet::new();
        let mut events = 0;
        while let Some(event) = read.first {
            if event.version >= next {
                is_whole &= self.check_adjacent(next, event.version, allowed)? && !event.erased;
                is_whole &= event.upcast_error.is_empty();
                self.evolve(&mut *folded.state, &event, allowed)?;
                next = event.version + 1;
                events += 1;
                types.insert(event.event_type);
            }
            read.first = read.rest.try_next().await?;
        }
        folded.version = header.last_version.try_into().ok();
        is_whole &=
            self.check_adjacent(next, folded.version.map_or(0, |last| last + 1), allowed)?;

        let reports = read.rest.reports();
        folded.revisions = folded.revisions.filter(|_| is_whole).map(|saved| {
            let mut revisions: Revisions = types.into_iter().map(|name| (name, None)).collect();
            revisions.extend(saved);
            for (name, revision) in &mut revisions {
                if !self.fold.upcast {
                    *revision = Some(String::new());
                } else if let Some(reported) = reports.upcast_revisions.get(name) {
                    *revision = Some(reported.revision.clone());
                }
            }
            revisions
        });
        Ok(Replayed { folded, events, has_mixed_upcasts: reports.has_mixed_upcasts })
    }

    /// Returns whether the read has skipped no version.
    fn check_adjacent(
        self,
        expected: u64,
        found: u64,
        allowed: Allowed,
    ) -> Result<bool, FoldError> {
        if found > expected && !allowed.removed {
            return Err(
                self.incomplete(&format!("removed events below version {found}"), "allow_removed")
            );
        }
        Ok(found <= expected)
    }

    fn evolve(
        self,
        state: &mut AnyState,
        event: &v1::Event,
        allowed: Allowed,
    ) -> Result<(), FoldError> {
        let version = event.version;
        if event.erased && !allowed.erased {
            return Err(
                self.incomplete(&format!("the erased data of version {version}"), "allow_erased")
            );
        }
        if !event.upcast_error.is_empty() && !self.fold.accept_unconverted {
            let message = event.upcast_error.clone();
            return Err(FoldError::Upcast { stream_id: self.stream_id.into(), version, message });
        }
        let evolved = (self.fold.evolve)(state, event);
        evolved.map_err(|source| FoldError::Evolve {
            stream_id: self.stream_id.into(),
            version,
            source,
        })
    }

    fn incomplete(self, lack: &str, option: &str) -> FoldError {
        let message = format!(
            "stream {:?} lacks {lack}; set `{option}` if the decision does not depend on these events",
            self.stream_id
        );
        FoldError::Incomplete { message }
    }
}

/// `None`: the stream or its snapshot does not exist.
pub(super) fn if_found<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer.as_ref().err().and_then(Error::reason) {
        Some(Reason::StreamNotFound | Reason::StreamDeleted | Reason::SnapshotNotFound) => Ok(None),
        _ => answer.map(Some),
    }
}
