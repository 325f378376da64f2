//! Converts the engine's results to answers of the protocol.

use bytes::Bytes;
use prost::Message as _;
use reckon_api::{Reason, metadata_from_data, v1};
use reckon_engine::engine::{
    Appended, Defined, DefinitionChange, DefinitionNotice, Notice, RecordedEvent,
    SUBSCRIPTIONS_STREAM, SnapshotChange, SnapshotNotice, StreamChange, StreamNotice, StreamPage,
    StreamState, StreamStatus, StreamSummary, SubscriptionNotice,
};
use reckon_security::secrets::HIDDEN;
use tonic::Status;
use uuid::Uuid;

use super::encode_definition;
use super::schema::enforcement_number;
use super::sink_secrets::hide_in_url;

/// Converts the result of an append. For a retry this is the first result.
pub fn append_response(request: v1::AppendRequest, appended: &Appended) -> v1::AppendResponse {
    let streams = request
        .appends
        .into_iter()
        .zip(&appended.last_versions)
        .map(|(append, &last_version)| v1::StreamAppended {
            stream_id: append.stream_id,
            last_version,
        })
        .collect();
    v1::AppendResponse {
        streams,
        first_position: appended.first_position,
        last_position: appended.last_position,
        epoch_us: appended.epoch_us,
    }
}

/// The error for an outcome that does not match the command.
pub fn outcome_mismatch() -> Status {
    Reason::Internal.plain("the outcome does not match the command")
}

/// Converts an event. Data and metadata are not copied.
pub fn event(recorded: &RecordedEvent) -> v1::Event {
    let event = recorded.event();
    let shared = |part: &[u8]| recorded.record().bytes().slice_ref(part);
    let erased = recorded.is_erased();
    let data = if erased {
        Bytes::new()
    } else if recorded.is_system() && recorded.stream_id() == SUBSCRIPTIONS_STREAM {
        public_bytes(event.data).unwrap_or_else(|| shared(event.data))
    } else {
        shared(event.data)
    };
    let is_metadata_erased =
        erased && event.metadata_content_type == metadata_from_data::CONTENT_TYPE;
    v1::Event {
        event_id: event.event_id.hyphenated().encode_lower(&mut Uuid::encode_buffer()).to_owned(),
        stream_id: recorded.stream_id().to_owned(),
        version: recorded.version,
        position: recorded.position,
        event_type: event.event_type.to_owned(),
        data,
        data_content_type: event.data_content_type.to_owned(),
        metadata: if is_metadata_erased { Bytes::new() } else { shared(event.metadata) },
        metadata_content_type: event.metadata_content_type.to_owned(),
        tags: event.tags.iter().map(str::to_owned).collect(),
        causation_id: event.causation_id.map(str::to_owned),
        correlation_id: event.correlation_id.map(str::to_owned),
        actor_id: event.actor_id.map(str::to_owned),
        schema_version: event.schema_version,
        occurred_at_us: event.occurred_at_us,
        epoch_us: recorded.shown_epoch_us(),
        erased,
        encryption_key: recorded.key_name().unwrap_or_default().to_owned(),
        key_id: recorded
            .key_name()
            .and_then(|_| recorded.key_id())
            .map_or_default(|id| id.to_string()),
        upcast_error: String::new(),
        traceparent: recorded.record().trace().map_or_default(|it| it.to_string()),
    }
}

/// Describes a stream, also if it has never had an event.
pub fn stream_info(stream_id: &str, state: &StreamState) -> v1::StreamInfo {
    match state {
        StreamState::Unknown => v1::StreamInfo {
            stream_id: stream_id.to_owned(),
            first_version: -1,
            last_version: -1,
            ..v1::StreamInfo::default()
        },
        StreamState::Live(summary)
        | StreamState::Deleted(summary)
        | StreamState::Tombstoned(summary) => summary_info(summary),
    }
}

/// Converts a page of a list of streams.
pub fn list_response(page: StreamPage) -> v1::ListStreamsResponse {
    v1::ListStreamsResponse {
        streams: page.streams.iter().map(summary_info).collect(),
        next_page_token: page.next_after.unwrap_or_default(),
    }
}

/// Converts a notice.
pub fn notice(notice: &Notice) -> v1::Notice {
    match notice {
        Notice::Stream(notice) => stream_notice(notice),
        Notice::Subscription(notice) => subscription_notice(notice),
        Notice::Snapshot(notice) => snapshot_notice(notice),
        Notice::Definition(notice) => definition_notice(notice.clone()),
        Notice::Scavenge(notice) => v1::Notice {
            position: notice.position,
            epoch_us: notice.epoch_us,
            feature: v1::Feature::Streams.into(),
            change: v1::Change::Updated.into(),
            scavenged: notice.streams.iter().map(summary_info).collect(),
            ..v1::Notice::default()
        },
    }
}

