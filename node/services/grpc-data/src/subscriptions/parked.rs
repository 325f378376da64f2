//! Lists, replays and discards parked events.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use std::collections::BTreeSet;

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_delivery::source::Source;
use reckon_engine::engine::{JournalEntry, Outcome, SubscriptionCommand, Unpark, UnparkedEntry};
use reckon_requests::{admission, wire};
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
        Ok(v1::ListParkedResponse {
            next_page_token: next.map_or_default(|next| next.to_string()),
            parked: found.state.parked.len(),
            events: entries.into_iter().map(parked_event).collect(),
        })
    }

    pub(super) async fn replay_parked_here(
        &self,
        leading: Leading,
        request: v1::ReplayParkedRequest,
    ) -> Result<v1::ReplayParkedResponse, Status> {
        let positions = (!request.positions.is_empty()).then_some(request.positions);
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let (unparked, removed) = self.unpark(&leading, &found, positions, true).await?;
        Ok(v1::ReplayParkedResponse { replayed: unparked - removed, removed })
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
        let positions = (!request.all).then_some(request.positions);
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let (discarded, _) = self.unpark(&leading, &found, positions, false).await?;
        Ok(v1::DiscardParkedResponse { discarded })
    }

    /// Replays or discards parked events in pages. `None`: all events that are parked when this begins. Returns their
    /// number, and for a replay how many of them were removed from their streams.
    async fn unpark(
        &self,
        leading: &Leading,
        found: &FoundSubscription,
        positions: Option<Vec<u64>>,
        replay: bool,
    ) -> Result<(u64, u64), Status> {
        let wanted: Option<BTreeSet<u64>> = positions.map(|all| all.into_iter().collect());
        let (mut unparked, mut removed) = (0, 0);
        let mut from = Some(0);
        while let Some(at) = from {
            let page = entries(leading, found, at, limits::SUBSCRIPTIONS_PAGE_MAX as usize).await?;
            from = page.last().and_then(|last| found.state.parked.first_from(last.version + 1));
            let chosen = page
                .into_iter()
                .filter(|it| wanted.as_ref().is_none_or(|all| all.contains(&it.parked.position)));
            let entries: Vec<_> = chosen
                .map(|it| UnparkedEntry {
                    journal_version: it.version,
                    position: it.parked.position,
                    held_key: it.parked.holds_key.then_some(it.parked.key),
                })
                .collect();
            if entries.is_empty() {
                continue;
            }
            let positions: Vec<_> = entries.iter().map(|entry| entry.position).collect();
            let asked = entries.len() as u64;
            let unpark = Unpark { target: found.target(), replay, entries };
            match self.change(leading, &found.name, SubscriptionCommand::Unpark(unpark)).await? {
                Outcome::Unparked { events } => {
                    unparked += events;
                    if replay {
                        removed += count_removed(leading, positions, events).await?;
                    }
                    // The maximum number of concurrent replays is reached.
                    if replay && events < asked {
                        break;
                    }
                }
                _ => return Err(wire::outcome_mismatch()),
            }
        }
        Ok((unparked, removed))
    }
}

/// Counts the removed events among the first ones at these positions.
async fn count_removed(leading: &Leading, positions: Vec<u64>, first: u64) -> Result<u64, Status> {
    admission::read_state(&leading.member, leading.deadline, move |reader| {
        let reader = reader.without_decryption();
        let events = positions.iter().take(first as usize).map(|at| Source::event_at(&reader, *at));
        events.map(|event| Ok(u64::from(event?.is_none()))).sum()
    })
    .await
}

/// Returns the parked events from a version of the subscription's journal on.
async fn entries(
    leading: &Leading,
    found: &FoundSubscription,
    from: u64,
    entries_max: usize,
) -> Result<Vec<JournalEntry>, Status> {
    let found = found.clone();
    admission::read_state(&leading.member, leading.deadline, move |reader| {
        reader.parked_entries(&found.name, &found.state.parked, from, entries_max)
    })
    .await
}

fn parked_event(entry: JournalEntry) -> v1::ParkedEvent {
    let parked = entry.parked;
    v1::ParkedEvent {
        position: parked.position,
        stream_id: parked.stream_id,
        version: parked.version,
        event_type: parked.event_type,
        key: parked.key,
        reason: parked.reason,
        attempts: parked.attempts,
        parked_at_us: entry.epoch_us,
    }
}
