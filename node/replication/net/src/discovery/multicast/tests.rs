//! Tests of nodes on one machine, with real sockets on loopback.

use std::sync::Arc;
use std::time::Duration;

use reckon_base::metrics::{Ignored, Metrics};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::*;

const NOW_US: u64 = 1_800_000_000_000_000;

/// A group that no other process on this machine uses.
fn group() -> SocketAddrV4 {
    let free = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    SocketAddrV4::new([239, 255, 0, 1].into(), free.local_addr().unwrap().port())
}

struct TestNode {
    discovery: MulticastDiscovery,
    metrics: Metrics,
}

impl TestNode {
    fn new(group: SocketAddrV4, store: &str, address: &str, secret: &str) -> Self {
        let metrics = Metrics::new(store);
        let options = Options {
            group,
            interface: Ipv4Addr::LOCALHOST,
            ttl: 1,
            store: store.to_owned(),
            peer_address: address.to_owned(),
            secret: Secret::new(secret.as_bytes()).unwrap(),
        };
        let clock: Clock = Arc::new(|| NOW_US);
        let nonce: NewId = Arc::new(Uuid::now_v7);
        let discovery =
            MulticastDiscovery::join(options, clock, nonce, metrics.discovery().clone()).unwrap();
        Self { discovery, metrics }
    }

    async fn until_found(&self, expected: &[&str]) {
        let found = async {
            while Vec::from_iter(self.discovery.query_peers().await.unwrap()) != expected {}
        };
        tokio::time::timeout(Duration::from_mins(1), found)
            .await
            .expect("the expected nodes are found");
    }

    async fn until_ignored(&self, why: Ignored) {
        let line = format!("reason=\"{}\"", why.label());
        let counted = async {
            while !self.metrics.encode().contains(&line) {
                let _ = self.discovery.query_peers().await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), counted)
            .await
            .expect("the ignored message is counted");
    }
}

const SECRET: &str = "the secret of this store";

#[tokio::test]
async fn nodes_with_the_same_secret_find_each_other() {
    let group = group();
    let a = TestNode::new(group, "orders", "a:7431", SECRET);
    let b = TestNode::new(group, "orders", "b:7431", SECRET);
    let stranger = TestNode::new(group, "orders", "stranger:7431", "a secret that is another");
    let other = TestNode::new(group, "users", "other:7431", SECRET);
    let mut running = JoinSet::new();
    for node in [&a, &b, &stranger, &other] {
        running.spawn(node.discovery.clone().run());
    }
    a.until_found(&["a:7431", "b:7431"]).await;
    b.until_found(&["a:7431", "b:7431"]).await;
    a.until_ignored(Ignored::WrongMac).await;
    a.until_ignored(Ignored::OtherStore).await;
    stranger.until_ignored(Ignored::WrongMac).await;
    stranger.until_found(&["stranger:7431"]).await;
    other.until_found(&["other:7431"]).await;
    a.until_found(&["a:7431", "b:7431"]).await;
}

#[tokio::test]
async fn repeated_datagram_is_counted_and_ignored() {
    let group = group();
    let a = TestNode::new(group, "orders", "a:7431", SECRET);
    let message = Message {
        kind: Kind::Announcement,
        sent_us: NOW_US,
        nonce: [1; 16],
        store: "orders",
        peer_address: "b:7431".to_owned(),
    };
    let datagram = message.encode_signed(&Secret::new(SECRET.as_bytes()).unwrap());
    assert_eq!(a.discovery.shared.receive(&datagram), Some(Kind::Announcement));
    assert_eq!(a.discovery.shared.receive(&datagram), None);
    assert_eq!(a.discovery.shared.receive(b"nonsense"), None);
    let counted = a.metrics.encode();
    for (line, times) in [
        ("reckon_discovery_heard_total{store=\"orders\"} ", 1),
        ("reckon_discovery_ignored_total{reason=\"replayed\",store=\"orders\"} ", 1),
        ("reckon_discovery_ignored_total{reason=\"malformed\",store=\"orders\"} ", 1),
        ("reckon_discovery_peers{store=\"orders\"} ", 1),
    ] {
        assert!(counted.contains(&format!("{line}{times}\n")), "{line} in {counted}");
    }
}

#[tokio::test]
async fn invalid_options_are_refused_at_start() {
    let join = |store: &str, peer_address: &str, interface| {
        let options = Options {
            group: group(),
            interface,
            ttl: 1,
            store: store.to_owned(),
            peer_address: peer_address.to_owned(),
            secret: Secret::new(SECRET.as_bytes()).unwrap(),
        };
        let metrics = Metrics::new("orders").discovery().clone();
        let joined =
            MulticastDiscovery::join(options, Arc::new(|| NOW_US), Arc::new(Uuid::now_v7), metrics);
        joined.unwrap_err().to_string()
    };
    let local = Ipv4Addr::LOCALHOST;
    let long = format!("{}:1", "h".repeat(300));
    for (error, expected) in [
        (join(&"s".repeat(254), "a:1", local), "node.store_name is 254 bytes"),
        (join("orders", &long, local), "advertise.peer is 302 bytes"),
        (join("orders", "nowhere", local), "advertise.peer: `nowhere`"),
        (join("orders", "a:1", [192, 0, 2, 1].into()), "on the interface 192.0.2.1"),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}
