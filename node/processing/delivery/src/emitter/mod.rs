//! An emitter delivers the events of one subscription. It runs on the leader. It reads the events, sends them to the
//! consumers that the dispatch chooses, handles the consumers' acknowledgements, and writes the progress to the log.
//!
//! All state that must survive the failure of this node is in the log: the emitter of a new leader continues from
//! there. An emitter runs while the subscription has consumers, and [`limits::SUBSCRIPTION_IDLE`] longer.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

mod handle_orders;
mod idle;
mod order;
mod release;
mod report;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use idle::IdleTimeout;
pub use order::{Attached, EmitterHandle, Ended, Interrupted, NewConsumer, Order, Running, Sent};
use reckon_base::budget::{Budget, Holder, Part};
use reckon_base::memory::Pressure;
use reckon_base::metrics::{Counters, SubscriptionMetrics};
use reckon_base::offload::{Lane, Offload};
use reckon_base::{limits, task};
use reckon_engine::engine::{
    ReadError, SelectError, StateReader, SubscriptionState, SubscriptionTarget,
};
use reckon_raft::proposer::Proposer;
use release::Releases;
use report::Reporting;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::buffered::BufferedEvent;
use crate::definition::{Definition, DefinitionError};
use crate::dispatch::{ConsumerId, Delivery, Dispatch, Offered, Overflow, Role};
use crate::interests::{Interests, Registered};
use crate::quotes::OwnReason;
use crate::recorder::Recorder;
use crate::revealed_keys::RevealedKeys;
use crate::source::{Source, Start};

/// The components that an emitter uses.
#[derive(Debug, Clone)]
pub struct Context {
    pub reader: StateReader,
    pub offload: Offload,
    pub budget: Budget,
    pub interests: Interests,
    pub recorder: Recorder,
    pub proposer: Proposer,
    /// See [`crate::emitters::Emitters::unparking_lock`].
    pub unparking: Arc<Mutex<()>>,
    pub metrics: SubscriptionMetrics,
    /// The memory pressure of this node.
    pub memory: watch::Receiver<Pressure>,
    /// The term in which this node is the leader.
    pub term: u64,
    /// Stops all emitters of this term.
    pub stop: CancellationToken,
}

