//! The versions that a file lacks. A store assigns versions without gaps, so an import that preserves them fills a gap
//! with erased events.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use reckon_api::client::Error;
use reckon_api::{Client, foreign_event_id, v1};

use super::REQUEST_EVENTS_MAX;
use crate::failure::Failure;
use crate::output::words::count;

/// The type of the events that fill a gap.
const PLACEHOLDER_TYPE: &str = "RemovedBeforeImport";

/// The most versions in a gap that is filled.
const GAP_VERSIONS_MAX: u64 = 10_000_000;

/// The first version that a stream lacks, if the store has refused an event for this reason.
pub fn gap_start(error: &Error, event: &v1::Event) -> Option<u64> {
    error.value("next_version")?.parse().ok().filter(|next| *next < event.version)
}

/// Stores a placeholder for each version from `first` to the one before `event`. Returns a notice about `origin`.
pub(crate) async fn fill_gap(
    client: &Client,
    first: u64,
    event: &v1::Event,
    origin: &str,
) -> Result<String, Failure> {
    let (stream, versions) = (&event.stream_id, event.version - first);
    if versions > GAP_VERSIONS_MAX {
        return Err(Failure::Usage {
            message: format!(
                "stream `{stream}` lacks {versions} versions, at most {GAP_VERSIONS_MAX} are filled"
            ),
            hint: Some("import a new export into an empty store"),
        });
    }
    let placeholder = |version| v1::Event {
        event_id: foreign_event_id(&format!("{}/{version}", event.event_id)).to_string(),
        stream_id: stream.clone(),
        version,
        event_type: PLACEHOLDER_TYPE.to_owned(),
        epoch_us: event.epoch_us,
        erased: true,
        ..v1::Event::default()
    };
    for from in (first..event.version).step_by(REQUEST_EVENTS_MAX) {
        let events = (from..event.version).take(REQUEST_EVENTS_MAX).map(placeholder).collect();
        client.import(v1::ImportRequest { events, preserve: true, allow_plain: false }).await?;
    }
    Ok(format!(
        "the {origin} lacks {} of stream `{stream}` from version {first} on: erased events of the type \
         {PLACEHOLDER_TYPE} take their place",
        count(versions, "event")
    ))
}

/// Finds the streams whose first line is above version 0, and versions that are missing between lines.
#[derive(Debug, Default)]
pub struct LateStreams {
    /// The last version by the hash of the name, because a file may have millions of streams.
    seen: HashMap<u64, u64>,
    hasher: RandomState,
    late: u64,
    example: Option<(String, u64)>,
    /// The first missing version after a line of its stream.
    gap: Option<(String, u64)>,
}

impl LateStreams {
    pub fn add(&mut self, event: &v1::Event) {
        match self.seen.insert(self.hasher.hash_one(&event.stream_id), event.version) {
            None if event.version > 0 => {
                self.late += 1;
                self.example.get_or_insert_with(|| (event.stream_id.clone(), event.version));
            }
            Some(last) if event.version.saturating_sub(last) > 1 => {
                self.gap.get_or_insert_with(|| (event.stream_id.clone(), last + 1));
            }
            _ => {}
        }
    }

    pub fn describe_gap(&self) -> Option<String> {
        let (stream, version) = self.gap.as_ref()?;
        Some(format!("the file skips versions, first version {version} of stream `{stream}`"))
    }

    pub fn describe(&self) -> Option<String> {
        let (stream, version) = self.example.as_ref()?;
        Some(format!(
            "the file lacks the beginning of {}: `{stream}` begins at version {version}",
            count(self.late, "stream")
        ))
    }
}
