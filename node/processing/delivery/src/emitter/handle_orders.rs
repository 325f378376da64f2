//! Handles the orders that an emitter receives.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckon_api::definition::RETRY_BACKOFF_MS_MAX;
use reckon_api::v1;
use reckon_engine::engine::{RecordedEvent, SubscriptionState};
use tokio::sync::mpsc;

use super::{
    Attached, ConsumerChannel, ConsumerId, Definition, Emitter, EmitterError, End, Interrupted,
    Loaded, NewConsumer, Order, Reporting, Running, Sent, Source, Start,
};
use crate::buffered::BufferedEvent;
use crate::dispatch::{Demand, Key, Role, Settlement};
use crate::protected::ERASED;
use crate::revealed_keys::has_protected_keys;

impl Emitter {
    pub(super) async fn handle_order(&mut self, order: Order) -> Result<(), End> {
        if let Order::Demand(id, _) | Order::Settle(id, _) = &order
            && self.dispatch.record_request(*id)
        {
            self.send_roles();
        }
        match order {
            Order::Attach { consumer, answer } => {
                let attached = self.attach(consumer);
                let id = attached.id;
                if answer.send(attached).is_err() {
                    self.detach(id);
                }
            }
            Order::Detach(id) => drop(self.detach(id)),
            Order::Lose(id) => {
                self.dispatch.detach_lost(id, self.now_ms());
                drop(self.detach(id));
            }
            Order::Leave(id) => {
                let channel = self.detach(id);
                self.leaving.extend(channel);
            }
            Order::Demand(id, demand) => self.dispatch.demand(id, |now| apply_demand(now, &demand)),
            Order::Settle(id, settle) => self.settle(id, settle),
            Order::Withhold { consumer, deliveries, park_reason } => {
                self.withhold(consumer, &deliveries, park_reason.as_deref());
            }
            Order::Gone { consumer, delivery } => {
                self.dispatch.demand(consumer, |demand| demand.add(1));
                self.dispatch.settle(consumer, delivery, Settlement::Skip, self.now_ms());
            }
            Order::AckUpto { position, answer } => {
                let read_to = self.dispatch.read_to();
                self.dispatch.ack_everything_upto(position, self.now_ms());
                if read_to <= position {
                    let start = Start::Position(position + 1);
                    self.source = Source::new(Arc::clone(&self.definition.selector), start);
                }
                self.acked.push(answer);
            }
            Order::Refresh => {
                self.releases.note_request();
                self.refresh().await?;
            }
            Order::Released(plan) => self.finish_release(plan.map(|plan| *plan)).await?,
            Order::Health(answer) => drop(answer.send(self.running())),
        }
        Ok(())
    }

    fn attach(&mut self, consumer: NewConsumer) -> Attached {
        // Events may have been appended since the last read. The consumer must get them before it is told "caught up".
        self.caught_up = false;
        self.last_consumer += 1;
        let id = ConsumerId(self.last_consumer);
        self.dispatch.attach(id, consumer.demand, consumer.key_window);
        self.dispatch.limit_pending(id, consumer.pending_max);
        if consumer.extends_timeouts {
            self.dispatch.expect_extensions(id);
        }
        let (messages, receiver) = mpsc::unbounded_channel();
        let role = self.dispatch.role(id);
        let channel = ConsumerChannel {
            name: consumer.name,
            user: consumer.user,
            connected_ms: self.now_ms(),
            messages,
            call: consumer.call,
            role,
            caught_up_sent: false,
        };
        self.channels.insert(id, channel);
        Attached { id, standby: role != Role::Active, messages: receiver }
    }

    fn detach(&mut self, id: ConsumerId) -> Option<ConsumerChannel> {
        self.dispatch.detach(id);
        let channel = self.channels.remove(&id);
        self.send_roles();
        channel
    }

    /// Call this after a timeout. The redeliveries to a consumer that does not read would pile up in its channel.
    pub(super) fn end_stalled_consumers(&mut self) {
        for (id, _) in self.dispatch.consumers().collect::<Vec<_>>() {
            let Some(channel) = self.channels.get(&id) else { continue };
            channel.call.end_if_stalled();
            if channel.messages.is_closed() {
                self.detach(id);
            }
        }
    }

    /// Makes the consumers of a group connect again, because their nodes convert events by its settings.
    fn end_consumers(&mut self) {
        for (id, _) in self.dispatch.consumers().collect::<Vec<_>>() {
            self.send(id, Sent::End(Interrupted::GroupUpdated));
            self.detach(id);
        }
    }

