//! `reckon snapshot`: saves, loads, lists and deletes snapshots of streams.

use clap::Subcommand;
use futures::TryStreamExt as _;
use reckon_api::v1::delete_snapshots_request::Which;
use reckon_api::v1::load_snapshot_request::At;
use reckon_api::{Client, v1};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::time::{MOMENT, Moment};
use crate::event_json::{JSON, inline, is_json};
use crate::failure::Failure;
use crate::input::{content, json};
use crate::output::answers::print_existence;
use crate::output::{self, Output};

/// Save, load, list and delete snapshots of streams.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot create orders-1 --version 41 --data @state.json
  reckon snapshot get orders-1
  reckon snapshot list orders-1")]
pub struct Snapshot {
    #[command(subcommand)]
    command: SnapshotCommand,
}

#[derive(Debug, Subcommand)]
enum SnapshotCommand {
    /// Save a snapshot: the state of a stream after the event with a version.
    #[command(name = "create", visible_alias = "save")]
    Save(Save),
    /// Print the data of a snapshot, by default of the latest one.
    #[command(name = "get", visible_alias = "load")]
    Load(Load),
    /// List the snapshots of a stream, newest first.
    List(List),
    /// Check whether a stream has a snapshot.
    Exists(Exists),
    /// Delete snapshots of a stream.
    Delete(Delete),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot create orders-1 --version 41 --data '{\"total\": 12}'
  reckon snapshot create orders-1 --version 41 --data @state.json --keep 2 --schema-version 3")]
struct Save {
    /// The name of the stream.
    stream: String,
    /// The version of the last event that the snapshot includes.
    #[arg(long, value_name = "VERSION")]
    version: u64,
    /// The data of the snapshot: a text, @FILE for the content of a file, or - for standard input.
    #[arg(long, value_name = "JSON|@FILE|-")]
    data: String,
    /// The content type of the data. Required if the data is not JSON.
    #[arg(long, value_name = "TYPE", default_value = JSON)]
    content_type: String,
    /// The metadata of the snapshot as JSON: a text, or @FILE for the content of a file.
    #[arg(long, value_name = "JSON|@FILE", default_value = "", hide_default_value = true)]
    metadata: String,
    /// The program that made the snapshot.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    source: String,
    /// The version of the data's schema.
    #[arg(long, value_name = "VERSION")]
    schema_version: Option<u32>,
    /// Delete all snapshots of the stream except this number of the newest ones.
    #[arg(long, value_name = "NUMBER")]
    keep: Option<u32>,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot get orders-1 > state.json
  reckon snapshot get orders-1 --max-version 100 --schema-version 3
  reckon snapshot get orders-1 --at -1d --output json | jq .version")]
struct Load {
    /// The name of the stream.
    stream: String,
    /// Load the snapshot with exactly this version.
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["max_version", "at"])]
    version: Option<u64>,
    /// Load the latest snapshot with this version or a lower one.
    #[arg(long, value_name = "VERSION", conflicts_with = "at")]
    max_version: Option<u64>,
    /// Load the latest snapshot of a version that the stream had at this time.
    #[arg(long, value_name = MOMENT, allow_hyphen_values = true)]
    at: Option<Moment>,
    /// Consider only snapshots with this schema version.
    #[arg(long, value_name = "VERSION")]
    schema_version: Option<u32>,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot list orders-1
  reckon snapshot list orders-1 --output json | jq .version")]
struct List {
    /// The name of the stream.
    stream: String,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot exists orders-1
  reckon snapshot exists orders-1 --version 41 --output json | jq .exists")]
struct Exists {
    /// The name of the stream.
    stream: String,
    /// Check for a snapshot with exactly this version.
    #[arg(long, value_name = "VERSION")]
    version: Option<u64>,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon snapshot delete orders-1 --version 41
  reckon snapshot delete orders-1 --all-but-newest 2
  reckon snapshot delete orders-1 --all --force")]
struct Delete {
    /// The name of the stream.
    stream: String,
    #[command(flatten)]
    which: Selection,
    /// Delete also the last snapshot that includes removed events of the stream.
    #[arg(long)]
    force: bool,
}

/// The snapshots to delete.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Selection {
    /// Delete the snapshot with this version.
    #[arg(long, value_name = "VERSION")]
    version: Option<u64>,
    /// Delete all snapshots of the stream.
    #[arg(long)]
    all: bool,
    /// Delete all snapshots except this number of the newest ones.
    #[arg(long, value_name = "NUMBER")]
    all_but_newest: Option<u32>,
}

impl Snapshot {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            SnapshotCommand::Save(save) => save.run(client, output).await,
            SnapshotCommand::Load(load) => load.run(client, output).await,
            SnapshotCommand::List(list) => list.run(client, output).await,
            SnapshotCommand::Exists(exists) => {
                let request = v1::ExistsSnapshotRequest {
                    stream_id: exists.stream,
                    version: exists.version,
                    consistency: exists.consistency.to_message(),
                };
                print_existence(client.snapshot_exists(request).await?.exists, output)
            }
            SnapshotCommand::Delete(delete) => delete.run(client, output).await,
        }
    }
}

