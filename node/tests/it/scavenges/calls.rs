//! What a scavenge removes, and what it answers.

use futures::StreamExt as _;
use reckon_api::client::Watched;
use reckon_api::v1;
use reckon_api::v1::KeptReason::NoSnapshot;
use reckon_testkit::one_node;

use super::{below, kept, matching, removed, save_snapshot, scavenge, versions};
use crate::client_calls::append_events;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_shows_exactly_what_is_removed() {
    let (_store, client) = one_node(&[]).await;
    for (stream, events) in [("orders-1", 5), ("orders-2", 2), ("orders-3", 9), ("carts-1", 9)] {
        append_events(&client, stream, events).await;
    }
    save_snapshot(&client, "orders-1", 2).await;
    save_snapshot(&client, "orders-3", 8).await;
    let request =
        v1::ScavengeRequest { require_snapshot: None, keep_versions: 4, ..matching("orders-*", 4) };
    let expected = [removed("orders-1", 0..=0), removed("orders-3", 0..=3)];
    let dry_run = v1::ScavengeRequest { dry_run: true, ..request.clone() };
    assert_eq!(scavenge(&client, dry_run.clone()).await, expected);
    assert_eq!(versions(&client, "orders-3").await.len(), 9, "nothing is removed yet");
    assert_eq!(scavenge(&client, request.clone()).await, expected);
    assert_eq!(versions(&client, "orders-1").await, [1, 2, 3, 4]);
    assert_eq!(versions(&client, "orders-3").await, [4, 5, 6, 7, 8]);
    assert_eq!(versions(&client, "carts-1").await.len(), 9);
    for repeated in [dry_run, request] {
        assert!(scavenge(&client, repeated).await.is_empty(), "everything is removed already");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_without_snapshot_remain() {
    let (_store, client) = one_node(&[]).await;
    for stream in ["a", "b"] {
        append_events(&client, stream, 6).await;
    }
    save_snapshot(&client, "a", 2).await;
    let request = v1::ScavengeRequest { require_snapshot: None, ..matching("*", 5) };
    let partly = v1::ScavengedStream { kept: Some(kept(NoSnapshot, 3)), ..removed("a", 0..=2) };
    let nothing = v1::ScavengedStream {
        stream_id: "b".to_owned(),
        kept: Some(kept(NoSnapshot, 0)),
        ..v1::ScavengedStream::default()
    };
    assert_eq!(scavenge(&client, request).await, [partly, nothing]);
    assert_eq!(scavenge(&client, below("b", 5)).await, [removed("b", 0..=4)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn versions_continue_after_everything_is_removed() {
    let (_store, client) = one_node(&[]).await;
    let first = append_events(&client, "s", 3).await;
    let request = v1::ScavengeRequest {
        before_version: None,
        before_time_us: Some(first.epoch_us + 1),
        ..below("s", 0)
    };
    assert_eq!(scavenge(&client, request.clone()).await, [removed("s", 0..=2)]);
    assert!(versions(&client, "s").await.is_empty());
    append_events(&client, "s", 1).await;
    assert_eq!(versions(&client, "s").await, [3]);
    let nothing = v1::ScavengedStream { stream_id: "s".to_owned(), ..Default::default() };
    assert_eq!(scavenge(&client, request).await, [nothing], "a named stream is always reported");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pattern_covers_streams_of_all_pages() {
    const STREAMS: usize = 1_500;
    let (_store, client) = one_node(&[]).await;
    let event = v1::NewEvent { event_type: "Tested".to_owned(), ..v1::NewEvent::default() };
    let names: Vec<_> = (0..STREAMS).map(|number| format!("s-{number:04}")).collect();
    for names in names.chunks(100) {
        let appends = names.iter().map(|name| v1::StreamAppend {
            stream_id: name.clone(),
            events: vec![event.clone(); 2],
            expectation: None,
        });
        let request = v1::AppendRequest { appends: appends.collect(), ..Default::default() };
        client.append(request).await.expect("an append");
    }
    let scavenged = scavenge(&client, matching("s-*", 1)).await;
    let expected: Vec<_> = names.iter().map(|name| removed(name, 0..=0)).collect();
    assert!(scavenged == expected, "{} streams", scavenged.len());

    let request = v1::WatchRequest { from_position: Some(0), ..v1::WatchRequest::default() };
    let mut watching = client.watch(request);
    let mut reported = Vec::new();
    while let Some(watched) = watching.next().await {
        match watched.expect("a watch") {
            Watched::Notice(notice) if notice.scavenged.is_empty() => {}
            Watched::Notice(notice) => reported.push(notice.scavenged.len()),
            Watched::CaughtUp { .. } => break,
        }
    }
    assert_eq!(reported.iter().sum::<usize>(), STREAMS);
    assert!((2..STREAMS / 10).contains(&reported.len()), "one notice for each page: {reported:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_snapshot_permits_no_scavenge() {
    let (_store, client) = one_node(&[]).await;
    append_events(&client, "s", 2).await;
    let request = v1::ScavengeRequest { require_snapshot: None, dry_run: true, ..below("s", 2) };
    let removable = async || scavenge(&client, request.clone()).await[0].events;
    let empty =
        v1::SaveSnapshotRequest { stream_id: "s".to_owned(), version: 1, ..Default::default() };
    client.save_snapshot(empty.clone()).await.expect("a snapshot");
    assert_eq!(removable().await, 0);
    let null = v1::SaveSnapshotRequest { data: "null".into(), ..empty.clone() };
    client.save_snapshot(null).await.expect("a snapshot");
    assert_eq!(removable().await, 0);
    save_snapshot(&client, "s", 1).await;
    assert_eq!(removable().await, 2);
    scavenge(&client, below("s", 2)).await;
    let error = client.save_snapshot(empty).await.expect_err("the state would be lost");
    assert_eq!(error.value("field"), Some("data"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kept_events_fail_after_the_other_streams() {
    let (store, client) = reckon_testkit::one_node(&[]).await;
    crate::command_table::check_commands(
        &store.nodes[0],
        &[
            ("append a --type T --data 1", ""),
            ("append b --type T --data 1", ""),
            ("snapshot save b --version 0 --data 1", ""),
            ("scavenge --pattern * --before 1 --dry-run", "of 1 stream remain"),
        ],
    );
    let request =
        v1::ScavengeRequest { require_snapshot: None, accept_kept: false, ..matching("*", 1) };
    let refusal = super::try_scavenge(&client, request).await.expect_err("`a` has no snapshot");
    assert_eq!(refusal.reason(), Some(reckon_api::Reason::EventsKept));
    assert_eq!(refusal.value("stream"), Some("a"));
    assert_eq!(scavenge(&client, matching("b", 1)).await, [], "`b` is scavenged already");
    crate::command_table::check_commands(
        &store.nodes[0],
        &[
            ("scavenge --pattern * --before 1", "error: of 1 stream remain"),
            ("scavenge --pattern * --before 1 --accept-kept", "of 1 stream remain"),
        ],
    );
}
