//! Notices that a removal has overtaken a long read, whose answer would otherwise have a silent gap.

use reckon_engine::engine::{NOTICES_STREAM, ReadError, StateReader};

/// The removals that a read has examined.
#[derive(Debug)]
pub(crate) struct Overtaking {
    /// The number of removals at the last check.
    removals: u64,
    /// In a read of one stream: its first version at the last check.
    first_version: u64,
}

impl Overtaking {
    /// Begins before the first page. `stream`: the only selected one. May read files, like the checks.
    pub fn begin(reader: &StateReader, stream: Option<&str>) -> Result<Self, ReadError> {
        let first_version = stream.map(|stream| first_version(reader, stream)).transpose()?;
        Ok(Self { removals: reader.removals()?, first_version: first_version.unwrap_or(0) })
    }

    /// Begins for a call that continues a broken one at a position. A notice comes after the events that it removes.
    pub fn resume(reader: &StateReader, position: u64) -> Result<Self, ReadError> {
        Ok(Self {
            removals: reader.first_version_from(NOTICES_STREAM, position)?,
            first_version: 0,
        })
    }

    /// After a page that began at a position: whether selected events from there on may have been removed.
    pub fn check_store(
        &mut self,
        reader: &StateReader,
        position: u64,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Result<bool, ReadError> {
        let since = std::mem::replace(&mut self.removals, reader.removals()?);
        Ok(since < self.removals && reader.was_removed_from(since, position, is_selected)?)
    }

    /// The same after a page of one stream that began at a version.
    pub fn check_stream(
        &mut self,
        reader: &StateReader,
        stream: &str,
        version: u64,
    ) -> Result<bool, ReadError> {
        let first = first_version(reader, stream)?;
        Ok(first > std::mem::replace(&mut self.first_version, first).max(version))
    }
}

fn first_version(reader: &StateReader, stream: &str) -> Result<u64, ReadError> {
    Ok(reader.stream(stream)?.summary().map_or(0, |summary| summary.first_version))
}
