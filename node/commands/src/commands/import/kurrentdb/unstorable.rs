//! Passes the events that a store cannot accept. A placeholder keeps the id, the version and the time of such an event,
//! so the rest of its stream keeps its versions, and a later run recognises it.

use std::time::{Duration, UNIX_EPOCH};

use reckon_api::client::Error;
use reckon_api::{Reason, v1};
use reckon_kurrentdb_api as api;
use serde_json::json;
use tonic::Code;

use super::event::replaced_id;
use super::{CLOCK_ERROR_MAX, Copy, refusal_of};
use crate::failure::Failure;

pub const PLACEHOLDER_TYPE: &str = "SkippedAtImport";

/// Whether the store refuses the name of the stream, and so all of its events.
pub fn is_stream_refused(error: &Error) -> bool {
    matches!(error.value("field"), Some("events[0].stream_id" | "stream_id"))
}

/// Whether the cause of a refusal is the content of the event, and not the state of the store or the caller's rights.
pub fn is_content_refused(error: &Error) -> bool {
    match error.reason() {
        Some(Reason::SchemaViolation) => true,
        Some(Reason::LimitExceeded) => {
            error.value("field").is_some_and(|it| it.starts_with("events"))
        }
        Some(Reason::InvalidArgument) => error.value("field") == Some("events[0].event_type"),
        Some(_) => false,
        // The request is too large for gRPC.
        None => matches!(error, Error::Refused { code: Code::OutOfRange, .. }),
    }
}

impl Copy<'_> {
    /// Replaces an event by its placeholder.
    pub(super) fn skip_event(
        &mut self,
        event: &mut v1::Event,
        error: &Error,
    ) -> Result<(), Failure> {
        // Without its tombstone, a deleted stream would stay readable.
        if !self.options.skip_unstorable || event.erased || event.event_type == api::TOMBSTONE_TYPE
        {
            return Err(refusal_of(event, error));
        }
        self.report.unstorable += 1;
        self.output.notice(&format!(
            "revision {} of stream `{}` with the id {} is not copied: {error}",
            event.version, event.stream_id, event.event_id
        ))?;
        // The message of the refusal may quote data, and metadata is not encrypted.
        let metadata = json!({
            "type": format!("{:.256}", event.event_type),
            "reason": error.reason().unwrap_or(Reason::LimitExceeded).as_str(),
        });
        *event = v1::Event {
            event_type: PLACEHOLDER_TYPE.to_owned(),
            data: bytes::Bytes::new(),
            erased: true,
            metadata: metadata.to_string().into(),
            metadata_content_type: api::JSON.to_owned(),
            ..std::mem::take(event)
        };
        Ok(())
    }

    /// Leaves out an event whose stream cannot exist.
    pub(super) fn skip_stream(&mut self, event: &v1::Event, error: &Error) -> Result<(), Failure> {
        if !self.options.skip_unstorable {
            return Err(refusal_of(event, error));
        }
        self.report.unstorable += 1;
        if self.report.unstorable_streams.insert(event.stream_id.clone()) {
            self.output.notice(&format!("stream `{}` is not copied: {error}", event.stream_id))?;
        }
        Ok(())
    }

    /// Gives an event from the future the time of the event before it. All later events would inherit its own.
    pub(super) fn limit_time(
        &mut self,
        event: &mut v1::Event,
        before_us: u64,
    ) -> Result<(), Failure> {
        let latest = UNIX_EPOCH.elapsed().unwrap_or_default() + CLOCK_ERROR_MAX;
        if !self.options.skip_unstorable || Duration::from_micros(event.epoch_us) <= latest {
            return Ok(());
        }
        event.occurred_at_us = Some(event.epoch_us.cast_signed());
        event.epoch_us = before_us;
        self.output.notice(&format!(
            "revision {} of stream `{}` has a time in the future, which is kept as occurred_at_us",
            event.version, event.stream_id
        ))
    }

    /// Whether an earlier run has stored a placeholder for the event.
    pub(super) async fn has_placeholder(&self, event: &v1::Event) -> Result<bool, Failure> {
        let replaced = replaced_id(&event.event_id, &event.stream_id, event.version);
        for event_id in [event.event_id.clone(), replaced] {
            match self.client.get_event(v1::GetEventRequest { event_id, consistency: None }).await {
                Ok(it) if it.stream_id == event.stream_id && it.version == event.version => {
                    return Ok(it.event_type == PLACEHOLDER_TYPE);
                }
                Err(error) if error.retryable() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(false)
    }
}
