//! `reckon backup tidy`.

use reckon_api::{Client, v1};

use super::Location;
use super::show::print_removed;
use crate::failure::Failure;
use crate::output::Output;

/// Delete the backups of the store that this one has replaced by a promotion. Its archives stay, and so do the files
/// that keep it closed.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon backup tidy --to s3://backups/orders --dry-run
  reckon backup tidy --to s3://backups/orders --cluster-id 9f1c")]
pub struct Tidy {
    #[command(flatten)]
    location: Location,
    /// The cluster id of the replaced store. Default: the source of this store.
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    cluster_id: Option<String>,
    /// Continue although the backups may have events that the promotion has lost.
    #[arg(long)]
    discard_lost_events: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
}

impl Tidy {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let Self { location: Location { url }, cluster_id, discard_lost_events, dry_run } = self;
        if !dry_run {
            output
                .confirmation
                .ask(&format!("delete all points from before the promotion at `{url}`"))?;
        }
        let request = v1::TidyBackupsRequest {
            url,
            cluster_id: cluster_id.unwrap_or_default(),
            dry_run,
            discard_lost_events,
        };
        let v1::TidyBackupsResponse {
            cluster_id,
            removed,
            removed_files,
            removed_bytes,
            has_versions,
        } = client.tidy_backups(request).await?;
        if has_versions {
            output.notice("the bucket may keep versions of the deleted objects, also of keys, until they expire")?;
        }
        if !dry_run {
            output.notice(
                "also delete the volumes of the replaced store: they have its keys, and release 0.2.4 would back them up again",
            )?;
        }
        if !output.is_json() {
            output.line(&crate::output::escape_control(&format!(
                "the backups of the store {cluster_id}:"
            )))?;
        }
        let removal = v1::PruneBackupsResponse { removed, removed_files, removed_bytes, kept: 0 };
        print_removed(&removal, None, dry_run, output)
    }
}
