//! Slow handlers of the Rust client.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use reckon_api::client::{ConsumerOptions, Progress};
use reckon_api::v1;
use reckon_testkit::one_node;
use tokio::sync::Notify;

use crate::client_calls::{all_events, append, create, health, update};

#[tokio::test]
async fn lowered_ack_timeout_parks_no_slow_event() {
    let (_store, client) = one_node(&[]).await;
    let definition = v1::SubscriptionDefinition { max_retries: Some(0), ..all_events("mail") };
    create(&client, definition.clone()).await.unwrap();
    let opened = Arc::new(Notify::new());
    let observed = Arc::clone(&opened);
    let options = ConsumerOptions { limit: Some(1), ..ConsumerOptions::default() };
    let consumer = client.consumer("mail").options(options).observe(move |progress| {
        if let Progress::Opened(_) = progress {
            observed.notify_one();
        }
    });
    let lowering = async {
        opened.notified().await;
        update(&client, v1::SubscriptionDefinition { ack_timeout_ms: 1000, ..definition })
            .await
            .unwrap();
        append(&client, &["a"]).await;
    };
    let slow = |_| tokio::time::sleep(Duration::from_millis(1500));
    tokio::join!(Box::pin(consumer.run(slow, pending())), lowering).0.unwrap();
    let found = health(&client).await.remove(0);
    assert_eq!((found.acknowledged, found.parked), (1, 0));
}
