//! Consumers that connect to followers, and consumers during leader elections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use reckon_api::client::{ConsumerOptions, Expect, Settlement};
use reckon_api::v1;
use reckon_testkit::{Store, eventually, read_all};

use crate::client_calls::{TestConsumer, all_events, append, create, event, events, health};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_can_connect_to_any_node() {
    let store = Store::start(3);
    store.ready().await;
    let all = store.connect();
    let definition = v1::SubscriptionDefinition { pool_size: 3, ..all_events("mail") };
    create(&all, definition).await.unwrap();
    for (index, node) in store.nodes.iter().enumerate() {
        let own = node.connect();
        let mut consumer = TestConsumer::connect(&own, "mail").await;
        let stream = format!("stream-{index}");
        append(&own, &[&stream]).await;
        assert_eq!(consumer.take(1).await, events(&[(&stream, 0)]));
        consumer.close().await;
    }
    let health = health(&all).await;
    assert_eq!((health[0].lag_events, health[0].checkpoint_position), (0, 4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_order_survives_leader_failures() {
    const KEYS: usize = 5;
    let mut store = Store::start(3);
    store.ready().await;
    let client = store.connect();
    let definition = v1::SubscriptionDefinition { pool_size: 2, ..all_events("mail") };
    create(&client, definition).await.unwrap();

    let stop = Arc::new(AtomicBool::new(false));
    // By key: the versions that were handled without an error, in that order.
    let handled: Arc<Mutex<BTreeMap<String, Vec<u64>>>> = Arc::default();
    let consumers: Vec<_> = (0..2)
        .map(|_| {
            let (client, handled) = (client.clone(), Arc::clone(&handled));
            let stop = Arc::clone(&stop);
            tokio::spawn(async move {
                let handle = move |delivery: v1::Delivery| {
                    let handled = Arc::clone(&handled);
                    async move {
                        let event = delivery.event.expect("a delivery has an event");
                        if event.version % 7 == 3 && delivery.attempt == 1 {
                            return Settlement::retry("the first attempt fails");
                        }
                        handled.lock().entry(event.stream_id).or_default().push(event.version);
                        Settlement::Ack
                    }
                };
                let stopped = async {
                    while !stop.load(Ordering::Relaxed) {
                        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
                    }
                };
                let options = ConsumerOptions::default();
                client.consumer("mail").options(options).run(handle, stopped).await
            })
        })
        .collect();

    let appended = Arc::new(Mutex::new([0_u64; KEYS]));
    let writing = {
        let (client, stop, appended) = (client.clone(), Arc::clone(&stop), Arc::clone(&appended));
        tokio::spawn(async move {
            let mut turn = 0;
            while !stop.load(Ordering::Relaxed) {
                let key = turn % KEYS;
                turn += 1;
                let event = event("Tested", "{}");
                // The client assigns the event id and retries until the append succeeds.
                if client.append_to(format!("key-{key}"), Expect::Any, vec![event]).await.is_ok() {
                    appended.lock()[key] += 1;
                }
            }
        })
    };
    let count = || handled.lock().values().map(Vec::len).sum::<usize>();
    for _ in 0..3 {
        let before = count();
        eventually("events are handled", || async { (count() > before + 200).then_some(()) }).await;
        let leader = store.ready().await;
        store.nodes[leader].kill();
        let at_the_kill = count();
        eventually("events are handled after the election", || async {
            (count() > at_the_kill + 200).then_some(())
        })
        .await;
        store.nodes[leader].start();
    }
    store.ready().await;
    stop.store(true, Ordering::Relaxed);
    writing.await.unwrap();
    for consumer in consumers {
        consumer.await.unwrap().unwrap();
    }
    // One more consumer handles the remaining events.
    let mut last = TestConsumer::connect(&client, "mail").await;
    // The lag can fall only after the last acknowledgement has arrived, so it must be checked during the wait.
    let mut settled = std::pin::pin!(eventually("all events are settled", || async {
        (health(&client).await[0].lag_events == 0).then_some(())
    }));
    loop {
        let delivery = tokio::select! {
            () = &mut settled => break,
            delivery = last.next() => delivery,
        };
        let event = delivery.event.as_ref().unwrap();
        handled.lock().entry(event.stream_id.clone()).or_default().push(event.version);
        last.ack(&delivery);
    }

    let read = read_all(&store.nodes[0]).await.unwrap();
    let mut expected: BTreeMap<String, u64> = BTreeMap::new();
    for event in read.iter().filter(|event| event.stream_id.starts_with("key-")) {
        expected.insert(event.stream_id.clone(), event.version + 1);
    }
    let handled = handled.lock();
    for (stream, next_version) in expected {
        let mut next = 0;
        for &version in &handled[&stream] {
            assert!(version <= next, "{stream}: {version} was handled before {next}");
            next = next.max(version + 1);
        }
        assert_eq!(next, next_version, "{stream} was not handled to its end");
    }
}
