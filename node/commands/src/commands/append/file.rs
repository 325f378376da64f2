//! `reckon append --file`: appends events from lines of JSON, in the order of the lines.
//!
//! Consecutive lines are combined into one append: all lines that are already read, within limits well below the
//! store's. The events of a stream are consecutive in an append, so that the store keeps the order of the lines.
//!
//! The import ends at the first line that the store refuses. All lines before it are stored.

use std::collections::HashSet;

use reckon_api::client::{Error, Expect};
use reckon_api::{Client, Reason, v1};
use serde::Serialize;
use tokio::sync::mpsc;

use super::repeats::CheckedStreams;
use crate::event_json::{Line, Read};
use crate::failure::Failure;
use crate::input::lines;
use crate::output::Output;
use crate::output::progress::ProgressLine;

/// The most events in one append. Larger appends are not faster, because the store groups appends itself.
const GROUP_EVENTS_MAX: usize = 500;

/// The most bytes of data and metadata in one append. A single event may be larger.
const GROUP_BYTES_MAX: usize = 1024 * 1024;

/// The most streams in one append. The store's limit is 100.
const GROUP_STREAMS_MAX: usize = 100;

type NumberedLine = lines::NumberedLine<Read>;
type ReadLine = lines::ReadLine<Read>;

/// Appends the events of a file or of standard input, from a line on, and prints a summary.
pub(crate) async fn run(
    file: &str,
    from_line: u64,
    client: &Client,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut read = lines::read_ahead(file, from_line, Line::parse)?;
    let mut report = Report::default();
    let mut progress = ProgressLine::start();
    let mut checked = CheckedStreams::default();
    let mut carried = None;
    loop {
        let (mut group, mut rest) = next_group(&mut read, carried.take()).await;
        if let Some((index, failure)) = checked.find_doubtful(client, &group.lines).await {
            rest = Rest::Failure((group.lines[index].line, failure));
            group.lines.truncate(index);
        }
        if !group.is_empty() {
            report.append(client, group).await?;
            progress.show(|| format!("events appended: {}", report.events));
        }
        match rest {
            Rest::Line(line) => carried = Some(*line),
            Rest::Unknown => {}
            Rest::End => break,
            Rest::Failure(failure) => return Err(report.failure(failure)),
        }
    }
    if report.events == 0 {
        output.notice(&lines::describe_empty(file, from_line))?;
    }
    report.print(output)
}

/// What follows a group of lines.
#[derive(Debug)]
enum Rest {
    /// The next line, which does not fit into the group.
    Line(Box<NumberedLine>),
    /// More lines may follow.
    Unknown,
    /// The end of the input.
    End,
    /// An invalid line.
    Failure((u64, Failure)),
}

/// Waits for one line, and adds all lines that are already available and fit.
async fn next_group(
    lines: &mut mpsc::Receiver<ReadLine>,
    carried: Option<NumberedLine>,
) -> (Group, Rest) {
    let mut group = Group::default();
    let first = match carried {
        Some(line) => Some(Ok(line)),
        None => lines.recv().await,
    };
    match first {
        Some(Ok(line)) => group.push(line),
        Some(Err(failure)) => return (group, Rest::Failure(failure)),
        None => return (group, Rest::End),
    }
    loop {
        match lines.try_recv() {
            Ok(Ok(line)) if group.fits(&line) => group.push(line),
            Ok(Ok(line)) => return (group, Rest::Line(Box::new(line))),
            Ok(Err(failure)) => return (group, Rest::Failure(failure)),
            Err(mpsc::error::TryRecvError::Empty) => return (group, Rest::Unknown),
            Err(mpsc::error::TryRecvError::Disconnected) => return (group, Rest::End),
        }
    }
}

/// The lines of one append.
#[derive(Debug, Default)]
struct Group {
    lines: Vec<NumberedLine>,
    streams: HashSet<String>,
    bytes: usize,
}

impl Group {
    fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    fn fits(&self, line: &NumberedLine) -> bool {
        let stream = &line.read.stream;
        let continues = self.lines.last().is_some_and(|last| last.read.stream == *stream);
        let opens = !self.streams.contains(stream) && self.streams.len() < GROUP_STREAMS_MAX;
        (continues || opens)
            && self.lines.len() < GROUP_EVENTS_MAX
            && self.bytes + payload_bytes(&line.read.event) <= GROUP_BYTES_MAX
    }

    fn push(&mut self, line: NumberedLine) {
        self.bytes += payload_bytes(&line.read.event);
        self.streams.insert(line.read.stream.clone());
        self.lines.push(line);
    }
}

