//! A fold uses a snapshot only if that has the state that its events would give.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::Folded;
use super::error::FoldError;
use super::fold::{AnyState, StateCodec};
use super::limits::{COMPARISONS_REMEMBERED, SNAPSHOTS_KEPT};
use super::replay::{Replay, Replayed, if_found};
use crate::client::Error;
use crate::client::event_data::is_json;
use crate::client::warnings::warn_throttled;
use crate::snapshot_record::{Mismatch, Revisions, SnapshotRecord};
use crate::v1;

/// The snapshots of one stream and fold.
#[derive(Clone, Copy)]
pub(super) struct SnapshotCache<'a> {
    replay: Replay<'a>,
    codec: &'a StateCodec,
}

/// The snapshots that a client has compared with their events.
#[derive(Debug, Default)]
pub(in crate::client) struct Comparisons(Mutex<HashMap<ComparedSnapshot, Comparison>>);

#[derive(Debug, PartialEq, Eq, Hash)]
struct ComparedSnapshot {
    stream_id: String,
    version: u64,
    saved_at_us: u64,
    state_type: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Equal,
    EventsMissing,
}

/// What a fold does with a snapshot whose upcasts are unknown.
#[derive(Clone, Copy)]
enum OnDoubt {
    Refuse,
    Accept,
}

/// The result of a fold from a snapshot, or why it has not begun.
type Continued = Result<Replayed, Mismatch>;

impl<'a> SnapshotCache<'a> {
    /// `None`: the fold uses no snapshots.
    pub fn of(replay: Replay<'a>) -> Option<Self> {
        replay.fold.codec.as_ref().map(|codec| Self { replay, codec })
    }

    /// Folds from the latest snapshot or from the first event, and saves a snapshot if one is due.
    pub async fn fold(self) -> Result<Replayed, FoldError> {
        let request = v1::LoadSnapshotRequest {
            stream_id: self.replay.stream_id.to_owned(),
            schema_version: Some(self.codec.version),
            ..Default::default()
        };
        let snapshot = if_found(self.replay.client.load_snapshot(request).await)?;
        let snapshot = snapshot.filter(|snapshot| !is_blank(&snapshot.data));
        let replayed = match &snapshot {
            Some(snapshot) => self.fold_with(snapshot).await?,
            None => self.replay.fold_all(self.replay.fold.allowed).await?,
        };
        if self.is_save_due(&replayed, snapshot.as_ref())
            && let Err(error) = self.save(&replayed.folded).await
        {
            // The decision does not need the snapshot.
            self.warn("is not saved", &error);
        }
        Ok(replayed)
    }

    /// Refuses a state that cannot replace its events.
    pub fn encode(
        self,
        state: &AnyState,
        version: Option<u64>,
        revisions: Option<&Revisions>,
    ) -> Result<v1::SaveSnapshotRequest, Error> {
        let refuse = |cause: &dyn Display| Error::InvalidRequest {
            message: format!("the state cannot replace its events: {cause}"),
        };
        let version = version.ok_or_else(|| refuse(&"its stream did not exist"))?;
        let revisions = revisions.ok_or_else(|| refuse(&"it lacks removed or erased events"))?;
        let data = (self.codec.encode)(state).map_err(|error| refuse(&error))?;
        let restored = self.decode(&data).map_err(|error| refuse(&error))?;
        if !(self.codec.are_equal)(state, &*restored) {
            return Err(refuse(&"it does not come back equal from its data"));
        }
        let record = SnapshotRecord {
            revisions: Some(revisions.clone()),
            upcast: Some(self.replay.fold.upcast),
            checked: Some(self.codec.name.clone()),
        };
        let content_type = if is_json(&data) { "" } else { "application/octet-stream" };
        Ok(v1::SaveSnapshotRequest {
            stream_id: self.replay.stream_id.to_owned(),
            version,
            data: data.into(),
            content_type: content_type.to_owned(),
            metadata: record.encode().into(),
            schema_version: Some(self.codec.version),
            ..Default::default()
        })
    }

    fn decode(self, data: &[u8]) -> Result<Box<AnyState>, Mismatch> {
        // The text of the error can contain values, which do not belong in logs.
        (self.codec.decode)(data).map_err(|_private| {
            Mismatch::Certain(format!("its data cannot be decoded as {}", self.codec.name))
        })
    }

    async fn fold_with(self, snapshot: &v1::Snapshot) -> Result<Replayed, FoldError> {
        let mismatch = match self.fold_if_matching(snapshot).await? {
            Ok(replayed) => return Ok(replayed),
            Err(mismatch) => mismatch,
        };
        self.warn("is ignored", &mismatch);
        let mut replayed = self.replay.fold_all(self.replay.fold.allowed).await;
        if let Err(FoldError::Incomplete { message }) = &mut replayed {
            *message = format!(
                "{message}. The snapshot at version {} is ignored: {mismatch}. Load it, convert its state, and save it \
                 again",
                snapshot.version
            );
        }
        replayed
    }

