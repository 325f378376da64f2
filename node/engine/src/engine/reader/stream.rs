//! Reads of one stream.

use super::StateReader;
use super::cached::VersionRange;
use super::decryption::Decrypter;
use super::gather::Batch;
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::layer::Layer;
use crate::engine::layers::Layers;
use crate::engine::page::{Direction, Page, PageBuilder, RecordedEvent};
use crate::event::StoredRecord;
use crate::limits::{READ_BATCH_RECORDS_MAX, READ_PAGE_BYTES_MAX, READ_PAGE_EVENTS_MAX};

/// A read of one stream. All bounds are inclusive.
#[derive(Debug, Clone, Copy)]
pub struct StreamRead<'a> {
    pub stream_id: &'a str,
    /// The version at which the page starts. In a backward read, a version after the end means the end.
    pub from: u64,
    /// Excludes events below this version.
    pub first: u64,
    /// Excludes events above this version.
    pub last: u64,
    pub direction: Direction,
    /// Maximum number of events on the page.
    pub events_max: usize,
    /// Maximum size of the page's events in bytes. A page has at least one event regardless of this limit.
    pub bytes_max: usize,
}

impl<'a> StreamRead<'a> {
    /// The first page of a forward read of a stream.
    pub const fn of(stream_id: &'a str) -> Self {
        Self {
            stream_id,
            from: 0,
            first: 0,
            last: u64::MAX,
            direction: Direction::Forward,
            events_max: READ_PAGE_EVENTS_MAX,
            bytes_max: READ_PAGE_BYTES_MAX,
        }
    }
}

impl StateReader {
    /// A page of one stream. It is empty if the stream is unknown, its events are removed, or the read starts after
    /// the end.
    pub fn read_stream(&self, read: &StreamRead<'_>) -> Result<Page, ReadError> {
        let Some(head) = self.head(read.stream_id)? else { return Ok(Page::default()) };
        let Some(last_version) = head.last_version() else { return Ok(Page::default()) };
        let direction = read.direction;
        let (first, last) = (read.first.max(head.first_version), read.last.min(last_version));
        let (from, to) = match direction {
            Direction::Forward => (read.from.max(first), last),
            Direction::Backward => (read.from.min(last), first),
        };
        let mut page = PageBuilder::new(read.events_max, read.bytes_max);
        let mut decrypter = Decrypter::new(self);
        let mut events = Vec::new();
        let mut at = Some(from).filter(|&from| !direction.before(to, from));
        // No later record of the stream is older than this time.
        let mut earliest_us = if head.first_version == 0 { head.first_epoch_us } else { 0 };
        while let Some(version) = at {
            let others = page.events_left() as u64 - 1;
            let page_end = match direction {
                Direction::Forward => version.saturating_add(others),
                Direction::Backward => version.saturating_sub(others),
            };
            let stream_id = read.stream_id;
            let walk =
                StreamWalk { stream_id, head, from: version, to, page_end, direction, earliest_us };
            let batch = self.gather_stream(&walk)?;
            for readable in &batch.records {
                readable.put_events(direction, None, &mut events);
                for &(index, span) in &events {
                    let event = RecordedEvent::new(&readable.stored, index, span);
                    let at = event.version;
                    if direction.before(at, version) || direction.before(to, at) {
                        continue;
                    }
                    let event =
                        if event.key_id().is_none() { event } else { decrypter.decrypt(event)? };
                    if !page.offer(event) {
                        return Ok(page.finish(Some(at)));
                    }
                }
            }
            at = batch.next;
            earliest_us = batch.records.last().map_or(earliest_us, |it| it.stored.epoch_us);
            if page.events_left() == 0 {
                break;
            }
        }
        Ok(page.finish(at))
    }

    /// The next records of the walk, from the layer at its current version on.
    fn gather_stream(&self, walk: &StreamWalk<'_>) -> Result<Batch, ReadError> {
        let engine = self.lock()?;
        if walk.begins_in(&engine.active)? {
            return gather([&engine.active as &dyn Layer], walk);
        }
        let view = engine.view();
        drop(engine);
        // Check the overlays in memory first, to avoid reading files.
        for frozen in view.layers.frozen() {
            if walk.begins_in(frozen.as_ref())? {
                return gather([frozen.as_ref() as &dyn Layer], walk);
            }
        }
        let batch = match walk.direction {
            Direction::Forward => walk.gather_with_cache(&view.layers),
            Direction::Backward => walk.gather_sealed(&view.layers),
        }?;
        if !batch.records.is_empty() {
            return Ok(batch);
        }
        // Versions have no gaps. So the first version was removed during this search, or the data is damaged.
        match self.head(walk.stream_id)? {
            Some(head) if head.first_version > walk.from => Ok(Batch {
                next: Some(head.first_version)
                    .filter(|&next| walk.direction == Direction::Forward && next <= walk.to),
                ..Batch::default()
            }),
            _ => Err(ReadError::VersionMissing {
                stream_id: walk.stream_id.to_owned(),
                version: walk.from,
            }),
        }
    }
}

/// The range of versions that a read needs.
#[derive(Debug)]
struct StreamWalk<'a> {
    stream_id: &'a str,
    /// The head when the read began.
    head: Head,
    /// The version to begin at, inclusive.
    from: u64,
    /// The version to end at, inclusive.
    to: u64,
    /// The last version that fits into the page.
    page_end: u64,
    direction: Direction,
    /// In a forward walk, no record is older than this time.
    earliest_us: u64,
}

