//! The emitters of this node: one for each subscription with consumers, while this node is the leader.

use std::collections::HashMap;
use std::mem::take;
use std::sync::{Arc, Weak};

use prost::Message as _;
use reckon_api::v1;
use reckon_base::budget::Budget;
use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::task;
use reckon_engine::engine::{SubscriptionState, Subscriptions};
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::sync::{Mutex, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::copies::{Copies, CopiesKey};
use crate::definition::DefinitionError;
use crate::emitter::{Context, Emitter, EmitterError, EmitterHandle, Order, Running};
use crate::health::{self, HealthError};
use crate::interests::Interests;
use crate::readers::{ReaderDelays, Readers, add_reason};
use crate::recorder::Recorder;
use crate::removals;

/// Handle to the emitters of a member. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Emitters(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    member: Arc<Member>,
    budget: Budget,
    interests: Interests,
    recorder: Recorder,
    metrics: Metrics,
    leading: Mutex<Leading>,
    /// By the name of their subscription.
    unparking: parking_lot::Mutex<HashMap<String, Weak<Mutex<()>>>>,
}

/// The emitters of one term.
#[derive(Debug, Default)]
struct Leading {
    term: u64,
    stop: CancellationToken,
    active: HashMap<String, EmitterHandle>,
    /// By the id of their subscription.
    readers: HashMap<u64, Readers>,
    copies: Copies,
}

impl Leading {
    /// Stops the emitters, because this node now leads in another term, or in none.
    fn stop_for(&mut self, term: Option<u64>) {
        self.stop.cancel();
        *self = match term {
            Some(term) => Self { term, ..Self::default() },
            // A stalled leader can resume its term, and then the reports in flight still count.
            None => Self { term: self.term, active: take(&mut self.active), ..Self::default() },
        };
    }
}

/// Why a subscription has no emitter on this node.
#[derive(Debug, thiserror::Error)]
pub enum NoEmitter {
    /// This node is not the leader in the term in which the caller confirmed its leadership.
    #[error("the leader changed; try again")]
    LeaderChanged,
    #[error("subscription {0:?} does not exist")]
    NotFound(String),
    #[error(transparent)]
    Failed(#[from] EmitterError),
}

impl Emitters {
    /// Creates the handle, and starts a task on the current runtime that stops the emitters when the leadership
    /// changes.
    pub fn start(node: Node, member: Arc<Member>, interests: Interests, metrics: Metrics) -> Self {
        let recorder = Recorder::start(member.proposer().clone(), metrics.clone());
        let leading = Mutex::default();
        let unparking = parking_lot::Mutex::default();
        let budget = node.environment().budget.clone();
        let shared = Shared { member, budget, interests, recorder, metrics, leading, unparking };
        let emitters = Self(Arc::new(shared));
        let watcher = emitters.clone();
        task::spawn(supervise("emitters", emitters.0.metrics.clone(), move || {
            stop_when_leadership_changes(node.clone(), watcher.clone())
        }));
        emitters
    }

    /// Returns the emitter of a subscription, and starts it if needed. The caller must have confirmed that this node is
    /// the leader in `term`, and that it has applied everything that was committed before: an earlier leader may have
    /// written newer progress.
    pub async fn get(&self, name: &str, term: u64) -> Result<EmitterHandle, NoEmitter> {
        let mut leading = self.0.leading.lock().await;
        // A new emitter must start from the last report of its predecessor, or it would undo that progress.
        let is_ending = |handle: &&EmitterHandle| handle.has_ended() && handle.is_writing();
        let predecessor = loop {
            let found = leading.active.get(name).filter(|_| leading.term == term);
            let Some(ending) = found.filter(is_ending).cloned() else { break found.cloned() };
            drop(leading);
            ending.wait_for_writes().await;
            leading = self.0.leading.lock().await;
        };
        if self.term() != Some(term) {
            return Err(NoEmitter::LeaderChanged);
        }
        if leading.term != term {
            leading.stop_for(Some(term));
        }
        if let Some(handle) = predecessor.filter(|it| !it.has_ended() || it.is_writing()) {
            return Ok(handle);
        }
        let member = &self.0.member;
        let state = member.reader().subscription(name);
        let state = state.ok_or_else(|| NoEmitter::NotFound(name.to_owned()))?;
        let context = Context {
            reader: member.reader(),
            offload: member.offload().clone(),
            budget: self.0.budget.clone(),
            interests: self.0.interests.clone(),
            recorder: self.0.recorder.clone(),
            proposer: member.proposer().clone(),
            unparking: self.unparking_lock(name),
            metrics: self.0.metrics.subscriptions().clone(),
            memory: member.intake().memory().watch(),
            term,
            stop: leading.stop.clone(),
        };
        let started = Emitter::start(context, name, &state).await?;
        // Only before the map grows, so that a start does not check all other emitters.
        if leading.active.len() == leading.active.capacity() {
            leading.active.retain(|_, handle| !handle.has_ended() || handle.is_writing());
        }
        leading.active.insert(name.to_owned(), started.clone());
        Ok(started)
    }

