//! Finds plain reasons and keys in the journals of subscriptions. Their events were parked before their encryption rule,
//! or by a version before 0.3.0.

use std::sync::Arc;

use reckon_api::v1::DataPlace;
use reckon_delivery::definition::Definition;
use reckon_delivery::protected::is_protected;
use reckon_delivery::replay::is_held;
use reckon_engine::engine::keys::RuleTarget;
use reckon_engine::engine::links::LINK_STREAM_PREFIX;
use reckon_engine::engine::{
    JournalEntry, Parked, ReadError, StateReader, StreamRead, SubscriptionState, journal_stream,
};

use super::{Derived, Search, includes};

impl Search<'_> {
    pub(super) async fn examine_journals(&mut self, targets: Arc<Vec<RuleTarget>>) {
        let subscriptions = self.member.reader().subscriptions();
        for (name, state) in subscriptions.iter() {
            let journal = journal_stream(name);
            let found = self.has_plain_texts(&journal, state, &targets).await;
            self.note(DataPlace::Copies, &journal, found);
        }
    }

    /// A journal also keeps the entries of events that are no longer parked.
    async fn has_plain_texts(
        &self,
        journal: &str,
        state: &Arc<SubscriptionState>,
        targets: &Arc<Vec<RuleTarget>>,
    ) -> Option<bool> {
        let mut next = Some(0);
        while let Some(from) = next {
            let journal = journal.to_owned();
            let state = Arc::clone(state);
            let targets = Arc::clone(targets);
            let examining = self.read(move |reader| {
                let page = reader.read_stream(&StreamRead { from, ..StreamRead::of(&journal) })?;
                let mut has_keys_from_data = None;
                for JournalEntry { parked, .. } in
                    page.events.iter().filter_map(JournalEntry::of_event)
                {
                    let has_reason = !is_protected(&parked.reason) && !is_held(&parked);
                    let has_key = !is_protected(&parked.key) && parked.key != parked.stream_id;
                    if !(has_reason || has_key) || !is_of_targets(reader, &parked, &targets)? {
                        continue;
                    }
                    let compile = || Definition::of(&state).is_ok_and(|it| it.has_keys_from_data());
                    if has_reason || *has_keys_from_data.get_or_insert_with(compile) {
                        return Ok((true, None));
                    }
                }
                Ok((false, page.next))
            });
            let (is_found, rest) = examining.await?;
            if is_found {
                return Some(true);
            }
            next = rest;
        }
        Some(false)
    }
}

/// Whether a parked event is in one of these streams, or a link has derived it from one.
fn is_of_targets(
    reader: &StateReader,
    parked: &Parked,
    targets: &[RuleTarget],
) -> Result<bool, ReadError> {
    if !parked.stream_id.starts_with(LINK_STREAM_PREFIX) {
        return Ok(includes(targets, &parked.stream_id));
    }
    let event = reader.event_at(parked.position)?;
    let derived = event.and_then(|it| serde_json::from_slice::<Derived>(it.event().metadata).ok());
    Ok(derived.is_some_and(|it| includes(targets, &it.source_stream)))
}
