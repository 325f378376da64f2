//! Checks the deliveries of a subscription against the final contents and the checkpoints that the store reported:
//! every event is delivered and settled, events of a key arrive in order, and processed events are not delivered again.
//!
//! One leader serves a call of `Consume`. A former leader may still serve calls without the state of the new leader. So
//! the deliveries of a call are compared only with facts that were certain before the call started.
//!
//! A *parked event* is not delivered again until a replay, because its deliveries failed too often or a consumer parked
//! it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Write as _;
use std::time::Duration;

use uuid::Uuid;

use super::Violation;
use crate::delivery::SubscriptionRun;
use crate::delivery::ledger::{Checkpoint, Delivered, Note, Settlement};
use crate::delivery::plan::SubscriptionPlan;
use crate::history::{Action, History, Seen};

/// Checks one subscription.
pub fn check(consumed: &SubscriptionRun, history: &History, contents: &[Seen]) -> Vec<Violation> {
    let notes = consumed.ledger.notes();
    let mut checker = Checker::new(&consumed.planned, history, contents, &notes);
    for (place, note) in notes.iter().enumerate() {
        checker.add_note(place, note);
    }
    checker.check_end(&notes);
    checker.violations
}

/// The state of the check after each note.
struct Checker<'a> {
    planned: &'a SubscriptionPlan,
    /// The subscription's readable events at the end of the run, by position. They were readable all the time.
    there: BTreeMap<u64, &'a Seen>,
    /// Their positions by key.
    keys: BTreeMap<&'a str, Vec<u64>>,
    /// Simulated time at which a client first sent each event.
    sent: HashMap<Uuid, Duration>,
    /// Events that were ever parked.
    parked: BTreeSet<u64>,
    /// Parked events for which the keeper requested a replay or a discard.
    unparked: BTreeSet<u64>,
    notes: &'a [Note],
    /// The index of the note with the last delivery of each event.
    last_delivered: HashMap<u64, usize>,
    calls: HashMap<usize, Call>,
    /// The index of the note with the last valid settlement of each event.
    settled: HashMap<u64, usize>,
    /// The index of the note with the last replay request for each parked event.
    replayed: HashMap<u64, usize>,
    retries: HashMap<u64, u32>,
    /// Events that the store reported as processed, and a copy of them at the note of each request.
    written: BTreeSet<u64>,
    written_at: HashMap<usize, BTreeSet<u64>>,
    /// Requested resets that may still take effect.
    resetting: BTreeSet<usize>,
    /// Events that stay parked and block their keys.
    holding: BTreeMap<u64, String>,
    violations: Vec<Violation>,
}

/// One call of `Consume`.
#[derive(Debug, Default)]
struct Call {
    consumer: String,
    key_window: usize,
    pull: bool,
    wanted: u64,
    delivered: BTreeMap<u64, Held>,
    attempts: HashMap<u64, u32>,
    /// Copies of `written` and `holding` at the start of the call.
    written: BTreeSet<u64>,
    holding: BTreeMap<u64, String>,
}

/// A delivery in a call.
#[derive(Debug)]
struct Held {
    position: u64,
    key: String,
    epoch: u64,
    replayed: bool,
    /// Whether the delivery is neither settled nor replaced by a redelivery in the same call.
    open: bool,
}

impl<'a> Checker<'a> {
    fn new(
        planned: &'a SubscriptionPlan,
        history: &History,
        contents: &'a [Seen],
        notes: &'a [Note],
    ) -> Self {
        let chosen = contents.iter().filter(|seen| planned.selects(seen));
        let there: BTreeMap<_, _> = chosen.map(|seen| (seen.position, seen)).collect();
        let mut keys: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (position, seen) in &there {
            keys.entry(planned.order.key(seen)).or_default().push(*position);
        }
        let mut sent = HashMap::new();
        for operation in history.operations() {
            if let Action::Append { parts, .. } = operation.action {
                for id in parts.into_iter().flat_map(|part| part.events) {
                    sent.insert(id, operation.invoked);
                }
            }
        }
        let parked = contents.iter().filter_map(|seen| seen.parked.as_ref());
        let parked = parked.filter(|it| it.subscription == planned.name).map(|it| it.position);
        let mut unparked = BTreeSet::new();
        let mut last_delivered = HashMap::new();
        for (place, note) in notes.iter().enumerate() {
            match note {
                Note::Replaying { positions } | Note::Discarding { positions } => {
                    unparked.extend(positions);
                }
                Note::Delivered { delivery, .. } => {
                    last_delivered.insert(delivery.seen.position, place);
                }
                _ => {}
            }
        }
        Self {
            planned,
            there,
            keys,
            sent,
            parked: parked.collect(),
            unparked,
            notes,
            last_delivered,
            calls: HashMap::new(),
            settled: HashMap::new(),
            replayed: HashMap::new(),
            retries: HashMap::new(),
            written: BTreeSet::new(),
            written_at: HashMap::new(),
            resetting: BTreeSet::new(),
            holding: BTreeMap::new(),
            violations: Vec::new(),
        }
    }

