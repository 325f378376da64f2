//! `reckon import --from`: copies a running KurrentDB database, with ids, versions, times and the metadata of streams.
//!
//! A store accepts such events only until its first other write. So deletions wait for `--finish`.

mod connection_string;
mod database;
mod event;
mod finish;
mod resume;
mod unstorable;

use std::collections::BTreeSet;
use std::time::Duration;

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};
use reckon_kurrentdb_api as api;
use serde::Serialize;

use self::connection_string::ConnectionString;
use self::database::Database;
use self::finish::Removals;
use self::unstorable::{PLACEHOLDER_TYPE, is_content_refused, is_stream_refused};
use super::gaps::{fill_gap, gap_start};
use super::{REQUEST_BYTES, REQUEST_EVENTS_MAX, payload_bytes};
use crate::failure::Failure;
use crate::output::Output;
use crate::output::progress::ProgressLine;
use crate::output::words::count;
use crate::process::termination_signal;

/// The pause before the next look for new events.
const POLL_PAUSE: Duration = Duration::from_millis(200);
/// How far the clock of the database may be ahead of that of the store.
const CLOCK_ERROR_MAX: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct FromKurrentDb {
    /// Copy a KurrentDB database instead of a file. Run it again to continue.
    #[arg(long, value_name = "kurrentdb://…", conflicts_with_all = ["file", "from_line", "fill_gaps"])]
    pub from: Option<String>,
    /// Keep copying new events until Ctrl-C.
    #[arg(long, requires = "from", conflicts_with = "file")]
    follow: bool,
    /// The last run, after the writers have stopped: also delete the streams that the database has deleted.
    #[arg(long, requires = "from", conflicts_with_all = ["file", "follow"])]
    finish: bool,
    /// Give an event a new id if an earlier event has its id.
    #[arg(long, requires = "from", conflicts_with = "file")]
    replace_reused_ids: bool,
    /// Continue after an event that Reckon cannot store, and report it. An erased event keeps its revision.
    #[arg(long, requires = "from", conflicts_with = "file")]
    skip_unstorable: bool,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    imported: u64,
    skipped: u64,
    replaced_ids: u64,
    deleted_streams: u64,
    /// The events that are not copied. Their placeholders do not count as imported.
    unstorable: u64,
    /// The streams whose names the store refuses.
    unstorable_streams: BTreeSet<String>,
}

/// One run.
struct Copy<'a> {
    options: &'a FromKurrentDb,
    client: &'a Client,
    output: &'a mut Output,
    report: Report,
    /// The streams whose metadata has an `$acl`.
    with_acl: BTreeSet<String>,
}

impl FromKurrentDb {
    pub async fn run(
        &self,
        from: &str,
        client: &Client,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let mut database = Database::new(ConnectionString::parse(from)?, self.finish)?;
        let mut copy = Copy {
            options: self,
            client,
            output,
            report: Report::default(),
            with_acl: BTreeSet::new(),
        };
        if self.follow {
            let stop = termination_signal()?;
            tokio::select! {
                ended = copy.copy_events(&mut database) => ended?,
                () = stop => {}
            }
        } else {
            copy.copy_events(&mut database).await?;
        }
        copy.conclude(&mut database).await
    }
}

