//! Runs a scenario with each real client of KurrentDB on three nodes: in plain text, and with TLS, a password and a narrow
//! grant. A scenario gets its connection string, and prints a line when the leader is to be killed.

use std::path::Path;

use reckon_security::files;
use reckon_testkit::{Store, copy_folder};
use tempfile::TempDir;
use tokio::process::Command;

use super::{ENABLED, secure_store};
use crate::clients::program;

#[tokio::test]
async fn python_client_survives_a_killed_leader() {
    check_client("python").await;
}

#[tokio::test]
async fn node_client_survives_a_killed_leader() {
    check_client("node").await;
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn go_client_survives_a_killed_leader() {
    check_client("go").await;
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn rust_client_survives_a_killed_leader() {
    check_client("rust").await;
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn java_client_survives_a_killed_leader() {
    check_client("java").await;
}

async fn check_client(language: &str) {
    let folder = TempDir::with_prefix("reckon-").unwrap();
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/kurrentdb/clients");
    copy_folder(&sources.join(language), folder.path());
    let mut install = Command::new("sh");
    if !program::install(language, install.args(["-e", "install.sh"]).current_dir(&folder)).await {
        return;
    }

    let mut store = Store::lived(3, &[ENABLED]).await;
    let leader = store.at_newest_level().await;
    let all = program::addresses(&store, leader);
    run(folder.path(), &format!("kurrentdb://{all}?tls=false"), || store.nodes[leader].kill())
        .await;
    drop(store);

    let (mut store, leader, password) = secure_store(3).await;
    std::fs::write(folder.path().join("ca.crt"), &store.files[files::AUTHORITIES]).unwrap();
    let follower = store.node((leader + 1) % 3).client;
    let url =
        format!("kurrentdb+discover://checkout:{password}@localhost:{follower}?tlsCaFile=ca.crt");
    run(folder.path(), &url, || store.processes.nodes[leader].kill()).await;
}

async fn run(folder: &Path, url: &str, kill_leader: impl FnOnce()) {
    let mut command = Command::new("sh");
    command.args(["run.sh", url]).current_dir(folder);
    program::run_with_killed_leader(&mut command, kill_leader).await;
}
