//! Writers, a subscription and a consumer on a follower, while leaders are killed.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::channel::mpsc;
use reckon_kurrentdb_api::target::Expected::Revision;
use reckon_kurrentdb_api::{self as api, batch_response, groups};
use reckon_testkit::{Store, reckon};
use tokio::sync::watch;
use tonic::Streaming;

use super::ENABLED;
use super::caller::{ANY, Caller, Consumer, NO_STREAM, events, from, group, part};

const STREAMS: [&str; 3] = ["order-1", "order-2", "order-3"];
/// The appends to one stream that the writer sends without waiting for their answers.
const PIPELINED: u64 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failovers_lose_and_repeat_nothing() {
    let mut store = Store::start_with(3, &[ENABLED]);
    let own = (store.at_newest_level().await + 1) % 3;
    let caller = Caller::of(&store.nodes[own]);
    let settings =
        groups::Settings { resolve_links: true, max_retry_count: 10, ..Default::default() };
    caller.groups().create(group("$ce-order", settings)).await.unwrap();
    let subscription = tokio::spawn(receive(caller.subscribe(from("$all", 0)).await));
    let consumer = tokio::spawn(consume(caller.consume("$ce-order", 10).await.unwrap()));
    let (rounds, mut progress) = watch::channel(0);
    let (stop, stopped) = watch::channel(false);
    let writing = tokio::spawn(write(caller.clone(), rounds, stopped));

    for _ in 0..3 {
        let mut leader = store.ready().await;
        while leader == own {
            reckon(&store.nodes[own], &["transfer-leader"]);
            leader = store.ready().await;
        }
        for kills in [true, false] {
            let before = *progress.borrow();
            progress.wait_for(|rounds| *rounds > before + 10).await.unwrap();
            if kills { store.nodes[leader].kill() } else { store.nodes[leader].start() }
        }
    }
    stop.send_replace(true);
    let written = writing.await.unwrap();
    caller.append("order-end", ANY, events(1)).await;

    let stored: Vec<_> = caller.recorded("$all").await.iter().skip(1).map(id_of).collect();
    assert_eq!(stored.len(), written.len() + 1);
    assert!(written.is_subset(&stored.iter().copied().collect()));
    assert_eq!(subscription.await.unwrap(), stored);
    let delivered = tokio::time::timeout(Duration::from_mins(1), consumer).await.unwrap().unwrap();
    assert_eq!(delivered, stored.into_iter().collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_leader_fails_the_call_of_appends() {
    let mut store = Store::start_with(3, &[ENABLED]);
    let leader = store.at_newest_level().await;
    store.nodes.swap(0, leader);
    let (parts, sent) = mpsc::unbounded();
    let mut streams = Caller::of(&store.nodes[0]).streams();
    let mut answers = streams.batch_append(sent).await.unwrap().into_inner();
    store.nodes[1..].iter_mut().for_each(reckon_testkit::NodeProcess::kill);

    parts.unbounded_send(part("order-1", ANY, events(1))).unwrap();
    let end = answers.message().await.unwrap_err();
    assert_eq!(end.code(), tonic::Code::Unavailable);
    assert!(end.message().contains("cannot advance"), "{end}");
}

fn id_of(event: &api::RecordedEvent) -> uuid::Uuid {
    event.id.as_ref().unwrap().to_uuid().unwrap()
}

fn is_last(event: &api::RecordedEvent) -> bool {
    event.stream.as_ref().unwrap().name == "order-end"
}

/// Appends to each stream in each round, by both calls. No append may fail, and none is repeated.
async fn write(
    caller: Caller,
    rounds: watch::Sender<u64>,
    stopped: watch::Receiver<bool>,
) -> BTreeSet<uuid::Uuid> {
    let (parts, sent) = mpsc::unbounded();
    let mut answers = caller.streams().batch_append(sent).await.unwrap().into_inner();
    let limit = Some(api::target::Limit::Timeout(Duration::from_mins(1).try_into().unwrap()));
    let mut written = BTreeSet::new();
    while !*stopped.borrow() {
        let round = *rounds.borrow();
        let mut new_events = || {
            let events = events(1);
            written.insert(events[0].id.as_ref().unwrap().to_uuid().unwrap());
            events
        };
        let mut unanswered = Vec::new();
        for next in round * PIPELINED..(round + 1) * PIPELINED {
            let exact = next.checked_sub(1).map_or(NO_STREAM, Revision);
            for (stream, expected) in [(STREAMS[0], exact), (STREAMS[1], ANY)] {
                let mut part = part(stream, expected, new_events());
                part.target.as_mut().unwrap().limit = limit;
                unanswered.push((part.correlation_id.clone(), Some(next)));
                parts.unbounded_send(part).unwrap();
            }
        }
        assert_eq!(caller.append(STREAMS[2], ANY, new_events()).await, format!("ok:{round}"));
        for _ in &unanswered {
            let answer = answers.message().await.unwrap().unwrap();
            let Some(batch_response::Result::Appended(appended)) = &answer.result else {
                panic!("{answer:?}");
            };
            assert!(
                unanswered.contains(&(answer.correlation_id, appended.revision)),
                "{appended:?}"
            );
        }
        rounds.send_replace(round + 1);
    }
    written
}

async fn next_event(answers: &mut Streaming<api::ReadResponse>) -> api::ReadEvent {
    loop {
        if let Some(event) = answers.message().await.unwrap().unwrap().into_event().unwrap() {
            return event;
        }
    }
}

async fn receive(mut answers: Streaming<api::ReadResponse>) -> Vec<uuid::Uuid> {
    let mut ids = Vec::new();
    loop {
        let event = next_event(&mut answers).await.event.unwrap();
        ids.push(id_of(&event));
        if is_last(&event) {
            return ids;
        }
    }
}

/// One consumer receives the events in their order, but after a failover some of them again.
async fn consume((requests, mut answers): Consumer) -> BTreeSet<uuid::Uuid> {
    let mut ids = BTreeSet::new();
    loop {
        let api::ReadEvent { event, link, .. } = next_event(&mut answers).await;
        let ack = groups::Settlement { ids: vec![link.unwrap().id.unwrap()], ..Default::default() };
        let content = Some(groups::consume_request::Content::Ack(ack));
        requests.unbounded_send(groups::ConsumeRequest { content }).unwrap();
        ids.insert(id_of(event.as_ref().unwrap()));
        if is_last(&event.unwrap()) {
            return ids;
        }
    }
}
