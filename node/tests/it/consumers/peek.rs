//! `reckon subscription peek`, and the lag in the list.

use reckon_testkit::{NodeProcess, eventually, one_node, reckon};
use serde_json::Value;

use crate::client_calls::{TestConsumer, all_events, append, create, get, stream_version};

/// One field of each object that a command prints.
fn fields(node: &NodeProcess, line: &str, field: &str) -> Vec<Value> {
    let words: Vec<_> = line.split(' ').chain(["-o", "json"]).collect();
    let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap()[field].take();
    reckon(node, &words).lines().map(parse).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peek_and_lag_agree_with_a_consumer() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    append(&client, &["a", "a*", "ab", "a", "c", "d", "a", "e"]).await;
    reckon(node, &["link", "create", "l", "--stream", "a", "--backfill", "--start"]);
    reckon(node, &["link", "wait", "l"]);
    let selectors = [
        "--all",
        "--all --from end",
        "--all --partition 1/2",
        "--stream $all",
        "--stream a* --from 0",
        "--stream a --from-version 1",
        "--stream $link:l --from 1",
        "--stream a --from 2",
        "--stream a --from -1h",
        "--stream-pattern a* --from 2",
    ];
    for (name, selector) in selectors.iter().enumerate() {
        fields(node, &format!("subscription create {name} {selector}"), "change");
        let peeked = fields(node, &format!("subscription peek {name}"), "position");
        let lag = fields(node, &format!("subscription list --prefix {name}"), "lag_events");
        let mut consumed = fields(node, &format!("consume {name} --until-caught-up"), "position");
        consumed.sort_by_key(Value::as_u64);
        assert_eq!(peeked, consumed, "{selector}");
        assert_eq!(lag, [consumed.len()], "{selector}");
        assert_eq!(peeked.is_empty(), selector.ends_with("end"), "{selector}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peek_changes_nothing_and_shows_pending_events() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    append(&client, &["a", "b", "c"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let before = get(&client, "mail").await.unwrap();
    assert_eq!(fields(node, "subscription peek mail --limit 2", "stream"), ["a", "b"]);
    assert_eq!(get(&client, "mail").await.unwrap(), before);

    let mut consumer = TestConsumer::connect(&client, "mail").await;
    for _ in 0..3 {
        let delivery = consumer.next().await;
        assert_eq!(delivery.attempt, 1);
        if stream_version(&delivery).0 != "b" {
            consumer.ack(&delivery);
        }
    }
    append(&client, &["d"]).await;
    eventually("only the unacknowledged events are shown", || async {
        (fields(node, "subscription peek mail", "stream") == ["b", "d"]).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_upcast_of_processed_event_is_passed() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    for line in [
        r#"append a --type Paid --data {"euros":1}"#,
        "append b --type Paid --data {}",
        r#"append c --type Paid --data {"euros":3}"#,
        "schema create Paid --version 2 --upcast 1={'data':event.data.euros*100}",
    ] {
        reckon(node, &line.split(' ').collect::<Vec<_>>());
    }
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    for _ in 0..3 {
        let delivery = consumer.next().await;
        if stream_version(&delivery).0 == "b" {
            consumer.ack(&delivery);
        }
    }
    eventually("the acknowledgement is stored", || async {
        (fields(node, "subscription peek mail", "stream") == ["a", "c"]).then_some(())
    })
    .await;
    for line in ["subscription peek mail --upcast", "subscription peek mail --upcast --held"] {
        assert_eq!(fields(node, line, "data"), [100, 300], "{line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_events_count_as_lag_once() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    append(&client, &["a", "b"]).await;
    create(&client, all_events("mail")).await.unwrap();
    // `--exec` takes all later arguments.
    let park = format!("consume mail -e {} --limit 2 --park-on 1 --exec false", node.endpoint());
    for (line, parked, lag) in [
        (park.as_str(), 2, 0),
        ("subscription replay mail --all", 0, 2),
        ("subscription reset mail --to 0", 0, 2),
        ("consume mail --until-caught-up", 0, 0),
    ] {
        reckon(node, &line.split(' ').collect::<Vec<_>>());
        eventually(line, || async {
            let is_parked = get(&client, "mail").await.unwrap().parked == parked;
            (is_parked && fields(node, "subscription list", "lag_events") == [lag]).then_some(())
        })
        .await;
    }
}
