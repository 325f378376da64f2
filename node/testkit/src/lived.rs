//! Gives a store a past of thousands of removals. None of its events stays readable.

use std::fs;
use std::path::Path;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::client::Client;
use reckon_api::v1;
use reckon_api::v1::cluster_client::ClusterClient;

use crate::{Store, eventually};

/// The setting that [`add_past`] needs, besides a master key.
pub const QUICK_RECLAIM: &str = "storage.reclaim_after_ms=1000";

/// The kinds of streams, and their numbers in each half of the past. Each kind is also the type of its events.
const STREAMS: [(&str, usize); 4] =
    [("deleted", 600), ("truncated", 100), ("scavenged", 600), ("erased", 5)];
const STREAMS_PER_APPEND: usize = 50;
const CALLS_AT_ONCE: usize = 64;

impl Store {
    /// Like [`Self::start_with`], with a master key that all such stores share.
    pub fn start_with_master_key(size: usize, settings: &[&str]) -> Self {
        let mut store = Self::prepare(size, size, settings);
        for node in &mut store.nodes {
            let folder = node.data.with_extension("master-keys");
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("key"), "1".repeat(64)).unwrap();
            node.set(&format!("encryption.master_keys_dir={}", folder.display()));
            node.start();
        }
        store
    }

    /// Starts nodes with additional settings, and calls [`add_past`].
    pub async fn lived(size: usize, settings: &[&str]) -> Self {
        let store = Self::start_with_master_key(size, &[settings, &[QUICK_RECLAIM]].concat());
        let leader = &store.nodes[store.at_newest_level().await];
        add_past(&store.connect(), &leader.endpoint(), &leader.data).await;
        store
    }
}

/// Creates and removes streams such as `past-truncated-reclaimed-7` and `past-deleted-hidden-7`, whose events have
/// their name as tag and correlation id. `endpoint` and `data` belong to the node whose reclaim is awaited.
pub async fn add_past(client: &Client, endpoint: &str, data: &Path) {
    let streams = Some(v1::encryption_rule::Streams::Prefix("past-erased-".to_owned()));
    let rule = Some(v1::EncryptionRule { streams, ..Default::default() });
    client.encrypt(v1::EncryptRequest { rule }).await.unwrap();
    add_removals(client, "reclaimed").await;
    let mut cluster = ClusterClient::connect(format!("http://{endpoint}")).await.unwrap();
    cluster.checkpoint(v1::CheckpointRequest { wait: true }).await.unwrap();
    eventually("removed events are reclaimed", || async {
        let mut files = fs::read_dir(data.join("runs")).unwrap().flatten();
        files.find(|file| file.file_name().to_string_lossy().starts_with("traces-")).map(drop)
    })
    .await;
    add_removals(client, "hidden").await;
}

async fn add_removals(client: &Client, half: &str) {
    for (kind, count) in STREAMS {
        let names: Vec<_> =
            (0..count).map(|number| format!("past-{kind}-{half}-{number}")).collect();
        for names in names.chunks(STREAMS_PER_APPEND) {
            let appends = names.iter().map(|name| one_event(kind, name)).collect();
            client
                .append(v1::AppendRequest { appends, condition: None, history: None })
                .await
                .unwrap();
        }
        if kind == "scavenged" {
            let request = v1::ScavengeRequest {
                streams: Some(v1::scavenge_request::Streams::Pattern(format!(
                    "past-{kind}-{half}-*"
                ))),
                before_version: Some(1),
                require_snapshot: Some(false),
                ..Default::default()
            };
            assert_eq!(
                client.scavenge(request).try_collect::<Vec<_>>().await.unwrap().len(),
                count
            );
        } else {
            stream::iter(names)
                .for_each_concurrent(CALLS_AT_ONCE, |name| remove(client, kind, name))
                .await;
        }
    }
}

async fn remove(client: &Client, kind: &str, stream_id: String) {
    if kind == "erased" {
        client.erase_stream(&stream_id).await.unwrap();
    }
    if kind == "truncated" {
        let request = v1::TruncateRequest { stream_id, before_version: 1, ..Default::default() };
        client.truncate(request).await.unwrap();
    } else {
        client.delete(v1::DeleteRequest { stream_id, ..Default::default() }).await.unwrap();
    }
}

fn one_event(kind: &str, name: &str) -> v1::StreamAppend {
    let event = v1::NewEvent {
        event_type: kind.to_owned(),
        tags: vec![name.to_owned()],
        correlation_id: Some(name.to_owned()),
        data: "{}".into(),
        ..Default::default()
    };
    v1::StreamAppend { stream_id: name.to_owned(), expectation: None, events: vec![event] }
}