    fn add_violation(&mut self, check: &'static str, what: impl AsRef<str>) {
        let what = format!("{}: {}", self.planned.name, what.as_ref());
        self.violations.push(Violation::new(check, what));
    }

    fn add_note(&mut self, place: usize, note: &Note) {
        match note {
            Note::Opening { call, consumer, key_window, pull } => {
                self.written_at.insert(place, self.written.clone());
                let opening = Call {
                    consumer: consumer.clone(),
                    key_window: *key_window as usize,
                    pull: *pull,
                    written: self.written.clone(),
                    holding: self.holding.clone(),
                    ..Call::default()
                };
                self.calls.insert(*call, opening);
            }
            // The index of its first note identifies a call.
            Note::Opened { call, done } => self.check_checkpoint(*call, done),
            Note::Demanded { call, events } => {
                if let Some(call) = self.calls.get_mut(call) {
                    call.wanted += events;
                }
            }
            Note::Delivered { call, at, delivery } => {
                self.check_delivery(place, *call, *at, delivery);
            }
            Note::Settled { call, id, how } => self.settle(place, *call, *id, *how),
            Note::Reading => drop(self.written_at.insert(place, self.written.clone())),
            Note::CheckpointRead { since, done } => self.check_checkpoint(*since, done),
            Note::ParkedRead { since, parked, held } => {
                // A reset ends the holds of the events that it delivers again.
                if self.written_at.contains_key(since) && !self.planned.resets {
                    let stays = |at| !self.unparked.contains(at) && !held.contains(at);
                    let kept = parked.iter().filter(|(at, _)| stays(at));
                    self.holding.extend(kept.cloned());
                }
            }
            Note::Resetting { .. } => {
                self.resetting.insert(place);
                self.written.clear();
                self.written_at.clear();
                self.calls.values_mut().for_each(|call| call.written.clear());
            }
            Note::Reset { since } => drop(self.resetting.remove(since)),
            Note::Replaying { positions } => {
                self.replayed.extend(positions.iter().map(|&position| (position, place)));
            }
            Note::Discarding { .. } | Note::Idle { .. } => {}
        }
    }

    /// Checks a reported checkpoint, which was requested at the note `since`. Only a reset may undo processed events.
    fn check_checkpoint(&mut self, since: usize, done: &Checkpoint) {
        if !self.resetting.is_empty() {
            return;
        }
        let Some(before) = self.written_at.get(&since) else { return };
        let undone: Vec<_> = before.iter().filter(|&&at| !done.has(at)).copied().collect();
        if !undone.is_empty() {
            let what =
                format!("{undone:?} were processed, but are not in the later checkpoint {done:?}");
            self.add_violation("what-is-done-stays-done", what);
        }
        let done = self.there.keys().filter(|&&position| done.has(position));
        self.written.extend(done);
    }

