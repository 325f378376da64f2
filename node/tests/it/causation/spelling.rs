//! UUIDs of causes and correlations in other spellings than the canonical one.

use futures::TryStreamExt as _;
use reckon_api::v1;
use reckon_testkit::Store;
use v1::filter_term::Kind;

use super::calls::{append, causation, event, id, ids, wait_for_canonical_ids};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uuids_match_in_any_spelling() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    wait_for_canonical_ids(node).await;
    let cause = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    let spellings = [cause.to_uppercase(), cause.replace('-', ""), format!("{{{cause}}}")];
    let first = append(node, "orders", vec![event(1, Some(&spellings[0]))]).await;
    // A retry may use another spelling.
    assert_eq!(append(node, "orders", vec![event(1, Some(&spellings[1]))]).await, first);

    let client = node.connect();
    for spelling in &spellings {
        let request = v1::EffectsRequest { event_id: spelling.clone(), ..Default::default() };
        let effects = causation(node).effects(request).await.unwrap().into_inner().events;
        assert_eq!(effects[0].causation_id.as_deref(), Some(cause));

        let expression = format!("event.causation_id == '{spelling}'");
        let term = v1::FilterTerm { negate: false, kind: Some(Kind::Expression(expression)) };
        let filter = Some(v1::Filter { terms: vec![term] });
        let request = v1::ReadAllRequest { filter, ..v1::ReadAllRequest::default() };
        let reading = client.read_all(request).await.unwrap();
        let selected: Vec<v1::Event> = reading.try_collect().await.unwrap();
        assert_eq!(ids(&selected), [1], "{spelling}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn foreign_id_finds_the_event_made_from_it() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    let made = reckon_api::foreign_event_id("order-17").to_string();
    let placed = v1::NewEvent { event_id: Some(made), ..event(1, None) };
    append(node, "orders", vec![placed, event(2, Some("order-17"))]).await;
    let request = v1::CauseRequest { event_id: id(2), ..v1::CauseRequest::default() };
    let cause = causation(node).cause(request).await.unwrap().into_inner().event.unwrap();
    assert_eq!(cause.event_type, "Event1");
    let request =
        v1::EffectsRequest { event_id: "order-17".to_owned(), ..v1::EffectsRequest::default() };
    let effects = causation(node).effects(request).await.unwrap().into_inner().events;
    assert_eq!(ids(&effects), [2]);
}
