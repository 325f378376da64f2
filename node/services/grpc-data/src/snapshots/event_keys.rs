//! Finds the keys of the events that a new snapshot includes.
//!
//! The snapshot is encrypted only with the current key of its stream, but earlier events can have other keys. With their
//! record, an erasure of any of them also ends the snapshot.

use std::collections::BTreeSet;

use reckon_api::snapshot_record::SnapshotRecord;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::encryption::KeyId;
use reckon_engine::engine::keys::KeyLookUp as _;
use reckon_engine::engine::{ReadError, StateReader, StreamRead};
use reckon_engine::event::DEFAULT_SCHEMA_VERSION;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::Status;

use super::SnapshotsService;
use super::reads::removed_below;

/// The events of a stream up to the version of a snapshot.
#[derive(Debug, Clone)]
struct IncludedEvents {
    stream_id: String,
    version: u64,
    schema_version: u32,
}

#[derive(Debug, Default)]
struct EventKeys {
    live: Vec<KeyId>,
    /// The name of an erased key that the previous snapshot has not left out.
    newly_erased: Option<String>,
}

impl SnapshotsService {
    /// `None`: the store has no keys. Refuses the state of a fold that an erasure has overtaken.
    pub(super) async fn find_event_keys(
        &self,
        request: &v1::SaveSnapshotRequest,
        deadline: Instant,
    ) -> Result<Option<Vec<KeyId>>, Status> {
        let Some(member) = self.admission.node().member() else { return Ok(None) };
        let events = IncludedEvents {
            stream_id: request.stream_id.clone(),
            version: request.version,
            schema_version: request.schema_version.unwrap_or(DEFAULT_SCHEMA_VERSION),
        };
        let wanted = events.clone();
        let are_applied = move |reader: &StateReader| wanted.are_applied(reader);
        let find = move |reader: &StateReader| events.find_keys(reader);
        let found = if admission::read_state(&member, deadline, are_applied).await? {
            admission::read_state(&member, deadline, find).await?
        } else {
            self.read(None, deadline, find).await?
        };
        let Some(EventKeys { live, newly_erased }) = found else { return Ok(None) };
        match newly_erased {
            Some(name) if is_of_whole_fold(&request.metadata) => {
                Err(wire::snapshot_of_erased_events(&name))
            }
            _ => Ok(Some(live)),
        }
    }
}

impl IncludedEvents {
    fn are_applied(&self, reader: &StateReader) -> Result<bool, ReadError> {
        let state = reader.stream(&self.stream_id)?;
        Ok(state.summary().is_some_and(|it| it.last_version >= Some(self.version)))
    }

    /// Continues the record of the previous snapshot, which also has the keys of removed events.
    fn find_keys(&self, reader: &StateReader) -> Result<Option<EventKeys>, ReadError> {
        if !reader.keys().has_keys() {
            return Ok(None);
        }
        let saved = reader.snapshots(&self.stream_id)?;
        // A fold continues one with its own schema version. A converted state can come from any.
        let earlier = saved.entries().iter().filter(|entry| entry.version <= self.version);
        let previous = earlier
            .max_by_key(|entry| (entry.schema_version == self.schema_version, entry.version));
        let first_new = previous.map_or(0, |it| it.version + 1);
        let mut new_ids = self.read_ids(reader, first_new, self.version)?;
        // The state need not include these events, so their erased keys are no reason for a refusal.
        let mut possible_ids = BTreeSet::new();
        if let Some(previous) = previous {
            if let Some(recorded) = reader.snapshot_event_keys(previous)? {
                new_ids.extend(recorded);
            } else {
                possible_ids = self.read_ids(reader, 0, previous.version)?;
                possible_ids.extend(reader.snapshot_key(previous)?.flatten());
            }
        }
        // Only a later snapshot can still know the keys of removed events after the previous one.
        if let Some(first_readable) = removed_below(reader, &self.stream_id)?
            && first_new < first_readable
            && let Some(later) = saved.entries().iter().find(|it| it.version + 1 >= first_readable)
        {
            possible_ids.extend(reader.snapshot_event_keys(later)?.unwrap_or_default());
            possible_ids.extend(reader.snapshot_key(later)?.flatten());
        }
        let mut keys = EventKeys::default();
        for id in new_ids.union(&possible_ids) {
            match reader.key_with_id(*id)? {
                Some(key) if !key.is_erased() => keys.live.push(key.id),
                Some(key) if new_ids.contains(id) => keys.newly_erased = Some(key.name),
                _ => {}
            }
        }
        Ok(Some(keys))
    }

    /// The keys of the events from `first` to `last`. They change only with a rule, so a long range is sampled.
    fn read_ids(
        &self,
        reader: &StateReader,
        first: u64,
        last: u64,
    ) -> Result<BTreeSet<KeyId>, ReadError> {
        let reader = reader.without_decryption();
        let mut ids = BTreeSet::new();
        let mut next = Some(first);
        let mut pages_left = limits::SNAPSHOT_KEY_PAGES_MAX;
        while let Some(from) = next {
            let page = reader.read_stream(&StreamRead {
                from,
                last,
                ..StreamRead::of(&self.stream_id)
            })?;
            ids.extend(page.events.iter().filter_map(|event| event.event().key_id));
            pages_left -= 1;
            next = page
                .next
                .filter(|_| pages_left > 0)
                .map(|next| choose_page(next, last, page.events.len() as u64, pages_left));
        }
        Ok(ids)
    }
}

/// The packages record both fields only if their fold has lacked no event. Other programs may have skipped erased ones.
fn is_of_whole_fold(metadata: &[u8]) -> bool {
    let record = SnapshotRecord::decode(metadata);
    record.revisions.is_some() && record.upcast.is_some()
}

/// The first version of the next page. It follows the previous one if the remaining pages can hold all events.
fn choose_page(next: u64, last: u64, page_events: u64, pages_left: u64) -> u64 {
    let unread = last.saturating_add(1).saturating_sub(next);
    let surplus = unread.saturating_sub(page_events * pages_left);
    next + surplus / pages_left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_adjacent_or_spread_to_the_end() {
        for (last, expected) in
            [(24, [10, 20, 30]), (39, [10, 20, 30]), (99, [30, 60, 90]), (100, [30, 60, 91])]
        {
            let mut from = 0;
            let starts = [3, 2, 1].map(|pages_left| {
                from = choose_page(from + 10, last, 10, pages_left);
                from
            });
            assert_eq!(starts, expected);
        }
    }
}
