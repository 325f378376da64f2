//! Reads as streamed answers. They read page by page; between two pages a read keeps only a position.

use std::sync::Arc;

use futures::stream;
use reckon_api::v1;
use reckon_base::metrics::ReadObserved;
use reckon_base::{limits, task};
use reckon_engine::engine::{Page, StateReader};
use reckon_engine::filter::Filter;
use reckon_raft::Member;
use reckon_requests::answer::{Answer, Pages, Unread};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tonic::Status;

use super::event_form::{EventForm, ReadBatch};
use crate::gaps::Gap;

/// A page in the form of the protocol.
#[derive(Debug)]
pub(super) struct SentPage<E> {
    pub events: Vec<E>,
    /// Where the next page begins. `None`: this is the last page.
    pub next: Option<u64>,
    /// The removed events of this page, or of later ones.
    pub gap: Gap,
    pub revisions: Vec<v1::UpcastRevision>,
}

impl<E: EventForm> From<Page> for SentPage<E> {
    fn from(page: Page) -> Self {
        Self {
            events: page.events.into_iter().map(E::of).collect(),
            next: page.next,
            gap: Gap::default(),
            revisions: Vec::new(),
        }
    }
}

/// Returns the maximum number of events on the next page. `left` is the rest of the read's limit.
pub(super) fn page_events_max(left: u64) -> usize {
    limits::READ_PAGE_EVENTS_MAX.min(usize::try_from(left).unwrap_or(usize::MAX))
}

/// The source of the pages of a read.
pub(super) struct PageSource<R> {
    pub member: Arc<Member>,
    pub limit: u64,
    /// The filter that `read` uses. Its failures are reported.
    pub filter: Option<Arc<Filter>>,
    pub read: R,
}

/// Reads a page from a version or position on, with at most a number of events.
pub(super) trait ReadPage<E>:
    Fn(&StateReader, u64, usize) -> Result<SentPage<E>, Status> + Send + Sync + 'static
{
}

impl<E, R> ReadPage<E> for R where
    R: Fn(&StateReader, u64, usize) -> Result<SentPage<E>, Status> + Send + Sync + 'static
{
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
        slot: OwnedSemaphorePermit,
        observed: ReadObserved,
        header: T,
        first: SentPage<E>,
        batch: impl Fn(ReadBatch<E>) -> T + Send + Sync + 'static,
    ) -> Pages<T>
    where
        R: ReadPage<E>,
    {
        if self.is_last(&first) {
            // A complete answer needs no task, and leaves in one frame.
            let whole = self.finish(observed, first);
            let is_empty = whole.events.is_empty() && whole.notes == v1::EventBatch::default();
            let events = (!is_empty).then(|| batch(whole));
            return Box::pin(stream::iter([header].into_iter().chain(events).map(Ok)));
        }
        let (answer, pages) = Answer::new(limits::READ_PAGES_AHEAD_MAX);
        task::spawn(async move {
            let _slot = slot;
            match self.answer(&answer, &observed, header, first, batch).await {
                Ok(()) => observed.finish(&Ok(())),
                Err(Stop::Unread(unread)) => answer.fail_unread(unread),
                Err(Stop::Failed(status)) => {
                    observed.finish(&Err::<(), _>(status.clone()));
                    answer.fail(status);
                }
            }
        });
        pages
    }

    async fn answer<E: EventForm, T: Send + 'static>(
        self,
        answer: &Answer<T>,
        observed: &ReadObserved,
        header: T,
        first: SentPage<E>,
        batch: impl Fn(ReadBatch<E>) -> T,
    ) -> Result<(), Stop>
    where
        R: ReadPage<E>,
    {
        answer.send(header).await?;
        let read = Arc::new(self.read);
        let take_failures = || self.filter.as_ref()?.take_failures();
        let mut left = self.limit;
        let mut page = first;
        let mut last_sent = Instant::now();
        loop {
            left = left.saturating_sub(page.events.len() as u64);
            let is_silent =
                page.events.is_empty() && last_sent.elapsed() >= limits::SCAN_REPORT_INTERVAL;
            let continue_at = page.next.filter(|_| is_silent);
            let has_notes =
                !page.gap.is_empty() || !page.revisions.is_empty() || continue_at.is_some();
            if page.events.is_empty() && !has_notes {
                // All events of the page were filtered out. Other tasks must be able to run in between.
                tokio::task::yield_now().await;
                if answer.is_closed() {
                    return Err(Stop::Unread(Unread));
                }
            } else {
                observed.events(page.events.len());
                let notes = v1::EventBatch {
                    continue_at,
                    upcast_revisions: page.revisions,
                    ..page.gap.to_batch(take_failures())
                };
                answer.send(batch(ReadBatch { events: page.events, notes })).await?;
                last_sent = Instant::now();
            }
            let Some(at) = page.next.filter(|_| left > 0) else { break };
            slow_down(&self.member, answer).await?;
            let (reader, read) = (self.member.reader(), Arc::clone(&read));
            let next = move || read(&reader, at, page_events_max(left));
            page = self.member.offload().run(next).await?;
        }
        if let filter_failures @ Some(_) = take_failures() {
            let notes = v1::EventBatch { filter_failures, ..Default::default() };
            answer.send(batch(ReadBatch { events: Vec::new(), notes })).await?;
        }
        Ok(())
    }
}

/// Reduces the memory of long reads while memory is short: no page is prepared before the client has received the last
/// one, and at the critical level there is a pause between them.
async fn slow_down<T: Send + 'static>(member: &Member, answer: &Answer<T>) -> Result<(), Unread> {
    let memory = member.intake().memory();
    memory.count_taken(limits::READ_PAGE_BYTES_MAX as u64);
    if !memory.pressure().reads_ahead() {
        answer.wait_until_read().await?;
    }
    memory.pause_read().await;
    Ok(())
}

/// Why an answer ends before it is complete.
#[derive(Debug)]
enum Stop {
    Unread(Unread),
    Failed(Status),
}

impl From<Unread> for Stop {
    fn from(unread: Unread) -> Self {
        Self::Unread(unread)
    }
}

impl From<Status> for Stop {
    fn from(status: Status) -> Self {
        Self::Failed(status)
    }
}