    async fn fold_if_matching(self, snapshot: &v1::Snapshot) -> Result<Continued, FoldError> {
        let record = SnapshotRecord::decode(&snapshot.metadata);
        let mut doubt = None;
        // A foreign snapshot may lack a part of its state, so a checked one replaces it if possible.
        if record.revisions.is_some() || self.replay.fold.snapshot_every.is_none() {
            match self.continue_from(snapshot, &record, OnDoubt::Refuse).await? {
                Ok(continued) if record.checked.as_ref() != Some(&self.codec.name) => {
                    return self.verify(snapshot, continued).await.map(Ok);
                }
                Err(Mismatch::Possible(cause)) => doubt = Some(cause),
                continued => return Ok(continued),
            }
        }
        let Some(whole) = self.replay.fold_whole().await? else {
            return self.continue_from(snapshot, &record, OnDoubt::Accept).await;
        };
        if let Some(doubt) = doubt {
            self.warn("is ignored", &doubt);
        }
        Ok(Ok(whole))
    }

    async fn continue_from(
        self,
        snapshot: &v1::Snapshot,
        record: &SnapshotRecord,
        on_doubt: OnDoubt,
    ) -> Result<Continued, FoldError> {
        let fold = self.replay.fold;
        let state = match self.decode(&snapshot.data) {
            Ok(state) => state,
            Err(mismatch) => return Ok(Err(mismatch)),
        };
        let revisions = record.folded_with();
        // The read begins with the last event of the snapshot, so that it reports a deletion since the loading.
        let read = self.replay.open(snapshot.version, &revisions).await?;
        let Some(read) = read.filter(|read| !read.begins_anew()) else {
            return self.replay.fold_all(fold.allowed).await.map(Ok);
        };
        let doubt = matches!(on_doubt, OnDoubt::Accept);
        let reported = fold.upcast.then(|| read.revisions());
        let saved_at_us = (!fold.accept_unconverted).then_some(snapshot.saved_at_us);
        match record.compare(reported.as_ref(), saved_at_us) {
            Ok(()) => {}
            Err(Mismatch::Possible(cause)) if doubt => {
                self.warn("is used unchecked, because events are missing", &cause);
            }
            Err(mismatch) => return Ok(Err(mismatch)),
        }
        let start =
            Folded { state, version: Some(snapshot.version), doubt, revisions: Some(revisions) };
        self.replay.advance(start, read, fold.allowed).await.map(Ok)
    }

    /// Compares the result of an unchecked snapshot once with that of all events, if they exist.
    async fn verify(
        self,
        snapshot: &v1::Snapshot,
        mut continued: Replayed,
    ) -> Result<Replayed, FoldError> {
        let comparisons = &self.replay.client.shared.comparisons;
        let key = ComparedSnapshot {
            stream_id: self.replay.stream_id.to_owned(),
            version: snapshot.version,
            saved_at_us: snapshot.saved_at_us,
            state_type: self.codec.name.clone(),
        };
        let known = comparisons.lock().get(&key).copied();
        let comparison = match known {
            Some(known) => known,
            None => match self.replay.fold_whole().await? {
                None => Comparison::EventsMissing,
                Some(whole) if whole.folded.version != continued.folded.version => {
                    return Ok(whole);
                }
                Some(whole)
                    if (self.codec.are_equal)(&*whole.folded.state, &*continued.folded.state) =>
                {
                    Comparison::Equal
                }
                Some(whole) => {
                    self.warn("is ignored", &"its events give another state");
                    return Ok(whole);
                }
            },
        };
        comparisons.remember(key, comparison);
        continued.folded.doubt = comparison == Comparison::EventsMissing;
        Ok(continued)
    }

    fn is_save_due(self, replayed: &Replayed, latest: Option<&v1::Snapshot>) -> bool {
        let Some(every) = self.replay.fold.snapshot_every else { return false };
        let Folded { version: Some(version), revisions: Some(revisions), .. } = &replayed.folded
        else {
            return false;
        };
        let unsaved =
            latest.map_or(replayed.events, |latest| version.saturating_sub(latest.version));
        let replaces_ignored = replayed.events > unsaved && revisions.values().all(Option::is_some);
        (unsaved >= every || replaces_ignored) && !replayed.has_mixed_upcasts
    }

    async fn save(self, folded: &Folded<Box<AnyState>>) -> Result<(), Error> {
        let mut request = self.encode(&*folded.state, folded.version, folded.revisions.as_ref())?;
        if !is_blank(&request.data) {
            request.keep = Some(SNAPSHOTS_KEPT);
            self.replay.client.save_snapshot(request).await?;
        }
        Ok(())
    }

    fn warn(self, problem: &str, cause: &dyn Display) {
        warn_throttled(&format!("a snapshot of {} {problem}", self.replay.stream_id), cause);
    }
}

impl Comparisons {
    fn remember(&self, snapshot: ComparedSnapshot, comparison: Comparison) {
        let mut known = self.lock();
        if known.len() >= COMPARISONS_REMEMBERED {
            known.retain(|_, _| rand::random());
        }
        known.insert(snapshot, comparison);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ComparedSnapshot, Comparison>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// As in the store, such a snapshot replaces no events.
fn is_blank(data: &[u8]) -> bool {
    matches!(data.trim_ascii(), b"" | b"null")
}
