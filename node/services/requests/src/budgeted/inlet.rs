//! The body of a request. The first small messages pass as they arrive. Any other takes a share, and a large one passes
//! once it is measured.
//!
//! A request without a share is refused. It cannot wait, because its unread bytes would block its whole connection.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use http_body::{Body as HttpBody, Frame};
use reckon_api::Reason;
use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

use super::decoded::measure;
use super::method::Method;

/// A flag, and the length of the message.
pub(super) const HEADER_BYTES: usize = 5;

pub(super) struct Inlet {
    body: Body,
    budget: Budget,
    method: Method,
    /// The bytes that may still pass without a share.
    uncounted_bytes: usize,
    /// The bytes of [`Part::Requests`] in `until_answer`.
    own_bytes: usize,
    /// Received, and neither passed nor collected.
    unread: Bytes,
    /// The bytes of a message without a share that have not passed yet.
    passing_bytes: usize,
    /// The beginning of a header, or of a counted message with its header.
    collected: BytesMut,
    /// The share of the message that is arriving.
    arriving: Option<Share>,
    /// The share of the requests that the handler keeps until their rest arrives.
    incomplete: Option<Share>,
    /// When the next bytes are due, while one of these two shares waits for them.
    due: Option<Pin<Box<Sleep>>>,
    until_answer: Vec<Share>,
    has_passed_large: bool,
}

impl Inlet {
    pub fn new(body: Body, budget: Budget, method: Method) -> Self {
        Self {
            body,
            budget,
            method,
            uncounted_bytes: limits::UNCOUNTED_REQUEST_BYTES,
            own_bytes: 0,
            unread: Bytes::new(),
            passing_bytes: 0,
            collected: BytesMut::new(),
            arriving: None,
            incomplete: None,
            due: None,
            until_answer: Vec::new(),
            has_passed_large: false,
        }
    }

    /// Gives back the shares of the requests that the answer has waited for.
    pub fn note_answer(&mut self) {
        self.until_answer.clear();
        self.own_bytes = 0;
    }

    /// Whether a large message has passed since the last call. It has had a frame of its own.
    pub fn take_passed_large(&mut self) -> bool {
        std::mem::take(&mut self.has_passed_large)
    }

    /// Counts the requests that the handler keeps until their rest arrives. Returns whether they have room.
    pub fn keep_incomplete(&mut self, bytes: usize) -> bool {
        if bytes <= limits::UNCOUNTED_REQUEST_BYTES {
            self.incomplete = None;
            return true;
        }
        self.incomplete
            .get_or_insert_with(|| self.budget.charge(Part::Requests, 0))
            .try_resize(bytes)
    }

