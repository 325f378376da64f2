//! `reckon backup`, `reckon restore` and `reckon standby`: backups of a store, and new stores created from them.

mod show;
mod standby;
mod tidy;

use std::time::Duration;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use futures::StreamExt as _;
use futures::future::join_all;
use reckon_api::client::{Step, Steps};
use reckon_api::v1::restore_request;
use reckon_api::{Client, v1};

pub use self::show::PrintedContinuous;
use self::show::{Printed, print_created, print_list, print_removed, print_restored};
pub use self::standby::{PrintedStandby, Standby};
use crate::arguments::time::{Moment, duration};
use crate::failure::Failure;
use crate::output::{Output, print_status_line};

/// Create, list, verify and delete backups of the store.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon backup create --to s3://backups/orders
  reckon backup list --to s3://backups/orders
  reckon backup prune --to s3://backups/orders --keep-last 7 --keep-within 720h")]
pub struct Backup {
    #[command(subcommand)]
    command: Command,
}

const NO_BACKUPS: &str = "the location has no backups of the store, as far as the node that answers sees it; \
    --cluster-id selects another store, such as the origin of a restored one";

const URL_HELP: &str = "The location of the backups: file:///folder, s3://bucket/prefix, \
    gs://bucket/prefix or az://container/prefix. Credentials come from the environment of the node";

/// The location of backups, as the node that answers accesses it.
#[derive(Debug, clap::Args)]
struct Location {
    /// The location of the backups. Credentials come from the environment of the node.
    #[arg(long = "to", visible_alias = "from", value_name = "URL", help = URL_HELP)]
    url: String,
}

