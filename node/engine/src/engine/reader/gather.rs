//! Collects a bounded batch of records from one layer, in the order of a read. Does not evaluate filters: that may
//! take long, and the layer may be the active overlay under the engine's lock.

use std::ops::ControlFlow;

use memchr::memmem::Finder;

use super::by_name::ByName;
use super::losses::Hidden;
use super::visibility::Visibility;
use crate::engine::candidates::{Candidates, Step, Wanted};
use crate::engine::error::ReadError;
use crate::engine::layer::{Layer, record_at};
use crate::engine::page::Direction;
use crate::engine::snapshots::is_description;
use crate::event::{EventSpan, StoredRecord};
use crate::limits::{
    READ_BATCH_BYTES_MAX, READ_BATCH_WORK_MAX, SEARCH_BYTES_PER_WORK, SNAPSHOT_BYTES_PER_WORK,
    WALK_BATCH_BYTES_MAX,
};

/// The range of positions and the kind of records that a read needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Walk<'a> {
    /// The first position of the walk, inclusive.
    pub from: u64,
    /// The last position of the walk, inclusive.
    pub to: u64,
    pub direction: Direction,
    pub include_system: bool,
    pub wanted: Wanted<'a>,
    /// The text with which the names of all wanted streams begin.
    pub prefix: &'a str,
    pub records_max: usize,
}

impl Walk<'_> {
    /// Whether the position is not beyond the end of the walk.
    const fn reaches(&self, position: u64) -> bool {
        !self.direction.before(self.to, position)
    }

    fn is_full(&self, batch: &Batch) -> bool {
        batch.is_full(self.records_max) || batch.bytes >= WALK_BATCH_BYTES_MAX
    }

    /// Whether an event of the record may be before the end of the walk.
    fn reaches_record(&self, stored: &StoredRecord) -> bool {
        match self.direction {
            Direction::Forward => stored.first_position <= self.to,
            Direction::Backward => stored.end_position() > self.to,
        }
    }
}

/// Some records in the order of the read.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub records: Vec<Readable>,
    pub hidden: Vec<Hidden>,
    /// The version or position at which to continue; `None` if no record follows.
    pub next: Option<u64>,
    /// Number of examined records and index entries. A large record counts as several.
    pub work: usize,
    pub bytes: usize,
}

/// A record, and the part of it that is readable.
#[derive(Debug)]
pub(super) struct Readable {
    pub stored: StoredRecord,
    /// The first version that was not removed.
    pub first_version: u64,
}

impl Readable {
    /// Replaces the contents of `events` by the readable events of the record, in the order of the read. Each has its
    /// index in the record and its span. Events that lack the `name` may be left out.
    pub fn put_events(
        &self,
        direction: Direction,
        name: Option<&Finder<'_>>,
        events: &mut Vec<(u32, EventSpan)>,
    ) {
        let first_index = self.first_version.saturating_sub(self.stored.first_version);
        let mut readable =
            self.stored.spans().filter(|(index, _)| u64::from(*index) >= first_index);
        events.clear();
        match name.filter(|_| self.stored.record.events_len() > 1) {
            None => events.extend(readable),
            // One search passes many events. It is faster than a search in each.
            Some(name) => {
                let mut from = 0;
                while let Some(offset) = name.find(&self.stored.record.bytes()[from..])
                    && let Some((index, span)) =
                        readable.find(|(_, span)| span.end as usize > from + offset)
                {
                    events.push((index, span));
                    from = span.end as usize;
                }
            }
        }
        if direction == Direction::Backward {
            events.reverse();
        }
    }
}

impl Batch {
    pub fn add_record(&mut self, stored: StoredRecord, first_version: u64) {
        self.bytes += stored.record.bytes().len();
        self.records.push(Readable { stored, first_version });
    }

    /// Whether the batch has reached one of its limits.
    pub fn is_full(&self, records_max: usize) -> bool {
        self.records.len() >= records_max.max(1)
            || self.bytes >= READ_BATCH_BYTES_MAX
            || self.work >= READ_BATCH_WORK_MAX
    }
}

/// Collects records from a layer that contains the walk's first position, or begins after it.
pub(super) fn gather(
    layer: &dyn Layer,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
) -> Result<Batch, ReadError> {
    let (direction, by_name) = (walk.direction, ByName::find(layer, walk)?);
    if by_name.is_none() && matches!(walk.wanted, Wanted::Every) {
        return gather_every(layer, visibility, walk);
    }
    gather_candidates(layer, visibility, walk, |first| {
        let candidates = match walk.wanted {
            Wanted::Every => Candidates::with_any(layer, &[], direction, first),
            Wanted::Items(items) => Candidates::new(layer, items, direction, first),
            Wanted::Postings(postings) => Candidates::with_any(layer, postings, direction, first),
        };
        candidates.within(by_name.as_ref().map(ByName::list))
    })
}

fn gather_every(
    layer: &dyn Layer,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
) -> Result<Batch, ReadError> {
    match walk.direction {
        Direction::Forward => gather_forward(layer, visibility, walk),
        Direction::Backward => gather_backward(layer, visibility, walk),
    }
}

