//! `reckon import --from`: copies a running KurrentDB database, with ids, versions, times and the metadata of streams.
//!
//! A store accepts such events only until its first other write. So deletions wait for `--finish`.

mod connection_string;
mod database;
mod event;
mod finish;
mod resume;

use std::time::Duration;

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};
use reckon_import::{ImportError, Loader, Mended, PLACEHOLDER_TYPE, Report, Row, Rules, Versions};
use reckon_kurrentdb_api as api;
use serde::Serialize;

use self::connection_string::ConnectionString;
use self::database::Database;
use self::finish::Removals;
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::words::count;
use crate::output::{Output, print_notice};
use crate::process::termination_signal;

/// The pause before the next look for new events.
const POLL_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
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
    /// Copy streams that have an `$acl`, which Reckon does not enforce.
    #[arg(long, requires = "from", conflicts_with = "file")]
    ignore_acls: bool,
}

/// One run.
struct Copy<'a> {
    options: &'a FromKurrentDb,
    client: &'a Client,
    output: &'a mut Output,
    loader: Loader<'a>,
    deleted_streams: u64,
}

#[derive(Serialize)]
struct Summary<'a> {
    #[serde(flatten)]
    report: &'a Report,
    deleted_streams: u64,
}

impl FromKurrentDb {
    pub async fn run(
        &self,
        from: &str,
        rules: Rules,
        client: &Client,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let mut database = Database::new(ConnectionString::parse(from)?, self.finish)?;
        let rules = Rules { versions: Versions::Preserved, fill_gaps: true, ..rules };
        let mut copy = Copy {
            options: self,
            client,
            output,
            loader: Loader::new(client, rules, print_notice),
            deleted_streams: 0,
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
        let mut position = common.map(|it| it.position);
        if let Some(common) = common {
            self.loader.continue_after(common.epoch_us);
        }
        let mut progress = ProgressLine::start();
        let mut has_caught_up = false;
        loop {
            let from = position;
            let mut rows = Vec::new();
            for recorded in database.page(from).await? {
                position = Some(api::Position {
                    commit: recorded.commit_position,
                    prepare: recorded.prepare_position,
                });
                rows.extend(event::convert(recorded).filter(|_| position != from));
            }
            self.store(&mut rows).await?;
            if position != from {
                progress.show(|| self.text());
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

    async fn store(&mut self, rows: &mut [Row]) -> Result<(), Failure> {
        let has_acl = |row: &&Row| event::metadata_field(&row.event, "$acl").is_some();
        if let Some(row) = rows.iter().find(has_acl).filter(|_| !self.options.ignore_acls) {
            return Err(Failure::Finding {
                message: format!("{} has an $acl, which Reckon does not enforce", row.describe()),
                hint: "protect such streams with grants, and then continue with --ignore-acls",
            });
        }
        let client = self.client;
        let stored =
            self.loader.store_with(rows, async |(row, error)| Ok(mend(client, row, error).await?));
        stored.await.map_err(|ImportError { row, stop, hint, .. }| Failure::Move {
            event: row,
            source: Box::new(Failure::of_stop(stop, hint)),
        })
    }

    async fn conclude(mut self, database: &mut Database) -> Result<(), Failure> {
        self.output.notices(self.loader.report.notices())?;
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
        if self.output.is_json() {
            let deleted_streams = self.deleted_streams;
            self.output.json(&Summary { report: &self.loader.report, deleted_streams })
        } else {
            self.output.line(&self.text())
        }
    }

    fn text(&self) -> String {
        match self.deleted_streams {
            0 => self.loader.report.text(),
            streams => {
                format!("{}, {streams} streams deleted or truncated", self.loader.report.text())
            }
        }
    }
}

/// Handles the refusals that come from the deletions of the database.
async fn mend(client: &Client, row: &mut Row, error: &Error) -> Result<Option<Mended>, Error> {
    let event = &mut row.event;
    let request = v1::GetStreamRequest { stream_id: event.stream_id.clone(), consistency: None };
    let stream = match client.get_stream(request).await {
        Err(error) if error.value("field") == Some("stream_id") => return Ok(None),
        answer => answer?,
    };
    let is_reused = error.reason() == Some(Reason::EventIdReused);
    let is_tombstone =
        event.event_type == api::TOMBSTONE_TYPE && event.version >= api::TOMBSTONE_REVISION;
    let was_removed = event.version.cast_signed() < stream.first_version;
    if stream.tombstoned || was_removed || (is_tombstone && is_reused) {
        return Ok(Some(Mended::AlreadyStored));
    }
    if is_tombstone {
        event.version = (stream.last_version + 1).cast_unsigned();
    }
    Ok(is_tombstone.then_some(Mended::Retry))
}
