use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex, split};
use tokio::time::{sleep, timeout};

use super::*;

const TIMES: KeepAlive =
    KeepAlive { interval: Duration::from_millis(500), timeout: Duration::from_secs(1) };

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, 0], payload].concat()
}

fn settings() -> Vec<u8> {
    frame(4, 0, &[])
}

fn greeting() -> Vec<u8> {
    [vec![b'P'; PREFACE_BYTES], settings()].concat()
}

/// The ends of a line of 1 Mbit/s, which accepts up to `buffer_bytes` at once.
fn slow_line(buffer_bytes: usize) -> (DuplexStream, DuplexStream) {
    let ((near, one), (far, other)) = (duplex(buffer_bytes), duplex(buffer_bytes));
    let (one, other) = (split(one), split(other));
    for (mut from, mut to) in [(one.0, other.1), (other.0, one.1)] {
        tokio::spawn(async move {
            let mut bytes = vec![0; 12_500];
            while let Ok(count @ 1..) = from.read(&mut bytes).await {
                let _ = to.write_all(&bytes[..count]).await;
                sleep(Duration::from_millis(100)).await;
            }
        });
    }
    (near, far)
}

#[tokio::test(start_paused = true)]
async fn slow_transfer_keeps_both_ends_alive() {
    // With the small buffer the sender is blocked in a write, and with the large one it waits in a read.
    for (buffer_bytes, is_upload) in [(20_000, true), (1 << 20, true), (1 << 20, false)] {
        let (near, far) = slow_line(buffer_bytes);
        let (mut client, mut server) = (TIMES.client(near), TIMES.server(far));
        client.write_all(&greeting()).await.unwrap();
        server.write_all(&settings()).await.unwrap();
        let (mut sender, mut receiver) =
            if is_upload { (client, server) } else { (server, client) };
        let sending = async {
            sender.write_all(&frame(0, 0, &vec![7; 900_000])).await?;
            sender.read_to_end(&mut Vec::new()).await
        };
        let mut bytes = vec![0; 900_000];
        tokio::select! {
            ended = sending => panic!("{buffer_bytes}, {is_upload}: {ended:?}"),
            read = receiver.read_exact(&mut bytes) => read.unwrap(),
        };
        assert!(bytes[100..].iter().all(|byte| *byte == 7));
    }
}

#[tokio::test(start_paused = true)]
async fn silence_fails_reads_and_blocked_writes() {
    let ((one, _open), (other, _also_open)) = (duplex(64), duplex(64));
    let read = TIMES.client(one).read_u8().await.unwrap_err();
    let write = TIMES.client(other).write_all(&[0; 100]).await.unwrap_err();
    assert_eq!([read.kind(), write.kind()], [io::ErrorKind::TimedOut; 2]);
}

#[tokio::test(start_paused = true)]
async fn ping_splits_no_frame_or_field_block() {
    let (first, block) = (greeting(), [frame(1, 0, b"ab"), frame(9, 4, b"c")].concat());
    let all = [&first[..], &block].concat();
    for cut in 0..all.len() {
        let (near, mut far) = duplex(256);
        let mut client = TIMES.client(near);
        client.write_all(&all[..cut]).await.unwrap();
        timeout(TIMES.timeout, client.read_u8()).await.unwrap_err();
        for byte in &all[cut..] {
            client.write_u8(*byte).await.unwrap();
        }
        client.shutdown().await.unwrap();
        let mut sent = Vec::new();
        far.read_to_end(&mut sent).await.unwrap();
        let border = if cut <= first.len() { first.len() } else { all.len() };
        assert_eq!(sent, [&all[..border], PING, &all[border..]].concat(), "{cut}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_answers_to_own_pings_are_hidden() {
    let kept = [settings(), frame(0, 0, PING_ANSWER), frame(6, 1, b"shutdown")].concat();
    let (near, mut far) = duplex(256);
    far.write_all(&[&kept, PING_ANSWER].concat()).await.unwrap();
    let mut received = vec![0; kept.len() + PING.len()];
    TIMES.client(near).read_exact(&mut received).await.unwrap();
    assert_eq!(received, [kept, frame(UNKNOWN_TYPE, 1, &PING[9..])].concat());
}
