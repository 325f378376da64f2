//! `reckon archive`: lists, reads, verifies, restores and deletes the archives of a stream.

use clap::Subcommand;
use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use serde_json::json;

use crate::arguments::completeness::CompletenessArgs;
use crate::event_ids::name_stream_of_id;
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::removed::{print_versions, report_gap};
use crate::output::words::count;
use crate::output::{self, Output};

/// Work with the events that `reckon scavenge --archive` or a retention rule has archived.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon archive list orders-1
  reckon archive read orders-1
  reckon archive restore orders-1 --into orders-1-old")]
pub struct Archive {
    #[command(subcommand)]
    command: ArchiveCommand,
}

#[derive(Debug, Subcommand)]
enum ArchiveCommand {
    /// List the archives of a stream, oldest first.
    #[command(after_help = "Examples:\n  reckon archive list orders-1")]
    List {
        /// The name of the archived stream.
        stream: String,
    },
    /// Show whether a stream has an archive.
    #[command(after_help = "Examples:\n  reckon archive exists orders-1")]
    Exists(Selection),
    /// Print archived events.
    #[command(after_help = "Examples:\n  reckon archive read orders-1 --from 100 --output json")]
    Read {
        #[command(flatten)]
        selection: Selection,
        /// The first version to print.
        #[arg(long, value_name = "VERSION", default_value_t = 0)]
        from: u64,
        #[command(flatten)]
        completeness: CompletenessArgs,
    },
    /// Download archives, and check their digests and events.
    #[command(after_help = "Examples:\n  reckon archive verify orders-1")]
    Verify(Selection),
    /// Append archived events to another stream, with their ids. Can be repeated.
    #[command(after_help = "Examples:\n  reckon archive restore orders-1 --into orders-1-old")]
    Restore {
        #[command(flatten)]
        selection: Selection,
        /// The stream that gets the events.
        #[arg(long, value_name = "STREAM")]
        into: String,
        /// Restore all archives although versions before or between them are missing.
        #[arg(long)]
        accept_incomplete: bool,
        /// Append the events although the target has later ones from an earlier restore.
        #[arg(long)]
        accept_out_of_order: bool,
    },
    /// Delete the oldest archives of a stream permanently. Stores that are restored from its backups may lose them too.
    #[command(after_help = "\
Examples:
  reckon archive delete orders-1 --before 100
  reckon archive delete orders-1 --all")]
    Delete {
        /// The name of the archived stream.
        stream: String,
        /// Delete the archives whose events are all below this version.
        #[arg(long, value_name = "VERSION", required_unless_present = "all")]
        before: Option<u64>,
        /// Delete all archives of the stream.
        #[arg(long, conflicts_with = "before")]
        all: bool,
    },
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// The name of the archived stream.
    stream: String,
    /// Only the archive with this key, as `reckon archive list` shows it.
    #[arg(value_name = "KEY", default_value = "", hide_default_value = true)]
    archive: String,
}

impl Archive {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            ArchiveCommand::List { stream } => {
                let request =
                    v1::ListArchivesRequest { stream_id: stream, page_token: String::new() };
                let archives: Vec<_> = client.list_archives(request).try_collect().await?;
                print_list(&archives, output)
            }
            ArchiveCommand::Exists(Selection { stream, archive }) => {
                let request = v1::ExistsArchiveRequest { stream_id: stream, key: archive };
                let exists = client.archive_exists(request).await?.exists;
                if output.is_json() {
                    return output.json(&json!({ "exists": exists }));
                }
                output.line(if exists { "yes" } else { "no" })
            }
            ArchiveCommand::Read {
                selection: Selection { stream, archive },
                from,
                completeness,
            } => {
                let first = archive.is_empty().then_some(from);
                if first.is_some() {
                    report_history(client, &stream, from, output).await?;
                }
                completeness.apply_to(output);
                let request =
                    v1::ReadArchiveRequest { stream_id: stream, key: archive, from_version: from };
                print_versions(client.read_archive(request), first, output).await
            }
            ArchiveCommand::Verify(Selection { stream, archive }) => {
                let request = v1::VerifyArchivesRequest {
                    stream_id: stream,
                    key: archive,
                    page_token: String::new(),
                };
                let mut progress = ProgressLine::start();
                let verified = client.verify_archives(request).inspect_ok(|it| {
                    progress.show(|| format!("verified to version {}", it.last_version));
                });
                let intact: Vec<_> = verified.try_collect().await?;
                print_total(&intact, "verified", output)
            }
            ArchiveCommand::Restore {
                selection: Selection { stream, archive },
                into,
                accept_incomplete,
                accept_out_of_order,
            } => {
                let request = v1::RestoreArchiveRequest {
                    stream_id: stream,
                    key: archive,
                    target_stream_id: into,
                    page_token: String::new(),
                    accept_incomplete,
                    accept_out_of_order,
                };
                restore(client, request, output).await
            }
            ArchiveCommand::Delete { stream, before, all } => {
                let which = if all { "all" } else { "the selected" };
                output.confirmation.ask(&format!("delete {which} archives of `{stream}`"))?;
                let before_version = if all { u64::MAX } else { before.unwrap_or_default() };
                let request = v1::DeleteArchivesRequest { stream_id: stream, before_version };
                let mut progress = ProgressLine::start();
                let mut deleted = Vec::new();
                let mut notices = std::collections::BTreeSet::new();
                loop {
                    let page = client.delete_archives(request.clone()).await?;
                    deleted.extend(page.archives);
                    notices.extend(page.notices);
                    progress.show(|| format!("{} deleted", count(deleted.len() as u64, "archive")));
                    if !page.has_more {
                        break;
                    }
                }
                if deleted.is_empty() {
                    output.notice(
                        "no archive matches: `reckon archive list` shows those of a stream",
                    )?;
                }
                output.notices(notices)?;
                print_total(&deleted, "deleted", output)
            }
        }
    }
}

