//! Counts events by type from the tallies that each seal has written. A tally is valid while none of its seal's events
//! is removed.

use std::ops::Range;

use super::StateReader;
use crate::engine::error::ReadError;
use crate::engine::notice::NOTICES_STREAM;
use crate::engine::removed_events::visit_removed_records;
use crate::limits::TALLY_REMOVALS_MAX;
use crate::storage::{SealedLayer, keys};

/// The part of a count that the index has answered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tallied {
    pub events: u64,
    /// The positions that are still to be counted, in order.
    pub rest: Vec<Range<u64>>,
}

impl StateReader {
    /// Counts the events of distinct types at some positions, without those of system streams. Reads no record.
    pub fn count_by_tallies(
        &self,
        types: &[String],
        positions: Range<u64>,
    ) -> Result<Tallied, ReadError> {
        let layers = self.engine.read().layers.clone();
        let sealed = &layers.files().layers;
        let mut seals = Vec::new();
        for layer in sealed {
            seals.extend(unreclaimed_seals(layer, &positions)?);
        }
        self.drop_seals_with_removals(sealed, &mut seals)?;

        let mut tallied = Tallied::default();
        for layer in sealed {
            for event_type in types {
                let first = keys::tally(event_type, 0);
                layer.run.visit_numbers(keys::filter_key(&first), &mut |start, events| {
                    if seals.binary_search_by_key(&start, |seal| seal.start).is_ok() {
                        tallied.events += events;
                    }
                })?;
            }
        }
        let starts = [positions.start].into_iter().chain(seals.iter().map(|seal| seal.end));
        let ends = seals.iter().map(|seal| seal.start).chain([positions.end]);
        let gaps = starts.zip(ends).map(|(start, end)| start..end);
        tallied.rest.extend(gaps.filter(|gap| !gap.is_empty()));
        Ok(tallied)
    }

    /// Drops the seals whose files still contain removed events, or all seals if there are too many removals.
    fn drop_seals_with_removals(
        &self,
        sealed: &[SealedLayer],
        seals: &mut Vec<Range<u64>>,
    ) -> Result<(), ReadError> {
        let Some(first) = seals.first() else { return Ok(()) };
        // A notice comes after the events that it removes.
        let since = self.first_version_from(NOTICES_STREAM, first.start)?;
        let mut streams = Vec::new();
        let is_unknown = self.was_removed_since(since, &mut |stream| {
            streams.push(stream.stream_id.clone());
            Ok(streams.len() > TALLY_REMOVALS_MAX)
        })?;
        if is_unknown || self.lacks_events_from(NOTICES_STREAM, first.start, 0)? {
            seals.clear();
            return Ok(());
        }
        streams.sort_unstable();
        streams.dedup();
        for stream_id in &streams {
            let first_version = self.head(stream_id)?.map_or(0, |head| head.first_version);
            let key = keys::version(stream_id, 0);
            for layer in sealed {
                if layer.run.may_contain(keys::filter_key(&key))? {
                    visit_removed_records(layer, stream_id, first_version, &mut |at, _events| {
                        let index = seals.partition_point(|seal| seal.end <= at);
                        if seals.get(index).is_some_and(|seal| seal.contains(&at)) {
                            seals.remove(index);
                        }
                    })?;
                }
            }
        }
        Ok(())
    }
}

/// The tallied seals of a layer that are within the positions, and whose record files lack no event.
fn unreclaimed_seals(
    layer: &SealedLayer,
    positions: &Range<u64>,
) -> Result<Vec<Range<u64>>, ReadError> {
    let contains = |outer: &Range<u64>, inner: &Range<u64>| {
        outer.start <= inner.start && inner.end <= outer.end
    };
    let mut seals = Vec::new();
    for seal in layer.run.tallied_seals()?.iter().filter(|seal| contains(positions, seal)) {
        let index = layer.records.partition_point(|file| file.positions.end < seal.end);
        if let Some(file) = layer.records.get(index).filter(|file| contains(&file.positions, seal))
            && file.reader.events(&file.positions)? == file.positions.end - file.positions.start
        {
            seals.push(seal.clone());
        }
    }
    Ok(seals)
}
