//! The answers of one call that the client has not received. A response takes those that are ready, and waits for none.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::stream;
use reckon_api::v1;
use reckon_api::v1::multiplexed_answer::Outcome as Answered;
use reckon_base::budget::{Holder, Part, Share};
use reckon_base::limits;
use reckon_requests::answer::Pages;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

use crate::executor::Outcome;

/// The responses end when all clones and all their slots are dropped.
#[derive(Debug, Clone)]
pub struct Outbox {
    /// The slots limit its length.
    entries: mpsc::UnboundedSender<Entry>,
    slots: Arc<Semaphore>,
    /// The room for the events that wait for the client.
    read_bytes: Arc<Semaphore>,
    holder: Holder,
}

/// The place of one item, from its start until its answer has left.
#[derive(Debug)]
pub struct Slot {
    outbox: Outbox,
    permit: OwnedSemaphorePermit,
}

#[derive(Debug)]
enum Entry {
    Confirmation { is_traced: bool },
    Answer { number: u64, outcome: Outcome, _held: Held },
    DeclinedFrom { number: u64, cause: Status },
}

/// The slot of an answer, and the bytes of a read in its call and its node.
type Held = (OwnedSemaphorePermit, Option<(OwnedSemaphorePermit, Share)>);

impl Outbox {
    /// `find_leader` returns the address for the answer to an append.
    pub fn new(
        holder: Holder,
        find_leader: impl Fn() -> Option<String> + Send + 'static,
    ) -> (Self, Pages<v1::MultiplexResponse>) {
        let (entries, receiver) = mpsc::unbounded_channel();
        let outbox = Self {
            entries,
            slots: Arc::new(Semaphore::new(limits::MULTIPLEXED_IN_FLIGHT_MAX)),
            read_bytes: Arc::new(Semaphore::new(limits::MULTIPLEXED_UNSENT_BYTES_MAX)),
            holder,
        };
        let mut responses = Responses { entries: receiver, find_leader, end: None };
        (outbox, Box::pin(stream::poll_fn(move |context| responses.poll_next(context))))
    }

    /// Sends the first response.
    pub fn confirm_call(&self, is_traced: bool) {
        self.add(Entry::Confirmation { is_traced });
    }

    /// Waits until the call has room for this number of further items.
    pub async fn reserve(&self, count: usize) -> Vec<Slot> {
        let wanted = u32::try_from(count).expect("a task has few items");
        let acquired = Arc::clone(&self.slots).acquire_many_owned(wanted).await;
        let mut permits = acquired.expect("the semaphore is never closed");
        let each = std::iter::from_fn(|| permits.split(1));
        each.map(|permit| Slot { outbox: self.clone(), permit }).collect()
    }

    /// Tells the client that no further item starts. After the last answer, the call ends with `cause`.
    pub fn decline_from(self, number: u64, cause: Status) {
        self.add(Entry::DeclinedFrom { number, cause });
    }

    /// Waits until the client has cancelled the call.
    pub async fn closed(&self) {
        self.entries.closed().await;
    }

    fn take_read_bytes(&self, bytes: usize) -> Option<(OwnedSemaphorePermit, Share)> {
        let in_call = Arc::clone(&self.read_bytes).try_acquire_many_owned(bytes.try_into().ok()?);
        in_call.ok().zip(self.holder.try_take(Part::Ahead, bytes))
    }

    fn add(&self, entry: Entry) {
        // The client may have cancelled the call.
        let _ = self.entries.send(entry);
    }
}

impl Slot {
    /// Adds the answer. A read is declined while too many events wait for the client.
    pub fn fill(self, number: u64, mut outcome: Outcome) {
        let mut bytes = None;
        if let Outcome::Read(result) = &outcome {
            bytes = self.outbox.take_read_bytes(result.len());
            if bytes.is_none() {
                outcome = Outcome::Declined;
            }
        }
        self.outbox.add(Entry::Answer { number, outcome, _held: (self.permit, bytes) });
    }
}

struct Responses<L> {
    entries: mpsc::UnboundedReceiver<Entry>,
    find_leader: L,
    end: Option<Status>,
}

impl<L: Fn() -> Option<String>> Responses<L> {
    fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<v1::MultiplexResponse, Status>>> {
        Poll::Ready(match ready!(self.entries.poll_recv(context)) {
            Some(first) => Some(Ok(self.collect(first))),
            None => self.end.take().map(Err),
        })
    }

