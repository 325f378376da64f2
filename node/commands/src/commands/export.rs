//! `reckon export`: writes events as JSON lines, up to the end that the store has when the command starts.

mod beginnings;
pub mod fenced;
mod history;

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write as _};

use beginnings::{Beginnings, describe_lack, lacks_beginning, selects_whole_streams};
use futures::TryStreamExt as _;
use history::{COMPARED_EVENTS_MAX, Exported, check_history};
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::filter::FilterArgs;
use crate::arguments::read_from::From;
use crate::arguments::time::Times;
use crate::event_json::Printed;
use crate::failure::Failure;
use crate::input::lines::LINE_BYTES_MAX;
use crate::output::Output;
use crate::output::failures::Failures;
use crate::output::progress::ProgressLine;
use crate::output::removed::{DOUBT, OVERTAKEN};
use crate::output::words::count;

/// The file name that means standard output.
const STDOUT: &str = "-";

/// The start of every line of an export.
const LINE_START: &[u8] = b"{\"event_id\":\"";

const BUFFER_BYTES: usize = 256 * 1024;

/// Write events with all their fields as JSON lines, for `reckon import`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon export events.jsonl
  reckon export events.jsonl --resume
  reckon export - --prefix orders- | gzip > orders.jsonl.gz")]
pub struct Export {
    /// The file to create, or - for standard output.
    #[arg(value_name = "FILE|-")]
    file: String,
    /// Continue after the last complete line of the file. Use the same filters as before.
    #[arg(long)]
    resume: bool,
    /// The first position to export.
    #[arg(long, value_name = "POSITION", default_value_t = 0, hide_default_value = true)]
    from: u64,
    /// Export although selected events are removed, the filter fails for some, or the file has events that the store has removed since.
    #[arg(long)]
    accept_incomplete: bool,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    filter: FilterArgs,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    exported: u64,
    next_position: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    events_removed: bool,
    #[serde(skip)]
    notices: Vec<String>,
}

impl Export {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        output.notices(self.filter.doubts(true))?;
        if self.filter.selects_only_system_streams() {
            output.notice("the filter matches only system streams, which an export never has")?;
        }
        if self.file == STDOUT {
            if self.resume {
                return Err(Failure::usage("--resume needs a file; use --from instead"));
            }
            let report = self.copy(client, &[], |event| output.json(event)).await?;
            return report.notices.iter().try_for_each(|text| output.notice(text));
        }
        let (file, tail) = self.open().map_err(|source| self.unreadable(source))?;
        let mut writer = BufWriter::with_capacity(BUFFER_BYTES, &file);
        let report = self.copy(client, &tail, |event| write_line(&mut writer, event)).await?;
        writer.flush().and_then(|()| file.sync_all()).map_err(Failure::Output)?;
        report.notices.iter().try_for_each(|text| output.notice(text))?;
        if output.is_json() {
            return output.json(&report);
        }
        let Report { exported, next_position, .. } = report;
        output.line(&format!("{exported} exported, the next position is {next_position}"))
    }

    /// Opens the file after its last complete line.
    fn open(&self) -> io::Result<(File, Vec<Exported>)> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        // The file contains the data of encrypted events as plain text.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let mut file = options.open(&self.file)?;
        check_target(&file, self.resume)?;
        let (end, tail) = find_last_events(&mut file)?;
        file.set_len(end)?;
        file.seek(SeekFrom::Start(end))?;
        Ok((file, tail))
    }

    /// `tail` has the last events of the file that is continued.
    async fn copy(
        &self,
        client: &Client,
        tail: &[Exported],
        mut write: impl FnMut(&Printed<'_>) -> Result<(), Failure>,
    ) -> Result<Report, Failure> {
        let from =
            tail.last().map_or(self.from, |last| last.position.saturating_add(1).max(self.from));
        let selected = v1::ReadAllRequest {
            consistency: self.consistency.to_message(),
            filter: self.filter.to_message(),
            ..v1::ReadAllRequest::default()
        };
        let doubt = check_history(client, &selected, tail).await?;
        let beginnings = Beginnings::list(client, &selected).await?;
        let since_us = self.times.since.map(|moment| moment.0);
        let mut report = Report::default();
        self.accept(doubt, &mut report)?;
        if let Some(last) = tail.last() {
            if from > last.position + 1 || since_us.is_some_and(|since| since > last.epoch_us) {
                let text = "--from or --since is after the file's last event, so the events between them are missing";
                self.accept(Some(text.to_owned()), &mut report)?;
            }
            if !beginnings.is_empty() {
                let file = BufReader::new(
                    File::open(&self.file).map_err(|source| self.unreadable(source))?,
                );
                let outdated = beginnings.describe_outdated(file);
                self.accept(outdated.map_err(|source| self.unreadable(source))?, &mut report)?;
            }
        }
        let is_continuation = from > 0 || since_us.is_some();
        let needs_beginnings = !is_continuation && selects_whole_streams(&selected);
        let request = v1::ReadAllRequest {
            from: Some(From::At(from).to_message()),
            since_us,
            until_us: self.times.until.map(|moment| moment.0),
            ..selected
        };
        let mut events = client.read_all(request).await?;
        let v1::ReadAllHeader { next_position, removed, .. } = *events.header();
        let (mut exported, mut progress) = (0_u64, ProgressLine::start());
        let mut erased = 0;
        let mut lack = removed.map(|_| describe_lack(None));
        self.require_complete(lack.as_deref())?;
        while let Some(event) = events.try_next().await? {
            self.require_complete(events.is_overtaken().then_some(OVERTAKEN))?;
            let mut line = Printed::complete(&event);
            if beginnings.is_first_after_removal(&event) {
                line.first_readable = is_continuation;
                if needs_beginnings && lack.is_none() && lacks_beginning(client, &event).await? {
                    lack = Some(describe_lack(Some(&event)));
                    self.require_complete(lack.as_deref())?;
                }
            }
            write(&line)?;
            exported += 1;
            erased += u64::from(event.erased);
            let position = event.position;
            progress
                .show(|| format!("{exported} exported, position {position} of {next_position}"));
        }
        self.accept(
            Failures::of_filter(events.take_filter_failures()).notices().next(),
            &mut report,
        )?;
        report.notices.extend(
            (erased > 0).then(|| format!("the data of {} is erased", count(erased, "event"))),
        );
        self.accept(events.is_overtaken().then(|| OVERTAKEN.to_owned()), &mut report)?;
        report.notices.extend(events.has_doubt().then(|| DOUBT.to_owned()));
        let events_removed = lack.is_some() || events.is_overtaken();
        report.notices.extend(lack);
        Ok(Report { exported, next_position, events_removed, ..report })
    }

    /// Fails if the file would differ from the store, unless the caller accepts that.
    fn require_complete(&self, difference: Option<&str>) -> Result<(), Failure> {
        let Some(text) = difference.filter(|_| !self.accept_incomplete) else { return Ok(()) };
        Err(Failure::Finding {
            message: text.to_owned(),
            hint: "--accept-incomplete exports nevertheless; a backup copies the whole store",
        })
    }

    /// Like [`Self::require_complete`], and reports an accepted difference.
    fn accept(&self, difference: Option<String>, report: &mut Report) -> Result<(), Failure> {
        self.require_complete(difference.as_deref())?;
        report.notices.extend(difference);
        Ok(())
    }

    fn unreadable(&self, source: io::Error) -> Failure {
        Failure::Input { name: self.file.clone(), source }
    }
}

