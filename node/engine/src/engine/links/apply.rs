//! Applies the commands of links.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;

use super::{
    LINKS_MAX, LinkAdvance, LinkCommand, LinkOutcome, LinkRefusal, LinkRun, LinkState, LinkTally,
    link_stream,
};
use crate::engine::append::event_ids;
use crate::engine::{
    Defined, DefinitionChange, Engine, Expectation, FeatureLevel, Outcome, ReadError, Refusal,
    StreamStatus,
};
use crate::event::{EventDraft, RecordView, encode_record};

/// Apply stores these texts, so others need a feature level.
const ID_IN_USE: &str = "an event is skipped because the id of its derived event is already in use";
const RELEASED: &str = "source events were removed and released before the link processed them";

impl Engine {
    pub(in crate::engine) fn apply_link(
        &mut self,
        command: LinkCommand,
    ) -> Result<Outcome, ReadError> {
        match command {
            LinkCommand::Create { name, definition, creation, backfill, start } => {
                let head = start.then_some(self.state.next_position);
                let link = LinkState {
                    definition,
                    run: LinkRun { creation, generation: 0 },
                    running: start,
                    next_position: if backfill { Some(0) } else { head },
                    created_at_us: self.state.epoch_us,
                    progress_at_us: self.state.epoch_us,
                    ..LinkState::default()
                };
                self.create_link(name, link)
            }
            LinkCommand::Update { name, definition, creation } => {
                self.update_link(name, definition, creation)
            }
            LinkCommand::SetRunning { name, running } => self.set_link_running(name, running),
            LinkCommand::Delete { name, with_stream } => self.delete_link(name, with_stream),
            LinkCommand::Advance(advance) => self.advance_link(advance),
        }
    }

    /// Counts source events that a release has skipped as failed.
    pub(in crate::engine) fn count_lost_sources(&mut self, name: &str, failed: u64) {
        if let Some(link) = Arc::make_mut(&mut self.state.links.by_name).get_mut(name) {
            let lost =
                LinkTally { failed, last_error: RELEASED.to_owned(), ..LinkTally::default() };
            Arc::make_mut(link).tally.extend(lost);
        }
    }

    fn create_link(&mut self, name: String, link: LinkState) -> Result<Outcome, ReadError> {
        Ok(match self.state.links.get(&name) {
            Some(known) if known.definition == link.definition => unchanged(known),
            Some(_) => refused(LinkRefusal::Exists { name }),
            None if self.state.links.by_name.len() >= LINKS_MAX => refused(LinkRefusal::TooMany),
            None if self.state.level >= FeatureLevel::LINK_UPDATES
                && self.has_link_stream(&name)? =>
            {
                refused(LinkRefusal::StreamExists { name })
            }
            None => {
                let link = LinkState { claim: self.add_holder(), ..link };
                self.write_link_notice(DefinitionChange::Created, &name, &link)?;
                self.state.subscriptions.invalidate_scavenges();
                let state = self.state.links.set(name, link);
                Outcome::Link(LinkOutcome::State { state, changed: true })
            }
        })
    }

    fn update_link(
        &mut self,
        name: String,
        definition: Bytes,
        creation: Uuid,
    ) -> Result<Outcome, ReadError> {
        let mut link = match self.state.links.get(&name).filter(|it| it.run.creation == creation) {
            None => return Ok(refused(LinkRefusal::NotFound { name })),
            Some(known) if known.definition == definition => return Ok(unchanged(known)),
            Some(known) => LinkState::clone(known),
        };
        link.definition = definition;
        // Batches of the old definition are stale from now on.
        link.run.generation += 1;
        let defined = Defined::Link { name: name.clone(), running: link.running, redefined: true };
        self.write_definition_notice(DefinitionChange::Updated, &defined, &link.definition)?;
        // The retention of the link may have changed.
        self.state.subscriptions.invalidate_scavenges();
        let state = self.state.links.set(name, link);
        Ok(Outcome::Link(LinkOutcome::State { state, changed: true }))
    }

    fn set_link_running(&mut self, name: String, running: bool) -> Result<Outcome, ReadError> {
        let mut link = match self.state.links.get(&name) {
            None => return Ok(refused(LinkRefusal::NotFound { name })),
            Some(known) if known.running == running => return Ok(unchanged(known)),
            Some(known) => LinkState::clone(known),
        };
        link.running = running;
        link.run.generation += 1;
        if link.next_position.is_none() {
            link.next_position = Some(self.state.next_position);
            link.progress_at_us = self.state.epoch_us;
            self.state.subscriptions.invalidate_scavenges();
        }
        self.write_link_notice(DefinitionChange::Updated, &name, &link)?;
        let state = self.state.links.set(name, link);
        Ok(Outcome::Link(LinkOutcome::State { state, changed: true }))
    }

