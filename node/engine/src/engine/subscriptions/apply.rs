//! Applies subscription commands.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use std::sync::Arc;

use bytes::Bytes;

use super::command::{
    Advance, Dropped, Parked, SubscriptionCommand, SubscriptionTarget, Unpark, UnparkedEntry,
};
use super::erasures::{AppliedErasures, ReaderErasures};
use super::journal::{
    JournalPlace, SUBSCRIPTIONS_STREAM, dropped_record, journal_stream, notice_record,
    parked_record,
};
use super::state::{Progress, SubscriptionState};
use super::version_set::VersionSet;
use crate::engine::DefinitionChange;
use crate::engine::Engine;
use crate::engine::FeatureLevel;
use crate::engine::error::ReadError;
use crate::engine::expectation::Expectation;
use crate::engine::outcome::Outcome;
use crate::engine::refusal::Refusal;
use crate::event::{RecordView, has_control};

impl Engine {
    pub(in crate::engine) fn apply_subscription(
        &mut self,
        command: SubscriptionCommand,
    ) -> Result<Outcome, ReadError> {
        match command {
            SubscriptionCommand::Create { name, definition } => self.create(name, definition),
            SubscriptionCommand::Update { target, revision, definition } => {
                self.update(&target, revision, definition)
            }
            SubscriptionCommand::Delete { target } => self.delete_subscription(&target),
            SubscriptionCommand::Reset { target, next_position } => {
                Ok(self.reset(&target, next_position))
            }
            SubscriptionCommand::Advance { advances } => {
                for advance in advances {
                    self.advance(advance)?;
                }
                Ok(Outcome::SubscriptionsAdvanced)
            }
            SubscriptionCommand::Unpark(unpark) => Ok(self.unpark(unpark)),
            SubscriptionCommand::ConfirmErasures { target, applied } => {
                Ok(self.confirm_erasures(&target, applied))
            }
        }
    }

    fn create(&mut self, name: String, definition: Bytes) -> Result<Outcome, ReadError> {
        let rules = self.state.level.rules();
        if name.is_empty() || name.len() > rules.subscription_name_bytes_max || has_control(&name) {
            return Ok(Outcome::Refused(Refusal::InvalidName { name }));
        }
        let subscriptions = &self.state.subscriptions;
        if let Some(state) = subscriptions.get(&name) {
            return Ok(if state.definition == definition {
                Outcome::Subscription { state: Arc::clone(state), changed: false }
            } else {
                Outcome::Refused(Refusal::SubscriptionExists { name })
            });
        }
        if subscriptions.len() >= rules.subscriptions_max {
            let maximum = rules.subscriptions_max;
            return Ok(Outcome::Refused(Refusal::TooManySubscriptions { maximum }));
        }
        self.add_holder();
        let id = self.write_subscription_notice(DefinitionChange::Created, &definition)?;
        let now = self.state.epoch_us;
        let state = SubscriptionState {
            id,
            definition,
            revision: 1,
            generation: 0,
            term: 0,
            created_at_us: now,
            updated_at_us: now,
            progress: None,
            parked: VersionSet::default(),
            replaying: Arc::default(),
            held: Arc::default(),
            dropped: 0,
            reader: None,
        };
        self.state.subscriptions.insert(name.clone(), state);
        Ok(self.record_change(&name))
    }

    fn update(
        &mut self,
        target: &SubscriptionTarget,
        revision: u64,
        definition: Bytes,
    ) -> Result<Outcome, ReadError> {
        let Some(state) = self.find_target(target) else { return Ok(not_found(target)) };
        if state.definition == definition {
            return Ok(Outcome::Subscription { state: Arc::clone(state), changed: false });
        }
        if state.revision != revision {
            let name = target.name.clone();
            return Ok(Outcome::Refused(Refusal::SubscriptionChanged { name }));
        }
        self.write_subscription_notice(DefinitionChange::Updated, &definition)?;
        let now = self.state.epoch_us;
        if let Some(state) = self.state.subscriptions.get_mut(&target.name) {
            state.definition = definition;
            state.revision += 1;
            state.updated_at_us = now;
        }
        Ok(self.record_change(&target.name))
    }

