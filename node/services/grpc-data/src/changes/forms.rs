//! Keeps a copy from getting events in a new form beside rows that have an older one.
//!
//! A checkpoint names the schemas of its copy by a time. If steps were registered later, the events that the reader has
//! got are converted by both states of the schemas, and compared.

use std::sync::Arc;

use reckon_api::v1::ReaderCheckpoint;
use reckon_data::aggregate::have_same_values;
use reckon_data::schemas::upcast::Upcaster;
use reckon_delivery::source::Source;
use reckon_engine::engine::{
    AllRead, HasKey, PageWork, Query, QueryItem, RecordedEvent, Select, SelectError, StateReader,
};
use reckon_engine::filter::selector::Selector;
use reckon_requests::wire;
use tonic::Status;

use crate::gaps::{Coverage, EVERYWHERE, Gaps, Scope};
use crate::subscriptions::start_of;

/// The comparison of one copy with one state of the schemas. Its methods may read files.
#[derive(Debug)]
pub struct FormCheck {
    earlier: Upcaster,
    pub current: Upcaster,
    select: Arc<OfTypes>,
    /// The first and the last position that remain.
    remaining: Option<(u64, u64)>,
}

/// Selects the events of a subscription that have one of some types.
#[derive(Debug)]
struct OfTypes {
    selector: Arc<Selector>,
    types: Query,
}

/// Whether the copy is known to have the forms of these upcasts.
pub fn are_current(checkpoint: &ReaderCheckpoint, upcaster: &Upcaster) -> bool {
    checkpoint.upcast() && checkpoint.schemas_until_us >= upcaster.registered_at_us()
}

/// Records that the copy has the forms of these upcasts.
pub fn confirm(checkpoint: &mut ReaderCheckpoint, upcaster: &Upcaster) {
    checkpoint.upcast = Some(true);
    checkpoint.schemas_until_us = upcaster.registered_at_us();
}

impl FormCheck {
    /// Refuses a copy that keeps removed events of a type with a new step, because these cannot be compared.
    pub fn begin(
        reader: &StateReader,
        selector: Arc<Selector>,
        current: Upcaster,
        checkpoint: &ReaderCheckpoint,
        keeps_removed: bool,
    ) -> Result<Self, Status> {
        let types = current.types_with_steps_after(checkpoint.schemas_until_us);
        let is_needed = !types.is_empty() && !current.accepts_unconverted();
        let earlier = current.as_of(checkpoint.schemas_until_us).accept_unconverted(true);
        let types = Query { items: vec![QueryItem { types, tags: Vec::new() }] };
        let select = Arc::new(OfTypes { selector: Arc::clone(&selector), types });
        let Some(last) = checkpoint.last_change.filter(|_| is_needed).map(|it| it.position) else {
            return Ok(Self { earlier, current, select, remaining: None });
        };
        let start = start_of(&checkpoint.start_from.unwrap_or_default());
        let first = Source::new(selector, start).begin(reader).map_err(wire::read_failed)?;
        if keeps_removed {
            let gaps = Gaps::new(Scope::of(Arc::clone(&select) as _, first..=last, 0));
            let gap = gaps.check(reader, EVERYWHERE, Coverage::Unread);
            if !gap.map_err(wire::read_failed)?.is_empty() {
                return Err(wire::copy_keeps_older_forms());
            }
        }
        Ok(Self { earlier, current, select, remaining: Some((first, last)) })
    }

    /// Compares a page of events. Returns whether that was the last one.
    pub fn advance(&mut self, reader: &StateReader) -> Result<bool, Status> {
        let Some((from, last)) = self.remaining else { return Ok(true) };
        let select = Some(self.select.as_ref() as &dyn Select);
        let read = AllRead { from, last, include_system: true, select, ..AllRead::default() };
        let page = reader.read_all(&read).map_err(wire::read_failed)?;
        let (received, _) = self.earlier.upcast_until_failure(&page.events);
        let converted = self.current.upcast_first(&page.events);
        let converted = converted.map_err(|failure| wire::upcast_failed(&failure))?;
        for (received, converted) in received.iter().zip(&converted) {
            if !have_same_values(None, &received.event.event(), &converted.event.event()) {
                return Err(wire::copy_has_older_form(&received.event));
            }
        }
        let uncompared = page.events.get(received.len().min(converted.len()));
        let next = uncompared.map(|event| event.position).or(page.next);
        self.remaining = next.map(|next| (next, last));
        Ok(next.is_none())
    }
}

impl Select for OfTypes {
    fn candidates(&self) -> Option<&[QueryItem]> {
        self.types.candidates()
    }

    fn rules_out_stream(&self, stream_id: &str) -> bool {
        self.selector.rules_out_stream(stream_id)
    }

    fn selects_by_keys(&self, stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        let has_type = self.types.selects_by_keys(stream_id, has_key);
        match (has_type, self.selector.selects_by_keys(stream_id, has_key)) {
            (Some(false), _) | (_, Some(false)) => Some(false),
            (has_type, is_selected) => has_type.and(is_selected),
        }
    }

    fn evaluate(&self, event: &RecordedEvent, work: &mut PageWork) -> Result<bool, SelectError> {
        Ok(self.types.evaluate(event, work)? && self.selector.evaluate(event, work)?)
    }
}
