//! Imports events on the leader: drops those that are already stored, validates and encrypts the others, and proposes
//! them. Archives are restored in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::import::{
    IMPORT_EVENTS_MAX, ImportCommand, ImportEvent, ImportMode, ImportOutcome,
};
use reckon_engine::engine::keys::{KeyLookUp as _, Keys};
use reckon_engine::engine::{Command, Outcome, RecordedEvent, Refusal, with_schema_revision};
use reckon_engine::event::{EventDraft, KeyId, RecordView, encode_record};
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::Leading;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::prepare::Preparer;
use reckon_requests::wire::schema::violation_status;
use reckon_requests::{deadline, outcome_or_status, wire};
use tonic::Status;

use super::selection::{Candidates, Selected};

/// The events of one request.
#[derive(Debug)]
pub(super) struct Batch {
    candidates: Candidates,
    /// The name of the key that each event had in its old store. Absent or empty: the event may be stored plain.
    old_keys: Vec<String>,
}

impl Batch {
    pub fn of_request(request: v1::ImportRequest) -> Result<Self, Status> {
        let mode = match (request.preserve, request.whole_streams) {
            (true, true) => ImportMode::PreserveWhole,
            (true, false) => ImportMode::Preserve,
            (false, _) => ImportMode::Append,
        };
        let candidates = Candidates {
            mode,
            events: wire::import_events(&request)?,
            source_times_us: request.events.iter().map(|event| event.epoch_us).collect(),
            preceding: wire::preceding_event_ids(&request)?,
            overtaken: wire::overtaken_versions(&request)?,
            follows_stored_events: request.follows_stored_events,
            repetition: request.repetition(),
            accept_incomplete: request.accept_incomplete,
            accept_out_of_order: request.accept_out_of_order,
        };
        let old_keys = if request.allow_plain {
            Vec::new()
        } else {
            request.events.into_iter().map(|event| event.encryption_key).collect()
        };
        Ok(Self { candidates, old_keys })
    }

    fn of_archive(events: Vec<ImportEvent>, continues: bool) -> Self {
        let candidates = Candidates {
            mode: ImportMode::Restore,
            source_times_us: events.iter().map(|event| event.epoch_us).collect(),
            events,
            preceding: BTreeMap::new(),
            overtaken: BTreeMap::new(),
            follows_stored_events: false,
            repetition: v1::Repetition::Unspecified,
            // The target has the events before these, so no removal has reached them.
            accept_incomplete: continues,
            accept_out_of_order: true,
        };
        Self { candidates, old_keys: Vec::new() }
    }

    /// The names of the keys that the new events need.
    fn key_names(&self, new: &[usize], keys: &Keys) -> Result<BTreeSet<String>, Status> {
        let mut names = BTreeSet::new();
        for &index in new {
            let event = &self.candidates.events[index];
            if event.event().key_id.is_some() {
                continue;
            }
            if let Some(name) = keys.key_name_of(event.record.stream_id()) {
                names.insert(name.to_owned());
            } else if let Some(old) = self.old_keys.get(index).filter(|old| !old.is_empty()) {
                return Err(wire::not_encrypted(index, old));
            }
        }
        Ok(names)
    }
}

/// Imports batches of events.
#[derive(Debug, Clone)]
pub struct Importer {
    admission: Arc<Admission>,
    preparer: Arc<Preparer>,
}

impl Importer {
    pub fn new(pipeline: &Pipeline) -> Self {
        Self { admission: pipeline.admission.clone(), preparer: pipeline.preparer.clone() }
    }

    /// Appends archived events to a stream, with their ids and keys. Skips those that the stream already has.
    /// `continues`: earlier events of the same restore were accepted.
    pub async fn restore_events(
        &self,
        leading: &Leading,
        stream_id: &str,
        archived: Vec<RecordedEvent>,
        mut continues: bool,
    ) -> Result<ImportOutcome, Status> {
        let mut total = ImportOutcome::default();
        let mut archived = archived.into_iter();
        loop {
            let (mut events, mut bytes) = (Vec::new(), 0);
            while events.len() < IMPORT_EVENTS_MAX && bytes < limits::EVENT_BYTES_MAX {
                let Some(next) = archived.next() else { break };
                let event = wire::restored_event(stream_id, &next)?;
                bytes += event.record.bytes().len();
                events.push(event);
            }
            if events.is_empty() {
                return Ok(total);
            }
            let outcome = self.import(leading, Batch::of_archive(events, continues)).await?;
            continues = true;
            total.imported += outcome.imported;
            total.skipped += outcome.skipped;
        }
    }

