//! Reads the source of a link page by page, and derives events from it. Reads files and evaluates expressions: do not
//! call it on a thread that drives requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::engine::links::{LinkAdvance, LinkRun, LinkTally, link_stream};
use reckon_engine::engine::{PageWork, ReadError, RecordedEvent, StateReader};
use reckon_engine::event::{
    DEFAULT_CONTENT_TYPE, EventDraft, RecordView, encode_record, hinted_version, is_json,
    metadata_version, plain_json,
};
use reckon_engine::filter::{Input, Transformed};
use uuid::Uuid;

use super::definition::Definition;
use super::failure::FailedEvent;
use super::metadata::{SourceEvent, with_origin};
use crate::source::{Source, Start};

const ID_IN_USE: &str =
    "the id of its derived event is in use, because a removed source event had the same id";

const EXPOSES_DATA: &str = "the transform copies encrypted data into metadata, type or tags, which no erasure covers; \
    keep such values in data, or set accept_uncovered";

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
    /// The derived ids of the last page. Its advance may not be applied yet.
    last_ids: BTreeSet<Uuid>,
}

/// Why a page has ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PageEnd {
    Full,
    CaughtUp,
    /// The next advance ends before this event.
    Failed(FailedEvent),
}

/// The derived event, `None` if the link leaves the source event out, or the cause of a failure.
type Derivation<'a> = Result<Option<Derived<'a>>, String>;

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
        Self {
            name,
            run,
            definition,
            source,
            from,
            next: from,
            tally: LinkTally::default(),
            records: Vec::new(),
            last_ids: BTreeSet::new(),
        }
    }

    /// Processes the next page of at most `events_max` events. After an error, the deriver must not be used again.
    pub fn read_page(
        &mut self,
        reader: &StateReader,
        events_max: usize,
    ) -> Result<PageEnd, ReadError> {
        let page = self.source.page(reader, events_max, limits::LINK_BATCH_BYTES)?;
        self.next = self.source.next_position();
        let mut end = if page.caught_up { PageEnd::CaughtUp } else { PageEnd::Full };
        let mut derivations = self.derive_batch(&page.events);
        self.fail_used_ids(reader, &mut derivations)?;
        if let Some(event) = page.events.get(derivations.len()) {
            self.continue_at(event.position);
            end = PageEnd::Full;
        }
        let mut batch = Vec::with_capacity(derivations.len());
        for (event, derivation) in page.events.iter().zip(derivations) {
            match derivation {
                Ok(derived) => {
                    self.tally.processed += 1;
                    self.tally.last_position = event.position;
                    self.tally.last_epoch_us = event.epoch_us;
                    batch.extend(derived);
                }
                Err(cause) if self.definition.skip_failed => {
                    FailedEvent::new(event, &cause).count_skipped(&mut self.tally);
                }
                Err(cause) => {
                    self.continue_at(event.position);
                    end = PageEnd::Failed(FailedEvent::new(event, &cause));
                    break;
                }
            }
        }
        self.encode(reader, &batch)?;
        Ok(end)
    }

    /// Whether the next advance has derived events.
    pub const fn has_events(&self) -> bool {
        !self.records.is_empty()
    }

    /// Whether the next advance moves the checkpoint.
    pub const fn has_moved(&self) -> bool {
        self.next > self.from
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

    fn continue_at(&mut self, position: u64) {
        self.next = position;
        self.source = Source::new(Arc::clone(&self.definition.source), Start::Position(position));
    }

    /// The results for the first events, as far as they fit one batch.
    fn derive_batch<'a>(&self, events: &'a [RecordedEvent]) -> Vec<Derivation<'a>> {
        let mut derivations = Vec::with_capacity(events.len());
        let mut bytes = 0;
        let mut work = PageWork::default();
        for event in events {
            let view = event.event();
            let input = Input::new(event, &view);
            let derivation = self.derive(event, &input, &mut bytes);
            work.add_steps(input.steps());
            let has_failed = derivation.is_err() && !self.definition.skip_failed;
            derivations.push(derivation);
            // A transform can make events much larger, and can take long.
            if has_failed || bytes >= limits::LINK_BATCH_BYTES || work.is_spent() {
                break;
            }
        }
        derivations
    }

    /// Derives one event, and adds its size to `batch_bytes`.
    fn derive<'a>(
        &self,
        event: &'a RecordedEvent,
        input: &Input<'_>,
        batch_bytes: &mut usize,
    ) -> Derivation<'a> {
        let Definition { filter, transform, .. } = &*self.definition;
        if event.is_erased() {
            return Ok(None);
        }
        if let Some(filter) = filter
            && !filter.check_input(input).map_err(|error| format!("the filter {error}"))?
        {
            return Ok(None);
        }
        let changes = match transform {
            None => Transformed::default(),
            Some(it) => it.apply_input(input).map_err(|error| format!("the transform {error}"))?,
        };
        let is_exposed = transform.as_ref().is_some_and(|it| it.exposes_data(&changes));
        if is_exposed && event.key_id().is_some() && !self.definition.accept_uncovered {
            return Err(EXPOSES_DATA.to_owned());
        }
        let may_copy_version = transform.as_ref().is_some_and(|it| it.reads("metadata"));
        let derived = Derived::new(self.run.creation, event, changes, may_copy_version);
        let bytes = derived.draft().encoded_len();
        let maximum = limits::LINK_EVENT_BYTES_MAX;
        if bytes > maximum {
            return Err(format!("the derived event has {bytes} bytes, the maximum is {maximum}"));
        }
        *batch_bytes += bytes;
        Ok(Some(derived))
    }

    /// Fails each derived event whose id a stored or an earlier derived event has.
    fn fail_used_ids(
        &mut self,
        reader: &StateReader,
        derivations: &mut [Derivation<'_>],
    ) -> Result<(), ReadError> {
        let all = derivations.iter().flatten().flatten();
        let ids: Vec<_> = all.map(|derived| derived.original.event_id.into_bytes()).collect();
        let mut used = std::mem::take(&mut self.last_ids);
        for id in reader.select_possible_ids(&ids)?.into_iter().map(Uuid::from_bytes) {
            used.extend(reader.event_for(&link_stream(&self.name), id)?.map(|_| id));
        }
        for derivation in derivations {
            let Ok(Some(derived)) = derivation else { continue };
            let id = derived.original.event_id;
            if used.contains(&id) || !self.last_ids.insert(id) {
                *derivation = Err(ID_IN_USE.to_owned());
            }
        }
        Ok(())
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
