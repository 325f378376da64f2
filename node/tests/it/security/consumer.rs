//! Tests the consumer of the Rust client with tokens that expire.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use reckon_api::client::{Client, Credentials, Options, Token};
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use reckon_security::limits::LEEWAY_SECONDS;
use reckon_testkit::{DEADLINE, append, eventually};
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

use super::store::{SecureStore, account_claims, now, with_token};

const GRANTS: &str = "grants: [{to: {serviceAccount: shop/billing}, can: ['*']}]";
const SUBSCRIPTION: &str = "billing";

/// Returns a client whose tokens expire after a few seconds, and its current token.
fn connect_with_brief_tokens(store: &Arc<SecureStore>) -> (Client, watch::Receiver<String>) {
    let (issued, current) = watch::channel(String::new());
    // Each token lasts longer than the previous one, so a slow machine makes progress too.
    let (weak, lifetime) = (Arc::downgrade(store), AtomicU64::new(3));
    let token = Token::renewing(Duration::MAX, move || {
        let mut claims = account_claims("shop/billing");
        let start = now() - LEEWAY_SECONDS;
        claims["iat"] = start.into();
        claims["exp"] = (start + lifetime.fetch_add(10, Ordering::Relaxed)).into();
        let text = weak.upgrade().unwrap().signer.sign(&claims);
        issued.send_replace(text.clone());
        std::future::ready(Ok::<_, String>(text))
    });
    let options = Options {
        keepalive_interval: DEADLINE,
        follow_health: false,
        ..Options::new([store.node(0).endpoint()])
    };
    let credentials = Credentials::default().with_tls(store.tls()).with_token(token);
    (Client::with_credentials(options, credentials).unwrap(), current)
}

async fn create_subscription(store: &SecureStore) {
    let definition = Some(v1::SubscriptionDefinition {
        name: SUBSCRIPTION.to_owned(),
        selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
        ack_timeout_ms: 120_000,
        ..Default::default()
    });
    let request = v1::CreateSubscriptionRequest { definition, ..Default::default() };
    SubscriptionsClient::new(store.admin(0)).create(request).await.unwrap();
}

async fn append_event(store: &SecureStore) {
    let request = append("orders-1", &Uuid::new_v4().to_string(), "{}");
    StreamsClient::new(store.admin(0)).append(request).await.unwrap();
}

async fn wait_for_expiry(store: &SecureStore, token: &str) {
    let channel = store.channel(0);
    eventually("the token has expired", || async {
        let request = with_token(v1::StatusRequest {}, token);
        let refusal = ClusterClient::new(channel.clone()).status(request).await.err()?;
        (Reason::of(&refusal) == Some(Reason::Expired)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn consumer_continues_after_expiry_without_redelivery() {
    let store = &Arc::new(SecureStore::start(1, GRANTS).await);
    create_subscription(store).await;
    append_event(store).await;
    let (client, current) = connect_with_brief_tokens(store);
    let (report, mut deliveries) = mpsc::unbounded_channel::<(u64, String)>();

    // The first event is acknowledged only after the token of its call has expired.
    let handler = |delivery: v1::Delivery| {
        let (version, token) = (delivery.event.unwrap().version, current.borrow().clone());
        report.send((version, token.clone())).unwrap();
        async move {
            if version == 0 {
                wait_for_expiry(store, &token).await;
            }
        }
    };
    let mut renewals = current.clone();
    let steps = async {
        let (first, expiring) = deliveries.recv().await.unwrap();
        renewals.wait_for(|token| *token != expiring).await.unwrap();
        append_event(store).await;
        let (second, _) = deliveries.recv().await.unwrap();
        assert_eq!([first, second], [0, 1]);
    };
    let running = Box::pin(client.consumer(SUBSCRIPTION).run(handler, steps));
    tokio::time::timeout(DEADLINE, running).await.expect("both events arrive").unwrap();
}
