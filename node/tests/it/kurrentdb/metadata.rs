//! The metadata of streams hides events at once, and the retention pass removes them.

use reckon_api::v1;
use reckon_kurrentdb_api as api;
use reckon_testkit::{eventually, reckon};

use super::caller::{ANY, backward, event, events, from, next, resolved};
use super::one_node;

const DELETED: &str = r#"{"$tb":9223372036854775807}"#;

#[tokio::test]
async fn limits_hide_events_at_once() {
    let (_store, caller) = one_node(&[]).await;
    caller.append("a", ANY, events(4)).await;
    caller.append("picks", ANY, vec![event(api::LINK_TYPE, "1@a")]).await;
    for (metadata, shown) in [
        (r#"{"$tb": 9}"#, ""),
        ("{}", "0@a 1@a 2@a 3@a"),
        (r#"{"$maxCount": 3, "$tb": 2}"#, "2@a 3@a"),
    ] {
        caller.set_metadata("a", metadata).await;
        assert_eq!(caller.read(from("a", 0)).await, shown, "{metadata}");
    }
    assert_eq!(caller.read(backward(from("a", 2), 9)).await, "2@a");
    assert_eq!(caller.read(resolved(from("picks", 0))).await, "0@picks>");
    assert_eq!(caller.read(from("$$a", 0)).await, "2@$$a");
    assert_eq!(
        next(&mut caller.subscribe(from("a", 0)).await, 4).await,
        "confirmed 2@a 3@a caught-up"
    );
    for refused in [r#"{"$maxCount": 0}"#, r#"{"$acl": {"$r": "ops"}}"#, "text", DELETED] {
        assert_eq!(caller.set_metadata("a", refused).await, "InvalidArgument", "{refused}");
    }
    caller.set_metadata("a", r#"{"$maxAge": 1}"#).await;
    eventually("the events are too old", || async {
        caller.read(from("a", 0)).await.is_empty().then_some(())
    })
    .await;
}

#[tokio::test]
async fn report_of_a_deletion_hides_nothing() {
    let (_store, caller) = one_node(&[]).await;
    caller.append("a", ANY, events(2)).await;
    caller.set_metadata("a", r#"{"$maxCount":1}"#).await;
    caller.delete("a").await;
    assert_eq!(caller.recorded("$$a").await[0].data, DELETED);
    caller.append("a", ANY, events(1)).await;
    assert_eq!(caller.read(from("a", 0)).await, "2@a");
    assert_eq!(caller.recorded("$$a").await[0].data, r#"{"$tb":2}"#);
    assert_eq!(caller.read(from("$$a", 0)).await, "2@$$a");
    let metadata = vec![event(api::METADATA_TYPE, "{}")];
    assert_eq!(caller.append("$$a", api::target::Expected::Revision(2), metadata).await, "ok:3");
}

#[tokio::test]
async fn metadata_makes_a_stream_exist() {
    let (_store, caller) = one_node(&[]).await;
    let append = async |stream| {
        caller.append(stream, api::target::Expected::Exists(api::Empty {}), events(1)).await
    };
    assert_eq!(append("a").await, "conflict:-1");
    for stream in ["a", "b"] {
        caller.set_metadata(stream, "{}").await;
    }
    assert_eq!(append("a").await, "ok:0");
    for stream in ["a", "b"] {
        assert_eq!(caller.delete(stream).await, "ok");
        assert_eq!(append(stream).await, "stream-deleted");
        caller.set_metadata(stream, r#"{"own":1}"#).await;
    }
    assert_eq!(caller.recorded("$$a").await[0].data, r#"{"$tb":1,"own":1}"#);
    assert_eq!(
        [caller.read(from("a", 0)).await, caller.read(from("b", 0)).await],
        ["", "not-found"]
    );
    assert_eq!([append("a").await, append("b").await], ["ok:1", "ok:0"]);
}

#[tokio::test]
async fn retention_removes_only_unneeded_hidden_events() {
    let (store, caller) = one_node(&["storage.retention_interval_ms=1000"]).await;
    let (node, client) = (&store.nodes[0], store.connect());
    let rules = node.data.with_extension("yaml");
    std::fs::write(&rules, "rules: [{pattern: audit-*}]").unwrap();
    reckon(node, &["retention", "set", "--file", rules.to_str().unwrap()]);
    reckon(node, &["subscription", "create", "late", "--stream", "held"]);
    // The pass visits the streams in this order.
    let streams = ["audit-1", "held", "plain", "short"];
    for stream in streams {
        caller.append(stream, ANY, events(3)).await;
        caller
            .set_metadata(stream, if stream == "plain" { "{}" } else { r#"{"$maxCount": 1}"# })
            .await;
    }
    let first_version = async |stream: &str| {
        let request = v1::GetStreamRequest { stream_id: stream.to_owned(), consistency: None };
        client.get_stream(request).await.unwrap().first_version
    };
    eventually("the pass has run", || async { (first_version("short").await == 2).then_some(()) })
        .await;
    assert_eq!(futures::future::join_all(streams.map(first_version)).await, [0, 0, 0, 2]);
}
