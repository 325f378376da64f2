//! Finds the event that already has an id.

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};

/// Adds the stream that has the id to a refusal with `EVENT_ID_REUSED`, if the caller may read this stream.
pub(crate) async fn name_stream_of_id(client: &Client, mut error: Error) -> Error {
    if let Error::Refused { reason: Some(Reason::EventIdReused), message, metadata, .. } =
        &mut error
        && let Some(event_id) = metadata.get("event_id").cloned()
        && let Ok(event) =
            client.get_event(v1::GetEventRequest { event_id, consistency: None }).await
    {
        let v1::Event { stream_id, version, .. } = event;
        *message = format!("{message} (stream {stream_id:?} has it at version {version})");
        metadata.insert("stream".to_owned(), stream_id);
    }
    error
}
