//! The UDP socket of a multicast group.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;

/// Creates a socket that receives all messages to `group`, including those of other processes on this
/// machine. Several processes of one machine can join the same group.
pub(super) fn join(group: SocketAddrV4, interface: Ipv4Addr, ttl: u8) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    socket.set_reuse_address(true)?;
    // A socket that is bound to the group's address does not receive other messages to this port.
    socket.bind(&group.into())?;
    socket.join_multicast_v4(group.ip(), &interface)?;
    if !interface.is_unspecified() {
        socket.set_multicast_if_v4(&interface)?;
    }
    socket.set_multicast_ttl_v4(u32::from(ttl))?;
    // Other nodes may run on the same machine.
    socket.set_multicast_loop_v4(true)?;
    UdpSocket::from_std(socket.into())
}
