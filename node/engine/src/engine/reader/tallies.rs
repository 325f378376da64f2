//! Lists event types, and counts their events from the tallies that each seal has written. A tally is valid while none
//! of its seal's events with that type is removed.

use std::ops::Range;

use super::StateReader;
use super::losses::Ranges;
use crate::engine::error::ReadError;
use crate::engine::layer::Layer as _;
use crate::storage::{SealedLayer, keys};

/// The part of a count that the index has answered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tallied {
    pub events: u64,
    /// The positions that are still to be counted, in order.
    pub rest: Vec<Range<u64>>,
}

impl StateReader {
    /// The first event types above a name, in byte order. Includes those of system streams, and of removed events that
    /// are not reclaimed yet.
    pub fn types_after(&self, name: &str, types_max: usize) -> Result<Vec<String>, ReadError> {
        let engine = self.engine.read();
        let (mut types, layers) =
            (engine.active.types_after(name, types_max)?, engine.layers.clone());
        drop(engine);
        for layer in layers.ascending() {
            types.extend(layer.types_after(name, types_max)?);
        }
        types.sort_unstable();
        types.dedup();
        types.truncate(types_max);
        Ok(types)
    }

    /// Counts the events of distinct types at some positions, without those of system streams. Reads no record.
    pub fn count_by_tallies(
        &self,
        types: &[String],
        positions: Range<u64>,
    ) -> Result<Tallied, ReadError> {
        let Some(hidden) = self.complete_survey().map(|survey| survey.positions_of_types(types))
        else {
            return Ok(Tallied { events: 0, rest: vec![positions] });
        };
        // After the survey, which lacks the events that were reclaimed before it.
        let layers = self.engine.read().layers.clone();
        let (sealed, reclaimed) =
            (&layers.files().layers, Ranges::of_reclaimed(layers.files(), types));
        let reclaimed = reclaimed.unwrap_or_else(|_unreadable| Ranges::of(positions.clone()));
        let mut seals = Vec::new();
        for layer in sealed {
            for seal in layer.run.tallied_seals()? {
                if positions.start <= seal.start
                    && seal.end <= positions.end
                    && !hidden.overlaps(seal)
                    && (!reclaimed.overlaps(seal) || is_whole(layer, seal)?)
                {
                    seals.push(seal.clone());
                }
            }
        }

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
}

/// Whether the record file of a seal lacks no event.
fn is_whole(layer: &SealedLayer, seal: &Range<u64>) -> Result<bool, ReadError> {
    let index = layer.records.partition_point(|file| file.positions.end < seal.end);
    let Some(file) = layer.records.get(index).filter(|file| file.positions.start <= seal.start)
    else {
        return Ok(false);
    };
    Ok(file.reader.events(&file.positions)? == file.positions.end - file.positions.start)
}
