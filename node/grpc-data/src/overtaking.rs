//! Notices that a removal has overtaken a long read, whose answer would otherwise have a silent gap.

use reckon_engine::engine::{NOTICES_STREAM, QueryItem, ReadError, StateReader};

use crate::streams::stream_part::removed_until_us;

/// The removals that a read has examined.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overtaking {
    /// The number of removals at the last check.
    removals: u64,
    /// In a read of one stream: its first version at the last check.
    first_version: u64,
    /// The next check of the stream reports a removal.
    is_due: bool,
}

impl Overtaking {
    /// Begins before the first page. `stream`: the only selected one. May read files, like the checks.
    pub fn begin(reader: &StateReader, stream: Option<&str>) -> Result<Self, ReadError> {
        let first_version = stream.map(|stream| first_version(reader, stream)).transpose()?;
        Ok(Self {
            removals: reader.removals()?,
            first_version: first_version.unwrap_or(0),
            is_due: false,
        })
    }

    /// Begins for a call that continues a broken one at a position. A notice comes after the events that it removes.
    pub fn resume(reader: &StateReader, position: u64) -> Result<Self, ReadError> {
        let removals = reader.first_version_from(NOTICES_STREAM, position)?;
        // From 0 on, the next check finds that notices are missing.
        let lacks_notices = reader.lacks_events_from(NOTICES_STREAM, position, 0)?;
        Ok(Self { removals: if lacks_notices { 0 } else { removals }, ..Self::default() })
    }

    /// The first version of the only selected stream at the last check.
    pub const fn first_version(&self) -> u64 {
        self.first_version
    }

    /// Whether there was no removal since the last check.
    pub fn is_current(&self, reader: &StateReader) -> bool {
        reader.removals().is_ok_and(|removals| removals == self.removals)
    }

    /// For a resumed call of one stream whose start is a time. It begins after the removed versions, which hides them.
    pub fn check_time(
        &mut self,
        reader: &StateReader,
        stream: &str,
        time_us: u64,
    ) -> Result<(), ReadError> {
        let state = reader.stream(stream)?;
        self.is_due = state.summary().and_then(removed_until_us) >= Some(time_us);
        Ok(())
    }

    /// After a page that began at a position: whether selected events from there on may have been removed.
    pub fn check_store(
        &mut self,
        reader: &StateReader,
        position: u64,
        is_selected: &dyn Fn(&str) -> bool,
        candidates: Option<&[QueryItem]>,
    ) -> Result<bool, ReadError> {
        let since = std::mem::replace(&mut self.removals, reader.removals()?);
        Ok(since < self.removals
            && reader.was_removed_from(since, position, is_selected, candidates)?)
    }

    /// The same after a page of one stream that began at a version.
    pub fn check_stream(
        &mut self,
        reader: &StateReader,
        stream: &str,
        version: u64,
    ) -> Result<bool, ReadError> {
        let first = first_version(reader, stream)?;
        let checked = std::mem::replace(&mut self.first_version, first);
        Ok(std::mem::take(&mut self.is_due) || first > checked.max(version))
    }
}

fn first_version(reader: &StateReader, stream: &str) -> Result<u64, ReadError> {
    Ok(reader.stream(stream)?.summary().map_or(0, |summary| summary.first_version))
}
