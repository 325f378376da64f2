//! `Read` and `ReadAll`.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::budget::{Holder, Room, Share};
use reckon_base::metrics::{ReadKind, ReadObserved};
use reckon_base::offload::Lane;
use reckon_data::schemas::upcast::Upcaster;
use reckon_engine::engine::{AllRead, Direction, Page, ReadError, RecordedEvent, StateReader};
use reckon_requests::answer::Pages;
use reckon_requests::upcast::{Upcasting, upcast_message};
use reckon_requests::wire::Positions;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::StreamsService;
use super::event_form::{EventForm, ReadBatch};
use super::pages::{PageSource, ReadPage, SentPage, within_limit};
use super::scan::Scan;
use super::stream_part::StreamPart;
use crate::gaps::{Coverage, Gap, Gaps, resumed_since};

impl StreamsService {
    pub(super) fn read(
        &self,
        request: Request<v1::ReadRequest>,
    ) -> impl Future<Output = Result<Pages<v1::ReadResponse>, Status>> {
        use v1::read_response::Message;
        self.read_as::<v1::Event, _>(
            request,
            |header| v1::ReadResponse { message: Some(Message::Header(header)) },
            |batch| v1::ReadResponse { message: Some(Message::Events(batch.into())) },
        )
    }

    /// Like `Read`, for a client of any protocol. The functions create the messages of the answer.
    pub async fn read_as<E: EventForm, T: Send + 'static>(
        &self,
        request: Request<v1::ReadRequest>,
        of_header: fn(v1::ReadHeader) -> T,
        of_batch: fn(ReadBatch<E>) -> T,
    ) -> Result<Pages<T>, Status> {
        let deadline = self.admission.deadline(&request);
        let is_resumed = resumed_since(request.metadata()).is_some();
        let holder = self.admission.holder(&request);
        let paging = Paging { is_resumed, holder, uncounted_bytes_max: None };
        let OpenedRead { slot, observed, header, first, pages } =
            self.open_read(request.into_inner(), deadline, paging).await?;
        Ok(pages.stream(
            self.admission.node(),
            slot,
            observed,
            (of_header(header), first),
            of_batch,
        ))
    }

    /// Like `Read`, if the answer fits into one page of `bytes_max`. `None`: it is longer.
    pub async fn read_short(
        &self,
        request: v1::ReadRequest,
        deadline: Instant,
        bytes_max: usize,
    ) -> Result<Option<v1::ShortRead>, Status> {
        let holder = self.admission.budget().holder(None);
        let paging = Paging { is_resumed: false, holder, uncounted_bytes_max: Some(bytes_max) };
        let OpenedRead { observed, header, first, pages, .. } =
            self.open_read::<v1::Event>(request, deadline, paging).await?;
        // The last event of a page may have any size.
        let bytes: usize = first.events.iter().map(|it| it.data.len() + it.metadata.len()).sum();
        if !pages.is_last(&first) || bytes > bytes_max {
            observed.discard();
            return Ok(None);
        }
        let events = pages.finish(observed, first).into();
        Ok(Some(v1::ShortRead { header: Some(header), events: Some(events) }))
    }

    /// Admits the read of a stream, and reads its header and its first page.
    async fn open_read<E: EventForm>(
        &self,
        request: v1::ReadRequest,
        deadline: Instant,
        paging: Paging,
    ) -> Result<OpenedRead<E, impl ReadPage<E> + use<E>>, Status> {
        wire::check_stream_id(&request.stream_id)?;
        wire::check_revisions_of(&request)?;
        let direction = wire::direction(request.direction)?;
        let start = wire::start(request.from, direction)?;
        let times = wire::times(request.since_us, request.until_us)?;
        let observed = self.admission.observe_read(ReadKind::Stream, request.consistency.as_ref());
        let fresh = self.admission.admit_read(request.consistency, deadline).await;
        let (observed, (slot, member)) = continue_read(observed, fresh)?;
        let admitted =
            self.upcasts.admit(request.upcast, request.accept_unconverted, &member, deadline).await;
        let (observed, admitted) = continue_read(observed, admitted)?;
        let upcaster = admitted.as_ref().map(Upcasting::current);
        let convert = Arc::new(page_converter::<E>(upcaster.clone(), ReadScope::Stream));

        let stream_id = request.stream_id;
        let revisions_of = request.revisions_of;
        let limit = wire::limit(request.limit);
        let convert_first = Arc::clone(&convert);
        let Paging { is_resumed, holder, uncounted_bytes_max } = paging;
        let room =
            uncounted_bytes_max.map_or_else(|| holder.room(), |it| holder.uncounted_room(it));
        let room = within_limit(room, limit);
        let open = move |reader: &StateReader| -> Result<_, ReadError> {
            loop {
                // Must be read first, so that the following reads include all events below this position.
                let next_position = reader.try_next_position()?;
                let before = reader.stream(&stream_id)?;
                let mut part = match wire::require_live_stream(&stream_id, &before) {
                    Ok(summary) => {
                        StreamPart::new(reader, stream_id.clone(), direction, summary, times)?
                    }
                    Err(status) => return Ok(Err(status)),
                };
                part.with_deleted = is_resumed;
                let mut first = first_page(part.begin(reader, start)?, limit, |from| {
                    let page = part.page_up_to(reader, from, room.events_max, room.bytes_max)?;
                    convert_first(page, &room)
                });
                if let (Ok(first), Some(upcaster)) = (&mut first, &upcaster) {
                    let of_events = first.revisions.iter().map(|it| &it.event_type);
                    let types = of_events.chain(&revisions_of).map(String::as_str).collect();
                    first.revisions = upcaster.revisions(types);
                }
                let header = part.header(next_position, part.removed(reader, start, limit)?);
                // Repeat if events were removed meanwhile, because header and events would reflect different states.
                if !reader.stream(&stream_id)?.was_removed_or_reopened_since(&before) {
                    return Ok(first.map(|first| (header, part, first)));
                }
            }
        };
        let opened = match admitted {
            None => admission::read_page(&member, deadline, open).await,
            Some(_) => Box::pin(admission::read_in(Lane::Scans, &member, deadline, open)).await,
        };
        let (observed, (header, part, first)) = continue_read(observed, opened.flatten())?;
        let pages = PageSource {
            member,
            holder,
            lane: if admitted.is_some() { Lane::Scans } else { Lane::Reads },
            limit,
            filter: None,
            read: move |reader: &_, from, room: &Room| {
                convert(part.page_up_to(reader, from, room.events_max, room.bytes_max)?, room)
            },
        };
        Ok(OpenedRead { slot, observed, header, first, pages })
    }

    pub(super) fn read_all(
        &self,
        request: Request<v1::ReadAllRequest>,
    ) -> impl Future<Output = Result<Pages<v1::ReadAllResponse>, Status>> {
        use v1::read_all_response::Message;
        self.read_all_as::<v1::Event, _>(
            request,
            |header| v1::ReadAllResponse { message: Some(Message::Header(header)) },
            |batch| v1::ReadAllResponse { message: Some(Message::Events(batch.into())) },
        )
    }

    /// Like `ReadAll`, for a client of any protocol. The functions create the messages of the answer.
    pub async fn read_all_as<E: EventForm, T: Send + 'static>(
        &self,
        request: Request<v1::ReadAllRequest>,
        of_header: fn(v1::ReadAllHeader) -> T,
        of_batch: fn(ReadBatch<E>) -> T,
    ) -> Result<Pages<T>, Status> {
        let deadline = self.admission.deadline(&request);
        let resumed_since = match (
            resumed_since(request.metadata()),
            request.get_ref().consistency.and_then(|it| it.kind),
        ) {
            // Clients before version 0.2.4 always send 1, and may wait for the last position of their first call.
            (Some(1), Some(v1::consistency::Kind::AtLeastPosition(last))) => {
                Some(last.saturating_add(1))
            }
            (since, _) => since,
        };
        let holder = self.admission.holder(&request);
        let request = request.into_inner();
        let direction = wire::direction(request.direction)?;
        let start = wire::start(request.from, direction)?;
        let times = wire::times(request.since_us, request.until_us)?;
        let filter = self.admission.compile_filter(request.filter).await?;
        let observed = self.admission.observe_read(ReadKind::All, request.consistency.as_ref());
        let fresh = self.admission.admit_read(request.consistency, deadline).await;
        let (observed, (slot, member)) = continue_read(observed, fresh)?;
        let admitted =
            self.upcasts.admit(request.upcast, request.accept_unconverted, &member, deadline).await;
        let (observed, admitted) = continue_read(observed, admitted)?;
        let upcaster = admitted.as_ref().map(Upcasting::current);
        let convert = page_converter::<E>(upcaster, ReadScope::All);

        let limit = wire::limit(request.limit);
        let first_holder = holder.clone();
        let opened = admission::read_in(Lane::Scans, &member, deadline, move |reader| {
            let room = within_limit(first_holder.room(), limit);
            let next_position = reader.next_position();
            let mut scan = Scan::new(reader, next_position, Positions::default(), times)?;
            scan.direction = direction;
            scan.include_system = request.include_system;
            scan.filter = filter;
            let from = scan.begin(reader, start)?;
            let gaps = scan.gaps(start, resumed_since.unwrap_or(next_position));
            let read = WatchedRead { scan, gaps, is_limited: limit < next_position, convert };
            let first = first_page(from, limit, |from| read.page(reader, from, &room))
                .and_then(|page| read.check(reader, page, None, room.events_max));
            Ok(first.map(|mut first| {
                let header = v1::ReadAllHeader { removed: first.gap.removed, next_position };
                // Clients use only the header of their first call.
                first.gap.removed.take_if(|_| resumed_since.is_none());
                (header, read, first)
            }))
        });
        let (observed, (header, read, first)) = continue_read(observed, opened.await.flatten())?;
        let pages = PageSource {
            member,
            holder,
            lane: Lane::Scans,
            limit,
            filter: read.scan.filter.clone(),
            read: move |reader: &_, from, room: &Room| {
                read.check(reader, read.page(reader, from, room)?, Some(from), room.events_max)
            },
        };
        Ok(pages.stream(
            self.admission.node(),
            slot,
            observed,
            (of_header(header), first),
            of_batch,
        ))
    }
}