/// Why an emitter cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum EmitterError {
    #[error(transparent)]
    Definition(#[from] DefinitionError),
    #[error("the subscription's events cannot be read: {0}")]
    Read(#[from] ReadError),
}

/// The connection of the emitter to one consumer.
#[derive(Debug)]
struct ConsumerChannel {
    name: String,
    user: String,
    connected_ms: u64,
    messages: mpsc::UnboundedSender<Sent>,
    call: Holder,
    role: Role,
    caught_up_sent: bool,
}

/// The delivery of one subscription.
#[derive(Debug)]
pub struct Emitter {
    context: Context,
    target: SubscriptionTarget,
    generation: u64,
    revision: u64,
    definition: Arc<Definition>,
    dispatch: Dispatch<BufferedEvent>,
    source: Source,
    registration: Registered,
    /// The source has returned all events up to the end of the store.
    caught_up: bool,
    /// The source has reached the end of the store at least once, so the events after that are live.
    live: bool,
    channels: HashMap<ConsumerId, ConsumerChannel>,
    last_consumer: u64,
    /// Consumers that have sent all their acknowledgements, and wait until the progress is written.
    leaving: Vec<ConsumerChannel>,
    acked: Vec<oneshot::Sender<Result<(), Interrupted>>>,
    orders: mpsc::Receiver<Order>,
    own_orders: mpsc::WeakSender<Order>,
    reporting: Reporting,
    releases: Releases,
    held: RevealedKeys,
    /// See [`EmitterHandle::is_writing`].
    writes: watch::Sender<()>,
    started: Instant,
    idle: IdleTimeout,
    /// The counters as of the last update of the metrics.
    counted: Counters,
}

impl Emitter {
    /// Starts an emitter from the replicated state of a subscription.
    pub async fn start(
        mut context: Context,
        name: &str,
        state: &SubscriptionState,
    ) -> Result<EmitterHandle, EmitterError> {
        context.reader = context.reader.with_claim(state.claim());
        let (state, reader) = (state.clone(), context.reader.clone());
        let budget = context.budget.clone();
        let (loaded, state) = context
            .offload
            .run(move || {
                let definition = Definition::of(&state)?;
                Loaded::new(definition, &state, &reader, &budget).map(|loaded| (loaded, state))
            })
            .await?;
        let Loaded { definition, dispatch, source, held } = loaded;
        let (handle, orders) = EmitterHandle::new();
        let registration = context.interests.register(definition.selector.interest());
        let reporting = Reporting::new(dispatch.progress());
        let emitter = Self {
            target: SubscriptionTarget { name: name.to_owned(), id: state.id },
            generation: state.generation,
            revision: state.revision,
            definition: Arc::new(definition),
            dispatch,
            source,
            registration,
            caught_up: false,
            live: false,
            channels: HashMap::new(),
            last_consumer: 0,
            leaving: Vec::new(),
            acked: Vec::new(),
            orders,
            own_orders: handle.orders.downgrade(),
            reporting,
            releases: Releases::new(),
            held,
            writes: handle.writes.clone(),
            started: Instant::now(),
            idle: IdleTimeout::default(),
            counted: Counters::default(),
            context,
        };
        let (metrics, kind) = (emitter.context.metrics.clone(), emitter.definition.selector.kind());
        let task = task::spawn(emitter.run());
        let subscription = name.to_owned();
        task::spawn(async move {
            // The calls of its consumers end. The next consumer starts a new emitter.
            if let Err(error) = task.await
                && error.is_panic()
            {
                tracing::error!(%error, subscription, "the emitter of a subscription panicked");
                metrics.count_failure(kind);
            }
        });
        Ok(handle)
    }

    async fn run(mut self) {
        let why = match self.run_until_end().await {
            End::Idle => return,
            End::Stopped => Interrupted::LeaderChanged,
            End::Deleted => Interrupted::Deleted(self.target.name),
            End::Full => Interrupted::BufferFull,
            End::Failed(error) => {
                self.context.metrics.count_failure(self.definition.selector.kind());
                tracing::error!(%error, subscription = self.target.name, "the emitter of a subscription failed");
                Interrupted::Failed(Arc::new(error))
            }
        };
        self.orders.close();
        for channel in self.channels.into_values().chain(self.leaving) {
            let _ = channel.messages.send(Sent::End(why.clone()));
        }
        for answer in self.acked {
            let _ = answer.send(Err(why.clone()));
        }
    }

    async fn run_until_end(&mut self) -> End {
        loop {
            for _ in 0..limits::CONSUMER_ORDERS_MAX {
                let Ok(order) = self.orders.try_recv() else { break };
                if let Err(end) = self.handle_order(order).await {
                    return end;
                }
            }
            // The orders come first: an extension that has waited in their queue prevents a timeout.
            let timed_out = self.dispatch.counters().timed_out;
            self.dispatch.tick(self.now_ms());
            if self.dispatch.counters().timed_out != timed_out {
                self.end_stalled_consumers();
                self.send_roles();
            }
            let read = match self.read_more().await {
                Ok(read) => read,
                Err(end) => return end,
            };
            self.begin_release();
            self.send_deliveries();
            self.begin_report();
            self.update_metrics();
            if self.is_idle() {
                return End::Idle;
            }
            if read {
                // Let other tasks of this thread run. There may be more to read.
                tokio::task::yield_now().await;
                if self.context.stop.is_cancelled() {
                    return End::Stopped;
                }
                if let Err(end) = self.finish_report().await {
                    return end;
                }
                continue;
            }
            let until = self.next_timeout();
            let may_read = self.may_read_more();
            let stop = self.context.stop.clone();
            tokio::select! {
                biased;
                () = stop.cancelled() => return End::Stopped,
                order = self.orders.recv() => match order {
                    Some(order) => if let Err(end) = self.handle_order(order).await { return end },
                    None => return End::Idle,
                },
                () = self.reporting.wait_for_result() => if let Err(end) = self.finish_report().await {
                    return end;
                },
                () = self.registration.notified(), if self.caught_up && may_read => {
                    // No pause is needed here: the dispatcher pauses between notifications, so that they cover several
                    // records.
                    self.caught_up = false;
                }
                Ok(()) = self.context.memory.changed() => {}
                () = tokio::time::sleep_until(until) => {}
            }
        }
    }

    /// Reads the next events if the buffer has free slots. Returns whether it read.
    async fn read_more(&mut self) -> Result<bool, End> {
        if self.holds_too_many_keys() {
            // New events are no longer live by the time they are read, so the overflow strategy must not drop them.
            self.live = false;
        }
        if self.caught_up || !self.may_read_more() || self.pauses_for_memory() {
            return Ok(false);
        }
        let free_slots = self.dispatch.free_slots();
        let is_beyond_buffer = free_slots == 0 || self.reads_when_full();
        let events_max = if is_beyond_buffer { limits::READ_PAGE_EVENTS_MAX } else { free_slots };
        let page_events_max = if self.has_budget() {
            limits::READ_PAGE_EVENTS_MAX
        } else {
            limits::SCARCE_BUFFER_EVENTS_MAX
        };
        let events_max = events_max.min(page_events_max);
        let bytes_max = limits::READ_PAGE_BYTES_MAX;
        let page = if self.source.is_in_memory(&self.context.reader)
            && !self.definition.selector.is_costly()
        {
            self.source.page(&self.context.reader, events_max, bytes_max)
        } else {
            let reader = self.context.reader.clone();
            let mut source = self.source.clone();
            let reading =
                move || source.page(&reader, events_max, bytes_max).map(|it| (it, source));
            let read = self.context.offload.run_in(Lane::Scans, reading).await;
            read.map(|(page, source)| {
                self.source = source;
                page
            })
        };
        let page = match page {
            Ok(page) => page,
            Err(ReadError::Select(SelectError::TooCostly { position, steps_max })) => {
                self.park_undecidable(position, steps_max).await?;
                return Ok(true);
            }
            Err(error) => return Err(End::Failed(error.into())),
        };
        if !page.events.is_empty() {
            self.channels.values_mut().for_each(|channel| channel.caught_up_sent = false);
        }
        let (reader, definition) = (self.context.reader.clone(), Arc::clone(&self.definition));
        let keying = move || definition.to_offers(page.events, &reader);
        let keyed = if self.definition.reads_for_keys() || self.definition.has_keys_from_data() {
            self.context.offload.run_in(Lane::Scans, keying).await
        } else {
            keying()
        };
        let keyed = keyed.map_err(|error| End::Failed(error.into()))?;
        let buffered_bytes = self.dispatch.weight();
        for offered in BufferedEvent::of_page(keyed.offers, buffered_bytes, &self.context.budget) {
            if self.dispatch.offer(offered).is_err() {
                return Err(End::Full);
            }
        }
        if let Some(position) = keyed.rest_from {
            let selector = Arc::clone(&self.definition.selector);
            self.source = Source::new(selector, Start::Position(position));
            self.dispatch.set_read_to(position);
            return Ok(true);
        }
        self.dispatch.set_read_to(self.source.next_position());
        self.caught_up = page.caught_up;
        self.live |= page.caught_up;
        Ok(true)
    }

    /// Parks an event for which the selector's expression exceeds its cost limit. Skipping the event would lose it, and
    /// a retry would fail again.
    async fn park_undecidable(&mut self, position: u64, steps_max: u64) -> Result<(), End> {
        let (reader, definition) = (self.context.reader.clone(), Arc::clone(&self.definition));
        let reading = move || definition.offer_at(position, &reader);
        let event = self.context.offload.run(reading).await;
        let event = event.map_err(|error| End::Failed(error.into()))?;
        if let Some(Offered { key, event, .. }) =
            BufferedEvent::of_event(event, &self.context.budget)
        {
            let reason = OwnReason::TOO_COSTLY.with(steps_max);
            self.dispatch.park_unoffered(position, key, event, reason);
        }
        let start = Start::Position(position + 1);
        self.source = Source::new(Arc::clone(&self.definition.selector), start);
        self.dispatch.set_read_to(position + 1);
        Ok(())
    }

    /// Whether reading has to wait because memory is critical. Events that are in memory already do not wait.
    fn pauses_for_memory(&self) -> bool {
        self.context.memory.borrow().pauses_background()
            && !self.source.is_in_memory(&self.context.reader)
    }

    /// Whether events are read although the buffer is full, because the overflow strategy decides about them.
    fn reads_when_full(&self) -> bool {
        self.live && self.dispatch.settings().strategy != Overflow::Block
    }

    /// Whether the number of held keys has reached its limit. Reading continues once some of them are released.
    fn holds_too_many_keys(&self) -> bool {
        self.dispatch.settings().hold_key && self.held.is_at_limit(self.dispatch.held_keys().len())
    }

    /// Whether more events may be read: there is a consumer, and no limit of the buffer is reached.
    fn may_read_more(&self) -> bool {
        !self.channels.is_empty()
            && !self.holds_too_many_keys()
            && (self.reads_when_full()
                || self.dispatch.free_slots() > 0
                || self.dispatch.seeks_other_keys())
            && self.dispatch.weight() < limits::SUBSCRIPTION_BYTES_MAX
            && self.dispatch.unreported_parked().len() < limits::SUBSCRIPTION_UNREPORTED_MAX
            && (self.needs_events() || self.has_budget())
    }

    /// Whether the buffer is almost empty, or has no event for an idle consumer.
    fn needs_events(&self) -> bool {
        let in_flight = self.dispatch.in_flight();
        self.dispatch.buffered() + in_flight < limits::SCARCE_BUFFER_EVENTS_MAX
            || (in_flight == 0 && self.dispatch.wanted() != Some(0))
    }

    /// Whether the budget has more room than this subscription uses.
    fn has_budget(&self) -> bool {
        self.context.budget.has_room(Part::Buffers, self.dispatch.weight())
    }

    /// Sends the next deliveries to the consumers in batches, and then that the subscription has caught up.
    fn send_deliveries(&mut self) {
        let now_ms = self.now_ms();
        let mut batches: BTreeMap<ConsumerId, Batch> = BTreeMap::new();
        while let Some(delivery) = self.dispatch.next(now_ms) {
            let batch = batches.entry(delivery.consumer).or_default();
            batch.bytes += delivery.event.whole_bytes;
            let to = delivery.consumer;
            batch.deliveries.push(delivery);
            if batch.deliveries.len() >= limits::DELIVERIES_MAX
                || batch.bytes >= limits::DELIVERIES_BYTES
            {
                let deliveries = std::mem::take(batch).deliveries;
                self.send(to, Sent::Deliveries(deliveries));
            }
        }
        for (to, batch) in batches {
            if !batch.deliveries.is_empty() {
                self.send(to, Sent::Deliveries(batch.deliveries));
            }
        }
        if self.caught_up && self.dispatch.buffered() == 0 && self.releases.is_complete() {
            let position = self.source.next_position();
            for channel in self.channels.values_mut().filter(|channel| !channel.caught_up_sent) {
                channel.caught_up_sent = true;
                let _ = channel.messages.send(Sent::CaughtUp(position));
            }
        }
    }

    /// Adds the changes since the last call to the metrics.
    fn update_metrics(&mut self) {
        let now = *self.dispatch.counters();
        if now != self.counted {
            let kind = self.definition.selector.kind();
            self.context.metrics.count_deliveries(kind, &self.counted, &now);
            self.counted = now;
        }
    }

    /// An error is ignored: a consumer that is gone is removed by an order of its own.
    fn send(&self, to: ConsumerId, message: Sent) {
        if let Some(channel) = self.channels.get(&to) {
            let _ = channel.messages.send(message);
        }
    }

    /// Sends their new role to consumers that became active or standby.
    fn send_roles(&mut self) {
        for (&id, channel) in &mut self.channels {
            let role = self.dispatch.role(id);
            if channel.role != role {
                channel.role = role;
                let _ = channel.messages.send(Sent::Role { standby: role != Role::Active });
            }
        }
    }

    /// Milliseconds since the start of the emitter. This is the clock of the dispatch.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The time at which the emitter has to act next if nothing else happens.
    fn next_timeout(&self) -> Instant {
        let tick = self
            .dispatch
            .next_tick_ms()
            .map(|at| self.started + std::time::Duration::from_millis(at));
        let idle = self.idle.ends_at(self.has_unreported());
        let soonest = tick.into_iter().chain(idle).chain(self.next_report_at()).min();
        soonest.unwrap_or_else(|| Instant::now() + limits::SUBSCRIPTION_IDLE)
    }

    /// Whether there has been no consumer for [`limits::SUBSCRIPTION_IDLE`], and all progress is written.
    fn is_idle(&mut self) -> bool {
        let is_used = !self.channels.is_empty()
            || !self.leaving.is_empty()
            || !self.acked.is_empty()
            || self.releases.is_planning();
        let now = Instant::now();
        self.idle.set_used(is_used, now);
        self.idle.ends_at(self.has_unreported()).is_some_and(|at| at <= now)
    }
}

/// Deliveries that are sent in one message.
#[derive(Debug, Default)]
struct Batch {
    deliveries: Vec<Delivery<BufferedEvent>>,
    bytes: usize,
}

/// Why an emitter stops.
#[derive(Debug)]
enum End {
    /// There is no consumer.
    Idle,
    /// This node is no longer the leader, or is stopping.
    Stopped,
    /// The subscription was deleted.
    Deleted,
    /// The buffer is full, and the overflow strategy is `Error`.
    Full,
    Failed(EmitterError),
}

/// The initial state of an emitter.
struct Loaded {
    definition: Definition,
    dispatch: Dispatch<BufferedEvent>,
    source: Source,
    held: RevealedKeys,
}

impl Loaded {
    /// Reads the pending and replayed events, and finds the position at which to continue. May read files.
    fn new(
        definition: Definition,
        state: &SubscriptionState,
        reader: &StateReader,
        budget: &Budget,
    ) -> Result<Self, EmitterError> {
        let offer_at =
            |at| definition.offer_at(at, reader).map(|it| BufferedEvent::of_event(it, budget));
        let start = match &state.progress {
            None => definition.start(state),
            Some(progress) => Start::Position(progress.next_position),
        };
        let mut source = Source::new(Arc::clone(&definition.selector), start);
        let read_to = source.begin(reader)?;
        let mut dispatch = Dispatch::new((&definition.message).into(), read_to);
        let held = RevealedKeys::of(reader, &definition.message.name, state)?;
        dispatch.set_held(held.counts(state));
        for pending in state.progress.iter().flat_map(|progress| &progress.pending) {
            #[cfg(feature = "planted-bugs")]
            if reckon_base::planted::has(reckon_base::planted::Planted::PendingForgotten) {
                continue;
            }
            // An event that was released in the meantime counts as finished.
            let Some(offered) = offer_at(pending.position)? else { continue };
            // This cannot fail: such events do not count against the buffer.
            let _ = dispatch.offer(Offered { failures: pending.failures, ..offered });
        }
        for &position in &*state.replaying {
            dispatch.replay(position, offer_at(position)?);
        }
        Ok(Self { definition, dispatch, source, held })
    }
}
