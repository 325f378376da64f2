//! Reads and appends as items of a multiplexed call. `security` tests their rights, and `telemetry` their traces.

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::Expect;
use reckon_api::v1::{consistency, multiplexed_item, read_from, read_response};
use reckon_api::{Reason, v1};
use reckon_testkit::multiplexed_call::{MultiplexedCall, append_item, read_item};
use reckon_testkit::{NodeProcess, Store, append, eventually, one_node};
use tonic::{Code, Request, Status};
use uuid::Uuid;

async fn open(node: &NodeProcess) -> MultiplexedCall {
    MultiplexedCall::open(node.channel(), Request::new(())).await.unwrap()
}

fn new_append(stream: &str, data: &str) -> v1::AppendRequest {
    append(stream, &Uuid::now_v7().to_string(), data)
}

fn read_of(stream: &str) -> v1::ReadRequest {
    v1::ReadRequest { stream_id: stream.to_owned(), ..Default::default() }
}

/// A read that waits until the store has this position.
fn waiting_read(position: u64, timeout_ms: u32) -> v1::MultiplexedItem {
    let kind = Some(consistency::Kind::AtLeastPosition(position));
    let read = v1::ReadRequest { consistency: Some(v1::Consistency { kind }), ..read_of("orders") };
    v1::MultiplexedItem { timeout_ms, ..read_item(&read) }
}

fn reason<T: std::fmt::Debug>(answer: Result<T, Status>) -> Option<Reason> {
    Reason::of(&answer.unwrap_err())
}

async fn read_alone(node: &NodeProcess, request: v1::ReadRequest) -> Result<v1::ShortRead, Status> {
    let mut messages = node.streams().read(request).await?.into_inner();
    let mut whole = v1::ShortRead { header: None, events: Some(v1::EventBatch::default()) };
    while let Some(response) = messages.message().await? {
        match response.message.unwrap() {
            read_response::Message::Header(header) => whole.header = Some(header),
            read_response::Message::Events(batch) => whole.events = Some(batch),
        }
    }
    Ok(whole)
}

#[tokio::test]
async fn items_have_the_answers_of_single_calls() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    store.at_newest_level().await;
    let mut call = open(node).await;
    for content_type in ["", "", "text/plain", "text/plain", ""] {
        let mut request = new_append("orders", "{}");
        request.appends[0].events[0].data_content_type = content_type.to_owned();
        let appended = call.append(&request).await.unwrap().unwrap();
        assert_eq!(node.streams().append(request).await.unwrap().into_inner(), appended);
    }
    let truncation = v1::TruncateRequest {
        stream_id: "orders".to_owned(),
        before_version: 1,
        expectation: None,
    };
    node.streams().truncate(truncation).await.unwrap();
    let at = |version| Some(v1::ReadFrom { kind: Some(read_from::Kind::At(version)) });
    let described =
        |status: Status| (status.code(), status.message().to_owned(), Reason::of(&status));
    for request in [
        read_of("orders"),
        v1::ReadRequest {
            direction: v1::Direction::Backward.into(),
            limit: 2,
            ..read_of("orders")
        },
        v1::ReadRequest { from: at(3), upcast: true, ..read_of("orders") },
        v1::ReadRequest { from: at(9), ..read_of("orders") },
        v1::ReadRequest { direction: 9, ..read_of("orders") },
        read_of("absent"),
        read_of(""),
    ] {
        let as_item = call.read(&request).await.map(Option::unwrap).map_err(described);
        assert_eq!(as_item, read_alone(node, request).await.map_err(described));
    }
    let mut conflict = new_append("orders", "{}");
    conflict.appends[0].expectation = Some(Expect::NoStream.to_message());
    assert_eq!(reason(call.append(&conflict).await), Some(Reason::WrongExpectedVersion));
}

#[tokio::test]
async fn slow_item_delays_no_other() {
    let (store, _client) = one_node(&[]).await;
    let mut call = open(&store.nodes[0]).await;
    let slow = call
        .send(vec![waiting_read(u64::MAX - 1, 600_000), append_item(&new_append("orders", "{}"))]);
    assert!(call.answer_to(slow + 1).await.unwrap().unwrap().is_some());
    assert!(call.read(&read_of("orders")).await.unwrap().is_some());
    let late = call.exchange(waiting_read(u64::MAX - 1, 20)).await;
    assert_eq!(reason(late), Some(Reason::DeadlineExceeded));
}

