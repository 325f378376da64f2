//! Tests of the client with servers whose failures are scripted.

mod appender;
mod breaker;
mod consumer;
mod follow;
mod follow_cases;
mod health;
mod scripted;
mod scripted_subscriptions;
mod secured;
mod subscriptions;
mod tunnel;
mod watch;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use scripted::{Act, Scripted, Store};
use tokio::net::TcpListener;

use super::{Appender, Client, Error, Expect, Options, OptionsError, Outcome};
use crate::{Reason, v1};

fn options<S: ToString>(endpoints: impl IntoIterator<Item = S>) -> Options {
    Options {
        // Much longer than any test needs, so that no result depends on the speed of the machine.
        deadline: Duration::from_mins(1),
        attempt_timeout: Duration::from_secs(20),
        backoff_first: Duration::from_millis(1),
        backoff_max: Duration::from_millis(5),
        ..Options::new(endpoints.into_iter().map(|endpoint| endpoint.to_string()))
    }
}

fn client(servers: &[&Scripted]) -> Client {
    Client::new(options(servers.iter().map(|server| server.address))).unwrap()
}

async fn one(acts: impl IntoIterator<Item = Act>) -> Scripted {
    Scripted::start(Arc::default(), acts).await
}

async fn replicas(first: Vec<Act>, second: Vec<Act>) -> (Scripted, Scripted) {
    let store: Arc<Mutex<Store>> = Arc::default();
    (Scripted::start(store.clone(), first).await, Scripted::start(store, second).await)
}

fn events(count: usize) -> Vec<v1::NewEvent> {
    let event = v1::NewEvent { event_type: "Happened".to_owned(), ..Default::default() };
    vec![event; count]
}

async fn fill(client: &Client, streams: &[&str], count: usize) {
    for stream in streams {
        client.append_to(*stream, Expect::Any, events(count)).await.unwrap();
    }
}

fn refuse(reason: Reason) -> Act {
    Act::Refuse(reason, Vec::new())
}

#[tokio::test]
async fn append_with_lost_answer_takes_effect_once() {
    let server = one([Act::LoseAnswer]).await;
    let answer = client(&[&server]).append_to("orders", Expect::NoStream, events(2)).await.unwrap();
    assert_eq!((answer.first_position, answer.last_position), (0, 1));
    assert_eq!(server.calls().len(), 2);
    assert_eq!(server.store.lock().unwrap().events.len(), 2);
}

#[tokio::test]
async fn event_id_of_caller_is_kept() {
    let server = one([]).await;
    let id = "0190163d-8694-739b-aea5-966c26f8ad91";
    let mut given = events(2);
    given[1].event_id = Some(id.to_owned());
    client(&[&server]).append_to("orders", Expect::Any, given).await.unwrap();
    let store = server.store.lock().unwrap();
    assert_eq!(store.events[1].event_id, id);
    assert_eq!(uuid::Uuid::parse_str(&store.events[0].event_id).unwrap().get_version_num(), 7);
}

#[tokio::test]
async fn wrong_expected_version_is_not_retried() {
    let server = one([]).await;
    let client = client(&[&server]);
    fill(&client, &["orders"], 3).await;
    let error = client.append_to("orders", Expect::Version(0), events(1)).await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::WrongExpectedVersion));
    assert_eq!(error.value("actual"), Some("2"));
    assert_eq!(error.outcome(), Outcome::Refused);
    assert!(!error.retryable());
    assert_eq!(server.calls().len(), 2);
}

#[tokio::test]
async fn call_is_retried_until_store_is_available() {
    for reason in [Reason::NotInitialised, Reason::NoQuorum] {
        let server = one(vec![refuse(reason); 7]).await;
        client(&[&server]).append_to("orders", Expect::Any, events(1)).await.unwrap();
        assert_eq!(server.calls().len(), 8, "{reason:?}");
    }
}

#[tokio::test]
async fn named_leader_receives_all_further_calls() {
    let (follower, leader) = replicas(vec![], vec![]).await;
    follower.script([Act::Refuse(Reason::NotLeader, vec![("leader", leader.address.to_string())])]);
    let client = client(&[&follower]);
    fill(&client, &["a", "b"], 1).await;
    assert_eq!((follower.calls().len(), leader.calls().len()), (1, 2));
}

#[tokio::test]
async fn unreachable_named_leader_is_ignored() {
    let (first, second) = replicas(vec![], vec![]).await;
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let hint = Act::Refuse(Reason::NotLeader, vec![("leader", closed.to_string())]);
    first.script([hint.clone(), hint]);
    let client = client(&[&first, &second]);
    fill(&client, &["a"], 1).await;
    assert_eq!(first.store.lock().unwrap().events.len(), 1);
}

#[tokio::test]
async fn unreachable_endpoint_is_skipped() {
    let server = one([]).await;
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let client = Client::new(options([closed, server.address])).unwrap();
    fill(&client, &["a", "b"], 1).await;
    assert_eq!(server.calls().len(), 2);
}

