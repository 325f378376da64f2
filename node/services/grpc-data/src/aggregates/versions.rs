//! Refuses a fold or sum of stored events whose schema versions differ in a value that it uses.
//!
//! The aggregation notes the versions of each type. Only if a step lies between them, a second pass converts the older
//! events, and compares them with their stored form. Versions of different types are not comparable. So beside a type that
//! has passed a step, the events of other types are compared with their current form.
//!
//! The events in a snapshot count too. They are read only if a later event has a type with a step.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckon_api::snapshot_record::SnapshotRecord;
use reckon_data::aggregate::have_same_values;
use reckon_data::schemas::upcast::Upcaster;
use reckon_engine::engine::{Page, RecordedEvent, SnapshotInfo};
use reckon_engine::event::EventView;
use reckon_requests::wire;
use tonic::Status;

use super::run::Run;
use super::selection::{Events, Selection};

/// The schema versions of the aggregated events.
#[derive(Debug, Clone)]
pub(super) struct SeenVersions {
    upcaster: Upcaster,
    /// The lowest and the highest one of each type that has a version above the first.
    of_types: BTreeMap<String, (u32, u32)>,
}

/// What a fold knows about the forms in its snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SnapshotForms {
    Stored,
    /// The snapshot may be the result of upcasts, so the fold must not continue it with stored events.
    Unknown,
}

/// Compares events with their form in a higher version of their type.
#[derive(Debug)]
struct Comparison {
    upcaster: Upcaster,
    highest: BTreeMap<String, u32>,
    /// `None`: all fields count.
    field: Option<Arc<str>>,
}

impl SeenVersions {
    pub const fn new(upcaster: Upcaster) -> Self {
        Self { upcaster, of_types: BTreeMap::new() }
    }

    pub fn add(&mut self, event: &EventView<'_>) {
        let version = event.schema_version;
        if let Some((lowest, highest)) = self.of_types.get_mut(event.event_type) {
            *lowest = version.min(*lowest);
            *highest = version.max(*highest);
        } else if self.upcaster.current_version(event.event_type) > 1 {
            self.of_types.insert(event.event_type.to_owned(), (version, version));
        }
    }

    /// Blocks. Returns a seen type whose versions have different forms.
    fn find_type_with_step(&self) -> Option<String> {
        let has_step = |name: &&String| {
            self.upcaster.has_step_between(name, 1, self.upcaster.current_version(name))
        };
        self.of_types.keys().find(has_step).cloned()
    }

    /// Blocks. Whether an upcast at this time would have converted a seen event.
    fn had_step_at(&self, time_us: u64) -> bool {
        let earlier = self.upcaster.as_of(time_us);
        self.of_types.iter().any(|(name, (lowest, _))| {
            earlier.has_step_between(name, *lowest, earlier.current_version(name))
        })
    }

    fn may_be_mixed(&self) -> bool {
        let has_several_types = self.of_types.len() > 1;
        let mut versions = self.of_types.values();
        versions.any(|&(lowest, highest)| lowest < highest || (has_several_types && highest > 1))
    }

    /// Blocks. `None`: no step lies between the compared versions of any type.
    fn into_comparison(self, field: Option<Arc<str>>) -> Option<Comparison> {
        let newer_types: Vec<_> = self
            .of_types
            .iter()
            .filter(|(name, (_, higher))| self.upcaster.has_step_between(name, 1, *higher))
            .map(|(name, _)| name)
            .collect();
        let mut highest = BTreeMap::new();
        for (event_type, &(lower, mut higher)) in &self.of_types {
            if newer_types.iter().any(|newer| *newer != event_type) {
                higher = higher.max(self.upcaster.current_version(event_type));
            }
            if self.upcaster.has_step_between(event_type, lower, higher) {
                highest.insert(event_type.clone(), higher);
            }
        }
        let upcaster = self.upcaster.up_to(highest.clone());
        (!highest.is_empty()).then_some(Comparison { upcaster, highest, field })
    }
}

impl Run<'_> {
    /// Like [`Self::check_versions`], for a fold that has continued this snapshot.
    pub async fn check_versions_since_start(
        &self,
        selection: &Selection,
        snapshot: &SnapshotInfo,
        mut seen: SeenVersions,
    ) -> Result<SnapshotForms, Status> {
        let later = seen.clone();
        let Some(event_type) = self.look(move |_reader| later.find_type_with_step()).await? else {
            return Ok(SnapshotForms::Stored);
        };
        let whole = Selection { accept_incomplete: true, ..selection.without_snapshot() };
        let events = Arc::new(self.look(move |reader| whole.open(reader, None)).await??);
        if events.lacks_beginning() {
            return Err(wire::unknown_schema_versions(snapshot.entry.version, &event_type));
        }
        let mut next = events.first;
        while let Some(from) = next {
            self.pause_for_memory().await?;
            let events = Arc::clone(&events);
            let noted = self.look(move |reader| {
                let page = events.page(reader, from)?;
                page.events.iter().for_each(|recorded| seen.add(&recorded.event()));
                Ok::<_, Status>((seen, page.next))
            });
            (seen, next) = noted.await??;
        }
        if SnapshotRecord::decode(&snapshot.metadata).revisions.is_none() {
            let all = seen.clone();
            let saved_at_us = snapshot.entry.saved_at_us;
            if self.look(move |_reader| all.had_step_at(saved_at_us)).await? {
                return Ok(SnapshotForms::Unknown);
            }
        }
        self.check_versions(&events, seen, None).await?;
        Ok(SnapshotForms::Stored)
    }

    /// Checks the events of a finished aggregation that has read this field, or all fields.
    pub async fn check_versions(
        &self,
        events: &Arc<Events>,
        seen: SeenVersions,
        field: Option<Arc<str>>,
    ) -> Result<(), Status> {
        if !seen.may_be_mixed() {
            return Ok(());
        }
        let comparison = self.look(move |_reader| seen.into_comparison(field)).await?;
        let Some(comparison) = comparison.map(Arc::new) else { return Ok(()) };
        let mut next = events.first;
        while let Some(from) = next {
            self.pause_for_memory().await?;
            let events = Arc::clone(events);
            let comparison = Arc::clone(&comparison);
            let checked =
                self.look(move |reader| comparison.check(&events.page(reader, from)?, &events));
            next = checked.await??;
        }
        Ok(())
    }
}

impl Comparison {
    /// Blocks. Checks the first events of a page, and returns where the others begin.
    fn check(&self, page: &Page, events: &Events) -> Result<Option<u64>, Status> {
        let upcast = self.upcaster.upcast_page(page, |event| events.number(event));
        let (converted, next) = upcast.map_err(|_failure| self.refuse(&page.events[0]))?;
        for (stored, converted) in page.events.iter().zip(&converted) {
            if !have_same_values(self.field.as_deref(), &stored.event(), &converted.event.event()) {
                return Err(self.refuse(stored));
            }
        }
        Ok(next)
    }

    fn refuse(&self, older: &RecordedEvent) -> Status {
        wire::mixed_schema_versions(older, self.highest[older.event().event_type])
    }
}
