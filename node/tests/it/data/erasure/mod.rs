//! Encrypted streams, the erasure of their keys, and master keys.

mod backups;
mod calls;
mod copies;
mod marker;
mod master_keys;
mod parked;
mod scavenges;
mod snapshots;
mod stored_texts;
mod uncovered;
mod versions;

use std::fs;
use std::path::{Path, PathBuf};

use reckon_api::client::Client;
use reckon_api::v1::keys_client::KeysClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store};
use tonic::Status;

use super::append;
use crate::client_calls::{event, read_stream};

/// Without repetitions, so that compression would leave it unchanged.
const SECRET: &str = "\"qZ7wXk3Jv9RmT2bY\"";

fn master_folder(node: &NodeProcess) -> PathBuf {
    node.data.with_extension("master-keys")
}

/// Writes the file `key-<number>`. The same number gives the same key.
fn add_master_key(node: &NodeProcess, number: u8) {
    let folder = master_folder(node);
    fs::write(folder.join(".new"), format!("{number:064}\n")).expect("a file");
    fs::rename(folder.join(".new"), folder.join(format!("key-{number}"))).expect("a new name");
}

/// Prepares nodes, each with its own folder that has the master key with this number.
fn prepare(size: usize, expect: usize, master_key: u8, settings: &[&str]) -> Store {
    let mut store = Store::prepare(size, expect, settings);
    for node in &mut store.nodes {
        let folder = master_folder(node);
        fs::create_dir_all(&folder).expect("a folder");
        node.set(&format!("encryption.master_keys_dir={}", folder.display()));
        add_master_key(node, master_key);
    }
    store
}

fn prefix_rule(prefix: &str, key: &str) -> v1::EncryptRequest {
    let streams = Some(v1::encryption_rule::Streams::Prefix(prefix.to_owned()));
    v1::EncryptRequest { rule: Some(v1::EncryptionRule { streams, key: key.to_owned() }) }
}

/// Gives `user-1` and `user-2` their own keys, and one event each.
async fn add_users(client: &Client) {
    client.encrypt(prefix_rule("user-", "")).await.expect("a rule");
    for stream in ["user-1", "user-2"] {
        append(client, stream, vec![event("Registered", SECRET)]).await;
    }
}

async fn start_with_users(size: usize, settings: &[&str]) -> (Store, Client) {
    let mut store = prepare(size, size, 1, settings);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    store.at_newest_level().await;
    let client = store.connect();
    add_users(&client).await;
    (store, client)
}

async fn assert_only_first_user_erased(client: &Client) {
    for (stream, erased, data) in [("user-1", true, ""), ("user-2", false, SECRET)] {
        let event = read_stream(client, stream).await.remove(0);
        assert_eq!((event.erased, &event.data[..]), (erased, data.as_bytes()), "{stream}");
        assert_eq!(event.event_type, "Registered");
    }
}

async fn key_status(node: &NodeProcess) -> Option<v1::KeyStatusResponse> {
    let answer = KeysClient::new(node.channel()).status(v1::KeyStatusRequest {}).await;
    answer.ok().map(tonic::Response::into_inner)
}

fn refusal<T>(answer: Result<T, Status>) -> Option<Reason> {
    Reason::of(&answer.err()?)
}

/// All files below a folder.
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths =
        fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

fn any_file_contains(folder: &Path, bytes: &[u8]) -> bool {
    let mut contents = files_in(folder).into_iter().map(|path| fs::read(path).expect("a file"));
    contents.any(|content| memchr::memmem::find(&content, bytes).is_some())
}

/// Erases a key that leaves data uncovered, first with the default. Returns that data.
async fn erase_uncovered(client: &Client, key: &str) -> Vec<v1::UncoveredData> {
    let refusal = client.erase_key(key).await.expect_err("data is not covered");
    assert_eq!(refusal.reason(), Some(Reason::DataUncovered), "{refusal}");
    let target = Some(v1::erase_request::Target::Key(key.to_owned()));
    let answer = client.erase(v1::EraseRequest { target, accept_uncovered: true }).await;
    let answer = answer.expect("an erasure");
    assert!(!answer.changed, "the refused call has erased the key");
    answer.uncovered
}
