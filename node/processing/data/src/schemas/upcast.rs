//! Converts events to the current schema version of their type, one step after the other. One event always gives one
//! event. All functions can take long, and must run through `offload`.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckon_api::snapshot_record::{ALL_TYPES, SnapshotRecord, of_all_types};
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::UpcastMetrics;
use reckon_engine::engine::links::{DATA_CHANGED_FIELD, LINK_STREAM_PREFIX};
use reckon_engine::engine::schemas::Schemas;
use reckon_engine::engine::{Page, RecordedEvent};
use reckon_engine::event::{
    DEFAULT_CONTENT_TYPE, EventDraft, hinted_version, is_json, with_metadata_version,
};
use reckon_engine::filter::{Input, Transform, TransformError};
use serde_json::value::RawValue;

use super::{Registry, Upcasts, revision};

const CHANGED_BY_LINK: &str = "the transform of the link has changed the data or the type, or the version of its \
                               source is unclear, and it has not set schema_version in the metadata";

/// The fields in which a derived event always differs from its source.
pub(super) const FIELDS_OF_COPY: [&str; 5] =
    ["stream_id", "version", "position", "epoch_us", "event_id"];

/// Upcasts events by one state of the schemas. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Upcaster {
    schemas: Schemas,
    registry: Registry,
    metrics: UpcastMetrics,
}

/// An event for a reader that has requested upcasts.
#[derive(Debug)]
pub struct Converted {
    pub event: RecordedEvent,
    /// Why it does not have the current version. Contains no value of the event.
    pub error: Option<String>,
}

/// Why an event cannot be upcast. Contains no value of the event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the upcast from version {from_version} {error}")]
pub struct UpcastError {
    pub from_version: u32,
    pub error: TransformError,
}

impl Upcaster {
    pub const fn new(schemas: Schemas, registry: Registry, metrics: UpcastMetrics) -> Self {
        Self { schemas, registry, metrics }
    }

    /// Upcasts a page. Also returns where the next page begins: if the events no longer fit into one, at the `number` of
    /// the first remaining event, which is its version or position.
    pub fn upcast_page(
        &self,
        page: &Page,
        number: impl FnOnce(&RecordedEvent) -> u64,
    ) -> (Vec<Converted>, Option<u64>) {
        let events = self.upcast_first(&page.events);
        let next = page.events.get(events.len()).map(number).or(page.next);
        (events, next)
    }

    /// Upcasts the first events, as many as fit into a page and at least one. An event whose upcast fails is returned
    /// unchanged.
    pub fn upcast_first(&self, events: &[RecordedEvent]) -> Vec<Converted> {
        let mut page = Vec::with_capacity(events.len());
        let (mut bytes, mut transforms, mut cost) = (0, 0, 0);
        for stored in events {
            let converted = match self.chain(stored) {
                None => Converted { event: stored.clone(), error: None },
                Some(_) if is_changed_by_link(stored) => {
                    Converted { event: stored.clone(), error: Some(CHANGED_BY_LINK.to_owned()) }
                }
                Some(chain) => {
                    let step = |version| {
                        transforms += 1;
                        chain.step(version)
                    };
                    let result = self
                        .metrics
                        .time(|| upcast_metered(stored, chain.current, &mut cost, step));
                    self.observe(stored, chain.current, result)
                }
            };
            bytes += converted.event.bytes() + converted.error.as_ref().map_or(0, String::len);
            page.push(converted);
            if bytes >= limits::UPCAST_PAGE_BYTES
                || transforms >= limits::UPCAST_PAGE_TRANSFORMS
                || cost >= limits::UPCAST_PAGE_STEPS
            {
                break;
            }
        }
        page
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
            v1::UpcastRevision { event_type: event_type.to_owned(), revision }
        };
        event_types.into_iter().map(identify).collect()
    }

    /// Returns the current revisions of the event types in a snapshot.
    pub fn revisions_for(&self, record: &SnapshotRecord) -> BTreeMap<String, String> {
        let revisions = self.revisions(record.folded_with().keys().map(String::as_str).collect());
        revisions.into_iter().map(|it| (it.event_type, it.revision)).collect()
    }

    /// Returns the metadata for a snapshot of events that this upcaster has converted.
    pub fn snapshot_metadata(&self) -> String {
        let revisions = of_all_types(Some(revision::of_all_types(&self.schemas)));
        SnapshotRecord { revisions: Some(revisions), ..SnapshotRecord::default() }.encode()
    }

    /// The steps of the event's type. `None`: the event needs none.
    fn chain(&self, stored: &RecordedEvent) -> Option<Arc<Upcasts>> {
        let event = stored.event();
        if stored.is_erased()
            || event.schema_version >= self.schemas.get(event.event_type)?.current()
        {
            return None;
        }
        self.registry.upcasts(&self.schemas, event.event_type)
    }

    /// Counts the result of an upcast, and returns the event for the reader.
    fn observe(
        &self,
        stored: &RecordedEvent,
        current: u32,
        result: Result<Option<RecordedEvent>, UpcastError>,
    ) -> Converted {
        match result {
            Ok(converted) => {
                let converted = converted.inspect(|_| self.metrics.count_event());
                let event = converted.unwrap_or_else(|| stored.clone());
                Converted { error: missing_step(&event, current), event }
            }
            Err(error) => {
                if self.metrics.count_failure() {
                    let (event_type, position) = (stored.event().event_type, stored.position);
                    tracing::warn!(event_type, position, %error, "an event is returned without its upcast");
                }
                Converted { event: stored.clone(), error: Some(error.to_string()) }
            }
        }
    }
}