fn gather_forward(
    layer: &dyn Layer,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
) -> Result<Batch, ReadError> {
    let mut batch = Batch::default();
    let mut at = walk.from;
    while walk.reaches(at) {
        if walk.is_full(&batch) {
            batch.next = Some(at);
            return Ok(batch);
        }
        let before = at;
        let mut added = Ok(());
        layer.records_from(at, &mut |stored| {
            at = stored.end_position();
            batch.work += 1;
            if stored.record.is_snapshot() && is_description(&stored.record) {
                // The next record has the data, up to several MiB. Continue after it without reading it.
                at += 1;
                return ControlFlow::Break(());
            }
            added = add_readable(&mut batch, visibility, walk, stored);
            if added.is_ok() && walk.reaches(at) && !walk.is_full(&batch) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        added?;
        if at == before {
            batch.next = next_after_layer(layer, walk);
            return Ok(batch);
        }
    }
    Ok(batch)
}

fn gather_backward(
    layer: &dyn Layer,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
) -> Result<Batch, ReadError> {
    let mut batch = Batch::default();
    let mut at = Some(walk.from);
    while let Some(position) = at.filter(|&at| walk.reaches(at)) {
        if walk.is_full(&batch) {
            batch.next = Some(position);
            return Ok(batch);
        }
        let Some(stored) = layer.record_to(position)? else {
            batch.next = next_after_layer(layer, walk);
            return Ok(batch);
        };
        at = stored.first_position.checked_sub(1);
        batch.work += 1;
        add_readable(&mut batch, visibility, walk, stored)?;
    }
    Ok(batch)
}

/// `begin` returns the candidates from the first position of a record on.
fn gather_candidates<'a>(
    layer: &'a dyn Layer,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
    begin: impl FnOnce(u64) -> Candidates<'a>,
) -> Result<Batch, ReadError> {
    let mut batch = Batch::default();
    let layer_start = layer.positions().start;
    // Postings contain the first positions of records, and the read may begin inside a record.
    let first = match walk.direction {
        // Records do not span layers. Reading none keeps look-ups fast in the many layers without a candidate.
        Direction::Forward if walk.from <= layer_start => Some(layer_start),
        Direction::Forward => layer.record_from(walk.from)?.map(|stored| stored.first_position),
        Direction::Backward => layer.record_to(walk.from)?.map(|stored| stored.first_position),
    };
    let Some(first) = first else {
        batch.next = next_after_layer(layer, walk);
        return Ok(batch);
    };
    let mut candidates = begin(first);
    // Everything before this position was examined. A walk cannot continue at a candidate, which is the first
    // position of a record: in a backward walk, the other events of that record come first.
    let mut resume = Some(walk.from);
    loop {
        batch.work += 1;
        let found = match candidates.next(READ_BATCH_WORK_MAX)? {
            Step::Exhausted => {
                batch.next = next_after_layer(layer, walk);
                break;
            }
            Step::Paused(position) => {
                batch.next = resume_at(layer, walk, position, resume)?;
                break;
            }
            Step::At(_) if walk.is_full(&batch) => {
                batch.next = resume.filter(|&resume| walk.reaches(resume));
                break;
            }
            Step::At(position) => position,
        };
        match record_at(layer, found)? {
            // In a backward walk, a record that begins beyond the end of the walk may still have events within it.
            Some(stored) if walk.reaches_record(&stored) => {
                resume = match walk.direction {
                    Direction::Forward => Some(stored.end_position()),
                    Direction::Backward => stored.first_position.checked_sub(1),
                };
                add_readable(&mut batch, visibility, walk, stored)?;
            }
            Some(_) => break,
            // The record was reclaimed. Its posting leaves later.
            None => resume = walk.direction.after(found),
        }
    }
    batch.work += candidates.seeks();
    Ok(batch)
}

/// Where a walk continues that reached its limit of look-ups at `position`. Everything before `resume` was examined.
fn resume_at(
    layer: &dyn Layer,
    walk: &Walk<'_>,
    position: u64,
    resume: Option<u64>,
) -> Result<Option<u64>, ReadError> {
    let Some(resume) = resume else { return Ok(None) };
    let position = match walk.direction {
        Direction::Forward => position.max(resume),
        Direction::Backward => {
            let stored = layer.record_to(position)?;
            stored.map_or(position, |stored| stored.end_position() - 1).min(resume)
        }
    };
    Ok(Some(position).filter(|&position| walk.reaches(position)))
}

/// Adds the record, unless it is excluded or fully removed.
fn add_readable(
    batch: &mut Batch,
    visibility: &Visibility<'_>,
    walk: &Walk<'_>,
    stored: StoredRecord,
) -> Result<(), ReadError> {
    if stored.record.is_snapshot() {
        // The data of a snapshot take longer to read than other records.
        batch.work += stored.record.bytes().len() / SNAPSHOT_BYTES_PER_WORK;
        return Ok(());
    }
    batch.work += stored.record.bytes().len() / SEARCH_BYTES_PER_WORK;
    let lacks_prefix =
        !walk.prefix.is_empty() && !stored.record.stream_id().starts_with(walk.prefix);
    if lacks_prefix || (stored.record.is_system() && !walk.include_system) {
        return Ok(());
    }
    let readable = visibility.split(&stored, &mut |hidden| {
        batch.bytes += hidden.stored.record.bytes().len();
        batch.hidden.push(hidden);
    });
    if let Some(first_version) = readable? {
        batch.add_record(stored, first_version);
    }
    Ok(())
}

/// The position after the layer at which the walk continues.
fn next_after_layer(layer: &dyn Layer, walk: &Walk<'_>) -> Option<u64> {
    let positions = layer.positions();
    let next = match walk.direction {
        Direction::Forward => Some(positions.end),
        Direction::Backward => positions.start.checked_sub(1),
    };
    next.filter(|&next| walk.reaches(next))
}
