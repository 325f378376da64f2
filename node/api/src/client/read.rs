//! Reads that continue at the same point after a connection breaks.
//!
//! A read reflects the store at the time when it was first opened. A reopened read must reflect the same state. It must
//! not miss events: if a stale read continues on a node that lags, it waits until the node has applied them. It must
//! not return later events: events that were appended after the first opening are filtered out.
//!
//! A read that lacks events fails, unless the client [accepts that](Client::accept_incomplete).

use std::pin::Pin;
use std::sync::MutexGuard;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Request, Streaming};

use super::call::{read_request, within};
use super::channel::NodeChannel;
use super::endpoints::Target;
use super::error::Error;
use super::incomplete::Lack;
use super::unreported::{Reports, Unreported};
use super::versions::{End, VersionCheck};
use super::{Client, streams};
use crate::v1::{self, consistency, multiplexed_item, read_all_response, read_from, read_response};

impl Client {
    /// Reads one stream. Returns when the header has arrived.
    pub async fn read(&self, request: v1::ReadRequest) -> Result<ReadEvents, Error> {
        self.open_stream(request).await
    }

    /// Reads all streams in the order of positions. Returns when the header has arrived.
    pub async fn read_all(&self, request: v1::ReadAllRequest) -> Result<ReadAllEvents, Error> {
        self.open_all(request).await
    }

    /// Boxed, so that this crate compiles the read, and not each crate that awaits it.
    fn open_stream(&self, request: v1::ReadRequest) -> BoxFuture<'_, Result<ReadEvents, Error>> {
        Box::pin(self.open(request))
    }

    fn open_all(&self, request: v1::ReadAllRequest) -> BoxFuture<'_, Result<ReadAllEvents, Error>> {
        Box::pin(self.open(request))
    }

    async fn open<R: Readable>(&self, request: R) -> Result<Reading<R::Header>, Error> {
        let (header, source) = self.first_message(&request, None).await?;
        self.check_complete(Lack::of_start(R::removed(&header), request.start()))?;
        let unreported = Unreported::default();
        let state = State {
            client: self.clone(),
            versions: request.version_check(&header),
            bound: R::bound(&header),
            limit: request.limit(),
            request,
            source: Some(source),
            delivered: 0,
            last: None,
            unreported: unreported.clone(),
        };
        let batches = futures::stream::unfold(Some(state), |state| async move {
            let mut state = state?;
            match state.next_batch().await {
                Ok(Some(batch)) => Some((Ok(batch), Some(state))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        })
        .boxed();
        Ok(Reading { header, ready: Vec::new().into_iter(), batches, unreported })
    }

    /// Opens a read and waits for its header. Retries within the client's deadline.
    async fn first_message<R: Readable>(
        &self,
        request: &R,
        resumed_since: Option<u64>,
    ) -> Result<(R::Header, OpenCall<R>), Error> {
        self.until_answered(|target, timeout| {
            let request = request.clone();
            async move {
                let began = Instant::now();
                if resumed_since.is_none()
                    && let Some((header, batch)) =
                        request.read_short(self, &target, timeout).await?
                {
                    return Ok((header, OpenCall { target, messages: Messages::Whole(batch) }));
                }
                let timeout = timeout.saturating_sub(began.elapsed());
                let opened = async {
                    // The request has no deadline, because it would apply to the whole stream.
                    let mut messages =
                        R::send(target.channel.clone(), read_request(request, resumed_since))
                            .await?;
                    let first = messages.message().await?;
                    Ok((first, messages))
                };
                let (first, messages) = within(&target.address, timeout, Box::pin(opened)).await?;
                match first.map(R::split) {
                    Some(Message::Header(header)) => Ok((
                        header,
                        OpenCall { target, messages: Messages::Streamed(Box::new(messages)) },
                    )),
                    _ => Err(Error::Protocol {
                        message: "the first message of a read is not its header".to_owned(),
                    }),
                }
            }
        })
        .await
    }
}

/// The events of one stream. The header describes the stream when the read began.
pub type ReadEvents = Reading<v1::ReadHeader>;

/// The events of all streams. The header describes the store when the read began.
pub type ReadAllEvents = Reading<v1::ReadAllHeader>;

/// A read in progress: its header, and a stream of its events. If the connection breaks, the read continues on a new
/// one, provided that this succeeds within the client's deadline. An error ends the stream.
pub struct Reading<H> {
    header: H,
    /// Events that are received but not returned yet.
    ready: std::vec::IntoIter<v1::Event>,
    batches: BoxStream<'static, Result<Vec<v1::Event>, Error>>,
    unreported: Unreported,
}

impl<H> Reading<H> {
    /// Returns the header. It describes the state that the read reflects.
    pub fn header(&self) -> &H {
        &self.header
    }

    /// Returns the events for which the filter could not be evaluated, as far as they were reported since the last call.
    /// After a broken connection, some may count twice.
    pub fn take_filter_failures(&self) -> Option<v1::FilterFailures> {
        self.unreported.lock().filter_failures.take()
    }

    /// Whether the read lacks removed events that its header has not reported.
    pub fn is_overtaken(&self) -> bool {
        self.unreported.lock().overtaken
    }

    /// Whether the store could not tell if a removed event was selected, as far as the read has come.
    pub fn has_doubt(&self) -> bool {
        self.unreported.lock().doubt
    }

    pub(super) fn reports(&self) -> MutexGuard<'_, Reports> {
        self.unreported.lock()
    }
}

