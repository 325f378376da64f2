//! The orders that an emitter receives, and the messages that it sends to its consumers.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::budget::Holder;
use reckon_base::limits;
use tokio::sync::{mpsc, oneshot, watch};

use super::EmitterError;
use crate::buffered::BufferedEvent;
use crate::dispatch::{ConsumerId, Delivery, Demand};
use crate::replay::ReplayPlan;

/// An order to an emitter.
#[derive(Debug)]
pub enum Order {
    Attach {
        consumer: NewConsumer,
        answer: oneshot::Sender<Attached>,
    },
    /// The consumer left. Its pending events are redelivered.
    Detach(ConsumerId),
    /// The connection to the consumer broke. Its pending events are redelivered; one of them may have crashed it.
    Lose(ConsumerId),
    /// The consumer has sent its last message, and waits until the progress is written.
    Leave(ConsumerId),
    Demand(ConsumerId, v1::Demand),
    Settle(ConsumerId, v1::Settle),
    /// These deliveries were not sent to the consumer. With a reason, their events cannot be sent to it. The answer is
    /// [`Sent::Withheld`].
    Withhold {
        consumer: ConsumerId,
        deliveries: Vec<u64>,
        park_reason: Option<String>,
    },
    /// A delivery was not sent, because its event was removed before it was read again. It counts as finished.
    Gone {
        consumer: ConsumerId,
        delivery: u64,
    },
    /// All events up to the position, inclusive, are processed.
    AckUpto {
        position: u64,
        answer: oneshot::Sender<Result<(), Interrupted>>,
    },
    /// The replicated state of the subscription changed.
    Refresh,
    /// The emitter's own release of held events has ended. `None`: it has failed.
    Released(Option<Box<ReplayPlan>>),
    Health(oneshot::Sender<Running>),
}

/// A consumer that connects.
#[derive(Debug)]
pub struct NewConsumer {
    /// The name that users see.
    pub name: String,
    pub user: String,
    pub demand: Demand,
    pub key_window: usize,
    pub pending_max: usize,
    pub extends_timeouts: bool,
    pub call: Holder,
}

/// A consumer that is connected.
#[derive(Debug)]
pub struct Attached {
    pub id: ConsumerId,
    pub standby: bool,
    /// The messages to the consumer. Their number is bounded by the subscription's `max_in_flight`, and by the end
    /// of a consumer that lets them time out unread.
    pub messages: mpsc::UnboundedReceiver<Sent>,
}

/// A message to a consumer.
#[derive(Debug)]
pub enum Sent {
    Deliveries(Vec<Delivery<BufferedEvent>>),
    /// All events below the position are delivered, to this consumer or to others.
    CaughtUp(u64),
    /// The new role of the consumer.
    Role {
        standby: bool,
    },
    /// The definition after an update.
    Definition(Box<v1::SubscriptionDefinition>),
    /// The later messages reflect an [`Order::Withhold`].
    Withheld,
    /// The last message.
    End(Interrupted),
}

/// Why an emitter stopped although it had consumers.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Interrupted {
    /// This node is no longer the leader, or is stopping.
    #[error("the leader changed; open a new consumer")]
    LeaderChanged,
    /// A client of KurrentDB has updated the group.
    #[error("the group was updated; open a new consumer")]
    GroupUpdated,
    /// The subscription with this name was deleted.
    #[error("subscription {0:?} does not exist")]
    Deleted(String),
    /// The buffer is full, and the overflow strategy is `Error`.
    #[error(
        "the buffer of the subscription is full, because its consumers are slower than the store; the checkpoint is \
         unchanged: open a new consumer"
    )]
    BufferFull,
    #[error(transparent)]
    Failed(Arc<EmitterError>),
}

/// The state of a running emitter.
#[derive(Debug, Clone, Default)]
pub struct Running {
    /// The consumers with their names.
    pub consumers: Vec<(String, v1::ConsumerStatus)>,
    pub served: u32,
    pub standby: u32,
    pub caught_up: bool,
    pub buffered: u64,
    /// `None`: unlimited.
    pub wanted: Option<u64>,
    pub in_flight: u64,
    pub counters: reckon_base::metrics::Counters,
    pub filter_failures: Option<v1::FilterFailures>,
    /// Time since a consumer last settled an event, in milliseconds.
    pub settled_ms_ago: Option<u64>,
    /// The same without retries, or else the time since the start of the emitter.
    pub processed_ms_ago: u64,
    pub reader_problem: Option<v1::ReaderProblem>,
    pub failing: Option<v1::FailingEvent>,
    pub failing_events: u64,
    /// Why the service behind the consumers is unavailable.
    pub outage: Option<String>,
    /// The longest time since the first failure of such an event.
    pub failing_ms: u64,
    pub progress: reckon_engine::engine::Progress,
}

/// Handle to an emitter. Cheap to clone.
#[derive(Debug, Clone)]
pub struct EmitterHandle {
    pub(super) orders: mpsc::Sender<Order>,
    /// The write of each report has a receiver of this channel.
    pub(super) writes: watch::Sender<()>,
}

/// The emitter has stopped.
#[derive(Debug, Clone, Copy)]
pub struct Ended;

impl EmitterHandle {
    pub(super) fn new() -> (Self, mpsc::Receiver<Order>) {
        let (orders, receiver) = mpsc::channel(limits::CONSUMER_ORDERS_MAX);
        (Self { orders, writes: watch::Sender::new(()) }, receiver)
    }

    /// Sends an order. Waits while the queue of the emitter is full.
    pub async fn tell(&self, order: Order) -> Result<(), Ended> {
        self.orders.send(order).await.map_err(|_gone| Ended)
    }

    /// Whether the emitter has stopped.
    pub fn has_ended(&self) -> bool {
        self.orders.is_closed()
    }

    /// Whether a report is being written. That can outlast the emitter.
    pub fn is_writing(&self) -> bool {
        !self.writes.is_closed()
    }

    /// Waits until no report is being written.
    pub async fn wait_for_writes(&self) {
        self.writes.closed().await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn write_outlasts_its_emitter() {
        let (handle, orders) = EmitterHandle::new();
        let write = handle.writes.subscribe();
        drop(orders);
        assert!(handle.has_ended() && handle.is_writing());
        assert_eq!(handle.wait_for_writes().now_or_never(), None);
        drop(write);
        assert_eq!(handle.wait_for_writes().now_or_never(), Some(()));
    }
}
