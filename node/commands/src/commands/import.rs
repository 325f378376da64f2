//! `reckon import`: stores the events of an export exactly once, in the order of the lines.
//!
//! The import ends at the first line that the store refuses. All lines before it are stored.

mod gaps;
mod kurrentdb;

use gaps::{LateStreams, fill_gap, gap_start};
use reckon_api::client::Error;
use reckon_api::{Client, canonical_id, v1};
use serde::Serialize;

use crate::event_ids::name_stream_of_id;
use crate::event_json::Line;
use crate::failure::Failure;
use crate::input::lines::{NumberedLine, Parse, describe_empty, read_ahead};
use crate::output::Output;
use crate::output::progress::ProgressLine;

/// The most events in one request: the store's limit.
const REQUEST_EVENTS_MAX: usize = 1_000;

/// A request takes no further event once its data, metadata and tags have this size.
const REQUEST_BYTES: usize = 1024 * 1024;

/// Import the events of an export. Events that are already stored are skipped.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon import events.jsonl
  reckon import events.jsonl --preserve
  reckon import --from 'kurrentdb://old-store:2113?tls=false' --follow")]
pub struct Import {
    /// The file with JSON lines or a JSON array, or - for standard input.
    #[arg(value_name = "FILE|-", required_unless_present = "from")]
    file: Option<String>,
    /// Keep the version and the recorded time of each event. The store must be empty before the first run.
    #[arg(long)]
    preserve: bool,
    /// Store erased events in place of versions that the file lacks, also if it does not mark them as removed.
    #[arg(long, requires = "preserve")]
    fill_gaps: bool,
    /// Accept events that were encrypted, also for streams that this store does not encrypt.
    #[arg(long)]
    allow_plain: bool,
    /// Start at this line of the file.
    #[arg(long, value_name = "LINE", default_value_t = 1, hide_default_value = true)]
    from_line: u64,
    #[command(flatten)]
    kurrentdb: kurrentdb::FromKurrentDb,
}

/// The event of a line.
#[derive(Debug)]
struct Parsed {
    event: v1::Event,
    /// The exporting store had removed the earlier events of the stream.
    is_first_readable: bool,
}

impl Parsed {
    fn of(line: &str, preserve: bool) -> Result<Self, String> {
        let event = Line::parse_recorded(line, preserve)?;
        Ok(Self { event, is_first_readable: Line::is_first_readable(line) })
    }
}

