//! Decides on an append. Checks in the order that the API promises: retry, schemas and keys, tombstones, expectations,
//! condition. Reads the engine and changes nothing.

use uuid::Uuid;

use super::command::{StreamAppend, StreamCheck};
use super::error::ReadError;
use super::head::{Head, StreamStatus};
use super::outcome::Appended;
use super::query::AppendCondition;
use super::refusal::Refusal;
use super::{Engine, condition};
use crate::event::{EventView, RecordView, StoredRecord, has_control};

/// The decision on an append.
pub(super) enum Decision {
    /// The append is accepted: assign versions and positions. Contains the heads of the streams, in the order of the
    /// append; `None` for a stream that never had an event.
    Assign(Vec<Option<Head>>),
    /// The append is a retry. Contains the first result.
    Repeated(Appended),
    Refused(Refusal),
}

impl From<Refusal> for Decision {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

pub(super) fn decide(
    engine: &Engine,
    appends: &[StreamAppend],
    condition: Option<&AppendCondition>,
    checks: &[StreamCheck],
    schema_revision: u64,
    ids_in_files: &[[u8; 16]],
) -> Result<Decision, ReadError> {
    if checks.is_empty()
        && let Some(stream_id) = find_repeated_stream(appends)
    {
        return Ok(Refusal::StreamNamedTwice { stream_id }.into());
    }
    if let Some(refusal) = refuse_malformed(appends) {
        return Ok(refusal.into());
    }
    match find_known_ids(engine, appends, ids_in_files)? {
        KnownIds::None => {}
        KnownIds::All(locations) => {
            let any_spelling = engine.level().has_canonical_ids();
            return Ok(match first_result(appends, &locations, any_spelling) {
                Ok(appended) => Decision::Repeated(appended),
                Err(refusal) => refusal.into(),
            });
        }
        KnownIds::Some(event_id) => return Ok(reused_id(&event_id).into()),
    }
    if is_outdated(engine, appends, schema_revision)? {
        return Ok(Refusal::Outdated.into());
    }
    let mut heads = Vec::with_capacity(appends.len());
    for append in appends {
        heads.push(engine.head(append.record.stream_id())?);
    }
    let streams = || appends.iter().zip(&heads);
    let tombstoned =
        |head: &Option<Head>| head.is_some_and(|head| head.status == StreamStatus::Tombstoned);
    if let Some((append, _)) = streams().find(|(_, head)| tombstoned(head)) {
        let stream_id = append.record.stream_id().to_owned();
        return Ok(Refusal::StreamTombstoned { stream_id }.into());
    }
    let unmet = streams().find(|(append, head)| !append.expectation.is_met(head.as_ref()));
    if let Some((append, head)) = unmet {
        let expected = append.expectation;
        let refusal = Refusal::unexpected(append.record.stream_id(), expected, head.as_ref());
        return Ok(refusal.into());
    }
    for StreamCheck { expectation, stream_id } in checks {
        let head = engine.head(stream_id)?;
        if !expectation.is_met(head.as_ref()) {
            return Ok(Refusal::unexpected(stream_id, *expectation, head.as_ref()).into());
        }
    }
    if let Some(condition) = condition
        && let Some(refusal) = condition::refusal(engine, condition)?
    {
        return Ok(refusal.into());
    }
    Ok(Decision::Assign(heads))
}

/// Whether the leader validated the append by other schemas, or encrypted it by other rules or keys.
fn is_outdated(
    engine: &Engine,
    appends: &[StreamAppend],
    schema_revision: u64,
) -> Result<bool, ReadError> {
    for record in appends.iter().map(|append| &append.record).filter(|record| !record.is_system()) {
        if schema_revision != engine.schemas().revision()
            || (engine.keys().revision() > 0
                && !engine.follows_key_rule(record.stream_id(), record)?)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Refuses an append that is invalid in every state of the store.
pub(super) fn refuse_malformed(appends: &[StreamAppend]) -> Option<Refusal> {
    if let Some(event_id) = find_repeated_id(appends) {
        return Some(reused_id(&event_id));
    }
    appends.iter().find_map(|append| find_invalid_name(&append.record))
}

fn find_repeated_stream(appends: &[StreamAppend]) -> Option<String> {
    if appends.len() < 2 {
        return None;
    }
    let mut names: Vec<&str> = appends.iter().map(|append| append.record.stream_id()).collect();
    names.sort_unstable();
    names.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0].to_owned())
}

fn find_repeated_id(appends: &[StreamAppend]) -> Option<[u8; 16]> {
    let ids = || appends.iter().flat_map(|append| event_ids(&append.record));
    // Ascending ids are distinct. UUIDs of version 7 that were created one after the other are ascending.
    if ids().is_sorted_by(|one, next| one < next) {
        return None;
    }
    let mut ids: Vec<_> = ids().collect();
    ids.sort_unstable();
    ids.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

/// A control character in a name would make index keys ambiguous. The service refuses such names with a better
/// message; this check protects the files if the service misses one.
pub(super) fn find_invalid_name(record: &RecordView) -> Option<Refusal> {
    if record.has_plain_names() {
        return None;
    }
    let refused =
        |name: &str| has_control(name).then(|| Refusal::InvalidName { name: name.to_owned() });
    refused(record.stream_id())
        .or_else(|| record.events().find_map(|event| event.names().find_map(refused)))
}

pub(super) fn event_ids(record: &RecordView) -> impl Iterator<Item = [u8; 16]> + '_ {
    record.spans().map(|span| record.event_id(span))
}

/// Which event ids of an append exist in the store.
enum KnownIds {
    None,
    /// Some exist; this is the first of them.
    Some([u8; 16]),
    /// All exist: the record of each event and its index in the record, in the order of the append.
    All(Vec<(StoredRecord, u32)>),
}

fn find_known_ids(
    engine: &Engine,
    appends: &[StreamAppend],
    ids_in_files: &[[u8; 16]],
) -> Result<KnownIds, ReadError> {
    let mut events = 0;
    let mut first = None;
    let mut locations = Vec::new();
    for event_id in appends.iter().flat_map(|append| event_ids(&append.record)) {
        events += 1;
        if let Some(location) = engine.find_event_among(&event_id, ids_in_files)? {
            first = first.or(Some(event_id));
            locations.push(location);
        }
    }
    Ok(match first {
        None => KnownIds::None,
        Some(_) if locations.len() == events => KnownIds::All(locations),
        Some(event_id) => KnownIds::Some(event_id),
    })
}

/// The result of the first attempt of an append. The contents must be equal, and the events of each stream must have
/// consecutive versions. With `any_spelling`, UUIDs of causes and correlations may be spelled differently.
fn first_result(
    appends: &[StreamAppend],
    locations: &[(StoredRecord, u32)],
    any_spelling: bool,
) -> Result<Appended, Refusal> {
    let mut locations = locations.iter();
    let mut first: Option<Appended> = None;
    for StreamAppend { record, .. } in appends {
        let mut previous: Option<u64> = None;
        for (span, (stored, index)) in record.spans().zip(locations.by_ref()) {
            let version = stored.first_version + u64::from(*index);
            let position = stored.first_position + u64::from(*index);
            let same_event = stored.span(*index).is_some_and(|stored_span| {
                stored.record.event_bytes(stored_span) == record.event_bytes(span)
                    || any_spelling
                        && is_spelled_differently(
                            &stored.record.event(stored_span),
                            &record.event(span),
                        )
            });
            let same = stored.record.stream_id() == record.stream_id()
                && same_event
                && previous.is_none_or(|previous| previous + 1 == version);
            if !same {
                return Err(reused_id(&record.event_id(span)));
            }
            previous = Some(version);
            let result = first.get_or_insert_with(|| Appended {
                last_versions: Vec::with_capacity(appends.len()),
                first_position: position,
                last_position: position,
                epoch_us: stored.epoch_us,
            });
            result.first_position = result.first_position.min(position);
            result.last_position = result.last_position.max(position);
            result.epoch_us = result.epoch_us.max(stored.epoch_us);
        }
        if let (Some(result), Some(last_version)) = (&mut first, previous) {
            result.last_versions.push(last_version);
        }
    }
    Ok(first.expect("an append has at least one record, and a record at least one event"))
}

/// Whether two events differ only in the spelling of UUIDs in their causation and correlation ids. The first attempt of
/// an append may have been stored before such ids had one spelling. All members must accept the same spellings, so
/// another set of them needs a new feature level.
pub(super) fn is_spelled_differently(stored: &EventView<'_>, again: &EventView<'_>) -> bool {
    let same_id = |one: Option<&str>, other: Option<&str>| {
        one.map(reckon_api::canonical_id) == other.map(reckon_api::canonical_id)
    };
    let respelled = EventView {
        causation_id: stored.causation_id,
        correlation_id: stored.correlation_id,
        ..again.clone()
    };
    same_id(stored.causation_id, again.causation_id)
        && same_id(stored.correlation_id, again.correlation_id)
        && respelled == *stored
}

fn reused_id(event_id: &[u8; 16]) -> Refusal {
    Refusal::EventIdReused { event_id: Uuid::from_bytes(*event_id) }
}
