//! Counts events by type, and by the fields of their data.

use std::collections::{BTreeMap, HashMap};

use foldhash::quality::RandomState;
use reckon_base::limits;
use reckon_engine::event::EventView;

use super::error::Problem;
use super::{Aggregate, FIELD_BYTES, with_fields};

/// The counts over some events.
#[derive(Debug, Clone, Default)]
pub struct Statistics {
    /// The number of events of each type.
    pub types: Counts,
    /// The number of events that have each field.
    pub fields: Counts,
    /// The number of events whose data is not a JSON object.
    pub events_without_object: u64,
}

/// Counts by name, for a limited number of names.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    events: HashMap<Box<str>, u64, RandomState>,
    name_bytes: usize,
    is_truncated: bool,
}

impl Counts {
    fn add(&mut self, name: &str) {
        if let Some(count) = self.events.get_mut(name) {
            *count += 1;
            return;
        }
        let name_bytes = self.name_bytes + name.len();
        if self.events.len() >= limits::STATISTICS_NAMES_MAX
            || name_bytes > limits::STATISTICS_NAME_BYTES_MAX
        {
            self.is_truncated = true;
            return;
        }
        self.name_bytes = name_bytes;
        self.events.insert(name.into(), 1);
    }

    /// Whether there are more names than the limits allow. Only the names that occurred first are counted then.
    pub const fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// The counts in the byte order of the names.
    pub fn into_sorted(self) -> BTreeMap<String, u64> {
        self.events.into_iter().map(|(name, count)| (name.into(), count)).collect()
    }
}

impl Aggregate for Statistics {
    fn bytes(&self) -> usize {
        let bytes_of = |counts: &Counts| counts.name_bytes + counts.events.len() * FIELD_BYTES;
        bytes_of(&self.types) + bytes_of(&self.fields)
    }

    fn add_event(&mut self, event: &EventView<'_>) -> Result<(), Problem> {
        self.types.add(event.event_type);
        let counted = with_fields(event, |fields| {
            for field in &fields {
                self.fields.add(&field.name);
            }
            Ok(())
        });
        self.events_without_object += u64::from(counted.is_err());
        Ok(())
    }
}
