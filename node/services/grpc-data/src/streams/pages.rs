//! Reads as streamed answers. A page is read when the client can receive it; between two pages a read keeps only a position.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckon_api::v1;
use reckon_base::budget::{Fitted, Holder, Room, Share};
use reckon_base::limits;
use reckon_base::metrics::ReadObserved;
use reckon_base::offload::Lane;
use reckon_engine::engine::{Page, StateReader};
use reckon_engine::filter::Filter;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use tokio::time::Instant;
use tonic::Status;

use super::event_form::{EventForm, ReadBatch};
use crate::gaps::Gap;
use crate::read_ahead::{self, ReadAhead, wait_for_room};

/// A page in the form of the protocol.
#[derive(Debug)]
pub(super) struct SentPage<E> {
    pub events: Vec<E>,
    /// Where the next page begins. `None`: this is the last page.
    pub next: Option<u64>,
    /// The removed events of this page, or of later ones.
    pub gap: Gap,
    pub revisions: Vec<v1::UpcastRevision>,
    pub fitted: Fitted,
}

impl<E: EventForm> From<Page> for SentPage<E> {
    fn from(page: Page) -> Self {
        Self {
            events: page.events.into_iter().map(E::of).collect(),
            next: page.next,
            gap: Gap::default(),
            revisions: Vec::new(),
            fitted: Fitted::default(),
        }
    }
}

/// Narrows a room to `left`, the rest of the read's limit.
pub(super) fn within_limit(mut room: Room, left: u64) -> Room {
    room.events_max = room.events_max.min(usize::try_from(left).unwrap_or(usize::MAX));
    room
}

/// The source of the pages of a read.
pub(super) struct PageSource<R> {
    pub member: Arc<Member>,
    pub holder: Holder,
    pub lane: Lane,
    pub limit: u64,
    /// The filter that `read` uses. Its failures are reported.
    pub filter: Option<Arc<Filter>>,
    pub read: R,
}

/// Reads a page from a version or position on.
pub(super) trait ReadPage<E>:
    Fn(&StateReader, u64, &Room) -> Result<SentPage<E>, Status> + Send + Sync + 'static
{
}

impl<E, R> ReadPage<E> for R where
    R: Fn(&StateReader, u64, &Room) -> Result<SentPage<E>, Status> + Send + Sync + 'static
{
}

/// A read with several pages.
struct LongRead<E> {
    node: Node,
    source: PageSource<Arc<dyn ReadPage<E>>>,
    observed: ReadObserved,
    next: NextPage<E>,
    last_sent: Instant,
    _slot: Share,
}

enum NextPage<E> {
    Read(SentPage<E>),
    Begun(ReadAhead<Result<SentPage<E>, Status>>),
    /// A version or position, and the result of the page before it.
    At(u64, Fitted),
    End,
}

impl<R> PageSource<R> {
    /// Whether the first page is the complete answer.
    pub fn is_last<E>(&self, first: &SentPage<E>) -> bool {
        first.next.is_none() || first.events.len() as u64 >= self.limit
    }

    /// Ends a read that has only this page.
    pub fn finish<E>(self, observed: ReadObserved, page: SentPage<E>) -> ReadBatch<E> {
        observed.events(page.events.len());
        observed.finish(&Ok(()));
        let failures = self.filter.and_then(|filter| filter.take_failures());
        let notes =
            v1::EventBatch { upcast_revisions: page.revisions, ..page.gap.to_batch(failures) };
        ReadBatch { events: page.events, notes }
    }

