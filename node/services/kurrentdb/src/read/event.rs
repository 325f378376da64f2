//! An event as the store returns it: from its files for a read, or as a message for a subscription.

use reckon_api::v1;
use reckon_engine::engine::{NOTICES_STREAM, RecordedEvent, SUBSCRIPTIONS_STREAM};
use reckon_engine::event::is_json;
use reckon_grpc_data::EventForm;
use reckon_kurrentdb_api as api;
use reckon_requests::wire;
use uuid::Uuid;

/// The event at position 0 of `$all`. It is not stored. Health checks take an empty `$all` for a failure.
pub const ORIGIN: Fields<'static> = Fields {
    id: Uuid::from_u128(0x7c1e_52a4_0b6d_4f39_9a57_3e80_c4d2_6b15),
    stream_id: "$store",
    version: 0,
    position: u64::MAX,
    event_type: "$StoreCreated",
    is_json: true,
    epoch_us: 0,
    metadata: &[],
    data: b"{}",
};

/// The type of the notice with which Reckon records a tombstone.
const TOMBSTONE_NOTICE: &str = "$StreamTombstoned";

#[derive(Debug)]
pub enum Event {
    Stored(RecordedEvent),
    Message(Box<v1::Event>),
}

/// The fields of an event that the protocol has.
#[derive(Debug, Clone, Copy)]
pub struct Fields<'a> {
    pub id: Uuid,
    pub stream_id: &'a str,
    pub version: u64,
    pub position: u64,
    pub event_type: &'a str,
    pub is_json: bool,
    pub epoch_us: u64,
    pub metadata: &'a [u8],
    pub data: &'a [u8],
}

impl Event {
    /// An erased event has empty binary data.
    pub fn fields(&self) -> Fields<'_> {
        match self {
            Self::Stored(stored) => {
                let (event, is_erased) = (stored.event(), stored.is_erased());
                Fields {
                    id: event.event_id,
                    stream_id: stored.stream_id(),
                    version: stored.version,
                    position: stored.position,
                    event_type: event.event_type,
                    is_json: is_json(event.data_content_type) && !is_erased,
                    epoch_us: stored.shown_epoch_us(),
                    metadata: event.metadata,
                    data: if is_erased { &[] } else { event.data },
                }
            }
            Self::Message(event) => Fields {
                id: Uuid::try_parse(&event.event_id).expect("the id of a stored event is a UUID"),
                stream_id: &event.stream_id,
                version: event.version,
                position: event.position,
                event_type: &event.event_type,
                is_json: is_json(&event.data_content_type) && !event.erased,
                epoch_us: event.epoch_us,
                metadata: &event.metadata,
                data: &event.data,
            },
        }
    }

    /// Converts the notice of a tombstone to the last event of its stream. Any other event stays as it is.
    #[must_use]
    pub fn with_tombstone(self) -> Self {
        let stream_id = match &self {
            Self::Stored(stored) => stored.stream_id(),
            Self::Message(event) => &event.stream_id,
        };
        if stream_id != NOTICES_STREAM || self.fields().event_type != TOMBSTONE_NOTICE {
            return self;
        }
        let v1::Event { event_id, position, epoch_us, data, .. } = self.to_message();
        let notice: serde_json::Value = serde_json::from_slice(&data).unwrap_or_default();
        Self::from(v1::Event {
            event_id,
            stream_id: notice["stream_id"].as_str().unwrap_or_default().to_owned(),
            version: api::TOMBSTONE_REVISION,
            position,
            event_type: api::TOMBSTONE_TYPE.to_owned(),
            data_content_type: api::BINARY.to_owned(),
            epoch_us,
            ..v1::Event::default()
        })
    }

    /// Like [`Self::with_tombstone`]. Also converts the notice of a new group, without the definition in it.
    #[must_use]
    pub fn of_group(mut event: v1::Event) -> Self {
        if event.stream_id == SUBSCRIPTIONS_STREAM {
            "$persistentSubscriptionConfig".clone_into(&mut event.stream_id);
            "$PersistentConfig".clone_into(&mut event.event_type);
            api::JSON.clone_into(&mut event.data_content_type);
            event.data = "{}".into();
        }
        Self::from(event).with_tombstone()
    }

    pub fn to_message(&self) -> v1::Event {
        match self {
            Self::Stored(stored) => wire::event(stored),
            Self::Message(event) => (**event).clone(),
        }
    }
}

impl From<v1::Event> for Event {
    fn from(event: v1::Event) -> Self {
        Self::Message(Box::new(event))
    }
}

impl EventForm for Event {
    fn of(stored: RecordedEvent) -> Self {
        Self::Stored(stored)
    }

    fn position(&self) -> u64 {
        self.fields().position
    }
}
