//! The body of a request. Small messages pass as they arrive. A large one takes a share, and passes once it is measured.
//!
//! A request without a share is refused. It cannot wait, because its unread bytes would block its whole connection.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use http::Uri;
use http_body::{Body as HttpBody, Frame};
use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;
use tokio::time::{Instant, Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

use super::decoded::{Protocol, measure};

/// A flag, and the length of the message.
pub(super) const HEADER_BYTES: usize = 5;

pub(super) struct Inlet {
    body: Body,
    budget: Budget,
    protocol: &'static Protocol,
    uri: Uri,
    /// Received, and neither passed nor collected.
    unread: Bytes,
    /// The bytes of a small message that have not passed yet.
    passing_bytes: usize,
    /// The beginning of a header, or of a large message with its header.
    collected: BytesMut,
    /// The share of the large message that is arriving, and the time by which its next bytes are due.
    arriving: Option<(Share, Pin<Box<Sleep>>)>,
    until_answer: Arc<Mutex<Vec<Share>>>,
}

impl Inlet {
    pub fn new(body: Body, budget: Budget, protocol: &'static Protocol, uri: Uri) -> Self {
        Self {
            body,
            budget,
            protocol,
            uri,
            unread: Bytes::new(),
            passing_bytes: 0,
            collected: BytesMut::new(),
            arriving: None,
            until_answer: Arc::default(),
        }
    }

    /// The shares of the requests that the answer waits for.
    pub fn shares_until_answer(&self) -> Arc<Mutex<Vec<Share>>> {
        Arc::clone(&self.until_answer)
    }

    /// Takes the next bytes that may pass. `None`: all received ones are collected.
    fn take_passing(&mut self) -> Result<Option<Bytes>, Status> {
        if self.collected.is_empty() {
            let mut end = self.passing_bytes;
            while let Some(bytes) =
                self.unread.get(end..).and_then(length).filter(|it| is_small(*it))
            {
                end += HEADER_BYTES + bytes;
            }
            let passing = self.unread.split_to(end.min(self.unread.len()));
            self.passing_bytes = end - passing.len();
            if !passing.is_empty() {
                return Ok(Some(passing));
            }
        }
        self.collect_up_to(HEADER_BYTES);
        let Some(bytes) = length(&self.collected) else { return Ok(None) };
        if is_small(bytes) {
            self.passing_bytes = bytes;
            return Ok(Some(std::mem::take(&mut self.collected).freeze()));
        }
        if self.arriving.is_none() {
            // The decoder copies the message, and the handler encodes it again.
            let share = self.admit(2 * bytes)?;
            self.arriving = Some((share, Box::pin(sleep(limits::READ_STALL_MAX))));
            self.collected.reserve(bytes);
        }
        self.collect_up_to(HEADER_BYTES + bytes);
        if self.collected.len() < HEADER_BYTES + bytes {
            return Ok(None);
        }
        let message = std::mem::take(&mut self.collected).freeze();
        let share = self.arriving.take().map(|(share, _due)| share);
        if let Some(method) = self.protocol.method(self.uri.path()) {
            let decoded_bytes = measure(&method.input(), &message[HEADER_BYTES..])?;
            // A call with many answers limits its unanswered requests itself.
            if !(method.is_client_streaming() && method.is_server_streaming()) {
                let decoded = self.budget.charge(Part::Requests, decoded_bytes);
                self.until_answer.lock().extend(share.into_iter().chain([decoded]));
            }
        }
        Ok(Some(message))
    }

    /// A call is not refused because of its own earlier messages. Its handler limits their sum.
    fn admit(&self, bytes: usize) -> Result<Share, Status> {
        let own_bytes: usize = self.until_answer.lock().iter().map(Share::bytes).sum();
        if own_bytes > 0 && own_bytes == self.budget.used_by(Part::Requests) {
            return Ok(self.budget.charge(Part::Requests, bytes));
        }
        super::admit(&self.budget, Part::Requests, bytes, "requests of this size")
    }

    /// Fails if a large message has stopped arriving, so that it does not keep its share.
    fn poll_stall(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        let Some((_share, due)) = &mut self.arriving else { return Poll::Pending };
        ready!(due.as_mut().poll(context));
        self.arriving = None;
        let seconds = limits::READ_STALL_MAX.as_secs();
        Poll::Ready(
            Reason::DeadlineExceeded
                .plain(format!("no part of the request has arrived for {seconds} s")),
        )
    }

    fn collect_up_to(&mut self, bytes: usize) {
        let lacking = bytes.saturating_sub(self.collected.len()).min(self.unread.len());
        self.collected.extend_from_slice(&self.unread.split_to(lacking));
    }
}

impl HttpBody for Inlet {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(passing) = self.take_passing()? {
                return Poll::Ready(Some(Ok(Frame::data(passing))));
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
                return self.poll_stall(context).map(|stalled| Some(Err(stalled)));
            };
            if let Some((_share, due)) = &mut self.arriving {
                due.as_mut().reset(Instant::now() + limits::READ_STALL_MAX);
            }
            match frame.transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => self.unread = data,
                _ if !self.collected.is_empty() => {
                    return Poll::Ready(Some(Err(Status::internal("a message is cut off"))));
                }
                end => return Poll::Ready(end.and_then(Result::err).map(Ok)),
            }
        }
    }
}

