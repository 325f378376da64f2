//! `reckon import`: stores the events of a file or of a database exactly once, in their order.

mod file;
mod kurrentdb;

use reckon_api::Client;
use reckon_import::Rules;

use crate::failure::Failure;
use crate::output::Output;

/// Import the events of a file or of another store. Events that are already stored are skipped.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon import events.jsonl
  reckon import events.jsonl --preserve
  reckon import log.csv --column stream=case_id --column type=activity \\
    --column time=timestamp --preserve --dry-run
  reckon import --from 'kurrentdb://old-store:2113?tls=false' --follow

The fields of --column: stream, type, id, version, time, data, metadata, tags, correlation_id, causation_id, actor_id, \
schema_version, occurred_at, content_type, and the others of an export.

For a table in PostgreSQL, see `reckon-connect import --help`.")]
pub struct Import {
    #[command(flatten)]
    file: file::FromFile,
    #[command(flatten)]
    kurrentdb: kurrentdb::FromKurrentDb,
    /// Give an event a new id if an earlier event has its id.
    #[arg(long)]
    replace_reused_ids: bool,
    /// Continue after an event that Reckon cannot store, and report it. An erased event keeps its version.
    #[arg(long)]
    skip_unstorable: bool,
    /// Where times are kept: accept a time that is long before that of an earlier event. Reads by time then use the later one.
    #[arg(long)]
    redate: bool,
}

impl Import {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let rules = Rules {
            replace_reused_ids: self.replace_reused_ids,
            skip_unstorable: self.skip_unstorable,
            redate: self.redate,
            ..Rules::default()
        };
        let source = self.kurrentdb.from.as_deref().or(self.file.name()).unwrap_or_default();
        if ["postgres://", "postgresql://"].iter().any(|scheme| source.starts_with(scheme)) {
            return Err(Failure::Usage {
                message: "the program `reckon-connect` reads PostgreSQL, not `reckon`".to_owned(),
                hint: Some(
                    "put the URL into RECKON_POSTGRES_URL, and run `reckon-connect import --dry-run` with --preset \
                     message-db, marten or pyeventsourcing, or with --query",
                ),
            });
        }
        match &self.kurrentdb.from {
            Some(from) => Box::pin(self.kurrentdb.run(from, rules, client, output)).await,
            None => Box::pin(self.file.run(rules, client, output)).await,
        }
    }
}
