//! Converts events to the current schema version of their type, one step after the other. One event always gives one
//! event. All functions can take long, and must run through `offload`.

#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::sync::Arc;

use reckon_base::limits;
use reckon_base::metrics::UpcastMetrics;
use reckon_engine::engine::schemas::Schemas;
use reckon_engine::engine::{Page, RecordedEvent};
use reckon_engine::event::{DEFAULT_CONTENT_TYPE, EventDraft, is_json};
use reckon_engine::filter::{Input, Transform, TransformError};

use super::{Registry, Upcasts};

/// Upcasts events by one state of the schemas. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Upcaster {
    schemas: Schemas,
    registry: Registry,
    metrics: UpcastMetrics,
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

    /// Upcasts a page. If the events no longer fit into one, the next page begins at the `number` of the first remaining
    /// event: its version or position.
    pub fn upcast_page(&self, page: &Page, number: impl FnOnce(&RecordedEvent) -> u64) -> Page {
        let events = self.upcast_first(&page.events);
        let next = page.events.get(events.len()).map(number).or(page.next);
        Page { events, next }
    }

    /// Upcasts the first events, as many as fit into a page and at least one. An event whose upcast fails is returned
    /// unchanged.
    pub fn upcast_first(&self, events: &[RecordedEvent]) -> Vec<RecordedEvent> {
        let mut page = Vec::with_capacity(events.len());
        let (mut bytes, mut transforms, mut cost) = (0, 0, 0);
        for stored in events {
            let converted = self.chain(stored).and_then(|chain| {
                let result = upcast_metered(stored, chain.current, &mut cost, |version| {
                    transforms += 1;
                    chain.steps.get(&version).cloned()
                });
                self.observe(stored, result)
            });
            let event = converted.unwrap_or_else(|| stored.clone());
            bytes += event.bytes();
            page.push(event);
            if bytes >= limits::UPCAST_PAGE_BYTES
                || transforms >= limits::UPCAST_PAGE_TRANSFORMS
                || cost >= limits::UPCAST_PAGE_STEPS
            {
                break;
            }
        }
        page
    }

    /// The steps of the event's type. `None`: the event needs none.
    fn chain(&self, stored: &RecordedEvent) -> Option<Arc<Upcasts>> {
        let event = stored.event();
        if event.schema_version >= self.schemas.get(event.event_type)?.current() {
            return None;
        }
        self.registry.upcasts(&self.schemas, event.event_type)
    }

    /// Counts the result of an upcast, and returns the converted event.
    fn observe(
        &self,
        stored: &RecordedEvent,
        result: Result<Option<RecordedEvent>, UpcastError>,
    ) -> Option<RecordedEvent> {
        match result {
            Ok(converted) => converted.inspect(|_| self.metrics.count_event()),
            Err(error) => {
                if self.metrics.count_failure() {
                    let (event_type, position) = (stored.event().event_type, stored.position);
                    tracing::warn!(event_type, position, %error, "an event is returned without its upcast");
                }
                None
            }
        }
    }
}

/// Applies steps until the event has the version `current`, or `step` has none for its version. `None`: the event is
/// unchanged.
pub fn upcast_event<S: Borrow<Transform>>(
    stored: &RecordedEvent,
    current: u32,
    step: impl FnMut(u32) -> Option<S>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    upcast_metered(stored, current, &mut 0, step)
}

/// Like [`upcast_event`], and adds the steps of its expressions to `cost`.
fn upcast_metered<S: Borrow<Transform>>(
    stored: &RecordedEvent,
    current: u32,
    cost: &mut u64,
    mut step: impl FnMut(u32) -> Option<S>,
) -> Result<Option<RecordedEvent>, UpcastError> {
    if stored.is_erased() {
        return Ok(None);
    }
    let mut converted: Option<RecordedEvent> = None;
    let (cost_before, steps_max) = (*cost, limits::UPCAST_EVENT_STEPS_MAX);
    for from_version in stored.event().schema_version..current {
        let Some(transform) = step(from_version) else { break };
        if *cost - cost_before >= steps_max {
            return Err(UpcastError {
                from_version,
                error: TransformError::TooCostly { steps_max },
            });
        }
        let next = apply_step(converted.as_ref().unwrap_or(stored), transform.borrow(), cost);
        converted = Some(next.map_err(|error| UpcastError { from_version, error })?);
    }
    Ok(converted)
}

fn apply_step(
    event: &RecordedEvent,
    step: &Transform,
    cost: &mut u64,
) -> Result<RecordedEvent, TransformError> {
    let view = event.event();
    let input = Input::new(event, &view);
    let parts = step.apply_input(&input);
    *cost += input.steps();
    let parts = parts?;
    let mut draft = EventDraft::from(&view);
    draft.schema_version += 1;
    if let Some(data) = &parts.data {
        draft.data = data;
        draft.data_content_type = json_content_type(view.data_content_type);
    }
    if let Some(metadata) = &parts.metadata {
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
