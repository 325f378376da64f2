//! Reads and catch-up subscriptions: their bounds, filters, links and views.

use reckon_kurrentdb_api::{self as api, groups};

use super::caller::{
    ANY, backward, event, events, from, group, next, refusal, resolved, with_prefixes,
};
use super::one_node;

const END: u64 = u64::MAX;

#[tokio::test]
async fn reads_have_the_bounds_of_kurrentdb() {
    let (_store, caller) = one_node(&[]).await;
    caller.append("order-1", ANY, events(2)).await;
    caller.append("cart-1", ANY, vec![event("Filled", "{}")]).await;
    caller.append("order-2", ANY, events(1)).await;
    let links =
        ["1@order-1", "7@order-1", "0@$streams", "text"].map(|data| event(api::LINK_TYPE, data));
    caller.append("picks", ANY, links.to_vec()).await;
    let with_end =
        |options| api::ReadOptions { control: Some(api::Control { compatibility: 1 }), ..options };
    for (options, expected) in [
        (from("order-1", 1), "1@order-1"),
        (from("order-1", END), ""),
        (with_end(from("order-1", 2)), "last:1"),
        (backward(from("order-1", 9), 9), "1@order-1 0@order-1"),
        (backward(from("order-1", END), 0), ""),
        (backward(from("none", END), 0), "not-found"),
        (from("$all", 7), "2@picks 3@picks"),
        (backward(from("$all", 3), 9), "1@order-1 0@order-1 0@$store"),
        (backward(from("$all", 3), 2), "1@order-1 0@order-1"),
        (backward(from("$all", 1), 9), "0@$store"),
        (backward(from("$all", 0), 9), ""),
        (with_end(from("order-1", 3)), "first:2 last:1"),
        (with_prefixes(backward(from("$all", END), 2), "order- cart-"), "0@order-2 0@cart-1"),
        (with_prefixes(from("$all", 2), "$idx-ce-order"), "1@order-1 0@order-2"),
        (from("$ce-order", 1), "1@$ce-order 3@$ce-order"),
        (resolved(from("$et-Filled", 0)), "2@$et-Filled>0@cart-1"),
        (with_end(from("$ce-order", 4)), "last:3"),
        (from("$ce-none", 0), "not-found"),
        (resolved(from("picks", 0)), "0@picks>1@order-1 1@picks> 2@picks> 3@picks>"),
        (from("$all", 9), ""),
        (from("$all", 10), "Unknown"),
        (backward(from("$all", 10), 1), "3@picks"),
        (from("$ce-order", 8), ""),
        (from("$ce-order", 9), ""),
        (from("$streams", 1), "2@$streams 3@$streams 4@$streams"),
        (resolved(from("$category-order", 0)), "0@$category-order 3@$category-order"),
        (from("$$$ce-order", 0), "not-found"),
        (from("$subscriptions", 0), "Unimplemented"),
    ] {
        assert_eq!(caller.read(options.clone()).await, expected, "{options:?}");
    }
}

#[tokio::test]
async fn views_work_from_the_start_and_after_removals() {
    let (store, caller) = one_node(&[]).await;
    assert_eq!(caller.read(backward(from("$all", END), 1)).await, "0@$store");
    let mut live = caller.subscribe(resolved(from("$streams", 0))).await;
    assert_eq!(next(&mut live, 2).await, "confirmed caught-up");
    for stream in ["a", "b"] {
        caller.append(stream, ANY, events(40)).await;
    }
    assert_eq!(next(&mut live, 1).await, "40@$streams>0@b");
    reckon_testkit::reckon(
        &store.nodes[0],
        &["stream", "truncate", "a", "--before", "39", "--yes"],
    );
    assert_eq!(
        caller.read(resolved(from("$streams", 0))).await,
        "39@$streams>39@a 40@$streams>0@b"
    );
    let control = Some(api::Control { compatibility: 1 });
    assert_eq!(
        caller.read(api::ReadOptions { control, ..from("a", 0) }).await,
        "first:39 39@a last:39"
    );

    let metadata = r#"{"correlation_id": "request", "$correlationId": "flow"}"#.into();
    caller.append("c", ANY, vec![api::ProposedEvent { metadata, ..event("T", "{}") }]).await;
    assert_eq!(caller.read(resolved(from("$bc-flow", 0))).await, "81@$bc-flow>0@c");
}

#[tokio::test]
async fn filter_finds_events_behind_many_others() {
    let (_store, caller) = one_node(&[]).await;
    caller.append("a", ANY, events(2)).await;
    caller.append("other", ANY, events(5_000)).await;
    assert_eq!(caller.read(with_prefixes(backward(from("$all", END), 1), "a b")).await, "1@a");
    assert_eq!(caller.recorded("$all").await.len(), 5_003);
    assert_eq!(caller.recorded("$et-Placed").await.len(), 5_002);
}

