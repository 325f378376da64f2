//! The command line of an import.

use std::path::PathBuf;

use reckon_import::{Rules, Versions};

/// Move the events of a table in PostgreSQL into a store, with their ids, versions and times.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The import only reads PostgreSQL, and continues where an earlier run has ended. The store must have no other events.

The columns of --query:
  stream, type   required
  position       a unique whole number that orders all rows, such as a sequence; required for --follow
  id, version, time, data, metadata, tags, correlation_id, causation_id, actor_id, schema_version, occurred_at,
  content_type   optional

Examples:
  export RECKON_POSTGRES_URL=postgresql://reader:secret@localhost/shop
  reckon-connect import --preset marten --dry-run
  reckon-connect import --preset marten --follow
  reckon-connect import --preset marten --finish
  reckon-connect import --finish --query 'SELECT seq AS position, cart AS stream, kind AS type, body AS data FROM log'")]
#[command(group = clap::ArgGroup::new("rows").required(true))]
#[command(group = clap::ArgGroup::new("step"))]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct ImportOptions {
    /// The library that has written the table.
    #[arg(long, group = "rows")]
    pub preset: Option<Preset>,
    /// A query whose columns have the names below.
    #[arg(long, group = "rows", value_name = "SQL")]
    pub query: Option<String>,
    /// A file with that query.
    #[arg(long, group = "rows", value_name = "FILE")]
    pub query_file: Option<PathBuf>,
    /// The table of the preset. Default: the only one with its layout.
    #[arg(long, value_name = "[SCHEMA.]NAME", conflicts_with_all = ["query", "query_file"])]
    pub table: Option<String>,

    /// Read all rows, show the first events and count the problems. Needs no store.
    #[arg(long, group = "step")]
    dry_run: bool,
    /// Keep copying new rows until Ctrl-C.
    #[arg(long, group = "step")]
    follow: bool,
    /// The last run, after the writers have stopped: copy the rest, and compare every stream.
    #[arg(long, group = "step")]
    finish: bool,
    /// Only compare every stream. Fails on a difference.
    #[arg(long, group = "step")]
    compare: bool,

    /// The version of the first event of a stream in the table. Default: that of the preset, or of the first row.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub first_version: Option<i64>,
    /// Ignore the versions of the table. The store numbers the events of each stream in their order.
    #[arg(long, conflicts_with_all = ["first_version", "fill_gaps"])]
    pub renumber: bool,
    /// Put this text before the name of each stream. Tables with different prefixes can share a store.
    #[arg(long, value_name = "TEXT")]
    pub stream_prefix: Option<String>,
    /// The zone of columns of the type `timestamp without time zone`, such as UTC or Europe/Berlin.
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Accept streams that lack versions. Reads report a missing beginning, and erased events fill other gaps.
    #[arg(long)]
    fill_gaps: bool,
    /// Give an event a new id if an earlier event has its id.
    #[arg(long)]
    replace_reused_ids: bool,
    /// Continue after an event that Reckon cannot store, and report it. An erased event keeps its version.
    #[arg(long)]
    pub skip_unstorable: bool,
    /// Accept a time that is over an hour before that of an earlier event, or that a change of the clocks has repeated.
    #[arg(long)]
    redate: bool,
    /// Read again from this position on, and copy the rows that the store lacks.
    #[arg(long, value_name = "POSITION", conflicts_with_all = ["dry_run", "compare"])]
    pub from_position: Option<i64>,

    /// The URL of the database. Other users of the machine can see it, so prefer `RECKON_POSTGRES_URL`.
    #[arg(long, value_name = "postgresql://…")]
    pub from: Option<String>,
    /// A file with that URL.
    #[arg(long, value_name = "FILE", env = "RECKON_POSTGRES_URL_FILE")]
    pub url_file: Option<PathBuf>,
    /// The CA certificates of the database, as PEM. Default: `sslrootcert` of the URL, or those of the system.
    #[arg(long, value_name = "FILE", env = "RECKON_POSTGRES_CA_FILE")]
    pub postgres_ca_file: Option<PathBuf>,
    /// The format of the result.
    #[arg(long, short, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Preset {
    #[value(alias = "messagedb")]
    MessageDb,
    Marten,
    #[value(alias = "eventsourcing")]
    Pyeventsourcing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    Text,
    Json,
}

/// What a run does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    DryRun,
    /// Copies the rows that exist at its start.
    Copy,
    Follow,
    Finish,
    Compare,
}

impl ImportOptions {
    pub fn step(&self) -> Step {
        let flags = [
            (self.dry_run, Step::DryRun),
            (self.follow, Step::Follow),
            (self.finish, Step::Finish),
            (self.compare, Step::Compare),
        ];
        flags.into_iter().find(|(is_set, _)| *is_set).map_or(Step::Copy, |(_, step)| step)
    }

    pub fn rules(&self) -> Rules {
        Rules {
            versions: Versions::Whole,
            fill_gaps: self.fill_gaps,
            replace_reused_ids: self.replace_reused_ids,
            skip_unstorable: self.skip_unstorable,
            redate: self.redate,
            ..Rules::default()
        }
    }
}
