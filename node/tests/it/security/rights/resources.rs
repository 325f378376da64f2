//! Callers with rights on some streams and subscriptions.

use std::collections::BTreeMap;

use futures::channel::mpsc;
use futures::{StreamExt as _, stream};
use prost::Message as _;
use reckon_api::v1::append_batch_response::Outcome;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{DEADLINE, eventually};
use tonic::{Code, Status, Streaming};
use tonic_types::StatusExt as _;

use super::methods::call;
use super::{CHECKOUT, CHECKOUT_POLICY, append, definition, open_consumer, refusal, start};
use crate::security::store::{SecureStore, with_token};

const EVENT_ID: &str = "0198c0de-0000-7000-8000-000000000001";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_do_not_show_what_exists() {
    let store = start(1, CHECKOUT_POLICY).await;
    let before = hidden_answers(&store).await;
    let mut hidden = append("salaries");
    hidden.appends[0].events[0].event_id = Some(EVENT_ID.to_owned());
    let mut admin = StreamsClient::new(store.admin(0));
    admin.append(hidden).await.unwrap();
    create_subscription(&store, "payroll", "salaries").await;
    admin
        .get_event(v1::GetEventRequest { event_id: EVENT_ID.to_owned(), consistency: None })
        .await
        .unwrap();
    assert_eq!(hidden_answers(&store).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_master_key_shows_no_hidden_event() {
    let keys = tempfile::tempdir().unwrap();
    std::fs::write(keys.path().join("key-1"), [7; 32]).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let mut store = SecureStore::prepare(1, CHECKOUT_POLICY, &[&setting]);
    store.processes.nodes[0].start();
    let streams = Some(v1::encryption_rule::Streams::StreamId("salaries".to_owned()));
    let rule = Some(v1::EncryptionRule { streams, ..Default::default() });
    eventually("the store accepts the rule", || async {
        let request = v1::EncryptRequest { rule: rule.clone() };
        v1::keys_client::KeysClient::new(store.admin(0)).encrypt(request).await.ok()
    })
    .await;
    let [hidden, reused] =
        ["salaries", "orders-1"].map(|it| reckon_testkit::append(it, EVENT_ID, "1"));
    StreamsClient::new(store.admin(0)).append(hidden).await.unwrap();
    store.processes.nodes[0].kill();
    std::fs::remove_file(keys.path().join("key-1")).unwrap();
    store.processes.nodes[0].start();
    store.ready().await;

    hidden_answers(&store).await;
    let request = with_token(reused, &store.token(CHECKOUT));
    let answer = StreamsClient::new(store.channel(0)).append(request).await;
    assert_eq!(refusal(answer), Some(Reason::EventIdReused));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_header_gives_no_right() {
    let store = start(1, CHECKOUT_POLICY).await;
    let mut request = with_token(append("salaries"), &store.token(CHECKOUT));
    request.metadata_mut().insert("reckon-forwarded-by", "member".parse().unwrap());
    let answer = StreamsClient::new(store.channel(0)).append(request).await;
    assert_eq!(refusal(answer), Some(Reason::InsufficientPermissions));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_checks_each_append_with_current_grants() {
    let mut store = start(1, CHECKOUT_POLICY).await;
    let (sender, requests) = mpsc::unbounded::<v1::AppendBatchRequest>();
    let mut streams = StreamsClient::new(store.channel(0));
    let opened = streams.append_batch(with_token(requests, &store.token(CHECKOUT))).await;
    let mut answers = opened.unwrap().into_inner();
    let mut send = async |name: &str| {
        let request = v1::AppendBatchRequest {
            append: Some(append(name)),
            timeout_ms: 0,
            ..Default::default()
        };
        sender.unbounded_send(request).unwrap();
        match answers.message().await.unwrap().unwrap().outcome.unwrap() {
            Outcome::Appended(_) => Code::Ok,
            Outcome::Failed(failure) => Code::from_i32(failure.code),
        }
    };
    assert_eq!(send("salaries").await, Code::PermissionDenied);
    assert_eq!(send("orders-1").await, Code::Ok);

    store.set_policy(&CHECKOUT_POLICY.replace("orders-*", "salaries")).await;
    let changed = async { while send("salaries").await != Code::Ok {} };
    tokio::time::timeout(DEADLINE, changed).await.unwrap();
    assert_eq!(send("orders-1").await, Code::PermissionDenied);

    store.set_policy("").await;
    assert_eq!(refusal(read_to_end(answers).await), Some(Reason::InsufficientPermissions));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_calls_end_with_their_grant() {
    let mut store = start(1, CHECKOUT_POLICY).await;
    create_subscription(&store, "billing", "orders-1").await;
    let token = store.token(CHECKOUT);
    let mut client = SubscriptionsClient::new(store.channel(0));
    let requests = stream::iter([open_consumer("billing")]).chain(stream::pending());
    let consumer = client.consume(with_token(requests, &token)).await.unwrap().into_inner();
    let follow =
        v1::FollowRequest { selector: definition("", "orders-1").selector, ..Default::default() };
    let follower = client.follow(with_token(follow, &token)).await.unwrap().into_inner();

    store
        .set_policy(&CHECKOUT_POLICY.replace("orders-*", "other").replace("billing", "other"))
        .await;
    assert_eq!(refusal(read_to_end(consumer).await), Some(Reason::InsufficientPermissions));
    assert_eq!(refusal(read_to_end(follower).await), Some(Reason::InsufficientPermissions));
}

async fn create_subscription(store: &SecureStore, name: &str, stream: &str) {
    let request = v1::CreateSubscriptionRequest {
        definition: Some(definition(name, stream)),
        ..Default::default()
    };
    SubscriptionsClient::new(store.admin(0)).create(request).await.unwrap();
}

async fn read_to_end<T>(mut answers: Streaming<T>) -> Result<(), Status> {
    while tokio::time::timeout(DEADLINE, answers.message()).await.unwrap()?.is_some() {}
    Ok(())
}

/// The refusals of calls about the stream `salaries`, its event, and the subscription `payroll`.
async fn hidden_answers(store: &SecureStore) -> Vec<String> {
    // The requests of each group have the same first field.
    let of_stream = v1::GetStreamRequest { stream_id: "salaries".to_owned(), consistency: None };
    let kind = Some(v1::subscription_ref::Kind::Name("payroll".to_owned()));
    let of_subscription =
        v1::GetSubscriptionRequest { subscription: Some(v1::SubscriptionRef { kind }) };
    let of_event = v1::GetEventRequest { event_id: EVENT_ID.to_owned(), consistency: None };
    let groups = [
        (
            "Streams",
            "Read GetStream VersionAt Delete Tombstone Truncate",
            of_stream.encode_to_vec(),
        ),
        ("Snapshots", "Save Load List Exists Delete", of_stream.encode_to_vec()),
        ("Scavenge", "Run", of_stream.encode_to_vec()),
        ("Streams", "Append", append("salaries").encode_to_vec()),
        ("Streams", "GetEvent", of_event.encode_to_vec()),
        ("Causation", "Effects Cause Chain Graph", of_event.encode_to_vec()),
        ("Subscriptions", "Get Exists Delete Reset Ack Health", of_subscription.encode_to_vec()),
        ("Subscriptions", "ListParked ReplayParked DiscardParked", of_subscription.encode_to_vec()),
        ("Changes", "Follow ListErasedKeys Report", of_subscription.encode_to_vec()),
        ("Subscriptions", "Consume", open_consumer("payroll").encode_to_vec()),
    ];
    let (channel, token) = (store.channel(0), store.token(CHECKOUT));
    let mut answers = Vec::new();
    for (service, names, message) in groups {
        for name in names.split(' ') {
            let method = format!("{service}/{name}");
            let status = call(&channel, &method, message.clone(), Some(&token)).await.unwrap_err();
            let expected = if name == "GetEvent" {
                Reason::EventNotFound
            } else {
                Reason::InsufficientPermissions
            };
            assert_eq!(Reason::of(&status), Some(expected), "{method}: {status}");
            let values: BTreeMap<_, _> =
                status.get_details_error_info().unwrap().metadata.into_iter().collect();
            answers.push(format!("{method}: {} {values:?}", status.message()));
        }
    }
    answers
}