struct Paging {
    /// The read continues a broken call.
    is_resumed: bool,
    holder: Holder,
    /// The size of a first page that the caller counts itself.
    uncounted_bytes_max: Option<usize>,
}

/// The read of a stream after its first page.
struct OpenedRead<E, R> {
    slot: Share,
    observed: ReadObserved,
    header: v1::ReadHeader,
    first: SentPage<E>,
    pages: PageSource<R>,
}

/// A read of all streams, and its gaps.
struct WatchedRead<C> {
    scan: Scan,
    gaps: Gaps,
    /// Whether the read may end before the end of the scan.
    is_limited: bool,
    convert: C,
}

impl<E: EventForm, C: Fn(Page, &Room) -> Result<SentPage<E>, Status>> WatchedRead<C> {
    fn page(&self, reader: &StateReader, from: u64, room: &Room) -> Result<SentPage<E>, Status> {
        let read = AllRead { bytes_max: room.bytes_max, ..self.scan.read(from, room.events_max) };
        (self.convert)(self.gaps.watch(reader).read_all(&read).map_err(wire::read_failed)?, room)
    }

    /// Adds the gap to a page that was just read from a position. `None`: it is the first page.
    fn check(
        &self,
        reader: &StateReader,
        mut page: SentPage<E>,
        from: Option<u64>,
        events_max: usize,
    ) -> Result<SentPage<E>, Status> {
        let step = if self.scan.direction == Direction::Forward { 1 } else { -1 };
        let (to, coverage) = if self.is_limited {
            // The limit may end the read at the last event of a full page.
            if let Some(last) = page.events.last().filter(|_| page.events.len() == events_max) {
                page.next = last.position().checked_add_signed(step);
            }
            (page.next.map(|next| next.saturating_add_signed(-step)), Coverage::Part)
        } else if from.is_none() && page.next.is_some() {
            (None, Coverage::Ahead)
        } else {
            (None, Coverage::Read)
        };
        let gap = self.gaps.check(reader, self.scan.between(from, to), coverage);
        Ok(SentPage { gap: gap.map_err(wire::read_failed)?, ..page })
    }
}

