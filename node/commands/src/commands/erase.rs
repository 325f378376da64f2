//! `reckon erase`: erases a key.

use reckon_api::{Client, v1};
use serde_json::json;

use crate::failure::Failure;
use crate::output::confirmation::Confirmation;
use crate::output::uncovered::{
    older_node_notice, print_uncovered, uncovered_json, uncovered_places,
};
use crate::output::{Output, escape_control};

const READABLE: &str = "still readable";

/// Erase a key: the data that it encrypts can never be read again.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon erase --stream user-1 --yes
  reckon erase --key tenant-7 --yes")]
pub struct Erase {
    /// The name of the key.
    #[arg(
        long,
        value_name = "NAME",
        required_unless_present = "stream",
        conflicts_with = "stream"
    )]
    key: Option<String>,
    /// A stream that has its own key.
    #[arg(long)]
    stream: Option<String>,
    /// Succeed although data of the key's streams stays readable, or a backup location keeps the key in old versions or in
    /// the backups of another store.
    #[arg(long)]
    accept_uncovered: bool,
}

impl Erase {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        use v1::erase_request::Target;
        if output.confirmation == Confirmation::Unattended {
            return Err(Failure::usage("no backup can undo an erasure: confirm it with --yes"));
        }
        let name = self.key.as_deref().or(self.stream.as_deref()).unwrap_or_default();
        output.confirmation.ask(&format!("erase all data of the key `{name}`, also in backups"))?;
        let target = self.key.map(Target::Key).or(self.stream.map(Target::StreamId));
        let request = v1::EraseRequest { target, accept_uncovered: self.accept_uncovered };
        let answer = client.erase(request).await?;
        let key = answer.key.unwrap_or_default();
        let uncovered = uncovered_places(&answer.uncovered, answer.examined);
        output.notices(older_node_notice(answer.examined))?;
        if output.is_json() {
            output.json(&json!({
                "key": key.name,
                "erased_at_us": key.erased_at_us,
                "changed": answer.changed,
                "readable_events": answer.readable_events,
                "backup_locations": answer.backup_locations,
                "versioned_locations": answer.versioned_locations,
                "restored": answer.restored,
                "uncovered": uncovered_json(&uncovered),
            }))?;
            return print_uncovered(&uncovered, READABLE, output);
        }
        let backups = match answer.backup_locations {
            0 => String::new(),
            1 if !answer.versioned_locations.is_empty() => {
                ", also at one backup location".to_owned()
            }
            1 => ", also at the backup location".to_owned(),
            count => format!(", also at {count} backup locations"),
        };
        output.line(&format!("the key {} is erased{backups}", escape_control(&key.name)))?;
        for url in &answer.versioned_locations {
            output.line(&format!(
                "the backups at {} no longer have the key, but the bucket may keep it in old versions: \
                 let them expire, or replace and destroy the master key",
                escape_control(url)
            ))?;
        }
        print_uncovered(&uncovered, READABLE, output)?;
        if !answer.examined && answer.readable_events == Some(true) {
            output.line(
                "the stream still has readable events: they are not encrypted, or have another key",
            )?;
        }
        if answer.restored {
            output
                .line("this store was restored from another one, whose backups may keep their keys until they are deleted")?;
        }
        Ok(())
    }
}
