//! Applies an import. Checks all events before it stores the first one.

use std::collections::HashMap;

use foldhash::quality::RandomState;

use super::command::Existing;
use super::{ImportCommand, ImportEvent, ImportMode, ImportOutcome, ImportRefusal, Imported};
use crate::engine::{Engine, FeatureLevel, Head, Outcome, ReadError, Refusal, StreamStatus};
use crate::event::{RecordView, described_stream, is_system_stream};

/// The highest version at which a stream may begin. Its later versions must fit the signed numbers of the protocol.
const FIRST_VERSION_MAX: u64 = 1 << 62;

/// Apply only looks entries up, so their random order has no effect.
type ByStream<'a, T> = HashMap<&'a str, T, RandomState>;

impl Engine {
    /// `schema_revision` is the revision with which the leader has validated the events.
    pub(in crate::engine) fn apply_import(
        &mut self,
        command: ImportCommand,
        schema_revision: u64,
        ids_in_files: &[[u8; 16]],
    ) -> Result<Outcome, ReadError> {
        let ImportCommand { mode, events } = command;
        let new = match self.find_new_events(&events, mode, ids_in_files)? {
            Ok(new) => new,
            Err(refusal) => return Ok(Outcome::Refused(refusal)),
        };
        let is_outdated =
            mode != ImportMode::Restore && schema_revision != self.state.schemas.revision();
        let mut heads: ByStream<'_, Option<Head>> = with_capacity(new.len());
        for event in &new {
            let stream_id = event.record.stream_id();
            if !event.record.has_plain_names() || !self.may_import(stream_id, mode) {
                return Ok(Outcome::Refused(Refusal::InvalidName { name: stream_id.to_owned() }));
            }
            if is_outdated || !self.accepts_copies(&event.record)? {
                return Ok(Outcome::Refused(Refusal::Outdated));
            }
            if heads.contains_key(stream_id) {
                continue;
            }
            let head = self.head(stream_id)?;
            if head.is_some_and(|head| head.status == StreamStatus::Tombstoned) {
                let stream_id = stream_id.to_owned();
                return Ok(Outcome::Refused(Refusal::StreamTombstoned { stream_id }));
            }
            heads.insert(stream_id, head);
        }
        if mode.preserves()
            && let Err(refusal) = self.check_preserved(&new, &heads, mode)
        {
            return Ok(Outcome::Refused(refusal.into()));
        }
        for event in &new {
            let stream_id = event.record.stream_id();
            let head = self.active.head_here(stream_id).copied().or_else(|| heads[stream_id]);
            match mode {
                ImportMode::Preserve => self.push_preserved(event, head),
                ImportMode::PreserveWhole => {
                    self.push_at_time(event.record.clone(), head, event.epoch_us);
                }
                ImportMode::Append | ImportMode::Restore => {
                    self.push(event.record.clone(), head);
                }
            }
        }
        let imported = new.len() as u64;
        Ok(Outcome::Import(ImportOutcome { imported, skipped: events.len() as u64 - imported }))
    }

    /// Of the system streams, only the metadata of streams can be imported.
    fn may_import(&self, stream_id: &str, mode: ImportMode) -> bool {
        let has_metadata = mode.preserves() && self.level() >= FeatureLevel::SEALED_KEYS;
        !is_system_stream(described_stream(stream_id).filter(|_| has_metadata).unwrap_or(stream_id))
    }

