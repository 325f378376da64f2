//! Upcasts the deliveries of one consumer on their way from the emitter.
//!
//! An event whose upcast fails is withheld: it goes back to the emitter, which parks it. So do the events of its key that
//! are on the way behind it, because the subscription decides whether they may pass a parked event.

use std::collections::HashMap;

use futures::{Stream, stream};
use reckon_api::v1;
use reckon_delivery::dispatch::{ConsumerId, Delivery, Key};
use reckon_delivery::emitter::{EmitterHandle, Order, Sent};
use reckon_engine::engine::RecordedEvent;
use reckon_requests::upcast::{Upcasting, upcast_message};
use tokio::sync::mpsc;
use v1::consume_response::Message as ToConsumer;

use super::consume::{Answer, delivery, response, wrap};

/// The messages of an emitter to a consumer that has requested upcasts.
pub(super) struct DeliveryConverter {
    upcasts: Upcasting,
    emitter: EmitterHandle,
    consumer: ConsumerId,
    messages: mpsc::UnboundedReceiver<Sent>,
    /// The rest of the last message. Upcast events can need several messages.
    unsent: Vec<Delivery<RecordedEvent>>,
    /// The number of orders to withhold that the emitter has not answered. Its messages until then do not reflect them.
    unanswered: usize,
    /// The keys and epochs of the deliveries in these orders.
    withheld: HashMap<Key, u64>,
}

impl DeliveryConverter {
    pub fn new(
        upcasts: Upcasting,
        emitter: EmitterHandle,
        consumer: ConsumerId,
        messages: mpsc::UnboundedReceiver<Sent>,
    ) -> Self {
        let withheld = HashMap::new();
        Self { upcasts, emitter, consumer, messages, unsent: Vec::new(), unanswered: 0, withheld }
    }

    pub fn answers(self) -> impl Stream<Item = Answer> + Send {
        stream::unfold(self, |mut this| async move { Some((this.next_answer().await?, this)) })
    }

    async fn next_answer(&mut self) -> Option<Answer> {
        loop {
            if let Some(deliveries) = self.convert_unsent().await {
                return Some(Ok(wrap(ToConsumer::Deliveries(v1::Deliveries { deliveries }))));
            }
            match self.messages.recv().await? {
                Sent::Deliveries(deliveries) => self.unsent = deliveries,
                Sent::Withheld => {
                    self.unanswered -= 1;
                    if self.unanswered == 0 {
                        self.withheld.clear();
                    }
                }
                // It counts the withheld events as delivered. The emitter sends another one.
                Sent::CaughtUp(_) if self.unanswered > 0 => {}
                other => return Some(response(other)),
            }
        }
    }

    /// Returns the deliveries of one message. `None`: none is left.
    async fn convert_unsent(&mut self) -> Option<Vec<v1::Delivery>> {
        loop {
            let is_behind =
                |it: &mut Delivery<RecordedEvent>| self.withheld.get(&it.key) == Some(&it.epoch);
            let behind: Vec<_> = self.unsent.extract_if(.., is_behind).map(|it| it.id).collect();
            if !behind.is_empty() {
                self.withhold(behind, None).await;
            }
            if self.unsent.is_empty() {
                return None;
            }
            let events = self.unsent.iter().map(|delivery| delivery.event.clone()).collect();
            match self.upcasts.convert_first(events).await {
                Ok(converted) => {
                    let pairs = self.unsent.drain(..converted.len()).zip(converted);
                    return Some(
                        pairs.map(|(it, new)| delivery(&it, upcast_message(new))).collect(),
                    );
                }
                Err(failure) => {
                    let Delivery { id, key, epoch, .. } = self.unsent.remove(0);
                    self.withheld.insert(key, epoch);
                    let reason = format!("{}; {}", failure.error, failure.error.remedy());
                    self.withhold(vec![id], Some(reason)).await;
                }
            }
        }
    }

    /// The order is queued before a later delivery is sent. So it precedes a cumulative acknowledgement of that one.
    async fn withhold(&mut self, deliveries: Vec<u64>, park_reason: Option<String>) {
        self.unanswered += 1;
        let order = Order::Withhold { consumer: self.consumer, deliveries, park_reason };
        // An emitter that has ended also ends its messages.
        let _ = self.emitter.tell(order).await;
    }
}
