//! Cancelled calls and many streams on one connection, to a node and to a sidecar.

use std::time::Duration;

use futures::future::try_join_all;
use reckon_api::connect::limits::EARLY_CANCELS_MAX;
use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_testkit::{NodeProcess, Ports, append, command_line, eventually, one_node};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tonic::transport::Endpoint;
use uuid::Uuid;

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;

async fn start_sidecar(node: &NodeProcess, port: u16) -> Child {
    let arguments = format!("sidecar --port {port} --kurrentdb-port 0 -e {}", node.endpoint());
    let mut command = Command::new(command_line());
    command.env_remove("RECKON_CONTEXT").env("RECKON_LOG_LEVEL", "error");
    let process = command.args(arguments.split(' ')).kill_on_drop(true).spawn().unwrap();
    eventually("the sidecar listens", || async {
        TcpStream::connect(("127.0.0.1", port)).await.ok()
    })
    .await;
    process
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [&[0, 0, length, kind, flags][..], &stream.to_be_bytes(), payload].concat()
}

/// Opens and cancels calls while the server is paused. Returns whether it answers a ping after them.
async fn survives_cancels(port: u16, calls: usize, set_paused: &dyn Fn(bool)) -> bool {
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(SETTINGS, 0, 0, &[]));
    for stream in (1..).step_by(2).take(calls) {
        // `POST`, `http` and `/` from the static table of HPACK; then the code `CANCEL`.
        bytes.extend(frame(HEADERS, 4, stream, &[0x83, 0x86, 0x84]));
        bytes.extend(frame(RST_STREAM, 0, stream, &[0, 0, 0, 8]));
    }
    bytes.extend(frame(PING, 0, 0, b"survived"));
    set_paused(true);
    let mut connection = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    connection.write_all(&bytes).await.unwrap();
    set_paused(false);
    let mut received = Vec::new();
    while !received.ends_with(b"survived") {
        let Ok(byte) = connection.read_u8().await else { return false };
        received.push(byte);
    }
    true
}

#[tokio::test]
async fn only_a_flood_of_resets_ends_connections() {
    let ((store, _), ports) = (one_node(&[]).await, Ports::reserve());
    let node = &store.nodes[0];
    let sidecar = start_sidecar(node, ports.numbers[0]).await;
    let pid = Pid::from_raw(sidecar.id().unwrap().cast_signed()).unwrap();
    let pause_node = |paused| if paused { node.pause() } else { node.resume() };
    let pause_sidecar =
        |paused| kill_process(pid, if paused { Signal::STOP } else { Signal::CONT }).unwrap();
    for (name, port, set_paused) in [
        ("client port", node.client, &pause_node as &dyn Fn(bool)),
        ("peer port", node.peer, &pause_node),
        ("sidecar", ports.numbers[0], &pause_sidecar),
    ] {
        assert!(survives_cancels(port, EARLY_CANCELS_MAX, set_paused).await, "{name}");
        assert!(!survives_cancels(port, EARLY_CANCELS_MAX + 1, set_paused).await, "{name}");
    }
}

#[tokio::test]
async fn many_followers_do_not_block_an_append() {
    let ((store, _), ports) = (one_node(&[]).await, Ports::reserve());
    // The sidecar passes all calls of a connection on one connection, so this also tests the node.
    let _sidecar = start_sidecar(&store.nodes[0], ports.numbers[0]).await;
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", ports.numbers[0])).unwrap();
    let channel = endpoint.timeout(Duration::from_secs(30)).connect_lazy();
    let follow = |_| async {
        SubscriptionsClient::new(channel.clone()).follow(v1::FollowRequest::default()).await
    };
    let mut followers = Vec::new();
    while followers.len() < 1_100 {
        followers.extend(try_join_all((0..100).map(follow)).await.unwrap());
    }
    let request = append("orders", &Uuid::now_v7().to_string(), "{}");
    StreamsClient::new(channel).append(request).await.unwrap();
}