/// The length of the message that these bytes begin with.
pub(super) fn length(framed: &[u8]) -> Option<usize> {
    usize::try_from(framed.get(1..HEADER_BYTES)?.get_u32()).ok()
}

/// The decoder refuses a message above the largest limit by its header.
const fn is_small(bytes: usize) -> bool {
    bytes <= limits::SMALL_REQUEST_BYTES_MAX || bytes > limits::KURRENTDB_MESSAGE_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::{BodyExt as _, StreamBody};
    use reckon_api::v1;

    use super::*;

    const LARGE: usize = limits::SMALL_REQUEST_BYTES_MAX + 1;

    fn framed(lengths: &[usize]) -> Bytes {
        let frame = |length: &usize| {
            [&[0][..], &u32::try_from(*length).unwrap().to_be_bytes(), &vec![7; *length]].concat()
        };
        lengths.iter().flat_map(frame).collect()
    }

    fn inlet(sent: &Bytes, chunk_bytes: usize, budget: &Budget, method: &str) -> Inlet {
        static PROTOCOL: Protocol = Protocol::new(v1::FILE_DESCRIPTOR_SET);
        let chunks = sent.chunks(chunk_bytes).map(Bytes::copy_from_slice).map(Frame::data);
        let chunks = stream::iter(chunks.map(Ok::<_, Status>).collect::<Vec<_>>());
        let uri = format!("/reckon.v1.Streams/{method}").parse().unwrap();
        Inlet::new(Body::new(StreamBody::new(chunks)), budget.clone(), &PROTOCOL, uri)
    }

    #[tokio::test]
    async fn bytes_pass_unchanged_in_any_chunks() {
        let sent = framed(&[0, 3, LARGE, LARGE, 1, 0, 20, LARGE]);
        for chunk_bytes in [1, 2, 3, 7, 16_384, sent.len()] {
            let budget = Budget::new(1);
            let passed = inlet(&sent, chunk_bytes, &budget, "AppendBatch").collect().await;
            assert_eq!(passed.unwrap().to_bytes(), sent, "{chunk_bytes}");
            assert_eq!(budget.used_bytes(), 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_upload_gives_its_share_back() {
        let budget = Budget::new(1);
        let mut stalled = inlet(&Bytes::new(), 1, &budget, "Append");
        stalled.unread = framed(&[LARGE]).slice(..100);
        stalled.body =
            Body::new(StreamBody::new(stream::pending::<Result<Frame<Bytes>, Status>>()));
        let ended = stalled.frame().await.unwrap().unwrap_err();
        assert_eq!((Reason::of(&ended), budget.used_bytes()), (Some(Reason::DeadlineExceeded), 0));
    }

    #[tokio::test]
    async fn unanswered_request_keeps_its_share() {
        let budget = Budget::new(1);
        let first = inlet(&framed(&[LARGE, LARGE]), 100, &budget, "Append");
        let unanswered = first.shares_until_answer();
        first.collect().await.unwrap();
        let refused = inlet(&framed(&[LARGE]), 100, &budget, "Append").collect().await.unwrap_err();
        assert_eq!(Reason::of(&refused), Some(Reason::TooManyRequests));
        inlet(&framed(&[LARGE - 1]), 100, &budget, "Append").collect().await.unwrap();
        drop(unanswered);
        assert_eq!(budget.used_bytes(), 0);
    }
}