impl<H: std::fmt::Debug> std::fmt::Debug for Reading<H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reading").field("header", &self.header).finish_non_exhaustive()
    }
}

impl<H: Unpin> Stream for Reading<H> {
    type Item = Result<v1::Event, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(event) = self.ready.next() {
                return Poll::Ready(Some(Ok(event)));
            }
            match ready!(self.batches.poll_next_unpin(cx)) {
                Some(Ok(batch)) => self.ready = batch.into_iter(),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
    }
}

/// An open call and its endpoint.
struct OpenCall<R: Readable> {
    target: Target,
    messages: Messages<R>,
}

/// The messages after the header.
enum Messages<R: Readable> {
    Streamed(Box<Streaming<R::Message>>),
    /// The answer of a multiplexed call, until it is taken.
    Whole(Option<v1::EventBatch>),
}

impl<R: Readable> OpenCall<R> {
    async fn next(&mut self, silence_max: Duration) -> Result<Option<Message<R::Header>>, Error> {
        match &mut self.messages {
            Messages::Streamed(messages) => {
                let message = within(&self.target.address, silence_max, messages.message()).await?;
                Ok(message.map(R::split))
            }
            Messages::Whole(batch) => Ok(batch.take().map(Message::Events)),
        }
    }
}

/// The progress of a read.
struct State<R: Readable> {
    client: Client,
    request: R,
    /// The limit of the original request. 0: no limit.
    limit: u64,
    /// The end of the read, from the first header.
    bound: Bound,
    /// `None`: the call has broken and must be reopened.
    source: Option<OpenCall<R>>,
    delivered: u64,
    /// The version or position of the last event that was delivered, or that the filter has excluded.
    last: Option<u64>,
    /// `None`: a read of all streams, whose batches report removals.
    versions: Option<VersionCheck>,
    unreported: Unreported,
}

/// The end of the state that a read reflects, as a version or a position.
#[derive(Debug, Clone, Copy)]
struct Bound {
    /// The read returns only events below this version or position.
    end: u64,
    /// The node on which the read began had applied all positions below this one.
    next_position: u64,
}

