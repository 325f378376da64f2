//! Converts events to the current schema version of their type, one step after the other. One event always gives one
//! event. All functions can take long, and must run through `offload`.

mod error;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use error::{Unconverted, UpcastError};
use reckon_api::snapshot_record::{ALL_TYPES, ReadRevisions, SnapshotRecord, of_all_types};
use reckon_api::{metadata_from_data, v1};
use reckon_base::limits;
use reckon_base::metrics::UpcastMetrics;
use reckon_engine::engine::links::{DATA_CHANGED_FIELD, LINK_STREAM_PREFIX};
use reckon_engine::engine::schemas::{SchemaVersion, Schemas};
use reckon_engine::engine::{Page, PageWork, RecordedEvent};
use reckon_engine::event::{
    DEFAULT_CONTENT_TYPE, EventDraft, hinted_version, is_json, with_metadata_version,
};
use reckon_engine::filter::{Input, Transform, TransformError};
use serde_json::value::RawValue;

use super::{Registry, Upcasts, compiled, revision};

/// The fields in which a derived event always differs from its source.
pub(super) const FIELDS_OF_COPY: [&str; 5] =
    ["stream_id", "version", "position", "epoch_us", "event_id"];

/// Upcasts events by one state of the schemas. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Upcaster {
    schemas: Schemas,
    registry: Registry,
    metrics: UpcastMetrics,
    accepts_unconverted: bool,
    /// The only types to convert, each with its last version. `None`: all types, to their current versions.
    targets: Option<Arc<BTreeMap<String, u32>>>,
}

/// An event for a reader that has requested upcasts.
#[derive(Debug)]
pub struct Converted {
    pub event: RecordedEvent,
    /// Why it does not have the current version: no further step exists, or the reader accepts unconverted events.
    pub error: Option<UpcastError>,
}

/// The work of the upcasts of one page.
#[derive(Debug, Default)]
struct Work {
    transforms: usize,
    /// The steps of all expressions.
    cost: PageWork,
}

impl Upcaster {
    pub const fn new(schemas: Schemas, registry: Registry, metrics: UpcastMetrics) -> Self {
        Self { schemas, registry, metrics, accepts_unconverted: false, targets: None }
    }

    /// Sets whether an event whose upcast fails is returned in its older version.
    #[must_use]
    pub const fn accept_unconverted(mut self, accept: bool) -> Self {
        self.accepts_unconverted = accept;
        self
    }

    pub const fn accepts_unconverted(&self) -> bool {
        self.accepts_unconverted
    }

    /// Converts only these types, each at most to this version.
    #[must_use]
    pub fn up_to(mut self, targets: BTreeMap<String, u32>) -> Self {
        self.targets = Some(Arc::new(targets));
        self
    }

    /// Upcasts a page like [`Self::upcast_first`]. Also returns where the next page begins: if events remain, at the
    /// `number` of the first one, which is its version or position.
    pub fn upcast_page(
        &self,
        page: &Page,
        number: impl FnOnce(&RecordedEvent) -> u64,
    ) -> Result<(Vec<Converted>, Option<u64>), Box<Unconverted>> {
        let events = self.upcast_first(&page.events)?;
        let next = page.events.get(events.len()).map(number).or(page.next);
        Ok((events, next))
    }

    /// Upcasts the first events, as many as fit into a page and at least one. The page ends before an event whose upcast
    /// fails, so a reader fails only when it has all earlier events.
    pub fn upcast_first(
        &self,
        events: &[RecordedEvent],
    ) -> Result<Vec<Converted>, Box<Unconverted>> {
        match self.upcast_until_failure(events) {
            (page, Some(failure)) if page.is_empty() => Err(Box::new(self.report(failure))),
            (page, _) => Ok(page),
        }
    }

    /// Like [`Self::upcast_first`], and also returns the failure before which the page ends. The caller must
    /// [report](Self::report) it.
    pub fn upcast_until_failure(
        &self,
        events: &[RecordedEvent],
    ) -> (Vec<Converted>, Option<Unconverted>) {
        let mut page = Vec::with_capacity(events.len());
        let mut bytes = 0;
        let mut work = Work::default();
        for stored in events {
            let converted = match self.upcast(stored, &mut work) {
                Ok(converted) => converted,
                Err(failure) if self.accepts_unconverted => {
                    let Unconverted { event, error } = self.report(*failure);
                    Converted { event, error: Some(error) }
                }
                Err(failure) => return (page, Some(*failure)),
            };
            bytes += converted.event.bytes();
            bytes += converted.error.as_ref().map_or(0, |error| error.to_string().len());
            page.push(converted);
            if bytes >= limits::UPCAST_PAGE_BYTES
                || work.transforms >= limits::UPCAST_PAGE_TRANSFORMS
                || work.cost.is_spent()
            {
                break;
            }
        }
        (page, None)
    }

