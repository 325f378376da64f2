//! Opens the TCP sockets on which programs listen.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

/// The maximum number of connections that wait until the program accepts them.
const BACKLOG: i32 = 1_024;

/// Returns the address that accepts connections on all interfaces, over IPv6 and IPv4.
pub fn everywhere(port: u16) -> SocketAddr {
    (Ipv6Addr::UNSPECIFIED, port).into()
}

/// Listens on an address. `[::]` also accepts IPv4 connections; on a system without IPv6 it means `0.0.0.0`.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    open_with_fallback(address, open)
}

fn open_with_fallback<T>(
    address: SocketAddr,
    open: impl Fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let refused = match open(address) {
        Ok(listener) => return Ok(listener),
        Err(error) => error,
    };
    let by_address =
        matches!(refused.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied);
    if by_address || address.ip() != Ipv6Addr::UNSPECIFIED {
        return Err(refused);
    }
    open((Ipv4Addr::UNSPECIFIED, address.port()).into()).map_err(|_| refused)
}

fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(address.ip() != Ipv6Addr::UNSPECIFIED)?;
    }
    // Allows a restarted program to listen while connections of the previous process are still closing.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn everywhere_accepts_ipv4_and_ipv6() {
        let listener = listen(everywhere(0)).unwrap();
        let bound = listener.local_addr().unwrap();
        TcpStream::connect((Ipv4Addr::LOCALHOST, bound.port())).await.unwrap();
        if bound.is_ipv6() {
            TcpStream::connect((Ipv6Addr::LOCALHOST, bound.port())).await.unwrap();
        }
    }

    #[tokio::test]
    async fn port_in_use_is_refused() {
        let holder = listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let taken = holder.local_addr().unwrap();
        assert_eq!(listen(taken).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn everywhere_falls_back_to_ipv4_without_ipv6() {
        let fallback = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 7430));
        let loopback = SocketAddr::from((Ipv6Addr::LOCALHOST, 7430));
        for (address, kind, expected) in [
            (everywhere(7430), io::ErrorKind::Unsupported, Some(fallback)),
            (everywhere(7430), io::ErrorKind::AddrNotAvailable, Some(fallback)),
            (everywhere(7430), io::ErrorKind::AddrInUse, None),
            (everywhere(7430), io::ErrorKind::PermissionDenied, None),
            (loopback, io::ErrorKind::Unsupported, None),
        ] {
            let opened = open_with_fallback(address, |tried| {
                if tried.is_ipv4() { Ok(tried) } else { Err(io::Error::from(kind)) }
            });
            assert_eq!(opened.map_err(|error| error.kind()), expected.ok_or(kind), "{address}");
        }
    }
}
