//! The items of one multiplexed call, from their submission to their answers.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::{Stream, StreamExt as _, stream};
use tonic::Status;

use super::limits::{DECLINED_READS_MAX, IN_FLIGHT_MAX, MESSAGE_ITEMS_MAX};
use crate::v1::{self, multiplexed_answer::Outcome, multiplexed_item::Request};

/// The encoded result of an item. `None`: the node has declined it.
pub type Answer = Result<Option<Bytes>, Status>;

#[derive(Debug)]
pub struct Items {
    unsent: mpsc::UnboundedSender<v1::MultiplexedItem>,
    waiting: BTreeMap<u64, Waiting>,
    next_number: u64,
    declined_reads: u32,
}

#[derive(Debug)]
struct Waiting {
    is_read: bool,
    answer: oneshot::Sender<Answer>,
}

impl Items {
    /// Also returns the requests of the call. Each has the items that are ready when the connection takes it.
    pub fn new() -> (Self, impl Stream<Item = v1::MultiplexRequest>) {
        let (unsent, items) = mpsc::unbounded();
        let requests = stream::iter([Vec::new()]).chain(items.ready_chunks(MESSAGE_ITEMS_MAX));
        let items = Self { unsent, waiting: BTreeMap::new(), next_number: 0, declined_reads: 0 };
        (items, requests.map(|items| v1::MultiplexRequest { items }))
    }

    /// `None`: the call does not take this item.
    pub fn submit(&mut self, item: v1::MultiplexedItem) -> Option<oneshot::Receiver<Answer>> {
        let is_read = matches!(item.request, Some(Request::Read(_)));
        let is_futile = is_read && self.declined_reads >= DECLINED_READS_MAX;
        if is_futile || self.waiting.len() >= IN_FLIGHT_MAX {
            return None;
        }
        self.unsent.unbounded_send(item).ok()?;
        let (answer, answered) = oneshot::channel();
        self.waiting.insert(self.next_number, Waiting { is_read, answer });
        self.next_number += 1;
        Some(answered)
    }

    /// Ends the requests after the submitted items.
    pub fn close(&self) {
        self.unsent.close_channel();
    }

    pub fn receive(&mut self, response: v1::MultiplexResponse) {
        for v1::MultiplexedAnswer { number, outcome } in response.answers {
            let Some(waiting) = self.waiting.remove(&number) else { continue };
            if waiting.is_read {
                let step = if outcome.is_none() { 1 } else { -1 };
                self.declined_reads = self.declined_reads.saturating_add_signed(step);
            }
            waiting.finish(match outcome {
                Some(Outcome::Result(result)) => Ok(Some(result)),
                Some(Outcome::Failed(failure)) => Err(failure.into()),
                None => Ok(None),
            });
        }
        if let Some(number) = response.declined_from {
            self.close();
            for waiting in self.waiting.split_off(&number).into_values() {
                waiting.finish(Ok(None));
            }
        }
    }

    /// Fails the unanswered items of a call that has ended. Returns whether there were any.
    pub fn abandon(&mut self, cause: &str) -> bool {
        self.close();
        let unanswered = std::mem::take(&mut self.waiting);
        let has_unanswered = !unanswered.is_empty();
        for waiting in unanswered.into_values() {
            // The status of the call must not look like a refusal of the item, which may have taken effect.
            waiting
                .finish(Err(Status::unavailable(format!("the multiplexed call broke: {cause}"))));
        }
        has_unanswered
    }
}

impl Waiting {
    fn finish(self, answer: Answer) {
        // The caller may have given up.
        let _ = self.answer.send(answer);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;
    use tonic::Code;

    use super::*;

    fn item(request: fn(Bytes) -> Request) -> v1::MultiplexedItem {
        v1::MultiplexedItem { request: Some(request(Bytes::new())), ..Default::default() }
    }

    fn answer(number: u64, outcome: Option<Outcome>) -> v1::MultiplexResponse {
        let answers = vec![v1::MultiplexedAnswer { number, outcome }];
        v1::MultiplexResponse { answers, ..Default::default() }
    }

    #[test]
    fn each_item_gets_its_own_outcome() {
        let (mut items, _requests) = Items::new();
        let answered: Vec<_> =
            (0..5).map(|_| items.submit(item(Request::Append)).unwrap()).collect();
        items.receive(answer(2, Some(Outcome::Failed((&Status::aborted("")).into()))));
        items.receive(answer(1, Some(Outcome::Result("one".into()))));
        items.receive(v1::MultiplexResponse { declined_from: Some(4), ..answer(3, None) });
        assert!(items.submit(item(Request::Append)).is_none());
        assert!(items.abandon("permission denied"));
        let outcomes = answered.into_iter().map(|it| it.now_or_never().unwrap().unwrap());
        let outcomes: Vec<_> = outcomes.map(|it| it.map_err(|status| status.code())).collect();
        let one = Ok(Some("one".into()));
        assert_eq!(outcomes, [Err(Code::Unavailable), one, Err(Code::Aborted), Ok(None), Ok(None)]);
    }

    #[test]
    fn requests_take_the_ready_items() {
        let (mut items, requests) = Items::new();
        let mut sizes = pin!(requests.map(|request| request.items.len()));
        items.submit(item(Request::Read));
        assert_eq!(sizes.next().now_or_never(), Some(Some(0)));
        assert_eq!(sizes.next().now_or_never(), Some(Some(1)), "a lone item does not wait");
        let taken = (0..2 * IN_FLIGHT_MAX).filter_map(|_| items.submit(item(Request::Read)));
        assert_eq!(taken.count(), IN_FLIGHT_MAX - 1);
        assert_eq!(sizes.next().now_or_never(), Some(Some(MESSAGE_ITEMS_MAX)));
    }

    #[test]
    fn long_reads_stop_only_reads() {
        let (mut items, _requests) = Items::new();
        for number in 0..DECLINED_READS_MAX {
            assert!(items.submit(item(Request::Read)).is_some());
            items.receive(answer(number.into(), None));
        }
        assert!(items.submit(item(Request::Read)).is_none());
        assert!(items.submit(item(Request::Append)).is_some());
    }
}
