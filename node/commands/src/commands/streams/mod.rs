//! `reckon streams`, `reckon stream get` and `reckon version-at`.

mod holders;
pub mod life;

use futures::TryStreamExt as _;
use reckon_api::{Client, Reason, v1};
use serde::Serialize;

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::names::{hidden_system, literal_wildcard};
use crate::arguments::time::{MOMENT, Moment};
use crate::failure::Failure;
use crate::output::answers::print_ranges;
use crate::output::removed::report_removed;
use crate::output::{self, Output};

/// The maximum number of rows in a table. A long list is printed as several tables, to limit memory.
const ROWS_PER_TABLE: usize = 1000;

/// List the streams.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon streams
  reckon streams --pattern 'orders-*-v2' --include-deleted
  reckon streams --prefix orders- --output json | jq .stream")]
pub struct List {
    /// Only streams whose names start with this text.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,
    /// Only streams whose names end with this text.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    suffix: String,
    /// Only streams whose names match a pattern: `*` is any characters or none, `?` is one character, `\` makes the
    /// next character literal.
    #[arg(long, value_name = "PATTERN", default_value = "", hide_default_value = true)]
    pattern: String,
    /// Only streams whose names match this regular expression (RE2), anywhere unless anchored.
    #[arg(long, value_name = "REGEX", default_value = "", hide_default_value = true)]
    regex: String,
    /// Include deleted and tombstoned streams.
    #[arg(long)]
    include_deleted: bool,
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

/// Show one stream.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon stream get orders-1
  reckon stream get orders-1 --output json | jq .last_version")]
pub struct Show {
    /// The name of the stream.
    stream: String,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

/// Show the version that a stream had at a given time.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon version-at orders-1 -1h
  reckon version-at orders-1 2026-03-01T12:00:00Z --output json | jq .version")]
pub struct VersionAt {
    /// The name of the stream.
    stream: String,
    /// The time, inclusive: RFC 3339, µs since 1970, `now`, or relative such as -1h.
    #[arg(value_name = MOMENT, allow_hyphen_values = true)]
    time: Moment,
    #[command(flatten)]
    completeness: CompletenessArgs,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

impl List {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let notices = [
            literal_wildcard("--prefix", &self.prefix),
            literal_wildcard("--suffix", &self.suffix),
            hidden_system("--prefix", &self.prefix, self.include_system),
            hidden_system("--pattern", &self.pattern, self.include_system),
        ];
        output.notices(notices.into_iter().flatten())?;
        let request = v1::ListStreamsRequest {
            page_size: 0,
            page_token: String::new(),
            prefix: self.prefix,
            include_system: self.include_system,
            consistency: self.consistency.to_message(),
            pattern: self.pattern,
            suffix: self.suffix,
            regex: self.regex,
            include_deleted: self.include_deleted,
        };
        let mut streams = client.list_streams(request).try_chunks(ROWS_PER_TABLE);
        let mut chunk = match streams.try_next().await {
            Ok(first) => first.unwrap_or_default(),
            Err(error) => return Err(error.1.into()),
        };
        loop {
            print(&chunk, &[], output)?;
            chunk = match streams.try_next().await {
                Ok(Some(next)) => next,
                Ok(None) => return Ok(()),
                Err(error) => return Err(error.1.into()),
            };
        }
    }
}

impl Show {
    /// The command that `reckon stream NAME` runs.
    pub fn of(stream: String) -> Self {
        Self { stream, consistency: ConsistencyArgs::default() }
    }

    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::GetStreamRequest {
            stream_id: self.stream,
            consistency: self.consistency.to_message(),
        };
        let answer = client.get_stream_with_archives(request).await?;
        print(answer.stream.as_slice(), &answer.archived, output)?;
        print_ranges(&answer.archived, output)?;
        if let Some(stream) = answer.stream.filter(|it| !(it.exists || it.deleted || it.tombstoned))
        {
            output.flush()?;
            let message = format!("stream {:?} has never had an event", stream.stream_id);
            return Err(Failure::refused(Reason::StreamNotFound, message));
        }
        Ok(())
    }
}

#[derive(Debug, Serialize)]
struct At<'a> {
    stream: &'a str,
    version: i64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    events_removed: bool,
}

