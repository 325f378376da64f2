//! With default settings, a call that needs removed events fails. Other calls go on.

use futures::TryStreamExt as _;
use reckon_api::client::{Error, Options};
use reckon_api::{Client, Reason, v1};
use reckon_testkit::{Store, one_node, reckon};

use crate::client_calls::event;
use crate::command_table::check_commands;
use crate::data::append;

const MATCHES: &str = "error: matches the append condition; set `accept_incomplete`";

fn strict_client(store: &Store) -> Client {
    Client::new(Options::new([store.nodes[0].endpoint()])).unwrap()
}

#[track_caller]
fn assert_missing<T>(result: Result<T, Error>) {
    assert_eq!(result.err().and_then(|error| error.reason()), Some(Reason::EventsMissing));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_match_hidden_and_reclaimed_events() {
    let store = Store::lived(1, &[]).await;
    for (condition, expected) in [
        ("tag=past-truncated-hidden-7", MATCHES),
        ("tag=past-scavenged-hidden-7", MATCHES),
        ("tag=past-truncated-reclaimed-7", MATCHES),
        ("type=scavenged,tag=past-scavenged-reclaimed-7", MATCHES),
        ("type=other,tag=past-scavenged-reclaimed-7", ""),
        ("tag=past-scavenged-reclaimed-7,tag=past-scavenged-reclaimed-8", ""),
        ("tag=past-deleted-hidden-7", ""),
        ("type=deleted", ""),
        ("tag=past-truncated-hidden-7 --accept-incomplete", ""),
        ("tag=past-truncated-reclaimed-7 --accept-incomplete", ""),
    ] {
        let command = format!("append guest --type T --data 1 --if-none {condition}");
        check_commands(&store.nodes[0], &[(&command, expected)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_ignore_removed_events_until_the_level_rises() {
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    let client = store.connect();
    let node = &store.nodes[0];
    append(&client, "seat", vec![event("Booked", "1"), event("T", "1")]).await;
    reckon(node, &["stream", "truncate", "seat", "--before", "1"]);
    // The leader itself checks what is below the last seal.
    client.checkpoint(true).await.unwrap();
    for option in ["", " --accept-incomplete"] {
        let command = format!("append guest --type T --data 1 --if-none type=Booked{option}");
        check_commands(node, &[(&command, "")]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_fail_unless_they_accept_the_loss() {
    let (store, _client) = one_node(&[]).await;
    store.at_newest_level().await;
    let node = &store.nodes[0];
    for amount in [100, 20, -70] {
        let data = format!(r#"{{"balance":{{"$sum":{amount}}}}}"#);
        let tag = format!("amount:{amount}");
        reckon(node, &["append", "account", "--type", "Booked", "--tag", &tag, "--data", &data]);
    }
    reckon(
        node,
        &["snapshot", "create", "account", "--version", "1", "--data", r#"{"balance":120}"#],
    );
    reckon(node, &["scavenge", "account", "--before", "2"]);
    for command in [
        "aggregate account",
        "aggregate account --sum balance",
        "aggregate --type Booked --statistics",
        "read account",
        "read-all",
        "count --tag amount:20",
        "any --tag amount:20",
        "follow --stream account --limit 1",
    ] {
        let accepting = format!("{command} --accept-incomplete");
        check_commands(node, &[(command, "error: --accept-incomplete"), (&accepting, "removed")]);
    }
    check_commands(
        node,
        &[
            ("aggregate --type Booked --where event.data.x>0 --sum n", "error: cannot tell"),
            ("append guest --type T --data 1 --if-none tag=amount:20", MATCHES),
            ("append guest --type T --data 1 --if-none tag=amount:20 --after 2", ""),
            ("aggregate account --from 2", ""),
            ("read account --from 2", ""),
            ("count --tag amount:-70", ""),
            ("any --type Booked", "removed"),
        ],
    );
    assert_eq!(
        reckon(node, &["aggregate", "account", "--from-snapshot"]).trim(),
        r#"{"balance":50}"#
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rust_client_fails_for_removed_events() {
    let (store, lenient) = one_node(&[]).await;
    crate::data::append(&lenient, "a", vec![event("T", "1"); 3]).await;
    reckon(&store.nodes[0], &["stream", "truncate", "a", "--before", "1"]);
    let client = strict_client(&store);
    let from = |version| Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::At(version)) });
    let read = |from| v1::ReadRequest { stream_id: "a".to_owned(), from, ..Default::default() };
    assert_missing(client.read(read(None)).await);
    assert_missing(client.read_all(v1::ReadAllRequest::default()).await);
    assert_missing(client.count(v1::CountRequest::default()).await);
    assert_missing(client.follow(v1::FollowRequest::default()).try_next().await);
    let after_end = v1::FollowRequest { from: from(99), ..Default::default() };
    assert_missing(client.follow(after_end).try_next().await);

    let rest: Vec<_> = client.read(read(from(1))).await.unwrap().try_collect().await.unwrap();
    assert_eq!(rest.len(), 2);
    assert!(client.any(v1::AnyRequest::default()).await.unwrap().any);
    assert_eq!(lenient.count(v1::CountRequest::default()).await.unwrap().events, 2);

    reckon(&store.nodes[0], &["stream", "delete", "a"]);
    crate::data::append(&lenient, "a", vec![event("T", "1")]).await;
    let anew: Vec<_> = client.read(read(None)).await.unwrap().try_collect().await.unwrap();
    assert_eq!(anew.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overtaken_read_by_time_fails() {
    // More than the buffers of the connection hold, so that the node has not read the end yet.
    const APPENDS: u64 = 40;
    let (store, lenient) = one_node(&[]).await;
    let large = event("T", &format!("\"{}\"", "x".repeat(900_000)));
    for _ in 0..APPENDS {
        crate::data::append(&lenient, "long", vec![large.clone()]).await;
    }
    let client = strict_client(&store).without_multiplexing();
    let request = v1::ReadRequest {
        stream_id: "long".to_owned(),
        until_us: Some(u64::MAX),
        ..Default::default()
    };
    let mut reading = client.read(request).await.unwrap();
    reading.try_next().await.unwrap();
    reckon(&store.nodes[0], &["stream", "truncate", "long", "--before", &APPENDS.to_string()]);
    assert_missing(reading.try_collect::<Vec<_>>().await);
}
