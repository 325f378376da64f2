//! A node refuses a data folder with damage that no crash explains, and names the remedy.

use std::fs;
use std::process::Command;

use reckon_testkit::{NodeProcess, append, one_node, read_all, reckon, sorted_entries};
use uuid::Uuid;

pub async fn assert_start_is_refused(node: &mut NodeProcess, parts: &[&str]) {
    node.start();
    assert!(!node.wait_for_exit().await);
    let log = fs::read_to_string(node.data.with_extension("log")).unwrap();
    assert!(parts.iter().all(|part| log.contains(part)), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_log_is_refused_until_repair() {
    let (mut store, client) = one_node(&[]).await;
    let node = &mut store.nodes[0];
    for stream in ["sealed", "logged", "cut-off"] {
        client.append(append(stream, &Uuid::now_v7().to_string(), "{}")).await.unwrap();
        if stream == "sealed" {
            node.write_checkpoint().await;
        }
    }
    node.kill();
    let file = &sorted_entries(&node.data.join("log"))[0];
    let bytes = fs::read(file).unwrap();
    fs::write(file, &bytes[..memchr::memmem::find(&bytes, b"cut-off").unwrap()]).unwrap();
    assert_start_is_refused(node, &["cut short", "reckon-node repair --data-dir"]).await;

    let repair = Command::new(&node.program)
        .args(["repair", "--data-dir"])
        .arg(&node.data)
        .output()
        .unwrap();
    assert!(repair.status.success(), "{repair:?}");
    node.start();
    let plan = reckon(node, &["recover"]);
    reckon(node, &["recover", "--approve", plan.split_whitespace().last().unwrap()]);
    store.ready().await;
    assert_eq!(read_all(&store.nodes[0]).await.unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_without_catalogue_is_refused() {
    let (mut store, _client) = one_node(&[]).await;
    let node = &mut store.nodes[0];
    node.kill();
    fs::remove_file(node.data.join("store.redb")).unwrap();
    assert_start_is_refused(node, &["reckon members replace node-0", "reckon restore"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_catalogue_is_refused_and_removes_nothing() {
    let (mut store, client) = one_node(&["log.retain_bytes=0"]).await;
    let catalogue = store.nodes[0].data.join("store.redb");
    let mut copies = Vec::new();
    for _ in 0..2 {
        for _ in 0..3 {
            client.append(append("s", &Uuid::now_v7().to_string(), "{}")).await.unwrap();
            store.nodes[0].write_checkpoint().await;
        }
        assert!(store.nodes[0].terminate());
        copies.push(fs::read(&catalogue).unwrap());
        if let [older, current] = &copies[..] {
            fs::write(&catalogue, older).unwrap();
            assert_start_is_refused(&mut store.nodes[0], &["store.redb is older"]).await;
            fs::write(&catalogue, current).unwrap();
        }
        store.nodes[0].start();
        store.ready().await;
    }
    assert_eq!(read_all(&store.nodes[0]).await.unwrap().len(), 6);
}
