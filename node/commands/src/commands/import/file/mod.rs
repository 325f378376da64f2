//! Imports a file, in the order of its lines.
//!
//! `syntax` finds the format, and `entries` splits the file into `record`s. A `layout` gives their columns a meaning, and
//! `convert` makes rows of them, for `store` or for a `dry_run`. The lines of an export bypass records and layouts.

mod cells;
mod cloud_event;
mod convert;
mod copy_text;
mod doubts;
mod dry_run;
mod entries;
mod fault;
mod field;
mod held;
mod history;
mod layout;
mod limits;
mod options;
mod passes;
mod payload;
mod record;
mod remarks;
mod store;
mod syntax;
mod table;
#[cfg(test)]
mod tests;
mod time_format;
mod time_order;
mod times;
mod values;
mod versions;

use reckon_api::Client;
use reckon_import::{Rules, Versions};

use self::entries::Reading;
use self::held::HeldStreams;
use self::options::ReadOptions;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct FromFile {
    /// The file with JSON lines, a JSON array, CloudEvents or CSV, or - for standard input.
    #[arg(value_name = "FILE|-", required_unless_present = "from")]
    file: Option<String>,
    /// Keep the version and the recorded time of each event. The store must be empty before the first run.
    #[arg(long)]
    preserve: bool,
    /// Read the whole file, show the first events and count the problems. Needs no store.
    #[arg(long, conflicts_with = "from")]
    dry_run: bool,
    /// Store erased events in place of versions that the file lacks, also if it does not mark them as removed.
    #[arg(long, requires = "preserve")]
    fill_gaps: bool,
    /// Accept events that were encrypted, also for streams that this store does not encrypt.
    #[arg(long)]
    allow_plain: bool,
    /// Count a line as stored if the store cannot tell whether it has removed its event.
    #[arg(long, conflicts_with_all = ["from", "accept_incomplete"])]
    skip_removed: bool,
    /// Compare only with readable events, and so store removed events again.
    #[arg(long, conflicts_with_all = ["from", "preserve"])]
    accept_incomplete: bool,
    /// Append a new event although its stream has events that follow it in the file.
    #[arg(long, conflicts_with_all = ["from", "preserve"])]
    accept_out_of_order: bool,
    /// Count each row without id, version and time as stored if it equals a stored event.
    #[arg(long, conflicts_with = "from")]
    accept_equal_rows: bool,
    /// Start at this line of the file.
    #[arg(long, value_name = "LINE", default_value_t = 1, hide_default_value = true)]
    from_line: u64,
    #[command(flatten)]
    options: ReadOptions,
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
        let choices = &self.options.columns;
        let is_repeated =
            |index: &usize| choices[..*index].iter().any(|it| it.field == choices[*index].field);
        if let Some(index) = (0..choices.len()).find(is_repeated) {
            let field = choices[index].field.name();
            return Err(Failure::usage(format!("--column names the field `{field}` twice")));
        }
        if rules.redate && !self.preserve {
            return Err(Failure::usage("--redate has no effect without --preserve"));
        }
        let rules = Rules {
            versions: if self.preserve { Versions::Preserved } else { Versions::Assigned },
            fill_gaps: self.fill_gaps,
            allow_plain: self.allow_plain,
            accept_incomplete: self.accept_incomplete,
            accept_out_of_order: self.accept_out_of_order,
            // These options continue a file of which some streams were left out.
            accept_equal_rows: self.accept_equal_rows
                || self.skip_removed
                || self.accept_incomplete,
            ..rules
        };
        if self.dry_run {
            dry_run::run(&self.reading(rules.redate), rules, output)
        } else {
            let held = HeldStreams::new(self.skip_removed);
            store::run(&self.reading(rules.redate), rules, held, client, output).await
        }
    }

    fn reading(&self, redates: bool) -> Reading {
        Reading {
            file: self.file.clone().expect("clap requires a file without --from"),
            from_line: self.from_line,
            preserves: self.preserve,
            redates,
            options: self.options.clone(),
        }
    }
}
