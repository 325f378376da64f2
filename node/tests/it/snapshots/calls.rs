//! The successes of all calls.

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::{Client, Watched};
use reckon_api::v1;
use reckon_api::v1::delete_snapshots_request::Which;
use reckon_api::v1::load_snapshot_request::At;
use reckon_testkit::one_node;

use super::{delete, latest, save};
use crate::client_calls::append_events;

async fn list(client: &Client, stream: &str, page_size: u32) -> Vec<v1::Snapshot> {
    let request = v1::ListSnapshotsRequest {
        stream_id: stream.to_owned(),
        page_size,
        ..v1::ListSnapshotsRequest::default()
    };
    client.list_snapshots(request).try_collect().await.expect("a list")
}

async fn versions(client: &Client, stream: &str) -> Vec<u64> {
    list(client, stream, 2).await.iter().map(|snapshot| snapshot.version).collect()
}

async fn exists(client: &Client, stream: &str, version: Option<u64>) -> bool {
    let stream_id = stream.to_owned();
    let request = v1::ExistsSnapshotRequest { stream_id, version, consistency: None };
    client.snapshot_exists(request).await.expect("an answer").exists
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saved_snapshot_is_loaded_unchanged() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "orders-1", 5).await;
    let request = v1::SaveSnapshotRequest {
        content_type: "application/octet-stream".to_owned(),
        metadata: "{\"by\": 7}".into(),
        source: "orders 1.4".to_owned(),
        schema_version: Some(3),
        ..save("orders-1", 4, [0_u8, 255, 7])
    };
    let saved = client.save_snapshot(request.clone()).await.expect("a snapshot");
    assert!(saved.saved_at_us > 0 && !saved.replaced, "{saved:?}");
    let again = client.save_snapshot(request.clone()).await.expect("a retry");
    assert!(again.replaced && again.deleted == 0, "{again:?}");

    let loaded = client.load_snapshot(latest("orders-1")).await.expect("a snapshot");
    let expected = v1::Snapshot {
        stream_id: "orders-1".to_owned(),
        erased: false,
        version: 4,
        data: request.data,
        content_type: request.content_type,
        metadata: request.metadata,
        source: request.source,
        schema_version: 3,
        data_bytes: 3,
        saved_at_us: again.saved_at_us,
        version_at_us: loaded.version_at_us,
    };
    assert_eq!(loaded, expected);
    assert!((1..=saved.saved_at_us).contains(&loaded.version_at_us), "{loaded:?}");
    let listed = v1::Snapshot { data: "".into(), ..expected };
    assert_eq!(list(&client, "orders-1", 0).await, [listed]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_found_by_version_time_and_schema() {
    let (_store, client) = one_node(&[]).await;
    let first = append_events(&client, "s", 2).await;
    append_events(&client, "s", 8).await;
    for (version, schema_version) in [(1, 1), (5, 2), (9, 1)] {
        let request = v1::SaveSnapshotRequest {
            schema_version: Some(schema_version),
            ..save("s", version, "")
        };
        client.save_snapshot(request).await.expect("a snapshot");
    }
    for (at, schema_version, expected) in [
        (None, None, 9),
        (None, Some(2), 5),
        (Some(At::Version(5)), None, 5),
        (Some(At::MaxVersion(8)), None, 5),
        (Some(At::MaxVersion(8)), Some(1), 1),
        (Some(At::TimeUs(first.epoch_us)), None, 1),
        (Some(At::TimeUs(u64::MAX)), None, 9),
    ] {
        let request = v1::LoadSnapshotRequest { at, schema_version, ..latest("s") };
        let loaded = client.load_snapshot(request.clone()).await.expect("a snapshot");
        assert_eq!(loaded.version, expected, "{request:?}");
    }
    assert_eq!(versions(&client, "s").await, [9, 5, 1], "newest first, over two pages");
    assert!(exists(&client, "s", None).await && exists(&client, "s", Some(5)).await);
    assert!(!exists(&client, "s", Some(4)).await && !exists(&client, "unknown", None).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_newest_snapshots_are_kept() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "s", 6).await;
    for version in 0..5 {
        client.save_snapshot(save("s", version, "state")).await.expect("a snapshot");
    }
    let request = v1::SaveSnapshotRequest { keep: Some(4), ..save("s", 5, "state") };
    assert_eq!(client.save_snapshot(request).await.expect("a snapshot").deleted, 2);
    assert_eq!(versions(&client, "s").await, [5, 4, 3, 2]);
    for (which, deleted, left) in [
        (Which::Version(4), 1, &[5, 3, 2][..]),
        (Which::AllButNewest(1), 2, &[5][..]),
        (Which::All(true), 1, &[][..]),
        (Which::All(true), 0, &[][..]),
    ] {
        let answer = client.delete_snapshots(delete("s", which)).await.expect("a deletion");
        assert_eq!(answer.deleted, deleted, "{which:?}");
        assert_eq!(versions(&client, "s").await, left, "{which:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_reports_snapshots_only_on_request() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "s", 1).await;
    client.save_snapshot(save("s", 0, "state")).await.expect("a snapshot");
    for (features, expected) in [(vec![], vec![]), (vec![v1::Feature::Snapshots.into()], vec![0])] {
        let request =
            v1::WatchRequest { features, from_position: Some(0), ..v1::WatchRequest::default() };
        let mut watching = client.watch(request);
        let mut versions: Vec<u64> = Vec::new();
        while let Some(watched) = watching.next().await {
            match watched.expect("a watch") {
                Watched::Notice(notice) => {
                    versions.extend(notice.snapshots.unwrap_or_default().versions);
                }
                Watched::CaughtUp { .. } => break,
            }
        }
        assert_eq!(versions, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_stream_has_no_snapshots() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "s", 1).await;
    client.save_snapshot(save("s", 0, "state")).await.expect("a snapshot");
    let request = v1::DeleteRequest { stream_id: "s".to_owned(), expectation: None };
    client.delete(request).await.expect("a deletion");
    append_events(&client, "s", 1).await;
    assert!(!exists(&client, "s", None).await);
}
