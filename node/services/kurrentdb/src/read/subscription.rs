//! A catch-up subscription. It reads the stored events like a read, and then continues with a follower stream.

use std::vec;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::v1;
use reckon_api::v1::follow_response::Message;
use reckon_grpc_data::ReadBatch;
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::read_response::Content;
use reckon_requests::answer::Pages;
use tonic::{Request, Status};

use super::cursor::{Cursor, Range};
use super::{Event, Page, PageBuilder, Place, Presenter, Selection, message};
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
    unsent: vec::IntoIter<Event>,
    /// The next version of a stream, or else the next position.
    next: u64,
    has_caught_up: bool,
    /// The number of examined events between two checkpoints. `None`: the subscription has no filter, and sends none.
    checkpoint_events: Option<u64>,
    since_checkpoint: u64,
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
    let mut subscription = Box::new(Subscription {
        store: store.clone(),
        next: if place == Place::End { end_of(&cursor) } else { from },
        cursor,
        follower: None,
        presenter,
        unsent: vec::IntoIter::default(),
        has_caught_up: false,
        checkpoint_events,
        since_checkpoint: 0,
    });
    if place == Place::End {
        // The version at which a deleted stream continues must be fixed before the confirmation.
        subscription
            .follow(subscription.cursor.last_version.is_none() && subscription.is_of_stream())
            .await?;
    }
    let text = (store.admission.node().environment().new_id)().to_string();
    let confirmation = vec![message(Content::Confirmation(api::Text { text }))];
    let pages = stream::try_unfold(subscription, |mut subscription| async {
        Ok(Some((subscription.next_page().await?, subscription)))
    });
    Ok(stream::iter([Ok(confirmation)]).chain(pages).boxed())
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
            if let Some(event) = self.unsent.next().map(Event::with_tombstone) {
                self.examine(event, &mut page).await?;
            } else if page.is_empty() {
                self.receive(&mut page).await?;
                page.reserve(self.unsent.len());
            } else {
                break;
            }
        }
        Ok(page.finish())
    }

    async fn examine(&mut self, event: Event, page: &mut PageBuilder) -> Result<(), Status> {
        let event = event.fields();
        let at = if self.is_of_stream() { event.version } else { event.position };
        // A read can overlap the follower stream after it.
        if at < self.next {
            return Ok(());
        }
        self.next = at + 1;
        if self.cursor.selection.shows(&event) {
            self.presenter.present(&event, None, page).await?;
        }
        self.since_checkpoint += 1;
        if self.checkpoint_events.is_some_and(|events| self.since_checkpoint >= events) {
            self.add_checkpoint(page);
        }
        Ok(())
    }

    /// Waits for the next events, or for progress without events.
    async fn receive(&mut self, page: &mut PageBuilder) -> Result<(), Status> {
        let Some(follower) = &mut self.follower else {
            match self.cursor.next().await? {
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
        let answer = follower.try_next().await?;
        match answer
            .ok_or_else(|| Status::unavailable("the node has ended the subscription"))?
            .message
        {
            Some(Message::Events(batch)) => {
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
        let selection = &self.cursor.selection;
        let kind = if is_from_end {
            Kind::End(true)
        } else {
            Kind::At(self.next.max(end_of(&self.cursor)))
        };
        let request = v1::FollowRequest {
            selector: (!matches!(selection.source, Source::All(_)))
                .then(|| selection.source.selector()),
            from: Some(v1::ReadFrom { kind: Some(kind) }),
            include_system: selection.includes_system_events(),
            ..v1::FollowRequest::default()
        };
        self.follower = Some(self.store.subscriptions.follow(Request::new(request)).await?);
        Ok(())
    }

    fn add_caught_up(&mut self, next_position: u64, page: &mut PageBuilder) {
        self.has_caught_up = true;
        let last = self.next.checked_sub(1);
        let mut caught_up =
            api::CaughtUp { time: Some(self.store.timestamp()), ..api::CaughtUp::default() };
        if self.cursor.selection.source.has_revisions() {
            caught_up.revision = last.map(u64::cast_signed);
        } else {
            caught_up.position = Some(api::Position::at(last.map_or(0, wire_position)));
            self.next = self.next.max(next_position);
            self.add_checkpoint(page);
        }
        page.add(Content::CaughtUp(caught_up));
    }

    fn add_checkpoint(&mut self, page: &mut PageBuilder) {
        self.since_checkpoint = 0;
        if let Some(position) =
            self.next.checked_sub(1).map(wire_position).filter(|_| self.checkpoint_events.is_some())
        {
            let time = Some(self.store.timestamp());
            page.add(Content::Checkpoint(api::Checkpoint {
                commit_position: position,
                prepare_position: position,
                time,
            }));
        }
    }
}