impl VersionAt {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::VersionAtRequest {
            stream_id: self.stream.clone(),
            time_us: self.time.0,
            consistency: self.consistency.to_message(),
        };
        self.completeness.apply_to(output);
        let answer = client.version_at(request).await?;
        report_removed(answer.removed, Some(&self.stream), output)?;
        let events_removed = answer.removed.is_some();
        if output.is_json() {
            return output.json(&At {
                stream: &self.stream,
                version: answer.version,
                events_removed,
            });
        }
        match answer.version {
            ..0 if events_removed => output.line("unknown"),
            ..0 => output.line("none yet"),
            version => output.line(&version.to_string()),
        }
    }
}

/// A stream in the JSON format. If it has no events, versions are −1 and times 0.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    stream: &'a str,
    exists: bool,
    first_version: i64,
    last_version: i64,
    events: u64,
    first_epoch_us: u64,
    last_epoch_us: u64,
    deleted: bool,
    tombstoned: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    archived: Vec<PrintedRange>,
}

#[derive(Debug, Serialize)]
struct PrintedRange {
    first_version: u64,
    last_version: u64,
}

/// `archived` is known only for a single stream.
fn print(
    streams: &[v1::StreamInfo],
    archived: &[v1::ArchivedRange],
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return streams.iter().try_for_each(|stream| {
            let ranges = archived.iter().map(|range| PrintedRange {
                first_version: range.first_version,
                last_version: range.last_version,
            });
            output.json(&Printed {
                stream: &stream.stream_id,
                exists: stream.exists,
                first_version: stream.first_version,
                last_version: stream.last_version,
                events: stream.events,
                first_epoch_us: stream.first_epoch_us,
                last_epoch_us: stream.last_epoch_us,
                deleted: stream.deleted,
                tombstoned: stream.tombstoned,
                archived: ranges.collect(),
            })
        });
    }
    let rows = streams.iter().map(|stream| {
        vec![
            stream.stream_id.clone(),
            stream.events.to_string(),
            version(stream.first_version),
            version(stream.last_version),
            time(stream.first_epoch_us),
            time(stream.last_epoch_us),
            state(stream).to_owned(),
        ]
    });
    output.table(
        &["STREAM", "EVENTS", "FIRST", "LAST", "SINCE", "UNTIL", "STATE"],
        &["EVENTS", "FIRST", "LAST"],
        rows,
    )
}

const fn state(stream: &v1::StreamInfo) -> &'static str {
    if stream.tombstoned {
        "tombstoned"
    } else if stream.deleted {
        "deleted"
    } else if stream.exists {
        "live"
    } else {
        "unknown"
    }
}

fn version(version: i64) -> String {
    if version < 0 { "-".to_owned() } else { version.to_string() }
}

fn time(epoch_us: u64) -> String {
    if epoch_us == 0 { "-".to_owned() } else { output::time(epoch_us) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn shown(stream: v1::StreamInfo, format: Format) -> String {
        let (mut output, written) = Output::to_memory(format);
        print(&[stream], &[], &mut output).unwrap();
        written.text()
    }

    #[test]
    fn unknown_stream_is_shown_with_dashes() {
        let stream = v1::StreamInfo {
            stream_id: "unheard-of".to_owned(),
            first_version: -1,
            last_version: -1,
            ..Default::default()
        };
        assert_eq!(
            shown(stream.clone(), Format::Text),
            "STREAM      EVENTS  FIRST  LAST  SINCE  UNTIL  STATE\n\
             unheard-of       0      -     -  -      -      unknown\n"
        );
        let object: serde_json::Value = serde_json::from_str(&shown(stream, Format::Json)).unwrap();
        assert_eq!(object["exists"], false);
        assert_eq!(object["last_version"], -1);
    }
}
