//! Reports the removed events that an answer lacks. A call reports a loss if and only if it selects a removed event.

mod start;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reckon_api::proxy::RESUMED_HEADER;
use reckon_api::v1;
use reckon_engine::engine::{AllRead, LossWatch, Missing, ReadError, Select, StateReader};
use tonic::metadata::MetadataMap;

pub(crate) use self::start::{left_out, link_gaps, subscription_gaps};

/// All positions, or all times.
pub(crate) const EVERYWHERE: RangeInclusive<u64> = 0..=u64::MAX;

/// The events of a call.
#[derive(Debug)]
pub(crate) struct Scope {
    pub select: Option<Arc<dyn Select>>,
    pub include_system: bool,
    /// As requested. Positions that are derived from times would leave out reclaimed events.
    pub positions: RangeInclusive<u64>,
    pub times: RangeInclusive<u64>,
    /// Streams that were deleted below this position are gone, and not missing.
    pub deleted_since: u64,
}

/// Finds the gaps of one call. Its methods may read files.
#[derive(Debug)]
pub(crate) struct Gaps {
    scope: Scope,
    watch: Arc<LossWatch>,
    has_doubted: AtomicBool,
}

/// How a call reads the positions of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// It has read them, or its pages are checked until it has.
    Read,
    /// The same, and the header should report what later pages would find.
    Ahead,
    /// It has read them, and may end there.
    Part,
    /// It does not read them.
    Unread,
}

/// What an answer says about removed events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Gap {
    pub removed: Option<v1::RemovedEvents>,
    pub doubt: bool,
}

impl Scope {
    /// The selected events of all streams and times.
    pub fn of(select: Arc<dyn Select>, positions: RangeInclusive<u64>, deleted_since: u64) -> Self {
        let select = Some(select);
        Self { select, include_system: true, positions, times: EVERYWHERE, deleted_since }
    }
}

impl Gaps {
    pub fn new(scope: Scope) -> Self {
        let watch = LossWatch::new(scope.times.clone(), scope.deleted_since);
        Self { scope, watch, has_doubted: AtomicBool::new(false) }
    }

    /// The reader for the pages of the call.
    pub fn watch(&self, reader: &StateReader) -> StateReader {
        reader.with_watch(&self.watch)
    }

    /// The gap within some positions. After a loss only newer removals are reported, and a doubt is reported once.
    pub fn check(
        &self,
        reader: &StateReader,
        within: RangeInclusive<u64>,
        coverage: Coverage,
    ) -> Result<Gap, ReadError> {
        let (reader, read) = (self.watch(reader), self.read(&within));
        if coverage == Coverage::Part {
            self.watch.retain(&within);
        }
        reader.find_reclaimed(&read, coverage != Coverage::Part)?;
        match coverage {
            Coverage::Read | Coverage::Part => {}
            Coverage::Ahead => drop(reader.find_hidden(&read)?),
            Coverage::Unread => {
                reader.find_hidden_or_doubt(&read)?;
                reader.find_reclaimed(&read, true)?;
            }
        }
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::LossUnreported) {
            self.watch.take();
        }
        let Gap { removed, doubt } = self.watch.take().into();
        if removed.is_some() {
            self.watch.ignore_until(reader.next_position());
        }
        Ok(Gap { removed, doubt: doubt && !self.has_doubted.swap(true, Ordering::Relaxed) })
    }

    /// The gap from a position on, for a call that selects only this stream.
    pub fn check_stream(
        &self,
        reader: &StateReader,
        stream_id: &str,
        from: u64,
    ) -> Result<Gap, ReadError> {
        let read = AllRead { include_system: true, ..self.read(&(from..=u64::MAX)) };
        self.watch(reader).find_in_stream(stream_id, &read)?;
        let Missing { lost, doubt } = self.watch.take();
        // Without a filter, only the place of the stream's removed events can be unknown.
        if lost.is_some() || (doubt.is_some() && read.select.is_none()) {
            return Gap::of_stream(reader, stream_id);
        }
        Ok(Gap { removed: None, doubt: doubt.is_some() })
    }

    /// Like [`Self::check_stream`], if the call has certainly passed removed versions of the stream.
    pub fn check_versions(
        &self,
        reader: &StateReader,
        stream_id: &str,
        from: u64,
    ) -> Result<Gap, ReadError> {
        match self.scope.select {
            None => Gap::of_stream(reader, stream_id),
            Some(_) => self.check_stream(reader, stream_id, from),
        }
    }

    fn read(&self, within: &RangeInclusive<u64>) -> AllRead<'_> {
        let Scope { select, include_system, positions, .. } = &self.scope;
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::FalseAlarm) {
            return AllRead::default();
        }
        AllRead {
            first: *positions.start().max(within.start()),
            last: *positions.end().min(within.end()),
            include_system: *include_system,
            select: select.as_deref(),
            ..AllRead::default()
        }
    }
}

impl Gap {
    /// Describes the removed events of a stream that begins above version 0.
    fn of_stream(reader: &StateReader, stream_id: &str) -> Result<Self, ReadError> {
        let first_version = first_version(reader, stream_id)?;
        let removed = v1::RemovedEvents {
            first_version,
            deleted: reader.life_start(stream_id)? == first_version,
            archived: reader.last_archive(stream_id)?.is_some(),
            position: None,
        };
        Ok(Self { removed: Some(removed), doubt: false })
    }

    /// The same if one of these events is within some times. Those before a deletion count only `with_deleted`.
    pub fn in_times(
        reader: &StateReader,
        stream_id: &str,
        times: RangeInclusive<u64>,
        with_deleted: bool,
    ) -> Result<Self, ReadError> {
        if times == EVERYWHERE {
            let removed = Self::of_stream(reader, stream_id)?
                .removed
                .filter(|it| with_deleted || !it.deleted);
            return Ok(Self { removed, doubt: false });
        }
        let deleted_since = if with_deleted { 0 } else { u64::MAX };
        let scope = Scope {
            select: None,
            include_system: true,
            positions: EVERYWHERE,
            times,
            deleted_since,
        };
        Gaps::new(scope).check_stream(reader, stream_id, 0)
    }

    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// A batch without events that reports the gap.
    pub fn to_batch(self, filter_failures: Option<v1::FilterFailures>) -> v1::EventBatch {
        v1::EventBatch {
            overtaken: self.removed.is_some(),
            removed_position: self.removed.and_then(|removed| removed.position),
            doubt: self.doubt,
            filter_failures,
            ..Default::default()
        }
    }
}

impl From<Missing> for Gap {
    fn from(Missing { lost, doubt }: Missing) -> Self {
        let removed = lost.map(|_| v1::RemovedEvents { position: lost, ..Default::default() });
        Self { removed, doubt: lost.is_none() && doubt.is_some() }
    }
}

/// The position from which on deletions count for a call that continues a broken one; `None` for a first call.
pub(crate) fn resumed_since(metadata: &MetadataMap) -> Option<u64> {
    // Earlier versions accepted any value.
    Some(metadata.get(RESUMED_HEADER)?.to_str().ok().and_then(|it| it.parse().ok()).unwrap_or(0))
}

/// The first version of a stream that the reader returns.
pub(crate) fn first_version(reader: &StateReader, stream_id: &str) -> Result<u64, ReadError> {
    Ok(reader.stream(stream_id)?.summary().map_or(0, |summary| summary.first_version))
}
