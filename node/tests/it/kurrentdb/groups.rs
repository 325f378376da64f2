//! Persistent subscriptions over links and `$all`, their updates, and their descriptions.

use reckon_kurrentdb_api::{self as api, groups};
use reckon_testkit::{Store, eventually, reckon};

use super::caller::{ANY, Caller, event, events, group, next};
use super::{ENABLED, one_node};

#[tokio::test]
async fn links_are_pinned_by_their_targets() {
    let (_store, caller) = one_node(&[]).await;
    for (stream, correlation) in [("a", "x"), ("a", "y"), ("b", "x")] {
        let metadata = format!(r#"{{"$correlationId": "{correlation}"}}"#).into();
        caller.append(stream, ANY, vec![api::ProposedEvent { metadata, ..event("T", "{}") }]).await;
    }
    for (index, strategy, expected) in [
        ("s", "Pinned", ["0@s>0@a 1@s>1@a", "2@s>0@b"]),
        ("c", "PinnedByCorrelation", ["0@c>0@a 2@c>0@b", "1@c>1@a"]),
    ] {
        let settings = groups::Settings {
            strategy: strategy.to_owned(),
            resolve_links: true,
            ..Default::default()
        };
        caller.groups().create(group(index, settings)).await.unwrap();
        let mut consumers =
            [caller.consume(index, 9).await.unwrap(), caller.consume(index, 9).await.unwrap()];
        caller
            .append(index, ANY, ["0@a", "1@a", "0@b"].map(|it| event(api::LINK_TYPE, it)).into())
            .await;
        for ((_, answers), expected) in consumers.iter_mut().zip(expected) {
            assert_eq!(
                next(answers, 1 + expected.split(' ').count()).await,
                format!("confirmed {expected}")
            );
        }
    }
}

#[tokio::test]
async fn group_of_all_gets_metadata_and_tombstones() {
    let (_store, caller) = one_node(&[]).await;
    for stream in ["other", "$all", "later"] {
        caller.groups().create(group(stream, groups::Settings::default())).await.unwrap();
    }
    caller.append("a", ANY, events(1)).await;
    caller.delete("a").await;
    caller.tombstone("a").await;
    let (_requests, mut answers) = caller.consume("$all", 9).await.unwrap();
    assert_eq!(
        next(&mut answers, 5).await,
        format!("confirmed 1@$persistentSubscriptionConfig 0@a 0@$$a {}@a", i64::MAX)
    );
}

#[tokio::test]
async fn group_with_long_name_is_described_and_updated() {
    let (_store, caller) = one_node(&[]).await;
    let category = "ü".repeat(200);
    let view = format!("$ce-{category}");
    caller.append(&format!("{category}-1"), ANY, events(2)).await;
    caller.append("other", ANY, events(9)).await;
    let request = group(&view, groups::Settings::default());
    caller.groups().create(request.clone()).await.unwrap();
    let (_requests, mut answers) = caller.consume(&view, 5).await.unwrap();
    next(&mut answers, 3).await;

    let source =
        Some(groups::list_request::OfSource { stream: Some(api::StreamName::of(view)), all: None });
    let options = Some(groups::list_request::Options { source });
    let info = caller
        .groups()
        .list(groups::ListRequest { options })
        .await
        .unwrap()
        .into_inner()
        .infos
        .remove(0);
    assert_eq!((&*info.last_known, info.connections[0].available_slots), ("1", 3));
    caller.groups().update(request).await.unwrap();
    assert_eq!(next(&mut answers, 1).await, "persistent-subscription-dropped");
}

#[tokio::test]
async fn reason_that_may_quote_another_event_is_dropped() {
    let store = Store::start_with_master_key(1, &[ENABLED]);
    let node = &store.nodes[store.at_newest_level().await];
    reckon(node, &["key", "encrypt", "--prefix", "user-"]);
    let caller = Caller::of(node);
    for (stream, parked, is_kept) in [
        ("user-1", events(1), true),
        ("user-2", events(2), false),
        ("plain", events(2), true),
        ("picks", vec![event(api::LINK_TYPE, "0@user-1")], false),
    ] {
        let settings = groups::Settings { resolve_links: true, ..Default::default() };
        caller.groups().create(group(stream, settings)).await.unwrap();
        let ids: Vec<_> = parked.iter().filter_map(|it| it.id.clone()).collect();
        caller.append(stream, ANY, parked).await;
        let (requests, mut answers) = caller.consume(stream, 9).await.unwrap();
        next(&mut answers, 1 + ids.len()).await;
        let action = groups::Action::Park.into();
        let nack = groups::Settlement { ids, action, reason: "Lovelace".to_owned() };
        let content = Some(groups::consume_request::Content::Nack(nack));
        requests.unbounded_send(groups::ConsumeRequest { content }).unwrap();

        let name = reckon(node, &["subscription", "list"]);
        let name = name.split_whitespace().find(|it| it.starts_with(stream)).unwrap();
        let listed = eventually("the events are parked", || async {
            let listed = reckon(node, &["subscription", "parked", name, "--output", "json"]);
            Some(listed).filter(|it| !it.is_empty())
        })
        .await;
        assert_eq!(listed.contains("Lovelace"), is_kept, "{listed}");
    }
}