    /// Excludes other replays and discards of a subscription. Two that choose from the same events could reorder a key.
    pub fn unparking_lock(&self, name: &str) -> Arc<Mutex<()>> {
        let mut locks = self.0.unparking.lock();
        locks.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            // Only before the map grows, so that a call does not check all other locks.
            if locks.len() == locks.capacity() {
                locks.retain(|_, lock| lock.strong_count() > 0);
            }
            let lock = Arc::default();
            locks.insert(name.to_owned(), Arc::downgrade(&lock));
            lock
        })
    }

    /// The emitter of a subscription, if one runs.
    pub async fn running(&self, name: &str) -> Option<EmitterHandle> {
        let leading = self.0.leading.lock().await;
        leading.active.get(name).filter(|handle| !handle.has_ended()).cloned()
    }

    /// Notifies the emitter of a subscription, if one runs, that the replicated state of the subscription changed.
    pub async fn refresh(&self, name: &str) {
        if let Some(handle) = self.running(name).await {
            // A stopped emitter needs no order: the next one starts from the replicated state.
            let _ = handle.tell(Order::Refresh).await;
        }
    }

    /// Shows a reader of changes in the health of the subscription with this id.
    pub async fn note_reader(&self, id: u64, report: v1::ReportReaderRequest) {
        let (readers, now) = (&mut self.0.leading.lock().await.readers, Instant::now());
        if readers.len() == readers.capacity() && !readers.contains_key(&id) {
            readers.retain(|_, readers| readers.expire(now));
        }
        readers.entry(id).or_default().note(report, now);
    }

    /// Records the copy that has saved a checkpoint. Returns whether another copy reads the subscription too.
    pub async fn note_copy(&self, state: &SubscriptionState, saved: v1::ReaderCheckpoint) -> bool {
        let copies = &mut self.0.leading.lock().await.copies;
        let key = copies_key(state);
        copies
            .prune_before(key, || self.registered().iter().map(|(_, it)| copies_key(it)).collect());
        copies.note(key, saved, Instant::now())
    }

    /// Whether a reader of changes uses the subscription. Below feature level 9, only a recent report shows that.
    pub async fn has_reader(&self, state: &SubscriptionState) -> bool {
        state.reader.is_some() || self.0.leading.lock().await.readers.contains_key(&state.id)
    }

    /// The current health of a subscription, without its key.
    pub async fn health(
        &self,
        name: &str,
        state: &Arc<SubscriptionState>,
        now_us: u64,
    ) -> Result<v1::SubscriptionHealth, HealthError> {
        let running = match self.running(name).await {
            None => None,
            Some(handle) => {
                let (answer, running) = oneshot::channel();
                // An emitter that has just stopped does not answer.
                let _ = handle.tell(Order::Health(answer)).await;
                running.await.ok()
            }
        };
        let (reader, subscription) = (self.0.member.reader(), Arc::clone(state));
        let counting =
            move || health::lag(&reader, &subscription, running.as_ref()).map(|lag| (lag, running));
        let (lag, mut running) = self.0.member.offload().run(counting).await?;
        let has_consumer = running.as_ref().is_some_and(|it| it.served > 0);
        let mut is_silent = state.reader.is_some();
        if let Some(readers) = self.0.leading.lock().await.readers.get_mut(&state.id)
            && readers.expire(Instant::now())
        {
            is_silent = readers.are_silent(Instant::now());
            let stopped =
                || Running { processed_ms_ago: u64::MAX, wanted: Some(0), ..Running::default() };
            running = Some(readers.add_to(running.unwrap_or_else(stopped), Instant::now()));
        }
        let definition = v1::SubscriptionDefinition::decode(state.definition.clone())
            .map_err(DefinitionError::from)?;
        let age_ms =
            |since_us: Option<u64>| since_us.map_or(0, |it| now_us.saturating_sub(it) / 1_000);
        let reader = self.0.member.reader();
        let erasure_ms = age_ms(reader.erasure_owed_since_us(name));
        let removal_ms = if is_silent && !has_consumer && lag.events == 0 {
            let state = Arc::clone(state);
            let searching = move || removals::first_unacknowledged_us(&reader, &state);
            age_ms(self.0.member.offload().run(searching).await?)
        } else {
            0
        };
        let mut health = health::health(&definition, state, running, lag, now_us);
        ReaderDelays { erasure_ms, removal_ms, is_silent, has_consumer }
            .add_to(&mut health, definition.ack_timeout_ms);
        let erasure_revision = self.0.member.reader().keys().erasure_revision();
        let copies = &self.0.leading.lock().await.copies;
        if let Some(warning) = copies.warning(copies_key(state), erasure_revision, Instant::now()) {
            add_reason(&mut health, warning);
        }
        Ok(health)
    }

    /// Whether this node is the leader of an open store.
    pub fn leads(&self) -> bool {
        self.0.member.leads_open_store()
    }

    /// The term in which this node delivers events.
    fn term(&self) -> Option<u64> {
        self.0.member.leading_term().filter(|_| !self.0.member.is_replaced())
    }

    /// All registered subscriptions.
    pub fn registered(&self) -> Subscriptions {
        self.0.member.reader().subscriptions()
    }

    /// Stops all emitters, unless they belong to `term`.
    async fn stop_other_terms(&self, term: Option<u64>) {
        let mut leading = self.0.leading.lock().await;
        if term != Some(leading.term) {
            leading.stop_for(term);
        }
    }
}

const fn copies_key(state: &SubscriptionState) -> CopiesKey {
    (state.id, state.generation)
}

/// Stops the emitters when this node is no longer the leader, or is the leader of a new term: another node may have
/// been the leader in between. Also stops them when the store is closed.
async fn stop_when_leadership_changes(node: Node, emitters: Emitters) {
    let mut roles = emitters.0.member.role_changes();
    let mut replaced = emitters.0.member.watch_replaced();
    let drained = node.wait_for_drain();
    tokio::pin!(drained);
    loop {
        emitters.stop_other_terms(emitters.term()).await;
        tokio::select! {
            Ok(()) = replaced.changed() => {}
            changed = roles.changed() => if changed.is_err() { break },
            () = &mut drained => break,
        }
    }
    emitters.stop_other_terms(None).await;
    emitters.0.leading.lock().await.stop.cancel();
}
