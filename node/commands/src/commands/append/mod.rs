//! `reckon append`: appends one event from arguments. With `--file`, the module `file` appends many.

mod file;
mod repeats;

use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde::Serialize;
use uuid::Uuid;

use crate::arguments::expectation::Expectation;
use crate::arguments::query::{Item, QUERY_ITEM, query};
use crate::event_json::{JSON, is_json};
use crate::failure::{Failure, hint_for};
use crate::input::{UnreadInput, content, find_unread_input, json};
use crate::output::{self, Output};

/// Append one event to a stream, or many events from a file or standard input.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon append orders-1 --type OrderPlaced --data '{\"total\": 12}' --expect none
  reckon append seats --type Reserved --data '{\"seat\": 7}' --tag seat:7 \\
    --if-none type=Reserved,tag=seat:7 --after 1041
  reckon append --file events.jsonl")]
pub struct Append {
    /// The name of the stream.
    #[arg(required_unless_present = "file", requires = "event_type")]
    stream: Option<String>,

    /// The type of the event.
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,

    /// The data of the event: a text, @FILE for the content of a file, or - for standard input.
    #[arg(long, value_name = "JSON|@FILE|-")]
    data: Option<String>,

    /// The content type of the data. Required if the data is not JSON.
    #[arg(long, value_name = "TYPE", default_value = JSON)]
    content_type: String,

    /// The metadata of the event as JSON: a text, or @FILE for the content of a file.
    #[arg(long, value_name = "JSON|@FILE", default_value = "", hide_default_value = true)]
    metadata: String,

    /// The schema version of the data. Default: `schema_version` in the metadata, or 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    schema_version: Option<u32>,

    /// The required state of the stream: any, none (it has no events), exists, or its last version.
    #[arg(long, value_name = "any|none|exists|N", default_value = "any")]
    expect: Expectation,

    /// The id of the event, a UUID. Appending the same event with the same id again has no effect, unless it was removed.
    #[arg(long, value_name = "UUID")]
    id: Option<Uuid>,

    /// A tag of the event. Can be repeated.
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,

    /// The id of the event or command that caused this event. `reckon cause` follows these ids.
    #[arg(long, value_name = "ID")]
    cause: Option<String>,

    /// An id that the events of one process have in common.
    #[arg(long, value_name = "ID")]
    correlation: Option<String>,

    /// Append only if no event matches: an event matches if it has one of the types and all of the tags. Can be
    /// repeated: no event may match any of them.
    #[arg(long, value_name = QUERY_ITEM)]
    if_none: Vec<Item>,

    /// With --if-none, check only events at this position and later; the position itself is included. Use the
    /// `next_position` that the read, `count` or `any` before this append returned.
    #[arg(long, value_name = "NEXT_POSITION", requires = "if_none")]
    after: Option<u64>,

    /// With --if-none, check only readable events. Otherwise truncated and scavenged events match too.
    #[arg(long, requires = "if_none")]
    accept_incomplete: bool,

    /// Append many events: JSON lines or a JSON array from a file, or from standard input with -. Each line has `stream`, `type` and
    /// `data`, and optionally the other fields that `read --output json` prints. If the lines have an `event_id`, the
    /// command can be repeated, and appends only the missing events.
    #[arg(
        long,
        short,
        value_name = "FILE|-",
        conflicts_with_all = ["stream", "event_type", "data", "content_type", "metadata", "schema_version", "expect", "id", "tags", "cause", "correlation", "if_none", "after"]
    )]
    file: Option<String>,

    /// Start at this line of the file, to continue an import that ended there.
    #[arg(
        long,
        value_name = "LINE",
        default_value_t = 1,
        hide_default_value = true,
        requires = "file"
    )]
    from_line: u64,
}

