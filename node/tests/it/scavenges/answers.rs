//! Answers say that they lack removed events, and only then.

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::Followed;
use reckon_api::v1;
use reckon_testkit::{one_node, reckon, reckon_fails};

use super::{below, scavenge};
use crate::client_calls::{append, event, selects};
use crate::command_table::check_commands;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_report_a_removed_beginning() {
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    for stream in ["cut", "cut", "cut", "cut", "whole", "gone", "reused"] {
        reckon(node, &["append", stream, "--type", "T", "--data", "{}"]);
    }
    reckon(node, &["snapshot", "save", "cut", "--version", "1", "--data", "{}"]);
    scavenge(&client, below("cut", 2)).await;
    reckon(node, &["stream", "delete", "gone"]);
    reckon(node, &["stream", "delete", "reused"]);
    append(&client, &["reused"]).await;
    let cut = "error: `cut` begins at version 2";
    let any = "error: lacks removed events";
    check_commands(
        node,
        &[
            ("read cut", cut),
            ("read cut --from 1", cut),
            ("read cut --from 2", ""),
            ("read cut --since -1h", cut),
            ("read cut --since now", ""),
            ("read cut --until -1h", ""),
            ("read cut --until now", cut),
            ("read cut --backward --limit 2", ""),
            ("read cut --backward --limit 3", cut),
            ("read reused", ""),
            ("read reused --until now", ""),
            ("read reused --from 0", "error: deleted with the stream"),
            ("aggregate reused", ""),
            ("subscription create anew --stream reused", ""),
            ("read whole", ""),
            ("follow --stream cut --until-caught-up", cut),
            ("follow --stream cut --from 2 --until-caught-up", ""),
            ("follow --stream cut --from 4 --until-caught-up", ""),
            ("follow --stream cut --from 6 --until-caught-up", "error: 2 versions after the end"),
            ("follow --stream gone --until-caught-up", ""),
            ("follow --stream gone --from 0 --until-caught-up", "error: deleted with the stream"),
            ("follow --stream gone --from 1 --until-caught-up", ""),
            ("follow --prefix gone --from 5 --until-caught-up", any),
            ("follow --prefix gone --from 5 --type Other --until-caught-up", ""),
            ("follow --prefix gone --from 6 --until-caught-up", ""),
            ("follow --prefix gone --from 0 --until-caught-up", ""),
            ("follow --from 7 --until-caught-up", ""),
            ("follow --until-caught-up", any),
            ("follow --prefix whole --until-caught-up", ""),
            ("follow --from 1000 --until-caught-up", "error: after the end of the store"),
            ("subscription create one --stream cut", "error: below version 2 are removed"),
            (
                "subscription create one --stream cut --accept-incomplete",
                "`cut` begins at version 2",
            ),
            ("subscription create one --stream cut", ""),
            ("subscription reset one --to-version 2", ""),
            ("subscription reset one --to beginning", "error: below version 2 are removed"),
            ("subscription create all --all --from end", ""),
            ("subscription reset all --to beginning", "error: selected events are removed"),
            ("subscription reset all --to beginning --accept-incomplete", "lacks removed events"),
            ("subscription reset all --to 1000", "error: after the end of the store"),
            ("append held --type T --data 1", ""),
            ("subscription create holder --stream held", ""),
            ("stream truncate held --before 1", ""),
            ("subscription reset holder --to beginning", ""),
            ("stream delete held --ignore-subscriptions", ""),
            ("version-at cut -1h", ""),
            ("version-at cut now", ""),
            ("version-at whole -1h", ""),
            ("aggregate cut", "error: `from_snapshot`"),
            ("aggregate cut --sum n", "error: below version 2 are removed"),
            ("aggregate cut --statistics --to 0", "error: below version 2 are removed"),
            ("aggregate cut --from 2", ""),
            ("aggregate cut --from-snapshot", ""),
            ("aggregate --prefix cu --sum n", "error: selected events are removed"),
            ("read-all", any),
            ("read-all --prefix cu --from 1", any),
            ("read-all --prefix cu --from 2", ""),
            ("read-all --backward --limit 1 --prefix cu", ""),
            ("read-all --since now", ""),
            ("count", any),
            ("count --prefix whole", ""),
            ("count --prefix gone", ""),
            ("any --type T", "lacks removed events"),
            ("any --type Other", ""),
            ("count --prefix reused", ""),
            ("cause correlated process", ""),
            ("cause graph --correlation process", ""),
            ("export - --accept-incomplete", "the beginning of streams was removed"),
            ("export - --prefix whole", ""),
        ],
    );
    assert_eq!(reckon(node, &["version-at", "cut", "-1h"]), "none yet\n");
    reckon(node, &["stream", "truncate", "whole", "--before", "1"]);
    check_commands(node, &[("version-at whole now", "error: `whole` begins at version 1")]);
    assert_eq!(reckon(node, &["version-at", "whole", "now", "--accept-incomplete"]), "unknown\n");
    let error = reckon_fails(node, &["snapshot", "load", "cut", "--version", "0"]);
    assert!(error.contains("below version 2 are removed"), "{error}");
    assert!(reckon_fails(node, &["snapshot", "load", "reused"]).contains("from its beginning"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_report_what_they_did_not_find() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let park = format!(
        "consume s -e 127.0.0.1:{} --until-caught-up --park-on 1 --exec false",
        node.client
    );
    check_commands(
        node,
        &[
            (r#"append o --type T --data {"n":1}"#, ""),
            (r#"append o --type T --data {"n":2}"#, ""),
            ("aggregate o --sum n", ""),
            ("aggregate o --sum m", "has the field `m`"),
            ("export - --prefix $link:", "only system streams"),
            ("scavenge --pattern x* --keep 5", "matches no stream"),
            ("scavenge --pattern o* --keep 5", ""),
            ("snapshot list x", "has no snapshot"),
            ("schema unregister X", "has no schema"),
            ("schema upcast X --data {}", "has no schema"),
            (r#"schema register T --version 2 --upcast 1={"data":{"m":event.data.m}}"#, ""),
            ("read o --upcast --accept-unconverted", "2 events did not reach"),
            ("stream truncate o --before 1", ""),
            (
                "link create l --stream o --backfill --filter event.data.n>0",
                "error: EVENTS_MISSING",
            ),
            ("link create l --pattern o* --backfill", "error: set accept_incomplete"),
            ("link create unrelated --pattern p* --backfill", ""),
            ("link delete unrelated", ""),
            (
                "link create whole --stream o --backfill --start --accept-incomplete",
                "begins at version 1",
            ),
            ("link wait whole", "begins at version 1"),
            ("link delete whole", ""),
            ("link create l --pattern o* --start", ""),
            (r#"append o --type U --data {"n":3}"#, ""),
            ("link wait l", ""),
            ("link stop l", ""),
            (r#"append o --type U --data {"n":4}"#, ""),
            ("stream truncate o --before 4", ""),
            ("link info l", ""),
            ("stream truncate o --before 4 --ignore-subscriptions", ""),
            ("link info l", "the link may lack events"),
            ("link start l", "the link may lack events"),
            ("link delete l", ""),
            ("link create l --stream o", "error: LINK_STREAM_EXISTS"),
            ("link create m --stream o*", "is not a pattern"),
            ("append p --type U", ""),
            ("append p --type U", ""),
            ("subscription create s --stream p", ""),
            (&park, "is parked"),
            ("stream truncate p --before 1 --ignore-subscriptions", ""),
            ("subscription replay s --all", "1 parked events were removed"),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_that_overtakes_a_read_is_reported() {
    // More than the node and the connection keep for a client that does not read.
    const EVENTS: u64 = 24;
    let (store, client) = one_node(&[]).await;
    for _ in 0..EVENTS {
        crate::data::append(&client, "long", vec![event("Large", &"1".repeat(900_000))]).await;
    }
    append(&client, &["other", "other"]).await;
    for (stream, before, is_overtaken) in [("other", 1, false), ("long", EVENTS - 1, true)] {
        // A client that does not read delays the other calls of its connection.
        let connect = || store.nodes[0].connect();
        let kind = Some(v1::filter_term::Kind::StreamPrefix("long".to_owned()));
        let filter = Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] });
        let mut reading = connect()
            .read_all(v1::ReadAllRequest { filter: filter.clone(), ..Default::default() })
            .await
            .unwrap();
        let selector = selects(v1::selector::Kind::Stream("long".to_owned()));
        let mut followers = [(selector, None), (None, filter)].map(|(selector, filter)| {
            connect().follow(v1::FollowRequest { selector, filter, ..Default::default() })
        });
        for following in &mut followers {
            following.next().await.unwrap().unwrap();
        }
        reckon(&store.nodes[0], &["stream", "truncate", stream, "--before", &before.to_string()]);
        let events: Vec<_> = (&mut reading).try_collect().await.unwrap();
        assert_eq!(
            (reading.is_overtaken(), (events.len() as u64) < EVENTS),
            (is_overtaken, is_overtaken)
        );
        for following in &mut followers {
            while let Followed::Events(_) = following.next().await.unwrap().unwrap() {}
            assert_eq!(following.take_overtaken(), is_overtaken, "{stream}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_during_a_broken_connection_is_reported() {
    let (mut store, client) = one_node(&[]).await;
    for _ in 0..24 {
        crate::data::append(&client, "long", vec![event("Large", &"1".repeat(900_000))]).await;
    }
    let mut reading =
        store.nodes[0].connect().read_all(v1::ReadAllRequest::default()).await.unwrap();
    let mut followers =
        [selects(v1::selector::Kind::Stream("long".to_owned())), None].map(|selector| {
            store.nodes[0].connect().follow(v1::FollowRequest { selector, ..Default::default() })
        });
    for following in &mut followers {
        following.next().await.unwrap().unwrap();
    }
    store.nodes[0].kill();
    store.nodes[0].start();
    reckon(&store.nodes[0], &["stream", "delete", "long", "--timeout", "1m"]);
    while reading.try_next().await.unwrap().is_some() {}
    assert!(reading.is_overtaken());
    for following in &mut followers {
        while let Followed::Events(_) = following.next().await.unwrap().unwrap() {}
        assert!(following.take_overtaken());
    }
    let empty = reckon_fails(&store.nodes[0], &["aggregate", "--prefix", "a", "--initial", ""]);
    assert!(empty.contains("--initial is empty"), "{empty}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_without_a_stream_are_named() {
    let (store, client) = one_node(&[]).await;
    append(&client, &["s1", "s64"]).await;
    let mut patterns: Vec<_> = (0..100).map(|index| format!("s{index}")).collect();
    let rules: Vec<_> =
        patterns.iter().map(|it| serde_json::json!({"pattern": it, "max_events": 9})).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, serde_json::json!({"rules": rules}).to_string()).unwrap();
    let path = file.path().to_str().unwrap();
    let printed =
        reckon(&store.nodes[0], &["retention", "set", "--file", path, "--output", "json"]);
    patterns.retain(|it| it != "s1" && it != "s64");
    let answer: serde_json::Value = serde_json::from_str(&printed).unwrap();
    assert_eq!(answer["unmatched_patterns"], serde_json::json!(patterns));
}
