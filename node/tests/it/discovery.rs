//! Real processes on loopback that discover each other by multicast only.

use std::path::{Path, PathBuf};
use std::process::Command;

use reckon_api::v1::DiscoverRequest;
use reckon_testkit::{NodeProcess, Store, append, eventually, read_all};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use uuid::Uuid;

/// Prepares `size` nodes with their own multicast group and the secret in this file.
fn prepare(size: usize, secret: &Path) -> Store {
    let free = std::net::UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let port = free.local_addr().expect("a bound socket").port();
    let group = format!("discovery.multicast.group=239.255.0.1:{port}");
    Store::prepare(
        size,
        3,
        &[
            "discovery.mode=multicast",
            "discovery.static=[]",
            &group,
            "discovery.multicast.interface=127.0.0.1",
            &secret_in(secret),
        ],
    )
}

fn secret_in(file: &Path) -> String {
    format!("discovery.multicast.secret_file={}", file.display())
}

fn write_secret(folder: &TempDir, name: &str, secret: &str) -> PathBuf {
    let file = folder.path().join(name);
    std::fs::write(&file, secret).expect("a file");
    file
}

/// Creates the file `secret` with the command that `docs/install.md` shows.
fn create_documented_secret(folder: &TempDir) -> PathBuf {
    let page = include_str!("../../docs/install.md");
    let (_, section) = page.split_once("\n## Discovery\n").expect("the page has the section");
    let (_, block) = section.split_once("```sh\n").expect("the page shows a command");
    let (command, _) = block.split_once("```").expect("a block has an end");
    let status = Command::new("sh").args(["-e", "-c", command]).current_dir(folder.path()).status();
    assert!(status.expect("a shell starts").success(), "{command}");
    folder.path().join("secret")
}

/// The peers that a node has discovered.
async fn discovered_peers(node: &NodeProcess) -> Option<Vec<String>> {
    let answer = node.cluster().discover(DiscoverRequest {}).await.ok()?.into_inner();
    assert_eq!(answer.mode, "multicast");
    Some(answer.peer_addresses)
}

fn addresses(nodes: &[NodeProcess]) -> Vec<String> {
    let mut addresses: Vec<_> =
        nodes.iter().map(|node| format!("127.0.0.1:{}", node.peer)).collect();
    addresses.sort();
    addresses
}

async fn metrics(node: &NodeProcess) -> Option<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", node.http)).await.ok()?;
    let request = b"GET /metrics HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    Some(answer)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_form_a_store_by_multicast() {
    let folder = TempDir::new().expect("a folder");
    let secret = create_documented_secret(&folder);
    let mut store = prepare(3, &secret);
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;

    let id = Uuid::now_v7().to_string();
    store.nodes[leader].streams().append(append("orders-1", &id, "{}")).await.expect("an append");
    let follower = (leader + 1) % 3;
    assert_eq!(read_all(&store.nodes[follower]).await.expect("a read").len(), 1);

    // A killed node is removed from the discovered peers, and a restarted node is discovered again.
    let all_addresses = addresses(&store.nodes);
    assert_eq!(discovered_peers(&store.nodes[leader]).await, Some(all_addresses.clone()));
    store.nodes[follower].kill();
    eventually("the killed node is removed", || async {
        (discovered_peers(&store.nodes[leader]).await?.len() == 2).then_some(())
    })
    .await;
    store.nodes[follower].start();
    eventually("the restarted node is discovered", || async {
        (discovered_peers(&store.nodes[leader]).await? == all_addresses).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_another_secret_is_not_discovered() {
    let folder = TempDir::new().expect("a folder");
    let secret = write_secret(&folder, "secret", "the secret of this store\n");
    let another = write_secret(&folder, "another", "a secret that is another\n");
    let mut store = prepare(4, &secret);
    store.nodes[3].settings.push(secret_in(&another));
    store.nodes[3].start();
    store.nodes[..3].iter_mut().for_each(NodeProcess::start);
    eventually("the three nodes with one secret form a store", || async {
        let mut open = 0;
        for node in &store.nodes[..3] {
            let status = node.status().await.ok()?;
            open += usize::from(status.ready && status.activated);
        }
        (open == 3).then_some(())
    })
    .await;

    // The counters prove that both sides have received messages of the other, and have ignored them.
    for (listener, expected) in [(0, &store.nodes[..3]), (3, &store.nodes[3..])] {
        let node = &store.nodes[listener];
        eventually("messages with the other secret are counted", || async {
            let ignored = "reckon_discovery_ignored_total{reason=\"wrong_mac\",store=\"reckon\"}";
            metrics(node).await?.contains(ignored).then_some(())
        })
        .await;
        assert_eq!(discovered_peers(node).await, Some(addresses(expected)));
    }
    let isolated = store.nodes[3].status().await.expect("a status");
    assert_eq!((isolated.node_id, isolated.cluster_id.as_str()), (0, ""));
}