#[tokio::test]
async fn large_unknown_and_invalid_items_end_no_call() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let mut call = open(node).await;
    let text = |kibibytes: usize| format!("\"{}\"", "x".repeat(kibibytes << 10));
    assert_eq!(call.append(&new_append("large", &text(65))).await.unwrap(), None);
    assert_eq!(reason(call.read(&read_of("large")).await), Some(Reason::StreamNotFound));
    node.streams().append(new_append("large", &text(65))).await.unwrap();
    assert_eq!(call.read(&read_of("large")).await.unwrap(), None);
    for is_short in [true, false] {
        call.append(&new_append("long", &text(40))).await.unwrap().unwrap();
        assert_eq!(call.read(&read_of("long")).await.unwrap().is_some(), is_short);
    }
    assert_eq!(call.exchange(v1::MultiplexedItem::default()).await.unwrap(), None);
    let request = Some(multiplexed_item::Request::Append(Bytes::from_static(b"\xff")));
    let invalid = call.exchange(v1::MultiplexedItem { request, ..Default::default() }).await;
    assert_eq!(invalid.unwrap_err().code(), Code::Internal);
    assert!(call.append(&new_append("short", "{}")).await.unwrap().is_some());
}

#[tokio::test]
async fn large_requests_are_answered_up_to_their_limit() {
    const ITEMS: u64 = 3_000;
    let (store, _client) = one_node(&[]).await;
    let mut call = open(&store.nodes[0]).await;
    let reads = |count| vec![read_item(&read_of("absent")); count];
    for count in [1_024, 1_024, 952] {
        call.send(reads(count));
    }
    let answers = (&mut call.responses).flat_map(|it| futures::stream::iter(it.unwrap().answers));
    let mut numbers: Vec<_> = answers.take(ITEMS as usize).map(|it| it.number).collect().await;
    numbers.sort_unstable();
    assert_eq!(numbers, (0..ITEMS).collect::<Vec<_>>());
    call.send(reads(1_025));
    assert_eq!(Reason::of(&call.wait_for_end().await), Some(Reason::LimitExceeded));
}

#[tokio::test]
async fn items_take_slots_until_their_call_ends() {
    let (store, _client) = one_node(&["limits.budget_bytes=1"]).await;
    let node = &store.nodes[0];
    let mut call = open(node).await;
    let outcome = || async { reason(read_alone(node, read_of("absent")).await) };
    // The items of one request begin in their order.
    let first = call.send(vec![waiting_read(u64::MAX - 1, 600_000), read_item(&read_of("absent"))]);
    assert_eq!(reason(call.answer_to(first + 1).await.unwrap()), Some(Reason::TooManyRequests));
    assert_eq!(outcome().await, Some(Reason::TooManyRequests));
    drop(call);
    eventually("the slot is free", || async {
        (outcome().await == Some(Reason::StreamNotFound)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn follower_names_leader_and_declines_when_stopping() {
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    let follower = (leader + 1) % 3;
    let mut call = open(&store.nodes[follower]).await;
    call.append(&new_append("orders", "{}")).await.unwrap().unwrap();
    assert_eq!(call.leader, store.nodes[leader].endpoint());
    assert_eq!(
        call.read(&read_of("orders")).await.unwrap().unwrap().header.unwrap().last_version,
        0
    );

    let stopping = tokio::task::spawn_blocking(move || store.nodes[follower].terminate());
    assert_eq!(Reason::of(&call.wait_for_end().await), Some(Reason::NotReady));
    assert!(stopping.await.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_client_loses_nothing_with_its_node() {
    const ROUNDS: u64 = 20;
    let mut store = Store::start(3);
    let leader = store.at_newest_level().await;
    let endpoints = (0..3).map(|turn| store.nodes[(leader + turn) % 3].endpoint());
    let mut options = reckon_api::client::Options::new(endpoints);
    options.deadline = reckon_testkit::DEADLINE;
    let client = reckon_api::Client::new(options).unwrap();
    eventually("the client multiplexes", || async {
        join_all((0..16).map(|_| client.read(read_of("absent")))).await;
        (store.nodes[leader].multiplexed_items().await > 0).then_some(())
    })
    .await;
    let (half_done, is_half_done) = tokio::sync::watch::channel(false);
    let commands = join_all((0..16).map(|number| {
        let (client, half_done) = (&client, &half_done);
        async move {
            let stream = format!("orders-{number}");
            for version in 0..ROUNDS {
                let expect = version.checked_sub(1).map_or(Expect::NoStream, Expect::Version);
                let events = new_append(&stream, "{}").appends.remove(0).events;
                client.append_to(&stream, expect, events).await.unwrap();
                let read = client.read(read_of(&stream)).await.unwrap();
                let events: Vec<_> = read.try_collect().await.unwrap();
                assert_eq!(events.len() as u64, version + 1);
                assert!(events.iter().all(|event| event.stream_id == stream));
                half_done.send_modify(|is_done| *is_done |= version == ROUNDS / 2);
            }
        }
    }));
    let kill = async {
        is_half_done.clone().wait_for(|is_done| *is_done).await.unwrap();
        store.nodes[leader].kill();
    };
    tokio::join!(commands, kill);
}
