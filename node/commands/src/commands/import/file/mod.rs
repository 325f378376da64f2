//! Imports a file, in the order of its lines. The import ends at the first line that the store refuses. All lines before
//! it are stored.

mod versions;

use reckon_api::{Client, v1};
use reckon_import::limits::{REQUEST_BYTES, REQUEST_EVENTS_MAX};
use reckon_import::{ImportError, Loader, Place, Report, Row, RowTime, Rules, Versions};

use self::versions::LateStreams;
use crate::event_json::Line;
use crate::failure::Failure;
use crate::input::lines::{Parse, describe_empty, read_ahead};
use crate::output::progress::ProgressLine;
use crate::output::{Output, print_notice};

#[derive(Debug, clap::Args)]
pub struct FromFile {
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
}

fn parse_row(line: &str, preserve: bool) -> Result<Row, String> {
    let event = Line::parse_recorded(line, preserve)?;
    let time = match event.epoch_us {
        0 => RowTime::Missing,
        time_us => RowTime::At(time_us.cast_signed()),
    };
    let follows_removal = Line::is_first_readable(line);
    Ok(Row { follows_removal, ..Row::new(event, time, Place::Line(0)) })
}

impl FromFile {
    pub fn name(&self) -> Option<&str> {
        self.file.as_deref()
    }

    pub async fn run(
        &self,
        rules: Rules,
        client: &Client,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let file = self.name().expect("clap requires a file without --from");
        let rules = Rules {
            versions: if self.preserve { Versions::Preserved } else { Versions::Assigned },
            fill_gaps: self.fill_gaps,
            allow_plain: self.allow_plain,
            ..rules
        };
        let parse: Parse<Row> = if self.preserve {
            |line| parse_row(line, true)
        } else {
            |line| parse_row(line, false)
        };
        let mut input = read_ahead(file, self.from_line, parse)?;
        let mut loader = Loader::new(client, rules, print_notice);
        let mut progress = ProgressLine::start();
        let mut order = StoredOrder::default();
        let mut late = LateStreams::default();
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut invalid = None;
        while let Some(next) = input.recv().await {
            match next {
                Ok(line) => {
                    bytes += line.read.payload_bytes();
                    late.add(&line.read.event);
                    rows.push(Row { place: Place::Line(line.line), ..line.read });
                }
                Err(failure) => invalid = Some(failure),
            }
            if input.is_empty() || rows.len() == REQUEST_EVENTS_MAX || bytes >= REQUEST_BYTES {
                let before = (loader.report.imported, loader.report.skipped);
                if let Err(ImportError { place, stop, hint, .. }) = loader.store(&mut rows).await {
                    let Place::Line(line) = place else { unreachable!("each row has a line") };
                    invalid = Some((line, Failure::of_stop(stop, hint)));
                    break;
                }
                order.check(client, &rows, before, &loader.report).await;
                for row in rows.drain(..).filter(|row| row.follows_removal) {
                    output.notice(&self.describe_removal(&row.event))?;
                }
                bytes = 0;
                progress.show(|| loader.report.text());
            }
        }
        let report = loader.report;
        output.notices(report.notices())?;
        let acknowledged = report.imported + report.skipped;
        if let Some((line, failure)) = invalid {
            return Err(Failure::Import { line, acknowledged, source: Box::new(failure) });
        }
        if acknowledged + report.unstorable == 0 {
            output.notice(&describe_empty(file, self.from_line))?;
        }
        output.notices(late.describe().filter(|_| self.from_line <= 1))?;
        if !self.preserve {
            output.notices(late.describe_gap())?;
        }
        if order.differs {
            output.notice("some events are stored after events that follow them in the file and were already stored")?;
        }
        if output.is_json() { output.json(&report) } else { output.line(&report.text()) }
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

/// Finds out whether new events are stored after events that follow them in the file.
#[derive(Debug, Default)]
struct StoredOrder {
    /// The first event id of the first request that has stored events.
    first_imported: Option<String>,
    differs: bool,
}

impl StoredOrder {
    /// `before` has the numbers of imported and skipped events before these rows.
    async fn check(&mut self, client: &Client, rows: &[Row], before: (u64, u64), report: &Report) {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return };
        if report.imported > before.0 {
            self.first_imported.get_or_insert_with(|| first.event.event_id.clone());
        }
        if let Some(first) = &self.first_imported
            && report.skipped > before.1
            && !self.differs
        {
            self.differs = is_stored_after(client, first, &last.event.event_id).await;
        }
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
