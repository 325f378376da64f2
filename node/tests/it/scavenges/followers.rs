//! A follower is told about a removal only if it may have missed selected events.

use futures::StreamExt as _;
use reckon_api::client::{Followed, Following};
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::v1::{self, filter_term, follow_response::Message};
use reckon_testkit::{one_node, reckon};

use crate::client_calls::{event, selects};
use crate::data::append;

fn filtered(kind: filter_term::Kind) -> v1::FollowRequest {
    let terms = vec![v1::FilterTerm { negate: false, kind: Some(kind) }];
    v1::FollowRequest { filter: Some(v1::Filter { terms }), ..Default::default() }
}

fn of_selected_type() -> v1::FollowRequest {
    let items = vec![v1::QueryItem { types: vec!["Selected".to_owned()], tags: Vec::new() }];
    filtered(filter_term::Kind::Query(v1::Query { items }))
}

/// Returns the versions until the follower has caught up. Fails if it may lack events.
async fn catch_up(following: &mut Following) -> Vec<u64> {
    let mut versions = Vec::new();
    while let Followed::Events(events) = following.next().await.unwrap().unwrap() {
        versions.extend(events.iter().map(|event| event.version));
    }
    assert_eq!((following.take_overtaken(), following.take_left_out()), (false, None));
    versions
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_behind_a_follower_is_not_reported() {
    let (mut store, client) = one_node(&[]).await;
    append(&client, "a", vec![event("Selected", "{}")]).await;
    reckon(&store.nodes[0], &["stream", "delete", "a"]);
    let selector = selects(v1::selector::Kind::Stream("a".to_owned()));
    let mut followers = [
        v1::FollowRequest { selector, ..Default::default() },
        filtered(filter_term::Kind::StreamPrefix("a".to_owned())),
        of_selected_type(),
    ]
    .map(|request| client.follow(request));
    for following in &mut followers {
        assert!(catch_up(following).await.is_empty());
    }
    for (version, restarts) in [(1, true), (2, false), (3, true)] {
        if restarts {
            store.nodes[0].kill();
            store.nodes[0].start();
        }
        append(&client, "other", vec![event("Other", "{}")]).await;
        reckon(&store.nodes[0], &["stream", "truncate", "other", "--before", &version.to_string()]);
        append(&client, "a", vec![event("Selected", "{}")]).await;
        for following in &mut followers {
            assert_eq!(catch_up(following).await, [version]);
        }
        reckon(&store.nodes[0], &["stream", "delete", "a"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_after_a_resumed_time_is_reported() {
    let (mut store, client) = one_node(&[]).await;
    let selector = selects(v1::selector::Kind::Stream("a".to_owned()));
    let from = Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::TimeUs(1)) });
    let mut following = client.follow(v1::FollowRequest { selector, from, ..Default::default() });
    catch_up(&mut following).await;
    store.nodes[0].kill();
    store.nodes[0].start();
    append(&client, "a", vec![event("Selected", "{}")]).await;
    reckon(&store.nodes[0], &["stream", "delete", "a"]);
    following.next().await.unwrap().unwrap();
    assert!(following.take_overtaken());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_follower_advances_past_other_events() {
    let (store, client) = one_node(&[]).await;
    let address = format!("http://127.0.0.1:{}", store.nodes[0].client);
    let mut stub = SubscriptionsClient::connect(address).await.unwrap();
    let by_data = filtered(filter_term::Kind::Expression("event.data.n > 1".to_owned()));
    let mut calls = Vec::new();
    for request in [of_selected_type(), by_data] {
        let mut call = stub.follow(request).await.unwrap().into_inner();
        call.message().await.unwrap().expect("the header");
        calls.push(call);
    }
    for next_position in [0, 1] {
        let expected = Message::CaughtUp(v1::CaughtUp { next_position, filter_failures: None });
        for call in &mut calls {
            assert_eq!(call.message().await.unwrap().unwrap().message.as_ref(), Some(&expected));
        }
        append(&client, "other", vec![event("Other", r#"{"n":1}"#)]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn future_start_holds_after_a_reconnection() {
    let (mut store, client) = one_node(&[]).await;
    let from = Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::TimeUs(1 << 52)) });
    let mut following = client.follow(v1::FollowRequest { from, ..Default::default() });
    catch_up(&mut following).await;
    store.nodes[0].kill();
    store.nodes[0].start();
    append(&client, "a", vec![event("Early", "{}"), event("Early", "{}")]).await;
    // The removal causes another `CaughtUp`, which ends the test.
    reckon(&store.nodes[0], &["stream", "truncate", "a", "--before", "1"]);
    assert!(matches!(following.next().await, Some(Ok(Followed::CaughtUp { .. }))));
}
