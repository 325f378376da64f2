//! The versions that a source lacks. A store assigns versions without gaps, so an import that preserves them fills a gap
//! with erased events.

use reckon_api::client::Error;
use reckon_api::{Client, foreign_event_id, v1};

use super::error::Stop;
use crate::count;
use crate::limits::{GAP_VERSIONS_MAX, REQUEST_EVENTS_MAX};

/// The type of the events that fill a gap.
pub const GAP_TYPE: &str = "RemovedBeforeImport";

/// The first version that a stream lacks, if the store has refused an event for this reason.
pub fn gap_start(error: &Error, event: &v1::Event) -> Option<u64> {
    error.value("next_version")?.parse().ok().filter(|next| *next < event.version)
}

/// Stores an erased event for each version from `first` to the one before `event`, with its time. Returns a notice.
pub async fn fill_gap(client: &Client, first: u64, event: &v1::Event) -> Result<String, Stop> {
    let stream = &event.stream_id;
    let versions = event.version - first;
    if versions > GAP_VERSIONS_MAX {
        return Err(Stop::GapTooLarge { stream: stream.clone(), versions });
    }
    let filler = |version| v1::Event {
        event_id: foreign_event_id(&format!("{}/{version}", event.event_id)).to_string(),
        stream_id: stream.clone(),
        version,
        event_type: GAP_TYPE.to_owned(),
        epoch_us: event.epoch_us,
        erased: true,
        ..v1::Event::default()
    };
    for from in (first..event.version).step_by(REQUEST_EVENTS_MAX) {
        let events = (from..event.version).take(REQUEST_EVENTS_MAX).map(filler).collect();
        client.import(v1::ImportRequest { events, preserve: true, ..Default::default() }).await?;
    }
    Ok(format!(
        "the source lacks {} of stream `{stream}` from version {first} on: erased events of the type {GAP_TYPE} take \
         their place",
        count(versions, "event")
    ))
}
