//! Finds the events of an import that the store has never had.
//!
//! The id of a removed event is known until its space is reclaimed. After that, a removal still takes only the beginning
//! of a stream, and imports keep the order of a stream. So an event is new if it follows one that is not removed.

use std::collections::{BTreeMap, HashMap};

use reckon_api::v1;
use reckon_base::limits::{IMPORT_COMPARED_REMOVALS_MAX, IMPORT_TIME_ERROR_MAX};
use reckon_engine::engine::import::{ImportEvent, ImportMode};
use reckon_engine::engine::{AllRead, ReadError, RecordedEvent, Refusal, StateReader, StreamRead};
use reckon_requests::wire;
use tonic::Status;
use uuid::Uuid;

/// The events of one command, before the leader encrypts them.
#[derive(Debug)]
pub(super) struct Candidates {
    pub mode: ImportMode,
    pub events: Vec<ImportEvent>,
    /// When the source has recorded each event, in microseconds since 1970 UTC. Absent or 0: unknown.
    pub source_times_us: Vec<u64>,
    /// By stream, the event that the source has before these.
    pub preceding: BTreeMap<String, Uuid>,
    /// By stream, the versions behind which earlier requests of the source have appended.
    pub overtaken: BTreeMap<String, v1::OvertakenVersions>,
    /// The event in `preceding` may be older than this import.
    pub follows_stored_events: bool,
    pub repetition: v1::Repetition,
    pub accept_incomplete: bool,
    pub accept_out_of_order: bool,
}

/// The events to store.
#[derive(Debug, Default)]
pub(super) struct Selected {
    /// Their indexes.
    pub new: Vec<usize>,
    /// The number of events that were stored and are removed.
    pub removed: u64,
    pub overtaken: BTreeMap<String, v1::OvertakenVersions>,
}

/// Whether the store has had an event that is not readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Past {
    Never,
    Removed,
    Unknown(Cut),
}

/// The removed beginning of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cut {
    first_version: u64,
    /// A source has recorded no removed event after this time.
    new_after_us: u64,
}

/// What the events so far have shown about their stream.
#[derive(Debug, Clone, Copy, Default)]
struct StreamProgress {
    /// The highest version that the store has for one of them.
    version: Option<u64>,
    /// The version of the first readable one.
    first_stored: Option<u64>,
    /// A readable one is below that version, so the source has another order than the store.
    is_reversed: bool,
    /// The index of the first new one.
    first_new: Option<usize>,
    has_all_ids: Option<bool>,
}

impl StreamProgress {
    /// Reads the removed events only once.
    fn has_all_ids(
        &mut self,
        reader: &StateReader,
        stream_id: &str,
        cut: Cut,
    ) -> Result<bool, ReadError> {
        let known = self.has_all_ids.map_or_else(|| cut.has_all_ids(reader, stream_id), Ok)?;
        Ok(*self.has_all_ids.insert(known))
    }
}

