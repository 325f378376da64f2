//! Snapshots end with their own key, and with that of each event that they include.

use reckon_api::client::Client;
use reckon_api::v1::snapshots_client::SnapshotsClient;
use reckon_api::{Reason, v1};
use reckon_testkit::reckon;

use super::{SECRET, any_file_contains, erase_uncovered, prefix_rule, refusal, start_with_users};
use crate::client_calls::event;
use crate::data::append;

/// The metadata of a package's automatic snapshot.
const OF_WHOLE_FOLD: &str = r#"{"reckon.revisions": {}, "reckon.upcast": false}"#;

async fn append_with_key(client: &Client, stream: &str, key: &str) {
    client.encrypt(prefix_rule(stream, key)).await.expect("a rule");
    append(client, stream, vec![event("Added", SECRET)]).await;
}

async fn save(client: &Client, stream: &str, version: u64, metadata: &str) -> Option<Reason> {
    let request = v1::SaveSnapshotRequest {
        stream_id: stream.to_owned(),
        version,
        data: SECRET.into(),
        metadata: metadata.to_owned().into(),
        keep: Some(1),
        ..Default::default()
    };
    client.save_snapshot(request).await.err().map(|error| error.reason().expect("a refusal"))
}

async fn is_loadable(client: &Client, stream: &str) -> bool {
    let request = v1::LoadSnapshotRequest { stream_id: stream.to_owned(), ..Default::default() };
    let refused = client.load_snapshot(request).await.err();
    refused.inspect(|error| assert_eq!(error.reason(), Some(Reason::SnapshotNotFound))).is_none()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_encrypted_and_erased() {
    let (mut store, client) = start_with_users(1, &[]).await;
    let mut snapshots = SnapshotsClient::new(store.nodes[0].channel());
    let save = v1::SaveSnapshotRequest {
        stream_id: "user-1".to_owned(),
        data: SECRET.into(),
        ..Default::default()
    };
    let load = v1::LoadSnapshotRequest { stream_id: "user-1".to_owned(), ..Default::default() };
    snapshots.save(save.clone()).await.unwrap();
    let loaded = snapshots.load(load.clone()).await.unwrap().into_inner();
    assert_eq!(loaded.snapshot.unwrap().data, SECRET);
    client.erase_stream("user-1").await.unwrap();
    assert_eq!(refusal(snapshots.load(load).await), Some(Reason::SnapshotNotFound));
    assert_eq!(refusal(snapshots.save(save).await), Some(Reason::KeyErased));
    store.nodes[0].kill();
    assert!(!any_file_contains(&store.nodes[0].data, SECRET.as_bytes()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_of_earlier_key_ends_snapshot() {
    let (store, client) = start_with_users(3, &[]).await;
    let follower = store.nodes[(store.ready().await + 1) % 3].connect();
    for key in ["shop", "guest", "shop"] {
        append_with_key(&client, "cart", key).await;
    }
    assert_eq!(save(&follower, "cart", 2, OF_WHOLE_FOLD).await, None);

    // Only the first snapshot can tell the second one of the removed event.
    append_with_key(&client, "order", "guest").await;
    assert_eq!(save(&client, "order", 0, "").await, None);
    append_with_key(&client, "order", "shop").await;
    reckon(&store.nodes[0], &["scavenge", "order", "--before", "1"]);
    assert_eq!(save(&client, "order", 1, "").await, None);

    // The same for a snapshot below the existing one.
    for key in ["guest", "shop", "shop"] {
        append_with_key(&client, "bill", key).await;
    }
    assert_eq!(save(&client, "bill", 2, "").await, None);
    reckon(&store.nodes[0], &["scavenge", "bill", "--before", "1"]);
    reckon(&store.nodes[0], &["snapshot", "create", "bill", "--version", "1", "--data", "1"]);

    // The event with the erased key follows this snapshot.
    append_with_key(&client, "list", "shop").await;
    append_with_key(&client, "list", "guest").await;
    append_with_key(&client, "list", "shop").await;
    assert_eq!(save(&client, "list", 0, "").await, None);

    client.erase_key("user-1").await.unwrap();
    assert!(is_loadable(&client, "cart").await);
    erase_uncovered(&client, "guest").await;
    for (stream, expected) in [("cart", false), ("order", false), ("list", true)] {
        assert_eq!(is_loadable(&follower, stream).await, expected, "{stream}");
    }
    let listed = reckon(&store.nodes[0], &["snapshot", "list", "bill"]);
    assert_eq!(listed.matches("erased").count(), 2, "{listed}");

    // The files still have its data under a live key.
    client.encrypt(prefix_rule("cart", "guest")).await.unwrap();
    let uncovered = erase_uncovered(&client, "guest").await;
    assert!(uncovered.iter().any(|it| it.place() == v1::DataPlace::Snapshots), "{uncovered:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fold_from_before_an_erasure_is_refused() {
    let (_store, client) = start_with_users(1, &[]).await;
    for key in ["guest", "shop", "shop"] {
        append_with_key(&client, "cart", key).await;
    }
    erase_uncovered(&client, "guest").await;
    assert_eq!(save(&client, "cart", 1, OF_WHOLE_FOLD).await, Some(Reason::KeyErased));

    // A program may save a state without the erased events, and a package may continue it.
    assert_eq!(save(&client, "cart", 1, "").await, None);
    assert_eq!(save(&client, "cart", 2, OF_WHOLE_FOLD).await, None);
    assert!(is_loadable(&client, "cart").await);
}