impl StreamWalk<'_> {
    /// Whether the layer has the walk's first version.
    fn begins_in(&self, layer: &dyn Layer) -> Result<bool, ReadError> {
        let found = layer.stream_record_to(self.stream_id, self.from)?;
        Ok(found.is_some_and(|stored| stored.has_version(self.from)))
    }

    /// Like [`Self::gather_sealed`], for a forward walk. A short one takes its records from the cache of streams.
    fn gather_with_cache(&self, layers: &Layers) -> Result<Batch, ReadError> {
        let is_short = self.to - self.from < READ_BATCH_RECORDS_MAX as u64;
        // The events of one moment are adjacent, and the head leads to their block.
        let is_scattered = self.head.first_epoch_us != self.head.last_epoch_us;
        let Some(cache) = layers.stream_cache().filter(|_| is_short && is_scattered) else {
            return self.gather_sealed(layers);
        };
        let cached = cache.get(self.stream_id);
        let cached = cached.as_deref().unwrap_or_default();
        if let Some(batch) = self.gather_cached(cached) {
            return Ok(batch);
        }
        let range = VersionRange {
            stream_id: self.stream_id,
            from: self.from,
            to: self.to.min(self.page_end),
        };
        let loaded = range.load(layers.sealed_since(self.earliest_us), cached)?;
        match loaded.and_then(|records| self.gather_cached(&cache.set(&records))) {
            Some(batch) => Ok(batch),
            None => self.gather_sealed(layers),
        }
    }

    /// `None`: the records lack the first version of the walk.
    fn gather_cached(&self, records: &[StoredRecord]) -> Option<Batch> {
        let mut batch = Batch { next: Some(self.from), ..Batch::default() };
        let first = records.partition_point(|stored| stored.last_version() < self.from);
        batch.records.reserve(records.len() - first);
        for stored in &records[first..] {
            let Some(version) = batch.next.filter(|next| *next <= self.page_end) else { break };
            if !self.add(&mut batch, stored.clone(), version) {
                break;
            }
        }
        (!batch.records.is_empty()).then_some(batch)
    }

    /// The next records of a walk that does not begin in an overlay.
    fn gather_sealed(&self, layers: &Layers) -> Result<Batch, ReadError> {
        if let Some(batch) = self.gather_last_record(layers)? {
            return Ok(batch);
        }
        match self.direction {
            Direction::Forward => gather(layers.ascending_since(self.earliest_us), self),
            Direction::Backward => gather(layers.newest_first(), self),
        }
    }

    /// The last record of the stream, if the walk begins in it. The head has its position, so no run is searched.
    fn gather_last_record(&self, layers: &Layers) -> Result<Option<Batch>, ReadError> {
        let Head { last_position, first_epoch_us, last_epoch_us, .. } = self.head;
        let is_likely =
            first_epoch_us == last_epoch_us || self.head.last_version() == Some(self.from);
        let layer = is_likely.then(|| layers.at(last_position, Direction::Forward)).flatten();
        let Some(layer) = layer else { return Ok(None) };
        let last = layer.record_from(last_position)?;
        let last = last.filter(|stored| stored.record.stream_id() == self.stream_id);
        let mut batch = Batch::default();
        Ok(last.is_some_and(|stored| self.add(&mut batch, stored, self.from)).then_some(batch))
    }

    /// Adds a record to the batch. Returns false if it lacks the version.
    fn add(&self, batch: &mut Batch, stored: StoredRecord, version: u64) -> bool {
        let is_reclaimed = version < stored.first_version + u64::from(stored.removed);
        if is_reclaimed || !stored.has_version(version) {
            return false;
        }
        let next = match self.direction {
            Direction::Forward => Some(stored.last_version() + 1),
            Direction::Backward => stored.first_version.checked_sub(1),
        };
        batch.next = next.filter(|&next| !self.direction.before(self.to, next));
        batch.work += 1;
        // The bounds of the read come from the stream's head, so they exclude removed events.
        batch.add_record(stored, 0);
        true
    }
}

/// Collects adjacent records from layers in the direction of the walk. The versions alone determine whether more
/// records follow.
fn gather<'a>(
    layers: impl IntoIterator<Item = &'a dyn Layer>,
    walk: &StreamWalk<'_>,
) -> Result<Batch, ReadError> {
    let mut batch = Batch { next: Some(walk.from), ..Batch::default() };
    for layer in layers {
        while let Some(version) = batch.next {
            if batch.is_full(READ_BATCH_RECORDS_MAX)
                || walk.direction.before(walk.page_end, version)
            {
                return Ok(batch);
            }
            let is_first = batch.records.is_empty();
            let found = match walk.direction {
                Direction::Forward if is_first && version > 0 => {
                    layer.stream_record_from(walk.stream_id, version)?
                }
                Direction::Forward => layer.stream_record_after(walk.stream_id, version)?,
                Direction::Backward => layer.stream_record_to(walk.stream_id, version)?,
            };
            let Some(stored) = found else { break };
            if !walk.add(&mut batch, stored, version) {
                return Ok(batch);
            }
        }
    }
    Ok(batch)
}
