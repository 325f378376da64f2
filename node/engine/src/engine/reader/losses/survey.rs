//! The survey says roughly where hidden events are, by stream, type and tag. It serves the calls that read no records:
//! counts by the index, and the reports at the start of a read.
//!
//! Each member builds it in memory, because apply must not read the records that it removes. While the survey lags,
//! these calls read the records instead.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};

use super::outline::{Outline, Ranges};
use super::search_work;
use crate::engine::Engine;
use crate::engine::error::ReadError;
use crate::engine::overlay::Overlay;
use crate::engine::reader::{AllRead, StateReader};
use crate::engine::removals::Removal;
use crate::engine::select::Select;
use crate::event::{StoredRecord, is_system_stream};
use crate::limits::SURVEY_STEP_WORK_MAX;
use crate::storage::traces::RemovalKind;
use crate::storage::{SealedLayer, keys};

/// Where the removed events in the files and overlays of this member are.
#[derive(Debug, Default)]
pub(in crate::engine) struct Survey {
    cursor: Mutex<SurveyCursor>,
    /// The last step in the background has not sufficed, so that of a call would be in vain.
    is_far_behind: AtomicBool,
    /// By [`RemovalKind`], and by whether the stream is a system stream.
    parts: RwLock<[[Part; 2]; 2]>,
}

#[derive(Debug, Default)]
struct Part {
    streams: Outline,
    types: Outline,
    tags: Outline,
    /// The last notice of each stream, also if its events are reclaimed.
    notices: Outline,
}

/// The next event to survey. Later cursors are greater.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SurveyCursor {
    /// All removals with a notice below this position are surveyed.
    position: u64,
    /// The end of the run whose removals are being surveyed. A run has them in the order of their streams.
    run_end: Option<u64>,
    stream_id: String,
    version: u64,
}

impl Engine {
    /// Whether [`StateReader::survey_removals`] has work. Reads no file.
    pub fn needs_survey(&self) -> bool {
        let mut cursor = self.survey.cursor.lock();
        let lags = cursor.position < self.removals_end;
        if !lags {
            *cursor = SurveyCursor::at(self.next_position());
        }
        lags
    }
}

impl StateReader {
    /// Continues the survey of hidden events, with bounded work. Returns whether it has reached the newest removal.
    pub fn survey_removals(&self) -> Result<bool, ReadError> {
        let (survey, end) = self.survey()?;
        let step = self.continue_survey(&survey, end, SURVEY_STEP_WORK_MAX);
        survey.is_far_behind.store(!matches!(step, Ok(true)), Ordering::Relaxed);
        step
    }

    /// The survey of all removals; `None` if it lags by more than a step.
    pub(in crate::engine::reader) fn complete_survey(&self) -> Option<Arc<Survey>> {
        self.survey_until(u64::MAX)
    }

    /// The same for the removals below a position. A damaged file with other events must not fail the caller.
    pub(super) fn survey_until(&self, end: u64) -> Option<Arc<Survey>> {
        let (survey, removals_end) = self.survey().ok()?;
        let work_max =
            if survey.is_far_behind.load(Ordering::Relaxed) { 0 } else { SURVEY_STEP_WORK_MAX };
        self.continue_survey(&survey, end.min(removals_end), work_max).ok()?.then_some(survey)
    }

    /// The survey, and the position up to which it must come.
    fn survey(&self) -> Result<(Arc<Survey>, u64), ReadError> {
        let engine = self.lock()?;
        Ok((Arc::clone(&engine.survey), engine.removals_end))
    }

    /// Several threads may do the same step, so that none of them waits for the disk reads of another.
    fn continue_survey(
        &self,
        survey: &Survey,
        end: u64,
        work_max: usize,
    ) -> Result<bool, ReadError> {
        let (mut cursor, mut work) = (survey.cursor.lock().clone(), 0);
        while cursor.position < end {
            if work >= work_max {
                return Ok(false);
            }
            work += 1;
            if self.seek_removal(&mut cursor)? {
                self.survey_stream(survey, &mut cursor, &mut work)?;
            }
            let mut shared = survey.cursor.lock();
            cursor = cursor.max(std::mem::take(&mut shared));
            shared.clone_from(&cursor);
        }
        Ok(true)
    }

    /// Moves the cursor to the next removal of its layer, or else to the next layer and returns false.
    fn seek_removal(&self, cursor: &mut SurveyCursor) -> Result<bool, ReadError> {
        let engine = self.lock()?;
        let layers = engine.layers.clone();
        let Some(layer) =
            layers.files().layers.iter().find(|it| cursor.position < it.positions.end)
        else {
            let frozen = layers.frozen().iter().find(|it| cursor.position < it.end());
            return Ok(cursor.seek_in_overlay(frozen.map_or(&engine.active, Arc::as_ref)));
        };
        drop(engine);
        cursor.seek_in_run(layer)
    }