/// The store whose backups are meant.
#[derive(Debug, clap::Args)]
struct StoreArgs {
    /// The cluster id of the store that was backed up. Default: that of the node's own store, or of the only store that
    /// has backups there.
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
    /// Use the node's own store although a promotion has closed it.
    #[arg(long)]
    accept_replaced: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create a backup: seal the store, and copy the files that the location does not have yet.
    #[command(after_help = "\
Examples:
  reckon backup create --to s3://backups/orders
  reckon backup create --to file:///backups --verify-sizes --output json | jq .id")]
    Create {
        #[command(flatten)]
        location: Location,
        /// Verify only the sizes of the copied files, instead of reading all of them back.
        #[arg(long)]
        verify_sizes: bool,
        /// Also back up a store that a promotion has closed.
        #[arg(long)]
        accept_replaced: bool,
    },
    /// List the backups of a store, the oldest first.
    #[command(after_help = "\
Examples:
  reckon backup list --to s3://backups/orders
  reckon backup list --to file:///backups --output json | jq -r .id")]
    List {
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Verify a backup, or an increment with all that it needs: read it back, and compare the digest of every file.
    #[command(after_help = "\
Examples:
  reckon backup verify --to s3://backups/orders
  reckon backup verify 000001-0000000042-1790000000000000-0123456789abcdef --to file:///backups")]
    Verify {
        /// The id of the backup or increment. Default: the newest one.
        id: Option<String>,
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        store: StoreArgs,
        /// Verify only the sizes of the files.
        #[arg(long)]
        verify_sizes: bool,
    },
    /// Delete a backup of this store, and the files that no other backup needs.
    #[command(after_help = "\
Examples:
  reckon backup delete 000001-0000000042-1790000000000000-0123456789abcdef --to file:///backups")]
    Delete {
        /// The id of the backup.
        id: String,
        #[command(flatten)]
        location: Location,
    },
    /// Delete old backups of this store. Backups that match --keep-last, --keep-within or --window are kept, and the
    /// newest one always.
    #[command(after_help = "\
Examples:
  reckon backup prune --to s3://backups/orders --keep-last 7
  reckon backup prune --to s3://backups/orders --keep-within 720h --dry-run")]
    Prune {
        #[command(flatten)]
        location: Location,
        /// Keep this many of the newest backups.
        #[arg(long, value_name = "N", required_unless_present_any = ["keep_within", "window"])]
        keep_last: Option<u64>,
        /// Keep backups that are not older than this, such as 720h.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        keep_within: Option<Duration>,
        /// Keep every point of a continuous backup within this time, such as 7d, and delete earlier increments.
        /// Default: increments stay as long as a backup before them does.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        window: Option<Duration>,
        /// Show what would be deleted, without deleting it.
        #[arg(long)]
        dry_run: bool,
        /// Also prune the backups of a store that a promotion has closed.
        #[arg(long)]
        accept_replaced: bool,
    },
    Tidy(tidy::Tidy),
    /// Declare that this store has replaced the one that it was copied from. It may then change that store's backups
    /// and delete its archives. Also opens a store that a promotion has closed.
    #[command(after_help = "Examples:\n  reckon backup take-over --to s3://backups/orders")]
    TakeOver {
        /// The location of the backups. Without it, only the archives are taken over.
        #[arg(long = "to", value_name = "URL", value_parser = NonEmptyStringValueParser::new())]
        url: Option<String>,
    },
}

/// Create a new store from a backup, with an empty node as its first member.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon restore -e orders-0:7430 --from s3://backups/orders --cluster-id 9f1c --activate
  reckon restore --from file:///backups --cluster-id 9f1c --point time:2026-03-01T12:00:00Z --accept-incomplete
  reckon restore --from file:///backups --point time:2026-03-01T12:00:00Z --dry-run
  reckon restore -e standby-0:7430 --from s3://backups/orders --cluster-id 9f1c --follow")]
#[allow(clippy::struct_excessive_bools, reason = "each one is a flag of the command line")]
pub struct Restore {
    /// The location of the backups, as for `reckon backup`.
    #[arg(long, value_name = "URL")]
    from: String,
    /// The cluster id of the store that was backed up. Default: the only store that has backups there.
    #[arg(long, value_name = "ID")]
    from_cluster_id: Option<String>,
    /// The backup or increment to restore: latest, position:N (the newest one with only positions below N), time:TIME
    /// (the newest one without later changes) or id:ID.
    #[arg(long, default_value = "latest", value_parser = point)]
    point: Point,
    /// The cluster id of the new store.
    #[arg(long, value_name = "ID", required_unless_present = "dry_run")]
    cluster_id: Option<String>,
    /// The volume id of the node. The node refuses the restore if its volume has another id. Default: its current id.
    #[arg(long, value_name = "ID")]
    volume_id: Option<String>,
    /// Open the new store to clients immediately. Otherwise it stays closed until it is activated.
    #[arg(long)]
    activate: bool,
    /// Restore a point although it may lack requested events, as for a time between two points, or although its master key
    /// is missing.
    #[arg(long, conflicts_with = "follow")]
    accept_incomplete: bool,
    /// Make the node a standby: it follows the newest point, and founds the store at `reckon standby promote`.
    #[arg(long, conflicts_with_all = ["point", "activate"])]
    follow: bool,
    /// Show the point that would be restored, and what it lacks. Changes nothing, so any node can answer.
    #[arg(long, conflicts_with = "follow")]
    dry_run: bool,
}

/// The backup to restore.
#[derive(Debug, Clone, PartialEq)]
struct Point(Option<restore_request::Point>);

fn point(text: &str) -> Result<Point, String> {
    use restore_request::Point as Kind;
    let invalid = || {
        "must be latest, position:N, time:TIME (such as time:2026-03-01T12:00:00Z) or id:ID"
            .to_owned()
    };
    let point = match text.split_once(':') {
        None if text == "latest" => None,
        Some(("position", position)) => {
            Some(Kind::Position(position.parse().map_err(|_no_number| invalid())?))
        }
        Some(("time", time)) => Some(Kind::TimeUs(time.parse::<Moment>()?.0)),
        Some(("id", id)) if !id.is_empty() => Some(Kind::BackupId(id.to_owned())),
        _ => return Err(invalid()),
    };
    Ok(Point(point))
}

impl Backup {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            Command::Create { location, verify_sizes, accept_replaced } => {
                let verification = verification(verify_sizes);
                let request =
                    v1::CreateBackupRequest { url: location.url, verification, accept_replaced };
                let created = wait_for_result(client.create_backup(request)).await?;
                print_created(&created, output)
            }
            Command::List { location, store } => {
                let request = v1::ListBackupsRequest {
                    url: location.url,
                    cluster_id: store.cluster_id.unwrap_or_default(),
                    accept_replaced: store.accept_replaced,
                };
                let listed = client.list_backups(request).await?;
                print_list(&listed, output)?;
                match (listed.backups.len(), listed.unreadable.len()) {
                    (0, 0) => output.notice(NO_BACKUPS),
                    (_, 0) => Ok(()),
                    (_, unreadable) => {
                        output.flush()?;
                        Err(Failure::Finding {
                            message: format!("{unreadable} of the backups cannot be read"),
                            hint: "repair the access to them, or remove them with `reckon backup delete`",
                        })
                    }
                }
            }
            Command::Verify { id, location, store, verify_sizes } => {
                let request = v1::VerifyBackupRequest {
                    url: location.url,
                    cluster_id: store.cluster_id.unwrap_or_default(),
                    backup_id: id.unwrap_or_default(),
                    verification: verification(verify_sizes),
                    accept_replaced: store.accept_replaced,
                };
                let verified = wait_for_result(client.verify_backup(request)).await?;
                show::report_archives(&verified, output)?;
                if output.is_json() {
                    return output.json(&Printed::from(&verified));
                }
                output.line(&format!("{} is complete: {} bytes", verified.id, verified.bytes))
            }
            Command::Delete { id, location } => {
                output.confirmation.ask(&format!("delete the backup `{id}`"))?;
                let request = v1::DeleteBackupRequest { url: location.url, backup_id: id.clone() };
                let v1::DeleteBackupResponse { removed_files, removed_bytes } =
                    client.delete_backup(request).await?;
                let pruned = v1::PruneBackupsResponse {
                    removed: vec![id],
                    removed_files,
                    removed_bytes,
                    ..v1::PruneBackupsResponse::default()
                };
                print_removed(&pruned, None, false, output)
            }
            Command::Prune {
                location,
                keep_last,
                keep_within,
                window,
                dry_run,
                accept_replaced,
            } => {
                if !dry_run {
                    output
                        .confirmation
                        .ask(&format!("delete old backups at `{}`", location.url))?;
                }
                let [keep_within_ms, window_ms] = [keep_within, window].map(|time| {
                    u64::try_from(time.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
                });
                let request = v1::PruneBackupsRequest {
                    url: location.url,
                    keep_last: keep_last.unwrap_or_default(),
                    keep_within_ms,
                    window_ms,
                    dry_run,
                    accept_replaced,
                };
                let pruned = client.prune_backups(request).await?;
                print_removed(&pruned, Some(pruned.kept), dry_run, output)?;
                if pruned.kept == 0 { output.notice(NO_BACKUPS) } else { Ok(()) }
            }
            Command::Tidy(tidy) => tidy.run(client, output).await,
            Command::TakeOver { url } => take_over(client, url, output).await,
        }
    }
}

