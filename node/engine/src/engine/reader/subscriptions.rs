//! Reads of subscriptions.

use std::sync::Arc;

use uuid::Uuid;

use super::{StateReader, StreamRead};
use crate::engine::error::ReadError;
use crate::engine::subscriptions::{
    JournalEntry, SubscriptionState, Subscriptions, VersionSet, journal_stream,
};

impl StateReader {
    /// The state of one subscription.
    pub fn subscription(&self, name: &str) -> Option<Arc<SubscriptionState>> {
        self.engine.read().subscriptions().get(name).cloned()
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
