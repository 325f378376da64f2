//! A catch-up subscription. It reads the stored events like a read, and then continues with a follower stream.

use std::sync::Arc;
use std::vec;

use futures::future::{BoxFuture, pending};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use reckon_api::v1;
use reckon_api::v1::follow_response::Message;
use reckon_base::task;
use reckon_grpc_data::ReadBatch;
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::read_response::Content;
use reckon_requests::answer::Pages;
use tonic::Status;

use super::cursor::{Cursor, Range};
use super::skips::Skips;
use super::{Event, Fields, ORIGIN, Page, PageBuilder, Place, Presenter, Selection, Upcoming};
use crate::refusal::stream_deleted;
use crate::source::Source;
use crate::{Store, wire_position};

/// The number of events in a window of a filter that names none.
const WINDOW_DEFAULT: u32 = 32;

struct Subscription {
    store: Store,
    cursor: Cursor,
    /// `None`: the cursor still returns events.
    follower: Option<Pages<v1::FollowResponse>>,
    presenter: Presenter,
    skips: Arc<Skips>,
    /// The client has named its last event. Otherwise it expects none of the earlier removed ones.
    is_resumed: bool,
    unsent: vec::IntoIter<Event>,
    /// The next version of a stream, or else the next position.
    next: u64,
    has_caught_up: bool,
    /// The number of examined events between two checkpoints. `None`: the subscription has no filter, and sends none.
    checkpoint_events: Option<u64>,
    since_checkpoint: u64,
    last_checkpoint: u64,
    /// The revision of the last event that was sent, or else of the start.
    last_revision: Option<u64>,
    /// Returns the position of the stream's tombstone. `None`: that was sent.
    tombstone: Option<BoxFuture<'static, Result<u64, Status>>>,
}

/// The subscription begins after `place`.
pub(super) async fn open(
    store: &Store,
    selection: Selection,
    place: Place,
    filter: Option<&api::Filter>,
    presenter: Presenter,
) -> Result<Pages<Page>, Status> {
    let from = match place {
        Place::Start => 0,
        Place::At(revision) if selection.source.has_revisions() => revision + 1,
        Place::At(position) => position,
        Place::End => u64::MAX,
    };
    let cursor =
        Cursor::open(store, selection, Range { from, is_backward: false, events_max: u64::MAX })
            .await?;
    let checkpoint_events = filter.map(|filter| {
        let window = filter.window.filter(|window| *window > 0).unwrap_or(WINDOW_DEFAULT);
        u64::from(window) * u64::from(filter.checkpoint_windows.max(1))
    });
    let source = &cursor.selection.source;
    let last_revision = match (place, source) {
        (Place::At(revision), _) => Some(revision),
        (Place::End, Source::View { .. })
            if let Some(last) = cursor.next_position.checked_sub(1) =>
        {
            store.estimate_last(source.clone(), last).await
        }
        (Place::End, _) => cursor.last_version,
        (Place::Start, _) => None,
    };
    let tombstone = if let Source::Stream(name) = source {
        let (store, name) = (store.clone(), name.clone());
        // A slow client does not poll this future, which would then keep its turn on a thread.
        let (task, result) =
            async move { store.subscriptions.wait_for_tombstone(name).await }.remote_handle();
        task::spawn(task);
        result.boxed()
    } else {
        pending().boxed()
    };
    let mut subscription = Box::new(Subscription {
        store: store.clone(),
        next: if place == Place::End { end_of(&cursor) } else { from },
        skips: Arc::new(Skips::new(store.clone(), cursor.selection.clone())),
        is_resumed: matches!(place, Place::At(_)) && from > 0,
        cursor,
        follower: None,
        presenter,
        unsent: vec::IntoIter::default(),
        has_caught_up: false,
        checkpoint_events,
        since_checkpoint: 0,
        last_checkpoint: 0,
        last_revision,
        tombstone: Some(tombstone),
    });
    if place == Place::End {
        // The version at which a deleted stream continues must be fixed before the confirmation.
        subscription
            .follow(subscription.cursor.last_version.is_none() && subscription.is_of_stream())
            .await?;
    }
    if subscription.is_resumed {
        let request = subscription.to_request(v1::read_from::Kind::At(from));
        let skips = Arc::clone(&subscription.skips);
        let checking = async move { skips.check_start(request).await };
        if matches!(subscription.cursor.selection.source, Source::All(_)) {
            Box::pin(checking).await?;
        } else {
            task::spawn(checking.map(drop));
        }
    }
    let text = (store.admission.node().environment().new_id)().to_string();
    let mut first = PageBuilder::default();
    first.add(Content::Confirmation(api::Text { text }));
    if place == Place::Start && subscription.cursor.selection.shows_origin() {
        subscription.presenter.present(&ORIGIN, None, &mut first);
    }
    let pages = stream::try_unfold(subscription, |mut subscription| async {
        Ok(Some((subscription.next_page().await?, subscription)))
    });
    Ok(stream::iter([Ok(first.finish())]).chain(pages).boxed())
}

/// The first version or position that a cursor does not cover.
fn end_of(cursor: &Cursor) -> u64 {
    cursor.last_version.map_or(cursor.next_position, |last| last + 1)
}

impl Subscription {
    const fn is_of_stream(&self) -> bool {
        matches!(self.cursor.selection.source, Source::Stream(_))
    }