    /// Streams the header and the first page, which were read together, then the further pages. The slot is kept until
    /// the stream ends or is dropped.
    pub fn stream<E: EventForm, T: Send + 'static>(
        self,
        node: &Node,
        slot: Share,
        observed: ReadObserved,
        (header, mut first): (T, SentPage<E>),
        of_batch: fn(ReadBatch<E>) -> T,
    ) -> Pages<T>
    where
        R: ReadPage<E>,
    {
        if self.is_last(&first) {
            let fitted = std::mem::take(&mut first.fitted);
            let whole = self.finish(observed, first);
            let is_empty = whole.events.is_empty() && whole.notes == v1::EventBatch::default();
            let events = (!is_empty).then(|| (of_batch(whole), fitted));
            let events = events.into_iter().map(|(message, _fitted)| message);
            return Box::pin(stream::iter([header].into_iter().chain(events).map(Ok)));
        }
        self.holder.adopt(&slot);
        let Self { member, holder, lane, limit, filter, read } = self;
        let source = PageSource { member, holder, lane, limit, filter, read: Arc::new(read) as _ };
        let next = NextPage::Read(first);
        let last_sent = Instant::now();
        let read = LongRead { node: node.clone(), source, observed, next, last_sent, _slot: slot };
        let batches = stream::try_unfold(read, move |mut read| async move {
            match read.next_batch().await {
                Ok(Some(batch)) => Ok(Some((of_batch(batch), read))),
                ended => {
                    read.observed.finish(&ended);
                    ended.map(|_none| None)
                }
            }
        });
        stream::iter([Ok(header)]).chain(batches).boxed()
    }
}

impl<E: EventForm> LongRead<E> {
    async fn next_batch(&mut self) -> Result<Option<ReadBatch<E>>, Status> {
        while let Some(page) = self.next_page().await? {
            let SentPage { events, next, gap, revisions, fitted } = page;
            self.source.limit = self.source.limit.saturating_sub(events.len() as u64);
            self.next = match next.filter(|_| self.source.limit > 0) {
                Some(at) if read_ahead::is_worth_it(&self.source.member, &fitted) => {
                    NextPage::Begun(self.begin(at, self.source.holder.room()))
                }
                Some(at) => NextPage::At(at, fitted.released()),
                None => NextPage::End,
            };
            let is_silent =
                events.is_empty() && self.last_sent.elapsed() >= limits::SCAN_REPORT_INTERVAL;
            let continue_at = next.filter(|_| is_silent);
            if events.is_empty() && gap.is_empty() && revisions.is_empty() && continue_at.is_none()
            {
                // All events of the page were filtered out. Other tasks must be able to run in between.
                tokio::task::yield_now().await;
                continue;
            }
            self.observed.events(events.len());
            self.last_sent = Instant::now();
            let notes = gap.to_batch(self.take_failures());
            let notes = v1::EventBatch { continue_at, upcast_revisions: revisions, ..notes };
            return Ok(Some(ReadBatch { events, notes }));
        }
        Ok(self.take_failures().map(|failures| ReadBatch {
            events: Vec::new(),
            notes: v1::EventBatch { filter_failures: Some(failures), ..Default::default() },
        }))
    }

    async fn next_page(&mut self) -> Result<Option<SentPage<E>>, Status> {
        let reading = match std::mem::replace(&mut self.next, NextPage::End) {
            NextPage::Read(page) => return Ok(Some(page)),
            NextPage::End => return Ok(None),
            NextPage::Begun(reading) => reading,
            NextPage::At(at, last) => {
                self.source.member.intake().memory().pause_read().await;
                let room = wait_for_room(&self.node, &self.source.holder, last).await?;
                self.begin(at, room)
            }
        };
        reading.finish().await.map(Some)
    }

    fn begin(&self, at: u64, room: Room) -> ReadAhead<Result<SentPage<E>, Status>> {
        let PageSource { member, lane, limit, read, .. } = &self.source;
        let room = within_limit(room, *limit);
        let read = Arc::clone(read);
        ReadAhead::start(member, *lane, move |reader| read(reader, at, &room))
    }

    fn take_failures(&self) -> Option<v1::FilterFailures> {
        self.source.filter.as_ref()?.take_failures()
    }
}