    fn survey_stream(
        &self,
        survey: &Survey,
        cursor: &mut SurveyCursor,
        work: &mut usize,
    ) -> Result<(), ReadError> {
        let stream_id = cursor.stream_id.as_str();
        if let Some(head) = self.stored_head(stream_id)? {
            let life_start = self.life_start_of(stream_id, &head)?;
            let is_system = usize::from(is_system_stream(stream_id));
            let change = |version: u64, change: &dyn Fn(&mut Part)| {
                change(
                    &mut survey.parts.write()[RemovalKind::of(version, life_start) as usize]
                        [is_system],
                );
            };
            let notice = head.noticed_at.unwrap_or(0);
            for version in [0, head.first_version.saturating_sub(1)] {
                change(version, &|part| part.notices.add(stream_id, 0..notice + 1));
            }
            while let Some(stored) =
                self.record_within(stream_id, cursor.version..head.first_version)?
            {
                change(stored.first_version, &|part| part.add(&stored, head.first_version));
                cursor.version = stored.last_version() + 1;
                *work += search_work(&stored);
                if *work >= SURVEY_STEP_WORK_MAX {
                    return Ok(());
                }
            }
        }
        // Names have no control characters, so this is below the next one.
        cursor.stream_id.push('\x01');
        Ok(())
    }
}

impl SurveyCursor {
    fn at(position: u64) -> Self {
        Self { position, ..Self::default() }
    }

    fn seek_in_overlay(&mut self, overlay: &Overlay) -> bool {
        let Some((position, stream_id, version)) =
            overlay.removal_from(self.position, &self.stream_id)
        else {
            *self = Self::at(overlay.end());
            return false;
        };
        if (position, stream_id) != (self.position, &self.stream_id) {
            *self = Self { position, run_end: None, stream_id: stream_id.to_owned(), version };
        }
        true
    }

    fn seek_in_run(&mut self, layer: &SealedLayer) -> Result<bool, ReadError> {
        // A merge may add later removals to the run, before the stream of the cursor.
        let end = self.run_end.unwrap_or(layer.positions.end);
        if self.run_end.is_none() {
            *self = Self { run_end: Some(end), ..Self::at(self.position) };
        }
        let mut found = None;
        layer.run.visit_from(&keys::removed(&self.stream_id), &mut |key, value| {
            let stream_id = keys::removed_stream(key);
            let is_older =
                Removal::decode(value).is_ok_and(|it| it.before_position < self.position);
            if stream_id.is_some() && is_older {
                return ControlFlow::Continue(());
            }
            found = stream_id.map(str::to_owned);
            ControlFlow::Break(())
        })?;
        let Some(stream_id) = found else {
            *self = Self::at(end);
            return Ok(false);
        };
        if stream_id != self.stream_id {
            (self.stream_id, self.version) = (stream_id, 0);
        }
        Ok(true)
    }
}

impl Survey {
    /// Contains the hidden events that a read selects, unless their stream was deleted below `deleted_since`.
    pub(super) fn hidden_positions(&self, read: &AllRead<'_>, deleted_since: u64) -> Ranges {
        let (prefix, mut found) =
            (read.select.map_or("", Select::stream_prefix), Ranges::default());
        for (parts, since) in self.parts.read().iter().zip([0, deleted_since]) {
            let parts = parts[..=usize::from(read.include_system)].iter();
            for part in parts.filter(|part| part.has_removal(prefix, since)) {
                let streams = part.streams.of_prefix(prefix);
                let Some(items) = read.select.and_then(Select::candidates) else {
                    found.add_all(&streams);
                    continue;
                };
                for item in items {
                    let types = (!item.types.is_empty()).then(|| part.types.of_any(&item.types));
                    let terms = item.tags.iter().map(|tag| part.tags.of_any([tag])).chain(types);
                    found.add_all(&terms.fold(streams.clone(), |all, term| term.intersect(&all)));
                }
            }
        }
        found
    }

    /// Contains the hidden events with one of these types, without those of system streams.
    pub(in crate::engine::reader) fn positions_of_types(&self, types: &[String]) -> Ranges {
        let mut found = Ranges::default();
        for [of_users, _] in &*self.parts.read() {
            found.add_all(&of_users.types.of_any(types));
        }
        found
    }

    /// False only if no stream with the prefix has such a removal with a notice from `since` on.
    pub(super) fn has_removal(
        &self,
        kind: RemovalKind,
        prefix: &str,
        include_system: bool,
        since: u64,
    ) -> bool {
        let parts = &self.parts.read()[kind as usize];
        parts[..=usize::from(include_system)].iter().any(|part| part.has_removal(prefix, since))
    }
}

impl Part {
    fn has_removal(&self, prefix: &str, since: u64) -> bool {
        self.notices.of_prefix(prefix).overlaps(&(since..u64::MAX))
    }

    fn add(&mut self, stored: &StoredRecord, end_version: u64) {
        let hidden = stored.events_len().min(end_version - stored.first_version);
        let range = stored.first_position..stored.first_position + hidden;
        self.streams.add(stored.record.stream_id(), range.clone());
        for (_, span) in stored.spans().take_while(|(index, _)| u64::from(*index) < hidden) {
            let event = stored.record.event(span);
            self.types.add(event.event_type, range.clone());
            event.tags.iter().for_each(|tag| self.tags.add(tag, range.clone()));
        }
    }
}