#[tokio::test]
async fn unresponsive_endpoint_costs_only_one_attempt() {
    let (silent, lively) = replicas(vec![Act::KeepSilent], vec![]).await;
    let options = Options {
        attempt_timeout: Duration::from_millis(200),
        ..options([silent.address, lively.address])
    };
    let client = Client::new(options).unwrap();
    fill(&client, &["a"], 1).await;
    assert!(!lively.calls().is_empty());
}

#[tokio::test]
async fn call_is_retried_on_overloaded_node() {
    let server = one([refuse(Reason::TooManyRequests), refuse(Reason::MemoryPressure)]).await;
    client(&[&server]).append_to("orders", Expect::Any, events(1)).await.unwrap();
    assert_eq!(server.calls().len(), 3);
}

#[tokio::test]
async fn node_at_connection_limit_is_skipped() {
    let full = vec![("limit", crate::CLIENT_CONNECTIONS.to_owned())];
    let (first, second) = replicas(vec![Act::Refuse(Reason::TooManyRequests, full)], vec![]).await;
    client(&[&first, &second]).append_to("orders", Expect::Any, events(1)).await.unwrap();
    assert_eq!((first.calls().len(), second.calls().len()), (1, 1));
}

#[tokio::test]
async fn gave_up_error_contains_last_error() {
    let server = one(vec![refuse(Reason::NoQuorum); 10_000]).await;
    let options = Options { deadline: Duration::from_millis(300), ..options([server.address]) };
    let error =
        Client::new(options).unwrap().append_to("a", Expect::Any, events(1)).await.unwrap_err();
    assert!(matches!(error, Error::GaveUp { attempts: 2.., .. }), "{error}");
    assert_eq!(error.reason(), Some(Reason::NoQuorum));
    assert_eq!(error.outcome(), Outcome::Unavailable);
}

#[tokio::test]
async fn broken_read_resumes_on_another_node() {
    let (first, second) = replicas(vec![], vec![]).await;
    let client = client(&[&first, &second]);
    fill(&client, &["orders"], 10).await;
    first.script([Act::BreakOffAfter(4)]);
    let request =
        v1::ReadRequest { stream_id: "orders".to_owned(), limit: 8, ..Default::default() };
    let read: Vec<_> = client.read(request).await.unwrap().try_collect().await.unwrap();
    let versions: Vec<_> = read.iter().map(|event| event.version).collect();
    assert_eq!(versions, (0..8).collect::<Vec<_>>());
    assert_eq!(second.calls(), ["read from Some(At(4)) limit 4"]);
}

#[tokio::test]
async fn resumed_read_excludes_later_events() {
    let (first, second) = replicas(vec![], vec![]).await;
    let client = client(&[&first, &second]);
    fill(&client, &["orders"], 5).await;
    for direction in [v1::Direction::Forward, v1::Direction::Backward] {
        for broken_after in [0, 2] {
            let expected = first.store.lock().unwrap().events.len() as u64;
            first.script([Act::BreakOffAfter(broken_after)]);
            second.script([Act::BreakOffAfter(broken_after)]);
            let request = v1::ReadAllRequest { direction: direction.into(), ..Default::default() };
            let reading = client.read_all(request).await.unwrap();
            first
                .store
                .lock()
                .unwrap()
                .events
                .push(v1::Event { position: expected, ..Default::default() });
            let mut positions: Vec<_> =
                reading.map_ok(|event| event.position).try_collect().await.unwrap();
            if direction == v1::Direction::Backward {
                positions.reverse();
            }
            assert_eq!(positions, (0..expected).collect::<Vec<_>>());
        }
    }
}

#[tokio::test]
async fn resumed_stale_read_requires_its_first_position() {
    let (first, second) = replicas(vec![], vec![]).await;
    let client = client(&[&first, &second]);
    fill(&client, &["orders"], 5).await;
    first.script([Act::BreakOffAfter(1)]);
    let stale = v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) };
    let request = v1::ReadAllRequest { consistency: Some(stale), ..Default::default() };
    let read: Vec<_> = client.read_all(request).await.unwrap().try_collect().await.unwrap();
    assert_eq!(read.len(), 5);
    assert_eq!(second.calls(), ["read_all from Some(At(1)) consistency Some(AtLeastPosition(4))"]);
}

#[tokio::test]
async fn broken_read_continues_after_excluded_events() {
    let (first, second) = replicas(vec![], vec![]).await;
    let client = client(&[&first, &second]);
    fill(&client, &["orders"], 5).await;
    for event in &mut first.store.lock().unwrap().events[..3] {
        scripted::EXCLUDED.clone_into(&mut event.event_type);
    }
    first.script([Act::BreakOffAfter(2)]);
    let reading = client.read_all(v1::ReadAllRequest::default()).await.unwrap();
    let positions: Vec<_> = reading.map_ok(|event| event.position).try_collect().await.unwrap();
    assert_eq!(positions, [3, 4]);
    assert_eq!(second.calls(), ["read_all from Some(At(2)) consistency None"]);
}

