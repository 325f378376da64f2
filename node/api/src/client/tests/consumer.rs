//! Tests of consumers with a subscription on an in-memory server.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::Notify;

use super::*;
use crate::client::{Consumed, ConsumerOptions, Progress, Settlement};
use crate::testing::{Broker, Outcome};
use crate::v1::demand;

async fn broker() -> Broker {
    let mut definition = v1::SubscriptionDefinition::default();
    definition.fill_defaults();
    Broker::start(definition).await
}

/// Adds `count` events whose keys alternate.
fn offer(broker: &Broker, keys: &[&str], count: usize) {
    for number in 0..count {
        broker.offer(keys[number % keys.len()], v1::Event::default());
    }
}

fn client_of(brokers: &[&Broker]) -> Client {
    Client::new(options(brokers.iter().map(|broker| broker.address))).unwrap()
}

fn until_caught_up() -> ConsumerOptions {
    ConsumerOptions { until_caught_up: true, ..ConsumerOptions::default() }
}

fn position(delivery: &v1::Delivery) -> u64 {
    delivery.event.as_ref().unwrap().position
}

/// Returns the positions of the acknowledged events, in the order of their acks.
fn acknowledged(broker: &Broker) -> Vec<u64> {
    let settled = broker.settled().into_iter();
    settled.filter(|one| one.outcome == Outcome::Ack).map(|one| one.position).collect()
}

#[tokio::test]
async fn all_events_are_acknowledged_in_few_messages() {
    let broker = broker().await;
    offer(&broker, &["a", "b", "c", "d", "e", "f", "g"], 5000);
    let seen = Mutex::new(Vec::new());
    let handler = |delivery: v1::Delivery| {
        seen.lock().unwrap().push(position(&delivery));
        std::future::ready(())
    };
    client_of(&[&broker])
        .consumer("orders")
        .options(until_caught_up())
        .run(handler, std::future::pending())
        .await
        .unwrap();
    let mut seen = seen.into_inner().unwrap();
    seen.sort_unstable();
    assert_eq!(seen, (0..5000).collect::<Vec<_>>());
    assert_eq!(acknowledged(&broker).len(), 5000);
    assert!(broker.settle_messages() < 500, "{} messages", broker.settle_messages());
    assert!(broker.demand_messages() < 100, "{} messages", broker.demand_messages());
    assert_eq!(broker.calls(), (1, 1), "the consumer ended its call");
}

#[tokio::test]
async fn keys_run_concurrently_but_each_in_order() {
    let broker = broker().await;
    offer(&broker, &["a", "b", "c"], 60);
    let running = Mutex::new(BTreeMap::<String, u64>::new());
    let most = AtomicUsize::new(0);
    let handler = |delivery: v1::Delivery| {
        let (running, most) = (&running, &most);
        async move {
            let (key, position) = (delivery.key.clone(), position(&delivery));
            {
                let mut running = running.lock().unwrap();
                assert!(!running.contains_key(&key), "two handlers of {key} run");
                running.insert(key.clone(), position);
                most.fetch_max(running.len(), Ordering::Relaxed);
            }
            // Allows the other handlers to start.
            tokio::task::yield_now().await;
            running.lock().unwrap().remove(&key);
        }
    };
    let client = client_of(&[&broker]);
    client
        .consumer("orders")
        .options(until_caught_up())
        .run(handler, std::future::pending())
        .await
        .unwrap();
    assert_eq!(most.into_inner(), 3);
    for key in 0..3 {
        let of_key: Vec<_> =
            acknowledged(&broker).into_iter().filter(|position| position % 3 == key).collect();
        assert!(of_key.is_sorted(), "{of_key:?}");
        assert_eq!(of_key.len(), 20);
    }
}

