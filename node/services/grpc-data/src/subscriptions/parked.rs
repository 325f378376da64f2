//! Lists, replays and discards parked events.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_delivery::definition::Definition;
use reckon_delivery::protected::{ERASED, Protector};
use reckon_delivery::replay::{self, Overtaking, ReplayPlan, Requested};
use reckon_engine::engine::{
    JournalEntry, Outcome, Parked, SubscriptionCommand, Unpark, UnparkedEntry,
};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::{admission, wire};
use tokio::sync::OwnedMutexGuard;
use tonic::Status;

use super::SubscriptionsService;
use super::definitions::{FoundSubscription, find, page_size};
use super::on_leader::Leading;

impl SubscriptionsService {
    pub(super) async fn list_parked_here(
        &self,
        leading: Leading,
        request: v1::ListParkedRequest,
    ) -> Result<v1::ListParkedResponse, Status> {
        let page_size = page_size(request.page_size)?;
        let from = match request.page_token.as_str() {
            "" => 0,
            token => token.parse().map_err(|_not_a_number| {
                Reason::InvalidArgument.status(
                    "page_token is not the `next_page_token` of an earlier answer",
                    [("field", "page_token"), ("value", token)],
                )
            })?,
        };
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let entries = entries(&leading, &found, from, page_size).await?;
        let next = entries.last().and_then(|last| found.state.parked.first_from(last.version + 1));
        let name = found.name;
        let revealing =
            admission::read_in(Lane::Reads, &leading.member, leading.deadline, move |reader| {
                let protector = Protector { reader, subscription: &name };
                Ok(entries.into_iter().map(|entry| parked_event(entry, protector)).collect())
            });
        Ok(v1::ListParkedResponse {
            next_page_token: next.map_or_default(|next| next.to_string()),
            parked: found.state.parked.len(),
            events: revealing.await?,
        })
    }

    pub(super) async fn replay_parked_here(
        &self,
        leading: Leading,
        request: v1::ReplayParkedRequest,
    ) -> Result<v1::ReplayParkedResponse, Status> {
        let requested = if request.positions.is_empty() {
            Requested::All
        } else {
            Requested::Positions(request.positions.into_iter().collect())
        };
        let name = find(&leading.member.reader(), request.subscription.as_ref())?.name;
        let _exclusive = self.lock_unparking(&leading, &name).await?;
        let plan = self.replay(&leading, request.subscription.as_ref(), requested).await?;
        if plan.deferred > 0 {
            return Err(too_many_replays(&plan));
        }
        Ok(v1::ReplayParkedResponse {
            replayed: plan.requested - plan.removed,
            removed: plan.removed,
        })
    }

    pub(super) async fn discard_parked_here(
        &self,
        leading: Leading,
        request: v1::DiscardParkedRequest,
    ) -> Result<v1::DiscardParkedResponse, Status> {
        if request.positions.is_empty() && !request.all {
            return Err(Reason::InvalidArgument.status(
                "positions is empty; set the positions to discard, or `all`",
                [("field", "positions"), ("value", "")],
            ));
        }
        let positions: BTreeSet<u64> = request.positions.into_iter().collect();
        let name = find(&leading.member.reader(), request.subscription.as_ref())?.name;
        let _exclusive = self.lock_unparking(&leading, &name).await?;
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let is_chosen = |it: &Parked| request.all || positions.contains(&it.position);
        let discarded = self.discard(&leading, &found, &is_chosen).await?;
        if !request.all && !found.state.held.is_empty() {
            let released = self.replay(&leading, request.subscription.as_ref(), Requested::NONE);
            match released.await {
                // The emitter releases the held events when it has their master key.
                Err(status) if Reason::of(&status) == Some(Reason::KeyUnavailable) => {}
                other => drop(other?),
            }
        }
        Ok(v1::DiscardParkedResponse { discarded })
    }

    pub(super) async fn lock_unparking(
        &self,
        leading: &Leading,
        name: &str,
    ) -> Result<OwnedMutexGuard<()>, Status> {
        let locking = self.emitters(&leading.member).unparking_lock(name).lock_owned();
        let locked = tokio::time::timeout_at(leading.deadline, locking).await;
        locked.map_err(|_elapsed| deadline_exceeded())
    }