impl Copy<'_> {
    async fn copy_events(&mut self, database: &mut Database) -> Result<(), Failure> {
        let common = resume::last_common(self.client, database).await?;
        let (mut position, mut epoch_us) =
            (common.map(|it| it.position), common.map_or(1, |it| it.epoch_us));
        let (mut progress, mut has_caught_up) = (ProgressLine::start(), false);
        loop {
            let (from, mut events) = (position, Vec::new());
            for recorded in database.page(from).await? {
                position = Some(api::Position {
                    commit: recorded.commit_position,
                    prepare: recorded.prepare_position,
                });
                if let Some(mut event) =
                    event::convert(recorded, epoch_us).filter(|_| position != from)
                {
                    self.limit_time(&mut event, epoch_us)?;
                    epoch_us = event.epoch_us;
                    events.push(event);
                }
            }
            self.store(events).await?;
            if position != from {
                progress.show(|| self.report.text());
            } else if self.options.follow {
                if !std::mem::replace(&mut has_caught_up, true) {
                    self.output.notice("the store has caught up; stop the writers, press Ctrl-C, and run with --finish")?;
                }
                tokio::time::sleep(POLL_PAUSE).await;
            } else {
                return Ok(());
            }
        }
    }

    /// Imports events in their order. Smaller requests find an event that the store refuses.
    async fn store(&mut self, mut events: Vec<v1::Event>) -> Result<(), Failure> {
        let with_acl = events.iter().filter(|it| event::metadata_field(it, "$acl").is_some());
        self.with_acl.extend(with_acl.map(|it| it.stream_id.clone()));
        let (mut done, mut count_max) = (0, REQUEST_EVENTS_MAX);
        while done < events.len() {
            let mut bytes = 0;
            let fitting = events[done..].iter().take(count_max).take_while(|event| {
                bytes += payload_bytes(event);
                bytes <= REQUEST_BYTES
            });
            let sent = events[done..done + fitting.count().max(1)].to_vec();
            let count = sent.len();
            match self
                .client
                .import(v1::ImportRequest { events: sent, preserve: true, allow_plain: false })
                .await
            {
                Ok(answer) => {
                    let placeholders = u64::from(events[done].erased);
                    self.report.imported += answer.imported.saturating_sub(placeholders);
                    self.report.skipped += answer.skipped;
                    (done, count_max) = (done + count, REQUEST_EVENTS_MAX.min(2 * count_max));
                }
                Err(error) if error.retryable() => return Err(error.into()),
                Err(_) if count > 1 => count_max = count / 2,
                Err(error) => done += usize::from(self.mend(&mut events[done], error).await?),
            }
        }
        Ok(())
    }

    /// Removes the cause for which the store has refused an event. Returns whether the event needs no import.
    async fn mend(&mut self, event: &mut v1::Event, error: Error) -> Result<bool, Failure> {
        if is_stream_refused(&error) {
            return self.skip_stream(event, &error).map(|()| true);
        }
        let request =
            v1::GetStreamRequest { stream_id: event.stream_id.clone(), consistency: None };
        let stream = match self.client.get_stream(request).await {
            // The store has refused the size of the request before it saw the name.
            Err(error) if is_stream_refused(&error) => {
                return self.skip_stream(event, &error).map(|()| true);
            }
            answer => answer?,
        };
        let is_reused = error.reason() == Some(Reason::EventIdReused);
        let is_tombstone =
            event.event_type == api::TOMBSTONE_TYPE && event.version >= api::TOMBSTONE_REVISION;
        let was_removed = event.version.cast_signed() < stream.first_version;
        let was_skipped = event.version.cast_signed() <= stream.last_version
            && self.has_placeholder(event).await?;
        if stream.tombstoned || was_removed || was_skipped || (is_tombstone && is_reused) {
            self.report.skipped += 1;
            return Ok(true);
        }
        if is_tombstone {
            event.version = (stream.last_version + 1).cast_unsigned();
        } else if let Some(first) = gap_start(&error, event) {
            let notice = fill_gap(self.client, first, event, "database").await?;
            // Only the last event of a metadata stream counts.
            if !event.stream_id.starts_with('$') {
                self.output.notice(&notice)?;
            }
        } else if is_reused && self.options.replace_reused_ids && !self.is_at_own_place(event).await
        {
            event.event_id = event::replaced_id(&event.event_id, &event.stream_id, event.version);
            self.report.replaced_ids += 1;
        } else if error.value("field") == Some("epoch_us") && is_about_now(event.epoch_us) {
            tokio::time::sleep(POLL_PAUSE).await;
        } else if is_content_refused(&error) {
            self.skip_event(event, &error)?;
        } else {
            return Err(refusal_of(event, &error));
        }
        Ok(false)
    }

    /// Whether the id is stored at the place of the event, so that only the contents differ.
    async fn is_at_own_place(&self, event: &v1::Event) -> bool {
        let request = v1::GetEventRequest { event_id: event.event_id.clone(), consistency: None };
        let stored = self.client.get_event(request).await;
        stored.is_ok_and(|it| it.stream_id == event.stream_id && it.version == event.version)
    }

    async fn conclude(mut self, database: &mut Database) -> Result<(), Failure> {
        let removals = Removals::find(self.client).await?;
        if removals.placeholders > 0 {
            self.output.notice(&format!(
                "the store lacks the content of {}; `reckon read-all --type {PLACEHOLDER_TYPE} --include-system` lists them",
                count(removals.placeholders, "event")
            ))?;
        }
        if self.options.finish {
            self.repeat_removals(database, removals).await?;
        } else if !removals.deleted.is_empty() {
            self.output.notice(&format!(
                "the database has deleted {}; copied events of these stay readable here until a run with --finish",
                count(removals.deleted.len() as u64, "stream")
            ))?;
        }
        if let Some(example) = self.with_acl.first() {
            self.output.notice(&format!(
                "Reckon does not enforce the $acl in the metadata of {}, such as `{example}`; use grants",
                count(self.with_acl.len() as u64, "stream")
            ))?;
        }
        if self.output.is_json() {
            self.output.json(&self.report)
        } else {
            self.output.line(&self.report.text())
        }
    }
}

impl Report {
    fn text(&self) -> String {
        let further = [
            (self.unstorable, "not copied"),
            (self.replaced_ids, "with a new id"),
            (self.deleted_streams, "streams deleted or truncated"),
        ];
        let further = further
            .iter()
            .filter(|(number, _)| *number > 0)
            .map(|(number, what)| format!("{number} {what}"));
        let parts =
            [format!("{} imported", self.imported), format!("{} already stored", self.skipped)];
        parts.into_iter().chain(further).collect::<Vec<_>>().join(", ")
    }
}

fn is_about_now(epoch_us: u64) -> bool {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.abs_diff(Duration::from_micros(epoch_us)) < CLOCK_ERROR_MAX
}

fn refusal_of(event: &v1::Event, error: &Error) -> Failure {
    let hint = match error.reason() {
        Some(Reason::EventIdReused) => {
            "Reckon needs ids that are unique over all streams; use --replace-reused-ids"
        }
        Some(Reason::StoreNotEmpty) => {
            "a store accepts no import after `--finish` or another write; use an empty store"
        }
        _ if is_stream_refused(error) || (is_content_refused(error) && !event.erased) => {
            "the events before it are stored; --skip-unstorable continues without it"
        }
        _ if error.value("field") == Some("epoch_us") => {
            "check the clock of the store; --skip-unstorable gives the event the time of the one before it"
        }
        _ => "the events before it are stored; the next run continues with this one",
    };
    let reason = error.reason().map(|it| format!(" [{}]", it.as_str())).unwrap_or_default();
    let message =
        format!("revision {} of stream `{}`: {error}{reason}", event.version, event.stream_id);
    Failure::DecisionRefused { message, hint }
}
