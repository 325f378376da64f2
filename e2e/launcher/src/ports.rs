//! Finds loopback ports for programs that cannot report which port they have got.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::ops::Range;

/// These are below the ephemeral ports, which any connection may take, and below the ports of the node's tests.
const PORTS: Range<u16> = 10_300..12_000;
/// Processes begin their search in different blocks, because a port stays free until its program has started.
const BLOCKS: u32 = 100;
const PORTS_PER_BLOCK: u32 = 16;

/// Returns `count` different free ports.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let skipped = std::process::id() % BLOCKS * PORTS_PER_BLOCK;
    let candidates = PORTS.skip(skipped as usize);
    let ports: Vec<u16> = candidates.filter(|port| is_free(*port)).take(count).collect();
    if ports.len() < count {
        return Err(io::Error::other(format!("fewer than {count} ports are free in {PORTS:?}")));
    }
    Ok(ports)
}

/// Opens no listener: a process that another thread is starting would inherit it, and block the port for a moment.
fn is_free(port: u16) -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))
        .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}
