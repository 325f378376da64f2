//! Reads the stored events of a source, without those that the metadata of a stream hides.
//!
//! Clients process events while they read, and the store ends a read that stalls. So a cursor opens further reads, as it
//! does when a filter has dropped too many events.

use futures::future::Either::{self, Left, Right};
use futures::future::ready;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_engine::engine::{AllRead, Direction, ReadError, Referrers, StateReader, StreamState};
use reckon_engine::event::described_stream;
use reckon_grpc_data::ReadBatch;
use reckon_requests::admission;
use reckon_requests::answer::Pages;
use reckon_retention::stream_metadata::{self, StreamLimits};
use tonic::Status;

use super::firsts::keep_first_events;
use super::{Event, Selection};
use crate::refusal::stream_deleted;
use crate::source::{Index, Source};
use crate::state::State;
use crate::{Store, metadata};

type Batch = ReadBatch<Event>;

/// The events that are still to be read.
#[derive(Debug, Clone, Copy)]
pub struct Range {
    /// The first version of a stream, or else the first position. `u64::MAX` is the end.
    pub from: u64,
    pub is_backward: bool,
    pub events_max: u64,
}

pub struct Cursor {
    store: Store,
    pub selection: Selection,
    range: Range,
    /// Earlier events of the stream are hidden. In microseconds since 1970 UTC.
    since_us: Option<u64>,
    /// For a metadata stream: the first version of the stream that it describes, if that exists.
    described_from: Option<u64>,
    batches: Pages<Batch>,
    /// The limit of the open read, and how many of these events have not arrived.
    asked: u64,
    outstanding: u64,
    /// The last version of the stream when the read began. `None`: it does not exist, or the source is not a stream.
    pub last_version: Option<u64>,
    /// Its first version that is neither removed nor hidden by `$tb` or `$maxCount`.
    pub first_version: u64,
    /// The read covers all events below this position. Not set for a stream.
    pub next_position: u64,
}

impl Cursor {
    /// Begins a linearizable read. With a filter, it can return more than `events_max` events.
    pub async fn open(
        store: &Store,
        selection: Selection,
        mut range: Range,
    ) -> Result<Self, Status> {
        let mut asked = range.events_max.max(1);
        if matches!(
            selection.source,
            Source::All(_) | Source::View { index: Index::Streams(_), .. }
        ) && range.events_max > 0
        {
            asked = asked.saturating_mul(2).max(limits::KURRENTDB_FILTERED_EVENTS_MIN);
            range.events_max = u64::MAX;
        }
        let mut cursor = Self {
            store: store.clone(),
            selection,
            range,
            since_us: None,
            described_from: None,
            batches: stream::empty().boxed(),
            asked,
            outstanding: 0,
            last_version: None,
            first_version: 0,
            next_position: 0,
        };
        match cursor.read(None).await {
            Err(status)
                if matches!(
                    Reason::of(&status),
                    Some(Reason::StreamNotFound | Reason::StreamDeleted)
                ) =>
            {
                cursor.range.events_max = 0;
            }
            opened => opened?,
        }
        if let Source::Stream(stream_id) = &cursor.selection.source {
            cursor.apply_limits(stream_id.clone()).await?;
        }
        Ok(cursor)
    }

    /// The next events, of which the selection may show only some. `None`: the read is complete.
    pub async fn next(&mut self) -> Result<Option<Batch>, Status> {
        while self.range.events_max > 0 {
            match self.batches.next().await {
                Some(Ok(batch)) => {
                    let mut batch = self.advance(batch);
                    if let Source::View { index: Index::Streams(_), .. } = self.selection.source {
                        let (member, events) = (self.store.admission.open_store()?, batch.events);
                        let keep = move |reader: &StateReader| keep_first_events(reader, events);
                        batch.events = Box::pin(admission::read_in(
                            Lane::Reads,
                            &member,
                            self.store.step_deadline(),
                            keep,
                        ))
                        .await?;
                    }
                    return Ok(Some(batch));
                }
                Some(Err(status)) => return Err(status),
                None if self.outstanding > 0 => break,
                None => self.asked = self.asked.saturating_mul(4),
            }
            Box::pin(self.read(Some(STALE))).await?;
        }
        Ok(None)
    }