#[tokio::test]
async fn count_adds_parts_across_a_failover() {
    let (first, second) = replicas(vec![], vec![]).await;
    let client = client(&[&first, &second]).accept_incomplete();
    fill(&client, &["orders"], 10).await;
    let mut shown = Vec::new();
    let counting = client.count_with_progress(v1::CountRequest::default(), |part| {
        shown.push((part.events, part.continue_at));
        first.script([Act::LoseAnswer]);
        first.store.lock().unwrap().events.push(v1::Event::default());
    });
    let expected = v1::CountResponse {
        events: 10,
        next_position: 10,
        removed: Some(v1::RemovedEvents::default()),
        filter_failures: Some(v1::FilterFailures {
            events: 10,
            missing_fields: 3,
            first_position: 0,
        }),
        continue_at: None,
        doubt: true,
    };
    assert_eq!(counting.await.unwrap(), expected);
    assert_eq!(shown, [(4, Some(4)), (8, Some(8))]);
    let later = [4, 8].map(|it| format!("count 10 from {it} consistency Some(AtLeastPosition(9))"));
    assert_eq!(second.calls(), later);
}

#[tokio::test]
async fn refused_read_fails_immediately() {
    let server = one([refuse(Reason::StreamNotFound)]).await;
    let request = v1::ReadRequest { stream_id: "unheard-of".to_owned(), ..Default::default() };
    let error = client(&[&server]).read(request).await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::StreamNotFound));
    assert_eq!(server.calls().len(), 1);
}

#[tokio::test]
async fn leader_without_feature_levels_causes_feature_level_error() {
    let server = one([]).await;
    let error = client(&[&server]).raise_feature_level().await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::FeatureLevel), "{error}");
    assert!(!error.retryable());
}

#[tokio::test]
async fn aggregation_by_older_node_names_the_cause() {
    let server = one([]).await;
    let client = client(&[&server]);
    let aggregated = client.aggregate(v1::AggregateRequest::default()).await.map(drop);
    let added_up = client.sum(v1::SumRequest::default()).await.map(drop);
    let counted = client.statistics(v1::StatisticsRequest::default()).await.map(drop);
    for answer in [aggregated, added_up, counted] {
        let error = answer.unwrap_err();
        assert_eq!(error.reason(), Some(Reason::FeatureLevel), "{error}");
        assert!(error.to_string().contains("cannot aggregate events"), "{error}");
        assert!(!error.retryable());
    }
}

#[tokio::test]
async fn streams_are_listed_over_all_pages() {
    let server = one([]).await;
    let client = client(&[&server]);
    fill(&client, &["a", "b", "c", "d", "e"], 1).await;
    let names: Vec<_> = client
        .list_streams(v1::ListStreamsRequest::default())
        .map_ok(|stream| stream.stream_id)
        .try_collect()
        .await
        .unwrap();
    assert_eq!(names, ["a", "b", "c", "d", "e"]);
}

#[tokio::test]
async fn invalid_endpoints_are_refused_by_constructor() {
    assert_eq!(
        Client::new(Options::new(Vec::<String>::new())).unwrap_err(),
        OptionsError::NoEndpoint
    );
    for text in
        ["", "localhost", "http://localhost:7430", "a:b:c", ":7430", "host:7430/path", "me@host:1"]
    {
        let error = Client::new(Options::new([text])).unwrap_err();
        assert_eq!(error, OptionsError::InvalidEndpoint { endpoint: text.to_owned() });
    }
    for text in
        ["localhost:7430", "127.0.0.1:1", "[::1]:7430", "orders-0.orders-peers.shop.svc:7430"]
    {
        Client::new(Options::new([text])).unwrap();
    }
}

#[tokio::test]
async fn calls_can_be_sent_to_other_threads() {
    fn is_send<T: Send>(value: T) -> T {
        value
    }
    let server = one([]).await;
    let client = client(&[&server]);
    is_send(client.append_to("a", Expect::Any, events(1))).await.unwrap();
    is_send(client.read(v1::ReadRequest { stream_id: "a".to_owned(), ..Default::default() }))
        .await
        .unwrap();
    drop(is_send(client.follow(v1::FollowRequest::default())));
    drop(is_send(client.statuses()));
}

#[tokio::test]
async fn member_that_is_down_hides_no_refusal() {
    let server = one(vec![refuse(Reason::DiskFull); 10_000]).await;
    let down = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let options = Options { deadline: Duration::from_secs(1), ..options([server.address, down]) };
    let error =
        Client::new(options).unwrap().append_to("a", Expect::Any, events(1)).await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::DiskFull), "{error}");
}

#[tokio::test]
async fn endpoints_are_asked_until_one_is_up() {
    let client = Client::new(options(["a:1", "b:1"])).unwrap();
    let asked = std::cell::Cell::new(0);
    let answers = client.ask_when_up(&client.options().endpoints, |endpoint| {
        asked.set(asked.get() + 1);
        std::future::ready(if asked.get() == 6 { Ok(()) } else { Err(Error::ended(endpoint)) })
    });
    let answered: Vec<_> = answers.await.iter().map(|(_, answer)| answer.is_ok()).collect();
    assert_eq!(answered, [false, true]);
}
