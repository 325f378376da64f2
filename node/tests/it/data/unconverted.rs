//! Failed upcasts stop their readers, and mixed schema versions stop folds and sums.

use futures::TryStreamExt as _;
use reckon_api::client::{Changed, Client, Followed};
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, eventually, one_node, reckon, three_nodes};
use serde_json::Value;

use super::append;
use crate::client_calls::{self, TestConsumer, event, events};
use crate::command_table::check_commands;

const TO_CENTS: &str =
    "schema create Paid --version 2 --upcast 1={'data':{'cents':event.data.euros*100}}";
const CORRECTION: &str = "schema create Paid --version 3 --upcast 2={'data':event.data} \
                          --upcast 1={'data':{'cents':default(event.data.euros,0)*100}}";
const VALID: &str = r#"{"euros":1}"#;
const FAULTY: &str = "{}";

fn run(node: &NodeProcess, command: &str) -> String {
    reckon(node, &command.split(' ').collect::<Vec<_>>()).trim().to_owned()
}

async fn pay(client: &Client, stream: &str, data: &[&str]) {
    append(client, stream, data.iter().map(|data| event("Paid", data)).collect()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_get_earlier_events_and_then_fail() {
    let (store, client) = one_node(&[]).await;
    pay(&client, "a", &[VALID, FAULTY, VALID]).await;
    run(&store.nodes[0], TO_CENTS);

    let request = v1::ReadRequest { stream_id: "a".into(), upcast: true, ..Default::default() };
    let mut reading = client.read(request).await.unwrap();
    assert_eq!(reading.try_next().await.unwrap().unwrap().data, r#"{"cents":100}"#);
    let error = reading.try_next().await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::UpcastFailed));
    for (name, value) in [("stream", "a"), ("version", "1"), ("from_version", "1")] {
        assert_eq!(error.value(name), Some(value));
    }

    let mut following = client.follow(v1::FollowRequest { upcast: true, ..Default::default() });
    let first = following.try_next().await.unwrap();
    assert!(matches!(&first, Some(Followed::Events(events)) if events.len() == 1), "{first:?}");
    assert_eq!(following.try_next().await.unwrap_err().reason(), Some(Reason::UpcastFailed));

    let request = v1::ReadAllRequest { accept_unconverted: true, ..Default::default() };
    let refusal = client.read_all(request).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("needs upcast"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_selected_event_fails_until_corrected() {
    const FAILS: &str = "error: register a higher version with a corrected step from 1";
    let (store, client) = one_node(&[]).await;
    pay(&client, "a", &[VALID, FAULTY, VALID]).await;
    let node = &store.nodes[0];
    run(node, TO_CENTS);
    let whole = [
        "read a --upcast",
        "read-all --backward --upcast",
        "follow --until-caught-up --upcast",
        "aggregate a --upcast",
        "aggregate --sum cents --upcast",
        "aggregate a --statistics --upcast",
    ];
    check_commands(node, &whole.map(|command| (command, FAILS)));
    let others = [
        "read a --limit 1 --upcast",
        "read a --from 2 --upcast",
        "read-all --backward --limit 1 --upcast",
        "read-all --where has(event.data.euros) --upcast",
        "follow --limit 1 --upcast",
        "aggregate a --to 0 --upcast",
    ];
    check_commands(node, &others.map(|command| (command, "")));

    let accepted = run(node, "aggregate a --upcast --accept-unconverted --output json");
    assert_eq!(serde_json::from_str::<Value>(&accepted).unwrap().get("snapshot_metadata"), None);
    run(node, CORRECTION);
    check_commands(node, &whole.map(|command| (command, "")));
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_parks_the_event_until_its_replay() {
    let (store, client) = three_nodes(&[]).await;
    let follower = &store.nodes[(store.ready().await + 1) % 3];
    pay(&client, "a", &[VALID, FAULTY, VALID]).await;
    pay(&client, "b", &[VALID]).await;
    run(follower, TO_CENTS);
    let cases = [
        ("held", true, &[("a", 0), ("b", 0)][..], &[("a", 1), ("a", 2)][..]),
        ("free", false, &[("a", 0), ("b", 0), ("a", 2)], &[("a", 1)]),
    ];
    let mut consumers = Vec::new();
    for (name, hold_key, delivered, parked) in cases {
        let definition = v1::SubscriptionDefinition {
            hold_key: hold_key.into(),
            ..client_calls::all_events(name)
        };
        client_calls::create(&client, definition).await.unwrap();
        let open =
            v1::OpenConsumer { upcast: true, key_window: 64, ..client_calls::open_request(name) };
        let mut consumer = TestConsumer::open(&client, open).await;
        assert_eq!(consumer.take(delivered.len()).await, events(delivered));
        let found = eventually("the events are parked", || async {
            let request =
                v1::ListParkedRequest { subscription: Some(name.into()), ..Default::default() };
            let found: Vec<_> = client.list_parked(request).try_collect().await.ok()?;
            (found.len() == parked.len()).then_some(found)
        });
        let found = found.await;
        assert_eq!(found[0].version, 1);
        assert!(found[0].reason.contains("a corrected step from 1"), "{}", found[0].reason);
        consumers.push((name, consumer, parked));
    }

    // A consumer with demand, which must not end before the events behind the parked one.
    let definition =
        v1::SubscriptionDefinition { hold_key: false.into(), ..client_calls::all_events("pull") };
    client_calls::create(&client, definition).await.unwrap();
    let consume = "consume pull --upcast --until-caught-up --concurrency 1";
    check_commands(follower, &[(consume, "error: has 1 parked event")]);
    assert_eq!(run(follower, "subscription peek pull"), "");
    client_calls::create(&client, client_calls::all_events("exec")).await.unwrap();
    let endpoint = follower.endpoint();
    let consume =
        format!("consume exec -e {endpoint} --upcast --until-caught-up --park-on 65 --exec true");
    check_commands(follower, &[(&consume, "error: parked event"), (&consume, "")]);

    run(follower, CORRECTION);
    for (name, mut consumer, parked) in consumers {
        let request =
            v1::ReplayParkedRequest { subscription: Some(name.into()), ..Default::default() };
        client.replay_parked(request).await.unwrap();
        assert_eq!(consumer.take(parked.len()).await, events(parked));
    }
}

/// Returns the versions of the events up to the last checkpoint, and the reason of the end.
async fn read_changes(
    client: &Client,
    request: &mut v1::FollowChangesRequest,
) -> (Vec<u64>, Option<Reason>) {
    let mut changes = client.follow_changes(request.clone());
    let mut versions = Vec::new();
    loop {
        let batch = match changes.try_next().await {
            Ok(Some(Changed::Opened(batch) | Changed::Batch(batch))) => batch,
            ended => return (versions, ended.unwrap_err().reason()),
        };
        assert!(batch.changes.is_empty() || !batch.checkpoint.is_empty());
        for change in batch.changes {
            if let Some(v1::change_item::Kind::Event(event)) = change.kind {
                versions.push(event.version);
            }
        }
        request.checkpoint = batch.checkpoint;
        if batch.caught_up {
            return (versions, None);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_stop_before_the_whole_append() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    pay(&client, "a", &[VALID]).await;
    run(node, "subscription create model --stream a");
    pay(&client, "a", &[VALID, FAULTY]).await;
    run(node, TO_CENTS);
    let mut request = v1::FollowChangesRequest {
        subscription: Some("model".into()),
        upcast: true,
        ..Default::default()
    };
    for expected in [vec![0], vec![]] {
        assert_eq!(
            read_changes(&client, &mut request).await,
            (expected, Some(Reason::UpcastFailed))
        );
    }
    run(node, CORRECTION);
    assert_eq!(read_changes(&client, &mut request).await, (vec![1, 2], None));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_step_stops_only_copies_with_older_forms() {
    const TO_MILLS: &str =
        "schema create Paid --version 4 --upcast 3={'data':{'mills':event.data.cents*10}}";
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    run(node, TO_CENTS);
    // More than a page, so that the comparison needs several batches.
    for _ in 0..30 {
        pay(&client, "paid", &[VALID; 100]).await;
    }
    pay(&client, "gone", &[VALID, VALID]).await;
    append(&client, "other", vec![event("Noted", VALID)]).await;
    let mut readers = Vec::new();
    for (name, stream, keep_removed) in [
        ("paid", "paid", false),
        ("keeping", "gone", true),
        ("removing", "gone", false),
        ("other", "other", true),
    ] {
        run(node, &format!("subscription create {name} --stream {stream}"));
        let subscription = Some(name.into());
        let mut request = v1::FollowChangesRequest {
            subscription,
            upcast: true,
            keep_removed,
            ..Default::default()
        };
        assert_eq!(read_changes(&client, &mut request).await.1, None);
        readers.push(request);
    }
    let mut read_all = async || {
        let mut ends = Vec::new();
        for request in &mut readers {
            ends.push(read_changes(&client, request).await.1);
        }
        ends
    };
    run(node, CORRECTION);
    assert_eq!(read_all().await, [None; 4], "the step changes no row");

    run(node, "stream delete gone --yes");
    assert_eq!(read_all().await, [None; 4]);
    run(node, TO_MILLS);
    let stopped = Some(Reason::UpcastFailed);
    for _ in 0..2 {
        assert_eq!(read_all().await, [stopped, stopped, None, None]);
    }
    for accept_unconverted in [true, false] {
        readers[0].accept_unconverted = accept_unconverted;
        assert_eq!(read_changes(&client, &mut readers[0]).await.1, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_that_may_be_converted_is_ignored() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    pay(&client, "a", &[r#"{"sum":10}"#]).await;
    run(node, "schema create Paid --version 2 --upcast 1={'data':{'sum':event.data.sum*100}}");
    run(node, r#"snapshot create a --version 0 --data {"sum":1000}"#);
    pay(&client, "a", &[r#"{"sum":5}"#]).await;
    assert_eq!(run(node, "aggregate a --from-snapshot"), run(node, "aggregate a"));
}

#[tokio::test(flavor = "multi_thread")]
async fn mixed_versions_fail_only_where_they_matter() {
    const MIXED: &str = "error: MIXED_SCHEMA_VERSIONS";
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    check_commands(
        node,
        &[
            (r#"append a --type Paid --data {"amount":12,"items":2}"#, ""),
            (r#"append a --type Paid --data {"amount":500,"items":1} --schema-version 2"#, ""),
            ("aggregate a --sum amount", ""),
            ("schema create Paid --version 2", ""),
            ("aggregate a --sum amount", ""),
            // This step lies above the stored versions.
            (
                "schema create Paid --version 3 --upcast 2={'data':merge(event.data,{'items':0})}",
                "",
            ),
            ("aggregate a", ""),
            ("aggregate a --upcast", "error: register a higher version with a step from 1"),
            (
                "schema create Paid --version 4 --upcast 3={'data':event.data} \
                 --upcast 1={'data':merge(event.data,{'amount':event.data.amount*100})}",
                "",
            ),
            ("aggregate a --sum amount", MIXED),
            ("aggregate --type Paid --sum amount", MIXED),
            ("aggregate a", MIXED),
            ("aggregate a --right", MIXED),
            ("aggregate a --to 0", ""),
            ("aggregate a --statistics", ""),
        ],
    );
    assert_eq!(run(node, "aggregate a --sum items"), "3");
    assert_eq!(run(node, "aggregate a --sum amount --upcast"), "1700");
    assert_eq!(run(node, "aggregate a --sum amount --accept-unconverted"), "512");
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_of_different_types_are_mixed_too() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    for kind in ["Opened", "Paid"] {
        let step = "1={'data':merge(event.data,{'amount':event.data.amount*100})}";
        run(node, &format!("schema create {kind} --version 2 --upcast {step}"));
        run(node, &format!(r#"append a --type {kind} --data {{"amount":6,"items":1}}"#));
    }
    assert_eq!(run(node, "aggregate a --sum amount"), "12");
    run(node, r#"append b --type Opened --data {"amount":12,"items":1}"#);
    run(node, r#"append b --type Paid --data {"amount":500,"items":1} --schema-version 2"#);
    for command in ["aggregate b", "aggregate b --sum amount"] {
        check_commands(node, &[(command, "error: MIXED_SCHEMA_VERSIONS")]);
    }
    assert_eq!(run(node, "aggregate b --sum items"), "2");
    assert_eq!(run(node, "aggregate b --sum amount --upcast"), "1700");
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_in_a_snapshot_are_mixed_too() {
    const FOLD: &str = "aggregate a --from-snapshot";
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    check_commands(
        node,
        &[
            (
                "schema create Paid --version 2 --upcast 1={'data':{'cents':event.data.euros*100}}",
                "",
            ),
            (r#"append a --type Paid --data {"euros":12}"#, ""),
            (r#"snapshot create a --version 0 --data {"euros":12}"#, ""),
            (r#"append a --type Paid --data {"euros":13}"#, ""),
            (FOLD, "is ignored"),
            (r#"snapshot create a --version 1 --data {"euros":13}"#, ""),
            (r#"append a --type Noted --data {"note":1}"#, ""),
            (r#"append a --type Paid --data {"cents":500} --schema-version 2"#, ""),
            (FOLD, "error: event 0 of stream"),
            ("scavenge a --before 1", ""),
            (FOLD, "error: the removed events in the snapshot at version 1"),
            ("aggregate a --from-snapshot --to 2", ""),
            ("aggregate a --from-snapshot --accept-unconverted", ""),
        ],
    );
}