    /// Counts and logs a failure that reaches a reader.
    pub fn report(&self, failure: Unconverted) -> Unconverted {
        if self.metrics.count_failure() {
            let Unconverted { event, error } = &failure;
            let event_type = event.event().event_type;
            tracing::warn!(event_type, position = event.position, %error, "an event cannot be upcast");
        }
        failure
    }

    /// The highest registered version of a type; 1 without a schema. Does not block.
    pub fn current_version(&self, event_type: &str) -> u32 {
        self.schemas.get(event_type).map_or(1, |schema| schema.current().max(1))
    }

    /// Whether a step lies between two versions of a type.
    pub fn has_step_between(&self, event_type: &str, lower: u32, higher: u32) -> bool {
        let upcasts = self.registry.upcasts(&self.schemas, event_type);
        upcasts.is_some_and(|upcasts| upcasts.has_step_between(lower, higher))
    }

    /// When the newest version above the first was registered. 0: there is none.
    pub fn registered_at_us(&self) -> u64 {
        revision::registered_at_us(&self.schemas, ALL_TYPES)
    }

    /// The types that have got a step after a time.
    pub fn types_with_steps_after(&self, time_us: u64) -> Vec<String> {
        let adds_step = |version: &SchemaVersion| {
            version.registered_at_us > time_us && compiled::has_steps(&version.definition)
        };
        let types = self.schemas.types();
        let changed = types.filter(|(_, schema)| schema.versions.values().any(adds_step));
        changed.map(|(name, _)| name.to_owned()).collect()
    }

    /// Returns an upcaster without the versions that were registered after a time.
    #[must_use]
    pub fn as_of(&self, time_us: u64) -> Self {
        Self { schemas: self.schemas.as_of(time_us), ..self.clone() }
    }

    /// Returns one revision for each different event type.
    pub fn revisions(&self, event_types: BTreeSet<&str>) -> Vec<v1::UpcastRevision> {
        let identify = |event_type: &str| {
            let revision = if event_type == ALL_TYPES {
                revision::of_all_types(&self.schemas)
            } else {
                let upcasts = self.registry.upcasts(&self.schemas, event_type);
                upcasts.map_or_default(|upcasts| upcasts.revision.clone())
            };
            let registered_at_us = revision::registered_at_us(&self.schemas, event_type);
            v1::UpcastRevision { event_type: event_type.to_owned(), revision, registered_at_us }
        };
        event_types.into_iter().map(identify).collect()
    }

    /// Returns the current revisions of the event types in a snapshot.
    pub fn revisions_for(&self, record: &SnapshotRecord) -> ReadRevisions {
        let revisions = self.revisions(record.folded_with().keys().map(String::as_str).collect());
        revisions.into_iter().map(|it| (it.event_type.clone(), it)).collect()
    }

    /// Returns the metadata for a snapshot of events that this upcaster has converted.
    pub fn snapshot_metadata(&self) -> String {
        let revisions = of_all_types(Some(revision::of_all_types(&self.schemas)));
        SnapshotRecord { revisions: Some(revisions), ..SnapshotRecord::default() }.encode()
    }

    fn upcast(
        &self,
        stored: &RecordedEvent,
        work: &mut Work,
    ) -> Result<Converted, Box<Unconverted>> {
        let Some((chain, target)) = self.chain(stored) else {
            return Ok(Converted { event: stored.clone(), error: None });
        };
        let converted = self.metrics.time(|| convert_metered(stored, &chain, target, work))?;
        if converted.event.event().schema_version > stored.event().schema_version {
            self.metrics.count_event();
        }
        Ok(converted)
    }

    /// The steps of the event's type, and the version to reach. `None`: the event needs no step.
    fn chain(&self, stored: &RecordedEvent) -> Option<(Arc<Upcasts>, u32)> {
        let event = stored.event();
        let mut target = self.schemas.get(event.event_type)?.current();
        if let Some(targets) = &self.targets {
            target = target.min(*targets.get(event.event_type)?);
        }
        if stored.is_erased() || event.schema_version >= target {
            return None;
        }
        Some((self.registry.upcasts(&self.schemas, event.event_type)?, target))
    }
}

/// Converts one event to the current version, as a read does.
pub fn convert(stored: &RecordedEvent, chain: &Upcasts) -> Result<Converted, Box<Unconverted>> {
    convert_metered(stored, chain, chain.current, &mut Work::default())
}

