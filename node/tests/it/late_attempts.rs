//! Attempts that the network delivers after their retry, and after further changes of their client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::stream;
use reckon_api::attempt::{ATTEMPT_HEADER, Attempt};
use reckon_api::client::{Expect, Options};
use reckon_api::v1::append_batch_response::Outcome;
use reckon_api::{Client, Reason, v1};
use reckon_testkit::multiplexed_call::{MultiplexedCall, append_item};
use reckon_testkit::{NodeProcess, Store, append, eventually, one_node, read_all};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tonic::{Request, Status};
use uuid::Uuid;

const STREAM: &str = "delayed-cart";

/// The calls that carry an append.
#[derive(Debug, Clone, Copy)]
enum Carrier {
    Single,
    Batch,
    Item,
}

impl Carrier {
    async fn send(
        self,
        node: &NodeProcess,
        append: &v1::AppendRequest,
        attempt: &str,
    ) -> Result<(), Status> {
        match self {
            Self::Single => {
                node.streams().append(numbered(append.clone(), attempt)).await.map(drop)
            }
            Self::Batch => {
                let request = v1::AppendBatchRequest {
                    append: Some(append.clone()),
                    attempt: attempt.to_owned(),
                    ..Default::default()
                };
                let mut answers = node.streams().append_batch(stream::iter([request])).await?;
                match answers.get_mut().message().await?.unwrap().outcome.unwrap() {
                    Outcome::Appended(_) => Ok(()),
                    Outcome::Failed(failure) => Err(failure.into()),
                }
            }
            Self::Item => {
                let mut call = MultiplexedCall::open(node.channel(), Request::new(())).await?;
                let item =
                    v1::MultiplexedItem { attempt: attempt.to_owned(), ..append_item(append) };
                call.exchange(item).await.map(|result| drop(result.unwrap()))
            }
        }
    }
}

fn numbered<M>(message: M, attempt: &str) -> Request<M> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(ATTEMPT_HEADER, attempt.parse().unwrap());
    request
}

/// The first and the second attempt of a new call.
fn new_call() -> [String; 2] {
    let call_id = Uuid::now_v7().as_u64_pair().1;
    [1, 2].map(|number| Attempt { call_id, number }.to_string())
}

fn new_append() -> v1::AppendRequest {
    append(STREAM, &Uuid::now_v7().to_string(), "{}")
}

fn deletion() -> v1::DeleteRequest {
    v1::DeleteRequest { stream_id: STREAM.to_owned(), expectation: None }
}

#[track_caller]
fn assert_superseded<T: std::fmt::Debug>(answer: Result<T, Status>) {
    let status = answer.unwrap_err();
    assert_eq!(Reason::of(&status), Some(Reason::AttemptSuperseded), "{status:?}");
}

/// The leader and its two followers. Only the leader sees the attempts that arrive at both of these.
async fn find_roles(store: &Store) -> [&NodeProcess; 3] {
    let leader = store.at_newest_level().await;
    [0, 1, 2].map(|offset| &store.nodes[(leader + offset) % 3])
}

#[tokio::test]
async fn late_append_reopens_no_deleted_stream() {
    let store = Store::start(3);
    let [leader, one, other] = find_roles(&store).await;
    let item = v1::QueryItem { types: vec!["Absent".to_owned()], ..Default::default() };
    let condition = v1::AppendCondition::nothing_since(v1::Query { items: vec![item] }, 0);
    // A follower forwards an append with a condition alone, and others together.
    for condition in [None, Some(condition)] {
        for carrier in [Carrier::Single, Carrier::Batch, Carrier::Item] {
            let request = v1::AppendRequest { condition: condition.clone(), ..new_append() };
            let [first, second] = new_call();
            carrier.send(one, &request, &second).await.unwrap();
            leader.streams().delete(deletion()).await.unwrap();
            for node in [other, leader] {
                assert_superseded(carrier.send(node, &request, &first).await);
            }
            assert_eq!(read_all(leader).await.unwrap(), [], "{carrier:?}");

            // Another call may append the deleted events again.
            carrier.send(other, &request, &new_call()[0]).await.unwrap();
            assert_eq!(read_all(leader).await.unwrap().len(), 1, "{carrier:?}");
        }
    }
}