impl Candidates {
    /// Schemas and keys may have changed since the other events were stored, so only the new ones are checked further.
    pub fn select(&self, reader: &StateReader) -> Result<Result<Selected, Status>, ReadError> {
        let ids: Vec<_> = self.events.iter().map(|it| it.event().event_id.into_bytes()).collect();
        let possible = reader.select_possible_ids(&ids)?;
        let checks_removals = !self.accept_incomplete && reader.removals()? > 0;
        let checks_order = self.mode == ImportMode::Append && !self.accept_out_of_order;
        let mut selected = Selected::default();
        let mut readable = Vec::new();
        let mut last_readable = None;
        let mut streams: HashMap<&str, StreamProgress> = HashMap::new();
        for (index, (event, id)) in self.events.iter().zip(&ids).enumerate() {
            let stream_id = event.record.stream_id();
            let event_id = event.event().event_id;
            let progress = streams.entry(stream_id).or_default();
            let stored = match possible.binary_search(id) {
                Ok(_) => reader.event_for(stream_id, event_id)?,
                Err(_) => None,
            };
            if let Some(stored) = stored {
                if !event.repeats(&stored, self.mode) {
                    return Ok(Err(wire::refusal_status(&Refusal::EventIdReused { event_id })));
                }
                if checks_order
                    && let Some(late) = self.find_late(reader, *progress, stored.version)?
                {
                    return Ok(Err(match self.repetition {
                        v1::Repetition::Unspecified => {
                            wire::imported_out_of_order(late, stream_id, event_id)
                        }
                        _ => v1::ImportRequest::refuse_equal_events(index),
                    }));
                }
                if checks_order && self.was_overtaken(stream_id, stored.version) {
                    return Ok(Err(wire::overtaken_by_import(index, stream_id)));
                }
                readable.push(index);
                progress.is_reversed |=
                    stored.version < *progress.first_stored.get_or_insert(stored.version);
                progress.version = progress.version.max(Some(stored.version));
                last_readable = Some(stored);
                continue;
            }
            let past = if checks_removals {
                self.find_past(reader, index, progress)?
            } else {
                Past::Never
            };
            match past {
                Past::Never => {
                    if checks_order
                        && progress.first_new.is_none()
                        && let Some(versions) = self.find_overtaken(reader, event, *progress)?
                    {
                        selected.overtaken.insert(stream_id.to_owned(), versions);
                    }
                    progress.first_new.get_or_insert(index);
                    selected.new.push(index);
                }
                _ if self.mode == ImportMode::Restore => {
                    return Ok(Err(wire::restored_and_removed(stream_id, past == Past::Removed)));
                }
                Past::Removed => selected.removed += 1,
                Past::Unknown(Cut { first_version, new_after_us }) => {
                    return Ok(Err(wire::maybe_removed(
                        index,
                        stream_id,
                        first_version,
                        new_after_us,
                    )));
                }
            }
        }
        let mut doubtful = self.find_doubtful(&readable, &selected);
        if doubtful.is_none()
            && self.repetition == v1::Repetition::Beginning
            && !selected.new.is_empty()
            && let Some(last) = last_readable
            && is_continued(reader, &last)?
        {
            doubtful = Some(0);
        }
        Ok(doubtful
            .map_or(Ok(selected), |index| Err(v1::ImportRequest::refuse_equal_events(index))))
    }

    /// The first event that shows that the readable ones are not simply an earlier import of the same source.
    fn find_doubtful(&self, readable: &[usize], selected: &Selected) -> Option<usize> {
        let first_new = *selected.new.first()?;
        // The source has had some events of that stream, but not all.
        let departs = |index: &usize| {
            let stream_id = self.events[*index].record.stream_id();
            selected.overtaken.get(stream_id).is_some_and(|versions| versions.first > 0)
        };
        let first_doubtful = match self.repetition {
            v1::Repetition::Unspecified => return None,
            v1::Repetition::Beginning => readable.iter().find(|index| **index > first_new),
            v1::Repetition::Whole => readable.first(),
        };
        let departure = selected.new.iter().copied().find(departs).map(|_| 0);
        departure.or(first_doubtful.copied())
    }

    /// The new event that would follow the stored `version`, although the source has it before.
    fn find_late(
        &self,
        reader: &StateReader,
        progress: StreamProgress,
        version: u64,
    ) -> Result<Option<usize>, ReadError> {
        let Some(index) = progress.first_new else { return Ok(None) };
        let event = &self.events[index];
        let passed = progress.version.max(self.preceding_version(reader, event)?);
        // A source may repeat an earlier event, and an earlier attempt may have been applied meanwhile.
        let is_late = passed < Some(version)
            && reader.without_decryption().event(event.event().event_id)?.is_none();
        Ok(is_late.then_some(index))
    }

    fn was_overtaken(&self, stream_id: &str, version: u64) -> bool {
        self.overtaken.get(stream_id).is_some_and(|it| (it.first..=it.last).contains(&version))
    }

    /// The versions that the source has not passed before the first new event of a stream.
    fn find_overtaken(
        &self,
        reader: &StateReader,
        event: &ImportEvent,
        progress: StreamProgress,
    ) -> Result<Option<v1::OvertakenVersions>, ReadError> {
        let stream_id = event.record.stream_id();
        // An earlier request has had the first new event of this stream.
        if self.preceding.contains_key(stream_id) && !self.follows_stored_events {
            return Ok(None);
        }
        let state = reader.stream(stream_id)?;
        let Some(last) = state.summary().and_then(|it| it.last_version) else { return Ok(None) };
        let passed = progress.version.max(self.preceding_version(reader, event)?);
        let first = passed.map_or(0, |version| version + 1);
        Ok((first <= last).then_some(v1::OvertakenVersions { first, last }))
    }