    /// The events whose ids are neither in the store nor earlier in the import.
    fn find_new_events<'a>(
        &self,
        events: &'a [ImportEvent],
        mode: ImportMode,
        ids_in_files: &[[u8; 16]],
    ) -> Result<Result<Vec<&'a ImportEvent>, Refusal>, ReadError> {
        let mut new = Vec::with_capacity(events.len());
        let mut by_id = with_capacity(events.len());
        for event in events {
            let event_id = event.event().event_id;
            let found = self.find_event_among(event_id.as_bytes(), ids_in_files)?;
            let is_equal = if let Some((stored, index)) = found {
                stored.span(index).is_some_and(|span| {
                    let existing = Existing {
                        stream_id: stored.record.stream_id(),
                        event: stored.record.event(span),
                        version: stored.first_version + u64::from(index),
                        epoch_us: stored.epoch_us,
                    };
                    equals_stored(event, &existing, mode)
                })
            } else if let Some(earlier) = by_id.insert(event_id, event) {
                earlier == event
            } else {
                new.push(event);
                continue;
            };
            if !is_equal {
                return Ok(Err(Refusal::EventIdReused { event_id }));
            }
        }
        Ok(Ok(new))
    }

    /// Sealed files and reads by time require that time never decreases over positions.
    fn check_preserved(
        &self,
        events: &[&ImportEvent],
        heads: &ByStream<'_, Option<Head>>,
        mode: ImportMode,
    ) -> Result<(), ImportRefusal> {
        let position = self.state.imported.next_position;
        if !events.is_empty() && !self.accepts_preserved() {
            return Err(ImportRefusal::NotEmpty { position });
        }
        let (mut minimum, now_us) = (self.state.imported.epoch_us, self.state.epoch_us);
        let mut next_versions: ByStream<'_, u64> = with_capacity(heads.len());
        for event in events {
            let (stream_id, event_id) = (event.record.stream_id(), event.event().event_id);
            let epoch_us = event.epoch_us;
            if epoch_us < minimum {
                return Err(ImportRefusal::TimeDecreases { event_id, epoch_us, minimum });
            }
            if epoch_us > now_us {
                return Err(ImportRefusal::TimeInFuture { event_id, epoch_us, maximum: now_us });
            }
            let stored = heads[stream_id].map(|head| head.next_version);
            let first = (mode == ImportMode::PreserveWhole).then_some(0);
            let next = next_versions.get(stream_id).copied().or(stored).or(first);
            let version = event.demanded_version(mode).or(next).unwrap_or_default();
            match next {
                Some(next) if next != version => {
                    return Err(ImportRefusal::VersionGap { event_id, version, next });
                }
                None if version > FIRST_VERSION_MAX => {
                    let maximum = FIRST_VERSION_MAX;
                    return Err(ImportRefusal::VersionTooHigh { event_id, version, maximum });
                }
                _ => {}
            }
            next_versions.insert(stream_id, version + 1);
            minimum = epoch_us;
        }
        Ok(())
    }

    fn push_preserved(&mut self, event: &ImportEvent, head: Option<Head>) {
        // A stream that begins above version 0 is created like a deleted stream that is opened again.
        let head = head.unwrap_or(Head {
            status: StreamStatus::Deleted,
            first_version: event.version,
            next_version: event.version,
            ..Head::unused()
        });
        self.push_at_time(event.record.clone(), Some(head), event.epoch_us);
    }

    /// Appends a system record without ending the preservation of versions and times. While the store has only preserved
    /// events, the record gets the time of the last one, or 0, because time must not decrease over positions.
    pub(in crate::engine) fn push_between_imports(
        &mut self,
        record: RecordView,
        head: Option<Head>,
    ) -> u64 {
        if self.accepts_preserved() {
            self.push_at_time(record, head, self.state.imported.epoch_us)
        } else {
            self.push(record, head)
        }
    }

    /// Whether the store still accepts imports with their versions and times.
    pub(in crate::engine) const fn accepts_preserved(&self) -> bool {
        self.state.imported.next_position == self.state.next_position
    }

    /// Whether the store has events with preserved times, and accepts further ones.
    pub(in crate::engine) const fn is_preserving(&self) -> bool {
        self.accepts_preserved() && self.state.imported.epoch_us > 0
    }

    fn push_at_time(&mut self, record: RecordView, head: Option<Head>, epoch_us: u64) -> u64 {
        let now_us = std::mem::replace(&mut self.state.epoch_us, epoch_us);
        let last_version = self.push(record, head);
        self.state.epoch_us = now_us;
        self.state.imported = Imported { next_position: self.state.next_position, epoch_us };
        last_version
    }
}

/// Apply decrypts nothing, so it compares data only under the same key. The leader compares the plain data.
fn equals_stored(event: &ImportEvent, existing: &Existing<'_>, mode: ImportMode) -> bool {
    let again = event.event();
    event.matches_without_data(existing, mode)
        && (again.key_id != existing.event.key_id || again.data == existing.event.data)
}

fn with_capacity<K, V>(entries: usize) -> HashMap<K, V, RandomState> {
    HashMap::with_capacity_and_hasher(entries, RandomState::default())
}
