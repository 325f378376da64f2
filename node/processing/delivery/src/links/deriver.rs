//! Reads the source of a link page by page, and derives events from it. Reads files and evaluates expressions: do not
//! call it on a thread that drives requests.

use std::fmt;
use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::engine::links::{LinkAdvance, LinkRun, LinkTally, link_stream};
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader};
use reckon_engine::event::{
    DEFAULT_CONTENT_TYPE, EventDraft, RecordView, encode_record, hinted_version, is_json,
    metadata_version, plain_json,
};
use reckon_engine::filter::{Input, Transformed};
use uuid::Uuid;

use super::definition::Definition;
use super::metadata::{SourceEvent, with_origin};
use crate::source::{Source, Start};

/// Collects the next advance of a link.
#[derive(Debug)]
pub(super) struct Deriver {
    name: String,
    run: LinkRun,
    definition: Arc<Definition>,
    source: Source,
    /// The positions from `from` to before `next` are read, but not taken yet.
    from: u64,
    next: u64,
    tally: LinkTally,
    records: Vec<RecordView>,
    /// The steps of expressions for the current page.
    steps: u64,
}

/// A source event, and the parts in which its derived event differs.
struct Derived<'a> {
    source: &'a RecordedEvent,
    /// A copy of the source event with the derived id.
    original: EventDraft<'a>,
    changes: Transformed,
    metadata: Vec<u8>,
}

impl Deriver {
    /// Begins at the checkpoint `from`.
    pub fn new(name: String, run: LinkRun, definition: Arc<Definition>, from: u64) -> Self {
        let source = Source::new(Arc::clone(&definition.source), Start::Position(from));
        let (tally, records) = (LinkTally::default(), Vec::new());
        Self { name, run, definition, source, from, next: from, tally, records, steps: 0 }
    }

    /// Processes the next page. Returns whether it has reached the end of the source. After an error, the deriver must
    /// not be used again.
    pub fn read_page(&mut self, reader: &StateReader) -> Result<bool, ReadError> {
        let page =
            self.source.page(reader, limits::READ_PAGE_EVENTS_MAX, limits::LINK_BATCH_BYTES)?;
        self.next = self.source.next_position();
        let mut caught_up = page.caught_up;
        let mut batch = Vec::with_capacity(page.events.len());
        let mut batch_bytes = 0;
        self.steps = 0;
        for event in &page.events {
            // A transform can make events much larger, and can take long.
            if batch_bytes >= limits::LINK_BATCH_BYTES || self.steps >= limits::LINK_BATCH_STEPS {
                self.next = event.position;
                self.source =
                    Source::new(Arc::clone(&self.definition.source), Start::Position(self.next));
                caught_up = false;
                break;
            }
            self.tally.processed += 1;
            self.tally.last_position = event.position;
            self.tally.last_epoch_us = event.epoch_us;
            if let Some((derived, bytes)) = self.derive(event) {
                batch_bytes += bytes;
                batch.push(derived);
            }
        }
        self.encode(reader, &batch)?;
        Ok(caught_up)
    }

    /// Whether the next advance has derived events.
    pub const fn has_events(&self) -> bool {
        !self.records.is_empty()
    }

    /// Whether the next advance is worth a log entry.
    pub const fn has_progress(&self) -> bool {
        self.tally.processed > 0 || self.next - self.from >= limits::LINK_UNWRITTEN_POSITIONS_MAX
    }

    /// Returns everything that was processed since the last call.
    pub fn take_advance(&mut self) -> LinkAdvance {
        LinkAdvance {
            name: self.name.clone(),
            run: self.run,
            from: std::mem::replace(&mut self.from, self.next),
            next: self.next,
            tally: std::mem::take(&mut self.tally),
            records: std::mem::take(&mut self.records),
        }
    }

