//! One voter of three has a wrong data folder, and another one has missed the last event.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage as _};
use reckon_api::v1::{self, FolderState};
use reckon_log::LogStore;
use reckon_log::files::Directory;
use reckon_log::types::{Entry, Payload, Vote};
use reckon_testkit::{
    NodeProcess, Store, append, command_line, copy_folder, envelope, eventually, read_all,
};
use serde_json::Value;
use tempfile::TempDir;
use uuid::Uuid;

use crate::damaged_folder::assert_start_is_refused;
use crate::older_copies::{append_event, roll_back};

const LAST_STREAM: &str = "acknowledged-last";
const LOG_FILE: &str = "log/0000000001";
/// The leader. Usually it is the founder, whose log begins with a membership of itself alone.
const WRONG: usize = 0;
const INTACT: usize = 1;
const LAGGING: usize = 2;

/// A store whose second event only two voters have, and a folder of the wrong one without that event. Only the intact
/// voter still runs.
async fn store_without_quorum(settings: &[&str]) -> (Store, TempDir) {
    let mut store = Store::start_with(3, settings);
    let leader = store.at_newest_level().await;
    store.nodes.swap(WRONG, leader);
    append_event(&store.nodes[WRONG]).await;
    let older = TempDir::new().unwrap();
    store.nodes[WRONG].pause();
    copy_folder(&store.nodes[WRONG].data, older.path());
    store.nodes[WRONG].resume();
    wait_for_events(&store, 1).await;
    store.nodes[LAGGING].kill();
    let intact = &store.nodes[INTACT];
    let request = append(LAST_STREAM, &Uuid::now_v7().to_string(), "{}");
    eventually("two voters acknowledge", || async {
        intact.streams().append(request.clone()).await.ok()
    })
    .await;
    eventually("the event is applied", || async { read_all(intact).await.ok() }).await;
    store.nodes[WRONG].kill();
    (store, older)
}

async fn wait_for_events(store: &Store, count: usize) {
    for node in &store.nodes {
        let events = eventually("the member serves", || async { read_all(node).await.ok() }).await;
        assert_eq!(events.len(), count, "{}", node.name);
    }
}

async fn wait_for_abstention(node: &NodeProcess, words: &str) -> v1::StatusResponse {
    let has_words = |status: &v1::StatusResponse| {
        status.stall.as_ref().is_some_and(|it| it.message.contains(words))
    };
    eventually(words, || async { node.status().await.ok().filter(has_words) }).await
}

/// The folders that a harm can use.
struct Folders {
    own: PathBuf,
    older: TempDir,
}

async fn assert_repaired(expected: FolderState, harm: fn(&Folders)) {
    let (mut store, older) = store_without_quorum(&[]).await;
    store.nodes[INTACT].kill();
    harm(&Folders { own: store.nodes[WRONG].data.clone(), older });
    store.nodes[LAGGING].start();
    // The second start finds a valid log.
    for _ in 0..2 {
        store.nodes[WRONG].start();
        let status = wait_for_abstention(&store.nodes[WRONG], "until all members answer").await;
        assert_eq!(status.folder_state(), expected);
        assert!(!status.ready);
        let request = v1::VoteRequest {
            envelope: Some(envelope(9, &status)),
            vote: Some(v1::Vote { term: 99, node_id: 9, committed: false }),
            last_log_id: Some(v1::LogId { term: 98, index: 999 }),
            ..Default::default()
        };
        let refusal = store.nodes[WRONG].peers().vote(request).await.unwrap_err();
        assert!(refusal.message().contains("abstains"), "{refusal}");
        store.nodes[WRONG].kill();
    }
    store.nodes[WRONG].start();
    store.nodes[INTACT].start();
    wait_for_events(&store, 2).await;

    store.nodes[INTACT].kill();
    let events = eventually("the repaired member completes a quorum", || async {
        read_all(&store.nodes[LAGGING]).await.ok()
    });
    assert_eq!(events.await.len(), 2);
}

fn overwrite_last_event(folder: &Path, bytes: &[u8]) {
    let path = folder.join(LOG_FILE);
    let offset = memchr::memmem::find(&fs::read(&path).unwrap(), LAST_STREAM.as_bytes()).unwrap();
    fs::File::options().write(true).open(path).unwrap().write_all_at(bytes, offset as u64).unwrap();
}