impl Append {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if let Some(file) = &self.file {
            return file::run(file, self.from_line, client, output).await;
        }
        let (stream, mut event) = self.event()?;
        match self.data.as_deref() {
            None => check_unread_input()?,
            Some(source) if !source.is_empty() && event.data.is_empty() => {
                return Err(Failure::Usage {
                    message: format!("`--data {source}` is empty, so nothing is appended"),
                    hint: Some("`--data ''` appends an event without data"),
                });
            }
            Some(_) => {}
        }
        let event_id = self.id.unwrap_or_else(Uuid::now_v7);
        event.event_id = Some(event_id.to_string());
        let append = v1::StreamAppend {
            stream_id: stream.to_owned(),
            expectation: Some(self.expect.to_message()),
            events: vec![event],
        };
        let request =
            v1::AppendRequest { appends: vec![append], condition: self.condition(), history: None };
        let answer = client.append(request).await.map_err(|error| explain(error, event_id))?;
        print(&answer, output)
    }

    fn condition(&self) -> Option<v1::AppendCondition> {
        let query = (!self.if_none.is_empty()).then(|| query(&self.if_none))?;
        let condition = match self.after {
            Some(next_position) => v1::AppendCondition::nothing_since(query, next_position),
            None => v1::AppendCondition { query: Some(query), ..v1::AppendCondition::default() },
        };
        Some(v1::AppendCondition { accept_incomplete: self.accept_incomplete, ..condition })
    }

    fn event(&self) -> Result<(&str, v1::NewEvent), Failure> {
        let (Some(stream), Some(event_type)) = (&self.stream, &self.event_type) else {
            return Err(Failure::usage("an append requires a stream and --type, or --file"));
        };
        let mut data = content(self.data.as_deref().unwrap_or_default(), true)?;
        if is_json(&self.content_type) {
            data = json("data", &data)?;
        }
        let metadata = json("metadata", &content(&self.metadata, false)?)?;
        let event = v1::NewEvent {
            event_id: self.id.map(|id| id.to_string()),
            event_type: event_type.clone(),
            data: data.into(),
            data_content_type: self.content_type.clone(),
            metadata: metadata.into(),
            tags: self.tags.clone(),
            causation_id: self.cause.clone(),
            correlation_id: self.correlation.clone(),
            schema_version: self.schema_version,
            ..Default::default()
        };
        Ok((stream, event))
    }
}

/// Refuses an event without data whose data may be on standard input.
fn check_unread_input() -> Result<(), Failure> {
    let finding = match find_unread_input() {
        UnreadInput::None => return Ok(()),
        UnreadInput::Data => "has data",
        UnreadInput::Undecided => "is an open pipe and may get data",
    };
    Err(Failure::Usage {
        message: format!(
            "standard input {finding}, but the event has none, so nothing is appended"
        ),
        hint: Some(
            "`--data -` reads standard input, and `--data ''` appends an event without data",
        ),
    })
}

/// After retries, any attempt may have stored the event. Only its id makes another run of the command safe.
fn explain(error: Error, event_id: Uuid) -> Failure {
    if !error.retryable() {
        return error.into();
    }
    let cause = hint_for(&error).map_or_default(|hint| format!("{hint}; "));
    let hint =
        format!("{cause}repeat the append with `--id {event_id}`, so that it is stored only once");
    Failure::Hinted { source: Box::new(error), hint }
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    streams: Vec<PrintedStream<'a>>,
    first_position: u64,
    last_position: u64,
    epoch_us: u64,
}

#[derive(Debug, Serialize)]
struct PrintedStream<'a> {
    stream: &'a str,
    last_version: u64,
}