    fn settle(&mut self, id: ConsumerId, settle: v1::Settle) {
        let now_ms = self.now_ms();
        let v1::Settle { ack, ack_upto, retry, park, skip, rest_is_unhandled, extend } = settle;
        for delivery in extend {
            self.dispatch.extend(id, delivery, now_ms);
        }
        for delivery in ack {
            self.dispatch.settle(id, delivery, Settlement::Ack, now_ms);
        }
        for delivery in skip {
            self.dispatch.settle(id, delivery, Settlement::Skip, now_ms);
        }
        for retry in retry {
            let outage = retry.outage();
            let reason = retry.reason;
            let after_ms = retry.after_ms.map(|after| after.min(RETRY_BACKOFF_MS_MAX));
            let settlement = if outage == v1::Outage::Unspecified {
                Settlement::Retry { reason, after_ms }
            } else {
                Settlement::Outage { reason, after_ms, is_certain: outage == v1::Outage::Certain }
            };
            self.dispatch.settle(id, retry.id, settlement, now_ms);
        }
        for v1::Park { id: delivery, reason } in park {
            self.dispatch.settle(id, delivery, Settlement::Park { reason }, now_ms);
        }
        if ack_upto > 0 {
            self.dispatch.ack_upto(id, ack_upto, now_ms);
        }
        if rest_is_unhandled {
            self.dispatch.leave_unhandled(id);
        } else if self.definition.group.is_some() {
            // As in KurrentDB, the order of retries and new events follows that of the settlements.
            self.send_deliveries();
        }
    }

    fn withhold(&mut self, consumer: ConsumerId, deliveries: &[u64], park_reason: Option<&str>) {
        let now_ms = self.now_ms();
        for &delivery in deliveries {
            self.dispatch.withhold(consumer, delivery, park_reason, now_ms);
        }
        if let Some(channel) = self.channels.get_mut(&consumer) {
            channel.caught_up_sent = false;
        }
        self.send(consumer, Sent::Withheld);
    }

    /// Updates the emitter to the current replicated state of the subscription.
    pub(super) async fn refresh(&mut self) -> Result<(), End> {
        let state = self.context.reader.subscription(&self.target.name);
        let Some(state) = state.filter(|state| state.id == self.target.id) else {
            return Err(End::Deleted);
        };

        if state.revision != self.revision {
            let definition = self.compile_definition(&state).await.map_err(End::Failed)?;
            if definition.message.kurrentdb != self.definition.message.kurrentdb {
                self.end_consumers();
            }
            self.definition = Arc::new(definition);
            self.revision = state.revision;
            self.dispatch.set_settings((&self.definition.message).into());
            for id in self.channels.keys() {
                self.send(*id, Sent::Definition(Box::new(self.definition.message.clone())));
            }
            self.send_roles();
        }
        if state.generation == self.generation {
            self.load_replays(&state).await.map_err(End::Failed)?;
        } else {
            self.restart(&state).await.map_err(End::Failed)?;
        }
        self.load_held_keys(&state).await.map_err(End::Failed)
    }

    async fn compile_definition(
        &self,
        state: &Arc<SubscriptionState>,
    ) -> Result<Definition, EmitterError> {
        let state = Arc::clone(state);
        Ok(self.context.offload.run(move || Definition::of(&state)).await?)
    }

    /// Restarts the delivery at the checkpoint in the replicated state. The consumers stay connected.
    async fn restart(&mut self, state: &Arc<SubscriptionState>) -> Result<(), EmitterError> {
        let (definition, reader) =
            (self.compile_definition(state).await?, self.context.reader.clone());
        let known = Arc::clone(state);
        let budget = self.context.budget.clone();
        let loading = move || Loaded::new(definition, &known, &reader, &budget);
        let Loaded { definition, dispatch, source, held } =
            self.context.offload.run(loading).await?;
        self.generation = state.generation;
        self.dispatch.restart_with(dispatch);
        self.definition = Arc::new(definition);
        self.source = source;
        self.held = held;
        self.reporting = Reporting::new(self.dispatch.progress());
        (self.caught_up, self.live) = (false, false);
        Ok(())
    }

