//! Appends: retries, limits, and the order within one call.

use futures::{TryStreamExt as _, stream};
use reckon_kurrentdb_api::target::Expected::{self, Revision};
use reckon_kurrentdb_api::{self as api, Empty, batch_response};
use reckon_testkit::Store;

use super::caller::{ANY, Caller, NO_STREAM, event, events, from, part};
use super::{ENABLED, one_node};

const EXISTS: Expected = Expected::Exists(Empty {});

#[tokio::test]
async fn retry_is_recognised_by_its_ids() {
    let (_store, caller) = one_node(&[]).await;
    let first = events(2);
    let traced = first
        .iter()
        .map(|it| api::ProposedEvent { metadata: r#"{"$traceId":"2"}"#.into(), ..it.clone() });
    for (stream, expected, events, answer) in [
        ("a", NO_STREAM, first.clone(), "ok:1"),
        ("a", Revision(1), events(1), "ok:2"),
        ("a", NO_STREAM, traced.collect(), "ok:1"),
        ("a", Revision(7), first.clone(), "conflict:2"),
        ("a", NO_STREAM, [first.clone(), events(1)].concat(), "conflict:2"),
        ("a", Revision(2), first.clone(), "InvalidArgument"),
        ("b", ANY, first.clone(), "InvalidArgument"),
        ("b", ANY, vec![event("Placed", "{}"); 2], "InvalidArgument"),
        ("b", NO_STREAM, Vec::new(), "ok:-1"),
        ("b", EXISTS, Vec::new(), "conflict:-1"),
        ("a", Revision(2), Vec::new(), "ok:2"),
        ("$streams", ANY, events(1), "access-denied"),
        ("$$$streams", ANY, events(1), "access-denied"),
    ] {
        assert_eq!(
            caller.append(stream, expected, events).await,
            answer,
            "{stream} at {expected:?}"
        );
    }
    assert_eq!(caller.read(from("$all", 1)).await, "0@a 1@a 2@a");
    assert_eq!(caller.delete("a").await, "ok");
    assert_eq!(caller.append("a", EXISTS, events(1)).await, "stream-deleted");
    assert_eq!(caller.append("a", NO_STREAM, events(1)).await, "ok:3");
}

#[tokio::test]
async fn metadata_of_events_is_opaque() {
    let (_store, caller) = one_node(&[]).await;
    let long = format!(r#"{{"$correlationId": "{}", "$causationId": "a\nb"}}"#, "c".repeat(600));
    for metadata in [long.into_bytes(), vec![0xff, 0], b"{".to_vec()] {
        let event =
            api::ProposedEvent { metadata: metadata.clone().into(), ..event("Placed", "{}") };
        assert!(caller.append("a", ANY, vec![event]).await.starts_with("ok"));
        assert_eq!(caller.recorded("a").await.pop().unwrap().metadata, metadata);
    }
}

#[tokio::test]
async fn follower_keeps_the_order_of_a_batch() {
    let store = Store::start_with(3, &[ENABLED]);
    let caller = Caller::of(&store.nodes[(store.at_newest_level().await + 1) % 3]);
    let at = |next: u64| next.checked_sub(1).map_or(NO_STREAM, Revision);
    let mut parts: Vec<_> =
        (0..100).map(|n| part(["a", "b"][n % 2], at(n as u64 / 2), events(1))).collect();
    // An append in two parts, with a refused one and one to a metadata stream between them.
    let split = part("c", NO_STREAM, events(2));
    parts.extend([
        api::BatchRequest { is_final: false, ..split.clone() },
        part("c", ANY, vec![event("Scanned", &"x".repeat(2 << 20))]),
        part("$$a", ANY, vec![event(api::METADATA_TYPE, r#"{"$maxCount": 1}"#)]),
        api::BatchRequest { target: None, events: events(1), ..split },
    ]);
    let answers = caller.streams().batch_append(stream::iter(parts)).await.unwrap().into_inner();
    let answers: Vec<_> = answers.try_collect().await.unwrap();
    let errors = answers.iter().filter_map(|answer| match answer.result.as_ref()? {
        batch_response::Result::Error(error) => Some(error.detail.clone()?.type_url),
        batch_response::Result::Appended(_) => None,
    });
    assert_eq!(
        errors.collect::<Vec<_>>(),
        ["type.googleapis.com/event_store.client.MaximumAppendSizeExceeded"]
    );
    assert_eq!(answers.len(), 103);
    assert_eq!(caller.read(from("a", 0)).await, "49@a");
    assert_eq!(caller.read(from("c", 0)).await, "0@c 1@c 2@c");
}

#[tokio::test]
async fn appends_to_one_stream_share_log_entries() {
    let store = Store::start_with(3, &[ENABLED]);
    store.at_newest_level().await;
    for node in &store.nodes {
        let entries = async || node.status().await.unwrap().applied_index;
        let (caller, before) = (Caller::of(node), entries().await);
        // They fill several chunks.
        let data: Vec<_> = (0..400).map(|number| format!("{number:>2000}")).collect();
        let parts: Vec<_> =
            data.iter().map(|it| part(&node.name, ANY, vec![event("T", it)])).collect();
        let answers = caller.streams().batch_append(stream::iter(parts)).await.unwrap();
        answers.into_inner().try_collect::<Vec<_>>().await.unwrap();
        assert!(caller.recorded(&node.name).await.iter().map(|it| &it.data).eq(&data));
        assert!(entries().await - before < 200, "{}", node.name);
    }
}

#[tokio::test]
async fn disabled_protocol_names_its_setting() {
    let (store, _) = reckon_testkit::one_node(&[]).await;
    let status = Caller::of(&store.nodes[0]).open(from("a", 0)).await.unwrap_err();
    assert!(status.message().contains("protocols.kurrentdb"), "{status:?}");
}
