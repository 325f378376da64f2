//! Calls that need feature level 5 or 6.

use std::fs;

use futures::TryStreamExt as _;
use reckon_api::v1::scavenge_client::ScavengeClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, read_all, reckon, reckon_fails};
use tempfile::TempDir;

use crate::client_calls::{self, read_stream};

/// At the newest level, these succeed in this order.
const COMMANDS: &[&str] = &[
    "scavenge a --before 1 --without-snapshot --archive",
    "archive restore a --into restored",
    "archive delete a --all",
    "schema register Tested --version 1 --rule has(event.data.n)",
    "schema enforce Tested reject",
    "read a --upcast --accept-incomplete",
    "read-all --upcast --accept-incomplete",
    "follow --until-caught-up --upcast --accept-incomplete",
    "consume watcher --limit 1 --upcast",
    "aggregate a --sum n --upcast --accept-incomplete",
    "schema unregister Tested",
    "link create copies --all",
    "link start copies",
    "link stop copies",
    "link delete copies",
    "key encrypt --prefix user-",
    "key encrypt --stream b",
    "erase --stream b --yes --accept-uncovered",
    "key renew b",
    "key remove-rule --prefix user-",
    "key forget-location file:///unused",
];

const LINE: &str =
    r#"{"event_id":"00000000-0000-0000-0000-000000000001","stream":"imported","type":"T"}"#;

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

fn archiving_retention() -> v1::SetRetentionRequest {
    let rule = v1::RetentionRule {
        pattern: "a".to_owned(),
        events_max: 100,
        archive: true,
        ..Default::default()
    };
    v1::SetRetentionRequest {
        retention: Some(v1::Retention { rules: vec![rule], ..Default::default() }),
    }
}

/// Sends the field `archive` without the check that the client library makes first.
async fn assert_archive_is_refused(node: &NodeProcess) {
    let scavenge = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId("a".to_owned())),
        before_version: Some(1),
        require_snapshot: Some(false),
        archive: true,
        ..Default::default()
    };
    let mut calls = ScavengeClient::new(node.channel());
    for status in [
        calls.run(scavenge).await.expect_err("a refusal"),
        calls.set_retention(archiving_retention()).await.expect_err("a refusal"),
    ] {
        assert_eq!(Reason::of(&status), Some(Reason::FeatureLevel), "{status}");
        // Without `archive`, these calls would need level 4.
        assert!(status.message().contains("level 5"), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_are_refused_until_the_level_rises() {
    let [keys, archives, input] = [(); 3].map(|()| TempDir::new().unwrap());
    fs::write(keys.path().join("1"), "5a".repeat(32)).unwrap();
    let file = input.path().join("events.jsonl").display().to_string();
    fs::write(&file, LINE).unwrap();
    let mut commands: Vec<_> = COMMANDS.iter().copied().map(words).collect();
    commands.push(vec!["import", file.as_str()]);

    let keys_dir = format!("encryption.master_keys_dir={}", keys.path().display());
    let archive_url = format!("archive.url=file://{}", archives.path().display());
    let mut store =
        Store::prepare(3, 3, &["updates.hold_feature_level=true", &keys_dir, &archive_url]);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    let (leader, follower) = (&store.nodes[leader], &store.nodes[(leader + 1) % 3]);
    let client = store.connect();
    client_calls::append(&client, &["a", "a", "b"]).await;
    reckon(leader, &words("subscription create watcher --stream b --from beginning"));
    let before = read_all(leader).await.unwrap();

    for node in [leader, follower] {
        for command in &commands {
            let error = reckon_fails(node, command);
            assert!(
                error.contains("FEATURE_LEVEL") && error.contains("level 5"),
                "{command:?}: {error}"
            );
        }
        assert_archive_is_refused(node).await;
        for feature in ["--links", "--schemas"] {
            let error = reckon_fails(node, &["watch", feature, "--until-caught-up"]);
            assert!(error.contains("FEATURE_LEVEL") && error.contains("level 6"), "{error}");
        }
    }

    client.raise_feature_level().await.unwrap();
    store.at_newest_level().await;
    assert_eq!(read_all(leader).await.unwrap(), before);
    assert_eq!(fs::read_dir(archives.path()).unwrap().count(), 0);
    assert_eq!(client.schemas().await.unwrap().len(), 0);
    assert_eq!(client.list_links(v1::ListLinksRequest {}).await.unwrap().links.len(), 0);
    assert_eq!(client.list_encryption_rules().try_next().await.unwrap(), None);
    assert_eq!(client.key_status(v1::KeyStatusRequest {}).await.unwrap().erased_keys, 0);
    let retention = client.retention(v1::GetRetentionRequest {}).await.unwrap().retention;
    assert_eq!(retention.unwrap_or_default().rules.len(), 0);

    for command in &commands {
        reckon(follower, command);
    }
    client.set_retention(archiving_retention()).await.unwrap();
    for stream in ["a", "restored", "imported"] {
        assert_eq!(read_stream(&client, stream).await.len(), 1, "{stream}");
    }
}