#[tokio::test]
async fn handlers_are_limited_by_concurrency_option() {
    let broker = broker().await;
    offer(&broker, &["a", "b", "c", "d", "e"], 50);
    let running = AtomicUsize::new(0);
    let handler = |_| async {
        assert!(running.fetch_add(1, Ordering::Relaxed) < 2);
        tokio::task::yield_now().await;
        running.fetch_sub(1, Ordering::Relaxed);
    };
    let options = ConsumerOptions { concurrency: 2, ..until_caught_up() };
    let client = client_of(&[&broker]);
    client.consumer("orders").options(options).run(handler, std::future::pending()).await.unwrap();
    assert_eq!(acknowledged(&broker).len(), 50);
    assert!(broker.settled().iter().all(|settled| settled.outcome == Outcome::Ack));
}

#[tokio::test]
async fn blocked_handlers_receive_no_further_events() {
    let broker = broker().await;
    let keys: Vec<_> = (0..100).map(|key| key.to_string()).collect();
    offer(&broker, &keys.iter().map(String::as_str).collect::<Vec<_>>(), 100);
    let (begun, enough) = (AtomicUsize::new(0), Notify::new());
    let handler = |_| async {
        if begun.fetch_add(1, Ordering::Relaxed) == 7 {
            enough.notify_one();
        }
        std::future::pending::<()>().await;
    };
    let options = ConsumerOptions {
        concurrency: 8,
        drain_timeout: Duration::from_millis(1),
        ..ConsumerOptions::default()
    };
    let client = client_of(&[&broker]);
    client.consumer("orders").options(options).run(handler, enough.notified()).await.unwrap();
    assert_eq!(broker.delivered(), 8);
}

#[tokio::test]
async fn error_or_panic_causes_retry_and_delays_key() {
    let broker = broker().await;
    offer(&broker, &["a"], 20);
    let run = Mutex::new(Vec::new());
    let handler = |delivery: v1::Delivery| {
        run.lock().unwrap().push(position(&delivery));
        async move {
            match (position(&delivery), delivery.attempt) {
                (3, 1) => Err("not now"),
                (7, 1) => panic!("seven"),
                (9, 1) => Ok(Settlement::Retry {
                    reason: "later".to_owned(),
                    after: Some(Duration::from_secs(7)),
                }),
                (11, _) => Ok(Settlement::park("poison")),
                (12, _) => Ok(Settlement::Skip),
                _ => Ok(Settlement::Ack),
            }
        }
    };
    let stop = Notify::new();
    let client = client_of(&[&broker]);
    let consuming = client.consumer("orders").run(handler, stop.notified());
    let (ended, ()) = tokio::join!(consuming, async {
        broker.until_done(20).await;
        stop.notify_one();
    });
    ended.unwrap();
    let mut expected: Vec<u64> = (0..20).collect();
    for again in [9, 7, 3] {
        expected.insert(again, again as u64);
    }
    assert_eq!(run.into_inner().unwrap(), expected, "later events of the key wait for the retry");
    let others: Vec<_> = broker
        .settled()
        .into_iter()
        .filter(|settled| settled.outcome != Outcome::Ack)
        .map(|settled| (settled.position, settled.attempt, settled.outcome))
        .collect();
    assert!(others.contains(&(3, 1, Outcome::Retry("not now".to_owned(), None))), "{others:?}");
    let panicked = Outcome::Retry("the handler panicked: seven".to_owned(), None);
    assert!(others.contains(&(7, 1, panicked)), "{others:?}");
    assert!(others.contains(&(9, 1, Outcome::Retry("later".to_owned(), Some(7000)))), "{others:?}");
    assert!(others.contains(&(11, 1, Outcome::Park("poison".to_owned()))), "{others:?}");
    assert!(others.contains(&(12, 1, Outcome::Skip)), "{others:?}");
}