    /// Discards the chosen ones of the events that are parked in `found`, and returns their number. Held events come
    /// first: if the call ends early, they are not released.
    pub(super) async fn discard(
        &self,
        leading: &Leading,
        found: &FoundSubscription,
        is_chosen: &(dyn Fn(&Parked) -> bool + Sync),
    ) -> Result<u64, Status> {
        let mut discarded = 0;
        for is_held in [true, false] {
            let mut from = (!is_held || !found.state.held.is_empty()).then_some(0);
            while let Some(at) = from {
                let page_size = limits::SUBSCRIPTIONS_PAGE_MAX as usize;
                let mut page = entries(leading, found, at, page_size).await?;
                from = page.last().and_then(|last| found.state.parked.first_from(last.version + 1));
                page.retain(|it| replay::is_held(&it.parked) == is_held && is_chosen(&it.parked));
                let entries = page.into_iter().map(unparked_entry).collect();
                discarded += self.unpark(leading, found, entries, false).await?;
            }
        }
        Ok(discarded)
    }

    /// Replays the requested events, and the first held events that can follow. The emitter releases the rest.
    async fn replay(
        &self,
        leading: &Leading,
        subscription: Option<&v1::SubscriptionRef>,
        requested: Requested,
    ) -> Result<ReplayPlan, Status> {
        let found = find(&leading.member.reader(), subscription)?;
        let state = Arc::clone(&found.state);
        let planning = admission::read_state(&leading.member, leading.deadline, move |reader| {
            match Definition::of(&state) {
                Ok(definition) => replay::plan(reader, &definition, &state, &requested).map(Ok),
                Err(error) => Ok(Err(Reason::Internal.plain(error.to_string()))),
            }
        });
        let mut plan = planning.await.flatten()?;
        if let Some(Overtaking { position, failed_position }) = plan.overtaking {
            return Err(Reason::InvalidArgument.status(
                format!(
                    "positions has {position}, which would overtake the parked event of its key at position \
                     {failed_position}; replay or discard that event, and the later ones follow"
                ),
                [("field", "positions".to_owned()), ("value", position.to_string())],
            ));
        }
        self.unpark(leading, &found, std::mem::take(&mut plan.entries), true).await?;
        Ok(plan)
    }

    /// Replays or discards parked events with one command, and returns their number.
    async fn unpark(
        &self,
        leading: &Leading,
        found: &FoundSubscription,
        entries: Vec<UnparkedEntry>,
        replay: bool,
    ) -> Result<u64, Status> {
        if entries.is_empty() {
            return Ok(0);
        }
        let unpark = Unpark { target: found.target(), replay, entries };
        match self.change(leading, &found.name, SubscriptionCommand::Unpark(unpark)).await? {
            Outcome::Unparked { events } => Ok(events),
            _ => Err(wire::outcome_mismatch()),
        }
    }
}

fn too_many_replays(plan: &ReplayPlan) -> Status {
    let ReplayPlan { requested, deferred, .. } = plan;
    let maximum = limits::SUBSCRIPTION_REPLAYS_MAX;
    Reason::LimitExceeded.status(
        format!(
            "{deferred} of {requested} events stay parked, because at most {maximum} are replayed at a time; repeat the \
             call when the others are settled"
        ),
        [
            ("field", "positions".to_owned()),
            ("limit", "subscription_replays_max".to_owned()),
            ("value", requested.to_string()),
            ("maximum", maximum.to_string()),
        ],
    )
}

fn unparked_entry(entry: JournalEntry) -> UnparkedEntry {
    UnparkedEntry {
        journal_version: entry.version,
        position: entry.parked.position,
        held_key: entry.parked.holds_key.then_some(entry.parked.key),
    }
}

/// Returns the parked events from a version of the subscription's journal on.
async fn entries(
    leading: &Leading,
    found: &FoundSubscription,
    from: u64,
    entries_max: usize,
) -> Result<Vec<JournalEntry>, Status> {
    let found = found.clone();
    admission::read_in(Lane::Reads, &leading.member, leading.deadline, move |reader| {
        reader.parked_entries(&found.name, &found.state.parked, from, entries_max)
    })
    .await
}

fn parked_event(entry: JournalEntry, protector: Protector<'_>) -> v1::ParkedEvent {
    // A missing master key must not hide the other parked events.
    let reveal = |stored: &str| match protector.reveal(stored) {
        Ok(text) => text.unwrap_or_else(|| ERASED.to_owned()),
        Err(error) => format!("(encrypted: {error})"),
    };
    let parked = entry.parked;
    v1::ParkedEvent {
        position: parked.position,
        stream_id: parked.stream_id,
        version: parked.version,
        event_type: parked.event_type,
        key: reveal(&parked.key),
        reason: reveal(&parked.reason),
        attempts: parked.attempts,
        parked_at_us: entry.epoch_us,
    }
}