    pub(super) async fn import(
        &self,
        leading: &Leading,
        batch: Batch,
    ) -> Result<v1::ImportResponse, Status> {
        let _slot = self.admission.appends().enter()?;
        let batch = Arc::new(batch);
        loop {
            let attempt = Box::pin(self.try_import(leading, &batch));
            let ended = tokio::time::timeout_at(leading.deadline, attempt).await;
            if let Some(answer) = ended.map_err(|_elapsed| deadline_exceeded())?? {
                self.admission.metrics().imports().count_events(answer.imported, answer.skipped);
                return Ok(answer);
            }
            deadline::pause_or_give_up(leading.deadline, deadline_exceeded()).await?;
        }
    }

    /// Returns `None` if schemas or keys have changed meanwhile.
    async fn try_import(
        &self,
        leading: &Leading,
        batch: &Arc<Batch>,
    ) -> Result<Option<v1::ImportResponse>, Status> {
        let (member, shared) = (&leading.member, Arc::clone(batch));
        let selecting =
            read_state(member, leading.deadline, move |reader| shared.candidates.select(reader));
        let Selected { new, removed, overtaken } = selecting.await??;
        let candidates = &batch.candidates;
        let answer = |imported| v1::ImportResponse {
            imported,
            skipped: candidates.events.len() as u64 - imported,
            removed,
            ended_preservation: false,
            overtaken_versions: overtaken,
        };
        if new.is_empty() {
            return Ok(Some(answer(0)));
        }
        let schemas = member.reader().schemas();
        if candidates.mode != ImportMode::Restore {
            let records: Vec<_> =
                new.iter().map(|&index| candidates.events[index].record.clone()).collect();
            let rejected =
                self.preparer.validate(member, &schemas, &records, leading.deadline).await?;
            if let Some(first) = rejected.first() {
                return Err(violation_status(&format!("events[{}]", new[first.record]), first));
            }
        }
        let events = self.encrypt_imported(leading, batch, &new).await?;
        let command = Command::Import(ImportCommand { mode: candidates.mode, events });
        let command = with_schema_revision(&command.encode(), schemas.revision());
        match member.proposer().propose(command).await {
            Ok(Outcome::Refused(Refusal::Outdated)) => Ok(None),
            Ok(Outcome::Import(outcome)) => Ok(Some(answer(outcome.imported))),
            other => Err(outcome_or_status(other).err().unwrap_or_else(wire::outcome_mismatch)),
        }
    }

    /// Encrypts the plain events of streams that have a rule, and drops the data of events whose key is erased.
    async fn encrypt_imported(
        &self,
        leading: &Leading,
        batch: &Batch,
        new: &[usize],
    ) -> Result<Vec<ImportEvent>, Status> {
        let keys = leading.member.reader().keys();
        let names = batch.key_names(new, &keys)?;
        let (member, deadline) = (&leading.member, leading.deadline);
        let data_keys = self.preparer.encrypter().data_keys(member, names, deadline).await;
        let mut live: BTreeMap<_, _> = new
            .iter()
            .filter_map(|&index| Some((batch.candidates.events[index].event().key_id?, false)))
            .collect();
        if !live.is_empty() {
            let reading = read_state(member, deadline, move |reader| {
                live.into_keys().map(|id| Ok((id, reader.is_live_key(id)?))).collect()
            });
            live = reading.await?;
        }
        let mut events = Vec::with_capacity(new.len());
        for &index in new {
            let event = &batch.candidates.events[index];
            let record = match (event.event().key_id, keys.key_name_of(event.record.stream_id())) {
                (Some(id), _) if !live[&id] => erased_record(event),
                (None, Some(name)) => data_keys[name].clone()?.encrypt_record(&event.record),
                _ => event.record.clone(),
            };
            events.push(ImportEvent { record, version: event.version, epoch_us: event.epoch_us });
        }
        Ok(events)
    }
}

fn erased_record(event: &ImportEvent) -> RecordView {
    let view = event.event();
    let mut draft = EventDraft::from(&view);
    draft.data = &[];
    draft.key_id = Some(KeyId::ERASED);
    encode_record(event.record.stream_id(), &[draft]).expect("a checked record without its data")
}