    async fn next_page(&mut self) -> Result<Page, Status> {
        let mut page = PageBuilder::default();
        while !page.is_full() {
            if let Some(upcoming) = self.unresolved() {
                if !page.is_empty() {
                    break;
                }
                Box::pin(self.presenter.targets.resolve(upcoming)).await?;
            } else if let Some(event) = self.unsent.next().map(Event::with_tombstone) {
                self.examine(&event, &mut page);
            } else if page.is_empty() {
                self.receive(&mut page).await?;
                page.expect(self.unsent.len());
            } else {
                break;
            }
        }
        Ok(page.finish())
    }

    fn unresolved(&self) -> Option<Upcoming> {
        let unsent = self.unsent.as_slice();
        let upcoming = self.cursor.selection.unresolved(unsent, &self.presenter)?;
        (self.number_of(&unsent.first()?.fields()) >= self.next).then_some(upcoming)
    }

    /// The version in a stream, or else the position.
    const fn number_of(&self, event: &Fields<'_>) -> u64 {
        if self.is_of_stream() { event.version } else { event.position }
    }

    fn examine(&mut self, event: &Event, page: &mut PageBuilder) {
        let event = event.fields();
        let at = self.number_of(&event);
        // A read can overlap the follower stream after it.
        if at < self.next {
            return;
        }
        self.next = at + 1;
        if self.cursor.selection.shows(&event) {
            self.last_revision = Some(at);
            self.presenter.present(&event, None, page);
        }
        self.since_checkpoint += 1;
        if self.checkpoint_events.is_some_and(|events| self.since_checkpoint >= events) {
            self.add_checkpoint(page);
        }
    }

    /// Waits for the next events, or for progress without events.
    async fn receive(&mut self, page: &mut PageBuilder) -> Result<(), Status> {
        let Some(follower) = &mut self.follower else {
            let batch = self.cursor.next().await?;
            if let Some(batch) = batch.as_ref().filter(|_| self.is_resumed) {
                self.skips.check_batch(&batch.notes).await?;
            }
            match batch {
                Some(ReadBatch {
                    notes: v1::EventBatch { continue_at: Some(position), .. },
                    ..
                }) => {
                    self.next = self.next.max(position);
                    self.add_checkpoint(page);
                }
                Some(batch) => self.unsent = batch.events.into_iter(),
                None => Box::pin(self.follow(false)).await?,
            }
            return Ok(());
        };
        let tombstone = self
            .tombstone
            .as_mut()
            .ok_or_else(|| stream_deleted(self.cursor.selection.source.name()))?;
        let answer = tokio::select! {
            biased;
            answer = follower.try_next() => answer?,
            position = tombstone => {
                let position = position?;
                let notice = self.store.look_up(move |reader| reader.event_at(position)).await?;
                (self.tombstone, self.unsent) = (None, Vec::from_iter(notice.map(Event::Stored)).into_iter());
                return Ok(());
            }
        };
        match answer
            .ok_or_else(|| Status::unavailable("the node has ended the subscription"))?
            .message
        {
            Some(Message::Events(batch)) => {
                self.skips.check_batch(&batch).await?;
                let events: Vec<_> = batch.events.into_iter().map(Event::from).collect();
                self.unsent = events.into_iter();
            }
            Some(Message::CaughtUp(caught_up)) if !self.has_caught_up => {
                self.add_caught_up(caught_up.next_position, page);
            }
            _ => {}
        }
        Ok(())
    }

    /// Opens the follower stream. For a filter it returns all events, because each counts towards a checkpoint.
    async fn follow(&mut self, is_from_end: bool) -> Result<(), Status> {
        use v1::read_from::Kind;
        let kind = if is_from_end {
            Kind::End(true)
        } else {
            Kind::At(self.next.max(end_of(&self.cursor)))
        };
        let request = self.to_request(kind);
        self.follower = Some(self.store.subscriptions.follow(self.store.request(request)).await?);
        Ok(())
    }

    fn to_request(&self, kind: v1::read_from::Kind) -> v1::FollowRequest {
        let selection = &self.cursor.selection;
        v1::FollowRequest {
            selector: (!matches!(selection.source, Source::All(_)))
                .then(|| selection.source.selector()),
            from: Some(v1::ReadFrom { kind: Some(kind) }),
            include_system: selection.includes_system_events(),
            ..v1::FollowRequest::default()
        }
    }

    fn add_caught_up(&mut self, next_position: u64, page: &mut PageBuilder) {
        self.has_caught_up = true;
        let mut caught_up =
            api::CaughtUp { time: Some(self.store.timestamp()), ..api::CaughtUp::default() };
        if self.cursor.selection.source.has_revisions() {
            caught_up.revision = self.last_revision.map(u64::cast_signed);
        } else {
            let last = self.next.checked_sub(1).map_or(0, wire_position);
            self.next = self.next.max(next_position);
            self.add_checkpoint(page);
            caught_up.position = Some(api::Position::at(last.max(self.last_checkpoint)));
        }
        page.add(Content::CaughtUp(caught_up));
    }

    fn add_checkpoint(&mut self, page: &mut PageBuilder) {
        self.since_checkpoint = 0;
        let position = self.next.checked_sub(1).map_or(0, wire_position);
        if self.checkpoint_events.is_some() && position > self.last_checkpoint {
            self.last_checkpoint = position;
            let time = Some(self.store.timestamp());
            page.add(Content::Checkpoint(api::Checkpoint {
                commit_position: position,
                prepare_position: position,
                time,
            }));
        }
    }
}