#[tokio::test]
async fn subscriptions_continue_after_their_start() {
    let (_store, caller) = one_node(&["protocols.kurrentdb_accept_incomplete=true"]).await;
    caller.append("order-1", ANY, events(2)).await;
    caller.append("gone-1", ANY, events(1)).await;
    caller.delete("gone-1").await;
    let cases = [
        (from("order-1", 0), "1@order-1 caught-up", "2@order-1"),
        (from("order-1", END), "caught-up", "2@order-1"),
        (from("gone-1", END), "caught-up", "1@gone-1"),
        (from("new-1", END), "caught-up", "0@new-1"),
        (
            resolved(from("$ce-order", 0)),
            "1@$ce-order>1@order-1 caught-up",
            "7@$ce-order>2@order-1",
        ),
        (from("$all", 1), "1@order-1 0@$$gone-1 caught-up", "1@gone-1 0@new-1 2@order-1"),
        (from("$all", END), "caught-up", "1@gone-1"),
        (with_prefixes(from("$all", 0), "new-"), "checkpoint:5 caught-up", "0@new-1 checkpoint:8"),
    ];
    let mut open = Vec::new();
    for (options, stored, live) in cases {
        let mut answers = caller.subscribe(options).await;
        assert_eq!(
            next(&mut answers, 1 + stored.split(' ').count()).await,
            format!("confirmed {stored}")
        );
        open.push((answers, live));
    }
    for stream in ["gone-1", "new-1", "order-1"] {
        caller.append(stream, ANY, events(1)).await;
    }
    for (mut answers, live) in open {
        assert_eq!(next(&mut answers, live.split(' ').count()).await, live);
    }
}

#[tokio::test]
async fn subscription_beyond_the_end_is_refused() {
    let (_store, caller) = one_node(&[]).await;
    caller.append("order-1", ANY, events(2)).await;
    let extent = Some(api::read_options::Extent::Subscription(api::Empty {}));
    for (source, last) in [("$all", 2), ("$ce-order", 1)] {
        caller.subscribe(from(source, last)).await;
        let refused = caller.open(api::ReadOptions { extent, ..from(source, last + 1) }).await;
        assert!(refused.unwrap_err().message().contains("last position of the store is 2"));
    }

    let mut request = group("$ce-order", groups::Settings::default());
    caller.groups().create(request.clone()).await.unwrap();
    let stream = Some(api::StreamName::of("$ce-order"));
    let beyond = api::InStream { stream, from: Some(api::in_stream::From::Revision(100)) };
    request.definition.as_mut().unwrap().source = Some(groups::definition::Source::Stream(beyond));
    let refused = caller.groups().update(request).await;
    assert!(refused.unwrap_err().message().contains("last position of the store"));
}

#[tokio::test]
async fn tombstone_is_the_last_event() {
    let (_store, caller) = one_node(&[]).await;
    let mut live = caller.subscribe(from("$all", END)).await;
    assert_eq!(next(&mut live, 2).await, "confirmed caught-up");
    caller.append("a", ANY, events(1)).await;
    assert_eq!(next(&mut live, 1).await, "0@a");
    let mut of_stream = caller.subscribe(from("a", END)).await;
    assert_eq!(next(&mut of_stream, 2).await, "confirmed caught-up");
    caller.tombstone("a").await;
    let tombstone = format!("{}@a", i64::MAX);
    assert_eq!(next(&mut of_stream, 2).await, format!("{tombstone} stream-deleted"));
    assert_eq!(caller.set_metadata("a", "{}").await, "stream-deleted");
    assert_eq!(next(&mut live, 1).await, tombstone);
    assert_eq!(caller.read(from("$all", 1)).await, tombstone);
    assert_eq!(caller.read(with_prefixes(from("$all", 0), "$$b")).await, "");
}

#[tokio::test]
async fn group_refuses_and_drops_consumers_by_name() {
    let (_store, caller) = one_node(&[]).await;
    let consume = async || caller.consume("a", 1).await.map_err(|it| refusal(&it));
    assert_eq!(consume().await.unwrap_err(), "persistent-subscription-does-not-exist");
    caller
        .groups()
        .create(group("a", groups::Settings { max_subscriber_count: 1, ..Default::default() }))
        .await
        .unwrap();
    caller.append("a", ANY, events(2)).await;
    let (_requests, mut answers) = consume().await.unwrap();
    assert_eq!(next(&mut answers, 2).await, "confirmed 0@a");
    assert_eq!(consume().await.unwrap_err(), "maximum-subscribers-reached");

    let options = groups::delete_request::Options {
        stream: Some(api::StreamName::of("a")),
        group: "mail".to_owned(),
        all: None,
    };
    caller.groups().delete(groups::DeleteRequest { options: Some(options) }).await.unwrap();
    assert_eq!(next(&mut answers, 1).await, "persistent-subscription-dropped");
}

#[tokio::test]
async fn links_get_their_targets_with_any_budget() {
    const LINKS: usize = 150;
    for budget in ["limits.budget_bytes=2400000", "limits.budget_bytes=100000000"] {
        let (_store, caller) = one_node(&[budget]).await;
        let large = format!("\"{}\"", "x".repeat(300_000));
        caller.append("order-1", ANY, vec![event("T", &large), event("T", "1")]).await;
        let target = |number: usize| format!("{}@order-1", usize::from(!number.is_multiple_of(40)));
        let links = (0..LINKS).map(|number| event(api::LINK_TYPE, &target(number)));
        caller.append("picks", ANY, links.collect()).await;
        let expected = (0..LINKS).map(|number| format!("{number}@picks>{}", target(number)));
        let extent = Some(api::read_options::Extent::Count(LINKS as u64));
        let read = caller.read(api::ReadOptions { extent, ..resolved(from("picks", 0)) }).await;
        assert_eq!(read, expected.collect::<Vec<_>>().join(" "), "{budget}");
    }
}