    fn check_delivery(&mut self, place: usize, number: usize, at: Duration, delivery: &Delivered) {
        let Some(mut call) = self.calls.remove(&number) else { return };
        let Delivered { seen, id, attempt, replayed, key, epoch } = delivery;
        let position = seen.position;
        let who = format!("{} received {position} ({key}, attempt {attempt})", call.consumer);
        if !self.planned.selects(seen) || self.planned.order.key(seen) != key {
            self.add_violation("deliveries-are-chosen", format!("{who}: {delivery:?}"));
        }
        if call.delivered.last_key_value().is_some_and(|(last, _)| last >= id) || *attempt == 0 {
            self.add_violation("deliveries-are-counted", format!("{who} with id {id}"));
        }
        if call.pull && call.delivered.len() as u64 >= call.wanted {
            self.add_violation(
                "demand-is-kept",
                format!("{who}, but requested only {} events", call.wanted),
            );
        }
        if let Some(last) = call.delivered.values().rfind(|held| held.key == *key)
            && last.epoch > *epoch
        {
            self.add_violation(
                "epochs-never-fall",
                format!("{who} in epoch {epoch} after {last:?}"),
            );
        }
        let voided = call.delivered.values_mut().filter(|it| it.key == *key && it.epoch < *epoch);
        voided.for_each(|held| held.open = false);
        if !replayed {
            if call.written.contains(&position) {
                let what = format!("{who}, which was processed before the call started");
                self.add_violation("what-is-done-stays-done", what);
            }
            let before = call.attempts.insert(position, *attempt);
            if before.is_some_and(|before| before > *attempt) && !self.planned.resets {
                let what = format!("{who} after attempt {}", before.unwrap_or_default());
                self.add_violation("attempts-never-fall", what);
            }
            let holder = call.holding.iter().find(|(at, held)| **at < position && *held == key);
            if let Some((holder, _)) = holder.filter(|_| self.planned.hold_key) {
                self.add_violation(
                    "a-parked-event-holds-its-key",
                    format!("{who} behind {holder}"),
                );
            }
            self.check_order(place, at, &call, delivery, &who);
        }
        let (key, replayed, epoch) = (key.clone(), *replayed, *epoch);
        call.delivered.insert(*id, Held { position, key, epoch, replayed, open: true });
        self.calls.insert(number, call);
    }

    /// Checks that the earlier events of the key were settled, or were delivered before in the same call.
    fn check_order(
        &mut self,
        place: usize,
        at: Duration,
        call: &Call,
        delivery: &Delivered,
        who: &str,
    ) {
        let Delivered { seen, key, epoch, .. } = delivery;
        let position = seen.position;
        let of_key = || call.delivered.values().filter(|held| held.key == *key && !held.replayed);
        let again = self.planned.resets || call.key_window > 1;
        let behind =
            of_key().find(|held| held.position > position && (!again || held.epoch == *epoch));
        if let Some(behind) = behind {
            self.add_violation("keys-are-in-order", format!("{who} after {behind:?}"));
        }
        let held: Vec<u64> =
            of_key().filter(|it| it.epoch == *epoch && it.open).map(|it| it.position).collect();
        if held.len() >= call.key_window {
            let what =
                format!("{who} with {held:?} pending, but its key window is {}", call.key_window);
            self.add_violation("keys-are-in-order", what);
        }
        let Some(ahead) = self.keys.get(key.as_str()) else { return };
        let given = |ahead: u64| {
            call.key_window > 1
                && of_key().any(|held| held.position == ahead && held.epoch == *epoch)
        };
        let skipped = ahead.iter().take_while(|&&ahead| ahead < position).find(|&&ahead| {
            !self.settled.contains_key(&ahead)
                && !self.parked.contains(&ahead)
                && !given(ahead)
                && !self.may_have_been_parked(ahead, place, at)
        });
        if let Some(skipped) = skipped {
            let story = self.notes_of(*skipped);
            let what = format!("{who}, but the earlier event {skipped} is not settled{story}");
            self.add_violation("keys-are-in-order", what);
        }
    }

    /// Whether a former leader may have parked the event after too many ack timeouts, without committing that. Then the
    /// event is delivered again later. The notes do not show ack timeouts, so this is derived from the elapsed time.
    fn may_have_been_parked(&self, position: u64, place: usize, at: Duration) -> bool {
        let comes_again = self.last_delivered.get(&position).is_some_and(|&last| last > place);
        let retries = self.retries.get(&position).copied().unwrap_or_default();
        let timeouts = (self.planned.max_retries + 1).saturating_sub(retries);
        let sent = self.there.get(&position).and_then(|seen| self.sent.get(&seen.id));
        let waited = at.saturating_sub(sent.copied().unwrap_or_default());
        comes_again && waited >= self.planned.ack_timeout * timeouts
    }