impl<R: Readable> State<R> {
    /// Returns the next events, or `None` at the end.
    async fn next_batch(&mut self) -> Result<Option<Vec<v1::Event>>, Error> {
        loop {
            let Some(source) = &mut self.source else {
                let Some(request) = self.remaining_request() else { return Ok(None) };
                let (header, source) =
                    self.client.first_message(&request, Some(self.bound.next_position)).await?;
                let versions = self.versions.as_mut();
                let is_overtaken = versions.is_some_and(|it| it.reopen(R::removed(&header)));
                self.report_overtaken(is_overtaken)?;
                self.source = Some(source);
                continue;
            };
            match source.next(self.client.options().deadline).await {
                Ok(None) => {
                    let is_whole = matches!(source.messages, Messages::Whole(_));
                    let has_all = is_whole || (self.limit > 0 && self.delivered >= self.limit);
                    match self.versions.filter(|_| !has_all).map(VersionCheck::end) {
                        None | Some(End::Complete) => return Ok(None),
                        Some(End::Overtaken) => return self.report_overtaken(true).map(|()| None),
                        Some(End::Unconfirmed) => self.source = None,
                    }
                }
                Ok(Some(message)) => {
                    let Message::Events(batch) = message else {
                        return Err(Error::Protocol {
                            message: "a read has a second header".to_owned(),
                        });
                    };
                    self.unreported.add_batch(&batch);
                    self.client.check_complete(Lack::of_batch(&batch))?;
                    let mut events = batch.events;
                    events.retain(|event| R::order_key(event) < self.bound.end);
                    let has_gap = self.versions.as_mut().is_some_and(|it| it.pass(&events));
                    self.report_overtaken(has_gap)?;
                    if let Some(event) = events.last() {
                        self.last = Some(R::order_key(event));
                        self.delivered += events.len() as u64;
                        return Ok(Some(events));
                    }
                    if let Some(next) = batch.continue_at {
                        let backward = self.request.backward();
                        self.last =
                            if backward { next.checked_add(1) } else { next.checked_sub(1) };
                    }
                }
                Err(error) if self.client.shared.endpoints.discard_expired_token(&error) => {
                    self.source = None;
                }
                Err(error) if error.retryable() => {
                    tracing::debug!(endpoint = source.target.address, %error, "a read broke");
                    self.client.shared.endpoints.choose_next(&source.target, &error);
                    self.source = None;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn report_overtaken(&self, is_overtaken: bool) -> Result<(), Error> {
        if !is_overtaken {
            return Ok(());
        }
        self.unreported.lock().overtaken = true;
        self.client.check_complete(Some(Lack::Overtaken))
    }

    /// Returns the request for the remaining events, or `None` if there are none.
    fn remaining_request(&self) -> Option<R> {
        let mut request = self.request.clone();
        if let Some(last) = self.last {
            let next = if request.backward() { last.checked_sub(1)? } else { last + 1 };
            let limit = match self.limit {
                0 => 0,
                limit => limit.checked_sub(self.delivered).filter(|left| *left > 0)?,
            };
            request.resume(next, limit);
        } else if request.backward() && request.begins_at_end() {
            // The store has grown since the read began. The new events must not count towards the limit.
            request.resume(self.bound.end.checked_sub(1)?, self.limit);
        }
        let is_stale = request.consistency().as_ref().is_some_and(|consistency| {
            matches!(consistency.kind, Some(consistency::Kind::Stale(true)))
        });
        if is_stale && let Some(position) = self.bound.next_position.checked_sub(1) {
            *request.consistency() =
                Some(v1::Consistency { kind: Some(consistency::Kind::AtLeastPosition(position)) });
        }
        Some(request)
    }
}

/// A message of a read.
enum Message<H> {
    Header(H),
    Events(v1::EventBatch),
    /// A message without content.
    Empty,
}

/// The header of a read, and all its events.
type WholeRead<H> = (H, Option<v1::EventBatch>);

/// The operations that `ReadRequest` and `ReadAllRequest` have in common.
trait Readable: Clone + Send + Sync + 'static {
    type Message: Send + 'static;
    type Header: Send + 'static;

    fn send(
        channel: NodeChannel,
        request: Request<Self>,
    ) -> impl Future<Output = Result<Streaming<Self::Message>, tonic::Status>> + Send;
    /// Makes one attempt in a multiplexed call. `None`: the read needs its own call.
    fn read_short(
        &self,
        _client: &Client,
        _target: &Target,
        _timeout: Duration,
    ) -> impl Future<Output = Result<Option<WholeRead<Self::Header>>, Error>> + Send {
        std::future::ready(Ok(None))
    }
    fn split(message: Self::Message) -> Message<Self::Header>;
    fn bound(header: &Self::Header) -> Bound;
    fn removed(header: &Self::Header) -> Option<v1::RemovedEvents>;
    fn version_check(&self, _header: &Self::Header) -> Option<VersionCheck> {
        None
    }
    fn start(&self) -> Option<v1::ReadFrom>;
    /// Returns the event's version or position, by which this kind of read is ordered.
    fn order_key(event: &v1::Event) -> u64;
    fn limit(&self) -> u64;
    fn backward(&self) -> bool;
    /// Whether a backward read begins at the end.
    fn begins_at_end(&self) -> bool;
    fn consistency(&mut self) -> &mut Option<v1::Consistency>;
    /// Changes the request so that it begins at `next`.
    fn resume(&mut self, next: u64, limit: u64);
}

/// The methods of [`Readable`] that use only fields which both requests have.
macro_rules! range_methods {
    () => {
        fn removed(header: &Self::Header) -> Option<v1::RemovedEvents> {
            header.removed
        }

        fn start(&self) -> Option<v1::ReadFrom> {
            self.from
        }

        fn limit(&self) -> u64 {
            self.limit
        }

        fn backward(&self) -> bool {
            self.direction() == v1::Direction::Backward
        }

        fn begins_at_end(&self) -> bool {
            is_end(self.from.as_ref())
        }

        fn consistency(&mut self) -> &mut Option<v1::Consistency> {
            &mut self.consistency
        }

        fn resume(&mut self, next: u64, limit: u64) {
            self.from = Some(v1::ReadFrom { kind: Some(read_from::Kind::At(next)) });
            self.limit = limit;
        }
    };
}

impl Readable for v1::ReadRequest {
    type Message = v1::ReadResponse;
    type Header = v1::ReadHeader;

    async fn send(
        channel: NodeChannel,
        request: Request<Self>,
    ) -> Result<Streaming<Self::Message>, tonic::Status> {
        streams(channel).read(request).await.map(tonic::Response::into_inner)
    }

    async fn read_short(
        &self,
        client: &Client,
        target: &Target,
        timeout: Duration,
    ) -> Result<Option<WholeRead<Self::Header>>, Error> {
        let Some(multiplexer) = &client.multiplexer else { return Ok(None) };
        let item = multiplexed_item::Request::Read(self.encode_to_vec().into());
        let Some(result) = multiplexer.exchange(target, item, None, timeout).await? else {
            return Ok(None);
        };
        let mut read = v1::ShortRead::decode(result)
            .map_err(|error| Error::Protocol { message: error.to_string() })?;
        read.restore_repetitions();
        let lacks_header = || Error::Protocol { message: "a read has no header".to_owned() };
        Ok(Some((read.header.ok_or_else(lacks_header)?, read.events)))
    }

    fn split(message: Self::Message) -> Message<Self::Header> {
        match message.message {
            Some(read_response::Message::Header(header)) => Message::Header(header),
            Some(read_response::Message::Events(batch)) => Message::Events(batch),
            None => Message::Empty,
        }
    }

    fn bound(header: &Self::Header) -> Bound {
        Bound {
            end: u64::try_from(header.last_version).map_or(0, |last| last.saturating_add(1)),
            next_position: header.next_position,
        }
    }

    fn version_check(&self, header: &Self::Header) -> Option<VersionCheck> {
        Some(VersionCheck::new(self, header))
    }

    fn order_key(event: &v1::Event) -> u64 {
        event.version
    }

    range_methods!();
}

impl Readable for v1::ReadAllRequest {
    type Message = v1::ReadAllResponse;
    type Header = v1::ReadAllHeader;

    async fn send(
        channel: NodeChannel,
        request: Request<Self>,
    ) -> Result<Streaming<Self::Message>, tonic::Status> {
        streams(channel).read_all(request).await.map(tonic::Response::into_inner)
    }

    fn split(message: Self::Message) -> Message<Self::Header> {
        match message.message {
            Some(read_all_response::Message::Header(header)) => Message::Header(header),
            Some(read_all_response::Message::Events(batch)) => Message::Events(batch),
            None => Message::Empty,
        }
    }

    fn bound(header: &Self::Header) -> Bound {
        Bound { end: header.next_position, next_position: header.next_position }
    }

    fn order_key(event: &v1::Event) -> u64 {
        event.position
    }

    range_methods!();
}

fn is_end(from: Option<&v1::ReadFrom>) -> bool {
    matches!(from.and_then(|from| from.kind.as_ref()), None | Some(read_from::Kind::End(_)))
}
