//! Appends that are safe to retry.

use uuid::Uuid;

use super::Client;
use super::error::Error;
use crate::v1;

/// The state that a stream must have before an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Expect {
    /// The stream may be in any state.
    #[default]
    Any,
    /// The stream has never had an event, or is deleted.
    NoStream,
    /// The stream has at least one event.
    StreamExists,
    /// The stream's last event has exactly this version.
    Version(u64),
}

impl Expect {
    const ANY: i64 = -2;
    const NO_STREAM: i64 = -1;

    /// Converts the expectation to its protocol message. A version above the protocol's maximum is replaced by that
    /// maximum; no stream has such a version.
    pub fn to_message(self) -> v1::Expectation {
        use v1::expectation::Kind;
        let kind = match self {
            Self::Any => Kind::Version(Self::ANY),
            Self::NoStream => Kind::Version(Self::NO_STREAM),
            Self::StreamExists => Kind::StreamExists(true),
            Self::Version(version) => Kind::Version(i64::try_from(version).unwrap_or(i64::MAX)),
        };
        v1::Expectation { kind: Some(kind) }
    }
}

impl Client {
    /// Appends events to one or more streams atomically. Events without an id get a UUIDv7 before the first attempt, so
    /// that the append takes effect only once even if it is retried.
    pub async fn append(
        &self,
        mut request: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Error> {
        name_events(&mut request);
        self.call_append(request).await
    }

    /// Appends events to one stream.
    pub async fn append_to(
        &self,
        stream_id: impl Into<String>,
        expect: Expect,
        events: Vec<v1::NewEvent>,
    ) -> Result<v1::AppendResponse, Error> {
        let append = v1::StreamAppend {
            stream_id: stream_id.into(),
            expectation: Some(expect.to_message()),
            events,
        };
        self.append(v1::AppendRequest { appends: vec![append], condition: None, history: None })
            .await
    }
}

/// Generates an id for every event that has none.
pub(super) fn name_events(request: &mut v1::AppendRequest) {
    for event in request.appends.iter_mut().flat_map(|append| &mut append.events) {
        if event.event_id.as_deref().is_none_or(str::is_empty) {
            let id = Uuid::now_v7().hyphenated();
            event.event_id = Some(id.encode_lower(&mut Uuid::encode_buffer()).to_owned());
        }
    }
}

impl v1::AppendCondition {
    /// Creates a condition that fails if an event matches which was stored after a read. `next_position` is the value
    /// that the read returned. Works with servers of all versions.
    #[expect(deprecated, reason = "version 0.1.0 supports only this field")]
    pub fn nothing_since(query: v1::Query, next_position: u64) -> Self {
        Self {
            query: Some(query),
            from_position: Some(next_position),
            after_position: next_position.checked_sub(1),
            accept_incomplete: false,
        }
    }
}
