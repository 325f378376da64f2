//! Validates the events of appends.
//!
//! The caller's thread proves small events valid, within a small budget. All other events are validated on other
//! threads, in short turns, so that one costly append does not hold back the others until it ends.

use std::collections::VecDeque;
use std::sync::Arc;

use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_engine::engine::schemas::{Enforcement, Schemas};
use reckon_engine::event::{EventSpan, RecordView};
use tokio::time::Instant;

use super::compiled::Checks;
use super::meter::Budget;
use super::{Registry, Violation};

/// The validation of records, and its results so far.
#[derive(Debug, Default)]
pub struct Validation {
    /// The number of events whose type is enforced.
    pub events: usize,
    /// The number of violations under `warn`.
    pub warned: usize,
    /// The first violation under `reject` of each record, in the order of the records.
    pub rejected: Vec<Rejected>,
    waiting: VecDeque<Waiting>,
}

/// An event that must not be appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejected {
    /// The index of the record.
    pub record: usize,
    /// The index of the event in its record.
    pub event: usize,
    pub event_type: String,
    pub schema_version: u32,
    pub violation: Violation,
}

#[derive(Debug)]
struct Waiting {
    record: RecordView,
    span: EventSpan,
    record_index: usize,
    event_index: usize,
}

impl Validation {
    /// Does the cheap part of the work. Encrypted events are not validated.
    pub fn begin(registry: &Registry, schemas: &Schemas, records: &[RecordView]) -> Self {
        let mut validation = Self::default();
        let mut budget = Budget::new(limits::VALIDATION_INLINE_STEPS_MAX, limits::VALIDATION_TURN);
        // Consecutive events mostly have the same schema.
        let mut last = None;
        let mut checks: Option<Arc<Checks>> = None;
        for (record_index, record) in records.iter().enumerate() {
            for (event_index, span) in record.spans().enumerate() {
                let event = record.event(span);
                let Some(schema) = schemas.get(event.event_type) else { continue };
                if !schema.is_enforced() || event.key_id.is_some() {
                    continue;
                }
                validation.events += 1;
                let wanted = Some((event.event_type, event.schema_version));
                if last != wanted {
                    let version = schema.versions.get(&event.schema_version);
                    checks = version.and_then(|version| registry.cached_checks(version));
                    last = wanted;
                }
                if !checks.as_ref().is_some_and(|checks| checks.accepts(&event, &mut budget)) {
                    let record = record.clone();
                    validation.waiting.push_back(Waiting {
                        record,
                        span,
                        record_index,
                        event_index,
                    });
                }
            }
        }
        validation
    }

    pub fn is_finished(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Does the remaining work. If the caller gives up, it ends after the current turn.
    pub async fn finish(self, registry: &Registry, schemas: &Schemas, offload: &Offload) -> Self {
        let mut validation = self;
        while !validation.is_finished() {
            let schemas = schemas.clone();
            validation = registry
                .run(offload, move |registry| validation.take_turn(registry, &schemas))
                .await;
        }
        validation
    }

    fn take_turn(mut self, registry: &Registry, schemas: &Schemas) -> Self {
        let start = Instant::now();
        while let Some(Waiting { record, span, record_index, event_index }) =
            self.waiting.pop_front()
        {
            if self.rejected.last().is_some_and(|rejected| rejected.record == record_index) {
                continue;
            }
            let event = record.event(span);
            let Some(schema) = schemas.get(event.event_type) else { continue };
            match registry.validate(schema, record.stream_id(), &event) {
                Ok(()) => {}
                Err(violation) if schema.enforcement == Enforcement::Reject => {
                    self.rejected.push(Rejected {
                        record: record_index,
                        event: event_index,
                        event_type: event.event_type.to_owned(),
                        schema_version: event.schema_version,
                        violation,
                    });
                }
                Err(_accepted) => {
                    self.warned += 1;
                    registry.log_violation(&event);
                }
            }
            if start.elapsed() >= limits::VALIDATION_TURN {
                break;
            }
        }
        self
    }
}