    /// Takes the next bytes that may pass. `None`: all received ones are collected.
    fn take_passing(&mut self) -> Result<Option<Bytes>, Status> {
        if self.collected.is_empty() {
            let mut end = self.passing_bytes;
            while let Some(bytes) = self.unread.get(end..).and_then(length)
                && self.let_pass(bytes)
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
        if self.let_pass(bytes) {
            self.passing_bytes = bytes;
            return Ok(Some(std::mem::take(&mut self.collected).freeze()));
        }
        if self.arriving.is_none() {
            self.arriving = Some(self.admit(bytes)?);
            self.collected.reserve(bytes);
        }
        self.collect_up_to(HEADER_BYTES + bytes);
        if self.collected.len() < HEADER_BYTES + bytes {
            return Ok(None);
        }
        let message = std::mem::take(&mut self.collected).freeze();
        let share = self.arriving.take();
        let is_large = bytes > limits::SMALL_REQUEST_BYTES_MAX;
        self.has_passed_large = is_large;
        let decoded = match self.method.descriptor().filter(|_| is_large) {
            Some(method) => Some(measure(&method.input(), &message[HEADER_BYTES..])?),
            None => None,
        };
        if !self.method.is_duplex() {
            self.own_bytes += decoded.unwrap_or(0);
            let decoded = decoded.map(|bytes| self.budget.charge(Part::Requests, bytes));
            self.until_answer.extend(share.into_iter().chain(decoded));
        }
        Ok(Some(message))
    }

    /// Returns whether a message passes without a share. The handler of a duplex call counts its unanswered requests, and
    /// the decoder refuses a message above the largest limit by its header.
    fn let_pass(&mut self, bytes: usize) -> bool {
        if let Some(left) = self.uncounted_bytes.checked_sub(HEADER_BYTES + bytes) {
            self.uncounted_bytes = left;
            return true;
        }
        bytes > limits::KURRENTDB_MESSAGE_BYTES_MAX
            || (bytes <= limits::SMALL_REQUEST_BYTES_MAX && self.method.is_duplex())
    }

    /// A call is not refused because of its own earlier messages. Its handler limits their sum.
    fn admit(&mut self, message_bytes: usize) -> Result<Share, Status> {
        let bytes = super::request_share_bytes(HEADER_BYTES + message_bytes);
        if message_bytes <= limits::SMALL_REQUEST_BYTES_MAX
            && let Some(share) = self.budget.try_take(Part::Appends, bytes)
        {
            return Ok(share);
        }
        // Each duplex call may overdraw its part by one append.
        let what = "requests of this size";
        let bearable =
            self.budget.capacity(Part::Requests).max(limits::APPEND_BATCH_IN_FLIGHT_BYTES_MAX);
        if self.method.is_duplex() && self.budget.used_by(Part::Appends) > bearable {
            return Err(super::refusal(&self.budget, Part::Requests, bytes, what));
        }
        let own_bytes = self.own_bytes + self.incomplete.as_ref().map_or(0, Share::bytes);
        let is_alone = own_bytes > 0 && own_bytes == self.budget.used_by(Part::Requests);
        let share = if is_alone {
            self.budget.charge(Part::Requests, bytes)
        } else {
            super::admit(&self.budget, Part::Requests, bytes, what)?
        };
        if !self.method.is_duplex() {
            self.own_bytes += bytes;
        }
        Ok(share)
    }

    /// Fails if a request has stopped arriving, so that it does not keep its share.
    fn poll_stall(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        if self.arriving.is_none() && self.incomplete.is_none() {
            return Poll::Pending;
        }
        let due = self.due.get_or_insert_with(|| Box::pin(sleep(limits::READ_STALL_MAX)));
        ready!(due.as_mut().poll(context));
        (self.arriving, self.incomplete) = (None, None);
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
            self.due = None;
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

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;
    use crate::budgeted::requests::{Requests, SharedInlet};

    const LARGE: usize = limits::SMALL_REQUEST_BYTES_MAX + 1;

    fn framed(lengths: &[usize]) -> Bytes {
        let frame = |length: &usize| {
            [&[0][..], &u32::try_from(*length).unwrap().to_be_bytes(), &vec![7; *length]].concat()
        };
        lengths.iter().flat_map(frame).collect()
    }

    fn inlet(sent: &Bytes, chunk_bytes: usize, budget: &Budget, method: &str) -> Inlet {
        let chunks = sent.chunks(chunk_bytes).map(Bytes::copy_from_slice).map(Frame::data);
        let chunks = stream::iter(chunks.map(Ok::<_, Status>).collect::<Vec<_>>());
        let method = Method::named(&format!("Streams/{method}"));
        Inlet::new(Body::new(StreamBody::new(chunks)), budget.clone(), method)
    }

    #[tokio::test]
    async fn bytes_pass_unchanged_in_any_chunks() {
        let sent = framed(&[0, 3, LARGE, LARGE, 1, 4_000, 4_000, 0, 100, 20, LARGE]);
        for method in ["Append", "AppendBatch"] {
            for chunk_bytes in [1, 2, 3, 7, 16_384, sent.len()] {
                let budget = Budget::new(1);
                let passed = inlet(&sent, chunk_bytes, &budget, method).collect().await;
                assert_eq!(passed.unwrap().to_bytes(), sent, "{method} {chunk_bytes}");
                assert_eq!(budget.used_bytes(), 0);
            }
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
        let mut first = inlet(&framed(&[LARGE, LARGE]), 100, &budget, "Append");
        (&mut first).collect().await.unwrap();
        let refused = inlet(&framed(&[LARGE]), 100, &budget, "Append").collect().await.unwrap_err();
        assert_eq!(Reason::of(&refused), Some(Reason::TooManyRequests));
        let mut second = inlet(&framed(&[LARGE - 1]), 100, &budget, "Append");
        (&mut second).collect().await.unwrap();
        inlet(&framed(&[1_000; 5]), 100, &budget, "Append").collect().await.unwrap_err();
        inlet(&framed(&[1_000; 4]), 100, &budget, "Append").collect().await.unwrap();
        first.note_answer();
        second.note_answer();
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_request_keeps_share_until_it_stalls() {
        let budget = Budget::new(1);
        let [mut first, mut other] =
            [(); 2].map(|()| inlet(&framed(&[LARGE]), 100, &budget, "AppendBatch"));
        assert!(first.keep_incomplete(LARGE) && !other.keep_incomplete(LARGE));
        other.frame().await.unwrap().unwrap_err();
        first.frame().await.unwrap().unwrap();
        first.body = Body::new(StreamBody::new(stream::pending::<Result<Frame<Bytes>, Status>>()));
        first.frame().await.unwrap().unwrap_err();
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn overdrawn_appends_stop_large_batched_requests() {
        let budget = Budget::new(1);
        let _overdrawn = budget.charge(Part::Appends, 4 * limits::APPEND_BYTES_MAX);
        inlet(&framed(&[LARGE]), 100, &budget, "AppendBatch").collect().await.unwrap_err();
        inlet(&framed(&[LARGE - 1]), 100, &budget, "AppendBatch").collect().await.unwrap();
    }

    #[tokio::test]
    async fn idle_call_keeps_no_large_buffer() {
        let sent = framed(&[3, LARGE, 5, LARGE, 7]);
        let shared = SharedInlet::new(inlet(&sent, sent.len(), &Budget::new(1), "AppendBatch"));
        let mut requests = Requests::<Bytes>::of_inlet(shared, 2 * LARGE);
        for bytes in [3, LARGE, 5, LARGE, 7] {
            let message = requests.message().await.unwrap().unwrap();
            assert_eq!((message.len(), message.is_unique()), (bytes, bytes == LARGE));
        }
        assert!(requests.message().await.unwrap().is_none());
    }
}
