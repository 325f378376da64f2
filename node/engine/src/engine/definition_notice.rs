//! Notices about links and schemas. From feature level 6 on, apply writes each change as an event of the system stream
//! `$links` or `$schemas`. Its data is the definition, and its metadata has the remaining fields as JSON.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::notice::notice_id;
use super::schemas::Enforcement;
use super::{Engine, FeatureLevel, ReadError, RecordedEvent};
use crate::event::{EventDraft, encode_record};

/// The stream with the changes of all links.
pub(super) const LINKS_STREAM: &str = "$links";
/// The stream with the changes of all schemas.
pub(super) const SCHEMAS_STREAM: &str = "$schemas";

/// The content type of definitions.
pub(super) const DEFINITION_CONTENT_TYPE: &str = "application/protobuf";

/// The event types of both streams, in the order of [`DefinitionChange::ALL`].
pub(super) const LINK_NOTICE_TYPES: [&str; 3] = ["$LinkCreated", "$LinkUpdated", "$LinkDeleted"];
pub(super) const SCHEMA_NOTICE_TYPES: [&str; 3] =
    ["$SchemaCreated", "$SchemaUpdated", "$SchemaDeleted"];

/// A notice about a link or a schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefinitionNotice {
    pub position: u64,
    /// Time that the leader assigned to the command, in microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub change: DefinitionChange,
    /// The state after the change; for a deletion, the last one.
    pub defined: Defined,
    /// In the encoding of the service.
    pub definition: Bytes,
}

/// The kind of a change of a subscription, a link or a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefinitionChange {
    Created,
    Updated,
    Deleted,
}

/// A link, or the current version of a schema, without its definition. Apply stores its JSON, so another form needs a
/// feature level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Defined {
    Link {
        name: String,
        running: bool,
        /// The change has replaced the definition.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        redefined: bool,
    },
    Schema {
        event_type: String,
        version: u32,
        enforcement: Enforcement,
        registered_at_us: u64,
    },
}

impl DefinitionChange {
    const ALL: [Self; 3] = [Self::Created, Self::Updated, Self::Deleted];
}

impl Defined {
    /// The stream of the notices, and their event types.
    const fn stream_and_types(&self) -> (&'static str, [&'static str; 3]) {
        match self {
            Self::Link { .. } => (LINKS_STREAM, LINK_NOTICE_TYPES),
            Self::Schema { .. } => (SCHEMAS_STREAM, SCHEMA_NOTICE_TYPES),
        }
    }
}

impl DefinitionNotice {
    /// Reads the notice from an event of `$links` or `$schemas`; `None` if the event is no notice.
    pub(super) fn of_event(recorded: &RecordedEvent) -> Option<Self> {
        let event = recorded.event();
        let defined: Defined = serde_json::from_slice(event.metadata).ok()?;
        let (_, types) = defined.stream_and_types();
        let index = types.iter().position(|name| *name == event.event_type)?;
        Some(Self {
            position: recorded.position,
            epoch_us: event.occurred_at_us?.cast_unsigned(),
            change: DefinitionChange::ALL[index],
            defined,
            definition: Bytes::copy_from_slice(event.data),
        })
    }
}

impl Engine {
    /// Appends a notice, if the store has the feature level for it.
    pub(super) fn write_definition_notice(
        &mut self,
        change: DefinitionChange,
        defined: &Defined,
        definition: &[u8],
    ) -> Result<(), ReadError> {
        if self.state.level < FeatureLevel::DEFINITION_NOTICES {
            return Ok(());
        }
        let (stream_id, types) = defined.stream_and_types();
        let metadata = serde_json::to_vec(defined).expect("texts and numbers are always JSON");
        let event_id = notice_id(self.state.next_position);
        let mut draft = EventDraft::new(event_id, types[change as usize], definition);
        draft.data_content_type = DEFINITION_CONTENT_TYPE;
        draft.metadata = &metadata;
        // The store time of the event may be earlier: see `push_between_imports`.
        draft.occurred_at_us = Some(self.state.epoch_us.cast_signed());
        let record =
            encode_record(stream_id, &[draft]).expect("a stream name and one event make a record");
        let head = self.head(stream_id)?;
        self.active.add_record_bytes(record.bytes().len());
        self.push_between_imports(record, head);
        Ok(())
    }
}