fn payload_bytes(event: &v1::NewEvent) -> usize {
    event.data.len() + event.metadata.len()
}

/// Converts lines to a request. Consecutive lines of a stream become one entry.
fn to_append_request(lines: &[NumberedLine]) -> v1::AppendRequest {
    let entries = lines.chunk_by(|one, next| one.read.stream == next.read.stream);
    let appends = entries.map(|lines| v1::StreamAppend {
        stream_id: lines[0].read.stream.clone(),
        expectation: None,
        events: lines.iter().map(|line| line.read.event.clone()).collect(),
    });
    v1::AppendRequest { appends: appends.collect(), condition: None, history: None }
}

/// The index of the line that a refusal is about. The refusal names the entry and the event, the event's id, or the
/// stream.
fn find_refused_line(error: &Error, lines: &[NumberedLine]) -> Option<usize> {
    let field = error.value("field").and_then(|field| {
        let (entry, rest) = field.strip_prefix("appends[")?.split_once(']')?;
        let event = rest.strip_prefix(".events[").and_then(|rest| rest.split_once(']'));
        let event = event.map_or(Some(0), |(event, _)| event.parse().ok())?;
        let entries = lines.chunk_by(|one, next| one.read.stream == next.read.stream);
        let before: usize = entries.take(entry.parse().ok()?).map(<[_]>::len).sum();
        Some(before + event)
    });
    let by_id = || {
        let id = error.value("event_id")?;
        lines.iter().position(|line| line.read.event.event_id() == id)
    };
    let by_stream = || {
        let stream = error.value("stream")?;
        lines.iter().position(|line| line.read.stream == stream)
    };
    field.or_else(by_id).or_else(by_stream).filter(|index| *index < lines.len())
}

/// The progress of an import.
#[derive(Debug, Default, Serialize)]
struct Report {
    events: u64,
    appends: u64,
    first_position: Option<u64>,
    last_position: Option<u64>,
}

impl Report {
    async fn append(&mut self, client: &Client, group: Group) -> Result<(), Failure> {
        let lines = &group.lines;
        let error = match client.append(to_append_request(lines)).await {
            Ok(answer) => {
                self.count(lines.len(), &answer);
                return Ok(());
            }
            Err(error) => error,
        };
        // Some of these ids are already stored and others are not: an earlier run of the import grouped the lines
        // differently, or the events come from this store. Appended one by one, each event is either new or a
        // repetition.
        if error.reason() == Some(Reason::EventIdReused) {
            return self.append_each(client, lines).await;
        }
        let at = find_refused_line(&error, lines).unwrap_or(0);
        if at > 0 {
            self.append_each(client, &lines[..at]).await?;
        }
        Err(self.failure((lines[at].line, error.into())))
    }

    async fn append_each(
        &mut self,
        client: &Client,
        lines: &[NumberedLine],
    ) -> Result<(), Failure> {
        for line in lines {
            let NumberedLine { line, read: Read { stream, event, dated_by_store } } = line;
            let send = |event| client.append_to(stream.as_str(), Expect::Any, vec![event]);
            let mut answer = send(event.clone()).await;
            if *dated_by_store
                && answer.as_ref().is_err_and(|it| it.reason() == Some(Reason::EventIdReused))
            {
                // The event may come from this store, where it has no `occurred_at_us`. Repeat it without one.
                answer = send(v1::NewEvent { occurred_at_us: None, ..event.clone() }).await;
            }
            let answer = answer.map_err(|error| self.failure((*line, error.into())))?;
            self.count(1, &answer);
        }
        Ok(())
    }

    fn count(&mut self, events: usize, answer: &v1::AppendResponse) {
        self.events += events as u64;
        self.appends += 1;
        self.first_position.get_or_insert(answer.first_position);
        self.last_position = self.last_position.max(Some(answer.last_position));
    }

    fn failure(&self, (line, failure): (u64, Failure)) -> Failure {
        Failure::Import { line, acknowledged: self.events, source: Box::new(failure) }
    }