fn print(answer: &v1::AppendResponse, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let streams = answer
            .streams
            .iter()
            .map(|stream| PrintedStream {
                stream: &stream.stream_id,
                last_version: stream.last_version,
            })
            .collect();
        return output.json(&Printed {
            streams,
            first_position: answer.first_position,
            last_position: answer.last_position,
            epoch_us: answer.epoch_us,
        });
    }
    let rows = answer.streams.iter().map(|stream| {
        vec![
            stream.stream_id.clone(),
            stream.last_version.to_string(),
            answer.last_position.to_string(),
            output::time(answer.epoch_us),
        ]
    });
    output.table(&["STREAM", "VERSION", "POSITION", "TIME"], &["VERSION", "POSITION"], rows)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use reckon_api::client::Expect;

    use super::*;
    use crate::command_line::Args;
    use crate::commands::Command;
    use crate::format::Format;

    fn append(arguments: &[&str]) -> Append {
        let line = ["reckon", "append"].iter().chain(arguments);
        match Args::try_parse_from(line).unwrap().command {
            Command::Append(append) => *append,
            command => panic!("{command:?}"),
        }
    }

    #[test]
    fn arguments_are_converted_to_an_event() {
        let append = append(&[
            "orders-1",
            "--type",
            "OrderPlaced",
            "--data",
            "{\"total\": 12}",
            "--tag",
            "a",
            "--tag",
            "b",
            "--id",
            "0190163d-8694-739b-aea5-966c26f8ad91",
            "--expect",
            "none",
            "--cause",
            "command-1",
            "--correlation",
            "order-17",
            "--schema-version",
            "2",
        ]);
        let (stream, event) = append.event().unwrap();
        assert_eq!(stream, "orders-1");
        assert_eq!(append.expect.0, Expect::NoStream);
        assert_eq!(event.data, "{\"total\": 12}".as_bytes());
        assert_eq!(event.schema_version, Some(2));
        assert_eq!(event.tags, ["a", "b"]);
        assert_eq!(event.event_id(), "0190163d-8694-739b-aea5-966c26f8ad91");
        assert_eq!((event.causation_id(), event.correlation_id()), ("command-1", "order-17"));
    }

    #[test]
    fn append_condition_has_items_and_start_position() {
        let given = append(&[
            "s",
            "--type",
            "T",
            "--if-none",
            "type=A,tag=x",
            "--if-none",
            "tag=y",
            "--after",
            "7",
        ]);
        let condition = given.condition().unwrap();
        assert_eq!(condition.query.unwrap().items.len(), 2);
        assert_eq!(condition.from_position, Some(7));
        assert_eq!(append(&["s", "--type", "T"]).condition(), None);
    }

    #[test]
    fn invalid_json_needs_a_content_type() {
        let failure = append(&["s", "--type", "T", "--data", "{oops"]).event().unwrap_err();
        assert!(failure.to_string().contains("not JSON"), "{failure}");
        append(&["s", "--type", "T", "--data", "{oops", "--content-type", "text/plain"])
            .event()
            .unwrap();
    }

    #[test]
    fn data_of_every_json_type_is_decoded() {
        let marked = "\u{feff}[1]";
        for (content_type, expected) in [
            ("application/json; charset=utf-8", "[1]"),
            ("application/vnd.order+json", "[1]"),
            ("application/octet-stream", marked),
        ] {
            let given =
                append(&["s", "--type", "T", "--data", marked, "--content-type", content_type]);
            assert_eq!(given.event().unwrap().1.data, expected.as_bytes(), "{content_type}");
        }
    }

    #[test]
    fn data_is_read_from_a_file() {
        let missing = append(&["s", "--type", "T", "--data", "@/does/not/exist"]);
        assert!(matches!(missing.event(), Err(Failure::Input { .. })));
        let manifest = concat!("@", env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        let (_, event) =
            append(&["s", "--type", "T", "--data", manifest, "--content-type", "text/toml"])
                .event()
                .map(|(stream, event)| (stream.to_owned(), event))
                .unwrap();
        assert!(event.data.starts_with(b"[package]"));
    }

    #[test]
    fn answer_shows_the_last_version() {
        let answer = v1::AppendResponse {
            streams: vec![v1::StreamAppended { stream_id: "s".to_owned(), last_version: 4 }],
            first_position: 9,
            last_position: 9,
            epoch_us: 1_700_000_000_123_456,
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&answer, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "STREAM  VERSION  POSITION  TIME\ns             4         9  2023-11-14T22:13:20.123Z\n"
        );
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&answer, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "{\"streams\":[{\"stream\":\"s\",\"last_version\":4}],\"first_position\":9,\
             \"last_position\":9,\"epoch_us\":1700000000123456}\n"
        );
    }
}
