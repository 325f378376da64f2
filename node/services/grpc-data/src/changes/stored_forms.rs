//! Keeps a copy with the stored forms of events from getting converted ones beside them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_data::schemas::upcast::Upcaster;
use reckon_delivery::source::Source;
use reckon_engine::engine::{AllRead, QueryItem, RecordedEvent, Select, SelectError, StateReader};
use reckon_engine::filter::selector::Selector;
use reckon_requests::wire;
use tonic::Status;

use crate::subscriptions::start_of;

/// Selects the events of a subscription that an upcast would change.
#[derive(Debug)]
struct Outdated<'a> {
    selector: &'a Selector,
    upcaster: &'a Upcaster,
    /// One item with all types that have a step.
    types: [QueryItem; 1],
}

/// Refuses the first call with upcasts of a reader that has got such an event. May read files.
pub fn check(
    reader: &StateReader,
    selector: &Arc<Selector>,
    upcaster: &Upcaster,
    checkpoint: &v1::ReaderCheckpoint,
) -> Result<(), Status> {
    let Some(last) = checkpoint.last_change.filter(|_| !upcaster.accepts_unconverted()) else {
        return Ok(());
    };
    let schemas = reader.schemas();
    let types = schemas.types().map(|(name, _)| name.to_owned());
    let types: Vec<_> = types.filter(|name| needs_step(upcaster, name, 1)).collect();
    if types.is_empty() {
        return Ok(());
    }
    let outdated = Outdated { selector, upcaster, types: [QueryItem { types, tags: Vec::new() }] };
    let start = start_of(&checkpoint.start_from.unwrap_or_default());
    let first = Source::new(Arc::clone(selector), start).begin(reader);
    let mut next = Some(first.map_err(wire::read_failed)?);
    while let Some(from) = next {
        let read = AllRead {
            from,
            last: last.position,
            include_system: true,
            select: Some(&outdated),
            events_max: 1,
            ..AllRead::default()
        };
        let page = reader.read_all(&read).map_err(wire::read_failed)?;
        if let Some(event) = page.events.first() {
            return Err(wire::copy_has_stored_forms(event));
        }
        next = page.next;
    }
    Ok(())
}

impl Select for Outdated<'_> {
    fn candidates(&self) -> Option<&[QueryItem]> {
        Some(&self.types)
    }

    fn rules_out_stream(&self, stream_id: &str) -> bool {
        self.selector.rules_out_stream(stream_id)
    }

    fn selects(&self, recorded: &RecordedEvent) -> Result<bool, SelectError> {
        let event = recorded.event();
        let is_outdated = needs_step(self.upcaster, event.event_type, event.schema_version);
        Ok(is_outdated && !recorded.is_erased() && self.selector.selects(recorded)?)
    }
}

fn needs_step(upcaster: &Upcaster, event_type: &str, version: u32) -> bool {
    upcaster.has_step_between(event_type, version, upcaster.current_version(event_type))
}
