use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use super::*;

/// Opens a port. Its accepted connections arrive at the receiver.
async fn port(open_max: usize, admitted_max: usize) -> (SocketAddr, mpsc::Receiver<Connection>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut port = Port::with_admissions(listener, open_max, admitted_max, unserved_gauge());
    let (accepted, connections) = mpsc::channel(64);
    tokio::spawn(async move { while accepted.send(port.accept().await.0).await.is_ok() {} });
    (address, connections)
}

/// Answers each byte with the same byte while the connection is open.
fn echo(mut connection: Connection) {
    tokio::spawn(async move {
        while let Ok(byte) = connection.read_u8().await {
            connection.write_u8(byte).await.unwrap();
        }
    });
}

async fn is_answered(client: &mut TcpStream) -> bool {
    client.write_u8(7).await.is_ok() && client.read_u8().await.is_ok()
}

#[tokio::test]
async fn longest_idle_connection_is_closed_first() {
    let (address, mut connections) = port(2, 0).await;
    let mut clients = Vec::new();
    for _ in 0..2 {
        clients.push(TcpStream::connect(address).await.unwrap());
        echo(connections.recv().await.unwrap());
    }
    tokio::time::sleep(limits::IDLE_MIN).await;
    assert!(is_answered(&mut clients[0]).await);

    let mut newer = TcpStream::connect(address).await.unwrap();
    echo(connections.recv().await.unwrap());
    assert!(is_answered(&mut newer).await);
    assert!(is_answered(&mut clients[0]).await, "the connection with recent bytes stays open");
    assert!(clients[1].read_u8().await.is_err(), "the idle connection is closed");
}

#[tokio::test]
async fn admitted_connection_is_never_closed_for_another() {
    let (address, mut connections) = port(2, 1).await;
    let mut admitted = TcpStream::connect(address).await.unwrap();
    let connection = connections.recv().await.unwrap();
    connection.connect_info().admit().unwrap();
    echo(connection);
    for _ in 0..3 {
        TcpStream::connect(address).await.unwrap();
        echo(connections.recv().await.unwrap());
    }
    assert!(is_answered(&mut admitted).await);
}

#[tokio::test]
async fn closed_connection_releases_its_admission() {
    let (address, mut connections) = port(4, 1).await;
    let _clients = [TcpStream::connect(address).await, TcpStream::connect(address).await];
    let (first, second) = (connections.recv().await.unwrap(), connections.recv().await.unwrap());
    let of_a_request = first.connect_info();
    first.connect_info().admit().unwrap();
    assert_eq!(second.connect_info().admit(), Err(AdmissionLimitReached { admitted_max: 1 }));
    drop(first);
    second.connect_info().admit().unwrap();
    drop(of_a_request);
}

#[tokio::test(start_paused = true)]
async fn accepting_pauses_without_file_descriptors() {
    let mut attempts = 0;
    let accepting = accept_when_possible(|| {
        attempts += 1;
        assert!(attempts <= 11, "there is no pause between two attempts");
        std::future::ready(Err::<(), _>(rustix::io::Errno::MFILE.into()))
    });
    tokio::time::timeout(Duration::from_secs(1), accepting).await.unwrap_err();
    assert!(attempts > 1, "{attempts}");
}
