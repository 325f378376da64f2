//! Combines events into requests.
//!
//! The consumer handles one event of a key at a time. So all waiting events have different keys and may share a
//! request, and two requests never contain the same key.

use std::sync::Arc;

use reckon_api::client::Settlement;
use reckon_api::v1;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::request::{Requests, loggable};

/// A waiting event, and the channel for its settlement.
type Waiting = (v1::Delivery, oneshot::Sender<Settlement>);

/// Combines events into requests.
#[derive(Debug)]
pub struct Batches {
    waiting: mpsc::UnboundedSender<Waiting>,
}

impl Batches {
    /// Must be called in a tokio runtime. The queue is bounded by the consumer's concurrency.
    pub fn new(requests: Arc<Requests>, batch_max: usize, concurrency: usize) -> Self {
        let (waiting, queue) = mpsc::unbounded_channel();
        tokio::task::spawn(send_all(requests, queue, batch_max, concurrency));
        Self { waiting }
    }

    /// Queues an event for sending, and completes with its settlement. If the sink is gone permanently, it never
    /// completes; the consumer returns the event when it ends.
    pub fn deliver(&self, delivery: v1::Delivery) -> impl Future<Output = Settlement> + use<> {
        if let Some(event) = delivery.event.as_ref().filter(|it| !it.upcast_error.is_empty()) {
            let (position, error) = (event.position, &event.upcast_error);
            tracing::warn!(position, error, "an event is sent in an older schema version");
        }
        let (settle, settled) = oneshot::channel();
        // The receiving task runs until this sender is dropped.
        let _ = self.waiting.send((delivery, settle));
        async move {
            match settled.await {
                Ok(settlement) => settlement,
                Err(_) => std::future::pending().await,
            }
        }
    }
}

/// Sends the waiting events, up to `batch_max` in one request and `concurrency` requests at a time.
async fn send_all(
    requests: Arc<Requests>,
    mut queue: mpsc::UnboundedReceiver<Waiting>,
    batch_max: usize,
    concurrency: usize,
) {
    let slots = Arc::new(Semaphore::new(concurrency));
    loop {
        // Wait for a free slot first: events that arrive in the meantime then share a request.
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        let mut batch = Vec::new();
        if queue.recv_many(&mut batch, batch_max).await == 0 {
            return;
        }
        let requests = requests.clone();
        tokio::task::spawn(async move {
            send(&requests, batch).await;
            drop(slot);
        });
    }
}

async fn send(requests: &Requests, batch: Vec<Waiting>) {
    let (deliveries, settle): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
    let Some(together) = requests.send(&deliveries).await else { return };
    let alone = deliveries.len() > 1 && may_be_one_event(&together, &deliveries);
    for (delivery, settle) in deliveries.iter().zip(settle) {
        // Send each event alone to find the one that has failed the batch.
        let settlement = if alone {
            requests.send(std::slice::from_ref(delivery)).await
        } else {
            Some(together.clone())
        };
        let Some(settlement) = settlement else { return };
        log_settlement(delivery, &settlement);
        // The consumer may have stopped waiting at its end.
        let _ = settle.send(settlement);
    }
}

/// Whether a single event may have caused the result of a batch.
fn may_be_one_event(settlement: &Settlement, deliveries: &[v1::Delivery]) -> bool {
    match settlement {
        Settlement::Park { .. } | Settlement::Retry { after: None, .. } => true,
        Settlement::Retry { .. } | Settlement::Unavailable { is_certain: false, .. } => {
            deliveries.iter().any(|delivery| delivery.attempt > 1)
        }
        Settlement::Unavailable { .. } | Settlement::Ack | Settlement::Skip => false,
    }
}

fn log_settlement(delivery: &v1::Delivery, settlement: &Settlement) {
    let (position, stream) = match &delivery.event {
        Some(event) => (event.position, event.stream_id.as_str()),
        None => return,
    };
    let attempt = delivery.attempt;
    match settlement {
        Settlement::Retry { reason, after } => {
            let reason = loggable(reason, delivery);
            tracing::warn!(position, stream, attempt, reason, ?after, "the event will be retried");
        }
        Settlement::Unavailable { reason, after, .. } => {
            let reason = loggable(reason, delivery);
            tracing::warn!(position, stream, attempt, reason, ?after, "the service is unavailable");
        }
        Settlement::Park { reason } => {
            let reason = loggable(reason, delivery);
            tracing::error!(position, stream, attempt, reason, "the event was parked");
        }
        Settlement::Ack | Settlement::Skip => {
            tracing::debug!(position, stream, attempt, "the event was delivered");
        }
    }
}