    /// Whether the read is known to be complete.
    pub const fn is_complete(&self) -> bool {
        self.range.events_max == 0
    }

    fn advance(&mut self, mut batch: Batch) -> Batch {
        batch.events.truncate(usize::try_from(self.range.events_max).unwrap_or(usize::MAX));
        self.range.events_max -= batch.events.len() as u64;
        self.outstanding = self.outstanding.saturating_sub(batch.events.len() as u64);
        if let Some(last) = batch.events.last().map(Event::fields) {
            let at = if self.last_version.is_some() { last.version } else { last.position };
            match (self.range.is_backward, at) {
                (true, 0) => self.range.events_max = 0,
                (true, at) => self.range.from = at - 1,
                (false, at) => self.range.from = at + 1,
            }
        }
        if let Some(first_version) = self.described_from {
            for event in &mut batch.events {
                if let Some(next) = metadata::after_recreation(&event.to_message(), first_version) {
                    self.last_version = Some(next.version);
                    *event = next.into();
                }
            }
        }
        batch
    }

    /// Narrows the range to the versions that exist and are not hidden. A stream without limits needs no second read.
    async fn apply_limits(&mut self, stream_id: String) -> Result<(), Status> {
        let limits = if let Some(described) = described_stream(&stream_id).map(str::to_owned) {
            match self.store.look_up(move |reader| reader.stream(&described)).await? {
                StreamState::Tombstoned(_) => return Err(stream_deleted(&stream_id)),
                StreamState::Live(summary) => self.described_from = Some(summary.first_version),
                StreamState::Unknown | StreamState::Deleted(_) => {}
            }
            StreamLimits { events_max: Some(1), ..StreamLimits::default() }
        } else if self.last_version.is_some() {
            let current = self
                .store
                .look_up(move |reader| stream_metadata::current(reader, &stream_id))
                .await?;
            current.as_ref().map_or_default(StreamLimits::stored_in)
        } else {
            if let State::Reopened(last) =
                self.store.look_up(move |reader| State::read(reader, &stream_id)).await?
            {
                (self.first_version, self.last_version) = (last + 1, Some(last));
            }
            return Ok(());
        };
        let Some(last) = self.last_version else { return Ok(()) };
        let (first, Range { from, is_backward, events_max }) =
            (limits.first_shown(last + 1), self.range);
        self.first_version = self.first_version.max(first).min(last + 1);
        let (first, last) =
            if is_backward { (first, from.min(last)) } else { (from.max(first), last) };
        self.range.from = if is_backward { last } else { first };
        self.range.events_max = events_max.min((last + 1).saturating_sub(first));
        self.since_us = limits.shown_since_us(self.store.now_us());
        if limits != StreamLimits::default() && self.range.events_max > 0 {
            Box::pin(self.read(Some(STALE))).await?;
        }
        Ok(())
    }