    fn delete_subscription(&mut self, target: &SubscriptionTarget) -> Result<Outcome, ReadError> {
        let Some(state) = self.find_target(target).cloned() else { return Ok(not_found(target)) };
        let journal = journal_stream(&target.name);
        if self.head(&journal)?.is_some() {
            self.delete(&journal, Expectation::Any)?;
        }
        self.write_subscription_notice(DefinitionChange::Deleted, &state.definition)?;
        self.state.subscriptions.remove(&target.name);
        Ok(Outcome::Subscription { state, changed: true })
    }

    fn reset(&mut self, target: &SubscriptionTarget, next_position: u64) -> Outcome {
        if self.find_target(target).is_none() {
            return not_found(target);
        }
        let at_us = self.state.epoch_us;
        if let Some(state) = self.state.subscriptions.get_mut(&target.name) {
            state.generation += 1;
            state.progress = Some(Progress { at_us, ..Progress::upto(next_position) });
        }
        self.record_change(&target.name)
    }

    fn advance(&mut self, advance: Advance) -> Result<(), ReadError> {
        let Advance { target, generation, term, progress, parked, dropped, replayed } = advance;
        let known = self
            .find_target(&target)
            .filter(|state| state.generation == generation && state.term <= term);
        let Some(known) = known else { return Ok(()) };
        // A report that was repeated because its response was lost changes nothing.
        let done = |position| known.progress.as_ref().is_some_and(|it| it.is_done(position));
        let parked: Vec<&Parked> = parked
            .iter()
            .filter(|it| known.replaying.contains(&it.position) || !done(it.position))
            .collect();
        let dropped: Vec<Dropped> =
            dropped.into_iter().filter(|it| !done(it.last_position)).collect();
        let parked_from = self.write_journal(&target.name, &parked, &dropped)?;

        let at_us = self.state.epoch_us;
        let Some(state) = self.state.subscriptions.get_mut(&target.name) else { return Ok(()) };
        state.term = term;
        for (version, parked) in (parked_from..).zip(&parked) {
            state.parked.insert(version);
            end_replay(state, parked.position);
            if parked.holds_key {
                let held = Arc::make_mut(&mut state.held);
                *held.entry(parked.key.as_str().into()).or_default() += 1;
            }
        }
        state.dropped += dropped.iter().map(|dropped| dropped.events).sum::<u64>();
        for position in replayed {
            end_replay(state, position);
        }
        let before = state.progress.as_ref().map_or(0, |before| before.next_position);
        if let Some(progress) = progress.filter(|progress| progress.next_position >= before) {
            state.progress = Some(Progress { at_us, ..progress });
        }
        Ok(())
    }

    fn confirm_erasures(
        &mut self,
        target: &SubscriptionTarget,
        applied: AppliedErasures,
    ) -> Outcome {
        let Some(state) = self.find_target(target) else { return not_found(target) };
        let reader = ReaderErasures::after(state.reader, applied, self.keys(), self.state.epoch_us);
        if let Some(state) = self.state.subscriptions.get_mut(&target.name) {
            state.reader = Some(reader);
        }
        Outcome::SubscriptionsAdvanced
    }

    /// Records events that a release has skipped.
    pub(in crate::engine) fn count_dropped(
        &mut self,
        name: &str,
        dropped: Dropped,
    ) -> Result<(), ReadError> {
        if let Some(state) = self.state.subscriptions.get_mut(name) {
            state.dropped = state.dropped.saturating_add(dropped.events);
        }
        self.write_journal(name, &[], &[dropped]).map(drop)
    }

    /// Writes parked and dropped events to the subscription's journal. Returns the version of the first entry about a
    /// parked event.
    fn write_journal(
        &mut self,
        name: &str,
        parked: &[&Parked],
        dropped: &[Dropped],
    ) -> Result<u64, ReadError> {
        let journal = journal_stream(name);
        if !dropped.is_empty() {
            let record = dropped_record(&journal, dropped, self.journal_place());
            self.push_journal_record(&journal, record)?;
        }
        if parked.is_empty() {
            return Ok(0);
        }
        let record = parked_record(&journal, parked, self.journal_place());
        let last = self.push_journal_record(&journal, record)?;
        Ok(last + 1 - parked.len() as u64)
    }

