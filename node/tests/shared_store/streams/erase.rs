//! `Erase`. It needs a store with a master key. `data/erasure` tests its effects on snapshots, archives and backups.

use std::fs;

use reckon_api::v1::keys_client::KeysClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{Store, eventually, read_all};
use tempfile::TempDir;

use super::calls::Calls;
use crate::messages::{events_to, expect_refusal};

pub fn erasure_of(stream_id: &str) -> v1::EraseRequest {
    v1::EraseRequest {
        target: Some(v1::erase_request::Target::StreamId(stream_id.to_owned())),
        accept_uncovered: false,
    }
}

pub async fn only_streams_with_a_rule_are_erased() {
    let keys = TempDir::new().unwrap();
    fs::write(keys.path().join("1"), "5a".repeat(32)).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let store = Store::start_with(1, &[&setting]);
    store.ready().await;
    let (node, calls) = (&store.nodes[0], Calls::from(&store.nodes[0]));
    eventually("the store accepts the rule", || async {
        let streams = Some(v1::encryption_rule::Streams::Prefix("user-".to_owned()));
        let rule = Some(v1::EncryptionRule { streams, key: String::new() });
        KeysClient::new(node.channel()).encrypt(v1::EncryptRequest { rule }).await.ok()
    })
    .await;
    for stream in ["user-1", "plain"] {
        calls.append(events_to(stream, 1)).await.unwrap();
    }

    expect_refusal(calls.erase(v1::EraseRequest::default()).await, Reason::InvalidArgument);
    expect_refusal(calls.erase(erasure_of("plain")).await, Reason::KeyNotFound);
    assert!(calls.erase(erasure_of("user-1")).await.unwrap().changed);
    let events = read_all(node).await.unwrap();
    assert_eq!(events.iter().map(|event| event.erased).collect::<Vec<_>>(), [true, false]);
}