fn write_line(writer: &mut BufWriter<&File>, event: &Printed<'_>) -> Result<(), Failure> {
    let written = serde_json::to_writer(&mut *writer, event).map_err(io::Error::from);
    written.and_then(|()| writer.write_all(b"\n")).map_err(Failure::Output)
}

fn check_target(file: &File, resume: bool) -> io::Result<()> {
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("not a regular file; use - to write to standard output"));
    }
    if !resume && metadata.len() > 0 {
        return Err(io::Error::other("the file exists; remove it, or continue with --resume"));
    }
    Ok(())
}

/// Returns the length of the complete lines, and the last ones. Refuses other files, so that they are not truncated.
fn find_last_events(file: &mut (impl Read + Seek)) -> io::Result<(u64, Vec<Exported>)> {
    let foreign = || io::Error::other("the file does not end like a file of `reckon export`");
    let start = file.seek(SeekFrom::End(0))?.saturating_sub(2 * LINE_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail)?;
    let mut lines = tail.rsplit(|byte| *byte == b'\n');
    let torn = lines.next().unwrap_or_default();
    let last = lines.next().map(serde_json::from_slice::<Exported>).transpose();
    let last = last.map_err(|_invalid| foreign())?;
    let is_first_line =
        start == 0 && (torn.starts_with(LINE_START) || LINE_START.starts_with(torn));
    if last.is_none() && !is_first_line {
        return Err(foreign());
    }
    // The first line of the tail may be incomplete.
    let earlier =
        lines.take(COMPARED_EVENTS_MAX).map_while(|line| serde_json::from_slice(line).ok());
    let mut events: Vec<_> = last.into_iter().chain(earlier).collect();
    events.reverse();
    Ok((start + (tail.len() - torn.len()) as u64, events))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(text: &str) -> Option<(usize, Option<u64>)> {
        let (end, tail) = find_last_events(&mut io::Cursor::new(text)).ok()?;
        Some((end as usize, tail.last().map(|last| last.position)))
    }

    #[test]
    fn export_resumes_after_a_cut_anywhere() {
        let lines = [0, 1, 2].map(|position| {
            let event = v1::Event { position, ..v1::Event::default() };
            serde_json::to_string(&Printed::complete(&event)).unwrap() + "\n"
        });
        let (text, length) = (lines.concat(), lines[0].len());
        for cut in 0..=text.len() {
            let complete = cut / length;
            let expected = (complete * length, (complete as u64).checked_sub(1));
            assert_eq!(find(&text[..cut]), Some(expected));
        }
    }

    #[cfg(unix)]
    #[test]
    fn refusal_of_a_device_names_standard_output() {
        let error = check_target(&File::open("/dev/null").unwrap(), false).unwrap_err();
        assert!(error.to_string().contains("standard output"), "{error}");
    }

    #[test]
    fn other_files_are_not_resumed() {
        for text in ["notes", "notes\n", "{\"stream\":\"s\"}\n{", "\n"] {
            assert_eq!(find(text), None, "{text}");
        }
    }
}