    fn delete_link(&mut self, name: String, with_stream: bool) -> Result<Outcome, ReadError> {
        let stream_deleted = with_stream && self.has_link_stream(&name)?;
        if stream_deleted {
            self.delete(&link_stream(&name), Expectation::Any)?;
        }
        if let Some(link) = Arc::make_mut(&mut self.state.links.by_name).remove(&name) {
            self.write_link_notice(DefinitionChange::Deleted, &name, &link)?;
        } else if !stream_deleted {
            return Ok(refused(LinkRefusal::NotFound { name }));
        }
        // The retention of the link ends with it.
        self.state.subscriptions.invalidate_scavenges();
        Ok(Outcome::Link(LinkOutcome::Deleted { stream_deleted }))
    }

    fn has_link_stream(&self, name: &str) -> Result<bool, ReadError> {
        Ok(self.head(&link_stream(name))?.is_some_and(|head| head.status == StreamStatus::Live))
    }

    fn write_link_notice(
        &mut self,
        change: DefinitionChange,
        name: &str,
        link: &LinkState,
    ) -> Result<(), ReadError> {
        let defined =
            Defined::Link { name: name.to_owned(), running: link.running, redefined: false };
        self.write_definition_notice(change, &defined, &link.definition)
    }

    fn advance_link(&mut self, advance: LinkAdvance) -> Result<Outcome, ReadError> {
        let LinkAdvance { name, run, from, next, mut tally, records } = advance;
        let current = self.state.links.get(&name).filter(|link| {
            link.checkpoint_of(run) == Some(from)
                && (from < next && next <= self.state.next_position)
        });
        let Some(current) = current else { return Ok(Outcome::Link(LinkOutcome::Stale)) };
        for record in &records {
            if !self.accepts_copies(record)? {
                return Ok(Outcome::Link(LinkOutcome::Stale));
            }
        }
        let mut link = LinkState::clone(current);
        let stream_id = link_stream(&name);
        let mut head = if records.is_empty() { None } else { self.head(&stream_id)? };
        if head.is_some_and(|head| head.status == StreamStatus::Tombstoned) {
            return Ok(Outcome::Refused(Refusal::StreamTombstoned { stream_id }));
        }
        let mut derived = 0;
        for record in self.drop_used_link_ids(records, &mut tally)? {
            derived += u64::from(record.events_len());
            self.push(record, head);
            head = self.active.head_here(&stream_id).copied();
        }
        let (skipped, failed) = (tally.processed.saturating_sub(derived), tally.failed);
        link.next_position = Some(next);
        link.progress_at_us = self.state.epoch_us;
        link.derived += derived;
        link.tally.extend(tally);
        self.state.links.set(name, link);
        Ok(Outcome::Link(LinkOutcome::Advanced { derived, skipped, failed }))
    }

    /// Leaves out the events whose ids are in use, and counts them as failed. The leader proposes none of them, but
    /// the log of an earlier release may have them.
    fn drop_used_link_ids(
        &self,
        records: Vec<RecordView>,
        tally: &mut LinkTally,
    ) -> Result<Vec<RecordView>, ReadError> {
        let mut seen = BTreeSet::new();
        let mut kept = Vec::with_capacity(records.len());
        for record in records {
            let mut is_new = Vec::new();
            for event_id in event_ids(&record) {
                is_new.push(seen.insert(event_id) && self.find_event(&event_id)?.is_none());
            }
            if !is_new.contains(&false) {
                kept.push(record);
                continue;
            }
            let events = record.events().zip(&is_new).filter(|(_, is_new)| **is_new);
            let drafts: Vec<_> = events.map(|(event, _)| EventDraft::from(&event)).collect();
            tally.failed = tally.failed.saturating_add((is_new.len() - drafts.len()) as u64);
            ID_IN_USE.clone_into(&mut tally.last_error);
            // The encoding fails only if no event is left.
            kept.extend(encode_record(record.stream_id(), &drafts).ok());
        }
        Ok(kept)
    }
}

fn unchanged(state: &Arc<LinkState>) -> Outcome {
    Outcome::Link(LinkOutcome::State { state: Arc::clone(state), changed: false })
}

fn refused(refusal: LinkRefusal) -> Outcome {
    Outcome::Refused(refusal.into())
}
