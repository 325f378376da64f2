//! Open calls end with their token.

use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::{join_all, try_join_all};
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::v1::{consume_request, consume_response};
use reckon_api::{Reason, v1};
use reckon_security::capability::Key;
use reckon_security::limits::LEEWAY_SECONDS;
use reckon_testkit::{DEADLINE, NodeProcess};
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::{ADMIN, append, by_id, outcome, policy, revoke, token_of, wait_for_outcome};
use crate::security::store::{SecureStore, account_claims, now, with_token};

const CONSUMERS: usize = 50;

/// A consumer that has received one event.
struct Consumer {
    requests: UnboundedSender<v1::ConsumeRequest>,
    answers: Streaming<v1::ConsumeResponse>,
    delivery: v1::Delivery,
}

impl Consumer {
    async fn open(channel: Channel, name: &str, token: &str) -> Result<Self, Status> {
        let (requests, sent) = unbounded();
        let subscription = Some(v1::SubscriptionRef::named(name));
        let open =
            consume_request::Message::Open(v1::OpenConsumer { subscription, ..Default::default() });
        requests.unbounded_send(v1::ConsumeRequest { message: Some(open) }).unwrap();
        let mut answers =
            SubscriptionsClient::new(channel).consume(with_token(sent, token)).await?.into_inner();
        loop {
            let next = tokio::time::timeout(DEADLINE, answers.message()).await.unwrap()?;
            if let Some(consume_response::Message::Deliveries(mut batch)) = next.unwrap().message {
                return Ok(Self { requests, answers, delivery: batch.deliveries.remove(0) });
            }
        }
    }

    async fn ack_and_wait_for_end(self) -> Result<(), Reason> {
        let settle = v1::Settle { ack: vec![self.delivery.id], ..Default::default() };
        let message = Some(consume_request::Message::Settle(settle));
        self.requests.unbounded_send(v1::ConsumeRequest { message }).unwrap();
        wait_for_end(self.answers).await
    }
}

async fn wait_for_end<T>(mut answers: Streaming<T>) -> Result<(), Reason> {
    loop {
        let next = tokio::time::timeout(DEADLINE, answers.message()).await.expect("the call ends");
        if !matches!(next, Ok(Some(_))) {
            return outcome(next);
        }
    }
}

fn all_events() -> v1::Selector {
    v1::Selector { kind: Some(v1::selector::Kind::All(true)) }
}

async fn create_subscription(channel: Channel, name: String) -> String {
    let definition = Some(v1::SubscriptionDefinition {
        name: name.clone(),
        selector: Some(all_events()),
        ack_timeout_ms: 120_000,
        ..Default::default()
    });
    SubscriptionsClient::new(channel)
        .create(v1::CreateSubscriptionRequest { definition, ..Default::default() })
        .await
        .unwrap();
    name
}

#[tokio::test]
async fn open_calls_follow_mode_grants_and_revocations() {
    let root = Key::generate();
    let mut store = SecureStore::start(1, "mode: Disabled").await;
    let (lost, account) = (token_of(&root), store.token(ADMIN));
    let request = || v1::FollowRequest { selector: Some(all_events()), ..Default::default() };
    let mut client = SubscriptionsClient::new(store.channel(0));
    let anonymous = client.follow(request()).await.unwrap().into_inner();
    let of_key = client.follow(with_token(request(), &lost)).await.unwrap().into_inner();
    let of_account = client.follow(with_token(request(), &account)).await.unwrap().into_inner();

    store.set_policy(&policy(&root)).await;
    assert_eq!(wait_for_end(anonymous).await, Err(Reason::CredentialsRequired));
    revoke(&store, 0, by_id(&lost)).await;
    assert_eq!(wait_for_end(of_key).await, Err(Reason::Revoked));
    store.set_policy("").await;
    assert_eq!(wait_for_end(of_account).await, Err(Reason::InsufficientPermissions));
}

#[tokio::test]
async fn simultaneous_expiry_causes_no_redelivery_or_election() {
    // Other tests load the processors too, which alone must not cause an election.
    let timeouts = ["raft.election_timeout_ms_min=2000", "raft.election_timeout_ms_max=3000"];
    let mut store = SecureStore::prepare(3, &policy(&Key::generate()), &timeouts);
    store.processes.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    let (admin, channel, lasting) =
        (store.admin(leader), store.channel(leader), store.token(ADMIN));
    append(&store, "orders-1", &lasting).await.unwrap();

    // A slow machine may need a longer lifetime to open all consumers.
    let mut lifetime = 3;
    let (names, brief, consumers) = loop {
        let create = |number| create_subscription(admin.clone(), format!("s-{lifetime}-{number}"));
        let names = join_all((0..CONSUMERS).map(create)).await;
        let mut claims = account_claims(ADMIN);
        claims["exp"] = (now() + lifetime - LEEWAY_SECONDS).into();
        let brief = store.signer.sign(&claims);
        let opened =
            try_join_all(names.iter().map(|name| Consumer::open(channel.clone(), name, &brief)))
                .await;
        match opened {
            Ok(consumers) => break (names, brief, consumers),
            Err(status) => assert_eq!(Reason::of(&status), Some(Reason::Expired), "{status}"),
        }
        lifetime *= 2;
        assert!(lifetime < DEADLINE.as_secs(), "the consumers cannot be opened");
    };

    let term = store.status(leader).await.unwrap().term;
    wait_for_outcome(&store, leader, &brief, Err(Reason::Expired)).await;
    for end in join_all(consumers.into_iter().map(Consumer::ack_and_wait_for_end)).await {
        assert_eq!(end, Err(Reason::Expired));
    }
    append(&store, "orders-1", &lasting).await.unwrap();
    let reopened = names.iter().map(|name| Consumer::open(channel.clone(), name, &lasting));
    for Consumer { delivery, .. } in try_join_all(reopened).await.unwrap() {
        assert_eq!((delivery.attempt, delivery.event.unwrap().version), (1, 1));
    }
    for index in 0..3 {
        assert_eq!(store.status(index).await.unwrap().term, term);
    }
}
