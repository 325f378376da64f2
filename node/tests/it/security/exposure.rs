//! No store is open by accident, to callers or to the other users of its machine.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use reckon_api::v1::streams_client::StreamsClient;
use reckon_testkit::{one_node, reckon};
use tokio::process::Command;
use uuid::Uuid;

use super::store::SecureStore;

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secured_data_needs_security_to_start() {
    let mut store = SecureStore::start(1, "grants: []").await;
    let node = &mut store.processes.nodes[0];
    assert!(node.terminate());
    let mut open = Command::new(env!("CARGO_BIN_EXE_reckon-node"));
    // This port is in use, so the node ends in any case.
    let used = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    open.args(["dev", "--insecure", "--listen-http", &used.local_addr().unwrap().to_string()]);
    open.arg("--data").arg(&node.data);
    let refusal = String::from_utf8(open.output().await.unwrap().stderr).unwrap();
    assert!(refusal.contains("this store was secured"), "{refusal}");

    fs::remove_file(refusal.trim_end().rsplit(' ').next().unwrap()).unwrap();
    let later_error = String::from_utf8(open.output().await.unwrap().stderr).unwrap();
    assert!(later_error.contains("listen.http"), "{later_error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn existing_folders_are_closed() {
    let (mut store, client) = one_node(&[]).await;
    let node = &mut store.nodes[0];
    let location = tempfile::TempDir::new().unwrap();
    let cluster_id = node.status().await.unwrap().cluster_id;
    let backups = location.path().join(&cluster_id);
    let archives = location.path().join("archives").join(&cluster_id);
    node.set(&format!("archive.url=file://{}/archives", location.path().display()));
    assert!(node.terminate());
    for folder in [&node.data, &backups, &archives] {
        fs::create_dir_all(folder).unwrap();
        fs::set_permissions(folder, Permissions::from_mode(0o755)).unwrap();
    }
    node.start();
    crate::client_calls::append(&client, &["a"]).await;
    reckon(node, &["backup", "create", "--to", &format!("file://{}", location.path().display())]);
    assert_eq!([mode(&node.data), mode(&backups), mode(&archives)], [0o700; 3]);
    assert_eq!(mode(&backups.join("owner.json")) & 0o007, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs EARLIER_RECKON_NODE, the path of reckon-node of the last release"]
async fn earlier_secured_store_stays_closed() {
    let earlier = PathBuf::from(std::env::var_os("EARLIER_RECKON_NODE").expect("a path"));
    let mut store = SecureStore::prepare(3, "grants: []", &[]);
    let current = store.node(0).program.clone();
    for node in &mut store.processes.nodes {
        node.program.clone_from(&earlier);
        node.start();
    }
    for index in 0..3 {
        store.ready().await;
        let node = &mut store.processes.nodes[index];
        assert!(node.terminate());
        node.program.clone_from(&current);
        node.start();
    }
    store.ready().await;
    for (index, node) in store.processes.nodes.iter().enumerate() {
        assert_eq!(mode(&node.data), 0o700);
        assert!(node.data.join("secured").exists());
        let request = || reckon_testkit::append("a", &Uuid::now_v7().to_string(), "1");
        StreamsClient::new(store.channel(index)).append(request()).await.unwrap_err();
        StreamsClient::new(store.admin(index)).append(request()).await.unwrap();
    }
}
