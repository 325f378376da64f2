//! Tests every call of `reckon.v1.Scavenge` against real nodes: its success and each of its refusals.

mod answers;
mod calls;
mod defaults;
mod followers;
mod holds;
mod links;
mod lived;
mod members;
mod refusals;
mod retention;
mod subscriptions;

use futures::TryStreamExt as _;
use reckon_api::client::{Client, Error};
use reckon_api::v1;
use reckon_api::v1::scavenge_request::Streams;

use crate::client_calls;

/// Saves a snapshot of a stream.
async fn save_snapshot(client: &Client, stream: &str, version: u64) {
    let stream_id = stream.to_owned();
    let data = "{}".into();
    let request = v1::SaveSnapshotRequest { stream_id, version, data, ..Default::default() };
    client.save_snapshot(request).await.expect("a snapshot");
}

/// A request to remove the events of a stream below a version, with or without a snapshot.
fn below(stream: &str, version: u64) -> v1::ScavengeRequest {
    v1::ScavengeRequest {
        streams: Some(Streams::StreamId(stream.to_owned())),
        before_version: Some(version),
        require_snapshot: Some(false),
        accept_kept: true,
        ..v1::ScavengeRequest::default()
    }
}

/// The same for all streams that match a pattern.
fn matching(pattern: &str, version: u64) -> v1::ScavengeRequest {
    let streams = Some(Streams::Pattern(pattern.to_owned()));
    v1::ScavengeRequest { streams, ..below("", version) }
}

async fn try_scavenge(
    client: &Client,
    request: v1::ScavengeRequest,
) -> Result<Vec<v1::ScavengedStream>, Error> {
    client.scavenge(request).try_collect().await
}

async fn scavenge(client: &Client, request: v1::ScavengeRequest) -> Vec<v1::ScavengedStream> {
    try_scavenge(client, request).await.expect("a scavenge")
}

/// A stream from which these versions were removed, and from which all requested ones were.
fn removed(stream: &str, versions: std::ops::RangeInclusive<u64>) -> v1::ScavengedStream {
    v1::ScavengedStream {
        stream_id: stream.to_owned(),
        events: versions.end() + 1 - versions.start(),
        first_version: *versions.start(),
        last_version: *versions.end(),
        kept: None,
        archive_key: String::new(),
    }
}

/// The events that remain for this reason.
fn kept(reason: v1::KeptReason, first_version: u64) -> v1::KeptEvents {
    let subscription = match reason {
        v1::KeptReason::Subscription => "mail".to_owned(),
        _ => String::new(),
    };
    v1::KeptEvents { reason: reason.into(), first_version, subscription }
}

/// The versions of a stream that can be read.
async fn versions(client: &Client, stream: &str) -> Vec<u64> {
    client_calls::read_stream(client, stream).await.iter().map(|event| event.version).collect()
}