    /// Opens a read of the store for the rest of the range.
    async fn read(&mut self, consistency: Option<v1::Consistency>) -> Result<(), Status> {
        // The earlier read has a slot.
        self.batches = stream::empty().boxed();
        let Range { from, is_backward, events_max } = self.range;
        let limit = self.asked.min(events_max.max(1));
        self.outstanding = limit;
        let direction =
            if is_backward { v1::Direction::Backward } else { v1::Direction::Forward } as i32;
        let kind = if from == u64::MAX {
            v1::read_from::Kind::End(true)
        } else {
            v1::read_from::Kind::At(from)
        };
        let from = Some(v1::ReadFrom { kind: Some(kind) });
        let term = match (&self.selection.source, self.selection.source.index()) {
            (Source::Stream(stream_id), _) => {
                let (stream_id, since_us) = (stream_id.clone(), self.since_us);
                let request = v1::ReadRequest {
                    stream_id,
                    direction,
                    from,
                    limit,
                    consistency,
                    since_us,
                    ..Default::default()
                };
                return self.read_stream(request).await;
            }
            (_, Some(Index::Correlation(id))) => {
                return Box::pin(self.read_correlated(&id, consistency)).await;
            }
            (_, Some(Index::Prefix(prefix) | Index::Streams(prefix))) => {
                (!prefix.is_empty()).then_some(v1::filter_term::Kind::StreamPrefix(prefix))
            }
            (_, Some(Index::Type(name))) => {
                Some(v1::filter_term::Kind::Types(v1::EventTypes { types: vec![name] }))
            }
            (_, None) => None,
        };
        let filter = term.map(|kind| v1::Filter {
            terms: vec![v1::FilterTerm { negate: false, kind: Some(kind) }],
        });
        let include_system = self.selection.includes_system_events();
        let request = v1::ReadAllRequest {
            direction,
            from,
            limit,
            consistency,
            include_system,
            filter,
            ..Default::default()
        };
        Box::pin(self.read_all(request)).await
    }

    async fn read_stream(&mut self, request: v1::ReadRequest) -> Result<(), Status> {
        let answer = self.store.streams.read_as(self.store.request(request), Left, Right).await?;
        let header = self.begin(answer).await?;
        self.first_version = self.first_version.max(header.first_version.cast_unsigned());
        self.last_version.get_or_insert(header.last_version.cast_unsigned());
        Ok(())
    }

    async fn read_all(&mut self, request: v1::ReadAllRequest) -> Result<(), Status> {
        let answer =
            self.store.streams.read_all_as(self.store.request(request), Left, Right).await?;
        self.next_position = self.begin(answer).await?.next_position;
        Ok(())
    }

    /// Returns the header of an answer, and keeps its batches.
    async fn begin<H: 'static>(
        &mut self,
        mut answer: Pages<Either<H, Batch>>,
    ) -> Result<H, Status> {
        let Some(Left(header)) = answer.try_next().await? else {
            return Err(Reason::Internal.plain("a read has begun without its header"));
        };
        let batch = |part| ready(Ok(if let Right(batch) = part { Some(batch) } else { None }));
        self.batches = answer.try_filter_map(batch).boxed();
        Ok(header)
    }

    /// Uses the index of correlations, which no filter of a read does.
    async fn read_correlated(
        &mut self,
        id: &str,
        consistency: Option<v1::Consistency>,
    ) -> Result<(), Status> {
        let (_slot, member) =
            self.store.admission.admit_read(consistency, self.store.step_deadline()).await?;
        self.next_position = self.store.look_up(StateReader::try_next_position).await?;
        let Some(last) = self.next_position.checked_sub(1) else { return Ok(()) };
        let (store, referrers, range) =
            (self.store.clone(), Referrers::of_correlation(id), self.range);
        let direction = if range.is_backward { Direction::Backward } else { Direction::Forward };
        let events_max = range.events_max.clamp(1, limits::READ_PAGE_EVENTS_MAX as u64) as usize;
        let page = move |from: Option<u64>| {
            let (store, member, referrers) = (store.clone(), member.clone(), referrers.clone());
            async move {
                let Some(from) = from else { return Ok(None) };
                let _slot = store.admission.enter_read()?;
                let _page = store.holder.take(limits::READ_PAGE_BYTES_MAX).await;
                let read = move |reader: &StateReader| -> Result<_, ReadError> {
                    reader.referrers(
                        &referrers,
                        &AllRead { from, last, direction, events_max, ..AllRead::default() },
                    )
                };
                let page =
                    admission::read_in(Lane::Reads, &member, store.step_deadline(), read).await?;
                let events = page.events.into_iter().map(Event::Stored).collect();
                Ok(Some((Batch { events, notes: v1::EventBatch::default() }, page.next)))
            }
        };
        self.batches = stream::try_unfold(Some(range.from), page).boxed();
        Ok(())
    }
}

/// After its first read, a cursor needs no newer state than this node has.
const STALE: v1::Consistency = v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) };