async fn restore(
    client: &Client,
    request: v1::RestoreArchiveRequest,
    output: &mut Output,
) -> Result<(), Failure> {
    let v1::RestoreArchiveResponse { restored, skipped, renamed, erased, out_of_order, .. } =
        match client.restore_archive(request.clone()).await {
            Ok(total) => total,
            Err(error) => return Err(name_stream_of_id(client, error).await.into()),
        };
    let mut report = json!({ "restored": restored, "skipped": skipped });
    if request.key.is_empty() {
        let mut has_gap = report_history(client, &request.stream_id, 0, output).await?;
        let list =
            v1::ListArchivesRequest { stream_id: request.stream_id, page_token: String::new() };
        let (mut archives, mut next) = (client.list_archives(list), 0);
        while let Some(archive) = archives.try_next().await? {
            has_gap |= archive.first_version > next;
            report_gap(next, archive.first_version, output)?;
            next = archive.last_version + 1;
        }
        if has_gap {
            report["events_removed"] = true.into();
        }
    }
    if erased > 0 {
        report["erased_events"] = erased.into();
        output.notice(&format!("the data of {} is erased", count(erased, "event")))?;
    }
    if out_of_order {
        report["out_of_order"] = true.into();
        output.notice("events were appended behind later ones")?;
    }
    if renamed > 0 {
        report["renamed"] = renamed.into();
        let events = count(renamed, "event");
        output.notice(&format!(
            "{events} got a new id, because a different event has the archived one"
        ))?;
    }
    if output.is_json() {
        return output.json(&report);
    }
    output.line(&format!("{} restored, {skipped} already there", count(restored, "event")))
}

/// Reports a deletion between the archived events from a version on, and a gap after them. True: there is a gap.
async fn report_history(
    client: &Client,
    stream_id: &str,
    from: u64,
    output: &mut Output,
) -> Result<bool, Failure> {
    let request = v1::GetStreamRequest { stream_id: stream_id.to_owned(), consistency: None };
    let v1::GetStreamResponse { stream, archived, deleted_below, .. } =
        client.get_stream_with_archives(request).await?;
    let Some((first, last)) = archived.first().zip(archived.last()) else { return Ok(false) };
    if (first.first_version.max(from) + 1..=last.last_version).contains(&deleted_below) {
        output.notice(&format!(
            "the stream was deleted before version {deleted_below}: the earlier events belong to its former use"
        ))?;
    }
    let readable_from = stream.map_or(0, |stream| stream.first_version.cast_unsigned());
    let archived_to = from.max(last.last_version + 1);
    report_gap(archived_to, readable_from, output)?;
    Ok(archived_to < readable_from)
}

fn print_total(archives: &[v1::Archive], done: &str, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return print_list(archives, output);
    }
    let events = archives.iter().map(|it| it.last_version + 1 - it.first_version).sum();
    output.line(&format!(
        "{} with {} {done}",
        count(archives.len() as u64, "archive"),
        count(events, "event")
    ))
}

fn print_list(archives: &[v1::Archive], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return archives.iter().try_for_each(|archive| {
            output.json(&json!({
                "stream": archive.stream_id,
                "key": archive.key,
                "first_version": archive.first_version,
                "last_version": archive.last_version,
                "original_bytes": archive.original_bytes,
                "compressed_bytes": archive.compressed_bytes,
                "archived_at_us": archive.archived_at_us,
                "object": archive.object,
            }))
        });
    }
    let rows = archives.iter().map(|archive| {
        vec![
            archive.key.clone(),
            archive.first_version.to_string(),
            archive.last_version.to_string(),
            archive.original_bytes.to_string(),
            archive.compressed_bytes.to_string(),
            output::time(archive.archived_at_us),
        ]
    });
    let header = ["KEY", "FIRST", "LAST", "BYTES", "COMPRESSED", "ARCHIVED"];
    output.table(&header, &header[1..5], rows)
}