    fn collect(&mut self, first: Entry) -> v1::MultiplexResponse {
        let mut response = v1::MultiplexResponse::default();
        let mut bytes = 0;
        let mut has_appended = false;
        let mut next = Some(first);
        while let Some(entry) = next {
            match entry {
                Entry::Confirmation { is_traced } => {
                    response.traced = is_traced;
                    break;
                }
                Entry::Answer { number, outcome, .. } => {
                    has_appended |= matches!(outcome, Outcome::Appended(_));
                    let outcome = convert(outcome);
                    bytes += outcome.as_ref().map_or(0, Answered::encoded_len);
                    response.answers.push(v1::MultiplexedAnswer { number, outcome });
                }
                Entry::DeclinedFrom { number, cause } => {
                    response.declined_from = Some(number);
                    self.end = Some(cause);
                }
            }
            let has_room = bytes < limits::MULTIPLEXED_RESPONSE_BYTES;
            next = if has_room { self.entries.try_recv().ok() } else { None };
        }
        if has_appended {
            response.leader = (self.find_leader)().unwrap_or_default();
        }
        response
    }
}

fn convert(outcome: Outcome) -> Option<Answered> {
    match outcome {
        Outcome::Appended(result) | Outcome::Read(result) => Some(Answered::Result(result)),
        Outcome::Failed(status) => Some(Answered::Failed(v1::Failure::from(&status))),
        Outcome::Declined => None,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
    use reckon_base::budget::Budget;
    use tonic::Code;

    use super::*;

    fn node_bytes() -> Holder {
        Budget::new(u64::MAX).holder(None)
    }

    fn slots(outbox: &Outbox, count: usize) -> Vec<Slot> {
        outbox.reserve(count).now_or_never().expect("the call has room")
    }

    fn ready(responses: &mut Pages<v1::MultiplexResponse>) -> v1::MultiplexResponse {
        responses.next().now_or_never().flatten().expect("a response is ready").unwrap()
    }

    fn numbers(response: &v1::MultiplexResponse) -> Vec<u64> {
        response.answers.iter().map(|answer| answer.number).collect()
    }

    #[test]
    fn ready_answers_overtake_a_running_item() {
        let (outbox, mut responses) = Outbox::new(node_bytes(), || Some("leader:1".to_owned()));
        let [slow, first, second] = slots(&outbox, 3).try_into().unwrap();
        outbox.confirm_call(true);
        first.fill(1, Outcome::Read(Bytes::new()));
        second.fill(2, Outcome::Declined);
        let confirmation = v1::MultiplexResponse { traced: true, ..Default::default() };
        assert_eq!(ready(&mut responses), confirmation);
        let reads = ready(&mut responses);
        assert_eq!((numbers(&reads), reads.leader.as_str()), (vec![1, 2], ""));
        slow.fill(0, Outcome::Appended(Bytes::new()));
        assert_eq!(ready(&mut responses).leader, "leader:1");
    }

    #[test]
    fn call_ends_after_its_last_running_item() {
        let (outbox, mut responses) = Outbox::new(node_bytes(), || None);
        let running = slots(&outbox, 1).remove(0);
        outbox.decline_from(1, Status::unavailable("stopping"));
        assert_eq!(ready(&mut responses).declined_from, Some(1));
        assert!(responses.next().now_or_never().is_none());
        running.fill(0, Outcome::Appended(Bytes::new()));
        assert_eq!(numbers(&ready(&mut responses)), [0]);
        let end = responses.try_next().now_or_never().unwrap().unwrap_err();
        assert_eq!(end.code(), Code::Unavailable);
    }

    #[test]
    fn calls_share_the_bytes_of_their_node() {
        let node = Budget::new(24).holder(None);
        let read = |outbox: &Outbox| {
            slots(outbox, 1).remove(0).fill(0, Outcome::Read(Bytes::from_static(b"abc")));
        };
        let (stalled, unread) = Outbox::new(node.clone(), || None);
        let (other, mut responses) = Outbox::new(node, || None);
        read(&stalled);
        read(&other);
        assert_eq!(ready(&mut responses).answers[0].outcome, None);
        drop(unread);
        read(&other);
        assert!(ready(&mut responses).answers[0].outcome.is_some());
    }

    #[test]
    fn unread_answers_limit_items_and_bytes() {
        let (outbox, mut responses) = Outbox::new(node_bytes(), || None);
        let events = Bytes::from(vec![0; limits::MULTIPLEXED_BYTES_MAX]);
        for (number, slot) in (0..).zip(slots(&outbox, limits::MULTIPLEXED_IN_FLIGHT_MAX)) {
            slot.fill(number, Outcome::Read(events.clone()));
        }
        assert!(outbox.reserve(1).now_or_never().is_none());
        let mut answers = ready(&mut responses).answers;
        assert_eq!(answers.len(), limits::MULTIPLEXED_RESPONSE_BYTES / events.len());
        assert!(outbox.reserve(1).now_or_never().is_some());
        while answers.len() < limits::MULTIPLEXED_IN_FLIGHT_MAX {
            answers.extend(ready(&mut responses).answers);
        }
        answers.retain(|answer| answer.outcome.is_some());
        assert_eq!(answers.len(), limits::MULTIPLEXED_UNSENT_BYTES_MAX / events.len());
    }
}