    fn print(&self, output: &mut Output) -> Result<(), Failure> {
        if output.is_json() {
            return output.json(self);
        }
        let position = |position: Option<u64>| position.map_or("-".to_owned(), |at| at.to_string());
        output.table(
            &["EVENTS", "APPENDS", "FIRST POSITION", "LAST POSITION"],
            &["EVENTS", "APPENDS", "FIRST POSITION", "LAST POSITION"],
            [vec![
                self.events.to_string(),
                self.appends.to_string(),
                position(self.first_position),
                position(self.last_position),
            ]],
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::lines::{LINES_AHEAD_MAX, read_lines};

    /// The groups of an input that is completely available, each as `stream:count …`.
    async fn groups(input: String) -> (Vec<String>, Option<(u64, String)>) {
        let (lines, mut read) = mpsc::channel(LINES_AHEAD_MAX);
        let mut buffered = Vec::new();
        let reader =
            std::thread::spawn(move || read_lines(input.as_bytes(), "-", 1, Line::parse, &lines));
        while let Some(line) = read.recv().await {
            buffered.push(line);
        }
        reader.join().unwrap();
        let (lines, mut read) = mpsc::channel(buffered.len().max(1));
        for line in buffered {
            lines.try_send(line).unwrap();
        }
        drop(lines);

        let mut groups = Vec::new();
        let mut carried = None;
        loop {
            let (group, rest) = next_group(&mut read, carried.take()).await;
            if !group.is_empty() {
                let runs: Vec<_> = to_append_request(&group.lines)
                    .appends
                    .iter()
                    .map(|append| format!("{}:{}", append.stream_id, append.events.len()))
                    .collect();
                groups.push(runs.join(" "));
            }
            match rest {
                Rest::Line(line) => carried = Some(*line),
                Rest::Unknown => panic!("the whole input is available"),
                Rest::End => return (groups, None),
                Rest::Failure((line, failure)) => {
                    return (groups, Some((line, failure.to_string())));
                }
            }
        }
    }

    fn lines(streams: impl IntoIterator<Item = String>) -> String {
        let line = |stream| format!("{{\"stream\": \"{stream}\", \"type\": \"T\", \"data\": 1}}\n");
        streams.into_iter().map(line).collect::<Vec<_>>().concat()
    }

    fn named(names: &str) -> String {
        lines(names.split_whitespace().map(str::to_owned))
    }

    #[tokio::test]
    async fn consecutive_lines_share_an_append() {
        assert_eq!(groups(named("a a b c c c")).await.0, ["a:2 b:1 c:3"]);
    }

    #[tokio::test]
    async fn repeated_stream_starts_a_new_append() {
        assert_eq!(groups(named("a b a b b")).await.0, ["a:1 b:1", "a:1 b:2"]);
    }

    #[tokio::test]
    async fn appends_stay_within_their_limits() {
        let many = lines(std::iter::repeat_n("a".to_owned(), GROUP_EVENTS_MAX + 1));
        assert_eq!(groups(many).await.0, [format!("a:{GROUP_EVENTS_MAX}"), "a:1".to_owned()]);
        let wide = lines((0..=GROUP_STREAMS_MAX).map(|number| format!("s{number}")));
        assert_eq!(groups(wide).await.0.len(), 2);
        let big = "x".repeat(GROUP_BYTES_MAX / 2);
        let big =
            format!("{{\"stream\": \"a\", \"type\": \"T\", \"data\": \"{big}\"}}\n").repeat(3);
        assert_eq!(groups(big).await.0, ["a:1", "a:1", "a:1"]);
    }

    #[tokio::test]
    async fn empty_lines_are_skipped_invalid_lines_reported() {
        let input = format!("{}\n  \n{}nonsense\n{}", named("a"), named("b"), named("c"));
        let (groups, failure) = groups(input).await;
        assert_eq!(groups, ["a:1 b:1"]);
        let (line, message) = failure.unwrap();
        assert_eq!(line, 5);
        assert!(message.contains("expected"), "{message}");
    }

    #[test]
    fn refusal_is_traced_to_its_line() {
        let line = |line: u64, stream: &str| {
            let text =
                format!("{{\"stream\":\"{stream}\",\"type\":\"T\",\"event_id\":\"{line}\"}}");
            NumberedLine { line, read: Line::parse(&text).unwrap() }
        };
        let lines = [line(3, "a"), line(4, "a"), line(6, "b"), line(7, "b")];
        for (name, value, expected) in [
            ("field", "appends[0].events[1].data", Some(4)),
            ("field", "appends[1].events[1].tags[0]", Some(7)),
            ("field", "appends[1].stream_id", Some(6)),
            ("field", "appends", None),
            ("field", "appends[9].events[0]", None),
            ("event_id", "6", Some(6)),
            ("stream", "b", Some(6)),
            ("stream", "c", None),
        ] {
            let error = Error::Refused {
                code: Reason::InvalidArgument.code(),
                reason: Some(Reason::InvalidArgument),
                message: String::new(),
                metadata: [(name.to_owned(), value.to_owned())].into(),
                retry_after: None,
            };
            assert_eq!(
                find_refused_line(&error, &lines).map(|at| lines[at].line),
                expected,
                "{value}"
            );
        }
    }
}