    fn find_past(
        &self,
        reader: &StateReader,
        index: usize,
        progress: &mut StreamProgress,
    ) -> Result<Past, ReadError> {
        let event = &self.events[index];
        let stream_id = event.record.stream_id();
        let Some(cut) = Cut::find(reader, stream_id)? else { return Ok(Past::Never) };
        let removed = reader.with_removed_from(0).event_for(stream_id, event.event().event_id)?;
        if let Some(removed) = removed.filter(|it| it.stream_id() == stream_id) {
            progress.version = progress.version.max(Some(removed.version));
            let is_same = event.repeats(&removed, self.mode);
            return Ok(if is_same { Past::Removed } else { Past::Unknown(cut) });
        }
        if self.mode.preserves() {
            // Apply refuses all other events, because a removal ends the preservation of versions and times.
            let is_old = event.epoch_us <= reader.preserved_until_us();
            if !is_old || event.version != v1::ImportRequest::NEXT_VERSION {
                let is_removed = is_old
                    && event.version < cut.first_version
                    && !progress.has_all_ids(reader, stream_id, cut)?;
                return Ok(if is_removed { Past::Removed } else { Past::Never });
            }
        }
        let source_us = self.source_times_us.get(index).copied().unwrap_or_default();
        let last_removed = Some(cut.first_version - 1);
        let is_new = progress.first_new.is_some()
            || (progress.version >= last_removed && !progress.is_reversed)
            || (cut.new_after_us < source_us && source_us <= reader.epoch_us())
            || self.preceding_version(reader, event)? >= last_removed
            || progress.has_all_ids(reader, stream_id, cut)?;
        Ok(if is_new { Past::Never } else { Past::Unknown(cut) })
    }

    /// The version of the event that the source has before those of this stream, if the store knows it.
    fn preceding_version(
        &self,
        reader: &StateReader,
        event: &ImportEvent,
    ) -> Result<Option<u64>, ReadError> {
        let stream_id = event.record.stream_id();
        let Some(event_id) = self.preceding.get(stream_id) else { return Ok(None) };
        let found = reader.with_removed_from(0).without_decryption().event(*event_id)?;
        Ok(found.filter(|it| it.stream_id() == stream_id).map(|it| it.version))
    }
}

/// Whether the request that has stored an event had a further one. An interrupted or extended source continues only
/// where a request has ended.
fn is_continued(reader: &StateReader, event: &RecordedEvent) -> Result<bool, ReadError> {
    let next = event.position + 1;
    let read = AllRead { from: next, first: next, events_max: 1, ..AllRead::default() };
    let page = reader.without_decryption().read_all(&read)?;
    Ok(page.events.first().is_some_and(|next| next.epoch_us == event.epoch_us))
}

impl Cut {
    /// `None`: the stream has all its events.
    fn find(reader: &StateReader, stream_id: &str) -> Result<Option<Self>, ReadError> {
        let state = reader.stream(stream_id)?;
        Ok(state.summary().filter(|it| it.first_version > 0).map(|stream| {
            let stored_until_us =
                if stream.events > 0 { stream.first_epoch_us } else { stream.last_epoch_us };
            Self {
                first_version: stream.first_version,
                new_after_us: stored_until_us + IMPORT_TIME_ERROR_MAX.as_micros() as u64,
            }
        }))
    }

    /// Whether no removed event is reclaimed.
    fn has_all_ids(self, reader: &StateReader, stream_id: &str) -> Result<bool, ReadError> {
        if self.first_version > IMPORT_COMPARED_REMOVALS_MAX {
            return Ok(false);
        }
        let reader = reader.with_removed_from(0).without_decryption();
        let mut next = 0;
        while next < self.first_version {
            let last = self.first_version - 1;
            let read = StreamRead { from: next, last, ..StreamRead::of(stream_id) };
            let page = match reader.read_stream(&read) {
                Err(ReadError::VersionMissing { .. }) => return Ok(false),
                page => page?,
            };
            let end = next + page.events.len() as u64;
            if page.events.last().is_none_or(|event| event.version + 1 != end) {
                return Ok(false);
            }
            next = end;
        }
        Ok(true)
    }
}
