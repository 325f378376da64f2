//! The settings of a persistent subscription of the KurrentDB protocol, a group, that change its delivery.

use reckon_api::v1;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, StreamRead};
use serde::Deserialize;

use crate::dispatch::Key;

/// The type of an event whose data is `version@stream`.
pub const LINK_TYPE: &str = "$>";

/// A part of the JSON in the field `kurrentdb` of a definition.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default)]
pub struct GroupSettings {
    pub strategy: GroupStrategy,
    pub resolve_links: bool,
    pub system_events: bool,
}

/// How a group shares its events among its consumers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub enum GroupStrategy {
    /// One consumer receives all events until it is full.
    DispatchToSingle,
    #[default]
    RoundRobin,
    /// A stream keeps its consumer. A link belongs to the stream of its target.
    Pinned,
    /// A correlation keeps its consumer. Events without one are pinned by their stream.
    PinnedByCorrelation,
}

impl GroupStrategy {
    pub const fn is_pinned(self) -> bool {
        matches!(self, Self::Pinned | Self::PinnedByCorrelation)
    }
}

impl GroupSettings {
    /// `None`: the subscription is not a group.
    pub fn of(definition: &v1::SubscriptionDefinition) -> Option<Self> {
        definition
            .is_of_kurrentdb()
            .then(|| serde_json::from_str(&definition.kurrentdb).unwrap_or_default())
    }

    /// Whether the key of a link depends on its target, which may be in a file.
    pub fn reads_targets(self) -> bool {
        self.resolve_links && self.strategy == GroupStrategy::PinnedByCorrelation
    }

    /// The key of an event in a pinned group.
    pub fn key(self, stored: &RecordedEvent, reader: &StateReader) -> Result<Key, ReadError> {
        let event = stored.event();
        let link = link_target(stored);
        let stream_id = link.map_or(stored.stream_id(), |(_, name)| name);
        if self.strategy == GroupStrategy::Pinned {
            return Ok(stream_id.into());
        }
        if !self.reads_targets() {
            return Ok(event.correlation_id.unwrap_or(stream_id).into());
        }
        let mut target = None;
        if let Some(from) = link.and_then(|(version, _)| version.parse().ok()) {
            let read = StreamRead { from, last: from, events_max: 1, ..StreamRead::of(stream_id) };
            target = reader.without_decryption().read_stream(&read)?.events.pop();
        }
        let key = target.as_ref().unwrap_or(stored).event().correlation_id.unwrap_or(stream_id);
        // Consumers see the key, also without a right on the target.
        Ok(uuid::Uuid::new_v5(&uuid::Uuid::NAMESPACE_OID, key.as_bytes()).to_string().into())
    }
}

/// The version and the stream that an event of [`LINK_TYPE`] names.
pub(crate) fn link_target(stored: &RecordedEvent) -> Option<(&str, &str)> {
    let event = stored.event();
    let data = (event.event_type == LINK_TYPE).then_some(event.data)?;
    let (version, name) = str::from_utf8(data).ok()?.split_once('@')?;
    (1..=reckon_base::limits::STREAM_ID_BYTES_MAX).contains(&name.len()).then_some((version, name))
}
