//! Reads of subscriptions.

use std::sync::Arc;

use uuid::Uuid;

use super::{StateReader, StreamRead};
use crate::engine::error::ReadError;
use crate::engine::subscriptions::{
    Dropped, JournalEntry, SubscriptionState, Subscriptions, VersionSet, journal_stream,
};

impl StateReader {
    /// The state of one subscription.
    pub fn subscription(&self, name: &str) -> Option<Arc<SubscriptionState>> {
        self.engine.read().subscriptions().get(name).cloned()
    }

    /// Since when the reader of a subscription owes an erasure, in microseconds since 1970 UTC.
    pub fn erasure_owed_since_us(&self, name: &str) -> Option<u64> {
        let engine = self.engine.read();
        engine.subscriptions().get(name)?.reader?.owed_since_us(engine.keys())
    }

    /// The name of the subscription with this key.
    pub fn subscription_name(&self, key: Uuid) -> Option<String> {
        self.engine.read().subscriptions().name_of(key).map(str::to_owned)
    }

    /// The first subscription whose name begins with a prefix and is after a name.
    pub fn next_subscription(
        &self,
        prefix: &str,
        after: &str,
    ) -> Option<(String, Arc<SubscriptionState>)> {
        let engine = self.engine.read();
        let next = engine.subscriptions().after(prefix, after).next();
        next.map(|(name, state)| (name.to_owned(), Arc::clone(state)))
    }

    /// The current state of all subscriptions. Takes time in proportion to their number.
    pub fn subscriptions(&self) -> Subscriptions {
        self.engine.read().subscriptions().clone()
    }

    /// A counter that every change of a subscription increments, except progress.
    pub fn subscription_changes(&self) -> u64 {
        self.engine.read().subscriptions().changes()
    }

    /// The first position at or after `from` at which a subscription may have dropped an event. Examines the journal
    /// from the position `journal_from` on.
    pub fn first_dropped(
        &self,
        name: &str,
        from: u64,
        journal_from: u64,
    ) -> Result<Option<u64>, ReadError> {
        let stream_id = journal_stream(name);
        let mut first = None;
        let mut next = Some(self.first_version_from(&stream_id, from.max(journal_from))?);
        while let Some(version) = next {
            let page =
                self.read_stream(&StreamRead { from: version, ..StreamRead::of(&stream_id) })?;
            let entries = page.events.iter().filter_map(Dropped::of_event);
            let later = entries.filter(|it| it.last_position >= from);
            first = later.map(|it| it.first_position.max(from)).chain(first).min();
            next = page.next;
        }
        Ok(first)
    }

    /// The journal entries of a subscription's parked events, from a journal version on, in the order of versions.
    pub fn parked_entries(
        &self,
        name: &str,
        parked: &VersionSet,
        from: u64,
        entries_max: usize,
    ) -> Result<Vec<JournalEntry>, ReadError> {
        let stream_id = journal_stream(name);
        let mut entries = Vec::new();
        let mut next = parked.first_from(from);
        while let Some(version) = next {
            let page = self.read_stream(&StreamRead {
                from: version,
                events_max: entries_max,
                ..StreamRead::of(&stream_id)
            })?;
            for event in &page.events {
                if entries.len() == entries_max {
                    return Ok(entries);
                }
                if parked.contains(event.version) {
                    entries.extend(JournalEntry::of_event(event));
                }
            }
            next = page.next.and_then(|next| parked.first_from(next));
        }
        Ok(entries)
    }
}
