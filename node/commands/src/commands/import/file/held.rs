//! Holds back the lines of a stream if the store cannot tell whether it has removed them.
//!
//! The first readable event of the stream settles that: the lines before it were stored before it.

use std::collections::HashMap;

use futures::TryStreamExt as _;
use reckon_api::client::Error;
use reckon_api::{Client, canonical_id, v1};
use reckon_import::{Row, RowTime};

use super::fault::quoted;
use super::passes::line_of;
use crate::arguments::read_from::From;
use crate::failure::Failure;
use crate::output::words::count;

#[derive(Debug)]
pub struct HeldStreams {
    streams: HashMap<String, HeldStream>,
    /// The option `--skip-removed`.
    skips_doubtful: bool,
    /// The lines that count as stored and removed since.
    pub removed: u64,
}

/// What an import does with a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passage {
    Send,
    Hold,
    /// All removed events of its stream are accounted for.
    StoreAsNew,
}

#[derive(Debug)]
struct HeldStream {
    first_line: u64,
    lines: u64,
    /// The number of events that the stream has removed.
    first_version: u64,
    /// The store accepts an event with a later time.
    new_after_us: i64,
    /// `None`: the stream has no such event, or the caller may not read it.
    first_readable_id: Option<String>,
}

impl HeldStreams {
    pub fn new(skips_doubtful: bool) -> Self {
        Self { streams: HashMap::new(), skips_doubtful, removed: 0 }
    }

    /// Holds the stream of a row that the store has refused with `EVENTS_MISSING`, beginning with that row.
    pub async fn hold(&mut self, client: &Client, row: &Row, refusal: &Error) -> Result<(), Error> {
        let number = |name| refusal.value(name).and_then(|it| it.parse::<u64>().ok());
        let first_version = number("first_version").unwrap_or_default();
        let stream_id = &row.event.stream_id;
        let stream = HeldStream {
            first_line: line_of(row),
            lines: 1,
            first_version,
            new_after_us: number("new_after_us").map_or(i64::MAX, u64::cast_signed),
            first_readable_id: find_id(client, stream_id, first_version).await?,
        };
        self.streams.insert(stream_id.clone(), stream);
        Ok(())
    }

    pub fn has(&self, row: &Row) -> bool {
        self.streams.contains_key(&row.event.stream_id)
    }

    /// Takes the next row of the file.
    pub fn pass(&mut self, row: &Row) -> Passage {
        let Some(stream) = self.streams.get_mut(&row.event.stream_id) else { return Passage::Send };
        let is_readable =
            stream.first_readable_id.as_deref() == Some(&*canonical_id(&row.event.event_id));
        let is_later = matches!(row.time, RowTime::At(time_us) if time_us > stream.new_after_us);
        let passage = if is_readable && stream.lines <= stream.first_version {
            Passage::Send
        } else if self.skips_doubtful && (is_later || stream.lines >= stream.first_version) {
            Passage::StoreAsNew
        } else {
            stream.lines += 1;
            return Passage::Hold;
        };
        self.removed += stream.lines;
        self.streams.remove(&row.event.stream_id);
        passage
    }

    /// At the end of the file: fails if lines are still held.
    pub fn finish(&mut self) -> Result<(), Failure> {
        let lines: u64 = self.streams.values().map(|it| it.lines).sum();
        let first = self.streams.iter().min_by_key(|(_, stream)| stream.first_line);
        let Some((name, first)) = first.filter(|_| !self.skips_doubtful) else {
            self.removed += lines;
            return Ok(());
        };
        Err(Failure::Finding {
            message: format!(
                "line {}: stream {} has removed events, and the store cannot tell whether this was one of them; the \
                 import has left out {} of {}, and has stored all others",
                first.first_line,
                quoted(name),
                count(lines, "event"),
                count(self.streams.len() as u64, "such stream")
            ),
            hint: "--skip-removed counts these events as stored, and --accept-incomplete stores them",
        })
    }
}

async fn find_id(client: &Client, stream_id: &str, version: u64) -> Result<Option<String>, Error> {
    let request = v1::ReadRequest {
        stream_id: stream_id.to_owned(),
        from: Some(From::At(version).to_message()),
        limit: 1,
        ..v1::ReadRequest::default()
    };
    let reading = async { client.read(request).await?.try_next().await };
    match reading.await {
        Err(error) if error.retryable() => Err(error),
        found => Ok(found.ok().flatten().map(|event| event.event_id)),
    }
}