fn snapshot_notice(notice: &SnapshotNotice) -> v1::Notice {
    let change = match notice.change {
        SnapshotChange::Saved => v1::Change::Created,
        SnapshotChange::Deleted => v1::Change::Deleted,
    };
    let (stream_id, versions) = (notice.stream_id.clone(), notice.versions.clone());
    v1::Notice {
        position: notice.position,
        epoch_us: notice.epoch_us,
        feature: v1::Feature::Snapshots.into(),
        change: change.into(),
        snapshots: Some(v1::ChangedSnapshots { stream_id, versions }),
        ..v1::Notice::default()
    }
}

fn subscription_notice(notice: &SubscriptionNotice) -> v1::Notice {
    v1::Notice {
        position: notice.position,
        epoch_us: notice.epoch_us,
        feature: v1::Feature::Subscriptions.into(),
        change: definition_change(notice.change).into(),
        subscription: public_definition(&notice.definition),
        ..v1::Notice::default()
    }
}

/// The data of such a notice; `None` if it has no secret, and stays as it is stored.
fn public_bytes(stored: &[u8]) -> Option<Bytes> {
    let definition = public_definition(stored)?;
    let has_secret = definition.sink.as_ref().is_some_and(|sink| sink.url.contains(HIDDEN));
    has_secret.then(|| encode_definition(&definition))
}

/// The definition in a notice. The guard hides the header values, because that depends on the caller.
fn public_definition(stored: &[u8]) -> Option<v1::SubscriptionDefinition> {
    // This service encoded the definition that the engine stores, so decoding cannot fail.
    let mut definition = v1::SubscriptionDefinition::decode(stored).ok()?;
    if let Some(sink) = &mut definition.sink {
        sink.url = hide_in_url(&sink.url);
    }
    Some(definition)
}

fn definition_notice(notice: DefinitionNotice) -> v1::Notice {
    let DefinitionNotice { position, epoch_us, change, defined, definition } = notice;
    let change = definition_change(change).into();
    let notice = v1::Notice { position, epoch_us, change, ..v1::Notice::default() };
    match defined {
        Defined::Link { name, running, redefined } => {
            let definition = v1::LinkDefinition::decode(definition).unwrap_or_default();
            let definition = Some(v1::LinkDefinition { name, ..definition });
            let link = Some(v1::ChangedLink { definition, started: running, redefined });
            v1::Notice { feature: v1::Feature::Links.into(), link, ..notice }
        }
        Defined::Schema { event_type, version, enforcement, registered_at_us } => {
            let definition = v1::SchemaDefinition::decode(definition).ok();
            let enforcement = enforcement_number(enforcement);
            let schema =
                Some(v1::Schema { event_type, version, definition, registered_at_us, enforcement });
            v1::Notice { feature: v1::Feature::Schemas.into(), schema, ..notice }
        }
    }
}

const fn definition_change(change: DefinitionChange) -> v1::Change {
    match change {
        DefinitionChange::Created => v1::Change::Created,
        DefinitionChange::Updated => v1::Change::Updated,
        DefinitionChange::Deleted => v1::Change::Deleted,
    }
}

fn stream_notice(notice: &StreamNotice) -> v1::Notice {
    let change = match notice.change {
        StreamChange::Created => v1::Change::Created,
        StreamChange::Truncated => v1::Change::Updated,
        StreamChange::Deleted => v1::Change::Deleted,
        StreamChange::Tombstoned => v1::Change::Tombstoned,
    };
    v1::Notice {
        position: notice.position,
        epoch_us: notice.epoch_us,
        feature: v1::Feature::Streams.into(),
        change: change.into(),
        stream: Some(summary_info(&notice.stream)),
        ..v1::Notice::default()
    }
}

fn summary_info(summary: &StreamSummary) -> v1::StreamInfo {
    // A tombstoned stream may never have had an event.
    let first_version = summary.last_version.map_or(-1, |_| summary.first_version.cast_signed());
    v1::StreamInfo {
        stream_id: summary.stream_id.clone(),
        exists: summary.status == StreamStatus::Live,
        first_version,
        last_version: summary.last_version.map_or(-1, u64::cast_signed),
        events: summary.events,
        first_epoch_us: summary.first_epoch_us,
        last_epoch_us: summary.last_epoch_us,
        deleted: summary.status == StreamStatus::Deleted,
        tombstoned: summary.status == StreamStatus::Tombstoned,
    }
}