impl Import {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if let Some(from) = &self.kurrentdb.from {
            return Box::pin(self.kurrentdb.run(from, client, output)).await;
        }
        let file = self.file.as_deref().expect("clap requires a file without --from");
        let parse: Parse<Parsed> = if self.preserve {
            |line| Parsed::of(line, true)
        } else {
            |line| Parsed::of(line, false)
        };
        let mut input = read_ahead(file, self.from_line, parse)?;
        let (mut report, mut progress) = (Report::default(), ProgressLine::start());
        let (mut lines, mut bytes) = (Vec::new(), 0);
        let mut invalid = None;
        let mut late = LateStreams::default();
        while let Some(next) = input.recv().await {
            match next {
                Ok(line) => {
                    bytes += payload_bytes(&line.read.event);
                    late.add(&line.read.event);
                    lines.push(line);
                }
                Err(failure) => invalid = Some(failure),
            }
            if input.is_empty() || lines.len() == REQUEST_EVENTS_MAX || bytes >= REQUEST_BYTES {
                self.send(client, &lines, &mut report, output).await?;
                lines.clear();
                bytes = 0;
                progress.show(|| report.text());
            }
        }
        self.send(client, &lines, &mut report, output).await?;
        if let Some((line, failure)) = invalid {
            return Err(report.failure(line, failure));
        }
        if report.imported + report.skipped == 0 {
            output.notice(&describe_empty(file, self.from_line))?;
        }
        if let Some(text) = late.describe().filter(|_| self.from_line <= 1) {
            output.notice(&text)?;
        }
        if !self.preserve {
            output.notices(late.describe_gap())?;
        }
        if report.is_reordered {
            output.notice("some events are stored after events that follow them in the file and were already stored")?;
        }
        if output.is_json() { output.json(&report) } else { output.line(&report.text()) }
    }

    /// Imports the lines. If the store refuses one of them, imports the lines before it.
    async fn send(
        &self,
        client: &Client,
        mut lines: &[NumberedLine<Parsed>],
        report: &mut Report,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let mut count = lines.len();
        while !lines.is_empty() {
            let (sent, rest) = lines.split_at(count);
            let events = sent.iter().map(|line| line.read.event.clone()).collect();
            let (preserve, allow_plain) = (self.preserve, self.allow_plain);
            match client.import(v1::ImportRequest { events, preserve, allow_plain }).await {
                Ok(answer) => {
                    if answer.imported > 0 && report.first_imported.is_none() {
                        report.first_imported = Some(sent[0].read.event.event_id.clone());
                    }
                    if let Some(first) = &report.first_imported
                        && answer.skipped > 0
                        && !report.is_reordered
                    {
                        let last = &sent[count - 1].read.event.event_id;
                        report.is_reordered = is_stored_after(client, first, last).await;
                    }
                    report.imported += answer.imported;
                    report.skipped += answer.skipped;
                    for line in sent.iter().filter(|line| line.read.is_first_readable) {
                        output.notice(&self.describe_removal(&line.read.event))?;
                    }
                    (lines, count) = (rest, rest.len());
                }
                Err(error) if count == 1 || error.retryable() => {
                    let filled = self.fill_or_fail(client, &sent[0].read, error).await;
                    output.notice(
                        &filled.map_err(|failure| report.failure(sent[0].line, failure))?,
                    )?;
                }
                // Smaller requests find the line, also if the refusal does not name it.
                Err(error) => count = find_refused_line(&error, sent).unwrap_or(count / 2).max(1),
            }
        }
        Ok(())
    }

    /// Fills the gap for which the store has refused a line, if that is permitted. Returns a notice.
    async fn fill_or_fail(
        &self,
        client: &Client,
        line: &Parsed,
        error: Error,
    ) -> Result<String, Failure> {
        match gap_start(&error, &line.event) {
            Some(first) if line.is_first_readable || self.fill_gaps => {
                fill_gap(client, first, &line.event, "file").await
            }
            _ => Err(name_stream_of_id(client, error).await.into()),
        }
    }

    /// An import removes nothing, because a store accepts no preserved events after a removal.
    fn describe_removal(&self, first: &v1::Event) -> String {
        let v1::Event { stream_id, version, event_id, .. } = first;
        let how = if self.preserve {
            format!("run `reckon stream truncate {stream_id} --before {version}`")
        } else {
            format!("truncate it before event {event_id}")
        };
        format!(
            "the exporting store has removed the events of stream `{stream_id}` below version {version}; to remove \
             them here too, {how} after the last import"
        )
    }
}

/// Whether an event has a higher position than another one. False if the caller may not read them.
async fn is_stored_after(client: &Client, event_id: &str, other_id: &str) -> bool {
    let position = async |event_id: &str| {
        let request = v1::GetEventRequest { event_id: event_id.to_owned(), ..Default::default() };
        client.get_event(request).await.ok().map(|event| event.position)
    };
    position(event_id).await.zip(position(other_id).await).is_some_and(|(own, other)| own > other)
}

fn payload_bytes(event: &v1::Event) -> usize {
    event.data.len() + event.metadata.len() + event.tags.iter().map(String::len).sum::<usize>()
}

/// The index of the first line with the event id that a refusal names.
fn find_refused_line(error: &Error, lines: &[NumberedLine<Parsed>]) -> Option<usize> {
    let event_id = error.value("event_id")?;
    lines.iter().position(|line| canonical_id(&line.read.event.event_id) == event_id)
}

#[derive(Debug, Default, Serialize)]
struct Report {
    imported: u64,
    skipped: u64,
    /// The first event id of the first request that has stored events.
    #[serde(skip)]
    first_imported: Option<String>,
    /// That event is stored after one of a later line.
    #[serde(skip)]
    is_reordered: bool,
}

impl Report {
    fn text(&self) -> String {
        format!("{} imported, {} already stored", self.imported, self.skipped)
    }

    fn failure(&self, line: u64, source: Failure) -> Failure {
        Failure::Import {
            line,
            acknowledged: self.imported + self.skipped,
            source: Box::new(source),
        }
    }
}
