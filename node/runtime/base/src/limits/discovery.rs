//! Limits of the discovery by multicast: messages between nodes that have no connection yet.

use std::time::Duration;

/// Time between two announcements of a node: a delay that an administrator who starts nodes can accept.
pub const MULTICAST_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a node is kept after its last message. Several announcements in a row may be lost.
pub const MULTICAST_PEER_LIFETIME: Duration = Duration::from_secs(15);
/// Largest difference between the time in a message and this node's clock, in both directions. Clocks in one
/// network differ by less, and a recorded message cannot be replayed after this time.
pub const MULTICAST_AGE_MAX: Duration = Duration::from_secs(30);
/// Shortest time between two queries of a node, and between two answers. An answer reaches all nodes,
/// whichever node sent the query.
pub const MULTICAST_ANSWER_INTERVAL: Duration = Duration::from_millis(250);
/// Time that a node waits for answers to its query: many times the latency of a network.
pub const MULTICAST_ANSWER_WAIT: Duration = Duration::from_millis(300);
/// Most nodes that are kept: many more than a store has members, and few enough for formation to contact them
/// all.
pub const MULTICAST_PEERS_MAX: usize = 64;
/// Most nonces that are kept: as many messages as that number of nodes can send while a message is valid.
pub const MULTICAST_NONCES_MAX: usize = 65_536;
/// Largest message, in bytes. Every network carries it in one packet.
pub const MULTICAST_DATAGRAM_BYTES_MAX: usize = 640;
/// Longest name of a store in a message, in bytes: the longest that can be configured, in ASCII.
pub const MULTICAST_STORE_BYTES_MAX: usize = 253;
/// Longest `host:port` in a message, in bytes. A DNS name has at most 253 bytes, an address in brackets
/// fewer.
pub const MULTICAST_ADDRESS_BYTES_MAX: usize = 253 + 6;
/// Shortest shared secret, in bytes. A shorter one could be guessed from a recorded message.
pub const MULTICAST_SECRET_BYTES_MIN: usize = 16;
/// Longest shared secret, in bytes. A longer file is probably the wrong file.
pub const MULTICAST_SECRET_BYTES_MAX: usize = 4_096;

const _: () = {
    assert!(MULTICAST_PEER_LIFETIME.as_millis() >= 5 * MULTICAST_INTERVAL.as_millis());
    // Announcements, queries and answers.
    let counts_ms = 2 * MULTICAST_AGE_MAX.as_millis();
    let said = counts_ms / MULTICAST_INTERVAL.as_millis()
        + 2 * counts_ms / MULTICAST_ANSWER_INTERVAL.as_millis();
    assert!(MULTICAST_NONCES_MAX as u128 >= MULTICAST_PEERS_MAX as u128 * said);
    assert!(MULTICAST_ANSWER_WAIT.as_millis() > MULTICAST_ANSWER_INTERVAL.as_millis());
};
