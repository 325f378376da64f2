//! Notices report changes of streams. Deletions, tombstones and truncations are written as events of the system
//! stream `$streams`. So a notice has a position, is replicated and sealed, and can be followed like any other event.
//! The creation of a stream is not an event: an index of the creating records reports it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::definition_notice::DefinitionNotice;
use super::head::{Head, StreamStatus};
use super::page::{RecordedEvent, StreamSummary};
use super::scavenging::ScavengeNotice;
use super::snapshots::SnapshotNotice;
use super::subscriptions::SubscriptionNotice;
use crate::event::{EventDraft, EventView, RecordView, StoredRecord, encode_record};

/// The stream with the life-cycle events of all streams.
pub const NOTICES_STREAM: &str = "$streams";

const TYPE_DELETED: &str = "$StreamDeleted";
const TYPE_TOMBSTONED: &str = "$StreamTombstoned";
const TYPE_TRUNCATED: &str = "$StreamTruncated";

/// The types of life-cycle events.
pub(super) const NOTICE_TYPES: [&str; 3] = [TYPE_DELETED, TYPE_TOMBSTONED, TYPE_TRUNCATED];

/// The namespace of the ids of life-cycle events. An id is the UUIDv5 of the event's position.
const NOTICE_IDS: Uuid = Uuid::from_u128(0x9d0f_3c5b_6a0e_4a58_8d0a_5b6f_7e2c_4401);

/// The kind of a stream's change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamChange {
    /// The stream got its first event, or its first event after a deletion.
    Created,
    Truncated,
    Deleted,
    Tombstoned,
}

/// A notice about a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamNotice {
    pub position: u64,
    /// Time that the leader assigned to the command, in microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub change: StreamChange,
    /// The stream directly after the change.
    pub stream: StreamSummary,
}

/// A notice about a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// About a stream.
    Stream(StreamNotice),
    /// About a subscription.
    Subscription(SubscriptionNotice),
    /// About snapshots of a stream.
    Snapshot(SnapshotNotice),
    /// About several streams whose oldest events were removed.
    Scavenge(ScavengeNotice),
    /// About a link or a schema.
    Definition(DefinitionNotice),
}

/// The data of a life-cycle event: a stream directly after the change.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NoticeData {
    stream_id: String,
    first_version: u64,
    /// Null if the stream never had an event.
    last_version: Option<u64>,
    first_epoch_us: u64,
    last_epoch_us: u64,
}

/// Creates the life-cycle event at `position` for a stream that has this head after the change.
pub(super) fn notice_record(
    change: StreamChange,
    stream_id: &str,
    head: &Head,
    position: u64,
    occurred_at_us: Option<i64>,
) -> RecordView {
    let event_type = match change {
        StreamChange::Deleted => TYPE_DELETED,
        StreamChange::Tombstoned => TYPE_TOMBSTONED,
        StreamChange::Truncated => TYPE_TRUNCATED,
        StreamChange::Created => {
            unreachable!("an index reports the creation of streams, not an event")
        }
    };
    let data = serde_json::to_vec(&NoticeData::of(stream_id, head));
    let data = Bytes::from(data.expect("texts and numbers are always JSON"));
    let mut draft = EventDraft::new(notice_id(position), event_type, &data);
    draft.occurred_at_us = occurred_at_us;
    encode_record(NOTICES_STREAM, &[draft]).expect("a stream name and one event make a record")
}

/// The stream whose tombstone an event of [`NOTICES_STREAM`] reports; `None` if it reports another change.
pub fn tombstoned_stream(notice: &EventView<'_>) -> Option<String> {
    let data = (notice.event_type == TYPE_TOMBSTONED).then_some(notice.data)?;
    serde_json::from_slice::<NoticeData>(data).ok().map(|data| data.stream_id)
}

/// The id of the life-cycle event at a position.
pub(super) fn notice_id(position: u64) -> Uuid {
    Uuid::new_v5(&NOTICE_IDS, &position.to_be_bytes())
}

impl NoticeData {
    /// The data about a stream that has this head after the change.
    pub fn of(stream_id: &str, head: &Head) -> Self {
        Self {
            stream_id: stream_id.to_owned(),
            first_version: head.first_version,
            last_version: head.last_version(),
            first_epoch_us: head.first_epoch_us,
            last_epoch_us: head.last_epoch_us,
        }
    }

    /// The summary of the stream directly after the change, which left it with this status.
    pub fn into_summary(self, status: StreamStatus) -> StreamSummary {
        let next_version = self.last_version.map_or(0, |last| last + 1);
        StreamSummary {
            stream_id: self.stream_id,
            status,
            first_version: self.first_version,
            last_version: self.last_version,
            events: next_version.saturating_sub(self.first_version),
            first_epoch_us: self.first_epoch_us,
            last_epoch_us: self.last_epoch_us,
        }
    }
}

impl StreamNotice {
    /// Reads the notice from a life-cycle event; `None` if the event has another type.
    pub(super) fn of_event(recorded: &RecordedEvent) -> Option<Self> {
        let event = recorded.event();
        let (change, status) = match event.event_type {
            TYPE_DELETED => (StreamChange::Deleted, StreamStatus::Deleted),
            TYPE_TOMBSTONED => (StreamChange::Tombstoned, StreamStatus::Tombstoned),
            TYPE_TRUNCATED => (StreamChange::Truncated, StreamStatus::Live),
            _ => return None,
        };
        let data: NoticeData = serde_json::from_slice(event.data).ok()?;
        Some(Self {
            position: recorded.position,
            epoch_us: recorded.time_of_change_us(),
            change,
            stream: data.into_summary(status),
        })
    }

    /// The notice for a record that created its stream or opened it again.
    pub(super) fn of_creation(stored: &StoredRecord) -> Self {
        Self {
            position: stored.first_position,
            epoch_us: stored.epoch_us,
            change: StreamChange::Created,
            stream: StreamSummary {
                stream_id: stored.record.stream_id().to_owned(),
                status: StreamStatus::Live,
                first_version: stored.first_version,
                last_version: Some(stored.last_version()),
                events: stored.events_len(),
                first_epoch_us: stored.epoch_us,
                last_epoch_us: stored.epoch_us,
            },
        }
    }
}
