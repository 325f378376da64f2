//! `reckon aside export`: writes the events that a fenced member has and its store lacks.

use std::collections::HashMap;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::pin::pin;

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::{Client, Reason, v1};
use serde::Serialize;
use tempfile::NamedTempFile;

use super::history::has_removed;
use super::{STDOUT, write_line};
use crate::arguments::read_from::From;
use crate::event_json::Printed;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::progress::ProgressLine;
use crate::output::words::count;

/// The streams whose removals the export remembers.
const KNOWN_STREAMS_MAX: usize = 100_000;

/// Write the events that only a fenced member has as JSON lines, for `reckon import`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The endpoints must include the fenced member and a member that serves. The last events in the file
may never have been acknowledged.

Examples:
  reckon aside export lost.jsonl -e 10.0.0.1:7430,10.0.0.3:7430")]
pub struct ExportFenced {
    /// The file to create, or - for standard output.
    #[arg(value_name = "FILE|-")]
    file: String,
    /// The id of the member, if several are fenced or it is from another store.
    #[arg(long, value_name = "ID")]
    member: Option<u64>,
    /// Also export events whose versions the store has deleted or truncated.
    #[arg(long)]
    include_removed: bool,
    /// The first position to compare.
    #[arg(long, value_name = "POSITION", default_value_t = 0, hide_default_value = true)]
    from: u64,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    node_id: u64,
    exported: u64,
    /// Of the exported events.
    encrypted: u64,
    /// Events that the store has at other positions.
    stored_again: u64,
    /// Events whose versions the store has removed.
    removed: u64,
}

/// Looks in the store for events that it does not have at their positions.
struct Search<'a> {
    client: &'a Client,
    streams: HashMap<String, v1::StreamInfo>,
    /// From the first difference on, a removed version of the store was another event.
    have_histories_parted: bool,
    report: Report,
}

impl ExportFenced {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if self.file == STDOUT {
            let report = self.compare(client, |event| output.json(event)).await?;
            return output.notices(report.notices());
        }
        let unwritable = |source| Failure::Input { name: self.file.clone(), source };
        // The member is set aside after the export, so an incomplete file must not get the name.
        let file = create_beside(Path::new(&self.file)).map_err(unwritable)?;
        let mut writer = BufWriter::new(file.as_file());
        let report = self.compare(client, |event| write_line(&mut writer, event)).await?;
        writer.flush().and_then(|()| file.as_file().sync_all()).map_err(Failure::Output)?;
        drop(writer);
        file.persist_noclobber(&self.file).map_err(|it| unwritable(it.error))?;
        output.notices(report.notices())?;
        if output.is_json() {
            return output.json(&report);
        }
        output.line(&format!(
            "{} exported that only member {} has",
            count(report.exported, "event"),
            report.node_id
        ))
    }

    /// Reads both histories side by side.
    async fn compare(
        &self,
        client: &Client,
        mut write: impl FnMut(&Printed<'_>) -> Result<(), Failure>,
    ) -> Result<Report, Failure> {
        let (endpoint, member) = self.find_member(client).await?;
        let from = Some(From::At(self.from).to_message());
        let stored = client.read_all(v1::ReadAllRequest { from, ..Default::default() }).await?;
        let mut stored = pin!(stored.fuse());
        let mut theirs = stored.try_next().await?;
        let report = Report { node_id: member.node_id, ..Report::default() };
        let mut search = Search {
            client,
            streams: HashMap::new(),
            have_histories_parted: self.include_removed,
            report,
        };
        let mut progress = ProgressLine::start();
        let mut next = Some(self.from);
        while let Some(from_position) = next {
            progress.show(|| format!("position {from_position} of {}", member.next_position));
            let request =
                v1::ReadFencedRequest { volume_id: member.volume_id.clone(), from_position };
            let page = client.read_fenced(&endpoint, request).await?;
            for event in &page.events {
                while theirs.as_ref().is_some_and(|it| it.position < event.position) {
                    theirs = stored.try_next().await?;
                }
                let in_place = theirs.as_ref().filter(|it| it.position == event.position);
                if in_place.is_some_and(|it| is_same(it, event)) {
                    continue;
                }
                search.have_histories_parted |= in_place.is_some();
                if search.is_missing(event).await? {
                    write(&Printed::complete(event))?;
                }
            }
            next = page.next_position;
        }
        Ok(search.report)
    }

    async fn find_member(&self, client: &Client) -> Result<(String, v1::StatusResponse), Failure> {
        let answers = client.ask_when_up(&client.options().endpoints, |it| client.status(it)).await;
        Failure::unless_answered(&answers)?;
        let statuses = answers.into_iter().filter_map(|(endpoint, it)| Some((endpoint, it.ok()?)));
        let (mut fenced, others): (Vec<_>, Vec<_>) =
            statuses.partition(|(_, it)| it.fence.is_some());
        fenced.retain(|(_, it)| self.member.is_none_or(|id| id == it.node_id));
        let refuse = |message: String, hint| Err(Failure::Finding { message, hint });
        let Some((endpoint, member)) = fenced.pop() else {
            let id = self.member.map_or_default(|id| format!(" with id {id}"));
            return refuse(
                format!("no fenced member{id} answers"),
                "add its address to --endpoint, and check that it runs",
            );
        };
        if let Some((_, other)) = fenced.iter().find(|(_, it)| it.volume_id != member.volume_id) {
            return refuse(
                format!("members {} and {} are fenced", other.node_id, member.node_id),
                "choose one with --member",
            );
        }
        if others.is_empty() {
            return refuse(
                "only fenced members answer, so there is no store to compare with".to_owned(),
                "add the address of a member that serves to --endpoint",
            );
        }
        let foreign =
            others.iter().find(|(_, it)| it.node_id != 0 && it.cluster_id != member.cluster_id);
        if let Some((other, _)) = foreign.filter(|_| self.member.is_none()) {
            return refuse(
                format!("the node at {other} belongs to another store than the fenced member"),
                "correct --endpoint, or name the member with --member to compare it with that store",
            );
        }
        if self.from > member.next_position {
            return Err(Failure::usage(format!(
                "--from is {}, must be at most {}",
                self.from, member.next_position
            )));
        }
        Ok((endpoint, member))
    }
}