    fn unpark(&mut self, unpark: Unpark) -> Outcome {
        let Unpark { target, replay, entries } = unpark;
        if self.find_target(&target).is_none() {
            return not_found(&target);
        }
        let replays_max = self.state.level.rules().subscription_replays_max;
        let mut events = 0;
        if let Some(state) = self.state.subscriptions.get_mut(&target.name) {
            for UnparkedEntry { journal_version, position, held_key } in entries {
                if replay && state.replaying.len() >= replays_max {
                    break;
                }
                if !state.parked.remove(journal_version) {
                    continue;
                }
                events += 1;
                if replay {
                    Arc::make_mut(&mut state.replaying).insert(position);
                }
                if let Some(key) = held_key {
                    release_key(state, &key);
                }
            }
        }
        self.state.subscriptions.changes += 1;
        Outcome::Unparked { events }
    }

    /// The subscription, unless another subscription has the same name by now.
    fn find_target(&self, target: &SubscriptionTarget) -> Option<&Arc<SubscriptionState>> {
        self.state.subscriptions.get(&target.name).filter(|state| state.id == target.id)
    }

    fn record_change(&mut self, name: &str) -> Outcome {
        self.state.subscriptions.changes += 1;
        let state = self
            .state
            .subscriptions
            .get(name)
            .expect("the caller found or inserted the subscription");
        Outcome::Subscription { state: Arc::clone(state), changed: true }
    }

    /// Writes a notice about a subscription and returns its position.
    fn write_subscription_notice(
        &mut self,
        change: DefinitionChange,
        definition: &[u8],
    ) -> Result<u64, ReadError> {
        let place = self.journal_place();
        self.push_journal_record(SUBSCRIPTIONS_STREAM, notice_record(change, definition, place))?;
        self.state.subscriptions.changes += 1;
        Ok(place.position)
    }

    fn journal_place(&self) -> JournalPlace {
        let occurred_at_us =
            self.journals_between_imports().then_some(self.state.epoch_us.cast_signed());
        JournalPlace { position: self.state.next_position, occurred_at_us }
    }

    /// A read model can fill while a history is imported, so its subscription must not end that import.
    pub(in crate::engine) fn journals_between_imports(&self) -> bool {
        self.level() >= FeatureLevel::MOVES && self.accepts_preserved()
    }

    fn push_journal_record(
        &mut self,
        stream_id: &str,
        record: RecordView,
    ) -> Result<u64, ReadError> {
        if !self.journals_between_imports() {
            return self.push_system_record(stream_id, record);
        }
        let head = self.head(stream_id)?;
        self.active.add_record_bytes(record.bytes().len());
        Ok(self.push_between_imports(record, head))
    }

    /// Appends a record to a system stream and returns the version of its last event.
    pub(in crate::engine) fn push_system_record(
        &mut self,
        stream_id: &str,
        record: RecordView,
    ) -> Result<u64, ReadError> {
        let head = self.head(stream_id)?;
        self.active.add_record_bytes(record.bytes().len());
        Ok(self.push(record, head))
    }
}

/// Ends the replay of an event that is processed or parked again.
fn end_replay(state: &mut SubscriptionState, position: u64) {
    if state.replaying.contains(&position) {
        Arc::make_mut(&mut state.replaying).remove(&position);
    }
}

/// Counts one parked event less for the key.
fn release_key(state: &mut SubscriptionState, key: &str) {
    if !state.held.contains_key(key) {
        return;
    }
    let held = Arc::make_mut(&mut state.held);
    if let Some(waiting) = held.get_mut(key) {
        *waiting -= 1;
        if *waiting == 0 {
            held.remove(key);
        }
    }
}

fn not_found(target: &SubscriptionTarget) -> Outcome {
    Outcome::Refused(Refusal::SubscriptionNotFound { name: target.name.clone() })
}
