//! Stores the events of a file, in the order of its lines.

use reckon_api::{Client, Reason, v1};
use reckon_import::limits::{REQUEST_BYTES, REQUEST_EVENTS_MAX};
use reckon_import::{ImportError, Loader, Place, Row, Rules, Stop};

use super::convert::Entry;
use super::entries::Reading;
use super::fault::{Fault, FaultAt};
use super::held::{HeldStreams, Passage};
use super::passes::read_ahead;
use super::remarks::Remarks;
use super::versions::{may_count_from_one, refuse_first_version};
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::{Output, print_notice};

pub async fn run(
    reading: &Reading,
    rules: Rules,
    held: HeldStreams,
    client: &Client,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut run = Run {
        reading,
        client,
        loader: Loader::new(client, rules, print_notice),
        held,
        remarks: Remarks::new(reading),
    };
    let ended = run.store_all(output).await.and_then(|()| run.held.finish());
    let Run { loader: Loader { mut report, .. }, held, mut remarks, .. } = run;
    report.skipped += held.removed;
    report.removed += held.removed;
    output.notices(report.notices())?;
    if ended.is_err() && report.imported > 0 {
        output.notices(remarks.take(&report.findings, true))?;
    }
    ended?;
    output.notices(remarks.finish(&report.findings, report.imported > 0))?;
    if output.is_json() { output.json(&report) } else { output.line(&report.text()) }
}

struct Run<'a> {
    reading: &'a Reading,
    client: &'a Client,
    loader: Loader<'a>,
    held: HeldStreams,
    remarks: Remarks<'a>,
}

impl Run<'_> {
    async fn store_all(&mut self, output: &mut Output) -> Result<(), Failure> {
        let mut input = read_ahead(self.reading.clone())?;
        let mut progress = ProgressLine::start();
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut is_first = true;
        // The next line of a pipe may take long.
        let may_wait = !std::fs::metadata(&self.reading.file).is_ok_and(|it| it.is_file());
        while let Some(next) = input.recv().await {
            let mut entry = match next {
                Ok(entry) => entry,
                Err(fault) => {
                    self.store(&mut rows, output).await?;
                    return Err(self.fail(fault));
                }
            };
            if std::mem::take(&mut is_first) {
                self.check_first_version(&entry).await?;
            }
            self.remarks.add(&mut entry);
            bytes += entry.row.payload_bytes();
            rows.push(entry.row);
            if (may_wait && input.is_empty())
                || rows.len() == REQUEST_EVENTS_MAX
                || bytes >= REQUEST_BYTES
            {
                self.store(&mut rows, output).await?;
                bytes = 0;
                progress.show(|| self.loader.report.text());
            }
        }
        self.store(&mut rows, output).await
    }

    /// Stores and removes the rows.
    async fn store(&mut self, rows: &mut Vec<Row>, output: &mut Output) -> Result<(), Failure> {
        self.store_unless_held(rows).await?;
        for row in rows.drain(..).filter(|row| row.follows_removal) {
            output.notice(&self.describe_removal(&row.event))?;
        }
        Ok(())
    }

    /// Stores the rows, except those that the store may have removed.
    async fn store_unless_held(&mut self, mut rows: &mut [Row]) -> Result<(), Failure> {
        while let Some(first) = rows.first_mut() {
            let (stored, mut done) = match self.held.pass(first) {
                Passage::Hold => (Ok(()), 1),
                Passage::StoreAsNew => (self.loader.store_as_new(first).await, 1),
                Passage::Send => {
                    let count = 1 + rows[1..].iter().take_while(|it| !self.held.has(it)).count();
                    (self.loader.store(&mut rows[..count]).await, count)
                }
            };
            match stored {
                Ok(()) => {}
                Err(ImportError { place, stop: Stop::Store(refusal), .. })
                    if refusal.reason() == Some(Reason::EventsMissing) =>
                {
                    let index = rows.iter().position(|row| row.place == place);
                    let index = index.expect("the refusal is about one of the rows");
                    self.held.hold(self.client, &rows[index], &refusal).await?;
                    done = index + 1;
                }
                Err(error) => return Err(self.fail_in_store(error)),
            }
            rows = &mut rows[done..];
        }
        Ok(())
    }

    /// Refuses version 1 unless the store has the stream. A caller that may not read it must name the first version.
    async fn check_first_version(&self, first: &Entry) -> Result<(), Failure> {
        if !may_count_from_one(first, self.reading) {
            return Ok(());
        }
        let stream_id = first.row.event.stream_id.clone();
        match self.client.get_stream(v1::GetStreamRequest { stream_id, consistency: None }).await {
            Ok(stream) if stream.last_version >= 0 => Ok(()),
            Err(error) if error.retryable() => Err(error.into()),
            _ => Err(self.fail(refuse_first_version(&first.row))),
        }
    }

    const fn acknowledged(&self) -> u64 {
        self.loader.report.imported + self.loader.report.skipped
    }

    fn fail(&self, fault: FaultAt) -> Failure {
        fault.into_failure(&self.reading.file, self.acknowledged())
    }

    fn fail_in_store(&self, ImportError { place, stop, hint, .. }: ImportError) -> Failure {
        let Place::Line(line) = place else { unreachable!("each row of a file has a line") };
        // No option continues at this line.
        if let (Stop::GapTooLarge { .. } | Stop::UnsortedTime, Some(hint)) = (&stop, hint) {
            return self.fail(Fault::Refused { message: stop.to_string(), hint }.at(line));
        }
        let source = Box::new(Failure::of_stop(stop, hint));
        Failure::Import { line, acknowledged: self.acknowledged(), source }
    }

    /// An import removes nothing, because a store accepts no preserved events after a removal.
    fn describe_removal(&self, first: &v1::Event) -> String {
        let v1::Event { stream_id, version, event_id, .. } = first;
        let how = if self.reading.preserves {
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