    /// The derived event and its size in bytes; `None` if the event is skipped.
    fn derive<'a>(&mut self, event: &'a RecordedEvent) -> Option<(Derived<'a>, usize)> {
        if event.is_erased() {
            return None;
        }
        let view = event.event();
        let input = Input::new(event, &view);
        let changes = self.evaluate(event, &input);
        self.steps += input.steps();
        let transform = self.definition.transform.as_ref();
        let may_copy_version = transform.is_some_and(|transform| transform.reads("metadata"));
        let derived = Derived::new(self.run.creation, event, changes?, may_copy_version);
        let (bytes, maximum) = (derived.draft().encoded_len(), limits::LINK_EVENT_BYTES_MAX);
        if bytes > maximum {
            let why = format_args!("the derived event has {bytes} bytes, the maximum is {maximum}");
            count_failure(&mut self.tally, event, why);
            return None;
        }
        Some((derived, bytes))
    }

    /// The result of the transform; `None` if the event is skipped.
    fn evaluate(&mut self, event: &RecordedEvent, input: &Input<'_>) -> Option<Transformed> {
        match self.definition.filter.as_ref().map(|filter| filter.check_input(input)) {
            None | Some(Ok(true)) => {}
            Some(Ok(false)) => return None,
            Some(Err(error)) => {
                count_failure(&mut self.tally, event, format_args!("the filter {error}"));
                return None;
            }
        }
        let Some(transform) = &self.definition.transform else {
            return Some(Transformed::default());
        };
        let changes = transform.apply_input(input).inspect_err(|error| {
            count_failure(&mut self.tally, event, format_args!("the transform {error}"));
        });
        Some(changes.unwrap_or_default())
    }

    /// Encodes derived events as records, each encrypted with the key of its source events.
    fn encode(&mut self, reader: &StateReader, batch: &[Derived<'_>]) -> Result<(), ReadError> {
        let stream_id = link_stream(&self.name);
        let by_key = batch.chunk_by(|one, next| one.source.key_id() == next.source.key_id());
        for events in by_key.flat_map(|events| events.chunks(limits::LINK_RECORD_EVENTS_MAX)) {
            let drafts: Vec<_> = events.iter().map(Derived::draft).collect();
            let record = encode_record(&stream_id, &drafts)
                .expect("the record has a stream, an event and a bounded size");
            self.records.extend(match events[0].source.key_id() {
                None => Some(record),
                // The events are skipped if their key was erased after they were read.
                Some(key_id) => reader.data_key(key_id)?.map(|key| key.encrypt_record(&record)),
            });
        }
        Ok(())
    }
}

impl<'a> Derived<'a> {
    fn new(
        creation: Uuid,
        source: &'a RecordedEvent,
        mut changes: Transformed,
        may_copy_version: bool,
    ) -> Self {
        let view = source.event();
        let drops_hint = changes.metadata.is_some()
            && hinted_version(view.metadata, view.metadata_content_type)
                > Some(view.schema_version);
        // A version that the transform has only copied from the source says nothing about the new data.
        let is_copied = |version| {
            let in_metadata = || metadata_version(view.metadata, view.metadata_content_type);
            (drops_hint && version == view.schema_version)
                || (may_copy_version && Some(version) == in_metadata())
        };
        let stated =
            changes.metadata.as_ref().and_then(|it| metadata_version(it, DEFAULT_CONTENT_TYPE));
        let stated = stated.filter(|&version| !is_copied(version));
        let is_changed = |data: &Vec<u8>| !is_same_json(data, &plain_json(view.data));
        // Versions belong to a type.
        let is_retyped = changes.event_type.as_ref().is_some_and(|new| new != view.event_type);
        let origin = SourceEvent {
            is_data_changed: stated.is_none()
                && (is_retyped || drops_hint || changes.data.as_ref().is_some_and(is_changed)),
            event_id: view.event_id,
            stream_id: source.stream_id(),
            version: source.version,
            position: source.position,
        };
        let metadata = match changes.metadata.take() {
            Some(metadata) => with_origin(&metadata, DEFAULT_CONTENT_TYPE, &origin),
            None => with_origin(view.metadata, view.metadata_content_type, &origin),
        };
        let mut original = EventDraft::from(&view);
        original.schema_version = stated.unwrap_or(view.schema_version);
        original.event_id = Uuid::new_v5(&creation, view.event_id.as_bytes());
        Self { source, original, changes, metadata }
    }

    fn draft(&self) -> EventDraft<'_> {
        let mut draft: EventDraft<'_> = self.original.clone();
        draft.metadata = &self.metadata;
        draft.metadata_content_type = DEFAULT_CONTENT_TYPE;
        if let Some(data) = &self.changes.data {
            draft.data = data;
            if draft.data_content_type != DEFAULT_CONTENT_TYPE && !is_json(draft.data_content_type)
            {
                draft.data_content_type = DEFAULT_CONTENT_TYPE;
            }
        }
        if let Some(event_type) = &self.changes.event_type {
            draft.event_type = event_type;
        }
        if let Some(tags) = &self.changes.tags {
            draft.set_tags(tags.iter().map(String::as_str));
        }
        draft
    }
}

/// Whether two texts differ at most in white space and in the order of keys.
fn is_same_json(one: &[u8], other: &[u8]) -> bool {
    let length = |json: &[u8]| json.iter().filter(|byte| !byte.is_ascii_whitespace()).count();
    let value = |json: &[u8]| serde_json::from_slice::<serde_json::Value>(json).ok();
    length(one) == length(other) && value(one).is_some_and(|one| Some(one) == value(other))
}

fn count_failure(tally: &mut LinkTally, event: &RecordedEvent, why: fmt::Arguments<'_>) {
    let error = format!("event at position {}: {why}", event.position);
    tally.failed += 1;
    tally.last_error = error.chars().take(limits::LINK_ERROR_CHARS_MAX).collect();
}
