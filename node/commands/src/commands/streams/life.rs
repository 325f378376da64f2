//! `reckon stream` with its subcommands `list`, `get`, `delete`, `tombstone` and `truncate`.

use clap::Subcommand;
use reckon_api::{Client, v1};
use serde::Serialize;

use super::holders::Holders;
use super::{List, Show};
use crate::arguments::expectation::Expectation;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::answers::print_remaining;

/// Show, truncate, delete or tombstone a stream.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    arg_required_else_help = true,
    after_help = "\
Examples:
  reckon stream get orders-1
  reckon stream truncate orders-1 --before 100
  reckon stream delete orders-1 --expect 41"
)]
pub struct Stream {
    /// The name of the stream to show, as with `get`.
    #[arg(value_name = "STREAM")]
    stream: Option<String>,
    #[command(subcommand)]
    command: Option<StreamCommand>,
}

#[derive(Debug, Subcommand)]
enum StreamCommand {
    /// List the streams.
    List(Box<List>),
    /// Show one stream.
    #[command(name = "get", visible_alias = "show")]
    Show(Show),
    /// Delete a stream: its events cannot be read any more. A later append reopens the stream.
    Delete(Delete),
    /// Delete a stream permanently: its name can never be used again.
    Tombstone(Tombstone),
    /// Delete the events of a stream below a version.
    Truncate(Truncate),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon stream delete orders-1
  reckon stream delete orders-1 --expect 41")]
struct Delete {
    #[command(flatten)]
    target: StreamArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon stream tombstone orders-1 --expect 41")]
struct Tombstone {
    #[command(flatten)]
    target: StreamArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon stream truncate orders-1 --before 100
  reckon stream truncate orders-1 --before 42 --expect 41")]
struct Truncate {
    #[command(flatten)]
    target: StreamArgs,
    /// The first version to keep, at most the last version plus 1.
    #[arg(long = "before", value_name = "VERSION")]
    before_version: u64,
}

#[derive(Debug, clap::Args)]
struct StreamArgs {
    /// The name of the stream.
    stream: String,
    /// The required state of the stream: any, none (it has no events), exists, or its last version.
    #[arg(long, value_name = "any|none|exists|N", default_value = "any")]
    expect: Expectation,
    /// Make subscriptions and links skip the removed events of the stream that they have not processed.
    #[arg(long)]
    ignore_subscriptions: bool,
}

/// The remaining range of the stream. A version of −1 means that the stream had no events.
#[derive(Debug, Serialize)]
struct Printed {
    stream: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_version: Option<u64>,
    last_version: i64,
    position: u64,
    /// The number of archives that a deleted stream still has, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    archives: Option<u64>,
    #[serde(flatten)]
    holders: Holders,
}

impl Stream {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match (self.command, self.stream) {
            (Some(StreamCommand::List(list)), _) => list.run(client, output).await,
            (Some(StreamCommand::Show(show)), _) => show.run(client, output).await,
            (Some(StreamCommand::Delete(delete)), _) => {
                let StreamArgs { stream, expect, ignore_subscriptions } = delete.target;
                output
                    .confirmation
                    .ask(&format!("delete the stream `{stream}` with its events"))?;
                let request = v1::DeleteRequest {
                    stream_id: stream.clone(),
                    expectation: Some(expect.to_message()),
                };
                let v1::DeleteResponse { last_version, position, archives } =
                    client.delete(request).await?;
                let holders =
                    Holders::find(client, stream.clone(), ignore_subscriptions, output).await?;
                let left = Printed {
                    stream,
                    first_version: None,
                    last_version,
                    position,
                    archives: (archives > 0).then_some(archives),
                    holders,
                };
                print(&left, "deleted", output)?;
                print_remaining(archives, output)
            }
            (Some(StreamCommand::Tombstone(tombstone)), _) => {
                let StreamArgs { stream, expect, ignore_subscriptions } = tombstone.target;
                output
                    .confirmation
                    .ask(&format!("delete the stream `{stream}` and forbid its name"))?;
                let request = v1::TombstoneRequest {
                    stream_id: stream.clone(),
                    expectation: Some(expect.to_message()),
                };
                let v1::TombstoneResponse { last_version, position } =
                    client.tombstone(request).await?;
                let holders =
                    Holders::find(client, stream.clone(), ignore_subscriptions, output).await?;
                let left = Printed {
                    stream,
                    first_version: None,
                    last_version,
                    position,
                    archives: None,
                    holders,
                };
                print(&left, "tombstoned", output)
            }
            (Some(StreamCommand::Truncate(truncate)), _) => {
                let StreamArgs { stream, expect, ignore_subscriptions } = truncate.target;
                let before = truncate.before_version;
                output
                    .confirmation
                    .ask(&format!("delete the events of `{stream}` below version {before}"))?;
                let request = v1::TruncateRequest {
                    stream_id: stream.clone(),
                    before_version: before,
                    expectation: Some(expect.to_message()),
                };
                let v1::TruncateResponse { first_version, last_version, position } =
                    client.truncate(request).await?;
                let first_version = Some(first_version);
                let holders =
                    Holders::find(client, stream.clone(), ignore_subscriptions, output).await?;
                let left = Printed {
                    stream,
                    first_version,
                    last_version,
                    position,
                    archives: None,
                    holders,
                };
                print(&left, "truncated", output)
            }
            (None, Some(stream)) => Show::of(stream).run(client, output).await,
            (None, None) => Err(Failure::usage("the name of a stream is required")),
        }
    }
}

fn print(left: &Printed, done: &str, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(left);
    }
    let first = left.first_version.map_or_default(|first| format!(", starts at version {first}"));
    let stream = crate::output::escape_control(&left.stream);
    let Printed { last_version, position, .. } = left;
    output.line(&format!(
        "{stream} is {done}{first}; its last version was {last_version}, the change has position {position}"
    ))?;
    left.holders.print(output)
}