/// An event may stay below `target` only if no step lies ahead of it: otherwise it has another form than newer events.
fn convert_metered(
    stored: &RecordedEvent,
    chain: &Upcasts,
    target: u32,
    work: &mut Work,
) -> Result<Converted, Box<Unconverted>> {
    let fail = |event: &RecordedEvent, error| Box::new(Unconverted { event: event.clone(), error });
    let first_version = stored.event().schema_version;
    let mut converted = None;
    if chain.has_step_between(first_version, target) {
        if is_changed_by_link(stored) {
            return Err(fail(stored, UpcastError::ChangedByLink { from_version: first_version }));
        }
        let step = |version| {
            work.transforms += 1;
            chain.step(version)
        };
        converted = apply_steps(stored, target, &mut work.cost, step)
            .map_err(|error| fail(stored, error))?;
    }
    let event = converted.unwrap_or_else(|| stored.clone());
    let from_version = event.event().schema_version;
    let missing = UpcastError::MissingStep { from_version, current: chain.current };
    if chain.has_step_between(from_version, target) {
        return Err(fail(&event, missing));
    }
    Ok(Converted { event, error: (from_version < target).then_some(missing) })
}

/// Whether the data may no longer have the form of its version, because the transform of a link has changed it.
fn is_changed_by_link(event: &RecordedEvent) -> bool {
    event.stream_id().starts_with(LINK_STREAM_PREFIX)
        && serde_json::from_slice::<BTreeMap<String, &RawValue>>(event.event().metadata)
            .is_ok_and(|fields| fields.contains_key(DATA_CHANGED_FIELD))
}

/// Applies steps until the event has the version `current`, or `step` has none for its version. A step has the version
/// of its result. Adds the steps of their expressions to `cost`. `None`: the event is unchanged.
fn apply_steps<'t>(
    stored: &RecordedEvent,
    current: u32,
    cost: &mut PageWork,
    mut step: impl FnMut(u32) -> Option<(u32, &'t Transform)>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    if stored.is_erased() {
        return Ok(None);
    }
    let mut converted: Option<RecordedEvent> = None;
    let cost_before = cost.steps();
    let steps_max = limits::UPCAST_EVENT_STEPS_MAX;
    let view = stored.event();
    let mut from_version = view.schema_version;
    // Without a valid version in its metadata, the event has got the default.
    if from_version == 1
        && let Some(hinted) = hinted_version(view.metadata, view.metadata_content_type)
        && (2..=current).contains(&hinted)
    {
        return Err(UpcastError::UnclearVersion { hinted });
    }
    while from_version < current {
        let Some((to_version, transform)) = step(from_version) else { break };
        if cost.steps() - cost_before >= steps_max {
            return Err(UpcastError::Step {
                from_version,
                error: TransformError::TooCostly { steps_max },
            });
        }
        let next = apply_step(converted.as_ref().unwrap_or(stored), transform, to_version, cost);
        converted = Some(next.map_err(|error| UpcastError::Step { from_version, error })?);
        from_version = to_version;
    }
    Ok(converted)
}

fn apply_step(
    event: &RecordedEvent,
    step: &Transform,
    to_version: u32,
    cost: &mut PageWork,
) -> Result<RecordedEvent, TransformError> {
    if event.stream_id().starts_with(LINK_STREAM_PREFIX)
        && let Some(field) = FIELDS_OF_COPY.iter().find(|field| step.reads(field))
    {
        let why = format!("it reads event.{field}, and the copy of a link has another value there");
        return Err(TransformError::Failed(why));
    }
    let view = event.event();
    let input = Input::new(event, &view);
    let parts = step.apply_input(&input);
    cost.add_steps(input.steps());
    let parts = parts?;
    let mut draft = EventDraft::from(&view);
    draft.schema_version = to_version;
    if let Some(data) = &parts.data {
        draft.data = data;
        draft.data_content_type = json_content_type(view.data_content_type);
    }
    if let Some(metadata) = &parts.metadata {
        draft.metadata = metadata;
        draft.metadata_content_type = json_content_type(view.metadata_content_type);
    }
    // An application that takes the version from the metadata would convert the event again.
    let restated = with_metadata_version(draft.metadata, draft.metadata_content_type, to_version);
    if let Some(metadata) = &restated {
        draft.metadata = metadata;
        draft.metadata_content_type = json_content_type(view.metadata_content_type);
    }
    let has_data_in_metadata = view.metadata_content_type == metadata_from_data::CONTENT_TYPE
        || (event.key_id().is_some() && step.exposes_data(&parts));
    if has_data_in_metadata {
        draft.metadata_content_type = metadata_from_data::CONTENT_TYPE;
    }
    let (bytes, maximum) = (draft.encoded_len(), limits::EVENT_BYTES_MAX);
    if bytes > maximum {
        let what = format!("an event of {bytes} bytes, the maximum is {maximum}");
        return Err(TransformError::InvalidResult(what));
    }
    Ok(event.with_draft(&draft))
}

/// The content type of a transform's result. Parameters are dropped, because they may name another encoding than UTF-8.
fn json_content_type(stored: &str) -> &str {
    let essence = stored.split_once(';').map_or(stored, |(essence, _)| essence.trim_end());
    if is_json(essence) { essence } else { DEFAULT_CONTENT_TYPE }
}
