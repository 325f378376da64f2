//! A read of a number of events. Clients accept only events here, and messages about a missing stream and its bounds.

use std::vec;

use futures::{StreamExt as _, stream};
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::read_response::Content;
use reckon_requests::answer::Pages;
use tonic::Status;

use super::cursor::{Cursor, Range};
use super::{Event, ORIGIN, Page, PageBuilder, Place, Presenter, Selection, message};
use crate::Store;
use crate::source::Source;

/// A read as the client has requested it.
#[derive(Debug, Clone, Copy)]
pub struct Asked {
    pub place: Place,
    pub is_backward: bool,
    pub count: u64,
    /// Whether the read of a stream ends with its last revision.
    pub tells_end: bool,
}

struct Reading {
    store: Store,
    cursor: Cursor,
    presenter: Presenter,
    tells_end: bool,
    unsent: vec::IntoIter<Event>,
    left: u64,
    has_sent: bool,
    /// The first message, if it is no event.
    first_revision: Option<u64>,
    /// Where the read has still to send [`ORIGIN`].
    origin: Option<Edge>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Edge {
    First,
    Last,
}

pub(super) async fn open(
    store: &Store,
    selection: Selection,
    asked: Asked,
    presenter: Presenter,
) -> Result<Pages<Page>, Status> {
    let range = range(asked, selection.source.has_revisions());
    let origin = match (asked.is_backward, matches!(asked.place, Place::Start | Place::At(0))) {
        (false, true) => Some(Edge::First),
        (true, false) => Some(Edge::Last),
        _ => None,
    };
    let cursor = Cursor::open(store, selection, range).await?;
    let reading = Box::new(Reading {
        store: store.clone(),
        origin: origin.filter(|_| cursor.selection.shows_origin()),
        first_revision: first_revision(asked, range.from, &cursor),
        cursor,
        presenter,
        tells_end: asked.tells_end,
        unsent: vec::IntoIter::default(),
        left: asked.count,
        has_sent: false,
    });
    let pages = stream::try_unfold(Some(reading), |reading| async {
        let Some(mut reading) = reading else { return Ok(None) };
        let (page, is_last) = reading.next_page().await?;
        Ok(Some((page, (!is_last).then_some(reading))))
    });
    Ok(pages.boxed())
}

/// Revisions are inclusive in both directions. A position is the place before its event.
fn range(Asked { place, is_backward, count, .. }: Asked, has_revisions: bool) -> Range {
    let from = match (place, has_revisions, is_backward) {
        (Place::End, ..) => Some(u64::MAX),
        (Place::At(revision), true, _) => Some(revision),
        (Place::At(position), false, false) => Some(position.saturating_sub(1)),
        (Place::At(position), false, true) => position.checked_sub(2),
        (Place::Start, false, true) => None,
        (Place::Start, ..) => Some(0),
    };
    Range { from: from.unwrap_or(0), is_backward, events_max: from.map_or(0, |_| count) }
}

/// KurrentDB names the revision at which to continue if the first page of a forward read is empty.
fn first_revision(asked: Asked, from: u64, cursor: &Cursor) -> Option<u64> {
    const PAGE_EVENTS: u64 = 32;
    let (first, next) = (cursor.first_version, cursor.last_version? + 1);
    if !asked.tells_end || asked.is_backward || asked.place == Place::End || from == next {
        None
    } else if from + asked.count.clamp(1, PAGE_EVENTS) <= first {
        Some(first)
    } else {
        (from.max(first) >= next).then_some(next)
    }
}

impl Reading {
    /// The next messages, and whether they are the last ones.
    async fn next_page(&mut self) -> Result<(Page, bool), Status> {
        let mut page = PageBuilder::default();
        if let Some(revision) = self.first_revision.take() {
            page.add(Content::FirstRevision(revision));
        }
        while self.left > 0 && !page.is_full() {
            if self.origin.take_if(|edge| *edge == Edge::First).is_some() {
                self.presenter.present(&ORIGIN, None, &mut page);
                self.left -= 1;
            } else if let Some(upcoming) =
                self.cursor.selection.unresolved(self.unsent.as_slice(), &self.presenter)
            {
                if !page.is_empty() {
                    break;
                }
                Box::pin(self.presenter.targets.resolve(upcoming)).await?;
            } else if let Some(event) = self.unsent.next().map(Event::with_tombstone) {
                let event = event.fields();
                if self.cursor.selection.shows(&event) {
                    self.presenter.present(&event, None, &mut page);
                    (self.left, self.has_sent) = (self.left - 1, true);
                }
            } else if !page.is_empty() && !self.cursor.is_complete() {
                return Ok((page.finish(), false));
            } else if let Some(batch) = self.cursor.next().await? {
                page.expect(batch.events.len().min(self.left as usize));
                self.unsent = batch.events.into_iter();
            } else {
                if self.origin.take().is_some() {
                    self.presenter.present(&ORIGIN, None, &mut page);
                }
                self.left = 0;
            }
        }
        let mut page = page.finish();
        if self.left == 0 {
            page.extend(self.last_message().await?.map(message));
        }
        Ok((page, self.left == 0))
    }

    async fn last_message(&mut self) -> Result<Option<Content>, Status> {
        let source = &self.cursor.selection.source;
        let last_revision = match source {
            Source::Stream(_) => self.cursor.last_version,
            Source::View { .. } if self.tells_end && self.has_sent => {
                self.store
                    .estimate_last(source.clone(), self.cursor.next_position.saturating_sub(1))
                    .await
            }
            Source::View { .. } if !self.has_sent => {
                Box::pin(self.store.find_last(source.clone(), u64::MAX)).await?
            }
            _ => return Ok(None),
        };
        Ok(match last_revision {
            Some(revision) => self.tells_end.then_some(Content::LastRevision(revision)),
            None if self.has_sent => None,
            None => Some(Content::StreamNotFound(api::OfStream {
                stream: Some(api::StreamName::of(source.name())),
            })),
        })
    }
}
