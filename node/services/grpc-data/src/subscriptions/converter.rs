//! Converts the deliveries of one consumer to messages on their way from the emitter, as far as the budget has room.
//!
//! An event whose upcast fails is withheld: it goes back to the emitter, which parks it. So do the events of its key that
//! are on the way behind it, because the subscription decides whether they may pass a parked event.

use std::collections::HashMap;
use std::sync::Arc;

use futures::{Stream, stream};
use reckon_api::v1;
use reckon_base::budget::{Fitted, Holder};
use reckon_base::offload::Lane;
use reckon_delivery::buffered::BufferedEvent;
use reckon_delivery::dispatch::{ConsumerId, Delivery, Key};
use reckon_delivery::emitter::{Attached, EmitterHandle, Order, Sent};
use reckon_engine::engine::RecordedEvent;
use reckon_raft::Member;
use reckon_requests::refusals::IntoStatus as _;
use reckon_requests::upcast::{Upcasting, upcast_message};
use reckon_requests::wire;
use tokio::sync::mpsc;
use tonic::Status;
use v1::consume_response::Message as ToConsumer;

use super::consume::{delivery, wrap};

/// The messages of an emitter to a consumer.
pub(super) struct DeliveryConverter {
    member: Arc<Member>,
    holder: Holder,
    upcasts: Option<Upcasting>,
    emitter: EmitterHandle,
    consumer: ConsumerId,
    messages: mpsc::UnboundedReceiver<Sent>,
    /// The rest of the last message of the emitter.
    unsent: Vec<Delivery<BufferedEvent>>,
    /// The number of orders to withhold that the emitter has not answered. Its messages until then do not reflect them.
    unanswered: usize,
    /// The keys and epochs of the deliveries in these orders.
    withheld: HashMap<Key, u64>,
}

impl DeliveryConverter {
    pub fn new(
        member: Arc<Member>,
        holder: Holder,
        upcasts: Option<Upcasting>,
        emitter: EmitterHandle,
        attached: Attached,
    ) -> Self {
        Self {
            member,
            holder,
            upcasts,
            emitter,
            consumer: attached.id,
            messages: attached.messages,
            unsent: Vec::new(),
            unanswered: 0,
            withheld: HashMap::new(),
        }
    }

    pub fn answers(self) -> impl Stream<Item = Result<v1::ConsumeResponse, Status>> + Send {
        stream::try_unfold(self, |mut this| async move {
            Ok(this.next_answer().await?.map(|answer| (answer, this)))
        })
    }

    async fn next_answer(&mut self) -> Result<Option<v1::ConsumeResponse>, Status> {
        let message = loop {
            if let Some(deliveries) = self.convert_unsent().await? {
                break ToConsumer::Deliveries(v1::Deliveries { deliveries });
            }
            let Some(sent) = self.messages.recv().await else { return Ok(None) };
            match sent {
                Sent::Deliveries(deliveries) => self.unsent = deliveries,
                Sent::Withheld => {
                    self.unanswered -= 1;
                    if self.unanswered == 0 {
                        self.withheld.clear();
                    }
                }
                // It counts the withheld events as delivered. The emitter sends another one.
                Sent::CaughtUp(_) if self.unanswered > 0 => {}
                Sent::CaughtUp(next_position) => {
                    break ToConsumer::CaughtUp(v1::CaughtUp {
                        next_position,
                        filter_failures: None,
                    });
                }
                Sent::Role { standby } => break ToConsumer::Role(v1::ConsumerRole { standby }),
                Sent::Definition(definition) => {
                    // Earlier clients ignore empty deliveries.
                    let message = Some(ToConsumer::Deliveries(v1::Deliveries::default()));
                    return Ok(Some(v1::ConsumeResponse {
                        message,
                        definition: Some(*definition),
                    }));
                }
                Sent::End(why) => return Err(why.into_status()),
            }
        };
        Ok(Some(wrap(message)))
    }

    /// Returns the deliveries of one message. `None`: none is left.
    async fn convert_unsent(&mut self) -> Result<Option<Vec<v1::Delivery>>, Status> {
        let mut fitted = Fitted::default();
        loop {
            self.withhold_followers().await;
            if self.unsent.is_empty() {
                return Ok(None);
            }
            let room = self.holder.room_after(fitted).await;
            let count;
            (count, fitted) = room.fit(self.unsent.iter().map(|it| it.event.whole_bytes));
            let events = self.read_whole(count).await?;
            if events.is_empty() {
                continue;
            }
            let Some(upcasts) = &self.upcasts else {
                let pairs = self.unsent.drain(..events.len()).zip(events);
                return Ok(Some(
                    pairs.map(|(it, event)| delivery(&it, wire::event(&event))).collect(),
                ));
            };
            match upcasts.convert_first(events).await {
                Ok(converted) => {
                    let pairs = self.unsent.drain(..converted.len()).zip(converted);
                    let deliveries = pairs.map(|(it, new)| delivery(&it, upcast_message(new)));
                    return Ok(Some(deliveries.collect()));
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

    /// The events of the first unsent deliveries. Removes the deliveries whose events are gone.
    async fn read_whole(&mut self, count: usize) -> Result<Vec<RecordedEvent>, Status> {
        let first = self.unsent[..count].iter().map(|it| &it.event);
        if let Some(events) = first.clone().map(|event| event.whole().cloned()).collect() {
            return Ok(events);
        }
        let first: Vec<_> = first.cloned().collect();
        let reader = self.member.reader();
        let reading = move || first.iter().map(|event| event.read_whole(&reader)).collect();
        let read: Result<Vec<_>, _> = self.member.offload().run_in(Lane::Reads, reading).await;
        let mut events = Vec::new();
        for event in read.map_err(wire::read_failed)? {
            if let Some(event) = event {
                events.push(event);
                continue;
            }
            let delivery = self.unsent.remove(events.len()).id;
            // An emitter that has ended also ends its messages.
            let _ = self.emitter.tell(Order::Gone { consumer: self.consumer, delivery }).await;
        }
        Ok(events)
    }

    /// Withholds the deliveries that are behind a withheld one of their key.
    async fn withhold_followers(&mut self) {
        if self.withheld.is_empty() {
            return;
        }
        let is_behind =
            |it: &mut Delivery<BufferedEvent>| self.withheld.get(&it.key) == Some(&it.epoch);
        let behind: Vec<_> = self.unsent.extract_if(.., is_behind).map(|it| it.id).collect();
        if !behind.is_empty() {
            self.withhold(behind, None).await;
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