impl Restore {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::RestoreRequest {
            url: self.from,
            from_cluster_id: self.from_cluster_id.unwrap_or_default(),
            point: self.point.0,
            cluster_id: self.cluster_id.unwrap_or_default(),
            volume_id: String::new(),
            activate: self.activate,
            accept_incomplete: self.accept_incomplete,
        };
        if self.dry_run {
            let request = v1::PlanRestoreRequest { restore: Some(request) };
            return show::print_plan(client.plan_restore(request).await?, output);
        }
        let volume_id = if let Some(volume_id) = self.volume_id {
            volume_id
        } else {
            client.ask_first_when_up(|endpoint| client.status(endpoint)).await?.volume_id
        };
        if self.follow {
            let v1::RestoreRequest { url, from_cluster_id, cluster_id, .. } = request;
            let request = v1::FollowBackupsRequest { url, from_cluster_id, cluster_id, volume_id };
            return standby::follow(client, request, output).await;
        }
        let request = v1::RestoreRequest { volume_id, ..request };
        let restored = wait_for_result(client.restore(request)).await?;
        print_restored(&restored, output)
    }
}

fn verification(sizes: bool) -> i32 {
    if sizes { v1::Verification::Sizes } else { v1::Verification::Contents }.into()
}

/// Waits until a long operation is done, and prints its progress to a terminal.
async fn wait_for_result<T>(mut steps: Steps<T>) -> Result<T, Failure> {
    let mut shown = String::new();
    while let Some(step) = steps.next().await {
        match step? {
            Step::Progress(progress) => {
                let line = progress_line(&progress);
                if line != shown {
                    print_status_line(&line);
                    shown = line;
                }
            }
            Step::Done(done) => return Ok(done),
        }
    }
    Err(Failure::NoAnswer)
}

