//! Read, fold, decide and append, again after each conflict.

mod cache;
mod error;
mod fold;
mod limits;
mod replay;

pub(super) use cache::Comparisons;
use cache::SnapshotCache;
pub use error::{BoxError, DecideError, FoldError};
pub use fold::Fold;
use fold::{AnyState, ErasedFold, SAME_TYPE};
use futures::future::BoxFuture;
use replay::{Replay, Replayed};

use super::append::name_events;
use super::backoff::Backoff;
use super::{Client, Error, Expect};
use crate::snapshot_record::{Revisions, SnapshotRecord};
use crate::{Reason, v1};

/// The state of a stream at one version.
#[derive(Debug, Clone)]
pub struct Folded<S> {
    pub state: S,
    /// The last version in the state. `None`: the stream does not exist.
    pub version: Option<u64>,
    /// The state continues a snapshot that could not be checked, because its events are missing.
    pub doubt: bool,
    /// `None`: the state lacks events. Its snapshot would hide that from later decisions.
    revisions: Option<Revisions>,
}

/// The result of [`Client::decide`].
#[derive(Debug, Clone)]
pub struct Decision<S> {
    /// The state on which the decision was based, without the new events.
    pub folded: Folded<S>,
    /// `None`: the decision had no events.
    pub appended: Option<v1::AppendResponse>,
}

impl<S> Folded<S> {
    /// A state that the application has computed itself, for example from an outdated snapshot.
    pub fn at(version: u64, state: S) -> Self {
        let revisions = Some(SnapshotRecord::default().folded_with());
        Self { state, version: Some(version), doubt: false, revisions }
    }
}

impl Client {
    /// Folds a stream, passes its state to `decide`, and appends the returned events with the version that it has
    /// read. After a conflict it waits a random time and begins again.
    pub async fn decide<S: 'static, E>(
        &self,
        stream_id: &str,
        fold: &Fold<S>,
        mut decide: impl FnMut(&S) -> Result<Vec<v1::NewEvent>, E>,
    ) -> Result<Decision<S>, DecideError<E>> {
        let mut backoff = Backoff::new(self.options().backoff_first, self.options().backoff_max);
        let mut attempt = 1;
        loop {
            let folded = self.fold(stream_id, fold).await?;
            let events = decide(&folded.state).map_err(DecideError::Rejected)?;
            if events.is_empty() {
                return Ok(Decision { folded, appended: None });
            }
            let request = append_request(stream_id, folded.version, events);
            let error = match self.append_boxed(&request).await {
                Ok(appended) => return Ok(Decision { folded, appended: Some(appended) }),
                Err(error) => error,
            };
            if error.reason() != Some(Reason::WrongExpectedVersion)
                || attempt >= fold.erased.attempts
            {
                return Err(DecideError::Append { error, request: Box::new(request) });
            }
            attempt += 1;
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Returns the current state of a stream. It uses a snapshot only if that has the state that its events would give.
    pub async fn fold<S: 'static>(
        &self,
        stream_id: &str,
        fold: &Fold<S>,
    ) -> Result<Folded<S>, FoldError> {
        let Folded { state, version, doubt, revisions } =
            self.fold_erased(stream_id, &fold.erased).await?;
        Ok(Folded { state: *state.downcast().expect(SAME_TYPE), version, doubt, revisions })
    }

    /// Saves a state as a snapshot, and deletes no other one. Refuses a state that lacks events or does not come back
    /// equal.
    pub async fn save_state<S: Send + Sync + 'static>(
        &self,
        stream_id: &str,
        fold: &Fold<S>,
        folded: &Folded<S>,
    ) -> Result<v1::SaveSnapshotResponse, Error> {
        let replay = Replay { client: self, stream_id, fold: &fold.erased };
        let cache = SnapshotCache::of(replay).ok_or_else(|| needs_snapshots("save_state"))?;
        let request = cache.encode(&folded.state, folded.version, folded.revisions.as_ref())?;
        self.save_snapshot(request).await
    }

    /// Boxed, so that this crate compiles the fold, and not each crate that awaits it.
    fn fold_erased<'a>(
        &'a self,
        stream_id: &'a str,
        fold: &'a ErasedFold,
    ) -> BoxFuture<'a, Result<Folded<Box<AnyState>>, FoldError>> {
        let replay = Replay { client: self, stream_id, fold };
        Box::pin(async move {
            loop {
                let Replayed { folded, has_mixed_upcasts, .. } = match SnapshotCache::of(replay) {
                    Some(cache) => cache.fold().await?,
                    None if fold.snapshot_every.is_some() => {
                        return Err(needs_snapshots("snapshot_every").into());
                    }
                    None => replay.fold_all(fold.allowed).await?,
                };
                if !has_mixed_upcasts {
                    return Ok(folded);
                }
            }
        })
    }

    fn append_boxed(
        &self,
        request: &v1::AppendRequest,
    ) -> BoxFuture<'_, Result<v1::AppendResponse, Error>> {
        Box::pin(self.append(request.clone()))
    }
}

fn append_request(
    stream_id: &str,
    version: Option<u64>,
    events: Vec<v1::NewEvent>,
) -> v1::AppendRequest {
    let expectation = Some(version.map_or(Expect::NoStream, Expect::Version).to_message());
    let append = v1::StreamAppend { stream_id: stream_id.to_owned(), expectation, events };
    let mut request = v1::AppendRequest { appends: vec![append], condition: None, history: None };
    name_events(&mut request);
    request
}

fn needs_snapshots(call: &str) -> Error {
    let message = format!("`{call}` needs a fold with `snapshots` or `snapshots_with`");
    Error::InvalidRequest { message }
}
