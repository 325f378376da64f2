//! Links hold events back, and their streams have retention.

use reckon_api::{Client, v1};
use reckon_testkit::{eventually, one_node};

use super::{below, removed, scavenge};
use crate::client_calls;

/// Creates the link `copy` of the whole stream `a`.
async fn create(client: &Client, events_max: u64, start: bool) {
    let definition = Some(v1::LinkDefinition {
        name: "copy".to_owned(),
        source: Some(v1::link_definition::Source::StreamId("a".to_owned())),
        backfill: true,
        events_max,
        ..v1::LinkDefinition::default()
    });
    let request = v1::CreateLinkRequest { definition, start, accept_incomplete: false };
    client.create_link(request).await.expect("a link");
}

async fn wait_for_versions(client: &Client, first: i64, last: i64) {
    eventually("the link stream has these versions", || async {
        let request =
            v1::GetStreamRequest { stream_id: "$link:copy".to_owned(), consistency: None };
        let stream = client.get_stream(request).await.ok()?;
        ((stream.first_version, stream.last_version) == (first, last)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_holds_back_its_unprocessed_events() {
    let (_store, client) = one_node(&[]).await;
    client_calls::append(&client, &["a", "a", "b"]).await;
    create(&client, 0, false).await;
    let held = scavenge(&client, below("a", 2)).await.remove(0);
    assert_eq!(held.events, 0);
    assert_eq!(held.kept.expect("a reason").subscription, "$link:copy");
    assert_eq!(scavenge(&client, below("b", 1)).await, [removed("b", 0..=0)]);
    client.start_link(v1::StartLinkRequest { name: "copy".to_owned() }).await.expect("a start");
    wait_for_versions(&client, 0, 1).await;
    assert_eq!(scavenge(&client, below("a", 2)).await, [removed("a", 0..=1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn link_retention_needs_no_store_rules() {
    let (_store, client) = one_node(&["storage.retention_interval_ms=1000"]).await;
    client_calls::append(&client, &["a"; 5]).await;
    create(&client, 2, true).await;
    wait_for_versions(&client, 3, 4).await;
}
