//! The events that the server writes about subscriptions: changes of definitions to the stream `$subscriptions`, and
//! parked and dropped events to one journal per subscription.
//!
//! A parked event is excluded from delivery, for example after too many failures, until it is replayed or
//! discarded.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::command::{Dropped, Parked};
use crate::engine::definition_notice::{DEFINITION_CONTENT_TYPE, DefinitionChange};
use crate::engine::page::RecordedEvent;
use crate::event::{EventDraft, RecordView, encode_record};

/// The stream with the changes of all definitions.
pub const SUBSCRIPTIONS_STREAM: &str = "$subscriptions";

const JOURNAL_PREFIX: &str = "$subscription:";

const TYPE_CREATED: &str = "$SubscriptionCreated";
const TYPE_UPDATED: &str = "$SubscriptionUpdated";
const TYPE_DELETED: &str = "$SubscriptionDeleted";
const TYPE_PARKED: &str = "$EventParked";
const TYPE_DROPPED: &str = "$EventsDropped";

/// The event types in [`SUBSCRIPTIONS_STREAM`].
pub(in crate::engine) const SUBSCRIPTION_NOTICE_TYPES: [&str; 3] =
    [TYPE_CREATED, TYPE_UPDATED, TYPE_DELETED];

/// The namespace of the ids of these events. An id is the UUIDv5 of the event's position.
const JOURNAL_IDS: Uuid = Uuid::from_u128(0x41c2_9e07_5f3b_4d1c_9c84_2f60_97aa_d3e1);

/// The journal stream of a subscription.
pub fn journal_stream(name: &str) -> String {
    format!("{JOURNAL_PREFIX}{name}")
}

pub(in crate::engine) fn is_journal(stream_id: &str) -> bool {
    stream_id.starts_with(JOURNAL_PREFIX)
}

/// Where and when the next system event about a subscription is written.
#[derive(Debug, Clone, Copy)]
pub(super) struct JournalPlace {
    pub position: u64,
    /// The time of the change, if the store gives the event the earlier time of an imported one.
    pub occurred_at_us: Option<i64>,
}

/// A notice about a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionNotice {
    pub position: u64,
    /// Microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub change: DefinitionChange,
    /// The definition after the change; for a deletion, the last one.
    pub definition: Bytes,
}

/// A journal entry about a parked event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalEntry {
    /// The version of the entry in the journal.
    pub version: u64,
    /// Time of the entry, in microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub parked: Parked,
}

/// The JSON data of an event of type `$EventParked`.
#[derive(Debug, Serialize, Deserialize)]
struct ParkedData {
    position: u64,
    stream_id: String,
    version: u64,
    event_type: String,
    key: String,
    reason: String,
    attempts: u32,
    holds_key: bool,
}

/// The JSON data of an event of type `$EventsDropped`.
#[derive(Debug, Serialize, Deserialize)]
struct DroppedData {
    first_position: u64,
    last_position: u64,
    events: u64,
}

/// Creates the notice at `position`.
pub(super) fn notice_record(
    change: DefinitionChange,
    definition: &[u8],
    place: JournalPlace,
) -> RecordView {
    let event_type = match change {
        DefinitionChange::Created => TYPE_CREATED,
        DefinitionChange::Updated => TYPE_UPDATED,
        DefinitionChange::Deleted => TYPE_DELETED,
    };
    let mut draft = EventDraft::new(event_id_at(place.position), event_type, definition);
    draft.occurred_at_us = place.occurred_at_us;
    draft.data_content_type = DEFINITION_CONTENT_TYPE;
    encode_record(SUBSCRIPTIONS_STREAM, &[draft])
        .expect("a stream name and one event make a record")
}

/// Creates the journal entries about parked events, of which there must be at least one. The first entry is at
/// `place`.
pub(super) fn parked_record(journal: &str, parked: &[&Parked], place: JournalPlace) -> RecordView {
    let data = parked.iter().map(|parked| {
        encode_json(&ParkedData {
            position: parked.position,
            stream_id: parked.stream_id.clone(),
            version: parked.version,
            event_type: parked.event_type.clone(),
            key: parked.key.clone(),
            reason: parked.reason.clone(),
            attempts: parked.attempts,
            holds_key: parked.holds_key,
        })
    });
    entries_record(journal, TYPE_PARKED, &data.collect::<Vec<_>>(), place)
}

/// Creates the journal entries about dropped events, of which there must be at least one. The first entry is at
/// `place`.
pub(super) fn dropped_record(
    journal: &str,
    dropped: &[Dropped],
    place: JournalPlace,
) -> RecordView {
    let data = dropped.iter().map(|&Dropped { first_position, last_position, events }| {
        encode_json(&DroppedData { first_position, last_position, events })
    });
    entries_record(journal, TYPE_DROPPED, &data.collect::<Vec<_>>(), place)
}

fn entries_record(
    journal: &str,
    event_type: &str,
    data: &[Vec<u8>],
    place: JournalPlace,
) -> RecordView {
    let drafts: Vec<_> = (place.position..)
        .zip(data)
        .map(|(position, data)| {
            let mut draft = EventDraft::new(event_id_at(position), event_type, data);
            draft.occurred_at_us = place.occurred_at_us;
            draft
        })
        .collect();
    encode_record(journal, &drafts).expect("a stream name and events make a record")
}

fn encode_json(data: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(data).expect("texts and numbers are always JSON")
}

fn event_id_at(position: u64) -> Uuid {
    Uuid::new_v5(&JOURNAL_IDS, &position.to_be_bytes())
}

impl SubscriptionNotice {
    /// Reads the notice from an event of [`SUBSCRIPTIONS_STREAM`]; `None` if the event has another type.
    pub(in crate::engine) fn of_event(recorded: &RecordedEvent) -> Option<Self> {
        let event = recorded.event();
        let change = match event.event_type {
            TYPE_CREATED => DefinitionChange::Created,
            TYPE_UPDATED => DefinitionChange::Updated,
            TYPE_DELETED => DefinitionChange::Deleted,
            _ => return None,
        };
        Some(Self {
            position: recorded.position,
            epoch_us: recorded.time_of_change_us(),
            change,
            definition: Bytes::copy_from_slice(event.data),
        })
    }
}

impl Dropped {
    /// Reads a journal event; `None` if it is not about dropped events.
    pub(in crate::engine) fn of_event(recorded: &RecordedEvent) -> Option<Self> {
        let event = recorded.event();
        let data = (event.event_type == TYPE_DROPPED).then_some(event.data)?;
        let DroppedData { first_position, last_position, events } =
            serde_json::from_slice(data).ok()?;
        Some(Self { first_position, last_position, events })
    }
}

impl JournalEntry {
    /// Reads the entry from a journal event; `None` if the event is not about a parked event.
    pub fn of_event(recorded: &RecordedEvent) -> Option<Self> {
        let event = recorded.event();
        if event.event_type != TYPE_PARKED {
            return None;
        }
        let data: ParkedData = serde_json::from_slice(event.data).ok()?;
        Some(Self {
            version: recorded.version,
            epoch_us: recorded.time_of_change_us(),
            parked: Parked {
                position: data.position,
                stream_id: data.stream_id,
                version: data.version,
                event_type: data.event_type,
                key: data.key,
                reason: data.reason,
                attempts: data.attempts,
                holds_key: data.holds_key,
            },
        })
    }
}
