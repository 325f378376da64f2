//! Replays held events once no failed event of their key precedes them. A task plans and proposes each release, because
//! reading a long journal must not delay the other keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckon_base::{limits, task};
use reckon_engine::engine::{Command, ReadError, SubscriptionCommand, SubscriptionTarget, Unpark};
use reckon_raft::proposer::ProposeError;

use super::{Context, Emitter, End, Order};
use crate::buffered::BufferedEvent;
use crate::definition::Definition;
use crate::dispatch::{Key, ParkedEvent};
use crate::replay::{self, ReplayPlan, Requested};

/// What an emitter knows about its held keys.
#[derive(Debug)]
pub(super) struct Releases {
    stage: Stage,
    /// Parked events or replays have changed since the last check.
    is_due: bool,
    /// A request may have replayed or discarded events since the last plan began.
    is_outdated: bool,
    /// From the last plan.
    blocked: BTreeMap<Key, u64>,
    /// The lowest position of each key that was parked since the last plan began.
    parked_from: BTreeMap<Key, u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// All held keys wait for a request.
    Complete,
    Incomplete,
    Planning,
}

#[derive(Debug, thiserror::Error)]
enum ReleaseError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Releases {
    pub const fn new() -> Self {
        Self {
            stage: Stage::Incomplete,
            is_due: true,
            is_outdated: false,
            blocked: BTreeMap::new(),
            parked_from: BTreeMap::new(),
        }
    }

    /// Whether no held event will be delivered without a request.
    pub fn is_complete(&self) -> bool {
        self.stage == Stage::Complete && !self.is_due
    }

    pub fn is_planning(&self) -> bool {
        self.stage == Stage::Planning
    }

    /// Notes that a request has changed the subscription.
    pub const fn note_request(&mut self) {
        self.is_due = true;
        self.is_outdated = true;
    }

    /// Notes a written report with these parked events.
    pub fn note_report(&mut self, parked: &[ParkedEvent<BufferedEvent>]) {
        self.is_due = true;
        for event in parked.iter().filter(|event| event.holds_key) {
            let from = self.parked_from.entry(Arc::clone(&event.key)).or_insert(event.position);
            *from = event.position.min(*from);
        }
    }

    fn is_blocked(&self, key: &Key) -> bool {
        let Some(failed) = self.blocked.get(key).filter(|_| !self.is_outdated) else {
            return false;
        };
        self.parked_from.get(key).is_none_or(|from| from >= failed)
    }
}

impl Emitter {
    /// Starts a release if a held key may continue.
    pub(super) fn begin_release(&mut self) {
        if !self.releases.is_due || self.releases.is_planning() || self.channels.is_empty() {
            return;
        }
        self.releases.is_due = false;
        self.update_release_stage();
        let may_continue =
            |key: &Key| !self.releases.is_blocked(key) && !self.dispatch.is_replaying(key);
        if !self.dispatch.held_keys().any(may_continue) {
            return;
        }
        let Some(orders) = self.own_orders.upgrade() else { return };
        self.releases.stage = Stage::Planning;
        self.releases.is_outdated = false;
        self.releases.parked_from.clear();
        let context = self.context.clone();
        let target = self.target.clone();
        let definition = Arc::clone(&self.definition);
        task::spawn(async move {
            let released = release(&context, &target, definition).await;
            if let Err(error) = &released {
                tracing::warn!(%error, subscription = target.name, "held events cannot be released");
                tokio::time::sleep(limits::SUBSCRIPTION_RELEASE_RETRY).await;
            }
            // The emitter may have stopped.
            let _ = orders.send(Order::Released(released.ok().map(Box::new))).await;
        });
    }

    /// Handles the end of a release. `None`: it has failed, but may have been applied.
    pub(super) async fn finish_release(&mut self, plan: Option<ReplayPlan>) -> Result<(), End> {
        self.refresh().await?;
        let Some(plan) = plan else {
            self.releases.note_request();
            self.update_release_stage();
            return Ok(());
        };
        for key in plan.blocked.keys() {
            self.dispatch.stop_resuming(key);
        }
        for (key, last_position) in plan.released {
            self.dispatch.resume(key, last_position);
        }
        self.releases.blocked = plan.blocked;
        self.releases.is_due |= !plan.entries.is_empty();
        self.update_release_stage();
        Ok(())
    }

    fn update_release_stage(&mut self) {
        let is_complete = self.dispatch.held_keys().all(|key| self.releases.is_blocked(key));
        self.releases.stage = if is_complete { Stage::Complete } else { Stage::Incomplete };
    }
}

async fn release(
    context: &Context,
    target: &SubscriptionTarget,
    definition: Arc<Definition>,
) -> Result<ReplayPlan, ReleaseError> {
    let _exclusive = context.unparking.lock().await;
    let state = context.reader.subscription(&target.name).filter(|state| state.id == target.id);
    let Some(state) = state else { return Ok(ReplayPlan::default()) };
    let reader = context.reader.clone();
    let planning = move || replay::plan(&reader, &definition, &state, &Requested::NONE);
    let plan = context.offload.run(planning).await?;
    if !plan.entries.is_empty() {
        let unpark = Unpark { target: target.clone(), replay: true, entries: plan.entries.clone() };
        let command = Command::Subscription(SubscriptionCommand::Unpark(unpark)).encode();
        context.proposer.propose_in_term(command, context.term).await?;
    }
    Ok(plan)
}
