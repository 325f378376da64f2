//! Scavenges and subscriptions of stores with erased or unavailable keys.

use futures::TryStreamExt as _;
use reckon_testkit::{command_line, eventually};

use super::*;
use crate::client_calls::{all_events, create};

/// The number of events that a scavenge of all events of a stream would remove.
async fn removable(client: &Client, stream: &str, require_snapshot: bool) -> u64 {
    let request = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId(stream.to_owned())),
        before_version: Some(100),
        require_snapshot: Some(require_snapshot),
        dry_run: true,
        ..Default::default()
    };
    let streams: Vec<_> = client.scavenge(request).try_collect().await.expect("a scavenge");
    streams[0].events
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_snapshot_permits_no_scavenge() {
    let (store, client) = start_with_users(1, &[]).await;
    let (stream_id, data) = ("user-1".to_owned(), SECRET.into());
    let save = v1::SaveSnapshotRequest { stream_id, data, ..Default::default() };
    client.save_snapshot(save).await.expect("a snapshot");
    assert_eq!(removable(&client, "user-1", true).await, 1);
    let target = Some(v1::erase_request::Target::StreamId("user-1".to_owned()));
    store.nodes[0]
        .streams()
        .erase(v1::EraseRequest { target, accept_uncovered: false })
        .await
        .expect("an erasure");
    assert_eq!(removable(&client, "user-1", true).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_master_key_stops_no_scavenge() {
    let (store, client) = start_with_users(1, &[]).await;
    append(&client, "clicks", vec![event("Clicked", "1")]).await;
    let expression = "event.event_type == 'Registered' && event.data != 1".to_owned();
    let kind =
        v1::selector::Kind::EventPayload(v1::EventPayload { expression, ..Default::default() });
    let selector = Some(v1::Selector { kind: Some(kind) });
    let definition = v1::SubscriptionDefinition { selector, ..all_events("mail") };
    create(&client, definition).await.expect("a subscription");
    let (stream_id, data) = ("user-2".to_owned(), SECRET.into());
    let save = v1::SaveSnapshotRequest { stream_id, data, ..Default::default() };
    client.save_snapshot(save).await.expect("a snapshot");
    fs::remove_file(master_folder(&store.nodes[0]).join("key-1")).expect("a removal");
    eventually("the node lacks the master key", || async {
        let request = v1::ReadRequest { stream_id: "user-1".to_owned(), ..Default::default() };
        match client.read(request).await {
            Ok(read) => read.try_collect::<Vec<_>>().await.err(),
            Err(error) => Some(error),
        }
    })
    .await;
    assert_eq!(removable(&client, "clicks", false).await, 1);
    assert_eq!(removable(&client, "user-1", false).await, 0);
    let request = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId("user-2".to_owned())),
        before_version: Some(100),
        ignore_subscriptions: true,
        accept_kept: true,
        ..Default::default()
    };
    let streams: Vec<_> = client.scavenge(request).try_collect().await.expect("a scavenge");
    assert_eq!(streams[0].events, 0, "the snapshot cannot be loaded");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_master_key_stalls_only_its_subscriptions() {
    let (store, client) = start_with_users(1, &[]).await;
    append(&client, "clicks", vec![event("Clicked", "1")]).await;
    let selector =
        Some(v1::Selector { kind: Some(v1::selector::Kind::Stream("clicks".to_owned())) });
    create(&client, v1::SubscriptionDefinition { selector, ..all_events("clicks") }).await.unwrap();
    create(&client, all_events("mail")).await.unwrap();
    fs::remove_file(master_folder(&store.nodes[0]).join("key-1")).expect("a removal");
    let all = eventually("the health names the master key", || async {
        let answer = client.subscription_health(v1::SubscriptionHealthRequest::default()).await;
        Some(answer.unwrap().subscriptions).filter(|all| all[1].reason.contains("master key"))
    })
    .await;
    assert_eq!((all[0].lag_events, all[0].lag_is_at_least), (1, false));
    assert!(all[1].stalled && all[1].lag_is_at_least);

    let mut peek = tokio::process::Command::new(command_line());
    peek.args([
        "subscription",
        "peek",
        "mail",
        "--timeout",
        "3s",
        "-e",
        &store.nodes[0].endpoint(),
    ]);
    let ended = peek.output().await.unwrap();
    assert_eq!(ended.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("master key"), "{ended:?}");
}