impl Save {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let mut data = content(&self.data, true)?;
        if is_json(&self.content_type) {
            data = json("data", &data)?;
        }
        if reckon_api::text::is_blank(&data, &self.content_type) {
            output.notice(
                "the data is empty or null: this snapshot permits no scavenge, and folds ignore it",
            )?;
        }
        let request = v1::SaveSnapshotRequest {
            stream_id: self.stream.clone(),
            version: self.version,
            data: data.into(),
            content_type: self.content_type,
            metadata: json("metadata", &content(&self.metadata, false)?)?.into(),
            source: self.source,
            schema_version: self.schema_version,
            keep: self.keep,
        };
        let answer = client.save_snapshot(request).await?;
        let v1::SaveSnapshotResponse { saved_at_us, replaced, deleted } = answer;
        if output.is_json() {
            return output.json(&serde_json::json!({
                "stream": self.stream,
                "version": self.version,
                "saved_at_us": saved_at_us,
                "replaced": replaced,
                "deleted": deleted,
            }));
        }
        let done = if replaced { "replaced" } else { "saved" };
        let stream = output::escape_control(&self.stream);
        let deleted = match deleted {
            0 => String::new(),
            deleted => format!(", {deleted} with the lowest versions deleted"),
        };
        output.line(&format!(
            "the snapshot of {stream} at version {} is {done}{deleted}",
            self.version
        ))
    }
}

impl Load {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let at = match (self.version, self.max_version, self.at) {
            (Some(version), ..) => Some(At::Version(version)),
            (None, Some(version), _) => Some(At::MaxVersion(version)),
            (None, None, Some(Moment(time_us))) => Some(At::TimeUs(time_us)),
            (None, None, None) => None,
        };
        let request = v1::LoadSnapshotRequest {
            stream_id: self.stream,
            at,
            schema_version: self.schema_version,
            consistency: self.consistency.to_message(),
        };
        let snapshot = client.load_snapshot(request).await?;
        if output.is_json() {
            return output.json(&Printed::from(&snapshot));
        }
        // Only the data, so that they can be written to a file unchanged.
        output.bytes(&snapshot.data)
    }
}

impl List {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::ListSnapshotsRequest {
            stream_id: self.stream.clone(),
            consistency: self.consistency.to_message(),
            ..v1::ListSnapshotsRequest::default()
        };
        let snapshots: Vec<_> = client.list_snapshots(request).try_collect().await?;
        if snapshots.is_empty() {
            output.notice(&format!("stream `{}` has no snapshot", self.stream))?;
        }
        if output.is_json() {
            return snapshots.iter().try_for_each(|snapshot| output.json(&Printed::from(snapshot)));
        }
        let rows = snapshots.iter().map(|snapshot| {
            vec![
                snapshot.version.to_string(),
                if snapshot.erased { "erased".to_owned() } else { snapshot.data_bytes.to_string() },
                snapshot.schema_version.to_string(),
                output::time(snapshot.saved_at_us),
                snapshot.source.clone(),
            ]
        });
        let numbers = ["VERSION", "BYTES", "SCHEMA"];
        output.table(&["VERSION", "BYTES", "SCHEMA", "SAVED", "SOURCE"], &numbers, rows)
    }
}

impl Delete {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let Selection { version, all, all_but_newest } = self.which;
        let which = match (version, all_but_newest) {
            (Some(version), _) => Which::Version(version),
            (None, Some(kept)) => Which::AllButNewest(kept),
            (None, None) => Which::All(all),
        };
        let (stream_id, force) = (self.stream, self.force);
        output.confirmation.ask(&format!("delete the selected snapshots of `{stream_id}`"))?;
        let request = v1::DeleteSnapshotsRequest { stream_id, which: Some(which), force };
        let v1::DeleteSnapshotsResponse { deleted } = client.delete_snapshots(request).await?;
        if deleted == 0 {
            output.notice("no snapshot matches: `reckon snapshot list` shows those of a stream")?;
        }
        if output.is_json() {
            return output.json(&serde_json::json!({ "deleted": deleted }));
        }
        output.line(&format!("{deleted} deleted"))
    }
}

/// A snapshot as it is printed. Its data are printed like those of an event.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    stream: &'a str,
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
    content_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata_base64: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    source: &'a str,
    schema_version: u32,
    data_bytes: u64,
    saved_at_us: u64,
    version_at_us: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    erased: bool,
}

impl<'a> From<&'a v1::Snapshot> for Printed<'a> {
    fn from(snapshot: &'a v1::Snapshot) -> Self {
        let (data, data_base64) = inline(&snapshot.data);
        let (metadata, metadata_base64) = inline(&snapshot.metadata);
        Self {
            stream: &snapshot.stream_id,
            version: snapshot.version,
            data,
            data_base64,
            content_type: &snapshot.content_type,
            metadata,
            metadata_base64,
            source: &snapshot.source,
            schema_version: snapshot.schema_version,
            data_bytes: snapshot.data_bytes,
            saved_at_us: snapshot.saved_at_us,
            version_at_us: snapshot.version_at_us,
            erased: snapshot.erased,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_prints_its_data_as_json() {
        let snapshot = v1::Snapshot {
            stream_id: "orders-1".to_owned(),
            version: 41,
            data: b"{\"total\": 12}".as_slice().into(),
            content_type: JSON.to_owned(),
            schema_version: 1,
            data_bytes: 13,
            ..v1::Snapshot::default()
        };
        let printed = serde_json::to_string(&Printed::from(&snapshot)).unwrap();
        assert_eq!(
            printed,
            "{\"stream\":\"orders-1\",\"version\":41,\"data\":{\"total\": 12},\
             \"content_type\":\"application/json\",\"schema_version\":1,\"data_bytes\":13,\
             \"saved_at_us\":0,\"version_at_us\":0}"
        );
    }
}
