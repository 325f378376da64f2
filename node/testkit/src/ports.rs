//! Reserves loopback ports for nodes, also against other tests and other test programs that run at the same time.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::net::TcpSocket;

/// The ports are below the ephemeral ports, so that no outgoing connection occupies one before the node binds it.
const FIRST_PORT: u32 = 12_000;
const RESERVATIONS_MAX: u32 = 6_000;

/// Three consecutive TCP ports. They stay reserved while their node is stopped, until this value is dropped.
#[derive(Debug)]
pub struct Ports {
    pub numbers: [u16; 3],
    /// The UDP port with the first number. Only one socket on the machine can bind it, so it serves as a lock.
    _lock: UdpSocket,
}

impl Ports {
    pub fn reserve() -> Self {
        static TURN: AtomicU32 = AtomicU32::new(0);
        let attempts = (0..RESERVATIONS_MAX).map(|_| TURN.fetch_add(1, Ordering::Relaxed));
        // Each program starts at another port, so that it seldom takes the ports of a node that has just stopped.
        let mut turns = attempts.map(|turn| (turn + std::process::id() * 97) % RESERVATIONS_MAX);
        turns
            .find_map(|turn| Self::try_reserve((FIRST_PORT + 3 * turn) as u16))
            .expect("free ports")
    }

    fn try_reserve(first: u16) -> Option<Self> {
        let lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
        let numbers = [first, first + 1, first + 2];
        numbers.into_iter().all(is_free).then_some(Self { numbers, _lock: lock })
    }
}

/// Binds without listening: a process that another test is starting holds a copy of the socket for a moment, and a
/// listener would block the node's port during that time.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("a socket option");
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}
