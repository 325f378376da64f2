//! Nodes with a low limit on open files, and clients that open many connections.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use reckon_api::{CLIENT_CONNECTIONS, Reason, v1};
use reckon_node::{limits, open_files};
use reckon_testkit::{NodeProcess, Store, append, eventually};
use tonic_types::StatusExt as _;
use uuid::Uuid;

/// The hard limit of these nodes, and a soft limit that is too low for any client connection.
const OPEN_FILES: u32 = 256;
const OPEN_FILES_SOFT: u32 = 32;

/// Starts a node with these limits.
async fn start_limited_node() -> Store {
    let mut store = Store::prepare(1, 1, &[]);
    store.nodes[0].limit_open_files(OPEN_FILES_SOFT, OPEN_FILES);
    store.nodes[0].start();
    store.ready().await;
    store
}

async fn append_one(node: &NodeProcess) -> Result<(), tonic::Status> {
    let request = append("orders", &Uuid::now_v7().to_string(), "{}");
    node.streams().append(request).await.map(drop)
}

/// The answer of the node's HTTP port.
pub fn http_get(node: &NodeProcess, path: &str) -> String {
    let mut connection = TcpStream::connect(("127.0.0.1", node.http)).expect("a connection");
    let request = format!("GET {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).expect("a request");
    let mut answer = String::new();
    connection.read_to_string(&mut answer).expect("an answer");
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_do_not_exhaust_open_files() {
    let mut store = start_limited_node().await;
    let node = &store.nodes[0];
    let metrics = http_get(node, "/metrics");
    let limit = format!("reckon_open_files_max{{store=\"reckon\"}} {OPEN_FILES}\n");
    assert!(metrics.contains(&limit), "the node does not raise its soft limit:\n{metrics}");

    open_files::raise_limit();
    let mut idle_connections = Vec::new();
    for port in [node.client, node.peer, node.http] {
        for _ in 0..OPEN_FILES {
            idle_connections.push(TcpStream::connect(("127.0.0.1", port)).expect("a connection"));
        }
    }
    append_one(node).await.expect("an append");
    let sealed = node.cluster().checkpoint(v1::CheckpointRequest { wait: true }).await;
    assert!(sealed.expect("a checkpoint").into_inner().seal > 0);
    node.peers()
        .probe(v1::ProbeRequest { store: true, voters: false })
        .await
        .expect("a probe of another member");
    assert!(http_get(node, "/readyz").starts_with("HTTP/1.1 200"));
    assert!(store.nodes[0].terminate(), "the node exits without an error");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excess_client_connection_is_refused_with_limit() {
    let store = start_limited_node().await;
    let node = &store.nodes[0];
    let most = limits::admitted_connections_max(limits::client_connections_max(OPEN_FILES.into()));
    let request = || append("orders", &Uuid::now_v7().to_string(), "{}");
    let mut clients = Vec::new();
    for _ in 0..most {
        let mut client = node.streams();
        client.append(request()).await.expect("the connection is below the limit");
        clients.push(client);
    }
    let mut beyond = node.streams();
    let refusal = beyond.append(request()).await.expect_err("the connection is above the limit");
    assert_eq!(refusal.code(), tonic::Code::ResourceExhausted);
    assert_eq!(Reason::of(&refusal), Some(Reason::TooManyRequests));
    let values = refusal.get_details_error_info().expect("an ErrorInfo").metadata;
    assert_eq!(
        (values["limit"].as_str(), &values["maximum"]),
        (CLIENT_CONNECTIONS, &most.to_string())
    );
    node.status().await.expect("status requests are not limited");

    clients.pop();
    eventually("the refused connection is served after another one has closed", || {
        let mut beyond = beyond.clone();
        async move { beyond.append(request()).await.ok() }
    })
    .await;
}