#[tokio::test]
async fn late_deletion_removes_nothing_new() {
    let store = Store::start(3);
    let [leader, one, other] = find_roles(&store).await;

    let [first, second] = new_call();
    leader.streams().append(new_append()).await.unwrap();
    one.streams().delete(numbered(deletion(), &second)).await.unwrap();
    leader.streams().append(new_append()).await.unwrap();
    assert_superseded(other.streams().delete(numbered(deletion(), &first)).await);
    assert_eq!(read_all(leader).await.unwrap().len(), 1);
    let snapshots = v1::DeleteSnapshotsRequest::default();
    let mut service = v1::snapshots_client::SnapshotsClient::new(leader.channel());
    assert_superseded(service.delete(numbered(snapshots, &first)).await);

    let [first, second] = new_call();
    let name = || "billing".to_owned();
    let kind = Some(v1::selector::Kind::Stream(STREAM.to_owned()));
    let selector = Some(v1::Selector { kind });
    let definition =
        Some(v1::SubscriptionDefinition { name: name(), selector, ..Default::default() });
    let creation = v1::CreateSubscriptionRequest { definition, ..Default::default() };
    let subscription = Some(v1::SubscriptionRef::named(name()));
    let removal = v1::DeleteSubscriptionRequest { subscription, ..Default::default() };
    leader.subscriptions().create(creation.clone()).await.unwrap();
    one.subscriptions().delete(numbered(removal.clone(), &second)).await.unwrap();
    leader.subscriptions().create(creation).await.unwrap();
    assert_superseded(other.subscriptions().delete(numbered(removal, &first)).await);
    assert_eq!(reckon_testkit::count_subscriptions(leader).await.unwrap(), 1);
}

#[tokio::test]
async fn invalid_attempt_changes_nothing() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    for carrier in [Carrier::Single, Carrier::Batch, Carrier::Item] {
        let status = carrier.send(node, &new_append(), "second").await.unwrap_err();
        assert_eq!(Reason::of(&status), Some(Reason::InvalidArgument), "{carrier:?}");
        assert!(status.message().contains("attempt \"second\" is not a call id"), "{status:?}");
    }
    assert_eq!(read_all(node).await.unwrap(), []);
}

/// Starts a proxy that breaks the connection with the first request for [`STREAM`]. The receiver gets all bytes that the
/// client has sent on it.
async fn connect_through_cut(node: &NodeProcess) -> (Client, mpsc::UnboundedReceiver<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Client::new(Options::new([listener.local_addr().unwrap().to_string()])).unwrap();
    let (withheld, receiver) = mpsc::unbounded_channel();
    let endpoint = node.endpoint();
    let was_cut = Arc::new(AtomicBool::new(false));
    tokio::spawn(async move {
        loop {
            let (near, _address) = listener.accept().await.unwrap();
            let far = TcpStream::connect(&endpoint).await.unwrap();
            tokio::spawn(pass_until_cut(near, far, Arc::clone(&was_cut), withheld.clone()));
        }
    });
    (client, receiver)
}

async fn pass_until_cut(
    mut near: TcpStream,
    mut far: TcpStream,
    was_cut: Arc<AtomicBool>,
    withheld: mpsc::UnboundedSender<Vec<u8>>,
) {
    let (mut requests, mut to_client) = near.split();
    let (mut answers, mut to_node) = far.split();
    let passing = async {
        let mut sent = Vec::new();
        while let Ok(count @ 1..) = requests.read_buf(&mut sent).await {
            let names_stream = sent.windows(STREAM.len()).any(|text| text == STREAM.as_bytes());
            if names_stream && has_whole_frames(&sent) && !was_cut.swap(true, Ordering::Relaxed) {
                return withheld.send(sent).unwrap();
            }
            if to_node.write_all(&sent[sent.len() - count..]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = passing => {}
        _closed = tokio::io::copy(&mut answers, &mut to_client) => {}
    }
}

/// Whether the bytes of a client end with a frame of HTTP/2.
fn has_whole_frames(sent: &[u8]) -> bool {
    const PREFACE_BYTES: usize = 24;
    const FRAME_HEADER_BYTES: usize = 9;
    let mut end = PREFACE_BYTES;
    while let Some(&[high, middle, low]) = sent.get(end..end + 3) {
        end += FRAME_HEADER_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
    }
    end == sent.len()
}

#[tokio::test]
async fn client_and_appender_number_their_attempts() {
    for uses_appender in [false, true] {
        let (store, _client) = one_node(&[]).await;
        let node = &store.nodes[0];
        let (client, mut withheld) = connect_through_cut(node).await;
        let events = new_append().appends.remove(0).events;
        if uses_appender {
            client.appender().append_to(STREAM, Expect::NoStream, events).await.unwrap();
        } else {
            client.append_to(STREAM, Expect::NoStream, events).await.unwrap();
        }
        client.delete(deletion()).await.unwrap();

        let mut healed = TcpStream::connect(node.endpoint()).await.unwrap();
        healed.write_all(&withheld.recv().await.unwrap()).await.unwrap();
        eventually("the late attempt is refused", || async {
            assert_eq!(read_all(node).await.unwrap(), [], "the stream is reopened");
            node.metrics().await.contains("reason=\"ATTEMPT_SUPERSEDED\"").then_some(())
        })
        .await;
    }
}
