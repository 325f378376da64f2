//! The generated code of the KurrentDB protocol. The node serves it, and the command line imports events by it.

use bytes::Bytes;
pub use generated::event_store::client::{
    gossip, persistent_subscriptions as groups, projections, server_features as features, streams,
};
pub use generated::kurrentdb::protocol::v2::streams as sessions;
pub use generated::messages::*;
use prost::Message as _;
use tonic::Status;
use uuid::Uuid;

#[allow(clippy::pedantic, clippy::large_enum_variant, reason = "generated code")]
mod generated {
    include!("../generated/protocol.rs");
    include!("../generated/wire_messages.rs");
}

/// The encoded descriptors of the protocol.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The key of the property with the type of an event.
pub const TYPE: &str = "type";
/// The key of the property that is [`JSON`] or [`BINARY`].
pub const CONTENT_TYPE: &str = "content-type";
/// The key of the property with the time of an event, in ticks since 1970.
pub const CREATED: &str = "created";
pub const JSON: &str = "application/json";
pub const BINARY: &str = "application/octet-stream";
pub const TICKS_PER_MICROSECOND: u64 = 10;

/// The type of an event whose data is `revision@stream`.
pub const LINK_TYPE: &str = "$>";
/// The type of the events in a metadata stream.
pub const METADATA_TYPE: &str = "$metadata";
/// The type of the last event of a stream with a tombstone, and its revision.
pub const TOMBSTONE_TYPE: &str = "$streamDeleted";
pub const TOMBSTONE_REVISION: u64 = i64::MAX.cast_unsigned();

impl Id {
    /// An id as two numbers.
    pub const fn halves(id: Uuid) -> Self {
        let (high, low) = id.as_u64_pair();
        let halves = IdHalves { high: high.cast_signed(), low: low.cast_signed() };
        Self { form: Some(id::Form::Halves(halves)) }
    }

    /// `None`: the id is empty, or its text is not a UUID.
    pub fn to_uuid(&self) -> Option<Uuid> {
        match self.form.as_ref()? {
            id::Form::Halves(IdHalves { high, low }) => {
                Some(Uuid::from_u64_pair(high.cast_unsigned(), low.cast_unsigned()))
            }
            id::Form::Text(text) => Uuid::try_parse(text).ok(),
        }
    }
}

impl ReadResponse {
    /// Decodes the event. `None`: this is another message.
    pub fn into_event(self) -> Result<Option<ReadEvent>, Status> {
        let Some(read_response::Content::Event(bytes)) = self.content else { return Ok(None) };
        ReadEvent::decode(bytes).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

impl StreamName {
    pub fn of(name: impl Into<String>) -> Self {
        Self { name: name.into().into() }
    }
}

impl Position {
    pub const fn at(position: u64) -> Self {
        Self { commit: position, prepare: position }
    }
}

impl Property {
    pub fn new(key: &'static str, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: value.into() }
    }

    /// The value of a key. As in a map, the last entry counts.
    pub fn find<'a>(properties: &'a [Self], key: &str) -> Option<&'a [u8]> {
        properties.iter().rfind(|property| property.key == key).map(|property| &*property.value)
    }
}

/// The content type for the metadata of an event, which has none in this protocol.
pub fn metadata_content_type(metadata: &[u8]) -> &'static str {
    let text = metadata.strip_prefix("\u{feff}".as_bytes()).unwrap_or(metadata).trim_ascii_start();
    if metadata.is_empty() || text.starts_with(b"{") { JSON } else { BINARY }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_halves_are_signed_and_big_endian() {
        let id = Uuid::try_parse("ffffffff-ffff-fffe-0000-000000000003").unwrap();
        assert_eq!(Id::halves(id).form, Some(id::Form::Halves(IdHalves { high: -2, low: 3 })));
        assert_eq!(Id::halves(id).to_uuid(), Some(id));
    }
}