#[tokio::test]
async fn consumer_continues_on_another_node_after_break() {
    let first = broker().await;
    let second = first.replica().await;
    offer(&first, &["a", "b"], 300);
    second.refuse(Reason::NotReady, []);
    first.refuse(Reason::NotLeader, [("leader", second.address.to_string())]);
    second.refuse(Reason::NoQuorum, []);
    let count = AtomicUsize::new(0);
    let handler = |_| {
        if count.fetch_add(1, Ordering::Relaxed) == 100 {
            first.break_off();
        }
        std::future::ready(())
    };
    let interrupted = Arc::new(AtomicBool::new(false));
    let seen = interrupted.clone();
    let client = client_of(&[&first, &second]);
    client
        .consumer("orders")
        .options(until_caught_up())
        .observe(move |progress| {
            if let Progress::Interrupted(error) = progress {
                assert!(error.retryable());
                seen.store(true, Ordering::Relaxed);
            }
        })
        .run(handler, std::future::pending())
        .await
        .unwrap();
    let mut done = acknowledged(&first);
    done.sort_unstable();
    assert_eq!(done, (0..300).collect::<Vec<_>>(), "each event is acknowledged once");
    assert!(interrupted.load(Ordering::Relaxed));
}

#[tokio::test]
async fn key_waits_for_running_handler_after_break() {
    let broker = broker().await;
    offer(&broker, &["a"], 1);
    let go_on = Notify::new();
    let running = AtomicUsize::new(0);
    let handler = |delivery: v1::Delivery| {
        let (go_on, running) = (&go_on, &running);
        async move {
            assert_eq!(running.fetch_add(1, Ordering::Relaxed), 0, "two handlers of one key run");
            if delivery.attempt == 1 {
                go_on.notified().await;
            }
            running.fetch_sub(1, Ordering::Relaxed);
            if delivery.attempt == 1 { Settlement::Ack } else { Settlement::park("again") }
        }
    };
    let stop = Notify::new();
    let client = client_of(&[&broker]);
    let consuming = client.consumer("orders").run(handler, stop.notified());
    let (ended, ()) = tokio::join!(consuming, async {
        broker.until_delivered(1).await;
        while running.load(Ordering::Relaxed) == 0 {
            tokio::task::yield_now().await;
        }
        broker.break_off();
        broker.until_delivered(2).await;
        go_on.notify_one();
        broker.until_done(1).await;
        stop.notify_one();
    });
    ended.unwrap();
    // Ids start at 1 in each call, so the result of the first call must not be sent in the second one.
    assert_eq!(broker.settled()[0].outcome, Outcome::Park("again".to_owned()));
}

#[tokio::test]
async fn invalidated_event_is_redelivered_and_not_settled() {
    let broker = broker().await;
    offer(&broker, &["a"], 3);
    let go_on = Notify::new();
    let run = Mutex::new(Vec::new());
    let handler = |delivery: v1::Delivery| {
        let (go_on, run) = (&go_on, &run);
        async move {
            run.lock().unwrap().push((position(&delivery), delivery.attempt));
            if (position(&delivery), delivery.attempt) == (0, 1) {
                go_on.notified().await;
            }
        }
    };
    let stop = Notify::new();
    let caught_up = Arc::new(Notify::new());
    let told = caught_up.clone();
    let client = client_of(&[&broker]);
    let consumer = client.consumer("orders").observe(move |progress| {
        if let Progress::CaughtUp { .. } = progress {
            told.notify_one();
        }
    });
    let consuming = consumer.run(handler, stop.notified());
    let (ended, ()) = tokio::join!(consuming, async {
        caught_up.notified().await;
        while run.lock().unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        broker.take_back("a");
        // The redelivered events have arrived before this message.
        caught_up.notified().await;
        go_on.notify_one();
        broker.until_done(3).await;
        stop.notify_one();
    });
    ended.unwrap();
    let run = run.into_inner().unwrap();
    assert_eq!(run, [(0, 1), (0, 2), (1, 1), (2, 1)]);
    assert_eq!(acknowledged(&broker), [0, 1, 2]);
}

