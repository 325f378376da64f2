//! The refusals of all calls.

use futures::TryStreamExt as _;
use reckon_api::client::Error;
use reckon_api::v1::delete_snapshots_request::Which;
use reckon_api::{Reason, v1};
use reckon_node::limits;
use reckon_testkit::{Store, one_node};

use super::{delete, latest, save};
use crate::client_calls::append_events;

/// Asserts that a call was refused, and returns the error.
#[track_caller]
fn refused<T: std::fmt::Debug>(answer: Result<T, Error>, reason: Reason) -> Error {
    let error = answer.expect_err("a refusal");
    assert_eq!(error.reason(), Some(reason), "{error}");
    error
}

/// Asserts that a call was refused because of a field.
#[track_caller]
fn refused_field<T: std::fmt::Debug>(answer: Result<T, Error>, reason: Reason, field: &str) {
    let error = refused(answer, reason);
    assert_eq!(error.value("field"), Some(field), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_fields_are_named_in_refusals() {
    use Reason::{InvalidArgument, LimitExceeded};
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "s", 1).await;
    for (stream, reason) in
        [("", InvalidArgument), ("$streams", InvalidArgument), (&"s".repeat(513), LimitExceeded)]
    {
        refused_field(client.save_snapshot(save(stream, 0, "")).await, reason, "stream_id");
    }
    let request = |change: &dyn Fn(&mut v1::SaveSnapshotRequest)| {
        let mut request = save("s", 0, "");
        change(&mut request);
        request
    };
    for (request, reason, field) in [
        (save("s", 1, ""), InvalidArgument, "version"),
        (save("s", 0, vec![0_u8; limits::SNAPSHOT_BYTES_MAX + 1]), LimitExceeded, "data"),
        (request(&|it| it.metadata = vec![0; 65_537].into()), LimitExceeded, "metadata"),
        (request(&|it| it.content_type = "a\n".to_owned()), InvalidArgument, "content_type"),
        (request(&|it| it.source = "s".repeat(513)), LimitExceeded, "source"),
        (request(&|it| it.schema_version = Some(0)), InvalidArgument, "schema_version"),
        (request(&|it| it.keep = Some(0)), InvalidArgument, "keep"),
    ] {
        refused_field(client.save_snapshot(request).await, reason, field);
    }
    let request = v1::LoadSnapshotRequest { schema_version: Some(0), ..latest("s") };
    refused_field(client.load_snapshot(request).await, InvalidArgument, "schema_version");
    refused_field(client.load_snapshot(latest("")).await, InvalidArgument, "stream_id");
    refused_field(
        client.snapshot_exists(v1::ExistsSnapshotRequest::default()).await,
        InvalidArgument,
        "stream_id",
    );
    for (which, field) in [(Which::All(false), "all"), (Which::AllButNewest(0), "all_but_newest")] {
        refused_field(client.delete_snapshots(delete("s", which)).await, InvalidArgument, field);
    }
    let request = v1::DeleteSnapshotsRequest { which: None, ..delete("s", Which::All(true)) };
    refused_field(client.delete_snapshots(request).await, InvalidArgument, "version");
    for (page_size, page_token, reason, field) in
        [(101, "", LimitExceeded, "page_size"), (0, "next", InvalidArgument, "page_token")]
    {
        let request = v1::ListSnapshotsRequest {
            stream_id: "s".to_owned(),
            page_size,
            page_token: page_token.to_owned(),
            consistency: None,
        };
        let listed: Result<Vec<_>, _> = client.list_snapshots(request).try_collect().await;
        refused_field(listed, reason, field);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_streams_and_snapshots_are_refused() {
    let (_store, client) = one_node(&[]).await;
    refused(client.load_snapshot(latest("s")).await, Reason::SnapshotNotFound);
    refused(client.save_snapshot(save("s", 0, "")).await, Reason::StreamNotFound);
    append_events(&client, "s", 3).await;
    client.save_snapshot(save("s", 1, "")).await.expect("a snapshot");
    let error = refused(
        client.delete_snapshots(delete("s", Which::Version(2))).await,
        Reason::SnapshotNotFound,
    );
    assert_eq!((error.value("stream"), error.value("version")), (Some("s"), Some("2")));
    let request =
        v1::TruncateRequest { stream_id: "s".to_owned(), before_version: 2, expectation: None };
    client.truncate(request).await.expect("a truncation");
    let request = delete("s", Which::All(true));
    let error = refused(client.delete_snapshots(request.clone()).await, Reason::SnapshotRequired);
    assert_eq!(error.value("first_version"), Some("2"));
    let request = v1::DeleteSnapshotsRequest { force: true, ..request };
    assert_eq!(client.delete_snapshots(request).await.expect("a deletion").deleted, 1);

    let request = v1::DeleteRequest { stream_id: "s".to_owned(), expectation: None };
    client.delete(request).await.expect("a deletion");
    refused(client.save_snapshot(save("s", 0, "")).await, Reason::StreamDeleted);
    append_events(&client, "s", 1).await;
    let late = client.save_snapshot(save("s", 2, "")).await;
    refused_field(late, Reason::InvalidArgument, "version");
    let request = v1::TombstoneRequest { stream_id: "s".to_owned(), expectation: None };
    client.tombstone(request).await.expect("a tombstone");
    refused(client.save_snapshot(save("s", 0, "")).await, Reason::StreamTombstoned);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_need_the_feature_level() {
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    let client = store.nodes[0].connect();
    append_events(&client, "s", 1).await;
    let level = Reason::FeatureLevel;
    refused(client.save_snapshot(save("s", 0, "")).await, level);
    refused(client.load_snapshot(latest("s")).await, level);
    refused(client.delete_snapshots(delete("s", Which::All(true))).await, level);
    let stream_id = || "s".to_owned();
    let request = v1::ExistsSnapshotRequest { stream_id: stream_id(), ..Default::default() };
    refused(client.snapshot_exists(request).await, level);
    let request = v1::ListSnapshotsRequest { stream_id: stream_id(), ..Default::default() };
    let listed: Result<Vec<_>, _> = client.list_snapshots(request).try_collect().await;
    let error = refused(listed, level);
    assert_eq!((error.value("needed"), error.value("known")), (Some("3"), Some("1")));

    client.raise_feature_level().await.expect("the only member supports the newest level");
    client.save_snapshot(save("s", 0, "")).await.expect("a snapshot");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blank_snapshot_replaces_no_removed_events() {
    let (_store, client) = one_node(&[]).await;
    for (stream, blank) in [("a", ""), ("b", "null\n")] {
        append_events(&client, stream, 3).await;
        client.save_snapshot(save(stream, 1, "{}")).await.expect("a snapshot");
        client.save_snapshot(save(stream, 2, blank)).await.expect("a snapshot");
        let request = v1::TruncateRequest {
            stream_id: stream.to_owned(),
            before_version: 2,
            expectation: None,
        };
        client.truncate(request).await.expect("a truncation");
        for which in [Which::Version(1), Which::AllButNewest(1)] {
            refused(client.delete_snapshots(delete(stream, which)).await, Reason::SnapshotRequired);
        }
        let keeping =
            |version| v1::SaveSnapshotRequest { keep: Some(1), ..save(stream, version, "{}") };
        refused(client.save_snapshot(keeping(1)).await, Reason::SnapshotRequired);
        refused_field(
            client.save_snapshot(save(stream, 1, blank)).await,
            Reason::InvalidArgument,
            "data",
        );
        assert_eq!(client.save_snapshot(keeping(2)).await.expect("a snapshot").deleted, 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_deletions_keep_one_usable_snapshot() {
    let (_store, client) = one_node(&[]).await;
    for stream in ["a", "b", "c", "d", "e"] {
        append_events(&client, stream, 4).await;
        for (version, data) in [(1, "{}"), (2, "{}"), (3, "")] {
            client.save_snapshot(save(stream, version, data)).await.expect("a snapshot");
        }
        let stream_id = stream.to_owned();
        let request = v1::TruncateRequest { stream_id, before_version: 2, expectation: None };
        client.truncate(request).await.expect("a truncation");
        let deleting = |version| client.delete_snapshots(delete(stream, Which::Version(version)));
        let (one, other) = tokio::join!(deleting(1), deleting(2));
        assert_ne!(one.is_ok(), other.is_ok(), "{one:?}, {other:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blank_snapshot_and_scavenge_never_both_succeed() {
    let (_store, client) = one_node(&[]).await;
    for number in 0..20 {
        let stream = &format!("raced-{number}");
        append_events(&client, stream, 3).await;
        client.save_snapshot(save(stream, 1, "{}")).await.expect("a snapshot");
        let request = v1::ScavengeRequest {
            streams: Some(v1::scavenge_request::Streams::StreamId(stream.clone())),
            before_version: Some(2),
            accept_kept: true,
            ..v1::ScavengeRequest::default()
        };
        let scavenging = client.scavenge(request).try_collect::<Vec<_>>();
        let (saved, scavenged) =
            tokio::join!(client.save_snapshot(save(stream, 1, "null")), scavenging);
        let removed: u64 = scavenged.expect("an answer").iter().map(|it| it.events).sum();
        assert_eq!(removed, if saved.is_ok() { 0 } else { 2 }, "{stream}");
    }
}
