//! Checks that a file is the beginning of what the store would export. Another store, or a restored one, has other
//! events at the same positions, and a resumed export would skip them.

use std::collections::HashSet;

use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use serde::Deserialize;

use crate::arguments::read_from::From;
use crate::failure::Failure;

/// The most events at the end of a file that are compared with the store.
pub const COMPARED_EVENTS_MAX: usize = 1_000;

/// An event in a line of an export.
#[derive(Debug, Deserialize)]
pub struct Exported {
    event_id: String,
    pub position: u64,
    #[serde(default)]
    pub stream: String,
    #[serde(default)]
    pub version: u64,
    #[serde(default)]
    pub epoch_us: u64,
    encryption_key: Option<String>,
}

impl Exported {
    fn is(&self, event: &v1::Event) -> bool {
        (&self.event_id, self.position) == (&event.event_id, event.position)
    }
}

/// Refuses to continue a file that ends with `tail`, unless it has each event that `selected` selects in these
/// positions and no other one of the store, and the store has or had its last event. Returns a notice if that cannot
/// be decided.
pub(crate) async fn check_history(
    client: &Client,
    selected: &v1::ReadAllRequest,
    tail: &[Exported],
) -> Result<Option<String>, Failure> {
    let (Some(first), Some(last)) = (tail.first(), tail.last()) else { return Ok(None) };
    let request = v1::ReadAllRequest {
        direction: v1::Direction::Backward.into(),
        from: Some(From::At(last.position).to_message()),
        limit: tail.len() as u64,
        ..selected.clone()
    };
    let mut stored = client.read_all(request).await?;
    let (mut has_last, next_position) = (false, stored.header().next_position);
    let mut unselected: Vec<_> = tail.iter().collect();
    while let Some(event) = stored.try_next().await? {
        has_last |= last.is(&event);
        let is_before_tail = event.position < first.position && event.epoch_us <= first.epoch_us;
        if is_before_tail {
            break;
        }
        unselected.retain(|line| !line.is(&event));
        if !tail.iter().any(|line| line.is(&event)) {
            let v1::Event { event_id, position, .. } = event;
            return Err(other_history(format!(
                "the file does not have the store's event {event_id} at position {position}"
            )));
        }
    }
    let Exported { event_id, position, .. } = last;
    let is_known =
        has_last || (*position < next_position && was_removed(client, selected, last).await?);
    if !is_known {
        return Err(other_history(format!(
            "the export of this store does not have the file's last event {event_id} at position {position}"
        )));
    }
    if let Some(line) = find_readable(client, selected, &unselected).await? {
        let message = format!(
            "the filters do not select the file's event {} at position {}",
            line.event_id, line.position
        );
        if line.encryption_key.is_none() {
            return Err(other_history(message));
        }
        return Ok(Some(format!("{message}: it is erased, or the file has other filters")));
    }
    Ok((!has_last).then(|| {
        "the store has removed the version of the file's last event, so it cannot be checked that the file is from \
         this store; if it is from another one or from before a restore, use a new file"
            .to_owned()
    }))
}

/// Finds a line whose version the store still has. Asks for the last line of each stream.
async fn find_readable<'a>(
    client: &Client,
    selected: &v1::ReadAllRequest,
    lines: &[&'a Exported],
) -> Result<Option<&'a Exported>, Failure> {
    let mut asked = HashSet::new();
    for &line in lines.iter().rev() {
        if !asked.insert(&line.stream) {
            continue;
        }
        let (stream_id, consistency) = (line.stream.clone(), selected.consistency);
        match client.get_stream(v1::GetStreamRequest { stream_id, consistency }).await {
            Ok(stream) if stream.exists && stream.first_version <= line.version.cast_signed() => {
                return Ok(Some(line));
            }
            Err(error) if error.retryable() => return Err(error.into()),
            // The caller may lack the right on this stream.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(None)
}

async fn was_removed(
    client: &Client,
    selected: &v1::ReadAllRequest,
    event: &Exported,
) -> Result<bool, Failure> {
    if event.stream.is_empty() {
        return Ok(false);
    }
    let (stream_id, consistency) = (event.stream.clone(), selected.consistency);
    let stream = client.get_stream(v1::GetStreamRequest { stream_id, consistency }).await?;
    Ok(has_removed(&stream, event.version, event.epoch_us))
}

/// Whether this version of the stream is removed, and its times permit that it was an event of this time.
pub fn has_removed(stream: &v1::StreamInfo, version: u64, epoch_us: u64) -> bool {
    let version = version.cast_signed();
    let has_its_time = if stream.last_version == version {
        stream.last_epoch_us == epoch_us
    } else {
        stream.last_epoch_us >= epoch_us
    };
    stream.first_version > version && has_its_time
}

fn other_history(message: String) -> Failure {
    let hint = "the file is from another store, from before a restore, or has other filters: use a new file";
    Failure::Usage { message, hint: Some(hint) }
}
