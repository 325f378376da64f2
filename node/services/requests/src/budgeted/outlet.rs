//! The body of an answer. HTTP/2 keeps what it has got until the client reads it, so it gets a large message in pieces.
//! The rest has a share, and the budget can drop it by ending the call.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame};
use parking_lot::Mutex;
use reckon_base::budget::{Call, Holder, Share};
use reckon_base::limits;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::method::Method;
use super::transit::Transit;

#[derive(Debug)]
pub(super) struct Outlet {
    method: Method,
    /// `None`: the handler has not answered yet, or the budget has ended the call.
    sending: Mutex<Option<Sending>>,
    has_received_much: AtomicBool,
}

#[derive(Debug)]
struct Sending {
    source: Body,
    holder: Holder,
    unsent: Option<(Bytes, Share)>,
    transit: Transit,
    /// When HTTP/2 got the last frame, if it has had no room for another one since.
    passed_at: Option<Instant>,
}

struct OutletBody(Arc<Outlet>);

type Polled = Poll<Option<Result<Frame<Bytes>, Status>>>;

impl Outlet {
    pub const fn new(method: Method) -> Self {
        Self { method, sending: Mutex::new(None), has_received_much: AtomicBool::new(false) }
    }

    pub fn open(self: Arc<Self>, source: Body, holder: Holder) -> Body {
        if source.is_end_stream() {
            return source;
        }
        let transit = Transit::new(holder.budget().clone());
        *self.sending.lock() =
            Some(Sending { source, holder, unsent: None, transit, passed_at: None });
        Body::new(OutletBody(self))
    }

    fn poll_piece(&self, sending: &mut Sending, context: &mut Context<'_>) -> Polled {
        let (mut rest, share) = if let Some(unsent) = sending.unsent.take() {
            unsent
        } else {
            let frame = ready!(Pin::new(&mut sending.source).poll_frame(context)).transpose()?;
            let is_large = |data: &&Bytes| data.len() > limits::SMALL_PAGE_BYTES_MAX;
            let Some(data) = frame.as_ref().and_then(Frame::data_ref).filter(is_large) else {
                return Poll::Ready(frame.map(Ok));
            };
            let may_drop = || data.len() > limits::ANSWER_PIECE_BYTES && self.method.only_reads();
            (data.clone(), sending.holder.charge_answer(data.len(), may_drop).ok_or_else(reset)?)
        };
        let piece = rest.split_to(rest.len().min(limits::ANSWER_PIECE_BYTES));
        if rest.is_empty() {
            self.has_received_much.store(true, Ordering::Relaxed);
        } else {
            sending.unsent = Some((rest, share));
        }
        // A slice would keep the whole message in memory.
        Poll::Ready(Some(Ok(Frame::data(Bytes::copy_from_slice(&piece)))))
    }
}

impl Call for Outlet {
    fn has_received_much(&self) -> bool {
        self.has_received_much.load(Ordering::Relaxed)
    }

    fn end_if_stalled(&self, patience: Duration) {
        // A locked answer is being sent.
        let Some(mut sending) = self.sending.try_lock() else { return };
        let is_stalled = |it: &mut Sending| it.passed_at.is_some_and(|at| at.elapsed() >= patience);
        // After a reset, a library of gRPC may repeat a call that has had no answer.
        let may_end = || self.method.has_many_answers() || self.method.only_reads();
        if sending.take_if(|it| is_stalled(it) && may_end()).is_some() {
            tracing::info!("a call is ended, because its client does not read");
        }
    }
}

impl HttpBody for OutletBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let mut sending = self.0.sending.lock();
        let sending = sending.as_mut().ok_or_else(reset)?;
        ready!(sending.transit.poll_room(context));
        let polled = self.0.poll_piece(sending, context);
        sending.passed_at = polled.is_ready().then(Instant::now);
        polled.map_ok(|frame| frame.map_data(|data| sending.transit.count(data)))
    }
}

/// No status can follow a part of a message. All clients report this reset as `UNAVAILABLE`.
fn reset() -> Status {
    h2::Error::from(h2::Reason::REFUSED_STREAM).into()
}

#[cfg(test)]
mod tests {
    use std::sync::Weak;

    use futures::{FutureExt as _, StreamExt as _};
    use http_body_util::{BodyExt as _, Full};
    use reckon_base::budget::Budget;
    use tonic::Code;

    use super::*;

    const MESSAGE_BYTES: usize = 1 << 20;

    fn answer(budget: &Budget, method: &str) -> Body {
        let outlet = Arc::new(Outlet::new(Method::named(method)));
        let holder = budget.holder(Some(Arc::downgrade(&outlet) as Weak<dyn Call>));
        outlet.open(Body::new(Full::new(Bytes::from(vec![7; MESSAGE_BYTES]))), holder)
    }

    /// Returns the number of bytes. Drops each piece, as HTTP/2 does when it has written it.
    async fn receive(body: Body) -> usize {
        let lengths = body.into_data_stream().map(|piece| piece.unwrap().len());
        lengths.collect::<Vec<_>>().await.into_iter().sum()
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_answer_ends_only_for_a_waiter() {
        let budget = Budget::new(1);
        let mut slow = answer(&budget, "Streams/GetEvent");
        slow.frame().await.unwrap().unwrap();
        tokio::time::advance(Duration::from_hours(1)).await;
        assert_eq!(receive(slow).await, MESSAGE_BYTES - limits::ANSWER_PIECE_BYTES);

        let mut stalled = answer(&budget, "Streams/GetEvent");
        stalled.frame().await.unwrap().unwrap();
        assert_eq!(budget.used_bytes(), MESSAGE_BYTES);
        drop(budget.holder(None).take(1).await);
        assert_eq!(budget.used_bytes(), 0);
        assert_eq!(stalled.frame().await.unwrap().unwrap_err().code(), Code::Unavailable);
    }

    #[tokio::test(start_paused = true)]
    async fn answer_of_a_change_is_never_reset() {
        let budget = Budget::new(1);
        let mut stalled = answer(&budget, "Streams/Append");
        stalled.frame().await.unwrap().unwrap();
        answer(&budget, "Streams/GetEvent").frame().await.unwrap().unwrap_err();
        assert_eq!(receive(answer(&budget, "Streams/Append")).await, MESSAGE_BYTES);
        tokio::time::advance(Duration::from_hours(1)).await;
        budget.end_stalled_calls();
        receive(stalled).await;
    }

    #[tokio::test]
    async fn unwritten_pieces_count_or_stop_the_answer() {
        let pieces_at_once = |body: &mut Body| -> Vec<_> {
            std::iter::from_fn(|| body.frame().now_or_never().flatten()).collect()
        };
        let ample = Budget::new(u64::MAX);
        let unwritten = pieces_at_once(&mut answer(&ample, "Streams/GetEvent"));
        assert_eq!(ample.used_bytes(), MESSAGE_BYTES - limits::ANSWER_PIECE_BYTES);
        drop(unwritten);
        assert_eq!(ample.used_bytes(), 0);

        let mut blocked = answer(&Budget::new(1), "Streams/GetEvent");
        let unwritten = pieces_at_once(&mut blocked);
        assert_eq!(unwritten.len(), 1);
        let (rest, ()) = tokio::join!(biased; receive(blocked), async { drop(unwritten) });
        assert_eq!(rest, MESSAGE_BYTES - limits::ANSWER_PIECE_BYTES);
    }
}