    /// Loads parked events that are to be replayed. Skips an event if the end of its last replay is not written yet: it
    /// may have been parked and requested again, so it is checked once more after the write.
    pub(super) async fn load_replays(
        &mut self,
        state: &Arc<SubscriptionState>,
    ) -> Result<(), EmitterError> {
        let known = |at: u64| self.dispatch.has_replay(at) || self.reporting.is_writing(at);
        let new: Vec<u64> = state.replaying.iter().copied().filter(|&at| !known(at)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let (reader, definition) = (self.context.reader.clone(), Arc::clone(&self.definition));
        let budget = self.context.budget.clone();
        let reading = move || {
            let events = new.into_iter().map(|at| {
                Ok((at, BufferedEvent::of_event(definition.offer_at(at, &reader)?, &budget)))
            });
            events.collect::<Result<Vec<_>, reckon_engine::engine::ReadError>>()
        };
        let events = self.context.offload.run(reading).await?;
        let parked_from = self.unwritten_holds();
        for (position, event) in events {
            match event {
                // An earlier event of the key is skipped above, or has failed since the replay was planned.
                Some(it) if parked_from.get(&it.key).is_some_and(|from| *from < position) => {
                    self.dispatch.hold(position, it.key, it.event);
                }
                event => self.dispatch.replay(position, event),
            }
        }
        Ok(())
    }

    /// Passes the held keys of a state to the dispatch.
    pub(super) async fn load_held_keys(
        &mut self,
        state: &Arc<SubscriptionState>,
    ) -> Result<(), EmitterError> {
        let held = std::mem::take(&mut self.held);
        let reader = self.context.reader.clone();
        let name = self.target.name.clone();
        let known = Arc::clone(state);
        let revealing = move || held.updated(&reader, &name, &known);
        self.held = if has_protected_keys(state) {
            self.context.offload.run(revealing).await?
        } else {
            revealing()?
        };
        self.reporting.set_held(&mut self.dispatch, self.held.counts(state));
        Ok(())
    }

    /// The lowest position of each key that is parked and holds it, but whose report is not known to be written.
    fn unwritten_holds(&self) -> BTreeMap<Key, u64> {
        let unwritten = self.reporting.parked().iter().chain(self.dispatch.unreported_parked());
        let mut positions = BTreeMap::new();
        for parked in unwritten.filter(|it| it.holds_key && self.dispatch.settings().hold_key) {
            let first = positions.entry(Arc::clone(&parked.key)).or_insert(parked.position);
            *first = parked.position.min(*first);
        }
        positions
    }

    fn running(&self) -> Running {
        let served = self.dispatch.consumers().filter(|(_, served)| *served).count();
        let counters = *self.dispatch.counters();
        let now_ms = self.now_ms();
        let consumers = self.dispatch.consumer_statuses().filter_map(|(id, status)| {
            let ConsumerChannel { name, user, connected_ms, .. } = self.channels.get(&id)?;
            let (user, connected_ms) = (user.clone(), now_ms - connected_ms);
            Some((name.clone(), v1::ConsumerStatus { user, connected_ms, ..status }))
        });
        let failing = self.dispatch.failing();
        Running {
            consumers: consumers.collect(),
            served: served as u32,
            standby: (self.channels.len() - served) as u32,
            caught_up: self.live && self.caught_up,
            buffered: self.dispatch.buffered() as u64,
            wanted: self.dispatch.wanted(),
            in_flight: self.dispatch.in_flight() as u64,
            settled_ms_ago: counters.settled_at_ms.map(|at| now_ms.saturating_sub(at)),
            processed_ms_ago: now_ms.saturating_sub(counters.processed_at_ms.unwrap_or(0)),
            failing_events: failing.clone().count() as u64,
            failing_ms: failing
                .clone()
                .map(|(.., it)| now_ms.saturating_sub(it.since_ms))
                .max()
                .unwrap_or(0),
            failing: failing.clone().next().map(|(event, attempts, failure)| v1::FailingEvent {
                position: event.position,
                stream_id: event.stream_id().to_owned(),
                version: event.version,
                event_type: event.event().event_type.to_owned(),
                attempts,
                reason: if event.has_lost_data() {
                    ERASED.to_owned()
                } else {
                    failure.reason.clone()
                },
            }),
            outage: self.dispatch.outage().map(|(event, reason)| describe_outage(event, reason)),
            counters,
            reader_problem: None,
            filter_failures: self.source.selector().failures(),
            progress: self.dispatch.progress(),
        }
    }
}

/// The cause of an outage, as logs and conditions may keep it. The rest of a reason can be an answer that quotes the event.
fn describe_outage(event: &RecordedEvent, reason: &str) -> String {
    if event.key_id().is_some() {
        return "see the failing event".to_owned();
    }
    reason.split_once(": ").map_or(reason, |(cause, _)| cause).to_owned()
}

/// Applies a demand message of a consumer to its current demand.
fn apply_demand(now: &mut Demand, demand: &v1::Demand) {
    use v1::demand::Kind;
    match (&demand.kind, *now) {
        (Some(Kind::Add(events)), Demand::Events(_)) => now.add(*events),
        (Some(Kind::Add(events) | Kind::Set(events)), _) => *now = Demand::Events(*events),
        (Some(Kind::Unlimited(true)), _) => *now = Demand::Unlimited,
        (Some(Kind::Unlimited(false)), _) => *now = Demand::Events(0),
        (None, _) => {}
    }
}