fn replace_folder(folder: &Path, by: &Path) {
    fs::remove_dir_all(folder).unwrap();
    copy_folder(by, folder);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_byte_in_last_entry_is_repaired() {
    assert_repaired(FolderState::Damaged, |it| overwrite_last_event(&it.own, b"A")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_log_file_is_repaired() {
    assert_repaired(FolderState::Damaged, |it| {
        fs::copy(it.older.path().join(LOG_FILE), it.own.join(LOG_FILE)).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_log_is_replaced() {
    assert_repaired(FolderState::Damaged, |it| fs::remove_dir_all(it.own.join("log")).unwrap())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catalogue_of_another_member_is_refused() {
    let (mut store, _older) = store_without_quorum(&[]).await;
    let catalogue = |node: usize| store.nodes[node].data.join("store.redb");
    fs::copy(catalogue(LAGGING), catalogue(WRONG)).unwrap();
    assert_start_is_refused(&mut store.nodes[WRONG], &["another volume"]).await;
    let refusal = reckon_setup::repair::repair_log(&store.nodes[WRONG].data).unwrap_err();
    assert!(refusal.to_string().contains("Nothing was changed"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pod_gives_up_volume_only_while_others_serve() {
    let (mut store, _older) = store_without_quorum(&[]).await;
    let catalogue = |node: usize| store.nodes[node].data.join("store.redb");
    fs::copy(catalogue(LAGGING), catalogue(WRONG)).unwrap();
    for setting in ["formation.mode=operator", "node.pod_uid=pod"] {
        store.nodes[WRONG].set(setting);
    }
    assert_start_is_refused(&mut store.nodes[WRONG], &["another volume", "put back"]).await;

    store.nodes[LAGGING].start();
    eventually("the others serve", || async { read_all(&store.nodes[LAGGING]).await.ok() }).await;
    let wrong = &mut store.nodes[WRONG];
    assert_start_is_refused(wrong, &["set aside as damaged-volume-"]).await;
    wrong.start();
    let status = eventually("the node answers", || async { wrong.status().await.ok() }).await;
    assert_eq!(status.node_id, 0);
    let aside = fs::read_dir(wrong.data.join("aside")).unwrap().next().unwrap().unwrap();
    assert!(aside.path().join(LOG_FILE).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_copy_catches_up_before_it_votes() {
    assert_repaired(FolderState::Copied, |it| replace_folder(&it.own, it.older.path())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_with_a_later_vote_catches_up() {
    let mut store = Store::start_with(3, &[]);
    let follower = (store.at_newest_level().await + 1) % 3;
    let node = &mut store.nodes[follower];
    append_event(node).await;
    let status = node.status().await.unwrap();
    node.kill();
    let copy = TempDir::new().unwrap();
    copy_folder(&node.data, copy.path());
    let disk = Arc::new(Directory::open(&copy.path().join("log")).unwrap());
    let mut log = LogStore::open(disk, reckon_log::Options::default()).unwrap();
    log.save_vote(&Vote::new(status.term + 5, status.node_id)).await.unwrap();
    drop(log);
    replace_folder(&node.data, copy.path());
    node.start();
    wait_for_events(&store, 1).await;
}

/// A crash right after a repair leaves such a folder.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_log_of_later_term_is_aligned() {
    let mut store = Store::start_with(1, &[]);
    store.at_newest_level().await;
    let (node, older) = (&mut store.nodes[0], TempDir::new().unwrap());
    node.pause();
    copy_folder(&node.data.join("log"), older.path());
    node.resume();
    for _ in 0..3 {
        append_event(node).await;
    }
    node.write_checkpoint().await;
    let status = node.status().await.unwrap();
    node.kill();

    let disk = Arc::new(Directory::open(older.path()).unwrap());
    let mut log = LogStore::open(disk, reckon_log::Options::default()).unwrap();
    let (term, index) = (status.term + 1, log.last_log_id().unwrap().index + 1);
    let entry = Entry { log_id: reckon_log::entry::log_id(term, index), payload: Payload::Blank };
    log.append([entry], IOFlushed::noop()).await.unwrap();
    log.save_vote(&Vote::new(term, status.node_id)).await.unwrap();
    drop(log);
    replace_folder(&node.data.join("log"), older.path());
    node.start();
    wait_for_events(&store, 3).await;
    append_event(&store.nodes[0]).await;
    wait_for_events(&store, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_of_all_folders_continue_with_newest() {
    let (mut store, older) = store_without_quorum(&[]).await;
    store.nodes[INTACT].kill();
    replace_folder(&store.nodes[WRONG].data, older.path());
    for node in &mut store.nodes {
        let copy = TempDir::new().unwrap();
        copy_folder(&node.data, copy.path());
        replace_folder(&node.data, copy.path());
        node.start();
    }
    wait_for_events(&store, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_majority_waits_for_a_person() {
    let (mut store, _older) = store_without_quorum(&[]).await;
    store.nodes[INTACT].kill();
    for node in [WRONG, INTACT] {
        overwrite_last_event(&store.nodes[node].data, b"A");
    }
    store.nodes.iter_mut().for_each(NodeProcess::start);
    wait_for_abstention(&store.nodes[WRONG], "a majority of the voters has damaged logs").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_history_is_kept_reported_and_exported() {
    let (mut store, older) = store_without_quorum(&["log.retain_bytes=0"]).await;
    let events = store.nodes[INTACT].status().await.unwrap().events;
    store.nodes[INTACT].terminate();
    roll_back(&store.nodes[WRONG], &older);
    store.nodes[WRONG].start();
    store.nodes[LAGGING].start();
    let client = store.nodes[LAGGING].connect();
    for _ in 0..4 {
        let request = append("s", &Uuid::now_v7().to_string(), "{}");
        eventually("the other history grows", || async {
            client.append(request.clone()).await.ok()
        })
        .await;
        store.nodes[LAGGING].write_checkpoint().await;
    }

    let intact = &mut store.nodes[INTACT];
    intact.start();
    assert!(!intact.wait_for_exit().await);
    intact.start();
    let status = eventually("the member answers", || async { intact.status().await.ok() }).await;
    assert!(status.fence.unwrap().nonce.starts_with("contradiction"));
    assert_eq!(status.events, events);

    let common = read_all(&store.nodes[LAGGING]).await.unwrap().remove(0).stream_id;
    client.delete(v1::DeleteRequest { stream_id: common, expectation: None }).await.unwrap();
    let endpoints = [INTACT, LAGGING].map(|node| store.nodes[node].endpoint()).join(",");
    let run = |words: &[&str]| {
        let mut command = Command::new(command_line());
        let ended = command
            .current_dir(older.path())
            .args(words)
            .args(["-e", &endpoints, "-o", "json"])
            .output()
            .unwrap();
        serde_json::from_slice::<Value>(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"))
    };
    assert!(run(&["check"]).to_string().contains("reckon aside export"));
    let counts = |file| {
        let report = run(&["aside", "export", file]);
        ["exported", "stored_again", "removed"].map(|name| report[name].clone())
    };
    assert_eq!(counts("lost"), [1, 0, 1]);
    assert_eq!(run(&["aside", "export", "all", "--include-removed"])["exported"], 2);
    for (node, words) in [(INTACT, "only fenced members"), (LAGGING, "no fenced member")] {
        assert_export_is_refused(&store.nodes[node].endpoint(), words);
    }
    let other = Store::start_with(1, &[]);
    other.at_newest_level().await;
    let mixed = [&store.nodes[INTACT], &other.nodes[0]].map(NodeProcess::endpoint).join(",");
    assert_export_is_refused(&mixed, "belongs to another store");
    run(&["import", "lost"]);
    assert_eq!(
        read_all(&store.nodes[LAGGING]).await.unwrap().pop().unwrap().stream_id,
        LAST_STREAM
    );
    assert_eq!(counts("rest"), [0, 1, 1]);
}

fn assert_export_is_refused(endpoints: &str, words: &str) {
    let ended = Command::new(command_line())
        .args(["aside", "export", "-", "-e", endpoints])
        .output()
        .unwrap();
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(String::from_utf8_lossy(&ended.stderr).contains(words), "{ended:?}");
}