impl Search<'_> {
    /// Also counts the event.
    async fn is_missing(&mut self, event: &v1::Event) -> Result<bool, Failure> {
        if !self.have_histories_parted && self.was_removed(event).await? {
            self.report.removed += 1;
            return Ok(false);
        }
        self.have_histories_parted = true;
        let request = v1::GetEventRequest { event_id: event.event_id.clone(), consistency: None };
        match self.client.get_event(request).await {
            Ok(stored) if is_same(&stored, event) => {
                self.report.stored_again += 1;
                Ok(false)
            }
            Err(error) if error.reason() != Some(Reason::EventNotFound) => Err(error.into()),
            _ => {
                self.report.exported += 1;
                self.report.encrypted += u64::from(!event.key_id.is_empty());
                Ok(true)
            }
        }
    }

    async fn was_removed(&mut self, event: &v1::Event) -> Result<bool, Failure> {
        let is_removed_in =
            |stream: &v1::StreamInfo| has_removed(stream, event.version, event.epoch_us);
        if self.streams.get(&event.stream_id).is_some_and(is_removed_in) {
            return Ok(true);
        }
        let request =
            v1::GetStreamRequest { stream_id: event.stream_id.clone(), consistency: None };
        let stream = self.client.get_stream(request).await?;
        let is_removed = is_removed_in(&stream);
        if self.streams.len() >= KNOWN_STREAMS_MAX {
            self.streams.clear();
        }
        self.streams.insert(event.stream_id.clone(), stream);
        Ok(is_removed)
    }
}

impl Report {
    fn notices(&self) -> Vec<String> {
        let notices = [
            (self.stored_again, "left out, because the store has them at other positions"),
            (
                self.removed,
                "left out, because the store has removed these versions (it may have had other events there: see --include-removed)",
            ),
            (self.encrypted, "decrypted, although the store may have erased their keys since"),
        ];
        let notices = notices.into_iter().filter(|(events, _)| *events > 0);
        notices.map(|(events, what)| format!("{what}: {}", count(events, "event"))).collect()
    }
}

/// A client may have used the id for another event after the store had lost the first.
fn is_same(stored: &v1::Event, own: &v1::Event) -> bool {
    stored.event_id == own.event_id
        && stored.stream_id == own.stream_id
        && stored.event_type == own.event_type
        && (stored.data == own.data || stored.erased || own.erased)
}

/// Only its owner can read the file.
fn create_beside(path: &Path) -> io::Result<NamedTempFile> {
    if path.try_exists()? {
        return Err(io::Error::other("the file exists; remove it, or use another name"));
    }
    NamedTempFile::new_in(path.parent().unwrap_or(path))
}
