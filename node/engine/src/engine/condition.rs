//! Evaluates append conditions: finds the first event that matches. Truncated and scavenged events match too, unless
//! their stream is deleted.
//!
//! A scan over many events takes long, and apply executes no other command meanwhile. Therefore the leader scans
//! first, outside of apply and in steps. The command contains the position up to which no event matched: see
//! [`super::ConditionScan`].
//!
//! Members reclaim removed events at different times, but only those whose removal is sealed. So apply can compare
//! the removed events behind the last sealed removal. For earlier ones it returns the append to the leader.

use std::ops::Range;

use super::Engine;
use super::candidates::{Candidates, Step};
use super::error::ReadError;
use super::head::{Head, StreamStatus};
use super::layer::{Layer, record_at};
use super::level::FeatureLevel;
use super::notice::NOTICES_STREAM;
use super::overlay::Overlay;
use super::page::{Direction, RecordedEvent};
use super::page_work::PageWork;
use super::query::AppendCondition;
use super::refusal::Refusal;
use crate::event::StoredRecord;
use crate::limits::READ_EVENTS_PER_WORK;

/// The result of scanning one layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scan {
    /// The position of the first matching event, which is readable.
    Match(u64),
    /// The position of the first matching event, which is removed.
    Removed(u64),
    /// No event of the layer matches.
    NoMatch,
    /// The scan reached its work limit. No event below this position matches.
    Paused(u64),
}

/// Returns the removed versions of a stream that count for a condition. Lower versions do not count, and higher ones
/// are readable.
pub(super) type CountedVersions<'a> = dyn Fn(&str) -> Result<Range<u64>, ReadError> + 'a;

/// Why the condition refuses an append; `None` if it holds.
pub(super) fn refusal(
    engine: &Engine,
    condition: &AppendCondition,
) -> Result<Option<Refusal>, ReadError> {
    let Some(from) = condition.from() else { return Ok(None) };
    let counts_removed =
        engine.level() >= FeatureLevel::EXACT_TRACES && !condition.accept_incomplete;
    let may_be_reclaimed = counts_removed && has_sealed_removal(engine, from)?;
    let counted = |stream_id: &str| {
        let head = engine.head(stream_id)?.unwrap_or(Head::unused());
        Ok(if counts_removed && !may_be_reclaimed {
            truncated_versions(&engine.active, stream_id, &head)
        } else {
            head.first_version..head.first_version
        })
    };
    for layer in engine.ascending().filter(|layer| layer.positions().end > from) {
        let mut work_left = usize::MAX;
        match scan_layer(layer, condition, from, &mut work_left, None, &counted)? {
            Scan::Match(position) => return Ok(Some(Refusal::AppendConditionFailed { position })),
            Scan::Removed(position) => return Ok(Some(Refusal::RemovedEventMatches { position })),
            Scan::NoMatch | Scan::Paused(_) => {}
        }
    }
    Ok(may_be_reclaimed.then_some(Refusal::Outdated))
}

/// Whether the notice of a removal is at or after a position, and below the active overlay.
fn has_sealed_removal(engine: &Engine, position: u64) -> Result<bool, ReadError> {
    if position >= engine.active.start() {
        return Ok(false);
    }
    Ok(engine.layers.head(NOTICES_STREAM)?.is_some_and(|head| head.last_position >= position))
}

/// The removed versions of a stream since its last deletion in an overlay. Reads no file.
pub(super) fn truncated_versions(overlay: &Overlay, stream_id: &str, head: &Head) -> Range<u64> {
    let life_start = if head.status == StreamStatus::Live {
        overlay.snapshots_here(stream_id).map_or(0, |snapshots| snapshots.first_version())
    } else {
        head.first_version
    };
    life_start..head.first_version
}

/// Scans one layer for the first match. The scan subtracts the examined index entries and records from `work_left`.
/// It pauses when nothing is left, or when the records have spent the work of the `page`, but always makes progress.
pub(super) fn scan_layer(
    layer: &dyn Layer,
    condition: &AppendCondition,
    from: u64,
    work_left: &mut usize,
    mut page: Option<&mut PageWork>,
    counted: &CountedVersions<'_>,
) -> Result<Scan, ReadError> {
    let Some(first) = layer.record_from(from)? else { return Ok(Scan::NoMatch) };
    let items = &condition.query.items;
    let mut candidates = Candidates::new(layer, items, Direction::Forward, first.first_position);
    let work_max = *work_left;
    let (mut records, mut passed) = (0, from);
    let scan = loop {
        let position = match candidates.next(work_max.saturating_sub(records))? {
            Step::At(position) => position,
            Step::Exhausted => break Scan::NoMatch,
            Step::Paused(position) => break Scan::Paused(position.max(passed)),
        };
        records += 1;
        let Some(stored) = record_at(layer, position)? else { continue };
        passed = passed.max(stored.end_position());
        if let Some(found) = find_in_record(&stored, condition, from, counted)? {
            break found;
        }
        if let Some(work) = &mut page {
            work.add_bytes(stored.record.bytes().len());
            work.add_records(stored.record.events_len() as usize / READ_EVENTS_PER_WORK);
            if work.is_spent() {
                break Scan::Paused(passed);
            }
        }
    };
    *work_left = work_max.saturating_sub(records + candidates.seeks());
    Ok(scan)
}

fn find_in_record(
    stored: &StoredRecord,
    condition: &AppendCondition,
    from: u64,
    counted: &CountedVersions<'_>,
) -> Result<Option<Scan>, ReadError> {
    if stored.record.is_system() {
        return Ok(None);
    }
    // Match first: the stream's head is looked up only for events that would refuse the append.
    let mut matching = RecordedEvent::of(stored)
        .filter(|event| event.position >= from && condition.query.matches(&event.event()))
        .peekable();
    if matching.peek().is_none() {
        return Ok(None);
    }
    let removed = counted(stored.record.stream_id())?;
    let first_version = if condition.accept_incomplete { removed.end } else { removed.start };
    Ok(matching.find(|event| event.version >= first_version).map(|event| {
        if removed.contains(&event.version) {
            Scan::Removed(event.position)
        } else {
            Scan::Match(event.position)
        }
    }))
}
