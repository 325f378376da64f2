//! Tests every call of `reckon.v1.Snapshots` against real nodes: its success and each of its refusals.

mod calls;
mod members;
mod refusals;

use reckon_api::v1;

/// A snapshot to save, with these data.
fn save(stream: &str, version: u64, data: impl Into<Vec<u8>>) -> v1::SaveSnapshotRequest {
    let data: Vec<u8> = data.into();
    v1::SaveSnapshotRequest {
        stream_id: stream.to_owned(),
        version,
        data: data.into(),
        ..v1::SaveSnapshotRequest::default()
    }
}

/// A request for the latest snapshot.
fn latest(stream: &str) -> v1::LoadSnapshotRequest {
    v1::LoadSnapshotRequest { stream_id: stream.to_owned(), ..v1::LoadSnapshotRequest::default() }
}

/// A request to delete snapshots.
fn delete(stream: &str, which: v1::delete_snapshots_request::Which) -> v1::DeleteSnapshotsRequest {
    v1::DeleteSnapshotsRequest { stream_id: stream.to_owned(), which: Some(which), force: false }
}