    fn settle(&mut self, place: usize, call: usize, id: u64, how: Settlement) {
        let Some(call) = self.calls.get_mut(&call) else { return };
        let ids = if how == Settlement::AckUpto { 0..=id } else { id..=id };
        let Some(key) = call.delivered.get(&id).map(|held| held.key.clone()) else { return };
        let mut retried = None;
        for (_, held) in call.delivered.range_mut(ids).filter(|(_, held)| held.open) {
            held.open = false;
            if how == Settlement::Retry {
                *self.retries.entry(held.position).or_default() += 1;
                retried = Some(held.epoch);
            } else {
                self.settled.insert(held.position, place);
            }
        }
        let Some(epoch) = retried else { return };
        // The retry also voids the later deliveries of the key in this epoch.
        let behind = call.delivered.range_mut(id..).map(|(_, held)| held);
        behind.filter(|it| it.key == key && it.epoch == epoch).for_each(|held| held.open = false);
    }

    /// All notes about an event, with their indexes.
    fn notes_of(&self, position: u64) -> String {
        let mut story = String::new();
        let mut deliveries = HashMap::new();
        let mut add = |place: usize, what: String| {
            let _ = write!(story, "\n    {place}: {what}");
        };
        for (place, note) in self.notes.iter().enumerate() {
            match note {
                Note::Delivered { call, at, delivery } if delivery.seen.position == position => {
                    let Delivered { id, attempt, replayed, epoch, .. } = &**delivery;
                    deliveries.insert((*call, *id), place);
                    add(
                        place,
                        format!(
                            "call {call} received it at {at:?}: id {id}, attempt {attempt}, epoch {epoch}, replayed {replayed}"
                        ),
                    );
                }
                Note::Settled { call, id, how } if deliveries.contains_key(&(*call, *id)) => {
                    add(place, format!("call {call} settled id {id}: {how:?}"));
                }
                Note::Replaying { positions } | Note::Discarding { positions }
                    if positions.contains(&position) =>
                {
                    add(place, format!("{note:?}"));
                }
                Note::Resetting { .. } | Note::Reset { .. } => add(place, format!("{note:?}")),
                _ => {}
            }
        }
        story
    }

    fn check_end(&mut self, notes: &[Note]) {
        let quiet = notes.iter().rev().find_map(|note| match note {
            Note::Idle { head } => Some(*head),
            _ => None,
        });
        let parked = notes.iter().rev().find_map(|note| match note {
            Note::ParkedRead { parked, .. } => Some(parked),
            _ => None,
        });
        let parked: BTreeSet<u64> = parked.into_iter().flatten().map(|(at, _)| *at).collect();
        let discarded = notes.iter().filter_map(|note| match note {
            Note::Discarding { positions } => Some(positions),
            _ => None,
        });
        let discarded: BTreeSet<u64> = discarded.flatten().copied().collect();
        let resets = notes.iter().filter_map(|note| match note {
            Note::Reset { since } => match &notes[*since] {
                Note::Resetting { to } => Some((*since, *to)),
                _ => None,
            },
            _ => None,
        });
        let resets: Vec<_> = resets.collect();
        let quiet = quiet.unwrap_or_default();
        let there: Vec<u64> = self.there.range(..quiet).map(|(at, _)| *at).collect();
        for position in there {
            // The last reset after which the event must be settled again.
            let since = resets.iter().filter(|(_, to)| position >= *to).map(|(since, _)| *since);
            let since = since.max();
            let ended = |places: &HashMap<u64, usize>| {
                places.get(&position).is_some_and(|place| Some(*place) > since)
            };
            let was_parked = self.parked.contains(&position);
            if !ended(&self.settled) && !was_parked {
                let what = format!(
                    "{position} is processed, but not settled since the reset {since:?}{}",
                    self.notes_of(position)
                );
                self.add_violation("nothing-is-skipped", what);
            }
            let gone = was_parked && !parked.contains(&position);
            let replayed = self.replayed.get(&position);
            // Held events continue without a request, and a reset delivers those that hold a key again.
            let ended = if self.planned.hold_key {
                self.settled.contains_key(&position)
            } else {
                replayed.is_some() && self.settled.get(&position) > replayed
            };
            if gone && !discarded.contains(&position) && !ended {
                let story = self.notes_of(position);
                let what = format!(
                    "{position} is not parked any more, but neither discarded nor settled{story}"
                );
                self.add_violation("nothing-is-skipped", what);
            }
        }
    }
}
