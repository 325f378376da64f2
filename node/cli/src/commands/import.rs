//! `reckon import`: stores the events of an export exactly once, in the order of the lines.
//!
//! The import ends at the first line that the store refuses. All lines before it are stored.

use reckon_api::client::Error;
use reckon_api::{Client, canonical_id, v1};
use serde::Serialize;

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
  reckon import events.jsonl --preserve")]
pub struct Import {
    /// The file with JSON lines or a JSON array, or - for standard input.
    #[arg(value_name = "FILE|-")]
    file: String,
    /// Keep the version and the recorded time of each event. The store must be empty before the first run.
    #[arg(long)]
    preserve: bool,
    /// Accept events that were encrypted, also for streams that this store does not encrypt.
    #[arg(long)]
    allow_plain: bool,
    /// Start at this line of the file.
    #[arg(long, value_name = "LINE", default_value_t = 1, hide_default_value = true)]
    from_line: u64,
}

impl Import {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let parse: Parse<v1::Event> = if self.preserve {
            |line| Line::parse_recorded(line, true)
        } else {
            |line| Line::parse_recorded(line, false)
        };
        let mut input = read_ahead(&self.file, self.from_line, parse)?;
        let (mut report, mut progress) = (Report::default(), ProgressLine::start());
        let (mut lines, mut bytes) = (Vec::new(), 0);
        let mut invalid = None;
        while let Some(next) = input.recv().await {
            match next {
                Ok(line) => {
                    bytes += payload_bytes(&line.read);
                    lines.push(line);
                }
                Err(failure) => invalid = Some(failure),
            }
            if input.is_empty() || lines.len() == REQUEST_EVENTS_MAX || bytes >= REQUEST_BYTES {
                self.send(client, &lines, &mut report).await?;
                lines.clear();
                bytes = 0;
                progress.show(|| report.text());
            }
        }
        self.send(client, &lines, &mut report).await?;
        if let Some((line, failure)) = invalid {
            return Err(report.failure(line, failure));
        }
        if report.imported + report.skipped == 0 {
            output.notice(&describe_empty(&self.file, self.from_line))?;
        }
        if output.is_json() { output.json(&report) } else { output.line(&report.text()) }
    }

    /// Imports the lines. If the store refuses one of them, imports the lines before it.
    async fn send(
        &self,
        client: &Client,
        mut lines: &[NumberedLine<v1::Event>],
        report: &mut Report,
    ) -> Result<(), Failure> {
        let mut count = lines.len();
        while !lines.is_empty() {
            let (sent, rest) = lines.split_at(count);
            let events = sent.iter().map(|line| line.read.clone()).collect();
            let (preserve, allow_plain) = (self.preserve, self.allow_plain);
            match client.import(v1::ImportRequest { events, preserve, allow_plain }).await {
                Ok(answer) => {
                    report.imported += answer.imported;
                    report.skipped += answer.skipped;
                    (lines, count) = (rest, rest.len());
                }
                Err(error) if count == 1 || error.retryable() => {
                    return Err(report.failure(sent[0].line, error.into()));
                }
                // Smaller requests find the line, also if the refusal does not name it.
                Err(error) => count = find_refused_line(&error, sent).unwrap_or(count / 2).max(1),
            }
        }
        Ok(())
    }
}

fn payload_bytes(event: &v1::Event) -> usize {
    event.data.len() + event.metadata.len() + event.tags.iter().map(String::len).sum::<usize>()
}

/// The index of the first line with the event id that a refusal names.
fn find_refused_line(error: &Error, lines: &[NumberedLine<v1::Event>]) -> Option<usize> {
    let event_id = error.value("event_id")?;
    lines.iter().position(|line| canonical_id(&line.read.event_id) == event_id)
}

#[derive(Debug, Default, Serialize)]
struct Report {
    imported: u64,
    skipped: u64,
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