/// Which streams a read covers.
#[derive(Clone, Copy)]
enum ReadScope {
    Stream,
    All,
}

impl ReadScope {
    const fn number(self, event: &RecordedEvent) -> u64 {
        match self {
            Self::Stream => event.version,
            Self::All => event.position,
        }
    }
}

/// Returns a function that fits a page into its room, and upcasts it if the read requests that. If it shortens the page,
/// the next one begins at the first remaining event.
fn page_converter<E: EventForm>(
    upcaster: Option<Upcaster>,
    scope: ReadScope,
) -> impl Fn(Page, &Room) -> Result<SentPage<E>, Status> + Send + Sync + 'static {
    move |mut page, room| {
        let (count, fitted) = room.fit(page.events.iter().map(RecordedEvent::bytes));
        page.next = page.events.get(count).map(|event| scope.number(event)).or(page.next);
        page.events.truncate(count);
        let Some(upcaster) = &upcaster else { return Ok(SentPage { fitted, ..page.into() }) };
        let upcast = upcaster.upcast_page(&page, |event| scope.number(event));
        let (events, next) = upcast.map_err(|failure| wire::upcast_failed(&failure))?;
        let types = events.iter().map(|it| it.event.event().event_type);
        let revisions = match scope {
            ReadScope::Stream => upcaster.revisions(types.collect()),
            ReadScope::All => Vec::new(),
        };
        let events = events.into_iter().map(upcast_message).map(E::from).collect();
        Ok(SentPage { events, next, gap: Gap::default(), revisions, fitted })
    }
}

/// Returns the first page of an answer. It is empty if the range has no events.
fn first_page<E: EventForm>(
    from: Option<u64>,
    limit: u64,
    read: impl FnOnce(u64) -> Result<SentPage<E>, Status>,
) -> Result<SentPage<E>, Status> {
    from.filter(|_| limit > 0).map_or_else(|| Ok(Page::default().into()), read)
}

/// Returns the value of a successful step. After an error it ends the read in the metrics.
fn continue_read<T>(
    observed: ReadObserved,
    step: Result<T, Status>,
) -> Result<(ReadObserved, T), Status> {
    match step {
        Ok(value) => Ok((observed, value)),
        Err(status) => {
            observed.finish(&Err::<(), _>(status.clone()));
            Err(status)
        }
    }
}
