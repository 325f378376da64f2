//! Finds the removed events that a catch-up subscription would skip.
//!
//! KurrentDB keeps them in `$all` until its scavenge, so a subscription of `$all` fails. In a stream or view, KurrentDB
//! skips them too, so they are only counted.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::{FutureExt as _, StreamExt as _};
use reckon_api::v1;
use reckon_api::v1::follow_response::Message;
use reckon_engine::engine::StateReader;
use tonic::{Request, Status};

use super::{Event, Selection};
use crate::Store;
use crate::source::{Index, Source};

/// Reports at most one certain and one possible skip of a call.
pub(super) struct Skips {
    store: Store,
    selection: Selection,
    has_certain: AtomicBool,
    has_possible: AtomicBool,
}

impl Skips {
    pub fn new(store: Store, selection: Selection) -> Self {
        Self { store, selection, has_certain: false.into(), has_possible: false.into() }
    }

    /// Searches the events from the start of the request on. Unlike a read, a follower also finds deleted streams.
    pub async fn check_start(&self, mut request: v1::FollowRequest) -> Result<(), Status> {
        let source = &self.selection.source;
        request.include_system = false;
        request.selector = request.selector.or_else(|| source.index().map(|_| source.selector()));
        let is_exact = request.selector.is_some() || self.selection.matcher.is_none();
        let Ok(mut follower) = self.store.subscriptions.follow(Request::new(request)).await else {
            return Ok(());
        };
        let Some(Ok(v1::FollowResponse { message: Some(Message::Header(header)) })) =
            follower.next().await
        else {
            return Ok(());
        };
        if let Some(removed) = header.left_out.and_then(|it| it.removed) {
            self.report(is_exact || self.shows(removed.position).await)?;
        } else if let Some(Ok(answer)) = follower.next().now_or_never().flatten()
            && let Some(Message::Events(batch)) = answer.message
        {
            // A doubt follows the header at once.
            self.check_batch(&batch).await?;
        }
        Ok(())
    }

    pub async fn check_batch(&self, batch: &v1::EventBatch) -> Result<(), Status> {
        if batch.overtaken {
            self.report(match self.selection.source {
                // The store reads more events for these than the client gets.
                Source::All(_) => Box::pin(self.shows(batch.removed_position)).await,
                Source::View { index: Index::Streams(_), .. } => false,
                _ => true,
            })?;
        } else if batch.doubt {
            self.report(false)?;
        }
        Ok(())
    }

    /// Whether the client would have got a removed event. False if that is reclaimed.
    async fn shows(&self, position: Option<u64>) -> bool {
        let Some(position) = position else { return false };
        let read = move |reader: &StateReader| {
            reader.without_decryption().with_removed_from(0).event_at(position)
        };
        let event = self.store.look_up(read).await.ok().flatten();
        event.is_some_and(|it| self.selection.shows(&Event::Stored(it).fields()))
    }

    fn report(&self, is_certain: bool) -> Result<(), Status> {
        let is_of_all = matches!(self.selection.source, Source::All(_));
        if is_certain && is_of_all && !self.store.accept_incomplete {
            return Err(Status::failed_precondition(
                "events of $all were removed before this subscription got them; subscribe from the start, use a \
                 persistent subscription, or set protocols.kurrentdb_accept_incomplete to skip them",
            ));
        }
        let reported = if is_certain { &self.has_certain } else { &self.has_possible };
        if reported.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let stream = self.selection.source.name();
        if is_certain {
            tracing::warn!(
                stream,
                "a catch-up subscription of a KurrentDB client skips removed events"
            );
        } else {
            tracing::info!(
                stream,
                "a catch-up subscription of a KurrentDB client may skip removed events"
            );
        }
        self.store.admission.metrics().subscriptions().count_kurrentdb_skip(is_certain);
        Ok(())
    }
}
