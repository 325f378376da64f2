//! Deliveries: order, demand, retries, pools, buffer strategies and checkpoints.

use reckon_api::Reason;
use reckon_api::v1::{self, demand, selector};
use reckon_testkit::{Store, eventually, one_node, reckon, reckon_notices};
use v1::BufferStrategy::{DropNewest, DropOldest, Error};
use v1::start_from::Kind;

use crate::client_calls::{
    TestConsumer, all_events, append, create, event, events, get, health, open_request,
    read_stream, reason_of, selects, stream_version,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unacknowledged_events_are_redelivered_after_crash() {
    let (mut store, client) = one_node(&[]).await;
    append(&client, &["a", "b", "a", "c"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    let first = consumer.next().await;
    let second = consumer.next().await;
    assert_eq!(
        (stream_version(&first), stream_version(&second)),
        (("a".into(), 0), ("b".into(), 0))
    );
    consumer.ack(&second);
    let third = consumer.next().await;
    assert_eq!(
        stream_version(&third),
        ("c".into(), 0),
        "the pending event of `a` blocks the next one"
    );
    consumer.ack(&third);
    // The checkpoint has two processed events above a pending one.
    eventually("the checkpoint is written", || async {
        let subscription = get(&client, "mail").await.ok()?;
        let checkpoint = subscription.checkpoint?;
        (checkpoint.pending == [0, 2] && checkpoint.next_position == 4).then_some(())
    })
    .await;
    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(2).await, events(&[("a", 0), ("a", 1)]));
    consumer.wait_until(|it| it.caught_up.is_some()).await;
    append(&client, &["d"]).await;
    assert_eq!(consumer.take(1).await, events(&[("d", 0)]), "the next event after a restart");
    consumer.close().await;
    let subscription = get(&client, "mail").await.unwrap();
    assert_eq!(subscription.checkpoint.unwrap().pending, Vec::<u64>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pull_consumer_gets_only_requested_events() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a", "b", "c", "d", "e"]).await;
    create(&client, all_events("mail")).await.unwrap();
    let mut consumer =
        TestConsumer::open(&client, v1::OpenConsumer { pull: true, ..open_request("mail") }).await;
    consumer.expect_no_delivery().await;
    consumer.demand(demand::Kind::Add(1));
    consumer.demand(demand::Kind::Add(1));
    assert_eq!(consumer.take(2).await, events(&[("a", 0), ("b", 0)]));
    consumer.expect_no_delivery().await;
    consumer.demand(demand::Kind::Set(1));
    assert_eq!(consumer.take(1).await, events(&[("c", 0)]));
    consumer.expect_no_delivery().await;
    consumer.demand(demand::Kind::Unlimited(true));
    assert_eq!(consumer.take(2).await, events(&[("d", 0), ("e", 0)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_reassigns_events_of_disconnected_consumer() {
    let (_store, client) = one_node(&[]).await;
    let definition = v1::SubscriptionDefinition { pool_size: 2, ..all_events("mail") };
    create(&client, definition).await.unwrap();
    let mut one = TestConsumer::connect(&client, "mail").await;
    let mut two = TestConsumer::connect(&client, "mail").await;
    let mut three = TestConsumer::connect(&client, "mail").await;
    assert_eq!((one.standby, two.standby, three.standby), (false, false, true));
    append(&client, &["a", "b", "a", "b"]).await;
    let (first, second) = (one.next().await, two.next().await);
    let mut both = [stream_version(&first), stream_version(&second)];
    both.sort();
    assert_eq!(both.to_vec(), events(&[("a", 0), ("b", 0)]));
    three.expect_no_delivery().await;
    // Consumer `one` disconnects without an ack. Another consumer gets its event, then the later events of the key.
    let (lost, kept) = (stream_version(&first), stream_version(&second));
    drop(one);
    three.wait_until(|it| !it.standby).await;
    two.ack(&second);
    let mut rest = Vec::new();
    while rest.len() < 3 {
        let (next, by) = tokio::select! {
            next = two.next() => (next, &two),
            next = three.next() => (next, &three),
        };
        by.ack(&next);
        rest.push((stream_version(&next), next.attempt));
    }
    rest.sort();
    let mut expected = [((lost.0.clone(), 0), 2), ((lost.0, 1), 1), ((kept.0, 1), 1)];
    expected.sort();
    assert_eq!(rest, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_ack_after_redelivery_is_ignored() {
    let (_store, client) = one_node(&[]).await;
    let definition =
        v1::SubscriptionDefinition { pool_size: 2, ack_timeout_ms: 2_000, ..all_events("mail") };
    create(&client, definition).await.unwrap();
    append(&client, &["a", "a"]).await;
    let mut slow = TestConsumer::connect(&client, "mail").await;
    let held = slow.next().await;
    let mut other = TestConsumer::connect(&client, "mail").await;
    let again = loop {
        // The redelivery may go to the slow consumer, which does not acknowledge it.
        let next = tokio::select! {
            next = other.next() => Some(next),
            _ = slow.next() => None,
        };
        if let Some(next) = next {
            break next;
        }
    };
    assert_eq!(stream_version(&again), ("a".into(), 0));
    assert!(again.attempt > 1 && again.epoch > held.epoch);
    slow.ack(&held);
    other.ack(&again);
    // When this returns, the acknowledgements are processed.
    other.close().await;
    let health = health(&client).await;
    assert_eq!(health[0].acknowledged, 1, "the late ack must not count");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_redelivers_later_events_of_the_key() {
    let (_store, client) = one_node(&[]).await;
    create(&client, all_events("mail")).await.unwrap();
    append(&client, &["a", "a", "a"]).await;
    let open = v1::OpenConsumer { key_window: 10, ..open_request("mail") };
    let mut consumer = TestConsumer::open(&client, open).await;
    let mut first = Vec::new();
    for _ in 0..3 {
        first.push(consumer.next().await);
    }
    consumer.retry(&first[0], "failed", Some(1));
    // These acks have no effect: both events are redelivered after the failed one.
    consumer.ack(&first[1]);
    consumer.ack(&first[2]);
    let again = consumer.next().await;
    assert_eq!((stream_version(&again), again.attempt), (("a".into(), 0), 2));
    assert!(again.epoch > first[2].epoch);
    consumer.ack(&again);
    assert_eq!(consumer.take(2).await, events(&[("a", 1), ("a", 2)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn selectors_accept_special_characters_in_stream_ids() {
    let (_store, client) = one_node(&[]).await;
    for stream in ["orders-1", "a.b$c*-x", "$$odd", "*"] {
        if stream.starts_with('$') {
            continue;
        }
        let mut one = event("Placed", r#"{"price": 12, "to": {"city": "Bonn"}}"#);
        one.tags = vec!["vip".to_owned(), stream.to_owned()];
        one.metadata = r#"{"tenant": "t1"}"#.into();
        let other = event("Other", r#"{"price": 3}"#);
        client.append_to(stream, reckon_api::client::Expect::Any, vec![one, other]).await.unwrap();
    }
    let pattern = |kind| selector::Kind::EventPattern(v1::EventPattern { kind: Some(kind) });
    let condition = |field: &str, value: &str| v1::PayloadCondition {
        field: field.to_owned(),
        operator: v1::PayloadOperator::Eq.into(),
        value: value.to_owned(),
    };
    let payload = |conditions, expression: &str| {
        let expression = expression.to_owned();
        selector::Kind::EventPayload(v1::EventPayload { conditions, expression })
    };
    let tags = |tags: &[&str], all| {
        let tags = tags.iter().map(|&tag| tag.to_owned()).collect();
        selector::Kind::Tags(v1::Tags { tags, all })
    };
    let placed = [("orders-1", 0), ("a.b$c*-x", 0), ("*", 0)];
    let all =
        [("orders-1", 0), ("orders-1", 1), ("a.b$c*-x", 0), ("a.b$c*-x", 1), ("*", 0), ("*", 1)];
    let selectors = [
        ("all", selector::Kind::All(true), &all[..]),
        ("by_stream", selector::Kind::Stream("$all".to_owned()), &all[..]),
        ("by_stream", selector::Kind::Stream("a.b$c*-x".to_owned()), &all[2..4]),
        ("stream", selector::Kind::Stream("*".to_owned()), &all[4..]),
        ("by_event_type", selector::Kind::EventType("Placed".to_owned()), &placed[..]),
        (
            "by_event_pattern",
            pattern(v1::event_pattern::Kind::Stream("a.*\\*-?".into())),
            &all[2..4],
        ),
        (
            "event_pattern",
            pattern(v1::event_pattern::Kind::Fields(
                r#"{"event_type":"Placed","tenant":"t1"}"#.into(),
            )),
            &placed[..],
        ),
        (
            "by_event_payload",
            payload(vec![condition("price", "12"), condition("to.city", "\"Bonn\"")], ""),
            &placed[..],
        ),
        ("", payload(vec![], "event.data.price > 10"), &placed[..]),
        ("by_tags", tags(&["vip", "orders-1"], true), &placed[..1]),
        ("tags", tags(&["orders-1", "*"], false), &[("orders-1", 0), ("*", 0)]),
    ];
    for (number, (type_name, kind, expected)) in selectors.into_iter().enumerate() {
        let name = format!("sub$-.*{number}");
        // `$all` selects all streams, so its type is not `by_stream`.
        let type_name = if matches!(&kind, selector::Kind::Stream(id) if id == "$all") {
            ""
        } else {
            type_name
        };
        let definition = v1::SubscriptionDefinition {
            r#type: type_name.to_owned(),
            selector: selects(kind),
            ..all_events(&name)
        };
        create(&client, definition).await.unwrap();
        let open = v1::OpenConsumer { key_window: 10, ..open_request(&name) };
        let mut consumer = TestConsumer::open(&client, open).await;
        assert_eq!(consumer.take(expected.len()).await, events(expected), "{name}");
        consumer.wait_until(|it| it.caught_up.is_some()).await;
        consumer.expect_no_delivery().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_starts_at_every_kind_of_position() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a", "a", "a"]).await;
    let read = read_stream(&client, "a").await;
    let time_us = read[1].epoch_us;
    let starts = [
        (Kind::Beginning(true), &[0, 1, 2][..]),
        (Kind::End(true), &[]),
        (Kind::Position(1), &[1, 2]),
        (Kind::Version(2), &[2]),
        (Kind::TimeUs(time_us), &[1, 2]),
    ];
    let mut consumers = Vec::new();
    for (number, (kind, expected)) in starts.into_iter().enumerate() {
        let name = format!("sub-{number}");
        let definition = v1::SubscriptionDefinition {
            selector: selects(selector::Kind::Stream("a".to_owned())),
            start_from: Some(v1::StartFrom { kind: Some(kind) }),
            ..all_events(&name)
        };
        create(&client, definition).await.unwrap();
        consumers.push((name, expected));
    }
    append(&client, &["a"]).await;
    for (name, expected) in consumers {
        let expected = expected.iter().chain(&[3]).map(|&version| ("a".to_owned(), version));
        let expected: Vec<_> = expected.collect();
        let mut consumer = TestConsumer::connect(&client, &name).await;
        assert_eq!(consumer.take(expected.len()).await, expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_buffer_follows_the_configured_strategy() {
    let (_store, client) = one_node(&[]).await;
    for (strategy, expected) in [
        (DropOldest, Some(&[("a", 0), ("a", 3), ("a", 4)][..])),
        (DropNewest, Some(&[("a", 0), ("a", 1), ("a", 2)][..])),
        (Error, None),
    ] {
        let name = format!("sub-{strategy:?}");
        let definition = v1::SubscriptionDefinition {
            selector: selects(selector::Kind::Stream(name.clone())),
            strategy: strategy.into(),
            buffer_size: 2,
            max_in_flight: 1,
            ..all_events(&name)
        };
        create(&client, definition).await.unwrap();
        let mut consumer = TestConsumer::connect(&client, &name).await;
        consumer.wait_until(|it| it.caught_up.is_some()).await;
        append(&client, &[&name]).await;
        let held = consumer.next().await;
        append(&client, &[&name, &name, &name, &name]).await;
        let Some(expected) = expected else {
            let ended = consumer.try_next().await.unwrap_err();
            assert_eq!(reason_of(&ended), Some(Reason::SubscriptionBufferFull));
            let mut again = TestConsumer::connect(&client, &name).await;
            assert_eq!(again.take(5).await.len(), 5, "events of the history are not dropped");
            continue;
        };
        eventually("two events are dropped", || async {
            let subscription = get(&client, name.as_str()).await.ok()?;
            (subscription.dropped == 2).then_some(())
        })
        .await;
        consumer.ack(&held);
        let rest = consumer.take(2).await;
        let expected: Vec<_> = expected[1..].iter().map(|(_, it)| (name.clone(), *it)).collect();
        assert_eq!(rest, expected, "{strategy:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_delivers_new_events_after_full_restart() {
    let mut store = Store::start(3);
    store.ready().await;
    let client = store.connect();
    create(&client, all_events("mail")).await.unwrap();
    append(&client, &["a"]).await;
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    consumer.take(1).await;
    consumer.close().await;
    for node in &mut store.nodes {
        node.kill();
    }
    for node in &mut store.nodes {
        node.start();
    }
    store.ready().await;
    append(&client, &["b"]).await;
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(consumer.take(1).await, events(&[("b", 0)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caught_up_includes_events_appended_between_consumers() {
    let (_store, client) = one_node(&[]).await;
    create(&client, all_events("mail")).await.unwrap();
    for version in 0..4 {
        append(&client, &["a"]).await;
        let mut consumer = TestConsumer::connect(&client, "mail").await;
        consumer.wait_until(|it| it.caught_up.is_some()).await;
        let caught_up = consumer.caught_up.unwrap();
        let delivery = consumer.next().await;
        assert_eq!(stream_version(&delivery), ("a".into(), version));
        assert!(delivery.event.as_ref().unwrap().position < caught_up);
        consumer.ack(&delivery);
        consumer.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delivery_without_a_handler_is_no_attempt() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a"]).await;
    create(&client, all_events("mail")).await.unwrap();
    for (rest_is_unhandled, attempt) in [(true, 1), (false, 1), (true, 2), (false, 2)] {
        let mut consumer = TestConsumer::connect(&client, "mail").await;
        assert_eq!(consumer.next().await.attempt, attempt);
        consumer.settle(v1::Settle { rest_is_unhandled, ..v1::Settle::default() });
        consumer.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_counts_failures_of_the_selector() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    for data in ["{}", r#"{"total": "1"}"#, r#"{"total": 2}"#] {
        reckon(node, &["append", "a", "--type", "T", "--data", data]);
    }
    reckon(node, &["subscription", "create", "mail", "--expression", "event.data.total > 1"]);
    let mut consumer = TestConsumer::connect(&client, "mail").await;
    assert_eq!(stream_version(&consumer.next().await), ("a".into(), 2));
    let expected = v1::FilterFailures { events: 2, missing_fields: 1, first_position: 0 };
    assert_eq!(health(&client).await[0].filter_failures, Some(expected));
    assert!(reckon_notices(node, &["subscription", "health"]).contains("mail: the expression"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_consumer_continues_after_its_answer() {
    let (_store, client) = one_node(&[]).await;
    append(&client, &["a"]).await;
    let definition = v1::SubscriptionDefinition { ack_timeout_ms: 100, ..all_events("mail") };
    create(&client, definition).await.unwrap();
    let open = v1::OpenConsumer { extends_timeouts: true, ..open_request("mail") };
    let mut consumer = TestConsumer::open(&client, open).await;
    assert_eq!(consumer.next().await.attempt, 1);
    consumer.wait_until(|it| it.standby).await;
    consumer.expect_no_delivery().await;
    consumer.settle(v1::Settle::default());
    assert_eq!(consumer.next().await.attempt, 2);
    assert!(!consumer.standby);
}