async fn take_over(
    client: &Client,
    url: Option<String>,
    output: &mut Output,
) -> Result<(), Failure> {
    output.confirmation.ask("take over the backups and archives of its original")?;
    // The take-over needs no right to read the status.
    let statuses = join_all(client.options().endpoints.iter().map(|it| client.status(it))).await;
    let closed = statuses.into_iter().flatten().filter(|status| status.replaced);
    let successor = closed.map(|status| status.successor).max();
    client.take_over_backups(v1::TakeOverRequest { url: url.clone().unwrap_or_default() }).await?;
    if let Some(id) = successor {
        let successor =
            if id.is_empty() { "a standby".to_owned() } else { format!("the store {id}") };
        output.notice(&format!(
            "{successor} has replaced this one, which now serves again without its events: stop it, or both accept \
             appends, and repeat its erasures and revocations here"
        ))?;
    }
    if output.is_json() {
        return output.json(&serde_json::json!({"url": url}));
    }
    output.line(if url.is_some() {
        "this store owns the backups and archives"
    } else {
        "this store owns the archives"
    })
}

/// Formats the progress in whole percent, so that the line changes at most a hundred times.
fn progress_line(progress: &v1::BackupProgress) -> String {
    let phase = &progress.phase;
    match progress.bytes_done.saturating_mul(100).checked_div(progress.bytes_total) {
        Some(percent) => {
            format!("{phase}: {} % of {} bytes", percent.min(100), progress.bytes_total)
        }
        None => phase.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_point_has_four_forms() {
        use restore_request::Point as Kind;
        assert_eq!(point("latest"), Ok(Point(None)));
        assert_eq!(point("position:7"), Ok(Point(Some(Kind::Position(7)))));
        assert_eq!(point("id:a-b"), Ok(Point(Some(Kind::BackupId("a-b".to_owned())))));
        let time = point("time:2023-11-14T22:13:20Z");
        assert_eq!(time, Ok(Point(Some(Kind::TimeUs(1_700_000_000_000_000)))));
        for text in ["", "newest", "position:", "position:-1", "time:", "id:", "7"] {
            assert!(point(text).is_err(), "{text}");
        }
    }

    #[test]
    fn progress_shows_percent_if_total_is_known() {
        let progress = |bytes_total, bytes_done| v1::BackupProgress {
            phase: "uploading".to_owned(),
            bytes_total,
            bytes_done,
        };
        assert_eq!(progress_line(&progress(0, 0)), "uploading");
        assert_eq!(progress_line(&progress(400, 100)), "uploading: 25 % of 400 bytes");
    }
}