#[tokio::test]
async fn shutdown_waits_for_handlers_and_sends_results() {
    let broker = broker().await;
    offer(&broker, &["a", "a", "b"], 3);
    let (begun, go_on) = (AtomicUsize::new(0), Notify::new());
    let handler = |_| async {
        begun.fetch_add(1, Ordering::Relaxed);
        go_on.notified().await;
    };
    let stop = Notify::new();
    let client = client_of(&[&broker]);
    let consuming = client.consumer("orders").run(handler, stop.notified());
    let (ended, ()) = tokio::join!(consuming, async {
        while begun.load(Ordering::Relaxed) < 2 {
            tokio::task::yield_now().await;
        }
        stop.notify_one();
        // Lets the consumer process the shutdown before the handlers end.
        tokio::task::yield_now().await;
        go_on.notify_waiters();
    });
    ended.unwrap();
    // The second event of `a` had arrived, but its handler had not started.
    assert_eq!(acknowledged(&broker), [0, 2]);
    assert_eq!(broker.calls(), (1, 1), "the consumer ended its call");
}

#[tokio::test]
async fn blocked_handler_is_dropped_after_drain_timeout() {
    let broker = broker().await;
    offer(&broker, &["a"], 1);
    let begun = Notify::new();
    let handler = |_| {
        begun.notify_one();
        std::future::pending::<()>()
    };
    let options =
        ConsumerOptions { drain_timeout: Duration::from_millis(1), ..ConsumerOptions::default() };
    let client = client_of(&[&broker]);
    client.consumer("orders").options(options).run(handler, begun.notified()).await.unwrap();
    assert!(broker.settled().is_empty());
}

#[tokio::test]
async fn limit_option_ends_consumer() {
    let broker = broker().await;
    offer(&broker, &["a", "b"], 100);
    let count = AtomicUsize::new(0);
    let handler = |_| {
        count.fetch_add(1, Ordering::Relaxed);
        std::future::ready(())
    };
    let options = ConsumerOptions { limit: Some(7), ..ConsumerOptions::default() };
    client_of(&[&broker])
        .consumer("orders")
        .options(options)
        .run(handler, std::future::pending())
        .await
        .unwrap();
    assert_eq!((count.into_inner(), acknowledged(&broker).len()), (7, 7));
}

#[tokio::test]
async fn permanent_refusal_ends_consumer() {
    let broker = broker().await;
    broker.refuse(Reason::SubscriptionNotFound, []);
    let handler = |_| std::future::ready(());
    let error = client_of(&[&broker])
        .consumer("unheard-of")
        .run(handler, std::future::pending())
        .await
        .unwrap_err();
    assert_eq!(error.reason(), Some(Reason::SubscriptionNotFound));
}

#[tokio::test]
async fn consumer_without_reachable_node_retries_until_shutdown() {
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let options = Options { deadline: Duration::from_millis(20), ..options([closed]) };
    let interrupted = Arc::new(Notify::new());
    let told = interrupted.clone();
    Client::new(options)
        .unwrap()
        .consumer("orders")
        .observe(move |_| told.notify_one())
        .run(|_| std::future::ready(()), interrupted.notified())
        .await
        .unwrap();
}

#[tokio::test]
async fn single_call_works_without_handlers() {
    let broker = broker().await;
    offer(&broker, &["a", "b"], 4);
    let open = v1::OpenConsumer {
        subscription: Some("orders".into()),
        pull: true,
        ..v1::OpenConsumer::default()
    };
    let mut call = client_of(&[&broker]).consume(open).await.unwrap();
    assert!(!call.opened().standby);
    call.demand(demand::Kind::Add(3));
    let mut seen = 0;
    while seen < 3 {
        let Some(Consumed::Deliveries(deliveries)) = call.next().await.unwrap() else { continue };
        seen += deliveries.len();
        let ack = deliveries.iter().map(|delivery| delivery.id).collect();
        call.settle(v1::Settle { ack, ..v1::Settle::default() });
    }
    call.finish();
    while call.next().await.unwrap().is_some() {}
    assert_eq!(acknowledged(&broker).len(), 3);
}

#[tokio::test]
async fn consumer_can_be_sent_to_another_thread() {
    fn is_send<T: Send>(value: T) -> T {
        value
    }
    let broker = broker().await;
    let consumer = client_of(&[&broker]).consumer("orders").options(until_caught_up());
    let handler = |_: v1::Delivery| async { tokio::task::yield_now().await };
    is_send(consumer.run(handler, std::future::pending())).await.unwrap();
}
