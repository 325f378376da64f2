//! The rights that calls need, and the audit log.

mod audit;
mod commands;
mod headers;
mod methods;
mod resources;
mod sinks;

use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_testkit::eventually;
use tonic::Status;

use super::store::{SecureStore, with_token};

const CHECKOUT: &str = "shop/checkout";

const CHECKOUT_POLICY: &str = r#"{"grants": [{
    "to": {"serviceAccount": "shop/checkout"},
    "can": ["stream/*", "snapshot/*", "subscription/*"],
    "on": ["stream/orders-*", "subscription/billing"]
}]}"#;

/// Starts a store, and waits until each node accepts tokens.
async fn start(size: usize, policy: &str) -> SecureStore {
    let store = SecureStore::start(size, policy).await;
    let token = store.token(CHECKOUT);
    for index in 0..size {
        eventually("the node accepts tokens", || async {
            let request = v1::CheckExpressionRequest { expression: "true".to_owned() };
            let mut streams = StreamsClient::new(store.channel(index));
            streams.check_expression(with_token(request, &token)).await.ok()
        })
        .await;
    }
    store
}

/// `None`: the call has succeeded.
fn refusal<T>(answer: Result<T, Status>) -> Option<Reason> {
    answer.err().map(|status| Reason::of(&status).unwrap_or_else(|| panic!("no reason: {status}")))
}

fn append(stream: &str) -> v1::AppendRequest {
    let events = vec![v1::NewEvent { event_type: "Placed".to_owned(), ..Default::default() }];
    let appends =
        vec![v1::StreamAppend { stream_id: stream.to_owned(), expectation: None, events }];
    v1::AppendRequest { appends, condition: None, history: None }
}

fn definition(name: &str, stream: &str) -> v1::SubscriptionDefinition {
    let selector = Some(v1::Selector { kind: Some(v1::selector::Kind::Stream(stream.to_owned())) });
    v1::SubscriptionDefinition { name: name.to_owned(), selector, ..Default::default() }
}

fn open_consumer(name: &str) -> v1::ConsumeRequest {
    let kind = Some(v1::subscription_ref::Kind::Name(name.to_owned()));
    let open =
        v1::OpenConsumer { subscription: Some(v1::SubscriptionRef { kind }), ..Default::default() };
    v1::ConsumeRequest { message: Some(v1::consume_request::Message::Open(open)) }
}
