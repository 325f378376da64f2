//! Imports into streams that have removed events: nothing is stored twice, and nothing new is skipped.

use std::ops::Range;

use reckon_api::{Client, Reason, v1};
use reckon_testkit::{eventually, one_node, reckon, reckon_fails};

use super::append;
use super::import_files::{Input, assert_has};
use crate::client_calls::event;

const RECLAIM_SOON: &str = "storage.reclaim_after_ms=1000";

/// Lines without id, version and time.
fn lines(stream: &str, numbers: Range<u32>) -> String {
    let line = |number| format!("{{\"stream\":\"{stream}\",\"type\":\"T\",\"data\":{number}}}\n");
    numbers.map(line).collect::<Vec<_>>().concat()
}

async fn first_event(client: &Client, stream: &str) -> v1::Event {
    crate::client_calls::read_stream(client, stream).await.remove(0)
}

/// Waits until the store has forgotten the id of a removed event.
async fn wait_for_reclaim(client: &Client, removed: v1::Event) {
    let events = vec![v1::Event { epoch_us: 0, ..removed }];
    let request = v1::ImportRequest { events, ..Default::default() };
    // A quiet store reclaims a file that has lost a fifth of its events. Further appends would lower that share.
    client.checkpoint(true).await.unwrap();
    eventually("the event is reclaimed", || async {
        match client.import(request.clone()).await {
            Ok(answer) => assert_eq!((answer.imported, answer.removed), (0, 1)),
            Err(error) => {
                assert_eq!(error.reason(), Some(Reason::EventsMissing), "{error}");
                return Some(());
            }
        }
        None
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_events_are_recognised_by_their_ids() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let file = Input::new(&(lines("a", 0..3) + &lines("b", 0..2)));
    reckon(node, &file.import(""));
    reckon(node, &["scavenge", "a", "--before", "2", "--without-snapshot"]);
    reckon(node, &["stream", "delete", "b"]);
    assert_eq!(
        reckon(node, &file.import("")),
        "0 imported, 5 already stored, 4 of them removed since\n"
    );
    let other = Input::new(&(lines("a", 7..9) + &lines("b", 7..9)));
    assert_eq!(reckon(node, &other.import("")), "4 imported, 0 already stored\n");
    // A deleted and reused stream is complete.
    assert_eq!(reckon(node, &["export", "-", "--prefix", "b"]).lines().count(), 2);
    assert_eq!(
        reckon(node, &Input::new(&lines("b", 0..2)).import("--accept-incomplete")),
        "2 imported, 0 already stored\n"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_readable_event_settles_reclaimed_ones() {
    let (store, client) = one_node(&[RECLAIM_SOON]).await;
    let node = &store.nodes[0];
    reckon(node, &Input::new(&lines("a", 0..1_600)).import(""));
    let removed = first_event(&client, "a").await;
    reckon(node, &["stream", "truncate", "a", "--before", "1500"]);
    wait_for_reclaim(&client, removed).await;
    let printed = reckon(node, &Input::new(&lines("a", 0..3_500)).import(""));
    assert_eq!(printed, "1900 imported, 1600 already stored, 1500 of them removed since\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reversed_file_repeats_no_reclaimed_event() {
    let (store, client) = one_node(&[RECLAIM_SOON]).await;
    let node = &store.nodes[0];
    reckon(node, &Input::new(&lines("a", 0..5)).import(""));
    let removed = first_event(&client, "a").await;
    reckon(node, &["stream", "truncate", "a", "--before", "3"]);
    wait_for_reclaim(&client, removed).await;
    let reversed = [4, 3, 2, 1, 0].map(|number| lines("a", number..number + 1)).concat();
    assert_has(&reckon_fails(node, &Input::new(&reversed).import("")), "left out 3 events");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_order_fails_across_requests() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    reckon(
        node,
        &Input::new(&(lines("a", 1..2) + &lines("b", 0..1) + &lines("c", 0..1))).import(""),
    );
    let distant = |first: String, filler: &str, last: String| {
        Input::new(&[first, lines(filler, 0..1_500), last].concat())
    };
    // Stored lines may follow the new ones of other streams, and their own next lines may be new.
    let ordered = distant(lines("b", 0..1), "x", lines("c", 0..2) + &lines("b", 1..2));
    assert_eq!(
        reckon(node, &ordered.import("--accept-equal-rows")),
        "1502 imported, 2 already stored\n"
    );
    let unordered = distant(lines("a", 0..1), "y", lines("a", 1..2));
    assert_has(
        &reckon_fails(node, &unordered.import("--accept-equal-rows")),
        "line 1502: this import has appended",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_row_of_another_file_is_not_dropped() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    reckon(node, &Input::new(&(lines("a", 0..2) + &lines("b", 0..1))).import(""));
    for (name, rows, line, imported) in [
        ("sorted", lines("a", 0..2) + &lines("c", 0..1), 1, 3),
        ("first", lines("a", 0..1) + &lines("a", 5..6), 1, 2),
        ("behind", lines("b", 7..8) + &lines("b", 0..1), 2, 1),
        ("later", lines("x", 0..1) + &lines("b", 0..1), 2, 1),
        ("alone", lines("y", 0..1_000) + &lines("b", 0..1), 1_001, 1),
        ("distant", lines("z", 0..1_000) + &lines("b", 0..1) + &lines("z", 0..1), 1_001, 2),
    ] {
        let file = Input::new(&rows);
        assert_has(&reckon_fails(node, &file.import("")), &format!("line {line}: from here on"));
        let remedy = format!("--source {name} --from-line {line}");
        let printed = reckon(node, &file.import(&remedy));
        assert_eq!(printed, format!("{imported} imported, 0 already stored\n"));
        assert_has(&reckon(node, &file.import(&remedy)), "0 imported");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doubt_stops_only_its_stream() {
    let (store, client) = one_node(&[RECLAIM_SOON]).await;
    let node = &store.nodes[0];
    reckon(node, &Input::new(&lines("a", 0..2)).import(""));
    let removed = first_event(&client, "a").await;
    reckon(node, &["stream", "delete", "a"]);
    wait_for_reclaim(&client, removed).await;
    let extended = Input::new(&(lines("a", 0..4) + &lines("b", 0..1)));
    assert_has(&reckon_fails(node, &extended.import("")), "left out 4 events of 1 such stream");
    let printed = reckon(node, &extended.import("--skip-removed"));
    assert_eq!(printed, "2 imported, 3 already stored, 2 of them removed since\n");
    assert_eq!(first_event(&client, "a").await.data, "2");
    assert_eq!(
        reckon(node, &extended.import("")),
        "0 imported, 5 already stored, 2 of them removed since\n"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preserved_import_skips_reclaimed_versions() {
    let (store, client) = one_node(&[RECLAIM_SOON]).await;
    let node = &store.nodes[0];
    let file = Input::new("stream,type,version,time\na,T,0,2024-01-01T00:00:00Z\n");
    reckon(node, &file.import("--preserve"));
    let removed = first_event(&client, "a").await;
    reckon(node, &["stream", "delete", "a"]);
    wait_for_reclaim(&client, removed).await;
    assert_eq!(
        reckon(node, &file.import("--preserve")),
        "0 imported, 1 already stored, 1 of them removed since\n"
    );
    // The stream had no event for over a day before this time.
    let later = Input::new("stream,type,time\na,T,2024-01-03T00:00:00Z\n");
    assert_eq!(reckon(node, &later.import("")), "1 imported, 0 already stored\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preserved_import_of_other_events_is_no_repetition() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let input =
        |id| Input::new(&format!("stream,type,id,version,time\na,T,{id},0,2024-01-01T00:00:00Z\n"));
    reckon(node, &input("first").import("--preserve"));
    reckon(node, &["stream", "delete", "a"]);
    assert_has(&reckon_fails(node, &input("other").import("--preserve")), "STORE_NOT_EMPTY");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appended_file_repeats_no_removed_event() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    append(&client, "a", vec![event("T", "1"); 2]).await;
    let whole = Input::new(&reckon(node, &["export", "-"]));
    reckon(node, &["stream", "truncate", "a", "--before", "1"]);
    assert_has(&reckon_fails(node, &["append", "--file", &whole.path]), "`reckon import`");
    assert_eq!(
        reckon(node, &whole.import("")),
        "0 imported, 2 already stored, 1 of them removed since\n"
    );
}
