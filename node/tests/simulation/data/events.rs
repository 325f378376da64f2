//! The streams and events of these clients. The content of an event depends on its id only.

use rand::rngs::StdRng;
use reckon_api::v1;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::machine::random_id;

/// The start of the names of all these streams. Their scavenges archive the events.
pub const PREFIX: &str = "data-";
pub const PLAIN_STREAM: &str = "data-plain";
/// Never scavenged, because a late import would store removed events again.
pub const IMPORTED_STREAM: &str = "data-imported";
/// Each stream with this prefix has its own key.
pub const SECRET_PREFIX: &str = "data-secret-";
/// The encrypted stream that is never erased.
pub const KEPT_STREAM: &str = "data-secret-kept";
pub const LINK: &str = "large";
pub const LINK_STREAM: &str = "$link:large";
/// The link selects the events with at least this amount.
pub const LINKED_AMOUNT_MIN: i64 = 80;
pub const EVENT_TYPE: &str = "Ordered";
/// A text in each encrypted event. No part of it occurs elsewhere, so LZ4 keeps its first occurrence in a block.
pub const SECRET_TEXT: &str = "QZXJ~WVKY^HGMB";
/// The corresponding text in all other events.
pub const PLAIN_TEXT: &str = "JQVZ^KXWG~YBHP";

/// The kind of an event. Its number is the byte of the id with the UUID version, which is 4 in other workloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Content {
    Valid = 0x81,
    /// Violates the schema.
    Invalid = 0x82,
    /// Valid, and sent to encrypted streams only.
    Secret = 0x83,
}

impl Content {
    /// `None`: the event belongs to another workload.
    pub fn of(id: Uuid) -> Option<Self> {
        [Self::Valid, Self::Invalid, Self::Secret]
            .into_iter()
            .find(|it| *it as u8 == id.as_bytes()[6])
    }

    pub fn random_id(self, rng: &mut StdRng) -> Uuid {
        let mut bytes = random_id(rng).into_bytes();
        bytes[6] = self as u8;
        Uuid::from_bytes(bytes)
    }
}

/// The stream that is erased after this number of other erasures.
pub fn erasable_stream(number: usize) -> String {
    format!("{SECRET_PREFIX}{number}")
}

pub fn amount(id: Uuid) -> i64 {
    if Content::of(id) == Some(Content::Invalid) { -1 } else { i64::from(id.as_bytes()[15]) }
}

pub fn note(id: Uuid) -> String {
    let text = if Content::of(id) == Some(Content::Secret) { SECRET_TEXT } else { PLAIN_TEXT };
    format!("{text} {:08x}", id.as_fields().0)
}

/// The data as clients send it.
pub fn data_of(id: Uuid) -> Value {
    json!({ "amount": amount(id), "note": note(id) })
}

/// Whether the event is erased completely, and belongs to a stream that clients erase.
pub fn is_erased(event: &v1::Event) -> bool {
    let stream = &event.stream_id;
    event.erased
        && event.data.is_empty()
        && stream.starts_with(SECRET_PREFIX)
        && stream != KEPT_STREAM
}

/// The id, stream and position of an event, or of the source of a derived event.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Deserialize)]
pub struct Origin {
    #[serde(rename = "source_event_id")]
    pub id: Uuid,
    #[serde(rename = "source_stream")]
    pub stream: String,
    #[serde(rename = "source_position")]
    pub position: u64,
}

impl Origin {
    /// Wrong metadata gives an origin that no event has.
    pub fn of(event: &v1::Event) -> Self {
        if event.stream_id == LINK_STREAM {
            return serde_json::from_slice(&event.metadata).unwrap_or_default();
        }
        let id = Uuid::parse_str(&event.event_id).unwrap_or_default();
        Self { id, stream: event.stream_id.clone(), position: event.position }
    }
}