/// Names the missing step if a successful upcast has ended below the current version.
pub fn missing_step(converted: &RecordedEvent, current: u32) -> Option<String> {
    let version = converted.event().schema_version;
    (version < current).then(|| {
        format!("no upcast from version {version} is registered; the current version is {current}")
    })
}

/// Whether the data may no longer have the form of its version, because the transform of a link has changed it.
fn is_changed_by_link(event: &RecordedEvent) -> bool {
    event.stream_id().starts_with(LINK_STREAM_PREFIX)
        && serde_json::from_slice::<BTreeMap<String, &RawValue>>(event.event().metadata)
            .is_ok_and(|fields| fields.contains_key(DATA_CHANGED_FIELD))
}

/// Applies steps until the event has the version `current`, or `step` has none for its version. A step has the version
/// of its result. `None`: the event is unchanged.
pub fn upcast_event<'t>(
    stored: &RecordedEvent,
    current: u32,
    step: impl FnMut(u32) -> Option<(u32, &'t Transform)>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    upcast_metered(stored, current, &mut 0, step)
}

/// Like [`upcast_event`], and adds the steps of its expressions to `cost`.
fn upcast_metered<'t>(
    stored: &RecordedEvent,
    current: u32,
    cost: &mut u64,
    mut step: impl FnMut(u32) -> Option<(u32, &'t Transform)>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    if stored.is_erased() {
        return Ok(None);
    }
    let mut converted: Option<RecordedEvent> = None;
    let (cost_before, steps_max) = (*cost, limits::UPCAST_EVENT_STEPS_MAX);
    let view = stored.event();
    let mut from_version = view.schema_version;
    // Without a valid version in its metadata, the event has got the default.
    if from_version == 1
        && let Some(hinted) = hinted_version(view.metadata, view.metadata_content_type)
        && (2..=current).contains(&hinted)
    {
        let why = format!("the version in the metadata is no whole number, and may mean {hinted}");
        return Err(UpcastError { from_version, error: TransformError::Failed(why) });
    }
    while from_version < current {
        let Some((to_version, transform)) = step(from_version) else { break };
        if *cost - cost_before >= steps_max {
            return Err(UpcastError {
                from_version,
                error: TransformError::TooCostly { steps_max },
            });
        }
        let next = apply_step(converted.as_ref().unwrap_or(stored), transform, to_version, cost);
        converted = Some(next.map_err(|error| UpcastError { from_version, error })?);
        from_version = to_version;
    }
    Ok(converted)
}

fn apply_step(
    event: &RecordedEvent,
    step: &Transform,
    to_version: u32,
    cost: &mut u64,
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
    *cost += input.steps();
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
